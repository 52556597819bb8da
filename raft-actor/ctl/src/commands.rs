//! Runs the commands. A new one needs a variant in `options`, an arm here, and the types of its request and its answer.

use std::io::ErrorKind;

use super::connection::is_on_this_machine;
use super::credentials::Credentials;
use super::errors::Failure;
use super::node_client::NodeClient;
use super::options::{Command, RaftCtl};
use super::printer::Printer;
use super::{
    ask, backup, can_stop, cert, entities, export, groups, init, inspect, jobs, log_level, membership, messages, page,
    record_events, recover, repair, restore, shards, token, watch_events,
};

impl RaftCtl {
    /// Runs the command.
    pub(super) fn run(&self) -> Result<(), Failure> {
        let out = Printer { json: self.json };
        let node = || connect(self).map(|node| node.for_group(self.group));
        let outcome = match &self.command {
            Command::Status => groups::status(&node()?, out),
            Command::Members => groups::members(&node()?, out),
            Command::Add { peer, learner, change } => {
                let node = node()?;
                let add = if shards::exist(&node)? { shards::add_host } else { membership::add_member };
                membership::check_address(&node, peer, change.force)?;
                add(&node, out, peer, *learner, change.force)
            }
            Command::Remove { id, change } => match node()? {
                host if shards::exist(&host)? => shards::remove_host(&host, out, *id, change.force),
                node => membership::remove_member(&node, out, *id, change.force),
            },
            Command::Transfer { id } => membership::transfer(&node()?, out, *id),
            Command::Snapshot => groups::snapshot(&node()?, out),
            Command::Watch { only } => watch_events::watch(&node()?, out, only),
            Command::Record(options) => record_events::record(node()?, out, options),
            Command::Page => page::serve(&node()?, out),
            Command::Secret => cert::print_secret(out),
            Command::Cert(options) => cert::create(options, self.credentials.secret.as_deref(), out),
            Command::Backup(options) => backup::backup(&node()?, out, options),
            Command::Restore(options) => match &options.data_dir {
                Some(data_dir) => restore::restore(out, options, data_dir),
                None => restore::upload(&node()?, out, &options.file),
            },
            Command::LogLevel(options) => log_level::log_level(&node()?, out, options),
            Command::Token(options) => token::create(out, options),
            Command::Inspect(options) => inspect::run(options, out),
            Command::Recover(options) => recover::run(options, out),
            Command::CanStop { id } => can_stop::can_stop(&node()?, out, *id),
            Command::Init { for_restore, without } => init::run(&node()?, out, *for_restore, without),
            Command::Groups => groups::groups(&node()?, out),
            Command::Check => groups::check(&node()?, out),
            Command::DropTimer => groups::drop_timer(&node()?, out),
            Command::Ask(options) => ask::run(&node()?, options),
            Command::Export(options) => export::run(&node, self.group, out, options),
            Command::Messages(options) => messages::run(&node()?, out, options),
            Command::Jobs(options) => jobs::run(&node()?, out, options),
            Command::Entities(options) => entities::list(&node()?, out, options),
            Command::Locate { entity } => shards::locate(&node()?, out, entity),
            Command::Purge => groups::purge(&node()?, out),
            Command::Move(options) => shards::move_shard(&node()?, out, options),
            Command::Repair(options) => repair::run(&node()?, out, options),
        };
        match outcome {
            // The reader has exited, as in `raftctl status | head -1`. The command itself has succeeded.
            Err(Failure::Output(error)) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
            outcome => outcome,
        }
    }
}

fn connect(RaftCtl { node, timeout, credentials, .. }: &RaftCtl) -> Result<NodeClient, Failure> {
    let credentials = Credentials::read(credentials)?;
    // A cluster elsewhere may name a loopback address, and must not get at a cluster on this machine in that way.
    let credentials = if is_on_this_machine(node) { credentials.or_local_secret() } else { credentials };
    NodeClient::new(node, *timeout, credentials)
}
