//! Only one state serves after a check, under flawed results, absences, crashes, snapshots and elections.
//!
//! Three voters with one build share a committed log. The production code judges each check, and decides what its verdict does to each
//! member. A member is absent for as long as it applies nothing, or the leader does not hear its digest. Two properties have no exception:
//!
//! - `one_state`: a member that serves after a verdict has the results of the named state. Only a verdict that leaves the decision to a
//!   later check may be overruled.
//! - `answers_stay`: no verdict names a state without a result that its leader has answered and still has.

use raft_actor::internal::explore::explored_verdicts::{ExploredDigest, ExploredStop, ExploredVerdict};

use super::{System, require};
use crate::search::{self, Violation, Witnesses};

pub(crate) const BINDS_ABSENT_LEADER: &str = "a verdict stops a member that was elected after it";
pub(crate) const COPIES_STATE: &str = "a member loads the leader's snapshot";
pub(crate) const REFUSES_REPLAY: &str = "a named member refuses its replay";
pub(crate) const SERVES_AGAIN: &str = "a member that has stopped serves again";

const MEMBERS: usize = 3;
/// A write has the result 0, or one of two flawed ones.
const RESULTS: u8 = 3;

/// How often each event may still happen.
#[derive(Debug, Clone, Copy, Hash)]
pub(crate) struct VerdictBounds {
    /// At most 5, so that a state fits into its hash.
    pub(crate) writes: u8,
    pub(crate) flaws: u8,
    pub(crate) checks: u8,
    pub(crate) elections: u8,
    pub(crate) crashes: u8,
    pub(crate) snapshots: u8,
    pub(crate) lost_digests: u8,
}

#[derive(Clone, Hash)]
pub(crate) struct Verdicts {
    left: VerdictBounds,
    /// The entry with the index 1 comes first.
    log: Vec<Entry>,
    members: [Member; MEMBERS],
    leader: Option<Leader>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Entry {
    Noop,
    /// Its caller waits at this member, as long as that has not crashed.
    Write {
        caller: Option<usize>,
    },
    Check,
    Verdict {
        check: u8,
        leader: usize,
        verdict: ExploredVerdict,
    },
}

#[derive(Clone, Copy, Hash)]
struct Leader {
    member: usize,
    /// Its no-op, or its last verdict.
    outdated_at: u8,
    noop: u8,
    judged: u8,
}

#[derive(Clone, Default, Hash)]
struct State {
    applied: u8,
    /// The index and the result of each write.
    results: Vec<(u8, u8)>,
}

#[derive(Clone, Default, Hash)]
struct Member {
    state: State,
    has_refused_replay: bool,
    digests: Vec<(u8, ExploredDigest)>,
    lineage: u8,
    answered_at: Option<u8>,
    equalities: [Option<(u8, u8)>; MEMBERS],
    disk: Disk,
    /// The results that it has given to clients. Only the properties read these.
    told: Vec<(u8, u8)>,
}

/// What outlasts a crash.
#[derive(Clone, Default, Hash)]
struct Disk {
    snapshot: State,
    stop: Option<ExploredStop>,
    /// The last verdict that has stopped the member, and the last one that has named it.
    stopped_at: u8,
    settled_at: u8,
    /// The index and the hash of the state that a replay has to reach.
    recorded: Option<(u8, u8)>,
    has_answered: bool,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Step {
    Write,
    Check,
    /// `variant` is the result of a write. At a check, 1 loses the digest.
    Apply {
        member: usize,
        variant: u8,
    },
    /// The leader judges this check without the digest of `absent`.
    Judge {
        check: u8,
        absent: Option<usize>,
    },
    Elect(usize),
    Crash(usize),
    Snapshot(usize),
    Install(usize),
}

impl State {
    /// Returns the hash of the results through this entry. Different results have different hashes.
    fn hash_at(&self, index: u8) -> u8 {
        self.results.iter().filter(|(at, _)| *at <= index).fold(0, |hash, (_, result)| hash * RESULTS + result)
    }
}

impl Member {
    fn is_replaying(&self) -> bool {
        self.disk.recorded.is_some_and(|(index, _)| self.state.applied < index)
    }

    fn serves(&self) -> bool {
        self.disk.stop.is_none() && !self.has_refused_replay && !self.is_replaying()
    }

    fn digest_at(&self, check: u8) -> Option<ExploredDigest> {
        self.digests.iter().find(|(index, _)| *index == check).map(|(_, digest)| *digest)
    }

    fn apply_verdict(&mut self, check: u8, verdict: ExploredVerdict, witnesses: &Witnesses) {
        let index = self.state.applied;
        if self.is_replaying() || index <= self.disk.settled_at || index < self.disk.stopped_at {
            return;
        }
        let own = self.digest_at(check).map(|digest| digest.hash);
        let had_stopped = self.disk.stop.is_some();
        if verdict.apply(own, &mut self.disk.stop) {
            self.disk.settled_at = index;
            self.disk.recorded = own.map(|hash| (check, hash));
            if had_stopped {
                witnesses.add(SERVES_AGAIN);
            }
        } else if verdict.ruling() != "Agrees" {
            self.disk.stopped_at = index;
        }
    }

