//! One process: the production core, driven as the node drives it, on a disk whose writes are durable at once.

use std::num::NonZeroU8;

use bytes::Bytes;
use raft_actor_core::{
    Configuration, DesiredMembership, Effect, Effects, IdentityInput, Input, Introduction, IntroductionRules, LogIndex,
    LogWrite, Message, NodeId, ProposalId, Raft, ReadId, ReadKind, Role, SenderObjection, Term, Time, notation,
};

use super::bounds::{Creation, IdentityBounds};
use crate::cluster::{Disk, FOUNDING_TERM, NodeSet, START, Story, TIMEOUT, catch_panic, is_refusal};
use crate::models::require;
use crate::search::{self, Violation, Witnesses};

/// Tells entries with the same index apart: by their group, their term, and the process that has created them.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Label(NonZeroU8);

impl Label {
    fn new(is_of_earlier_group: bool, term: Term, author: usize) -> Self {
        let bits = u8::from(is_of_earlier_group) << 7 | (term.get() as u8) << 3 | author as u8;
        Self(NonZeroU8::new(bits).expect("no entry has term 0"))
    }

    pub(super) fn get(self) -> u8 {
        self.0.get()
    }

    pub(super) fn has_group_and_term_of(self, other: Self) -> bool {
        self.get() >> 3 == other.get() >> 3
    }

    /// Returns 1 for the earlier group, and otherwise 0.
    pub(super) fn group(self) -> usize {
        usize::from(self.get() >> 7)
    }
}

/// Something that happens at one process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Event {
    /// The packet with this number arrives.
    Receive(u32),
    /// The election timer expires. A leader loses its quorum first.
    Campaign,
    Heartbeat,
    Crash,
    /// The process destroys the group, and rejoins it on the same disk.
    Rejoin,
    Propose,
    Read,
    /// A read begins at a follower, while this index is committed.
    FollowerRead(LogIndex),
    Change(NodeSet),
}

/// What a process sends to a node.
#[derive(Clone, Hash)]
pub(super) struct Packet {
    from: usize,
    pub(super) to: NodeId,
    message: Option<Message>,
    /// With a message, this arrives only if the receiver asks for it. So each core knows as little as it can work with.
    introduction: Option<Introduction>,
    /// The sender's group, and the label of the entry in the message. Only the checks see these.
    is_of_earlier_group: Option<bool>,
    label: Option<Label>,
    /// A request for a read index: the sender's term, and the index that was committed when the read began.
    read: Option<(Term, LogIndex)>,
}

impl Packet {
    pub(super) fn is_read(&self) -> bool {
        self.read.is_some()
    }
}

#[derive(Clone)]
pub(super) struct Process {
    me: usize,
    raft: Raft,
    now: Time,
    disk: Disk,
    /// The labels of the log's entries, from entry 2 on.
    labels: Vec<Label>,
    /// The group for which this member was created, unless it has joined.
    was_created_for_earlier_group: Option<bool>,
    /// The requests of the present role that have no reply yet, by receiver and then in order.
    unanswered: Vec<(NodeId, Message)>,
    pub(super) disk_changes: u8,
}

/// What an event needs besides the process, and the replies that it has caused.
struct EventContext<'a> {
    bounds: &'a IdentityBounds,
    packet: Option<&'a Packet>,
    story: Option<&'a mut Story>,
    replies: Vec<(NodeId, Message)>,
    has_answered_read: bool,
}

fn carries_entries(message: &Message) -> bool {
    matches!(message, Message::AppendEntries(append) if !append.entries.is_empty())
}

fn configuration(voters: NodeSet) -> Configuration {
    Configuration::of_voters(voters.nodes().map(|id| (id, "a")))
}

/// Starts a core, which knows only its disk and its options.
fn start_core(me: usize, disk: &mut Disk, bounds: &IdentityBounds) -> Raft {
    let setup = bounds.processes[me];
    let mut rules = IntroductionRules::default();
    let start = disk.start_state(setup.id());
    // A member that rejoins names no founders, so it may follow the leader of any founding.
    if let Creation::Founders(voters) = setup.creation
        && start.hard_state.damage.is_none()
    {
        rules.founds = Some(configuration(voters));
    }
    Raft::new(start).with_introductions(rules)
}

impl Process {
    pub(super) fn new(me: usize, bounds: &IdentityBounds) -> Self {
        let setup = bounds.processes[me];
        let mut disk = match setup.creation {
            Creation::Members(voters) => Disk::new(bounds.directory(me), Some(configuration(voters))),
            // The node reports a blank founder as joined, so that it gets a vote only by a record.
            Creation::Founders(_) | Creation::Join => Disk::new(bounds.directory(me), None),
        };
        let mut process = Self {
            me,
            raft: start_core(me, &mut disk, bounds),
            now: START,
            was_created_for_earlier_group: (!matches!(setup.creation, Creation::Join))
                .then_some(setup.is_of_earlier_group),
            disk,
            labels: Vec::new(),
            unanswered: Vec::new(),
            disk_changes: 0,
        };
        let mut context =
            EventContext { bounds, packet: None, story: None, replies: Vec::new(), has_answered_read: false };
        process.report_disk(&mut context).expect("a core starts on an empty disk");
        process
    }

