# While n3 stores a snapshot, it applies enough entries for the next one. No further entry is needed to order it.
cluster 3
settings snapshot_entries=4 log_tail_entries=0 log_tail_bytes_max=0
quietly elect n1
quietly run 200ms
hold-snapshots n3
quietly propose n1 a b c
quietly run 200ms
quietly propose n1 d e f g
quietly run 200ms
store n3
    n3 has stored its snapshot through 4@1
    n3@1 writes w5 compact through 4
    n3@1 orders a snapshot
