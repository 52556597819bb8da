# n3 is repaired, acknowledges more entries, and loses those, too. The repair target of the first damage arrives once
# more, late, and n3 holds all entries up to it. If n3 took itself for repaired, it would elect n2, which lacks an
# entry that was committed in between. But each damage has its own target.
cluster 3
quietly elect n1
quietly propose n1 a b
quietly run 100ms
crash n3
damage n3 1
restart n3
quietly deadline n1
quietly deliver
deliver
    n1@1 -> n3 AppendEntries prev=1@1 [2@1 3@1] commit=3 r9
copy n1 -> n3
settle
    n3@1 writes w1 append [2@1 3@1]
    n3@1 commits 0 => 3
    n3@1 -> n1 AppendEntriesReply matched=3 r9 damaged
    n3 applies 1@1 noop
    n3 applies 2@1 a, 3@1 b
deadline n1
    n1@1 -> n2 AppendEntries prev=3@1 [] commit=3 r10
    n1@1 -> n3 AppendEntries prev=3@1 [] commit=3 r11 whole at 3
copy n1 -> n3
settle
    n2@1 -> n1 AppendEntriesReply matched=3 r10
    n3@1 -> n1 AppendEntriesReply matched=3 r11 damaged
    n3@1 writes w2 term=1 vote=n1

# It is whole, and what it acknowledges counts: n2 is cut off, and c is committed.
partition n2 | n1 n3
propose n1 c
    n1@1 writes w4 append [4@1]
    n1@1 proposal 2 appended at 4@1
    n1@1 -x n2 AppendEntries prev=3@1 [4@1] commit=3 r12
    n1@1 -> n3 AppendEntries prev=3@1 [4@1] commit=3 r13
settle
    n3@1 writes w3 append [4@1]
    n3@1 -> n1 AppendEntriesReply matched=4 r13
    n1@1 commits 3 => 4
    n1 applies 4@1 c

# The second damage, under the same leader. That names another target; n3 hears the old one.
crash n3
damage n3 3
restart n3
deadline n1
    n1@1 -x n2 AppendEntries prev=3@1 [] commit=3 r14
    n1@1 -> n3 AppendEntries prev=4@1 [] commit=4 r15
deliver n1 -> n3
    n3@1 -> n1 AppendEntriesReply conflict at=4 hint=3@1 r15 damaged
    n3@1 follower => follower of n1
deliver n3 -> n1
    n1@1 -> n3 AppendEntries prev=3@1 [4@1] commit=4 r16
deadline n1
    n1@1 -x n2 AppendEntries prev=3@1 [] commit=3 r17
    n1@1 -> n3 AppendEntries prev=0@0 [] commit=0 r18 whole at 4
drop n1 -> n3
release
deliver n1 -> n3
    n3@1 -> n1 AppendEntriesReply matched=3 r9 damaged
    n3@1 commits 0 => 3
    n3 applies 1@1 noop, 2@1 a, 3@1 b
    n3@1 -> n1 AppendEntriesReply matched=3 r11 damaged
show
    n1@1 leader, commit 4, applied 4, log 1 1 1 1
    n2@1 follower of n1, commit 3, applied 3, log 1 1 1
    n3@1 follower of n1, commit 3, applied 3, log 1 1 1

# n1 is gone, and with it the only copy of c.
crash n1
heal
quietly run 1000ms
deadline n2
    n2@1 -> n1 PreVote term=2 last=3@1
    n2@1 -> n3 PreVote term=2 last=3@1
    n2@1 follower => candidate
settle
    n3@1 -> n2 PreVoteReply denied
quietly run 5000ms
show
    n1 is down, log 1 1 1 1
    n2@1 candidate, commit 3, applied 3, log 1 1 1
    n3@1 follower of n1, commit 3, applied 3, log 1 1 1

# With n1 there is somebody again who knows what is lost. Then n3 is whole, and d is committed by it.
restart n1
quietly run 5000ms
partition n2 | n1 n3
propose n1 d
    n1@2 writes w3 append [6@2]
    n1@2 proposal 3 appended at 6@2
    n1@2 -x n2 AppendEntries prev=5@2 [6@2] commit=5 r71
    n1@2 -> n3 AppendEntries prev=5@2 [6@2] commit=5 r72
settle
    n3@2 writes w4 append [6@2]
    n3@2 -> n1 AppendEntriesReply matched=6 r72
    n1@2 commits 5 => 6
    n1 applies 6@2 d