    /// Begins a new run, or continues from the state of another member.
    fn continue_from_snapshot(&mut self) {
        self.state = self.disk.snapshot.clone();
        self.has_refused_replay = false;
        self.digests.clear();
        self.lineage += 1;
    }
}

impl Verdicts {
    pub(crate) fn new(left: VerdictBounds) -> Self {
        let leader = Some(Leader { member: 0, outdated_at: 0, noop: 0, judged: 0 });
        Self { left, log: Vec::new(), members: Default::default(), leader }
    }

    fn end(&self) -> u8 {
        self.log.len() as u8
    }

    /// Returns the leader, if it serves and has applied its no-op.
    fn serving_leader(&self) -> Option<Leader> {
        self.leader.filter(|leader| {
            let member = &self.members[leader.member];
            member.serves() && member.state.applied >= leader.noop
        })
    }

    fn apply(&mut self, me: usize, variant: u8, witnesses: &Witnesses) -> Result<bool, Violation> {
        let member = &mut self.members[me];
        let Some(&entry) = self.log.get(usize::from(member.state.applied)) else { return Ok(false) };
        let may_vary = match entry {
            Entry::Write { .. } => variant == 0 || spend(&mut self.left.flaws),
            Entry::Check => variant == 0 || (variant == 1 && spend(&mut self.left.lost_digests)),
            Entry::Noop | Entry::Verdict { .. } => variant == 0,
        };
        if member.has_refused_replay || !may_vary {
            return Ok(false);
        }
        member.state.applied += 1;
        let index = member.state.applied;
        match entry {
            Entry::Noop => {}
            Entry::Write { caller } => {
                member.state.results.push((index, variant));
                if caller == Some(me) && member.serves() {
                    member.told.push((index, variant));
                    member.answered_at = Some(index);
                    member.disk.has_answered = true;
                    let gives_up = |later: &Entry| matches!(later, Entry::Verdict { leader, verdict, .. } if *leader == me && verdict.ruling() == "LeaderOutvoted");
                    let is_given_up = self.log[usize::from(index)..].iter().any(gives_up);
                    require(!is_given_up, "answers_stay", "an outvoted leader answers no write before its verdict")?;
                }
            }
            Entry::Check if variant == 1 => {}
            Entry::Check => {
                let digest = ExploredDigest {
                    hash: member.state.hash_at(index),
                    stop: member.disk.stop,
                    lineage: member.lineage,
                };
                member.digests.push((index, digest));
            }
            Entry::Verdict { check, verdict, .. } => {
                member.apply_verdict(check, verdict, witnesses);
                if !member.serves() && self.leader.is_some_and(|leader| leader.member == me && leader.noop > index) {
                    witnesses.add(BINDS_ABSENT_LEADER);
                }
            }
        }
        if member.disk.recorded.is_some_and(|(at, hash)| at == index && hash != member.state.hash_at(at)) {
            member.has_refused_replay = true;
            witnesses.add(REFUSES_REPLAY);
        }
        Ok(true)
    }

    fn judge(&mut self, check: u8, absent: Option<usize>, witnesses: &Witnesses) -> Result<bool, Violation> {
        let Some(mut leader) = self.serving_leader() else { return Ok(false) };
        let me = leader.member;
        let answers: [_; MEMBERS] =
            std::array::from_fn(|member| self.members[member].digest_at(check).filter(|_| absent != Some(member)));
        let Some(own) = answers[me].filter(|_| check > leader.judged.max(leader.outdated_at)) else { return Ok(false) };
        let end = self.end();
        let member = &mut self.members[me];
        for (equality, answer) in member.equalities.iter_mut().zip(answers) {
            *equality = answer.filter(|its| its.hash == own.hash).map(|its| (check, its.lineage)).or(*equality);
        }
        leader.judged = check;
        if let Some(verdict) = ExploredVerdict::judge(check, me, &answers, member.answered_at, &member.equalities) {
            let is_outvoted = verdict.ruling() == "LeaderOutvoted";
            if is_outvoted && member.state.applied < end {
                return Ok(false);
            }
            witnesses.add(verdict.ruling());
            leader.outdated_at = end + 1;
            self.log.push(Entry::Verdict { check, leader: me, verdict });
            self.check_answers_stay(me, check, verdict, &answers)?;
        }
        self.leader = Some(leader);
        Ok(true)
    }

    fn check_answers_stay(
        &self,
        leader: usize,
        check: u8,
        verdict: ExploredVerdict,
        answers: &[Option<ExploredDigest>],
    ) -> Result<(), Violation> {
        let is_named = |answer: &Option<ExploredDigest>| answer.map(|its| u64::from(its.hash)) == verdict.named();
        let Some(named) = answers.iter().position(|answer| answer.is_some() && is_named(answer)) else { return Ok(()) };
        let Member { told, state, .. } = &self.members[leader];
        let mut kept = told.iter().filter(|told| state.results.contains(told));
        let stays = |told: &(u8, u8)| {
            is_named(&answers[leader]) || (told.0 < check && self.members[named].state.results.contains(told))
        };
        require(kept.all(stays), "answers_stay", "the named state has each result that the leader has answered")
    }

