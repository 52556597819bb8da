//! Tests the defaults and the checks of a member's options.

use super::*;

#[test]
fn inverted_election_timeout_range_is_refused() {
    let check = |election_timeout_ms_max| {
        let settings = Settings { election_timeout_ms_min: 300, election_timeout_ms_max, ..Settings::default() };
        MemberOptions { settings: Some(settings), ..MemberOptions::default() }.for_only_group().check(u64::MAX)
    };
    assert!(check(0).is_ok(), "twice the minimum");
    assert!(check(300).is_ok() && check(301).is_ok() && check(1000).is_ok());
    let refused = check(299).expect_err("refused").to_string();
    assert!(refused.contains("largest election timeout"), "{refused}");
}

#[test]
fn group_inherits_unset_options_from_host() {
    let settings = |election_timeout_ms_min| Settings { election_timeout_ms_min, ..Settings::default() };
    let host = MemberOptions {
        settings: Some(settings(2000)),
        snapshot_entries: Some(7),
        lease_drift_percent_max: Some(Some(10)),
        log_cache_bytes: Some(1),
        session_lifetime: Some(Duration::from_secs(1)),
        ..MemberOptions::default()
    };
    let inherited = MemberOptions::default().for_one_of_many(&host);
    assert_eq!((inherited.settings.election_timeout_ms_min, inherited.settings.snapshot_entries), (2000, 7));
    assert_eq!((inherited.settings.rest_after_ms, inherited.log_cache_bytes), (4000, 1));
    assert_eq!(inherited.lease_reads.map(|lease| lease.election_timeout_ms_min), Some(2000));
    assert_eq!(inherited.session_lifetime, DEFAULT_LIFETIME);
    let own = MemberOptions {
        settings: Some(settings(500)),
        snapshot_bytes: Some(8),
        quiesce_after: Some(Duration::ZERO),
        lease_drift_percent_max: Some(None),
        ..MemberOptions::default()
    };
    let own = own.for_one_of_many(&host);
    assert_eq!((own.settings.snapshot_entries, own.settings.snapshot_bytes), (0, 8), "its settings replace all");
    assert_eq!((own.settings.rest_after_ms, own.lease_reads), (0, None));
}

#[test]
fn single_group_quiesces_only_if_configured() {
    assert_eq!(MemberOptions::default().for_only_group().settings.rest_after_ms, 0);
    let settings = Settings { rest_after_ms: 5, ..Settings::default() };
    let options = MemberOptions { settings: Some(settings), ..MemberOptions::default() };
    assert_eq!(options.for_only_group().settings.rest_after_ms, 5);
}
