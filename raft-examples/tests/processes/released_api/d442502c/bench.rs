//! Uses the public items that d442502c added to `raft_actor_bench`.

use std::error::Error;
use std::fmt::Debug;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use raft_actor_bench::maps::{self, MapsBench};
use raft_actor_bench::services::{self, ServicesBench};
use raft_actor_bench::switch::{self, SwitchBench};

use super::super::{any, local_future};

fn maps_api() {
    let _: Vec<u32> = any::<MapsBench>().entries;
    let _: u32 = any::<MapsBench>().writes;
    let _: u32 = any::<MapsBench>().repeat;
    let _: Option<PathBuf> = any::<MapsBench>().data_dir;
    let _: bool = any::<MapsBench>().json;
    implements!(MapsBench: Clone + Debug + Parser + Send + Sync);
    local_future::<Result<(), Box<dyn Error>>>(maps::run(any::<MapsBench>()));
    let _: bool = maps::is_node();
    let _: ExitCode = maps::run_node();
}

fn services_api() {
    implements!(ServicesBench: Debug + Parser + Send + Sync);
    local_future::<Result<(), Box<dyn Error>>>(services::run(any::<ServicesBench>()));
}

fn switch_api() {
    let _: Vec<u32> = any::<SwitchBench>().state_mb;
    let _: Vec<u16> = any::<SwitchBench>().clients;
    let _: u64 = any::<SwitchBench>().seconds;
    let _: Option<u64> = any::<SwitchBench>().entries;
    let _: u32 = any::<SwitchBench>().repeat;
    let _: Option<PathBuf> = any::<SwitchBench>().data_dir;
    let _: bool = any::<SwitchBench>().json;
    implements!(SwitchBench: Clone + Debug + Parser + Send + Sync);
    local_future::<Result<(), Box<dyn Error>>>(switch::run(any::<SwitchBench>()));
    let _: bool = switch::is_node();
    let _: ExitCode = switch::run_node();
}
