//! `raft_actor::{envelope, transport}`.

use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use raft_actor::consensus::{DirectoryId, GroupId, LogPosition, Message, NodeId, Round, Term};
use raft_actor::envelope::codec::frame::{FRAME_BYTES_MIN, Frame, FrameError, FrameWriter, LENGTH_BYTES, TooLarge};
use raft_actor::envelope::codec::{DecodeError, EncodeError, ITEMS_MAX, VERSION, VERSION_MIN};
use raft_actor::envelope::{
    Body, Envelope, Forward, ForwardError, ForwardKind, ForwardReply, Pulse, SnapshotChunk, SnapshotOutcome,
    SnapshotReply,
};
use raft_actor::state_machine::SnapshotId;
use raft_actor::transport::{
    ClientRequest, Credit, Hello, Inbound, Incarnation, LocalNetwork, LocalTransport, Outbound, Refusal, Transport,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::OwnedSemaphorePermit;

use super::{any, take};

fn compile_check_of_length_bytes() {
    let _: usize = LENGTH_BYTES;
}

fn compile_check_of_frame_bytes_min() {
    let _: usize = FRAME_BYTES_MIN;
}

fn compile_check_of_frame() {
    let it: Frame<'_> = Frame { kind: any::<u8>(), header: any::<&[u8]>(), payload: any::<&[u8]>() };
    let Frame { kind: _, header: _, payload: _ } = it;
    let _: Result<Frame<'_>, FrameError> = Frame::parse(any::<&[u8]>(), any::<u8>());
    let _: Result<u64, rmp_serde::decode::Error> = Frame::header(any::<&Frame<'_>>());
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Frame<'_>>();
}

fn compile_check_of_frame_error() {
    match any::<FrameError>() {
        FrameError::Version { expected, found } => take::<(u8, u8)>((expected, found)),
        FrameError::TooShort { bytes } => take::<(usize,)>((bytes,)),
        FrameError::Checksum { expected, found } => take::<(u32, u32)>((expected, found)),
        _ => {}
    }
    take::<[FrameError; 3]>([
        FrameError::Version { expected: any::<u8>(), found: any::<u8>() },
        FrameError::TooShort { bytes: any::<usize>() },
        FrameError::Checksum { expected: any::<u32>(), found: any::<u32>() },
    ]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + std::error::Error + Debug + Display>() {}
    is::<FrameError>();
}

fn compile_check_of_too_large() {
    let it: TooLarge = TooLarge { bytes: any::<usize>(), bytes_max: any::<u32>() };
    let TooLarge { bytes: _, bytes_max: _ } = it;
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + std::error::Error + Debug + Display>() {}
    is::<TooLarge>();
}

fn compile_check_of_frame_writer() {
    let _: FrameWriter<'_> =
        FrameWriter::begin(any::<&mut Vec<u8>>(), any::<u8>(), any::<u8>(), any::<&u64>(), any::<u32>());
    let _: Result<(), TooLarge> = FrameWriter::reserve(any::<&mut FrameWriter<'_>>(), any::<usize>());
    let _: &mut Vec<u8> = FrameWriter::payload(any::<&mut FrameWriter<'_>>());
    let _: Result<(), TooLarge> = FrameWriter::finish(any::<FrameWriter<'_>>());
    fn is<T: Send + Sync + Debug>() {}
    is::<FrameWriter<'_>>();
}

fn compile_check_of_version() {
    let _: u8 = VERSION;
}

fn compile_check_of_version_min() {
    let _: u8 = VERSION_MIN;
}

fn compile_check_of_items_max() {
    let _: u32 = ITEMS_MAX;
}

fn compile_check_of_encode_error() {
    match any::<EncodeError>() {
        EncodeError::TooLarge(a) => take::<(TooLarge,)>((a,)),
        EncodeError::TooMany { count } => take::<(usize,)>((count,)),
        EncodeError::NotConsecutive { previous, found } => take::<(LogPosition, LogPosition)>((previous, found)),
        EncodeError::NotForTheWire => {}
        _ => {}
    }
    take::<[EncodeError; 4]>([
        EncodeError::TooLarge(any::<TooLarge>()),
        EncodeError::TooMany { count: any::<usize>() },
        EncodeError::NotConsecutive { previous: any::<LogPosition>(), found: any::<LogPosition>() },
        EncodeError::NotForTheWire,
    ]);
    fn is<T: Clone + Copy + Eq + From<TooLarge> + PartialEq + Send + Sync + std::error::Error + Debug + Display>() {}
    is::<EncodeError>();
}

fn compile_check_of_decode_error() {
    match any::<DecodeError>() {
        DecodeError::Frame(a) => take::<(FrameError,)>((a,)),
        DecodeError::UnknownKind { kind } => take::<(u8,)>((kind,)),
        DecodeError::Header(a) => take::<(rmp_serde::decode::Error,)>((a,)),
        DecodeError::Payload(a) => take::<(&str,)>((a,)),
        _ => {}
    }
    take::<[DecodeError; 4]>([
        DecodeError::Frame(any::<FrameError>()),
        DecodeError::UnknownKind { kind: any::<u8>() },
        DecodeError::Header(any::<rmp_serde::decode::Error>()),
        DecodeError::Payload(any::<&str>()),
    ]);
    fn is<T: From<FrameError> + From<rmp_serde::decode::Error> + Send + Sync + std::error::Error + Debug + Display>() {}
    is::<DecodeError>();
}

fn compile_check_of_encode() {
    let _: Result<(), EncodeError> =
        raft_actor::envelope::codec::encode(any::<&Envelope>(), any::<u32>(), any::<&mut Vec<u8>>());
}

fn compile_check_of_decode() {
    let _: Result<Envelope, DecodeError> = raft_actor::envelope::codec::decode(any::<&[u8]>());
}

fn compile_check_of_pulse() {
    let it: Pulse = Pulse { run: any::<u64>(), stops: any::<u64>(), stopped: any::<Vec<GroupId>>() };
    let Pulse { run: _, stops: _, stopped: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<Pulse>();
}

fn compile_check_of_snapshot_chunk() {
    let it: SnapshotChunk = SnapshotChunk {
        term: any::<Term>(),
        round: any::<Round>(),
        id: any::<SnapshotId>(),
        offset: any::<u64>(),
        bytes: any::<Bytes>(),
    };
    let SnapshotChunk { term: _, round: _, id: _, offset: _, bytes: _ } = it;
    let _: bool = SnapshotChunk::is_question(any::<&SnapshotChunk>());
    let _: Option<u64> = SnapshotChunk::end(any::<&SnapshotChunk>());
    fn is<T: Clone + PartialEq + Send + Sync + Debug>() {}
    is::<SnapshotChunk>();
}

fn compile_check_of_snapshot_outcome() {
    match any::<SnapshotOutcome>() {
        SnapshotOutcome::Continue => {}
        SnapshotOutcome::Gap => {}
        SnapshotOutcome::Whole => {}
        SnapshotOutcome::Covered => {}
        SnapshotOutcome::Failed => {}
    }
    take::<[SnapshotOutcome; 5]>([
        SnapshotOutcome::Continue,
        SnapshotOutcome::Gap,
        SnapshotOutcome::Whole,
        SnapshotOutcome::Covered,
        SnapshotOutcome::Failed,
    ]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug + Hash>() {}
    is::<SnapshotOutcome>();
}

fn compile_check_of_snapshot_reply() {
    let it: SnapshotReply = SnapshotReply {
        id: any::<SnapshotId>(),
        round: any::<Round>(),
        received: any::<u64>(),
        outcome: any::<SnapshotOutcome>(),
    };
    let SnapshotReply { id: _, round: _, received: _, outcome: _ } = it;
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<SnapshotReply>();
}

fn compile_check_of_envelope() {
    let it: Envelope =
        Envelope { from: any::<NodeId>(), to: any::<NodeId>(), group: any::<GroupId>(), body: any::<Body>() };
    let Envelope { from: _, to: _, group: _, body: _ } = it;
    let _: usize = Envelope::items_bytes(any::<&Envelope>());
    fn is<T: Clone + PartialEq + Send + Sync + Debug>() {}
    is::<Envelope>();
}

fn compile_check_of_body() {
    match any::<Body>() {
        Body::Raft(a) => take::<(Message,)>((a,)),
        Body::Forward(a) => take::<(Forward,)>((a,)),
        Body::ForwardReply(a) => take::<(ForwardReply,)>((a,)),
        Body::SnapshotChunk(a) => take::<(SnapshotChunk,)>((a,)),
        Body::SnapshotReply(a) => take::<(SnapshotReply,)>((a,)),
        Body::Pulse(a) => take::<(Pulse,)>((a,)),
    }
    take::<[Body; 6]>([
        Body::Raft(any::<Message>()),
        Body::Forward(any::<Forward>()),
        Body::ForwardReply(any::<ForwardReply>()),
        Body::SnapshotChunk(any::<SnapshotChunk>()),
        Body::SnapshotReply(any::<SnapshotReply>()),
        Body::Pulse(any::<Pulse>()),
    ]);
    fn is<T: Clone + PartialEq + Send + Sync + Debug>() {}
    is::<Body>();
}

fn compile_check_of_forward() {
    let it: Forward = Forward {
        id: any::<u64>(),
        timeout_ms: any::<u32>(),
        kind: any::<ForwardKind>(),
        term: any::<Option<Term>>(),
        requests: any::<Vec<Bytes>>(),
    };
    let Forward { id: _, timeout_ms: _, kind: _, term: _, requests: _ } = it;
    fn is<T: Clone + PartialEq + Send + Sync + Debug>() {}
    is::<Forward>();
}

fn compile_check_of_forward_kind() {
    match any::<ForwardKind>() {
        ForwardKind::Write => {}
        ForwardKind::Read => {}
        ForwardKind::ReadLocal => {}
        ForwardKind::LeaseRead => {}
        ForwardKind::ReadIndex => {}
        ForwardKind::LeaseReadIndex => {}
        ForwardKind::Membership => {}
        ForwardKind::Transfer => {}
    }
    take::<[ForwardKind; 8]>([
        ForwardKind::Write,
        ForwardKind::Read,
        ForwardKind::ReadLocal,
        ForwardKind::LeaseRead,
        ForwardKind::ReadIndex,
        ForwardKind::LeaseReadIndex,
        ForwardKind::Membership,
        ForwardKind::Transfer,
    ]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug + Hash>() {}
    is::<ForwardKind>();
}

fn compile_check_of_forward_reply() {
    let it: ForwardReply =
        ForwardReply { id: any::<u64>(), first: any::<u32>(), outcomes: any::<Vec<Result<Bytes, ForwardError>>>() };
    let ForwardReply { id: _, first: _, outcomes: _ } = it;
    fn is<T: Clone + PartialEq + Send + Sync + Debug>() {}
    is::<ForwardReply>();
}

fn compile_check_of_forward_error() {
    match any::<ForwardError>() {
        ForwardError::NotLeader { leader } => take::<(Option<NodeId>,)>((leader,)),
        ForwardError::Overloaded => {}
        ForwardError::BadRequest => {}
        ForwardError::Unknown => {}
        ForwardError::Forgotten => {}
        ForwardError::ShuttingDown => {}
        ForwardError::SessionExpired => {}
    }
    take::<[ForwardError; 7]>([
        ForwardError::NotLeader { leader: any::<Option<NodeId>>() },
        ForwardError::Overloaded,
        ForwardError::BadRequest,
        ForwardError::Unknown,
        ForwardError::Forgotten,
        ForwardError::ShuttingDown,
        ForwardError::SessionExpired,
    ]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug + Hash>() {}
    is::<ForwardError>();
}

fn compile_check_of_local_network() {
    let _: LocalTransport = LocalNetwork::transport(any::<&LocalNetwork>(), any::<u64>());
    LocalNetwork::cut(any::<&LocalNetwork>(), any::<u64>(), any::<u64>());
    LocalNetwork::heal(any::<&LocalNetwork>(), any::<u64>(), any::<u64>());
    LocalNetwork::isolate(any::<&LocalNetwork>(), any::<u64>());
    LocalNetwork::rejoin(any::<&LocalNetwork>(), any::<u64>());
    fn is<T: Clone + Default + Send + Sync + Debug>() {}
    is::<LocalNetwork>();
}

fn compile_check_of_local_transport() {
    fn is<T: Send + Sync + Transport + Debug>() {}
    is::<LocalTransport>();
}

fn compile_check_of_transport() {
    struct Mine;
    impl Transport for Mine {
        fn start(self: Box<Self>, _: Hello, _: Arc<dyn Inbound>) -> std::io::Result<Rc<dyn Outbound>> {
            any()
        }
        fn address(&self) -> String {
            any()
        }
    }
    let _: std::io::Result<Rc<dyn Outbound>> =
        <Mine as Transport>::start(any::<Box<Mine>>(), any::<Hello>(), any::<Arc<dyn Inbound>>());
    let _: String = <Mine as Transport>::address(any::<&Mine>());
    let _: u64 = <Mine as Transport>::message_bytes_max(any::<&Mine>());
    let _: u64 = <Mine as Transport>::snapshot_message_bytes_max(any::<&Mine>());
}

fn compile_check_of_outbound() {
    struct Mine;
    impl Outbound for Mine {
        fn send(&self, _: Envelope) -> bool {
            any()
        }
        fn set_address(&self, _: NodeId, _: &str) {
            any()
        }
        fn forget(&self, _: NodeId) {
            any()
        }
    }
    let _: bool = <Mine as Outbound>::send(any::<&Mine>(), any::<Envelope>());
    <Mine as Outbound>::set_address(any::<&Mine>(), any::<NodeId>(), any::<&str>());
    <Mine as Outbound>::forget(any::<&Mine>(), any::<NodeId>());
}

fn compile_check_of_inbound() {
    struct Mine;
    impl Inbound for Mine {
        fn admit(&self, _: &Hello) -> Result<(), Refusal> {
            any()
        }
        fn confirmed(&self, _: &Hello) {
            any()
        }
        fn refused(&self, _: NodeId, _: Refusal) {
            any()
        }
        fn deliver(&self, _: Envelope, _: Credit) {
            any()
        }
        fn unreachable(&self, _: NodeId) {
            any()
        }
    }
    let _: Result<(), Refusal> = <Mine as Inbound>::admit(any::<&Mine>(), any::<&Hello>());
    <Mine as Inbound>::confirmed(any::<&Mine>(), any::<&Hello>());
    <Mine as Inbound>::refused(any::<&Mine>(), any::<NodeId>(), any::<Refusal>());
    <Mine as Inbound>::deliver(any::<&Mine>(), any::<Envelope>(), any::<Credit>());
    <Mine as Inbound>::unreachable(any::<&Mine>(), any::<NodeId>());
    <Mine as Inbound>::hung_up(any::<&Mine>(), any::<NodeId>());
    <Mine as Inbound>::asked(any::<&Mine>(), any::<ClientRequest>(), any::<Credit>());
}

fn compile_check_of_client_request() {
    let it: ClientRequest = ClientRequest {
        group: any::<GroupId>(),
        forward: any::<Forward>(),
        replies: any::<Arc<dyn Fn(ForwardReply) + Send + Sync>>(),
    };
    let ClientRequest { group: _, forward: _, replies: _ } = it;
    ClientRequest::refuse(any::<ClientRequest>(), any::<ForwardError>());
    fn is<T: Send + Sync + Debug>() {}
    is::<ClientRequest>();
}

fn compile_check_of_credit() {
    let _: Credit = Credit::none();
    let _: Credit = Credit::new(any::<OwnedSemaphorePermit>());
    fn is<T: Default + Send + Sync + Debug>() {}
    is::<Credit>();
}

fn compile_check_of_hello() {
    let it: Hello = Hello {
        node: any::<NodeId>(),
        cluster: any::<String>(),
        incarnation: any::<Incarnation>(),
        directory: any::<DirectoryId>(),
        address: any::<String>(),
    };
    let Hello { node: _, cluster: _, incarnation: _, directory: _, address: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<Hello>();
}

fn compile_check_of_incarnation() {
    let Incarnation(_) = Incarnation(any::<u64>());
    fn is<T: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug + Hash>() {}
    is::<Incarnation>();
}

fn compile_check_of_refusal() {
    match any::<Refusal>() {
        Refusal::Cluster { ours } => take::<(String,)>((ours,)),
        Refusal::Incarnation => {}
        Refusal::Target { ours } => take::<(NodeId,)>((ours,)),
        Refusal::Identity { node } => take::<(NodeId,)>((node,)),
        Refusal::Wiped { node, known } => take::<(NodeId, DirectoryId)>((node, known)),
        Refusal::Busy => {}
        Refusal::Crowded => {}
        Refusal::Version { ours } => take::<(u8,)>((ours,)),
        _ => {}
    }
    take::<[Refusal; 8]>([
        Refusal::Cluster { ours: any::<String>() },
        Refusal::Incarnation,
        Refusal::Target { ours: any::<NodeId>() },
        Refusal::Identity { node: any::<NodeId>() },
        Refusal::Wiped { node: any::<NodeId>(), known: any::<DirectoryId>() },
        Refusal::Busy,
        Refusal::Crowded,
        Refusal::Version { ours: any::<u8>() },
    ]);
    fn is<
        T: Clone + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + std::error::Error + Debug + Display,
    >() {
    }
    is::<Refusal>();
}
