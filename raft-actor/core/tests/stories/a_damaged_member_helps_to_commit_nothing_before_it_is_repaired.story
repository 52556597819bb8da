# n3 acknowledges x before the slow disk of its leader has stored it, and then loses it. If n1 still counted that
# acknowledgement, x would be committed with a single copy. n1 counts no acknowledgement of n3 until n3 is repaired,
# not even when n3 holds x again.
cluster 3
quietly elect n1
quietly run 100ms
partition n2 | n1 n3
hold-disk n1
propose n1 x
    n1@1 writes w3 append [2@1]
    n1@1 proposal 1 appended at 2@1
    n1@1 -x n2 AppendEntries prev=1@1 [2@1] commit=1 r5
    n1@1 -> n3 AppendEntries prev=1@1 [2@1] commit=1 r6
settle
    n3@1 writes w3 append [2@1]
    n3@1 -> n1 AppendEntriesReply matched=2 r6
crash n3
damage n3 1
restart n3
deadline n1
    n1@1 -x n2 AppendEntries prev=1@1 [] commit=1 r7
    n1@1 -> n3 AppendEntries prev=2@1 [] commit=1 r8
deliver n1 -> n3
    n3@1 -> n1 AppendEntriesReply conflict at=2 hint=1@1 r8 damaged
    n3@1 follower => follower of n1
deliver n3 -> n1
    n1@1 -> n3 AppendEntries prev=1@1 [2@1] commit=1 r9

# Now n1 has x itself: with what n3 acknowledged that would be two of three.
persist n1
    n1 has durable w3
show
    n1@1 leader, commit 1, applied 1, log 1 1
    n2@1 follower of n1, commit 1, applied 1, log 1
    n3@1 follower of n1, commit 0, applied 0, log 1

# x is there again, and n3 says so. But n3 does not know yet what else it may have lost.
deliver n1 -> n3
    n3@1 writes w1 append [2@1]
    n3@1 commits 0 => 1
    n3@1 -> n1 AppendEntriesReply matched=2 r9 damaged
    n3 applies 1@1 noop
deliver n3 -> n1
show
    n1@1 leader, commit 1, applied 1, log 1 1
    n2@1 follower of n1, commit 1, applied 1, log 1
    n3@1 follower of n1, commit 1, applied 1, log 1 1

# It hears how far it has to come, and is there: it removes the mark from its disk, and from then on its word counts.
deadline n1
    n1@1 -x n2 AppendEntries prev=1@1 [] commit=1 r10
    n1@1 -> n3 AppendEntries prev=2@1 [] commit=1 r11 whole at 2
settle
    n3@1 -> n1 AppendEntriesReply matched=2 r11 damaged
    n3@1 writes w2 term=1 vote=n1
deadline n1
    n1@1 -x n2 AppendEntries prev=1@1 [] commit=1 r12
    n1@1 -> n3 AppendEntries prev=2@1 [] commit=1 r13 whole at 2
settle
    n3@1 -> n1 AppendEntriesReply matched=2 r13
    n1@1 commits 1 => 2
    n1 applies 2@1 x
