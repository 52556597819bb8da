//! A member compares its clock with that of its leader.

use super::*;

const OFFSET: &str = "raft_clock_offset_seconds";

fn count_of(warnings: &Warnings) -> usize {
    warnings.0.lock().unwrap().iter().filter(|warning| warning.contains("that of its leader")).count()
}

#[test]
fn wrong_clock_shows_before_its_node_leads_and_until_it_is_corrected() {
    let warnings = Warnings::default();
    let _guard = tracing::subscriber::set_default(warnings.clone());
    in_virtual_time(async {
        let site = Site::new();
        let members = site.start::<Lottery>(|host| host).await;
        let_lead(&members[0]).await;
        let offsets = || Vec::from_iter(members.iter().map(|member| gauge(&member.admin(), OFFSET).div_ceil(60)));
        for (ahead_minutes, expected) in [([0, 7, 0], [0, 7, 0]), ([3, 3, 0], [0, 0, 3]), ([0, 0, 0], [0, 0, 0])] {
            for (calendar, minutes) in site.calendars.iter().zip(ahead_minutes) {
                calendar.set_ahead(Duration::from_secs(60 * minutes));
            }
            sleep(SETTLING * 3).await;
            assert_eq!(offsets(), expected);
        }
    });
    assert_eq!(count_of(&warnings), 2);
}

#[test]
fn right_clocks_never_differ_also_when_idle_or_replaying_old_dates() {
    let warnings = Warnings::default();
    let _guard = tracing::subscriber::set_default(warnings.clone());
    in_virtual_time(async {
        let site = Site::new();
        for days in [0, 30] {
            site.calendars.iter().for_each(|calendar| calendar.set_ahead(DAY * days));
            let members = site.start::<Lottery>(|host| host).await;
            sleep(SETTLING * 10).await;
            site.network.isolate(3);
            members[0].sell(1).await.unwrap();
            sleep(SETTLING * 10).await;
            site.network.rejoin(3);
            sleep(SETTLING * 3).await;
            assert!(members.iter().all(|member| gauge(&member.admin(), OFFSET) == 0));
            stop(members).await;
        }
    });
    assert_eq!(count_of(&warnings), 0);
}
