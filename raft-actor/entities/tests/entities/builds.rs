//! Several builds of one actor, and hosts that can change between them.

use std::marker::PhantomData;
use std::time::Duration;

use actix::Message;
use raft_actor::transport::LocalNetwork;
use raft_actor::{HostBuilder, Settings};
use raft_actor_entities::prelude::*;
use serde::{Deserialize, Serialize};

use crate::office::Outcome;

pub(crate) struct Site {
    hosts: u64,
    pub(crate) network: LocalNetwork,
    data: tempfile::TempDir,
}

impl Site {
    pub(crate) fn of(hosts: u64) -> Outcome<Self> {
        Ok(Self { hosts, network: LocalNetwork::default(), data: tempfile::tempdir()? })
    }

    pub(crate) fn host(&self, id: u64) -> HostBuilder {
        let host =
            RaftHost::builder().node(id).data_dir(self.data.path().join(id.to_string())).log_segment_bytes(1 << 20);
        let host = host.settings(Settings { election_timeout_ms_min: 300, heartbeat_ms: 50, ..Settings::default() });
        host.transport(self.network.transport(id))
            .peers((1..=self.hosts).map(|peer| (peer, format!("local:{peer}"))))
            .found_if_empty()
    }

    /// Removes the files beside the snapshots of a stopped host that have this text in their names.
    pub(crate) fn remove_files(&self, id: u64, text: &str) -> Outcome {
        for group in std::fs::read_dir(self.data.path().join(id.to_string()).join("snapshots"))? {
            let files = std::fs::read_dir(group?.path())?.flatten();
            for file in files.filter(|file| file.file_name().to_string_lossy().contains(text)) {
                std::fs::remove_file(file.path())?;
            }
        }
        Ok(())
    }
}

pub(crate) async fn take_snapshots(host: &RaftHost) -> Outcome {
    for member in host.admins() {
        member.with_timeout(crate::office::PATIENCE).snapshot().await?;
    }
    Ok(())
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
pub(crate) enum Act {
    /// Adds a job and an event with this number.
    Ring(u64),
    /// Rings with the numbers below this one after a moment, the highest first.
    RingLater(u64),
    /// Rings by a timer that only the last build lists.
    RingUnlisted,
    /// Sets a timer that sets itself without a delay.
    Spin,
    /// Lets the events leave after a moment.
    Age,
    /// Moves one to another entity.
    Pay(String),
    /// Sends a refund to another entity, if this build has refunds.
    SendRefund(String),
    /// Rings this many times, and deletes the entity.
    Close(u64),
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
pub(crate) struct Refund;

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "i64")]
pub(crate) struct Sum;

#[derive(Serialize, Deserialize)]
pub(crate) struct Events<E>(LogIndex, PhantomData<E>);

impl<E> Events<E> {
    pub(crate) fn after(index: LogIndex) -> Self {
        Self(index, PhantomData)
    }
}

impl<E: 'static> Message for Events<E> {
    type Result = FeedPage<E>;
}

macro_rules! build {
    ($build:ident, version $version:literal, jobs $jobs:literal, $(with $added:ident,)? timers $timers:tt $(unmanaged $unmanaged:tt)?) => {
        pub(crate) mod $build {
            use super::*;

            #[derive(Clone, Serialize, Deserialize)]
            pub(crate) struct Shop {
                sum: i64,
                later: Timers<Act>,
                unlisted: Timers<Act>,
                jobs: Outbox<u64>,
                events: Feed<Note>,
                $(#[serde(default, skip_serializing_if = "Option::is_none")] $added: Option<u8>,)?
            }

            impl Default for Shop {
                fn default() -> Self {
                    let jobs = Outbox::with_capacity($jobs);
                    let events = Feed::with_limits(9_999, 32_000);
                    Self { sum: 0, later: Timers::default(), unlisted: Timers::default(), jobs, events, $($added: None)? }
                }
            }

            /// An event, and a message between entities.
            #[derive(Debug, Clone, Message, Serialize, Deserialize)]
            #[rtype(result = "()")]
            pub(crate) struct Note {
                pub(crate) number: u64,
                $(#[serde(default)] $added: [u8; 32],)?
            }

            impl Update<Act> for Shop {
                fn update(&mut self, act: Act, ctx: &mut ApplyContext<'_>) {
                    let note = |number| Note { number, $($added: [0; 32])? };
                    let moment = Duration::from_millis(300);
                    match act {
                        Act::Ring(number) => {
                            self.sum += i64::from(self.jobs.push(number, ctx).is_ok());
                            self.events.push(note(number), ctx);
                        }
                        Act::RingLater(count) => (0..count).rev().for_each(|at| self.later.set(Act::Ring(at), moment, ctx)),
                        Act::RingUnlisted => self.unlisted.set(Act::Ring(0), Duration::ZERO, ctx),
                        Act::Spin => {
                            self.later.set(Act::Spin, Duration::ZERO, ctx);
                            self.sum += 1;
                        }
                        Act::Age => self.events.set_age_max(Some(moment), ctx),
                        Act::Pay(to) => {
                            ctx.send::<Self>(to, note(1));
                            self.sum -= 1;
                        }
                        Act::SendRefund(_to) => {$(
                            let $added = Refund;
                            ctx.send::<Self>(_to, $added);
                        )?}
                        Act::Close(count) => {
                            (0..count).for_each(|number| self.update(Act::Ring(number), ctx));
                            ctx.delete();
                        }
                    }
                }
            }

            impl Update<Note> for Shop {
                fn update(&mut self, _: Note, _: &mut ApplyContext<'_>) {
                    self.sum += 1;
                }
            }

            $(impl Update<Refund> for Shop {
                fn update(&mut self, _: Refund, _: &mut ApplyContext<'_>) {
                    self.sum += 100;
                    self.$added = Some(1);
                }
            })?

            impl Answer<Sum> for Shop {
                fn answer(&self, _: Sum, _: &QueryContext) -> i64 {
                    self.sum
                }
            }

            impl Answer<Events<Note>> for Shop {
                fn answer(&self, Events(after, _): Events<Note>, _: &QueryContext) -> FeedPage<Note> {
                    self.events.after(after, |_| true)
                }
            }

            replicated_actor!(Shop {
                commands { act: Act, note: Note, $($added: Refund)? }
                queries { sum: Sum, events: Events<Note> }
                timers $timers
                $(unmanaged $unmanaged)?
                outboxes { jobs: u64 }
                feeds { events }
                methods { fn version(&self) -> u32 { $version } }
            });
            entities!(pub(crate) Mall { shop: Shop });
        }
    };
}

build!(first, version 0, jobs 2_000, timers { later } unmanaged { unlisted });
build!(second, version 0, jobs 5, with refund, timers { later } unmanaged { unlisted });
build!(third, version 1, jobs 5, with refund, timers { #[since(1)] unlisted, later });
