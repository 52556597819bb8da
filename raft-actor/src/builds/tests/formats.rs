//! The bytes that are stored and sent. Later releases have to read them.

use bytes::Bytes;
use raft_actor_core::Term;

use super::*;
use crate::encoding::{decode_record, encode_to_vec};
use crate::envelope::{Body, Carried, ForwardReply, PeerMessage};
use crate::state_machine::Sessions;
use crate::state_machine::entry::{DecodedEntry, switch_entry};

const RELEASE: &[u8] = b"\x92\x83\xaaexecutable\x0a\xacarchitecture\xa3x86\xa7release\xa2v1\
    \x83\xaaexecutable\x0b\xacarchitecture\xa3arm\xa7release\xa2v1";

fn two_architectures() -> Release {
    Release::of(&named(OLD, "x86", "v1"), [&named(NEW, "arm", "v1")])
}

#[test]
fn switch_has_its_documented_bytes() {
    let plain = Switch::to(two_architectures());
    let samples: [(Switch, &[u8]); 3] = [
        (plain.clone(), b"\xa4ends\xc2\xabreplayed_by\xc0"),
        (Switch { ends: true, ..plain.clone() }, b"\xa4ends\xc3\xabreplayed_by\xc0"),
        (Switch { replayed_by: Some(NodeId::new(2)), ..plain }, b"\xa4ends\xc2\xabreplayed_by\x02"),
    ];
    for (switch, rest) in samples {
        let framed = [b"\x08\x83\xa2to", RELEASE, rest].concat();
        assert_eq!(switch_entry(&switch), framed);
        assert_eq!(DecodedEntry::decode(&framed), DecodedEntry::Switch(Box::new(switch)));
        for length in 1..framed.len() {
            assert_eq!(DecodedEntry::decode(&framed[..length]), DecodedEntry::Unknown, "{length} bytes");
        }
    }
}

#[test]
fn sessions_have_a_charge_only_after_a_switch() {
    let with_charge = b"\x83\xa7time_ms\x00\xa7clients\x80\xa6charge\x82\xa7release";
    let samples = [
        (Charge::default(), b"\x82\xa7time_ms\x00\xa7clients\x80".to_vec()),
        (Switch::to(two_architectures()).charge_at(at(9)), [with_charge, RELEASE, b"\xa5since\x09"].concat()),
        (Charge { release: None, since: at(9) }, [&with_charge[..], b"\xc0\xa5since\x09"].concat()),
    ];
    for (charge, map) in samples {
        let stored = [&(map.len() as u64).to_le_bytes()[..], &map].concat();
        let sessions = Sessions::load(&mut &stored[..]).expect("the sessions load");
        assert_eq!(sessions.charge, charge);
        let mut saved = Vec::new();
        sessions.save(&mut saved).expect("a vector takes all bytes");
        assert_eq!(saved, stored);
    }
}

#[test]
fn report_has_its_documented_bytes() {
    let leader = LeaderReport {
        term: Term::new(3),
        paused_at: Some(at(9)),
        may_stop: vec![NodeId::new(2)],
        waits_for: Some("x".to_owned()),
        asks_for_option: false,
    };
    let report = Report { charge: Charge::default(), leader: Some(leader), ..standby(NEW, 5) };
    let message = Carried::Builds { report: Box::new(report), commit: at(8), wants_answer: true };
    let head = b"\x81\xa6Builds\x83\xa6report\x8a\
        \xa5build\x83\xaaexecutable\x0b\xacarchitecture\xa3x86\xa7release\xc0\
        \xa9is_wanted\xc3\xacholds_switch\xc2\xacpause_ms_max\xcd\x0f\xa0\xabis_stopping\xc2\xacneeds_leader\xc2\
        \xa6charge\x82\xa7release\xc0\xa5since\x00\xa8snapshot\x05\
        \xa4duty\x81\xa7Standby\x85\xa7reached\x05\xa5wants\x00\xa5trial\xa6Passed\xaeis_left_behind\xc2\xaeaccepts_replay\xc2\
        \xa6leader\x84\xa4term\x03\xa9paused_at\x09\xa8may_stop\x91\x02\xa9waits_for\xa1x\
        \xa6commit\x08\xacwants_answer\xc3";
    let outcomes = vec![Ok(Bytes::from_static(head))];
    let body = Body::ForwardReply(ForwardReply { id: 0xffff_ffff_ffff_fffa, first: 0, outcomes });
    assert_eq!(PeerMessage::from(message.clone()).encode(), body);
    assert_eq!(PeerMessage::decode(body), Some(message.into()));
}

#[test]
fn duties_and_trials_keep_their_names() {
    let duties: [(Duty, &[u8]); 3] = [
        (Duty::Serves, b"\xa6Serves"),
        (Duty::HandsOver { has_stored_all: true }, b"\x81\xa9HandsOver\x81\xaehas_stored_all\xc3"),
        (Duty::Unable, b"\xa6Unable"),
    ];
    for (duty, bytes) in duties {
        assert_eq!(encode_to_vec(&duty).expect("a duty is plain data"), bytes);
        assert_eq!(decode_record::<Duty>(bytes).ok(), Some(duty));
    }
    let trials: [(Trial, &[u8]); 4] = [
        (Trial::NotBegun, b"\xa8NotBegun"),
        (Trial::Untimed, b"\xa7Untimed"),
        (Trial::TooSlow("x".to_owned()), b"\x81\xa7TooSlow\xa1x"),
        (Trial::Failed("x".to_owned()), b"\x81\xa6Failed\xa1x"),
    ];
    for (trial, bytes) in trials {
        assert_eq!(encode_to_vec(&trial).expect("a trial is plain data"), bytes);
        assert_eq!(decode_record::<Trial>(bytes).ok(), Some(trial));
    }
}
