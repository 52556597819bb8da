//! A state machine on the disk of its host, in complete hosts, with all kinds of disk faults.

mod backups;
mod crashes;
mod damaged_log_recovery;
mod failed_batches;
mod machine_log_mismatches;
mod register_host;
mod snapshots;
mod switches;
