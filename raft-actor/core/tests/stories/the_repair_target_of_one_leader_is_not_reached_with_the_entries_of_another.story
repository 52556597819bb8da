# n3 loses the write that replaced n1's entries by n2's. So n1's entries are back, and there are more of them than n2
# asks for. If their number completed the repair, n3 would elect n1, which lacks committed entries. But n3 needs
# entries that match the log of the leader that named the target, and the next leader names its own target.
cluster 3
settings append_batch_bytes_max=1 inflight_appends_max=1
log n1 1 2 2 2
log n2 1 3
log n3 1 2 2 2
term n1 4
term n2 4
term n3 4

# As in Figure 8: what n1 has of term 2 is on a majority, but not committed. n2 replaces it, and commits.
partition n1 | n2 n3
quietly elect n2
show
    n1@4 follower, commit 0, applied 0, log 1 2 2 2
    n2@5 leader, commit 3, applied 3, log 1 3 5
    n3@5 follower of n2, commit 0, applied 0, log 1 3 5
crash n3
damage n3 replacement
restart n3

# n2 says what makes n3 whole; the entries are lost on their way.
deadline n2
    n2@5 -x n1 AppendEntries prev=0@0 [] commit=0 r5
    n2@5 -> n3 AppendEntries prev=3@5 [] commit=3 r6
deliver n2 -> n3
    n3@5 -> n2 AppendEntriesReply conflict at=3 hint=2@2 r6 damaged
    n3@5 follower => follower of n2
deliver n3 -> n2
    n2@5 -> n3 AppendEntries prev=1@1 [2@3] commit=3 r7
drop n2 -> n3
deadline n2
    n2@5 -x n1 AppendEntries prev=0@0 [] commit=0 r8
    n2@5 -> n3 AppendEntries prev=0@0 [] commit=0 r9 whole at 3
deliver n2 -> n3
    n3@5 -> n2 AppendEntriesReply matched=0 r9 damaged
show
    n1@4 follower, commit 0, applied 0, log 1 2 2 2
    n2@5 leader, commit 3, applied 3, log 1 3 5
    n3@5 follower of n2, commit 0, applied 0, log 1 2 2 2

# n2 is gone, and the log of n1 is as good as that of n3.
crash n2
heal
quietly run 1000ms
deadline n1
    n1@5 -> n2 PreVote term=6 last=4@2
    n1@5 -> n3 PreVote term=6 last=4@2
    n1@5 follower => candidate
settle
    n3@5 -> n1 PreVoteReply denied
quietly run 5000ms
show
    n1@5 candidate, commit 0, applied 0, log 1 2 2 2
    n2 is down, log 1 3 5
    n3@5 follower of n2, commit 0, applied 0, log 1 2 2 2

# n2 leads again, by the vote of n1. With its entries n3 gets beyond the target of term 5, and is whole at that of term 6.
restart n2
hold-streams n2
quietly elect n2
partition n1 | n2 n3
free-streams n2
    n2@6 -x n1 AppendEntries prev=3@5 [4@6] commit=0 r1
    n2@6 -> n3 AppendEntries prev=3@5 [4@6] commit=0 r2
settle
    n3@6 -> n2 AppendEntriesReply conflict at=3 hint=2@2 r2 damaged
    n3@6 follower => follower of n2
    n2@6 -> n3 AppendEntries prev=1@1 [2@3] commit=0 r3
    n3@6 writes w2 replace [2@3]
    n3@6 -> n2 AppendEntriesReply matched=2 r3 damaged
    n2@6 -> n3 AppendEntries prev=2@3 [3@5] commit=0 r4
    n3@6 writes w3 append [3@5]
    n3@6 -> n2 AppendEntriesReply matched=3 r4 damaged
    n2@6 -> n3 AppendEntries prev=3@5 [4@6] commit=0 r5
    n3@6 writes w4 append [4@6]
    n3@6 -> n2 AppendEntriesReply matched=4 r5 damaged
deadline n2
    n2@6 -x n1 AppendEntries prev=0@0 [] commit=0 r6
    n2@6 -> n3 AppendEntries prev=4@6 [] commit=0 r7 whole at 4
settle
    n3@6 -> n2 AppendEntriesReply matched=4 r7 damaged
    n3@6 writes w5 term=6 vote=n2
