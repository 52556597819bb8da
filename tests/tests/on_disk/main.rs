//! A state machine on the disk of its host, in complete hosts, with all kinds of disk faults.

mod backups;
mod crashes;
mod mismatches;
mod recovered;
mod register_host;
mod snapshots;
