//! Tests with real `raft-kv` processes, ports and disks. The processes are killed and started again.
//!
//! No test waits for a fixed time. Each polls for what must happen, with a generous deadline, and no assertion depends
//! on how long something took.

mod access_tokens;
mod background_writers;
mod backup;
mod bank;
mod benchmarks;
mod blocked_output;
mod chat;
mod cluster_founding;
#[cfg(target_os = "linux")]
mod connection_limits;
mod crashes;
mod data_directories;
mod deployment_files;
mod dev_cluster;
mod entity_tasks;
mod examples;
mod explicit_founding;
mod export;
mod fatal_entry;
mod from_postgres;
mod help_desk;
mod host_with_groups;
mod http_api;
mod jobs;
mod kv;
mod lobby;
mod log_command;
mod majority_loss_recovery;
mod manual;
mod membership;
mod mistakes;
mod nemesis;
mod nginx;
mod panics;
mod protections;
mod published_packages;
mod purge;
mod raftctl;
mod raftctl_answers;
mod raftctl_credentials;
mod raftctl_page;
mod raftctl_surroundings;
mod released_data;
mod releases;
mod remote_client;
mod rolling_restart;
mod rustc;
mod services;
mod slow_parts;
mod stalled_readers;
mod tls;
mod transactions;
mod tutorial;
mod upgrade_script;
mod watches;
mod web_page;
mod web_page_in_browser;
mod without_majority;

use raft_test_support::tab;
