//! Marks a database that a standby has filled from the snapshot of another build.
//!
//! **No state passes a build that has not loaded it.** A trial overwrites the database with what the new build makes of a snapshot. So the
//! records name that executable until it takes charge. Any other one loads the snapshot again, which the member has stored before the trial.
//!
//! A database without this mark was written by the build in charge. A standby takes it as it is, so that it passes without a copy.

use super::Sessions;

/// Stands for an executable that must not use the result of its own trial after a restart.
const NO_EXECUTABLE: u64 = 0;

impl Sessions {
    /// Returns whether this executable loads the state of these sessions as a trial, and notes that. `None` passes every switch.
    pub(crate) fn begin_trial(&mut self, executable: Option<u64>) -> bool {
        self.loaded_by = executable.filter(|own| self.charge.excludes(*own));
        self.loaded_by.is_some()
    }

    /// Lets the next start repeat the trial, because only the load shows which values it has dropped.
    pub(crate) fn repeat_trial_at_start(&mut self) {
        self.loaded_by = Some(NO_EXECUTABLE);
    }

    /// Returns whether this executable has to load the snapshot again.
    pub(crate) fn is_trial_of_other(&self, executable: Option<u64>) -> bool {
        self.loaded_by.is_some() && self.loaded_by != executable
    }
}