    fn check_one_state(&self, member: &Member) -> Result<(), Violation> {
        let (applied, ahead) = self.log.split_at(usize::from(member.state.applied));
        // After a restart, a member may serve while its replay has yet to reach the committed verdict that has named its state.
        let settled = usize::from(member.disk.settled_at.saturating_sub(member.state.applied));
        let mut is_overruled = ahead[..settled].iter().any(|entry| {
            let Entry::Verdict { check, verdict, .. } = *entry else { return false };
            let is_named = check <= member.state.applied && verdict.named() == Some(member.state.hash_at(check).into());
            is_named && verdict.ruling() == "LeaderOutvoted"
        });
        for entry in applied.iter().rev() {
            let Entry::Verdict { check, verdict, .. } = *entry else { continue };
            let binds = verdict.ruling() != "Agrees" && !(is_overruled && verdict.ruling() == "Undecided");
            let is_named = verdict.named() == Some(member.state.hash_at(check).into());
            require(is_named || !binds, "one_state", "after a verdict, only the state that it names serves")?;
            is_overruled |= verdict.ruling() == "LeaderOutvoted";
        }
        Ok(())
    }

    fn crash(&mut self, me: usize) {
        self.leader.take_if(|leader| leader.member == me);
        for entry in self.log.iter_mut().filter(|entry| **entry == Entry::Write { caller: Some(me) }) {
            *entry = Entry::Write { caller: None };
        }
        let end = self.end();
        let member = &mut self.members[me];
        member.continue_from_snapshot();
        member.answered_at = member.disk.has_answered.then_some(end);
        member.equalities = Default::default();
    }

    /// Gives the leader's snapshot to a member that is behind it.
    fn install(&mut self, me: usize) -> bool {
        let Some(leader) = self.leader.map(|leader| &self.members[leader.member]) else { return false };
        let snapshot = leader.disk.snapshot.clone();
        let may_send = leader.disk.stop.is_none();
        let member = &mut self.members[me];
        if !may_send || snapshot.applied <= member.state.applied {
            return false;
        }
        member.disk = Disk { snapshot, ..Disk::default() };
        member.continue_from_snapshot();
        member.answered_at = None;
        member.told.clear();
        true
    }
}

fn spend(left: &mut u8) -> bool {
    left.checked_sub(1).map(|rest| *left = rest).is_some()
}

impl System for Verdicts {
    type Step = Step;

    fn steps(&self) -> Vec<Step> {
        let mut steps = vec![Step::Write, Step::Check];
        for member in 0..MEMBERS {
            steps.extend((0..RESULTS).map(|variant| Step::Apply { member, variant }));
            steps.extend([Step::Elect(member), Step::Crash(member), Step::Snapshot(member), Step::Install(member)]);
        }
        for (check, _) in (1..).zip(&self.log).filter(|(_, entry)| **entry == Entry::Check) {
            steps.extend((0..MEMBERS).map(Some).chain([None]).map(|absent| Step::Judge { check, absent }));
        }
        steps
    }

    fn take(&mut self, step: &Step, witnesses: &Witnesses) -> Result<bool, Violation> {
        let caller = self.serving_leader().map(|leader| leader.member);
        let is_possible = match *step {
            Step::Write if caller.is_some() && spend(&mut self.left.writes) => {
                self.log.push(Entry::Write { caller });
                true
            }
            // Before the first write, all states are equal.
            Step::Check if caller.is_some() && self.end() > 0 && spend(&mut self.left.checks) => {
                self.log.push(Entry::Check);
                true
            }
            Step::Apply { member, variant } => self.apply(member, variant, witnesses)?,
            Step::Judge { check, absent } => self.judge(check, absent, witnesses)?,
            Step::Elect(member)
                if self.members[member].disk.stop.is_none() && self.end() > 0 && spend(&mut self.left.elections) =>
            {
                self.log.push(Entry::Noop);
                self.leader = Some(Leader { member, outdated_at: self.end(), noop: self.end(), judged: 0 });
                true
            }
            Step::Crash(member) if self.members[member].state.applied > 0 && spend(&mut self.left.crashes) => {
                self.crash(member);
                true
            }
            Step::Snapshot(member) => {
                let member = &mut self.members[member];
                let may_save = !member.is_replaying() && !member.has_refused_replay && member.state.applied > 0;
                member.disk.snapshot = member.state.clone();
                may_save && spend(&mut self.left.snapshots)
            }
            Step::Install(member) if self.install(member) => {
                witnesses.add(COPIES_STATE);
                true
            }
            Step::Write | Step::Check | Step::Elect(_) | Step::Crash(_) | Step::Install(_) => false,
        };
        if is_possible {
            self.members.iter().filter(|member| member.serves()).try_for_each(|member| self.check_one_state(member))?;
        }
        Ok(is_possible)
    }

    fn fingerprint(&self) -> u128 {
        search::fingerprint(self)
    }
}