    /// Tells a new core what the host knows about its own disk. The only founder of a group writes the first entry now.
    fn report_disk(&mut self, context: &mut EventContext<'_>) -> Result<(), Violation> {
        let replaces = context.bounds.knows_of_replacement && context.bounds.earlier_disks(self.me) > 0;
        let changes = [
            replaces.then_some(Input::Identity(IdentityInput::ReplacesDisk)),
            Some(Input::Identity(IdentityInput::Joined(self.disk.has_joined))),
        ];
        for change in changes.into_iter().flatten() {
            self.step(change, context)?;
        }
        Ok(())
    }

    pub(super) fn raft(&self) -> &Raft {
        &self.raft
    }

    /// Returns a value that is equal for processes that behave alike.
    pub(super) fn key(&self) -> u128 {
        let Self { me, raft, now: _, disk, labels, was_created_for_earlier_group, unanswered, disk_changes } = self;
        search::fingerprint(&(
            me,
            raft.state_key(TIMEOUT),
            disk,
            labels,
            was_created_for_earlier_group,
            unanswered,
            disk_changes,
        ))
    }

    /// Returns to which group the entries of this member belong, if it has any besides the first.
    pub(super) fn is_of_earlier_group(&self) -> Option<bool> {
        self.labels.first().map(|label| label.group() == 1)
    }

    pub(super) fn committed(&self) -> &[Label] {
        &self.labels[..(self.raft.commit().get() as usize).saturating_sub(1)]
    }

    pub(super) fn leads_with(&self) -> Option<Vec<Label>> {
        (self.raft.role() == Role::Leader).then(|| self.labels.clone())
    }

    /// Returns the packets of this process that may arrive now. Entries arrive in order, and other requests may overtake
    /// them.
    pub(super) fn requests(&self) -> impl Iterator<Item = Packet> {
        let mut next: Vec<_> = self.unanswered.iter().collect();
        next.dedup_by_key(|(to, message)| (*to, carries_entries(message)));
        next.into_iter().map(|(to, message)| self.packet(*to, Some(message.clone())))
    }

    pub(super) fn packet(&self, to: NodeId, message: Option<Message>) -> Packet {
        let index =
            if let Some(Message::AppendEntries(append)) = &message { append.entries.first_index() } else { None };
        let label = index.and_then(|index| (index.get() as usize).checked_sub(2)).map(|at| self.labels[at]);
        Packet {
            from: self.me,
            to,
            message,
            introduction: self.raft.introduction(to),
            is_of_earlier_group: self.is_of_earlier_group(),
            label,
            read: None,
        }
    }

    /// Lets an event happen, and returns the replies. `packet` is the one that arrives, if any.
    pub(super) fn take(
        &mut self,
        event: Event,
        packet: Option<&Packet>,
        bounds: &IdentityBounds,
        witnesses: &Witnesses,
        mut story: Option<&mut Story>,
    ) -> Result<Vec<Packet>, Violation> {
        story.iter_mut().for_each(|story| story.lines.push(self.describe(event, packet, bounds)));
        if let Event::FollowerRead(committed) = event {
            let read = Some((self.raft.term(), committed));
            return Ok(self
                .raft
                .leader()
                .map(|leader| Packet { read, ..self.packet(leader, None) })
                .into_iter()
                .collect());
        }
        let groups = self.is_of_earlier_group().zip(packet.and_then(|packet| packet.is_of_earlier_group));
        let is_foreign = groups.is_some_and(|(ours, theirs)| ours != theirs);
        let mut context = EventContext { bounds, packet, story, replies: Vec::new(), has_answered_read: false };
        // A PreVote promises nothing, so the search does not tell apart which of them a member has seen.
        let is_pre_vote = matches!(packet, Some(Packet { message: Some(Message::PreVote(_)), .. }));
        let was_damaged = self.raft.damage().is_some();
        let unchanged = is_pre_vote.then(|| self.clone());
        catch_panic(|| self.take_unguarded(event, &mut context))?;
        let is_apart = !is_foreign || is_pre_vote || context.replies.is_empty();
        require(is_apart, "one_founding", "a member follows no leader and no candidate of another group")?;
        let has_committed = self.raft.log().term_at(self.raft.commit()) == Some(self.raft.term());
        let has_committed = has_committed && self.raft.role() == Role::Leader;
        let has_entries = packet.and_then(|packet| packet.message.as_ref()).is_some_and(carries_entries);
        let has_read = packet.is_some_and(Packet::is_read);
        let has_moved = bounds.processes[self.me].is_of_earlier_group && self.is_of_earlier_group() == Some(false);
        let notable = [
            (has_committed && self.raft.term().get() == FOUNDING_TERM + bounds.terms, "the last term commits"),
            (has_committed && bounds.earlier_disks(self.me) > 0, "a new disk leads"),
            (event == Event::Read, "an outdated leader is asked to read"),
            (context.has_answered_read && has_read, "a follower's request confirms its read"),
            (!context.has_answered_read && has_read, "a follower's request does not confirm its read"),
            (is_foreign && has_entries, "entries of another group are ignored"),
            (has_moved, "a host of the earlier group follows the later one"),
            (has_moved && was_damaged && self.raft.damage().is_none(), "a host of the earlier group rejoins"),
            (has_moved && self.raft.role() != Role::Learner, "a host of the earlier group votes in the later one"),
        ];
        notable.into_iter().filter(|(happens, _)| *happens).for_each(|(_, witness)| witnesses.add(witness));
        let replies = context.replies.into_iter().map(|(to, reply)| self.packet(to, Some(reply))).collect();
        if let Some(unchanged) = unchanged {
            *self = unchanged;
        }
        Ok(replies)
    }

