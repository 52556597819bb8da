//! Uses the public items that 0a4a1d99 added to `raft_actor::extension`.

use std::any::Any;
use std::fmt::{Debug, Display};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use raft_actor::extension::{
    Backlog, Declaration, DeliveryHost, FirstUse, Hooks, HostedJob, KeyTable, Nesting, Remedy, Workers,
    is_unknown_variant, nest, nested,
};
use raft_actor::remote::Malformed;
use raft_actor::state_machine::{KeyLimits, QueryContext};
use raft_actor::{Bytes, StateMachine};
use raft_actor_core::LogIndex;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::super::{any, iterator};

fn backlog_api<S: StateMachine>() {
    let _: Option<Duration> = Backlog::oldest_job_of::<S>(any::<&S>(), any::<&QueryContext>());
}

fn backlog_add_job_api() {
    Backlog::add_job(any::<&mut Backlog>(), any::<Duration>());
    Backlog::add_keys(any::<&mut Backlog>(), any::<&KeyTable>(), any::<KeyLimits>());
    implements!(Backlog: Clone + Debug + Default + Send + Sync);
}

fn declaration_api() {
    let _: bool = any::<Declaration>().is_supervised;
    let _: Option<String> = any::<Declaration>().mistake;
    implements!(Declaration: Clone + Debug + Default + Send + Sync);
}

fn delivery_host_api<This: DeliveryHost>() {
    let _: &Workers = <This as DeliveryHost>::workers(any::<&This>());
    let _: BoxFuture<'_, ()> = <This as DeliveryHost>::until_responsible(any::<&This>());
    let _: bool = <This as DeliveryHost>::was_removed(any::<&This>());
    let _: Option<&str> = <This as DeliveryHost>::job_name(any::<&This>());
    let _: Option<&str> = <This as DeliveryHost>::owner(any::<&This>());
    let _: Option<Arc<dyn HostedJob>> = <This as DeliveryHost>::job_of(any::<&This>(), any::<&dyn Any>());
}

