//! Several actors on one node: their clients, their collections, and the messages between them.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt;
use raft_actor::internal::remote::encode_request;
use raft_actor::messages::HandlesCommand;
use raft_actor::nested::Tell;
use raft_actor_entities::prelude::*;
use raft_test_clusters::TcpCluster;
use raft_transport::RemoteClient;
use tokio::sync::mpsc;

use self::limits::{Limiter, LimiterMethods, limiter};
use crate::{Outcome, PATIENCE};

mod limits {
    use super::*;

    #[replicated]
    #[derive(Default)]
    pub(super) struct Limiter {
        used: BTreeMap<String, u32>,
        windows: Timers<limiter::Reset>,
        resets: Feed<String>,
        floods: Outbox<String>,
    }

    #[handlers]
    impl Limiter {
        /// Admits each client twice.
        pub(super) fn admit(&mut self, client: String, ctx: &mut ApplyContext<'_>) -> bool {
            let used = self.used.entry(client.clone()).or_default();
            *used += 1;
            if *used == 3 {
                self.floods.push(client.clone(), ctx).expect("it has room");
                ctx.tell::<Lobby>(lobby::Kick { player: client });
            }
            *used <= 2
        }

        fn admit_later(&mut self, client: String, ctx: &mut ApplyContext<'_>) {
            ctx.tell::<Self>(limiter::Admit { client });
        }

        fn forgive(&mut self, client: String, ctx: &mut ApplyContext<'_>) {
            self.windows.set(limiter::Reset { client }, Duration::from_millis(1), ctx);
        }

        #[handler(frees_space)]
        fn reset(&mut self, client: String, ctx: &mut ApplyContext<'_>) {
            self.used.remove(&client);
            self.resets.push(client.clone(), ctx);
            ctx.tell::<Journal>(journal::Note { line: client });
        }

        fn used(&self, client: String) -> u32 {
            self.used.get(&client).copied().unwrap_or(0)
        }

        /// Plain MessagePack loses `Some(None)`, so this query and its answer have a prefix.
        fn echo(&self, value: Option<Option<u8>>) -> Option<Option<u8>> {
            value
        }

        fn resets(&self, after: LogIndex) -> FeedPage<String> {
            self.resets.after(after, |_| true)
        }
    }
}

#[replicated]
#[derive(Default)]
struct Journal(Vec<String>);

#[handlers]
impl Journal {
    fn note(&mut self, line: String) {
        self.0.push(line);
    }

    fn spin(&mut self, ctx: &mut ApplyContext<'_>) {
        ctx.tell::<Self>(journal::Spin);
    }

    fn lines(&self) -> Vec<String> {
        self.0.clone()
    }
}

#[replicated]
#[derive(Default)]
struct Lobby {
    players: Vec<String>,
    floods: Outbox<String>,
    #[actor]
    limiter: Limiter,
    #[actor]
    chat_limiter: Limiter,
    #[actor]
    journal: Journal,
}

#[handlers]
impl Lobby {
    fn join(&mut self, player: String, ctx: &mut ApplyContext<'_>) -> bool {
        let is_admitted = self.limiter.admit(player.clone(), ctx);
        self.players.extend(is_admitted.then_some(player));
        is_admitted
    }

    fn kick(&mut self, player: String, ctx: &mut ApplyContext<'_>) {
        assert_ne!(player, "boss", "a mistake in the told handler");
        self.players.retain(|other| *other != player);
        self.floods.push(player.clone(), ctx).expect("it has room");
        ctx.tell::<Journal>(journal::Note { line: format!("kicked {player}") });
    }

    fn tell_a_limiter(&mut self, names_field: bool, ctx: &mut ApplyContext<'_>) {
        let admit = limiter::Admit { client: "ada".into() };
        if names_field { ctx.tell::<Self>(lobby::ToChatLimiter(admit)) } else { ctx.tell::<Limiter>(admit) }
    }

    fn players(&self) -> Vec<String> {
        self.players.clone()
    }
}

async fn start() -> Outcome<(LocalCluster<Lobby>, RaftHandle<Lobby>)> {
    let cluster = LocalCluster::<Lobby>::start(3).await?;
    let raft = cluster.node(1).with_timeout(PATIENCE);
    Ok((cluster, raft))
}

async fn join_three_times(raft: &RaftHandle<Lobby>, player: &str) -> Result<bool, WriteError> {
    raft.join(player.into()).await?;
    raft.join(player.into()).await?;
    raft.join(player.into()).await
}

