//! The builds that count in cents, and the mistakes in their migration. The type of the state stays the same.

use raft_actor::consensus::NodeId;
use raft_simulator::Violation;

use super::checks::{Seen, observe};
use super::ledger::{Ledger, Sale};
use super::operator::{Launch, Operator, Signal};
use super::shops::Build;

/// A mistake in the migration of [`Build::Cents`].
#[derive(Debug, Clone, Copy)]
pub(super) struct MigrationFlaw {
    pub(super) kind: FlawKind,
    /// The flaw shows only in a state with this many sales, so a trial may pass before the switch meets it.
    pub(super) from_sales: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FlawKind {
    Panics,
    DiffersInEachRun,
    DiffersOnEachNode,
}

/// Returns these euros in cents, as this build computes them for a state with so many sales.
pub(super) fn to_cents(euros: u64, build: Build, sales: usize) -> u64 {
    let cents = euros * 100;
    let Some(flaw) = observe(|seen| seen.features.migration_flaw) else { return cents };
    if build != Build::Cents || sales < flaw.from_sales {
        return cents;
    }
    match flaw.kind {
        FlawKind::Panics => std::panic::resume_unwind(Box::new("a planted panic")),
        FlawKind::DiffersInEachRun => observe(|seen| {
            seen.flawed_migrations += 1;
            cents + seen.flawed_migrations
        }),
        FlawKind::DiffersOnEachNode => cents + observe(|seen| seen.running_node().get()),
    }
}

impl Seen {
    /// A migration that is missing, repeated or flawed leaves another sum. `was_migrated`: whether a read had shown cents when this one began.
    pub(super) fn check_money(&mut self, node: NodeId, ledger: &Ledger, was_migrated: bool) {
        let in_cents = |sales: &[Sale]| sales.iter().map(|sale| sale.fee * 100).sum::<u64>();
        let expected = [in_cents(&ledger.sales), in_cents(&ledger.booked)];
        let shown = [ledger.takings_cents, ledger.booked_cents];
        self.require(shown == expected, "migration_runs_once", || format!("n{node} shows {shown:?} for {expected:?}"));
        self.require(ledger.is_migrated || !was_migrated, "migration_is_never_undone", || {
            format!("n{node} answers with an earlier build")
        });
        self.has_shown_cents |= ledger.is_migrated;
    }
}

impl Operator<'_> {
    /// Notes whether a build that counts in cents is in charge. No earlier build can follow it.
    pub(super) fn look_for_migration(&mut self) {
        if !self.features.migrates || self.is_migrated {
            return;
        }
        let mut in_charge =
            self.machines.ids().into_iter().flat_map(|node| self.builds(node)).filter_map(|its| its.in_charge);
        self.is_migrated = in_charge.any(|name| Build::MIGRATING.iter().any(|build| build.name() == name));
        self.world.situations_mut().release_migrated += u64::from(self.is_migrated);
    }

    /// Returns whether a rollout of [`Build::Cents`] would certainly meet its flaw.
    pub(super) fn would_meet_flaw(&self) -> bool {
        let Some(flaw) = self.features.migration_flaw else { return false };
        !self.is_migrated && observe(|seen| seen.shops[0].known_sales) >= flaw.from_sales
    }

    /// Most voters get the build with the flawed migration. The old build goes on, and then they get it again.
    pub(super) fn stall_at_flawed_migration(&mut self, old: Build) -> Result<(), Violation> {
        self.target = old;
        let nodes = self.machines.ids();
        let flawed = &nodes[..=nodes.len() / 2];
        for node in flawed {
            self.restart(*node, Launch::of(Build::Cents), Signal::Term);
            self.wait_for("canary_starts", |operator| operator.is_current(*node))?;
            self.wait_for_sale("old_build_serves")?;
        }
        self.wait_for("flawed_migration_fails_its_trial", |operator| {
            flawed.iter().any(|node| operator.has_failed_trial(*node))
        })?;
        (0..5).try_for_each(|_| self.wait_for_sale("old_build_serves"))?;
        self.world.situations_mut().release_migration_failed += 1;
        for node in flawed {
            let signal = self.any_signal();
            self.restart(*node, Launch::of(old), signal);
            self.wait_for("stalled_rollout_goes_back", |operator| operator.is_ready(*node))?;
        }
        self.wait_for_target("stalled_rollout_goes_back")
    }

    /// Accepts a replay that would run the commands of this build on a migrated state. The checks notice if one of them runs.
    pub(super) fn try_replay_after_migration(&mut self, build: Build) -> Result<(), Violation> {
        self.world.situations_mut().release_replay_was_refused += 1;
        self.restart_to_replay(&build.name());
        (0..30).try_for_each(|_| self.pause())?;
        self.restart_all(Signal::Term);
        self.wait_for("advice_leads_out", |operator| {
            operator.machines.ids().into_iter().all(|node| operator.is_current(node))
        })
    }
}
