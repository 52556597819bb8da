//! The first command of a group has its date and its revision, whatever interrupts the wait for a silent founder.

use raft_actor::revision;

use super::*;

/// Notes the revision of each command. With `HAS_DATES`, a command panics unless it has a date.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Revisions<const HAS_DATES: bool, const HAS_ALARM: bool>(Vec<u32>);

type WithDates = Revisions<true, false>;

impl<const HAS_DATES: bool, const HAS_ALARM: bool> StateMachine for Revisions<HAS_DATES, HAS_ALARM> {
    type Command = ();
    type Response = Vec<u32>;
    type Query = ();
    type Answer = ();

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, (): ()) -> Vec<u32> {
        if HAS_DATES {
            Ticket::draw(ctx);
        }
        self.0.push(ctx.revision());
        self.0.clone()
    }

    fn query(&self, (): ()) {}

    fn alarm(&self, _: &QueryContext) -> Option<(Duration, ())> {
        (HAS_ALARM && self.0.is_empty()).then_some((Duration::from_millis(20), ()))
    }

    fn needs_date_and_random() -> bool {
        HAS_DATES
    }
}

/// Returns the leader and the follower of a new group, while the leader waits for the answer of node 3.
async fn found_with_silent_founder<S: StateMachine + Default>(
    site: &Site,
    options: impl Fn(HostBuilder) -> HostBuilder,
) -> (RaftHandle<S>, RaftHandle<S>) {
    let mut members = site.start::<S>(options).await;
    while members.iter().any(|member| member.status().last_log_index == LogIndex::ZERO) {
        sleep(Duration::from_millis(1)).await;
    }
    site.network.isolate(3);
    members.pop();
    let leads = |member: &RaftHandle<S>| member.status().leader_id == Some(member.status().node_id);
    while !members.iter().any(|member| leads(member) && member.status().last_applied >= LogIndex::new(2)) {
        sleep(Duration::from_millis(1)).await;
    }
    sleep(Duration::from_millis(5)).await;
    let leader = members.remove(members.iter().position(leads).unwrap());
    assert_eq!(leader.status().revision, 0, "it still waits");
    (leader, members.remove(0))
}

/// A leader that shuts down records the time. That entry must not make the group look used.
#[test]
fn first_leader_stops() {
    in_virtual_time(async {
        let site = Site::new();
        let (leader, follower) = found_with_silent_founder::<WithDates>(&site, |host| host).await;
        leader.shutdown().await;
        let _restarted = start::<WithDates>(site.host(leader.status().node_id.get())).await;
        assert_eq!(follower.write(()).await.unwrap(), [revision::DATE_AND_RANDOM]);
    });
}

#[test]
fn transfer_of_the_leadership_fails() {
    in_virtual_time(async {
        let site = Site::new();
        let (leader, _follower) = found_with_silent_founder::<WithDates>(&site, |host| host).await;
        leader.admin().transfer_leadership(raft_actor::NodeId::new(3)).await.expect_err("node 3 is silent");
        sleep(SETTLING).await;
        assert_eq!(leader.write(()).await.unwrap(), [revision::DATE_AND_RANDOM]);
    });
}

#[test]
fn founders_restart() {
    type Plain = Revisions<false, false>;
    in_virtual_time(async {
        let site = Site::new();
        let (leader, follower) = found_with_silent_founder::<Plain>(&site, HostBuilder::supervised).await;
        stop(vec![leader, follower]).await;
        let members = join_all([1, 2].map(|id| start::<Plain>(site.host(id).supervised()))).await;
        sleep(SETTLING).await;
        assert_eq!(members[0].write(()).await.unwrap(), [revision::SUPERVISION]);
    });
}

#[test]
fn alarm_of_the_initial_state_is_due() {
    in_virtual_time(async {
        let site = Site::new();
        let (leader, _follower) =
            found_with_silent_founder::<Revisions<false, true>>(&site, HostBuilder::supervised).await;
        sleep(SETTLING).await;
        assert_eq!(leader.write(()).await.unwrap(), [revision::SUPERVISION; 2]);
    });
}
