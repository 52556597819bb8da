//! What a node tells a remote client besides the outcomes of its requests.

use std::collections::BTreeMap;
use std::sync::Arc;

use raft_actor_core::NodeId;
use serde::{Deserialize, Serialize};

use super::ClientRequest;
use crate::encoding::{decode, encode_to_bytes};
use crate::envelope::{ForwardError, ForwardReply};

/// The id of a reply that carries a notice. No request has it, so clients of older builds ignore the reply.
const NOTICE_ID: u64 = u64::MAX - 3;

/// What a node tells a remote client besides the outcomes of its requests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ClientNotice {
    /// The addresses of all other hosts that the sender knows now.
    Members(BTreeMap<NodeId, String>),
    /// If the requests of the message with this id are refused as `Overloaded`, the reason is a lack of disk space.
    DiskFull(u64),
    /// The message with this id is refused, because its group was destroyed on this host.
    GroupDestroyed(u64),
    /// The message with this id is refused, because this host has never had its group.
    GroupUnknown(u64),
    /// Reads of the message with this id wait for room for their answers. It shows that the node is at work.
    Postponed(u64),
    /// The message with this id is refused by a member that cannot apply the log, and knows no leader that can.
    CannotApply(u64),
    /// A request of the message with this id is refused as a `BadRequest` by the build in charge. The next build may know it.
    UnknownToBuild(u64),
    /// The message with this id is refused as a `BadRequest`, because the role of the client's certificate does not allow it.
    RoleTooLow(u64),
}

impl ClientNotice {
    /// Returns the reply that carries this notice.
    pub fn to_reply(&self) -> ForwardReply {
        ForwardReply { id: NOTICE_ID, first: 0, outcomes: encode_to_bytes(self).into_iter().map(Ok).collect() }
    }

    /// Returns the notice in a reply, or `None` if the reply has none that this build knows.
    pub fn from_reply(reply: &ForwardReply) -> Option<Self> {
        if reply.id != NOTICE_ID {
            return None;
        }
        let encoded = reply.outcomes.first()?;
        decode(encoded.as_ref().ok()?).ok()
    }
}

impl ClientRequest {
    /// Sends a notice about this request to its client.
    #[doc(hidden)]
    pub fn notify(&self, notice: fn(u64) -> ClientNotice) {
        (self.replies)(notice(self.forward.id).to_reply());
    }

    /// Lets a notice precede each refusal of a request that this build cannot read.
    pub(crate) fn blame_build_for_bad_requests(&mut self) {
        let replies = Arc::clone(&self.replies);
        self.replies = Arc::new(move |reply: ForwardReply| {
            if reply.outcomes.contains(&Err(ForwardError::BadRequest)) {
                replies(ClientNotice::UnknownToBuild(reply.id).to_reply());
            }
            replies(reply);
        });
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn reply(id: u64, bytes: &'static [u8]) -> ForwardReply {
        ForwardReply { id, first: 0, outcomes: vec![Ok(Bytes::from_static(bytes))] }
    }

    #[test]
    fn notices_have_their_documented_bytes() {
        let notices: [(_, &[u8]); 8] = [
            (ClientNotice::Members([(NodeId::new(2), "b:1".to_owned())].into()), b"\x81\xa7Members\x81\x02\xa3b:1"),
            (ClientNotice::DiskFull(7), b"\x81\xa8DiskFull\x07"),
            (ClientNotice::GroupDestroyed(7), b"\x81\xaeGroupDestroyed\x07"),
            (ClientNotice::GroupUnknown(7), b"\x81\xacGroupUnknown\x07"),
            (ClientNotice::Postponed(7), b"\x81\xa9Postponed\x07"),
            (ClientNotice::CannotApply(7), b"\x81\xabCannotApply\x07"),
            (ClientNotice::UnknownToBuild(7), b"\x81\xaeUnknownToBuild\x07"),
            (ClientNotice::RoleTooLow(7), b"\x81\xaaRoleTooLow\x07"),
        ];
        for (notice, bytes) in notices {
            assert_eq!(notice.to_reply(), reply(0xffff_ffff_ffff_fffc, bytes));
            assert_eq!(ClientNotice::from_reply(&reply(NOTICE_ID, bytes)), Some(notice));
            assert_eq!(ClientNotice::from_reply(&reply(7, bytes)), None, "it is an answer");
        }
        assert_eq!(ClientNotice::from_reply(&reply(NOTICE_ID, b"\x81\xa5Later\x07")), None);
    }
}
