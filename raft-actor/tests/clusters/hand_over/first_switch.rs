//! How a group that has mixed builds gets its first build in charge, and what protects it until then.

use raft_actor::StartError;

use super::diverged::Fees;
use super::*;

const THIRD: u64 = 3;

/// Founds a group that allows mixed builds, with one of these executables on each node. Lets it run a command, and stops it.
async fn used_site(executables: &[u64]) -> Site {
    let site = Site::new(executables.len() as u64);
    let hosts = (1..).zip(executables).map(|(id, executable)| site.host(id, *executable).allow_mixed_builds());
    let nodes = join_all(hosts.map(start)).await;
    nodes[0].pay().await.expect("all nodes run");
    site.clock.sleep(SETTLING).await;
    join_all(nodes.iter().map(|node| node.shutdown())).await;
    site
}

#[test]
fn new_group_has_its_build_in_charge_before_its_first_command() {
    in_virtual_time(async {
        let site = Site::new(3);
        let nodes = join_all([1, 2, 3].map(|id| start(site.host(id, OLD)))).await;
        nodes[0].pay().await.expect("all nodes run");
        assert_eq!(nodes[0].sum().await.expect("all nodes run"), 1);
        assert!(is_in_charge(&nodes[0]));
    });
}

#[test]
fn odd_founder_with_a_snapshot_takes_the_executable_of_the_others() {
    in_virtual_time(async {
        let site = Site::new(3);
        let nodes = join_all([(1, OLD), (2, OLD), (3, NEW)].map(|(id, build)| start(site.host(id, build)))).await;
        site.clock.sleep(SETTLING).await;
        nodes[2].snapshot().await.expect("it has applied the first entries");
        nodes[2].shutdown().await;
        start(site.host(3, NEW)).await.shutdown().await;
        let copy = start(site.host(3, OLD)).await;
        copy.pay().await.expect("all founders have one build");
        assert_eq!(copy.sum().await.expect("all nodes run"), 1);
    });
}

#[test]
fn members_that_differ_get_no_build_in_charge_until_a_repair() {
    in_virtual_time(async {
        let site = Site::new(3);
        let start = |id: u64, host: HostBuilder| async move {
            let fees = Fees { sum: 0, fee: if id == 3 { 5 } else { 0 } };
            host.start(fees).await.expect("it starts").with_timeout(LONG_TIMEOUT)
        };
        // The limit keeps the first switch back, as a member with an earlier library does.
        let limited = start(1, site.host(1, OLD).commands_version_max(0));
        let (limited, others) = tokio::join!(limited, join_all([2, 3].map(|id| start(id, site.host(id, OLD)))));
        // If the odd member led, it would answer the write, and the verdict would stop all members.
        limited.admin().transfer_leadership(raft_actor::NodeId::new(2)).await.expect("all nodes run");
        limited.write(()).await.expect("all nodes run");
        limited.shutdown().await;
        let first = start(1, site.host(1, OLD)).await;
        site.clock.sleep(SETTLING).await;

        let builds = first.status().builds.clone().expect("it asks for one build at a time");
        assert_eq!(builds.in_charge, None);
        assert!(builds.unprotected.is_some_and(|warning| warning.contains("check")));

        first.admin().repair(1, Default::default()).await.expect("it has the state of the majority");
        site.clock.sleep(SETTLING).await;
        assert!(is_in_charge(&first) && others.iter().all(is_in_charge));
        assert_eq!(others[1].read(()).await.expect("it serves"), 100);
    });
}