#[actix_rt::test]
async fn calls_and_told_messages_change_all_actors_or_none() -> Outcome {
    let (cluster, raft) = start().await?;
    assert!(!join_three_times(&raft, "ada").await?);
    assert_eq!(raft.journal().lines().await?, ["kicked ada"]);
    assert!(matches!(join_three_times(&raft, "boss").await, Err(WriteError::Panicked { .. })));
    assert!(matches!(raft.limiter().admit("boss".into()).await, Err(WriteError::Panicked { .. })));
    assert_eq!(raft.players().await?, ["boss", "boss"]);
    assert_eq!(raft.limiter().used("boss".into()).await?, 2, "the third calls are undone");
    assert_eq!(raft.limiter().ask(AskOutbox::<String>::default()).await?.pushed, 1);
    cluster.assert_same_state().await;
    Ok(())
}

#[actix_rt::test]
async fn message_without_one_receiver_or_in_a_cycle_fails_its_call() -> Outcome {
    let (_cluster, raft) = start().await?;
    assert!(matches!(raft.tell_a_limiter(false).await, Err(WriteError::Panicked { .. })));
    assert!(matches!(raft.journal().spin().await, Err(WriteError::Panicked { .. })));
    raft.tell_a_limiter(true).await?;
    assert_eq!(raft.limiter().used("ada".into()).await?, 0);
    assert_eq!(raft.chat_limiter().used("ada".into()).await?, 1);
    raft.chat_limiter().admit_later("ada".into()).await?;
    assert_eq!(raft.chat_limiter().used("ada".into()).await?, 2, "an actor that tells its own type means itself");

    let alone = LocalCluster::<Limiter>::start(1).await?;
    assert!(matches!(alone.node(1).reset("ada".into()).await, Err(WriteError::Panicked { .. })));
    Ok(())
}

#[actix_rt::test]
async fn timers_of_each_actor_fire_and_its_feed_is_followed_and_purged() -> Outcome {
    let (_cluster, raft) = start().await?;
    let mut resets = raft.chat_limiter().follow(LogIndex::ZERO, |after| limiter::Resets { after });
    raft.limiter().forgive("ada".into()).await?;
    raft.chat_limiter().forgive("bob".into()).await?;
    assert_eq!(resets.next().await.expect("it does not end")?.event, "bob");
    assert_eq!(raft.journal().ask_until(journal::Lines, |lines| lines.len() == 2).await?, ["ada", "bob"]);

    let mut state = Lobby::default();
    state.apply(&mut ApplyContext::for_test(1, Duration::ZERO), reset("ada"));
    (Lobby::HOOKS.erase_history)(&mut state, &QueryContext::default(), LogIndex::new(1));
    let page = Answer::answer(&state.limiter, limiter::Resets { after: LogIndex::ZERO }, &QueryContext::default());
    assert!(page.into_events().is_err(), "it is compacted");
    Ok(())
}

fn reset(client: &str) -> <Lobby as StateMachine>::Command {
    Lobby::wrap_command(lobby::ToLimiter(limiter::Reset { client: client.into() }))
}

#[test]
fn alarm_is_the_earliest_one_and_counts_only_its_actor() {
    let mut state = Lobby::default();
    let forgive = |client: &str| limiter::Forgive { client: client.into() };
    let at = |ms| ApplyContext::for_test(1, Duration::from_millis(ms));
    state.apply(&mut at(5), Lobby::wrap_command(lobby::ToChatLimiter(forgive("ada"))));
    for client in ["bob", "eve"] {
        state.apply(&mut at(0), Lobby::wrap_command(lobby::ToLimiter(forgive(client))));
    }
    let mut due = Vec::new();
    while let Some((deadline, alarm)) = state.alarm(&QueryContext::for_test(1, Duration::ZERO)) {
        due.push((deadline.as_millis(), state.alarms_due(Duration::from_secs(1))));
        assert!((Lobby::HOOKS.is_taken_on_low_disk)(&alarm));
        state.apply(&mut at(1_000), alarm);
    }
    assert_eq!(due, [(1, 2), (1, 1), (6, 1)]);
    assert_eq!(state.journal.0, ["bob", "eve", "ada"]);
}

#[test]
fn command_is_stored_under_its_field_and_keeps_its_options() {
    let stored = b"\x81\xa8@limiter\x81\xa5reset\x81\xa6client\xa3ada";
    assert_eq!(encode_request(reset("ada")).expect("it can be read back"), stored[..]);
    assert!((Lobby::HOOKS.is_taken_on_low_disk)(&reset("ada")));
    let admit = lobby::ToLimiter(limiter::Admit { client: "ada".into() });
    assert!(!(Lobby::HOOKS.is_taken_on_low_disk)(&Lobby::wrap_command(admit)));
}

