//! How a new group, and one that is running, get their first date.

use raft_actor::{StartError, revision};

use super::*;

/// Answers each command with a ticket if it can. A build with `VERSION` 1 waits for that version.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Booth<const HAS_DATES: bool, const VERSION: u32>(Vec<Ticket>);

type Old = Booth<false, 0>;
type Versioned = Booth<true, 1>;
type Unversioned = Booth<true, 0>;

impl<const HAS_DATES: bool, const VERSION: u32> StateMachine for Booth<HAS_DATES, VERSION> {
    type Command = ();
    type Response = Option<Ticket>;
    type Query = ();
    type Answer = Vec<Ticket>;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, (): ()) -> Option<Ticket> {
        let ticket = (HAS_DATES && ctx.version() >= VERSION).then(|| Ticket::draw(ctx));
        self.0.extend(ticket);
        ticket
    }

    fn query(&self, (): ()) -> Vec<Ticket> {
        self.0.clone()
    }

    fn version(&self) -> u32 {
        VERSION
    }

    fn needs_date_and_random() -> bool {
        HAS_DATES
    }
}

/// Returns a stopped group with one command, and with the revision of supervision.
async fn existing_site() -> Site {
    let site = Site::new();
    let members = site.start::<Old>(|host| host.allow_mixed_builds().commands_version_max(0)).await;
    members[0].write(()).await.unwrap();
    stop(members).await;
    let members = site.start::<Old>(|host| host.allow_mixed_builds().supervised()).await;
    sleep(SETTLING).await;
    members[0].write(()).await.unwrap();
    assert_eq!(members[0].status().revision, revision::SUPERVISION);
    join_all(members.iter().map(|member| member.snapshot())).await;
    stop(members).await;
    site
}

#[test]
fn version_waits_for_the_revision_and_its_first_command_has_a_date() {
    // The version comes at another moment of a rehearsal each time.
    for delay_ms in 0..4 {
        in_virtual_time(async {
            let site = existing_site().await;
            let limit = |id| if id == 3 { 1 } else { u32::MAX };
            let hosts = (1..=3).map(|id| site.host(id).supervised().commands_version_max(limit(id)));
            let members = join_all(hosts.map(start::<Versioned>)).await;
            let_lead(&members[0]).await;
            sleep(SETTLING).await;
            assert_eq!(members[0].write(()).await.unwrap(), None, "node 3 knows the version, but limits the revision");

            members[2].shutdown().await;
            let write_until_dated = async |client| {
                sleep(Duration::from_millis(client)).await;
                while members[0].write(()).await.expect("no handler panics").is_none() {}
            };
            let restart = async {
                sleep(Duration::from_millis(20 + delay_ms)).await;
                start::<Versioned>(site.host(3).supervised()).await
            };
            let (_, third) = tokio::join!(join_all((0..8).map(write_until_dated)), restart);
            assert_eq!(third.read(()).await.unwrap().len(), 8);
        });
    }
}

#[test]
fn first_command_after_a_stop_of_all_members_waits_for_its_date() {
    in_virtual_time(async {
        let site = existing_site().await;
        let members = site.start::<Unversioned>(HostBuilder::supervised).await;
        site.calendars[0].assert_shows(members[0].write(()).await.unwrap().unwrap());
    });
}

#[test]
fn release_with_one_build_at_a_time_needs_no_version() {
    in_virtual_time(async {
        let site = Site::new();
        let host = |id, executable| site.host(id).supervised().one_build_at_a_time().executable(executable);
        let mut old = join_all((1..=3).map(|id| start::<Old>(host(id, 1)))).await;
        sleep(SETTLING).await;
        assert_eq!(old[0].write(()).await.unwrap(), None);
        let mut new = Vec::new();
        let mut sold = Vec::new();
        for id in 1..=3 {
            old.remove(0).shutdown().await;
            new.push(start::<Unversioned>(host(id, 2)).await);
            sleep(SETTLING).await;
            sold.extend(new[0].write(()).await.unwrap());
        }
        assert_eq!(sold.len(), 2, "the second node has brought the switch");
        for member in &new {
            assert_eq!(member.read(()).await.unwrap(), sold);
        }
    });
}

#[test]
fn new_group_has_dates_with_one_build_and_with_a_silent_founder() {
    in_virtual_time(async {
        let members = Site::new().start::<Unversioned>(|host| host.one_build_at_a_time().executable(1)).await;
        assert!(members[0].write(()).await.unwrap().is_some());
        sleep(SETTLING).await;
        assert!(members[0].status().builds.as_ref().is_some_and(|builds| builds.in_charge.is_some()));

        let site = Site::new();
        let members = site.start::<Unversioned>(|host| host).await;
        while members.iter().any(|member| member.status().last_log_index == LogIndex::ZERO) {
            sleep(Duration::from_millis(1)).await;
        }
        site.network.isolate(3);
        assert!(members[0].write(()).await.unwrap().is_some());
    });
}

#[test]
fn new_group_refuses_a_limit_on_the_version() {
    in_virtual_time(async {
        let refusal = Site::new().host(1).commands_version_max(1).start(Versioned::default()).await.unwrap_err();
        assert!(matches!(&refusal, StartError::Settings { what } if what.contains("Remove the limit")), "{refusal}");
    });
}

#[test]
fn new_group_takes_no_command_until_its_old_founder_is_replaced() {
    in_virtual_time(async {
        let site = Site::new();
        let host = |id| site.host(id).election_priority(if id == 3 { 0 } else { 1 });
        let old = start::<Old>(host(3).commands_version_max(0));
        let (members, old) = tokio::join!(join_all((1..=2).map(|id| start::<Unversioned>(host(id)))), old);
        let refusal = members[0].with_timeout(SETTLING).write(()).await.unwrap_err();
        assert_eq!(members[0].status().cannot_apply, None, "{refusal}");
        old.shutdown().await;
        let third = start::<Unversioned>(host(3)).await;
        assert!(third.write(()).await.unwrap().is_some());
    });
}