#[test]
fn second_executable_is_refused_until_the_first_switch() {
    in_virtual_time(async {
        let site = used_site(&[NEW; 3]).await;
        // Node 3 stays down, so no build takes charge.
        let upgraded = join_all([1, 2].map(|id| start(site.host(id, NEW)))).await;
        site.clock.sleep(SETTLING).await;
        upgraded[1].shutdown().await;
        let error = site.host(2, THIRD).start(Till::default()).await.expect_err("nothing protects this release");
        assert!(matches!(&error, StartError::SecondExecutable { earlier, .. } if earlier == "00000002"), "{error}");

        let nodes = join_all([2, 3].map(|id| start(site.host(id, NEW)))).await;
        site.clock.sleep(SETTLING).await;
        assert!(nodes.iter().all(is_in_charge));
        nodes[0].shutdown().await;
        assert_eq!(start(site.host(2, THIRD)).await.sum().await.expect("the leader answers"), 1);
    });
}

#[test]
fn second_executable_starts_once_with_mixed_builds_and_then_takes_charge() {
    in_virtual_time(async {
        let site = used_site(&[NEW, THIRD]).await;
        let apart = join_all([(1, NEW), (2, THIRD)].map(|(id, build)| start(site.host(id, build)))).await;
        apart[0].pay().await.expect("members with different builds keep serving");
        site.clock.sleep(SETTLING).await;
        assert!(apart[0].status().builds.as_ref().is_some_and(|builds| builds.unprotected.is_some()));
        apart[1].shutdown().await;

        let copy = start(site.host(2, NEW).allow_mixed_builds()).await;
        assert_eq!(copy.sum().await.expect("both run"), 2);
        copy.shutdown().await;
        let copy = start(site.host(2, NEW)).await;
        site.clock.sleep(SETTLING).await;
        assert!(is_in_charge(&copy));
    });
}

#[test]
fn release_that_leaves_mixed_builds_is_refused_without_the_option() {
    in_virtual_time(async {
        let always_mixed = used_site(&[OLD]).await;
        let turned_off = Site::new(1);
        let old = turned_off.found(|host| host).await;
        old[0].pay().await.expect("it serves");
        old[0].shutdown().await;
        let mixed = start(turned_off.host(1, OLD).allow_mixed_builds()).await;
        turned_off.clock.sleep(SETTLING).await;
        assert!(mixed.status().builds.is_none());
        mixed.shutdown().await;

        for site in [always_mixed, turned_off] {
            let error = site.host(1, NEW).start(Till::default()).await.expect_err("nothing protects this release");
            assert!(matches!(error, StartError::SecondExecutable { .. }), "{error}");
        }
    });
}

#[test]
fn limit_on_the_version_keeps_the_way_back_open() {
    in_virtual_time(async {
        let site = used_site(&[NEW]).await;
        let upgraded = start(site.host(1, NEW).commands_version_max(0)).await;
        upgraded.pay().await.expect("it serves");
        site.clock.sleep(SETTLING).await;
        assert!(!is_in_charge(&upgraded));
        upgraded.shutdown().await;
        assert_eq!(start(site.host(1, OLD).allow_mixed_builds()).await.sum().await.expect("it serves"), 2);
    });
}

#[test]
fn refusal_after_a_crash_has_three_sentences_and_development_needs_no_name() {
    in_virtual_time(async {
        let site = Site::new(1);
        let old = site.found(|host| host).await;
        old[0].pay().await.expect("it serves");
        site.kill(&old[0]).await;

        let edited = start(site.host(1, NEW)).await;
        site.clock.sleep(SETTLING).await;
        let refusal = edited.status().builds.as_ref().and_then(|builds| builds.not_ready.clone()).expect("it refuses");
        let sentences = Vec::from_iter(refusal.split(". "));
        assert!(sentences.len() == 3 && sentences[1].starts_with("Start it again"), "{refusal}");
        assert!(refusal.ends_with("accept_replay set to 00000001") && !refusal.contains("dev"), "{refusal}");
        edited.shutdown().await;

        for (build, sum) in [(NEW, 2), (THIRD, 3)] {
            let edited = start(site.host(1, build).accept_replay("dev")).await;
            edited.pay().await.expect("it has accepted the replay");
            assert_eq!(edited.sum().await.expect("it serves"), sum);
            site.kill(&edited).await;
        }
    });
}
