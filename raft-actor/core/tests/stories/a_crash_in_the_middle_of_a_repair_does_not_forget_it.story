# n3 has lost b and c, which n2 never had, and crashes when it holds as many entries as n2. If n3 came back as an
# undamaged member with a short log, the two would elect n2, which lacks committed entries. But the damage mark is on
# n3's disk, beside term and vote.
cluster 3
settings append_batch_bytes_max=1 inflight_appends_max=1
quietly elect n1
quietly propose n1 a
quietly run 100ms
partition n2 | n1 n3
quietly propose n1 b c
quietly run 100ms
show
    n1@1 leader, commit 4, applied 4, log 1 1 1 1
    n2@1 follower of n1, commit 2, applied 2, log 1 1
    n3@1 follower of n1, commit 4, applied 4, log 1 1 1 1
crash n1
crash n3
damage n3 1
heal
restart n1
restart n3

# n1 wins the next term with the vote of n2. n3 writes that term, and the mark with it.
quietly deadline n1
quietly deliver
quietly deliver
deliver
    n2@2 writes w4 term=2 vote=n1
    n2@2 follower => follower (from term 1)
    n2@2 -> n1 RequestVoteReply granted
    n3@2 writes w1 term=2 damaged
    n3@2 follower => follower (from term 1)
    n3@2 -> n1 RequestVoteReply denied
deliver
    n1@2 writes w2 append [5@2]
    n1@2 candidate => leader, noop at 5
    n1@2 -> n2 AppendEntries prev=4@1 [5@2] commit=0 r1
    n1@2 -> n3 AppendEntries prev=4@1 [5@2] commit=0 r2
drop n1 -> n2

# The repair begins: n3 gets one of four entries, and hears that there are more.
deliver n1 -> n3
    n3@2 -> n1 AppendEntriesReply conflict at=4 hint=1@1 r2 damaged
    n3@2 follower => follower of n1
deliver n3 -> n1
    n1@2 -> n3 AppendEntries prev=1@1 [2@1] commit=0 r3
deadline n1
    n1@2 -> n2 AppendEntries prev=0@0 [] commit=0 r4
    n1@2 -> n3 AppendEntries prev=0@0 [] commit=0 r5 whole at 5
drop n1 -> n2
deliver n1 -> n3
    n3@2 writes w2 append [2@1]
    n3@2 -> n1 AppendEntriesReply matched=2 r3 damaged
    n3@2 -> n1 AppendEntriesReply matched=2 r5 damaged

# Then it dies, and n1, too. What n3 comes back with is as long as the log of n2.
crash n3
crash n1
drop
restart n3
show
    n1 is down, log 1 1 1 1 2
    n2@2 follower, commit 2, applied 2, log 1 1
    n3@2 follower, commit 0, applied 0, log 1 1
deadline n2
    n2@2 -> n1 PreVote term=3 last=2@1
    n2@2 -> n3 PreVote term=3 last=2@1
    n2@2 follower => candidate
settle
    n3@2 -> n2 PreVoteReply denied
quietly run 5000ms
show
    n1 is down, log 1 1 1 1 2
    n2@2 candidate, commit 2, applied 2, log 1 1
    n3@2 follower, commit 0, applied 0, log 1 1
restart n1
quietly run 5000ms
show
    n1@3 leader, commit 6, applied 6, log 1 1 1 1 2 3
    n2@3 follower of n1, commit 6, applied 6, log 1 1 1 1 2 3
    n3@3 follower of n1, commit 6, applied 6, log 1 1 1 1 2 3