fn first_use_api() {
    let _: u64 = any::<FirstUse<'_>>().ends_ms;
    let _: &[u8] = any::<FirstUse<'_>>().hash;
    let _: &[u8] = any::<FirstUse<'_>>().command;
    let _: &[u8] = any::<FirstUse<'_>>().response;
    let _: FirstUse<'_> = FirstUse { ends_ms: any(), hash: any(), command: any(), response: any() };
    implements!(FirstUse<'_>: Clone + Copy + Debug + Default + Eq + PartialEq + Send + Sync);
}

fn hooks_api<S: StateMachine>() {
    let _: fn(&S, &QueryContext, Duration) -> Option<(Duration, S::Command)> = any::<Hooks<S>>().alarm_at;
    let _: fn(&S::Command) -> bool = any::<Hooks<S>>().is_taken_on_low_disk;
    let _: fn() -> bool = any::<Hooks<S>>().needs_revision;
    let _: fn(&mut S, &mut S) -> bool = any::<Hooks<S>>().pass_on_outboxes;
    let _: fn(&mut S::Response, usize) = any::<Hooks<S>>().repair_response;
    let _: fn(&S) -> fn(&[u8]) -> Result<S::Command, String> = any::<Hooks<S>>().command_decoder;
    let _: fn(&mut S, &QueryContext, LogIndex) = any::<Hooks<S>>().erase_history;
    let _: fn(&S, &QueryContext, &mut Backlog) = any::<Hooks<S>>().report_backlog;
    let _: fn() -> Declaration = any::<Hooks<S>>().declaration;
    let _: Hooks<S> = Hooks::<S>::DEFAULT;
}

fn hooks_traits_api<S: Debug + StateMachine>()
where
    S::Command: Debug,
    S::Response: Debug,
{
    implements!(Hooks<S>: Debug);
}

fn hosted_job_api<This: HostedJob>() {
    let _: String = <This as HostedJob>::name(any::<&This>());
    let _: BoxFuture<'_, ()> = <This as HostedJob>::until_result(any::<&This>());
    <This as HostedJob>::forget_result(any::<&This>());
}

fn key_table_api() {
    let _: usize = KeyTable::FORGOTTEN_MAX;
    let _: usize = KeyTable::LARGE_BYTES;
    let _: Option<&str> = KeyTable::unquote(any::<&[u8]>());
    let _: u64 = KeyTable::count(any::<&KeyTable>());
    let _: u64 = KeyTable::lasting_bytes(any::<&KeyTable>());
    let _: Option<FirstUse<'_>> = KeyTable::get(any::<&KeyTable>(), any::<[u8; 16]>());
    iterator::<([u8; 16], FirstUse<'_>)>(KeyTable::iter_from(any::<&KeyTable>(), any::<[u8; 16]>()));
    KeyTable::insert(any::<&mut KeyTable>(), any::<[u8; 16]>(), any::<FirstUse<'_>>());
    KeyTable::remove(any::<&mut KeyTable>(), any::<[u8; 16]>());
    let _: Option<[u8; 16]> = KeyTable::erase_oldest_large(any::<&mut KeyTable>(), any::<u64>());
    let _: Option<u64> = KeyTable::earliest_end_ms(any::<&KeyTable>());
    iterator::<([u8; 16], u64)>(KeyTable::ended(any::<&KeyTable>(), any::<u64>()));
    let _: (Bytes, Option<[u8; 16]>) = KeyTable::export(any::<&KeyTable>(), any::<[u8; 16]>(), any::<usize>());
    let _: Option<()> = KeyTable::import(any::<&mut KeyTable>(), any::<&[u8]>());
    implements!(KeyTable: Clone + Debug + Default + Eq + PartialEq + Send + Sync);
}

fn nesting_api() {
    let _: Option<Box<dyn Any + Send + Sync>> = any::<Nesting<'_>>().extension;
    let _: Option<std::io::Error> = Nesting::<'_>::take_failure(any::<&mut Nesting<'_>>());
    Nesting::<'_>::halt_at_unknown_command(any::<&mut Nesting<'_>>(), any::<String>());
    let _: Bytes = Nesting::<'_>::listed_commands(any::<&Nesting<'_>>());
    let _: std::io::Result<()> = Nesting::<'_>::adopt_listed_commands(any::<&mut Nesting<'_>>(), any::<&[u8]>());
    let _: &mut u64 = Nesting::<'_>::last_outbox_id_mut(any::<&mut Nesting<'_>>());
    let _: bool = Nesting::<'_>::has_stepped_outbox(any::<&Nesting<'_>>());
    let _: bool = Nesting::<'_>::begin_handler(any::<&mut Nesting<'_>>(), any::<u16>(), any::<&dyn Fn() -> String>());
    Nesting::<'_>::identify_next_handler(any::<&mut Nesting<'_>>(), any::<&dyn Fn() -> Option<Bytes>>());
    let _: bool = Nesting::<'_>::undoes_panics(any::<&Nesting<'_>>());
    Nesting::<'_>::report_undone_panic(any::<&mut Nesting<'_>>(), any::<&(dyn Any + Send)>());
    Nesting::<'_>::name_failed_handler(any::<&mut Nesting<'_>>(), any::<String>());
    Nesting::<'_>::drop_next_timer(any::<&mut Nesting<'_>>());
    implements!(Nesting<'_>: Debug + Send + Sync);
}

fn nesting_list_command_api<A1: Serialize>() {
    Nesting::<'_>::list_command(any::<&mut Nesting<'_>>(), any::<&A1>());
}

fn remedy_api() {
    let _: Remedy = Remedy::Join;
    let _: Remedy = Remedy::CheckDirectory;
    let _: Remedy = Remedy::CorrectId;
    let _: Remedy = Remedy::CorrectClusterName;
    let _: Remedy = Remedy::UseCertificate;
    let _: Remedy = Remedy::AcceptReplay;
    let _: Remedy = Remedy::FailHandler;
    let _: Remedy = Remedy::LiftVersionLimit;
    let _: Remedy = Remedy::DropFatalEntry;
    let _: Box<dyn std::error::Error> = Remedy::logged(any::<Remedy>());
    implements!(Remedy: Clone + Copy + Debug + Display + Eq + std::error::Error + PartialEq + Send + Sync);
}

fn workers_api() {
    let _: Duration = Workers::grace(any::<&Workers>());
    implements!(Workers: Debug + Default + DeliveryHost + Send + Sync);
}

fn is_unknown_variant_api() {
    let _: bool = is_unknown_variant(any::<&str>());
}

fn nest_api<T: Serialize + DeserializeOwned + Send>() {
    let _: Result<Bytes, Malformed> = nest::<T>(any::<T>());
}

fn nested_api() {
    let _: Option<&[u8]> = nested(any::<&[u8]>());
}
