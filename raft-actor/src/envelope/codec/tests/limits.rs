//! Tests the limits on messages that would take far more memory than they have bytes.

use super::*;

fn received(sent: &Envelope) -> Result<Envelope, DecodeError> {
    let mut out = Vec::new();
    encode(sent, u32::MAX, &mut out).unwrap();
    decode(body(&out))
}

fn pulse(stopped: Vec<GroupId>) -> Envelope {
    envelope(Body::Pulse(Pulse { run: u64::MAX, stops: u64::MAX, stopped }))
}

fn header_bytes(sent: &Envelope) -> usize {
    Frame::parse(body(&encoded(sent)), VERSION).unwrap().header.len()
}

/// Returns a configuration that has this size when it is encoded, at least 128 KiB.
fn configuration_of_size(size: usize) -> Payload {
    let with_address = |length: usize| Configuration::of_voters([(NodeId::from(1), "a".repeat(length))]);
    let overhead = rmp_serde::to_vec_named(&with_address(size)).unwrap().len() - size;
    Payload::Configuration(Box::new(with_address(size - overhead)))
}

fn append_of(payloads: &[Payload]) -> Envelope {
    let numbered = (1_u64..).zip(payloads).map(|(index, content)| entry(1, index, content.clone()));
    append_entries(LogPosition::ZERO, numbered.collect())
}

#[test]
fn header_has_at_most_16_kib() {
    let small_ids = |count: usize| pulse(vec![GroupId::new(1); count]);
    let most = (16 << 10) - (header_bytes(&small_ids(100)) - 100);
    assert_eq!(received(&small_ids(most)).unwrap(), small_ids(most));
    assert!(matches!(received(&small_ids(most + 1)), Err(DecodeError::Header(_))));
    assert!(header_bytes(&pulse(vec![GroupId::new(u64::MAX); 64])) < 1 << 10, "the largest that a host sends");
}

#[test]
fn message_has_at_most_65_536_requests_or_answers() {
    for (count, is_accepted) in [(65_536, true), (65_537, false)] {
        let requests = vec![Bytes::new(); count];
        let request = Forward { id: 1, timeout_ms: 1, kind: ForwardKind::Read, term: None, requests };
        assert_eq!(received(&envelope(Body::Forward(request))).is_ok(), is_accepted, "{count} requests");
        let reply = ForwardReply { id: 1, first: 0, outcomes: vec![Ok(Bytes::new()); count] };
        assert_eq!(received(&envelope(Body::ForwardReply(reply))).is_ok(), is_accepted, "{count} answers");
    }
}

#[test]
fn oversized_error_counts_as_unknown() {
    for (padding, error) in [(16_000, ForwardError::NotLeader { leader: None }), (16 << 10, ForwardError::Unknown)] {
        let fields = BTreeMap::from([("leader", None), ("added", Some("x".repeat(padding)))]);
        let item = rmp_serde::to_vec_named(&BTreeMap::from([("NotLeader", fields)])).unwrap();
        let mut content = Vec::new();
        payload::write_varint(&mut content, ((item.len() as u64) << 1) | 1);
        content.extend_from_slice(&item);
        assert_eq!(forward::read_outcomes(1, &content).unwrap(), vec![Err(error)]);
    }
}

#[test]
fn configuration_has_at_most_2_mib() {
    let largest = append_of(&[configuration_of_size(2 << 20)]);
    assert!(received(&largest).unwrap() == largest);
    let larger = append_of(&[configuration_of_size((2 << 20) + 1)]);
    assert!(matches!(received(&larger), Err(DecodeError::Payload(_))));
}

/// The leader sends the remaining entries again, so replication continues with batches of any size.
#[test]
fn append_ends_before_configurations_exceed_2_mib() {
    let half = configuration_of_size(1 << 20);
    let small = Payload::Configuration(Box::default());
    let payloads = [command(b"a"), half.clone(), half, command(b"b"), small, command(b"c")];
    assert!(received(&append_of(&payloads)).unwrap() == append_of(&payloads[..4]));
    assert!(received(&append_of(&payloads[4..])).unwrap() == append_of(&payloads[4..]));
}