#[test]
fn unit_test_sees_what_a_handler_has_told() {
    let mut limiter = Limiter::default();
    let ctx = &mut ApplyContext::for_test(1, Duration::ZERO);
    assert_eq!([(); 3].map(|()| limiter.admit("ada".into(), ctx)), [true, true, false]);
    assert_eq!(ctx.take_told::<journal::Note>(), []);
    assert_eq!(ctx.take_told::<lobby::Kick>(), [lobby::Kick { player: "ada".into() }]);
}

#[actix_rt::test]
async fn jobs_of_two_actors_have_different_keys_and_the_operator_reaches_both() -> Outcome {
    let (_cluster, raft) = start().await?;
    let admin = raft.admin();
    let names = Vec::from_iter(admin.outboxes().await?.iter().map(|outbox| outbox.name));
    assert_eq!(names, ["floods", "chat_limiter.floods", "limiter.floods"]);
    join_three_times(&raft, "eve").await?;
    for name in ["floods", "limiter.floods"] {
        let outbox = admin.outboxes().await?.into_iter().find(|outbox| outbox.name == name).expect("it is listed");
        admin.drop_outbox_message(name, outbox.oldest.expect("it has a job"), None).await?;
    }
    admin.set_outbox_paused("chat_limiter.floods", true).await?;
    assert!(raft.chat_limiter().ask(AskOutbox::<String>::default()).await?.is_paused);

    join_three_times(&raft, "ada").await?;
    let (sender, mut jobs) = mpsc::unbounded_channel();
    let work = move |job: Delivery<String>| std::future::ready(sender.send(job).map_err(|_| Retry));
    actix::spawn(raft.deliver_to(DeliveryOptions::default(), work.clone()));
    let of_root = jobs.recv().await.expect("a job");
    actix::spawn(raft.limiter().deliver_to(DeliveryOptions::default(), work));
    let nested = jobs.recv().await.expect("a job");
    assert_eq!(nested, of_root, "one entry has pushed both");
    assert_eq!(of_root.key(), format!("{}-{:x}", of_root.id, of_root.origin));
    assert_eq!(nested.key(), format!("limiter.floods-{}", of_root.key()));
    assert_eq!(nested.named_key(), nested.key());
    Ok(())
}

#[actix_rt::test]
async fn address_keeps_one_order_for_all_actors_and_keys_apply_once() -> Outcome {
    let (_cluster, raft) = start().await?;
    let address = raft.journal().addr();
    for number in 0..50 {
        address.do_send(Call(lobby::ToJournal(journal::Note { line: number.to_string() })));
        address.do_send(Call(lobby::Kick { player: number.to_string() }));
    }
    let expected = Vec::from_iter((0..50).flat_map(|number| [number.to_string(), format!("kicked {number}")]));
    assert_eq!(address.send(Ask(lobby::ToJournal(journal::Lines))).await??, expected);
    for _ in 0..3 {
        assert!(raft.limiter().once(Some("key")).admit("ada".into()).await?);
    }
    Ok(())
}

#[actix_rt::test]
async fn remote_client_calls_and_waits_for_a_nested_actor() -> Outcome {
    let hosts = TcpCluster::new("lobby", 1).found(async |host| host.start(Lobby::default()).await).await;
    let client = RemoteClient::<Lobby>::connect("lobby", hosts.addresses()).await?.with_timeout(PATIENCE);
    let limiter = client.limiter();
    let waiter = actix::spawn(limiter.ask_until(limiter::Used { client: "ada".into() }, |used| *used == 2));
    assert!(limiter.admit("ada".into()).await? && client.join("ada".into()).await?);
    assert_eq!(waiter.await??, 2);
    assert_eq!(limiter.ask_stamped(limiter::Echo { value: Some(None) }).await?.value, Some(None));
    Ok(())
}

#[actix_rt::test]
async fn waiting_read_of_a_nested_actor_does_not_spin() -> Outcome {
    let (_cluster, raft) = start().await?;
    let journal = raft.journal();
    let query = encode_request(<Journal as raft_actor::messages::HandlesQuery<_>>::wrap_query(journal::Lines))?;
    let first = journal.observe(query.clone(), None).await?;
    let next = actix::spawn(journal.observe(query, Some(first.seen())));
    raft.join("ada".into()).await?;
    raft.join("bob".into()).await?;
    assert!(!next.is_finished(), "the journal has not changed");
    journal.note("a line".into()).await?;
    assert_ne!(next.await??.answer(), first.answer());
    Ok(())
}
