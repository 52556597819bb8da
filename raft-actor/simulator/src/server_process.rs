//! One run of a simulated server's process: its tasks, and nothing that survives a crash.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

use raft_actor::consensus::GroupId;
use raft_actor::events::Events;
use raft_actor::internal::disk::Disk;
use raft_actor::{GroupError, GroupOptions, HostBuilder, RaftHost, StartError, StopReason};
use tokio::sync::mpsc::{Sender, channel};
use tokio::task::{AbortHandle, spawn_local};

use super::any_types::{AnyMachine, Handle};
use super::disk_readers::GROUP;
use super::task_set::{LivelockError, TaskSet};

/// Maximum number of orders from the simulation, such as to run or destroy a group, that can wait for a process.
const ORDERS_MAX: usize = 256;

/// Reports of a process about itself and its groups.
pub(super) enum ProcessReport {
    /// The process has started, and its log contains these Raft groups. If the host has a single group, that group runs
    /// as well.
    Started(Vec<GroupId>),
    /// The process cannot start.
    Fails(StartError),
    /// The process has stopped.
    Stopped(StopReason),
    /// A group runs.
    Runs(GroupId, Handle),
    /// A group cannot start.
    GroupFails(GroupId, GroupError),
    /// A group has stopped.
    GroupStopped(GroupId, StopReason),
    /// The result of an order to destroy a group.
    Destroyed(GroupId, Result<(), GroupError>),
    /// The result of an attempt to create a destroyed group again.
    Revived(GroupId, Result<(), GroupError>),
}

/// Orders for a host of several groups.
pub(super) enum HostCommand {
    /// Run this group: open it if it exists, otherwise create it.
    Serve(GroupId, Box<dyn AnyMachine>, GroupOptions),
    /// Destroy this group.
    Destroy(GroupId),
    /// Try to create a group again that was destroyed.
    Revive(GroupId, Box<dyn AnyMachine>, GroupOptions),
    /// Shut down, as after a SIGTERM.
    ShutDown,
}

/// Reports in the order in which they were made.
type ReportQueue = Rc<RefCell<VecDeque<ProcessReport>>>;

/// A simulated process. Dropping it is a crash: everything that runs in it ends at once.
///
/// The tasks of the process run in their own set. Not polling that set pauses the process, like SIGSTOP.
pub(super) struct Process {
    // The handles are dropped first, because dropping one may still send a message to the tasks.
    pub(super) handles: BTreeMap<GroupId, Handle>,
    /// The event stream of each group's member, if the simulation has a listener for events.
    pub(super) events: BTreeMap<GroupId, Events>,
    /// The host of a [program](crate::programs), once that has started.
    pub(super) host: Rc<OnceCell<RaftHost>>,
    commands: Option<Sender<HostCommand>>,
    /// The disk of the server, as this process sees it.
    disk: Arc<dyn Disk>,
    reports: ReportQueue,
    /// The tasks of the applications of each group.
    applications: Vec<(GroupId, AbortHandle)>,
    tasks: TaskSet,
}

impl Process {
    /// Creates a process that will start a host with one group.
    pub(super) fn new(builder: HostBuilder, disk: Arc<dyn Disk>, machine: Box<dyn AnyMachine>) -> Self {
        let process = Self::without_tasks(disk, None);
        let reports = Rc::clone(&process.reports);
        process.tasks.spawn(async move {
            let handle = match machine.start(builder).await {
                Ok(handle) => handle,
                Err(error) => return reports.borrow_mut().push_back(ProcessReport::Fails(error)),
            };
            let end = handle.stopped();
            reports.borrow_mut().extend([ProcessReport::Started(vec![GROUP]), ProcessReport::Runs(GROUP, handle)]);
            let reason = end.await;
            reports.borrow_mut().push_back(ProcessReport::Stopped(reason));
        });
        process
    }

    /// Creates a process that will start a host with several groups, and then carries out its [orders](Self::send_command).
    pub(super) fn with_groups(builder: HostBuilder, disk: Arc<dyn Disk>) -> Self {
        let (commands, mut told) = channel(ORDERS_MAX);
        let process = Self::without_tasks(disk, Some(commands));
        let reports = Rc::clone(&process.reports);
        process.tasks.spawn(async move {
            let host = match builder.start_host().await {
                Ok(host) => host,
                Err(error) => return reports.borrow_mut().push_back(ProcessReport::Fails(error)),
            };
            reports.borrow_mut().push_back(ProcessReport::Started(host.groups().into_keys().collect()));
            let end = host.stopped();
            let of_the_end = Rc::clone(&reports);
            spawn_local(async move {
                let reason = end.await;
                of_the_end.borrow_mut().push_back(ProcessReport::Stopped(reason));
            });
            while let Some(order) = told.recv().await {
                execute_host_command(&host, order, &reports).await;
            }
        });
        process
    }

