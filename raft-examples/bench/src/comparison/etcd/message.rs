//! The few messages of etcd's API that are needed here. They are encoded as protobuf by hand, because generated code
//! would need another program in the build.

use bytes::{BufMut, Bytes, BytesMut};

/// Field numbers of `PutRequest`. Both fields are bytes. `RangeRequest` has the same number for its key.
const KEY: u8 = 1;
const VALUE: u8 = 2;
/// Field number of `RangeRequest`. The field is a boolean.
const SERIALIZABLE: u8 = 7;

/// Type of a field with bytes, in the lowest three bits of its tag.
const BYTES: u8 = 2;

/// Returns a `PutRequest`, framed as a gRPC message.
pub(super) fn put_request(key: &str, value: &[u8]) -> Bytes {
    let mut message = Vec::with_capacity(key.len() + value.len() + 12);
    push_bytes_field(&mut message, KEY, key.as_bytes());
    push_bytes_field(&mut message, VALUE, value);
    grpc_frame(&message)
}

/// Returns a `RangeRequest`, which reads one key. With `is_stale`, the member answers from what it has applied.
/// Otherwise, the read is linearizable.
pub(super) fn range_request(key: &str, is_stale: bool) -> Bytes {
    let mut message = Vec::with_capacity(key.len() + 6);
    push_bytes_field(&mut message, KEY, key.as_bytes());
    if is_stale {
        message.extend([SERIALIZABLE << 3, 1]);
    }
    grpc_frame(&message)
}

fn push_bytes_field(message: &mut Vec<u8>, number: u8, bytes: &[u8]) {
    message.push(number << 3 | BYTES);
    let mut length = bytes.len();
    while length >= 0x80 {
        message.push(length as u8 | 0x80);
        length >>= 7;
    }
    message.push(length as u8);
    message.extend_from_slice(bytes);
}

/// Adds the gRPC frame: a flag for "not compressed", and the length.
fn grpc_frame(message: &[u8]) -> Bytes {
    let mut frame = BytesMut::with_capacity(message.len() + 5);
    frame.put_u8(0);
    frame.put_u32(u32::try_from(message.len()).expect("a payload is far below 4 GiB"));
    frame.extend_from_slice(message);
    frame.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn put_encodes_length_prefixed_key_and_value() {
        assert_eq!(&put_request("k", b"ab")[..], b"\x00\x00\x00\x00\x07\x0a\x01k\x12\x02ab");
        assert_eq!(&range_request("k", false)[..], b"\x00\x00\x00\x00\x03\x0a\x01k");
        assert_eq!(&range_request("k", true)[..], b"\x00\x00\x00\x00\x05\x0a\x01k\x38\x01");
    }

    #[test]
    fn lengths_from_128_on_take_more_than_a_byte() {
        let put = put_request("k", &[b'v'; 300]);
        assert_eq!(&put[8..11], b"\x12\xac\x02", "300 is 0b10_0101100");
        assert_eq!(put.len(), 5 + 3 + 3 + 300);
    }
}
