//! Orders that start jobs, and publish all that happens to them.
//!
//! There are two builds. The new one has a higher version, and writes a further field into its entities, calls, jobs and events.

use std::marker::PhantomData;
use std::ops::Deref;

use actix::Message;
use raft_actor::messages::{HandlesCommand, HandlesQuery};
use raft_actor_entities::prelude::*;
use raft_actor_entities::{ChangeEvent, Done, Entity, EntityTypes, JobId, JobMessage};
use serde::{Deserialize, Serialize};

/// A value as the build `B` writes it.
#[derive(Clone, Serialize, Deserialize)]
#[serde(bound(serialize = "B: Build, T: Serialize", deserialize = "T: Deserialize<'de>"))]
pub(super) struct Written<B, T> {
    value: T,
    #[serde(default, skip_serializing_if = "is_old::<B>")]
    added: u64,
    #[serde(skip)]
    build: PhantomData<B>,
}

fn is_old<B: Build>(_: &u64) -> bool {
    B::VERSION == 0
}

impl<B, T> Written<B, T> {
    pub(super) fn new(value: T) -> Self {
        Self { value, added: 0, build: PhantomData }
    }
}

impl<B, T: Default> Default for Written<B, T> {
    fn default() -> Self {
        Self::new(T::default())
    }
}

impl<B, T> Deref for Written<B, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<B, T: Message> Message for Written<B, T> {
    type Result = T::Result;
}

/// It has the id of its last call.
type Order<B> = Written<B, Option<usize>>;

/// Starts jobs, and may delete the order. Returns its index.
#[derive(Debug, Clone, Copy, Message, Serialize, Deserialize)]
#[rtype(result = "LogIndex")]
pub(super) struct Act {
    pub(super) id: usize,
    pub(super) jobs: usize,
    pub(super) deletes: bool,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
pub(super) struct DoNothing;

/// The id of a call, and the number of one of its jobs.
pub(super) type JobName = (usize, usize);

/// The jobs of an order are of two kinds in turn. Each returns its name.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "JobName")]
pub(super) struct Work<const KIND: usize>(pub(super) JobName);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) enum Event {
    Acted { id: usize, jobs: Vec<JobId>, deletes: bool },
    Finished(JobId, JobName),
}

/// An event that comes with the new build: the last call of an order, or `None` after its deletion.
#[derive(Serialize, Deserialize)]
pub(super) struct Latest(pub(super) Option<usize>);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Option<usize>")]
pub(super) struct LastCall;

/// Its answer changes with each entry, so a waiting caller learns of each time that it runs.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "LogIndex")]
pub(super) struct ShardIndex;

impl<B> Update<DoNothing> for Order<B> {
    fn update(&mut self, _: DoNothing, _: &mut ApplyContext<'_>) {}
}

impl<B> Answer<LastCall> for Order<B> {
    fn answer(&self, _: LastCall, _: &QueryContext) -> Option<usize> {
        self.value
    }
}

impl<B> Answer<ShardIndex> for Order<B> {
    fn answer(&self, _: ShardIndex, ctx: &QueryContext) -> LogIndex {
        ctx.index()
    }
}

/// The types of one build.
pub(super) trait Build: EntityTypes {
    const VERSION: u32;
    type Order: Entity<Types = Self>
        + HandlesCommand<Written<Self, Act>>
        + HandlesCommand<DoNothing>
        + HandlesQuery<LastCall>
        + HandlesQuery<ShardIndex>;
    type Even: JobMessage<Types = Self, Result = JobName> + Deref<Target = Work<0>>;
    type Odd: JobMessage<Types = Self, Result = JobName> + Deref<Target = Work<1>>;
    type Event: ChangeEvent<Types = Self> + Deref<Target = Event>;
    type Latest: ChangeEvent<Types = Self> + Deref<Target = Latest>;

    /// Returns an event that gives a copy the state of this order.
    fn to_event(order: Self::Order) -> Self::Event;
    fn to_latest(order: Self::Order) -> Self::Latest;
}

macro_rules! build {
    ($build:ident, $version:literal) => {
        impl Update<Written<$build, Act>> for Order<$build> {
            fn update(&mut self, act: Written<$build, Act>, ctx: &mut ApplyContext<'_>) -> LogIndex {
                let Act { id, jobs, deletes } = *act;
                let start = |at| match (id + at) % 2 {
                    0 => ctx.start(Written::<$build, _>::new(Work::<0>((id, at)))),
                    _ => ctx.start(Written::<$build, _>::new(Work::<1>((id, at)))),
                };
                let jobs = (0..jobs).map(start).collect();
                ctx.publish(Written::<$build, _>::new(Event::Acted { id, jobs, deletes }));
                if ctx.version() > 0 {
                    ctx.publish(Written::<$build, _>::new(Latest((!deletes).then_some(id))));
                }
                self.value = Some(id);
                if deletes {
                    ctx.delete();
                }
                ctx.index()
            }
        }

        impl<const KIND: usize> Update<Done<Written<$build, Work<KIND>>>> for Order<$build> {
            fn update(&mut self, done: Done<Written<$build, Work<KIND>>>, ctx: &mut ApplyContext<'_>) {
                ctx.publish(Written::<$build, _>::new(Event::Finished(done.id, done.result)));
            }
        }

        replicated_actor!(Order<$build> {
            commands {
                act: Written<$build, Act>,
                nothing: DoNothing,
                even: Done<Written<$build, Work<0>>>,
                odd: Done<Written<$build, Work<1>>>
            }
            queries { last: LastCall, index: ShardIndex }
            methods { fn version(&self) -> u32 { $version } }
        });
        entities!(pub(super) $build { order: Order<$build> }
            jobs { even: Written<$build, Work<0>>, odd: Written<$build, Work<1>> }
            changes { event: Written<$build, Event>, latest: Written<$build, Latest> });

        impl Build for $build {
            const VERSION: u32 = $version;
            type Order = Order<Self>;
            type Even = Written<Self, Work<0>>;
            type Odd = Written<Self, Work<1>>;
            type Event = Written<Self, Event>;
            type Latest = Written<Self, Latest>;

            fn to_latest(order: Self::Order) -> Self::Latest {
                Written::new(Latest(*order))
            }

            fn to_event(order: Self::Order) -> Self::Event {
                Written::new(Event::Acted { id: order.unwrap_or(0), jobs: Vec::new(), deletes: order.is_none() })
            }
        }
    };
}

build!(OldOrders, 0);
build!(Orders, 1);