    fn take_unguarded(&mut self, event: Event, context: &mut EventContext<'_>) -> Result<(), Violation> {
        let input = match event {
            Event::Receive(_) => return self.receive(context.packet.expect("the caller has the packet"), context),
            Event::Campaign | Event::Heartbeat => {
                if event == Event::Campaign && self.raft.role() == Role::Leader {
                    self.now = self.now.after(TIMEOUT);
                    self.step(Input::Deadline, context)?;
                }
                self.now = self.now.max(self.raft.next_deadline());
                Input::Deadline
            }
            Event::Crash | Event::Rejoin => {
                if event == Event::Rejoin {
                    self.disk.rejoin();
                    self.labels = Vec::new();
                    self.was_created_for_earlier_group = None;
                }
                self.raft = start_core(self.me, &mut self.disk, context.bounds);
                self.now = START;
                self.unanswered.clear();
                return self.report_disk(context);
            }
            Event::Propose => Input::Propose { id: ProposalId(0), commands: vec![Bytes::from_static(b"x")].into() },
            // The id of a read is the lowest index that may answer it.
            Event::Read => Input::Read { id: ReadId(u64::MAX), kind: ReadKind::AskAll },
            Event::FollowerRead(_) => unreachable!("it is no step of the follower's core"),
            Event::Change(voters) => {
                let membership = DesiredMembership::of_voters(voters.nodes());
                let membership = voters.nodes().fold(membership, |membership, id| membership.address(id, "a"));
                Input::ChangeMembership { id: ProposalId(0), membership }
            }
        };
        self.step(input, context)
    }

    fn receive(&mut self, packet: &Packet, context: &mut EventContext<'_>) -> Result<(), Violation> {
        let from = context.bounds.processes[packet.from].id();
        let directory = context.bounds.directory(packet.from);
        self.disk_changes += u8::from(self.raft.disk_of(from).is_some_and(|last| last != directory));
        if matches!(packet.message, Some(Message::PreVote(_) | Message::RequestVote(_))) {
            // The request finds this member without a recent leader. To refuse it would be like losing it.
            self.now = self.now.after(TIMEOUT);
        }
        self.step(Input::Identity(IdentityInput::Met { peer: from, directory }), context)?;
        if let Some((term, committed)) = packet.read {
            self.tell_arrival(|| format!("a request for a read index in term {term}"), context);
            let read = Input::Read { id: ReadId(committed.get()), kind: ReadKind::ForFollower { from, term } };
            return self.step(read, context);
        }
        let is_needed =
            |message| self.raft.objection_to_message(from, message) == Some(SenderObjection::NeedsIntroduction);
        if let Some(theirs) = packet.introduction.as_ref().filter(|_| packet.message.as_ref().is_none_or(is_needed)) {
            self.tell_arrival(|| format!("Introduction {}", serde_json::json!(theirs)), context);
            let introduction = Box::new(theirs.clone());
            self.step(Input::Identity(IdentityInput::Introduced { from, introduction }), context)?;
        }
        let Some(message) = packet.message.clone() else { return Ok(()) };
        if let Message::AppendEntriesReply(reply) = &message {
            let is_answered = |request: &Message| matches!(request, Message::AppendEntries(m) if (m.term, m.round) == (reply.term, reply.round));
            self.unanswered.retain(|(to, request)| *to != from || !is_answered(request));
        }
        // A member without a vote joins the group before it takes its first entries from a leader.
        let takes_entries = carries_entries(&message) && self.raft.objection_to_message(from, &message).is_none();
        if takes_entries && self.labels.is_empty() && self.raft.objection_to(self.raft.id()).is_some() {
            self.disk.has_joined = true;
            self.report_disk(context)?;
        }
        self.tell_arrival(|| notation::message(Term::ZERO, &message), context);
        self.step(Input::Received { from, message }, context)
    }

