//! The answer to `{"do":"view"}`: everything that a picture of the world shows.
//!
//! Fields that `GET /raft/status` also has have the same names and meanings (docs/reference/HTTP.md). Times are microseconds of
//! virtual time. A log contains its last 100 entries, or the last N with `{"do":"view","entries":N}`. `committed`
//! begins with the first entry that any of these logs contains.

use std::collections::BTreeSet;

use raft_actor_core::{
    Configuration, Entry, LogIndex, LogPosition, Message, MessageSummary, NodeId, Payload, PeerState, Raft, Term,
    notation,
};
use serde::Serialize;

use crate::clients::Client;
use crate::kv_machine::{Answer, Command, LoggedCommand};
use crate::network::{LinkState, Packet};
use crate::run_config::{RunOptions, Settings};
use crate::server::Server;
use crate::simulation::Simulation;
use crate::small_map::SmallMap;

/// The world at one moment.
#[derive(Debug, Serialize)]
pub(crate) struct View<'a> {
    now_us: u64,
    seed: u64,
    servers: Vec<ServerView<'a>>,
    messages: Vec<MessageView>,
    /// The directions of links that are cut or whose delay differs from the settings.
    links: Vec<LinkView>,
    clients: Vec<ClientView<'a>>,
    loss_permille: u64,
    settings: Settings,
    /// `rules` and `client_us`, if the run has them.
    #[serde(flatten)]
    options: RunOptions,
    /// Index and term of all entries that any server has committed.
    committed: Vec<(LogIndex, Term)>,
    /// Violations of the safety properties of Raft. This list is empty unless the core has a bug.
    violations: &'a [String],
    scene: Option<SceneView>,
}

#[derive(Debug, Serialize)]
struct ServerView<'a> {
    node_id: NodeId,
    /// `leader`, `follower`, `candidate`, `learner` or `stopped`.
    role: &'static str,
    /// Whether a candidate asks for pre-votes.
    pre_vote: bool,
    /// Whether the process is suspended.
    paused: bool,
    term: Term,
    voted_for: Option<NodeId>,
    /// Whether the server's vote counts. A server that has lost its disk has no vote until it is removed and added
    /// again.
    has_vote: bool,
    leader_id: Option<NodeId>,
    /// When the election timer started and when it expires. Null for a leader.
    timer: Option<TimerView>,
    commit_index: LogIndex,
    last_applied: LogIndex,
    durable_index: LogIndex,
    first_log_index: LogIndex,
    last_log_index: LogIndex,
    /// The last entry that the server's snapshot covers.
    snapshot: Option<LogPosition>,
    log: Vec<EntryView>,
    /// All servers that have a vote, including `voters_outgoing`.
    voters: Vec<NodeId>,
    /// The old voters of a joint configuration. Otherwise empty.
    voters_outgoing: BTreeSet<NodeId>,
    learners: BTreeSet<NodeId>,
    /// The members after the change of the membership that is in progress, or null.
    changing_to: Option<MembersView>,
    /// The servers that have granted this candidate their vote or pre-vote. Null for other roles.
    votes: Option<Vec<NodeId>>,
    /// The replication progress of the other members, if this server leads.
    peers: SmallMap<NodeId, PeerView>,
    /// The keys and values in the server's state machine.
    data: &'a SmallMap<String, String>,
    disk_delay_us: u64,
    clock_permille: u64,
}

#[derive(Debug, Serialize)]
struct TimerView {
    from_us: u64,
    until_us: u64,
}

#[derive(Debug, Serialize)]
struct MembersView {
    voters: BTreeSet<NodeId>,
    learners: BTreeSet<NodeId>,
}

#[derive(Debug, Serialize)]
struct PeerView {
    match_index: LogIndex,
    next_index: Option<LogIndex>,
    /// `probe`, `replicate`, `snapshot` or `repair`.
    state: &'static str,
}

/// An entry of a log.
#[derive(Debug, Serialize)]
struct EntryView {
    index: LogIndex,
    term: Term,
    /// `command`, `configuration` or `empty`.
    kind: &'static str,
    text: String,
}