    /// Creates a process in which a [program](crate::programs) starts the host.
    pub(super) fn with_program(
        start: impl Future<Output = Result<RaftHost, StartError>> + 'static,
        disk: Arc<dyn Disk>,
    ) -> Self {
        let process = Self::without_tasks(disk, None);
        let reports = Rc::clone(&process.reports);
        let started = Rc::clone(&process.host);
        process.tasks.spawn(async move {
            let host = match start.await {
                Ok(host) => started.get_or_init(|| host),
                Err(error) => return reports.borrow_mut().push_back(ProcessReport::Fails(error)),
            };
            reports.borrow_mut().push_back(ProcessReport::Started(host.groups().into_keys().collect()));
            let reason = host.stopped().await;
            reports.borrow_mut().push_back(ProcessReport::Stopped(reason));
        });
        process
    }

    /// Runs a task that ends with a report.
    pub(super) fn spawn_report(&self, task: impl Future<Output = ProcessReport> + 'static) {
        let reports = Rc::clone(&self.reports);
        self.spawn(async move {
            let report = task.await;
            reports.borrow_mut().push_back(report);
        });
    }

    pub(super) fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.tasks.spawn(task);
    }

    fn without_tasks(disk: Arc<dyn Disk>, commands: Option<Sender<HostCommand>>) -> Self {
        let handles = BTreeMap::new();
        let events = BTreeMap::new();
        let reports = ReportQueue::default();
        Self {
            handles,
            events,
            host: Rc::default(),
            commands,
            disk,
            reports,
            applications: Vec::new(),
            tasks: TaskSet::new(),
        }
    }

    pub(super) fn spawn_application(&mut self, group: GroupId, task: impl Future<Output = ()> + 'static) {
        self.applications.push((group, self.tasks.spawn(task)));
    }

    /// Drops all handles of a group, which stops it.
    pub(super) fn remove_group(&mut self, group: GroupId) {
        self.handles.remove(&group);
        self.applications.extract_if(.., |(of, _)| *of == group).for_each(|(_, task)| task.abort());
    }

    pub(super) fn disk(&self) -> &Arc<dyn Disk> {
        &self.disk
    }

    /// Adds an order to the queue of a host with several groups. Returns false if the host has a single group.
    pub(super) fn send_command(&self, order: HostCommand) -> bool {
        self.commands.as_ref().is_some_and(|commands| commands.try_send(order).is_ok())
    }

    /// Returns whether a task can continue.
    pub(super) fn is_runnable(&self) -> bool {
        self.tasks.is_runnable()
    }

    /// Runs the tasks until none can continue.
    pub(super) fn run(&mut self) -> Result<(), LivelockError> {
        self.tasks.run()
    }

    /// Returns whether a group is running, so that the process can be asked to shut down.
    pub(super) fn has_started(&self) -> bool {
        !self.handles.is_empty() || self.host.get().is_some()
    }

    /// Asks the process to stop, like SIGTERM.
    pub(super) fn shut_down(&self) {
        if let Some(host) = self.host.get() {
            drop(host.shutdown());
        } else if !self.send_command(HostCommand::ShutDown)
            && let Some(handle) = self.handles.get(&GROUP)
        {
            // Dropping the future does not cancel the shutdown.
            drop(handle.shutdown());
        }
    }

    /// Removes and returns the oldest report.
    pub(super) fn take_report(&mut self) -> Option<ProcessReport> {
        self.reports.borrow_mut().pop_front()
    }
}

async fn execute_host_command(host: &RaftHost, order: HostCommand, reports: &ReportQueue) {
    let new = match order {
        HostCommand::Serve(group, machine, options) => {
            match machine.start_group(host, group, options, !host.groups().contains_key(&group)).await {
                Ok(handle) => {
                    let end = handle.stopped();
                    let of_the_end = Rc::clone(reports);
                    spawn_local(async move {
                        let reason = end.await;
                        of_the_end.borrow_mut().push_back(ProcessReport::GroupStopped(group, reason));
                    });
                    ProcessReport::Runs(group, handle)
                }
                Err(error) => ProcessReport::GroupFails(group, error),
            }
        }
        HostCommand::Destroy(group) => ProcessReport::Destroyed(group, host.destroy_group(group).await),
        HostCommand::Revive(group, machine, options) => {
            ProcessReport::Revived(group, machine.start_group(host, group, options, true).await.map(drop))
        }
        HostCommand::ShutDown => {
            // Dropping the future does not cancel the shutdown.
            drop(host.shutdown());
            return;
        }
    };
    reports.borrow_mut().push_back(new);
}
