//! A leader raises the date only while a majority's clocks agree with its own.

use raft_actor::{DesiredMembership, TransferError};

use super::*;

const STOPPED: &str = "raft_stopped_dates";

/// Deletes an account 30 days after its notice.
#[replicated(date_timers)]
#[derive(Default)]
struct Account {
    is_deleted: bool,
    ends: DateTimers<account::Delete>,
}

#[handlers]
impl Account {
    fn give_notice(&mut self, ctx: &mut ApplyContext<'_>) {
        self.ends.set(account::Delete, ctx.now() + DAY * 30);
    }

    fn delete(&mut self) {
        self.is_deleted = true;
    }

    fn today(&mut self, ctx: &mut ApplyContext<'_>) -> SystemTime {
        ctx.now()
    }

    fn exists(&self) -> bool {
        !self.is_deleted
    }
}

/// Returns a group in which node 1 leads, and the account has got its notice. All clocks are right, and can be set back by a year.
async fn start_with_notice(site: &Site, options: fn(HostBuilder) -> HostBuilder) -> Vec<RaftHandle<Account>> {
    site.calendars.iter().for_each(|calendar| calendar.set_ahead(YEAR));
    let members = site.start::<Account>(options).await;
    let_lead(&members[0]).await;
    members[0].give_notice().await.unwrap();
    members
}

fn leader_of(member: &RaftHandle<Account>) -> u64 {
    member.status().leader_id.expect("a node leads").get()
}

/// Checks that a command gets a date that this calendar has shown while the command ran.
async fn assert_date_follows(member: &RaftHandle<Account>, calendar: &Calendar) {
    let precision = Duration::from_millis(200);
    let before = calendar.date();
    let date = member.today().await.unwrap();
    assert!((before - precision..calendar.date() + precision).contains(&date), "{date:?} at {before:?}");
}

#[test]
fn leader_whose_clock_jumps_hands_over_and_moves_no_date() {
    for (ahead, writes_at_once) in
        [(YEAR * 2, false), (YEAR * 2, true), (Duration::ZERO, false), (Duration::ZERO, true)]
    {
        in_virtual_time(async {
            let site = Site::new();
            let members = start_with_notice(&site, |host| host).await;
            site.calendars[0].set_ahead(ahead);
            if !writes_at_once {
                sleep(SETTLING).await;
                assert_ne!(leader_of(&members[0]), 1);
            }
            assert_date_follows(&members[0], &site.calendars[1]).await;
            sleep(SETTLING).await;
            assert!(members[0].exists().await.unwrap());
            assert!(members.iter().all(|member| gauge(&member.admin(), STOPPED) == 0));
        });
    }
}

#[test]
fn voter_with_a_wrong_clock_gets_no_leadership_until_that_is_corrected() {
    in_virtual_time(async {
        let site = Site::new();
        let members = start_with_notice(&site, |host| host).await;
        site.calendars[1].set_ahead(YEAR * 2);
        sleep(SETTLING * 2).await;
        let refusal = members[1].admin().transfer_leadership(members[1].status().node_id).await.unwrap_err();
        assert!(matches!(refusal, TransferError::CannotApply { .. }) && refusal.to_string().contains("clock"));
        site.calendars[1].set_ahead(YEAR);
        sleep(SETTLING).await;
        let_lead(&members[1]).await;
        assert_date_follows(&members[1], &site.calendars[0]).await;
    });
}

#[test]
fn first_command_of_a_new_leader_with_a_wrong_clock_gets_the_right_date() {
    in_virtual_time(async {
        let site = Site::new();
        let members = start_with_notice(&site, |host| host).await;
        sleep(SETTLING / 2).await;
        // The leader has not noticed this yet.
        site.calendars[1].set_ahead(YEAR * 2);
        members[1].admin().transfer_leadership(members[1].status().node_id).await.unwrap();
        assert_date_follows(&members[1], &site.calendars[0]).await;
        assert_ne!(leader_of(&members[1]), 2);
        assert!(members[1].exists().await.unwrap());
    });
}