#[derive(Debug, Serialize)]
struct MessageView {
    id: u64,
    from: NodeId,
    to: NodeId,
    sent_us: u64,
    arrives_us: u64,
    /// Whether the message is lost. It then vanishes half-way.
    lost: bool,
    message: MessageSummary,
    /// The log entries in the message, if it is an `append_entries`.
    entries: Vec<EntryView>,
}

#[derive(Debug, Serialize)]
struct LinkView {
    from: NodeId,
    to: NodeId,
    cut: bool,
    delay_us: u64,
}

#[derive(Debug, Serialize)]
struct ClientView<'a> {
    id: u64,
    waiting: Option<PendingCommandView<'a>>,
    last: Option<LastCommandView<'a>>,
}

#[derive(Debug, Serialize)]
struct PendingCommandView<'a> {
    command: &'a Command,
    server: NodeId,
    since_us: u64,
    /// When the command reaches the server. Null once it has.
    arrives_us: Option<u64>,
}

#[derive(Debug, Serialize)]
struct LastCommandView<'a> {
    command: &'a Command,
    #[serde(skip_serializing_if = "Option::is_none")]
    answer: Option<&'a Answer>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'a str>,
    /// The server that has replied.
    server: NodeId,
    at_us: u64,
}

/// A scene, with the times at which its setup ended and at which the scene ended, as far as they are known.
#[derive(Debug, Serialize)]
pub(crate) struct SceneView {
    name: &'static str,
    title: &'static str,
    begins_us: Option<u64>,
    ends_us: Option<u64>,
}

impl Simulation {
    /// Returns a view of the simulation at this moment, with the last `entries` entries of each log.
    pub(crate) fn view(&self, entries: u64) -> View<'_> {
        let servers: Vec<ServerView<'_>> =
            self.servers.iter().map(|(_, server)| self.server_view(server, entries)).collect();
        let firsts = servers.iter().filter_map(|server| server.log.first()).map(|entry| entry.index);
        let first = firsts.min().unwrap_or(LogIndex::new(1));
        let through = self.judge.committed().index;
        let committed = (first.get()..=through.get()).map(LogIndex::new);
        View {
            now_us: self.now_us,
            seed: self.seed,
            servers,
            messages: self.network.packets().map(message_view).collect(),
            links: self.link_views(),
            clients: self.clients.all.iter().map(|(id, client)| client_view(*id, client)).collect(),
            loss_permille: self.network.loss_permille,
            settings: self.settings,
            options: self.options,
            committed: committed.filter_map(|index| Some((index, self.judge.committed_term(index)?))).collect(),
            violations: self.judge.violations(),
            scene: self.scene_view(),
        }
    }

    pub(crate) fn scene_view(&self) -> Option<SceneView> {
        self.scene.map(|playback| SceneView {
            name: playback.scene.name,
            title: playback.scene.title,
            begins_us: playback.begins_us,
            ends_us: playback.ends_us,
        })
    }

    fn link_views(&self) -> Vec<LinkView> {
        let changed = self.network.changed_links();
        let link = |((from, to), way): &((NodeId, NodeId), LinkState)| LinkView {
            from: *from,
            to: *to,
            cut: way.is_cut,
            delay_us: way.delay_us.unwrap_or(self.settings.one_way_us),
        };
        changed.map(link).collect()
    }

    fn server_view<'a>(&self, server: &'a Server, entries: u64) -> ServerView<'a> {
        let written = server.disk.written();
        let last = written.entries.last().map_or(written.base, |entry| entry.position).index;
        let shown = written.range(last.minus(entries), last);
        let core = server.core.as_deref();
        let configuration = core.map_or(&server.first, |core| core.log().configuration());
        let members = configuration.members();
        let timer = core.and_then(Raft::election_timer).map(|(began, ends)| TimerView {
            from_us: server.clock.past_virtual_time_of(began),
            until_us: server.clock.virtual_time_of(ends).unwrap_or(u64::MAX),
        });
        ServerView {
            node_id: server.id,
            role: core.map_or("stopped", |core| notation::role(core.role())),
            pre_vote: core.is_some_and(Raft::is_asking_for_pre_votes),
            paused: server.paused_inputs.is_some(),
            term: core.map_or(written.hard_state.term, Raft::term),
            voted_for: core.map_or(written.hard_state.vote, Raft::vote),
            has_vote: core.is_some_and(Raft::has_suffrage) && configuration.is_voter(server.id),
            leader_id: core.and_then(Raft::leader),
            timer,
            commit_index: core.map_or(LogIndex::ZERO, Raft::commit),
            last_applied: core.map_or(LogIndex::ZERO, Raft::applied),
            durable_index: core.map_or(last, Raft::durable),
            first_log_index: written.base.index.next(),
            last_log_index: last,
            snapshot: server.disk.snapshot.as_ref().map(|snapshot| snapshot.meta.position),
            log: shown.iter().map(entry_view).collect(),
            voters: members.iter().filter(|id| configuration.is_voter(**id)).copied().collect(),
            voters_outgoing: configuration.voters_outgoing.clone(),
            learners: configuration.learners.clone(),
            changing_to: changing_to(configuration),
            votes: core
                .filter(|core| core.role() == raft_actor_core::Role::Candidate)
                .map(|core| core.votes_granted().collect()),
            peers: core.map(peer_views).unwrap_or_default(),
            data: &server.machine.data,
            disk_delay_us: server.disk.delay_us.unwrap_or(self.settings.disk_us),
            clock_permille: server.clock.rate_permille(),
        }
    }
}