    /// Runs one step of the core, and carries out its effects.
    fn step(&mut self, input: Input, context: &mut EventContext<'_>) -> Result<(), Violation> {
        let before = notation::TracedMemberState::from(&self.raft);
        let mut effects = Effects::new();
        let mut written = None;
        self.raft.step(self.now, input, &mut effects);
        context.story.iter_mut().for_each(|story| story.tell_effects(&before, &self.raft, effects.as_slice()));
        if effects.as_slice().iter().any(|effect| matches!(effect, Effect::RoleChanged { .. })) {
            self.unanswered.clear();
        }
        for effect in effects.drain() {
            match effect {
                Effect::Persist { seq, hard_state, log } => {
                    if let Some(LogWrite::Append(entries) | LogWrite::Replace(entries)) = &log {
                        entries.iter().for_each(|entry| self.label_entry(entry.position.index, context.packet));
                    }
                    self.disk.write(&(hard_state, log));
                    written = Some(seq);
                }
                Effect::Send { to, message } => self.send(to, message, context),
                Effect::Replicate(order) => self.send(order.peer, self.disk.append_entries(&order), context),
                Effect::ReadReady { id, index } => {
                    let rule = "a read sees all entries that were committed when it began";
                    require(index.get() >= id.0, "reads_see_what_was_committed", rule)?;
                    context.has_answered_read = true;
                }
                Effect::Halt { violation } => return Err(Violation { invariant: "halted", what: violation }),
                _ => {}
            }
        }
        written.map_or(Ok(()), |seq| self.step(Input::Persisted(seq), context))
    }

    /// Labels an entry that this member has got with the packet, or else has created.
    fn label_entry(&mut self, index: LogIndex, packet: Option<&Packet>) {
        let Some(at) = (index.get() as usize).checked_sub(2) else { return };
        let group = self.is_of_earlier_group().or(self.was_created_for_earlier_group).unwrap_or(false);
        let received = packet.and_then(|packet| packet.label).filter(|_| self.raft.role() != Role::Leader);
        self.labels.truncate(at);
        self.labels.push(received.unwrap_or_else(|| Label::new(group, self.raft.term(), self.me)));
    }

    fn send(&mut self, to: NodeId, message: Message, context: &mut EventContext<'_>) {
        match &message {
            Message::PreVoteReply(_) | Message::RequestVoteReply(_) | Message::AppendEntriesReply(_) => {
                context.replies.extend((!is_refusal(&message)).then_some((to, message)));
            }
            Message::AppendEntries(append) if append.round.get() > context.bounds.appends => {}
            Message::PreVote(_)
            | Message::RequestVote(_)
            | Message::AppendEntries(_)
            | Message::InstallSnapshot(_)
            | Message::TimeoutNow(_) => {
                // A request without entries takes the place of the one before.
                self.unanswered
                    .retain(|(other, old)| *other != to || carries_entries(old) || carries_entries(&message));
                self.unanswered.push((to, message));
                self.unanswered.sort_by_key(|(to, request)| (*to, carries_entries(request)));
            }
        }
    }

    fn tell_arrival(&self, content: impl FnOnce() -> String, context: &mut EventContext<'_>) {
        if let Some(story) = &mut context.story {
            story.lines.push(format!("    {} gets {}", context.bounds.name(self.me), content()));
        }
    }

    /// Returns the line with which a story tells an event.
    fn describe(&self, event: Event, packet: Option<&Packet>, bounds: &IdentityBounds) -> String {
        let name = bounds.name(self.me);
        match event {
            Event::Receive(_) => {
                format!("deliver {} -> {name}", bounds.name(packet.expect("the caller has the packet").from))
            }
            Event::Campaign => format!("campaign {name}"),
            Event::Heartbeat => format!("heartbeat {name}"),
            Event::Crash => format!("restart {name}"),
            Event::Rejoin => format!("# {name} destroys the group, and rejoins it."),
            Event::Propose => format!("propose {name} x"),
            Event::Read | Event::FollowerRead(_) => format!("read {name}"),
            Event::Change(voters) => {
                format!("change {name} {}", voters.nodes().map(|id| format!("n{id}")).collect::<Vec<_>>().join(","))
            }
        }
    }
}