#[test]
fn date_stands_still_while_no_majority_agrees() {
    let warnings = Warnings::default();
    let _guard = tracing::subscriber::set_default(warnings.clone());
    for cause in ["three clocks differ", "a voter is down", "there are two voters"] {
        in_virtual_time(async {
            let site = Site::new();
            let members = start_with_notice(&site, |host| host).await;
            match cause {
                "three clocks differ" => site.calendars[2].set_ahead(YEAR * 3),
                "a voter is down" => site.network.isolate(3),
                _ => drop(members[0].change_membership(DesiredMembership::of_voters(1..=2_u64)).await.unwrap()),
            }
            let before = members[0].today().await.unwrap();
            site.calendars[0].set_ahead(YEAR * 2);
            sleep(SETTLING * 20).await;
            let date = members[0].today().await.unwrap();
            assert!((before..before + SETTLING).contains(&date), "{cause}: {date:?} after {before:?}");
            sleep(SETTLING).await;
            assert_eq!(members[1].today().await.unwrap(), date, "{cause}");
            assert!(members[0].exists().await.unwrap() && members[0].status().date_stands_still, "{cause}");
            assert_eq!((leader_of(&members[0]), gauge(&members[0].admin(), STOPPED)), (1, 1), "{cause}");

            // The second clock makes a majority of the first one.
            site.calendars[1].set_ahead(YEAR * 2);
            sleep(SETTLING).await;
            assert!(!members[0].exists().await.unwrap(), "{cause}");
            assert_date_follows(&members[0], &site.calendars[1]).await;
            assert_eq!(gauge(&members[0].admin(), STOPPED), 0, "{cause}");
        });
    }
    assert!(warnings.0.lock().unwrap().iter().any(|warning| warning.contains("the date stands still, and timers")));
}

#[test]
fn group_gets_no_first_date_until_a_majority_agrees() {
    for voters in [2, 3] {
        in_virtual_time(async {
            let site = Site::new();
            site.calendars[0].set_ahead(YEAR);
            site.calendars[2].set_ahead(YEAR * 2);
            let founder = |id| start::<Account>(site.host(id).peers(local_peers(1..=voters)));
            let members = join_all((1..=voters).map(founder)).await;
            for member in &members {
                assert!(member.with_timeout(SETTLING).give_notice().await.is_err(), "{voters} voters");
            }
            let leader = &members[leader_of(&members[0]) as usize - 1];
            assert!(leader.status().date_stands_still);
            assert_eq!(gauge(&leader.admin(), STOPPED), 1);

            let correct = async {
                sleep(SETTLING / 10).await;
                site.calendars[1].set_ahead(YEAR);
            };
            let (date, ()) = tokio::join!(members[0].today(), correct);
            assert!(date.unwrap() > site.calendars[0].date() - DAY, "a command that has waited gets the agreed date");
            sleep(SETTLING).await;
            assert!(members[0].exists().await.unwrap());
            assert!(members.iter().all(|member| gauge(&member.admin(), STOPPED) == 0));
        });
    }
}

#[test]
fn single_voter_follows_its_own_clock() {
    in_virtual_time(async {
        let site = Site::new();
        let members = start_with_notice(&site, |host| host).await;
        members[0].change_membership(DesiredMembership::of_voters(1..=1_u64)).await.unwrap();
        site.calendars[0].set_ahead(YEAR * 2);
        sleep(SETTLING / 5).await;
        assert!(!members[0].exists().await.unwrap());
        assert_date_follows(&members[0], &site.calendars[0]).await;
    });
}

#[test]
fn quiescent_group_has_the_present_date_when_it_wakes() {
    in_virtual_time(async {
        let site = Site::new();
        let members = start_with_notice(&site, |host| host.quiesce_after(Duration::from_secs(2))).await;
        for days in [0, 3] {
            sleep(SETTLING * 5).await;
            assert!(members[0].status().rests);
            site.calendars.iter().for_each(|calendar| calendar.set_ahead(YEAR + DAY * days));
            assert_date_follows(&members[1], &site.calendars[0]).await;
            assert_eq!(leader_of(&members[0]), 1);
        }
        sleep(SETTLING * 5).await;
        site.calendars[0].set_ahead(YEAR * 2);
        sleep(SETTLING).await;
        assert_ne!(leader_of(&members[0]), 1);
        assert!(members[0].exists().await.unwrap());
    });
}