fn peer_views(core: &Raft) -> SmallMap<NodeId, PeerView> {
    let mut peers = SmallMap::default();
    for (id, status) in core.peers() {
        let state = match status.state {
            _ if core.is_repairing(id) => "repair",
            PeerState::Probe => "probe",
            PeerState::Replicate => "replicate",
            PeerState::Snapshot => "snapshot",
        };
        peers.insert(id, PeerView { match_index: status.matched, next_index: core.next_index(id), state });
    }
    peers
}

fn changing_to(configuration: &Configuration) -> Option<MembersView> {
    let (voters, learners) = match &configuration.wish {
        Some(wish) => (&wish.voters, &wish.learners),
        None if configuration.is_joint() => (&configuration.voters, &configuration.learners),
        None => return None,
    };
    Some(MembersView { voters: voters.clone(), learners: learners.clone() })
}

fn entry_view(Entry { position, payload }: &Entry) -> EntryView {
    let (kind, text) = match payload {
        Payload::Noop => ("empty", String::new()),
        Payload::Command(command) => match LoggedCommand::decode(command) {
            Some(LoggedCommand { key, value, .. }) => ("command", format!("{key}={value}")),
            None => ("command", String::new()),
        },
        Payload::Configuration(configuration) => ("configuration", members_text(configuration)),
    };
    EntryView { index: position.index, term: position.term, kind, text }
}

/// Returns the members as text: `S1 S2 S3`, joint `S1 S4 and S1 S2 S3`, with a learner `S1 S2 S3 + S4`.
fn members_text(configuration: &Configuration) -> String {
    let list = |ids: &BTreeSet<NodeId>| ids.iter().map(|id| format!("S{id}")).collect::<Vec<_>>().join(" ");
    let mut text = list(&configuration.voters);
    if configuration.is_joint() {
        text = format!("{text} and {}", list(&configuration.voters_outgoing));
    }
    if !configuration.learners.is_empty() {
        text = format!("{text} + {}", list(&configuration.learners));
    }
    text
}

fn message_view(packet: &Packet) -> MessageView {
    let entries = match &packet.message {
        Message::AppendEntries(append) => append.entries.iter().map(|entry| entry_view(&entry)).collect(),
        _ => Vec::new(),
    };
    MessageView {
        id: packet.id,
        from: packet.from,
        to: packet.to,
        sent_us: packet.sent_us,
        arrives_us: packet.arrives_us,
        lost: packet.loss.is_some(),
        message: (&packet.message).into(),
        entries,
    }
}

fn client_view(id: u64, client: &Client) -> ClientView<'_> {
    let waiting = client.waiting.as_ref();
    let last = client.last.as_ref();
    ClientView {
        id,
        waiting: waiting.map(|it| PendingCommandView {
            command: &it.command,
            server: it.server,
            since_us: it.since_us,
            arrives_us: (!it.is_asked).then_some(it.next_us),
        }),
        last: last.map(|last| LastCommandView {
            command: &last.command,
            answer: last.outcome.as_ref().ok(),
            error: last.outcome.as_ref().err().map(String::as_str),
            server: last.server,
            at_us: last.at_us,
        }),
    }
}
