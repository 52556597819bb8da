//! A state of any type. The guard experiments on a copy, because `load` would reset the fields that serde skips in the member's own.

use std::io::{self, Read, Write};

use crate::encoding::StateHash;
use crate::state_machine::api::backlog::Backlog;
use crate::state_machine::api::digest::Digest;
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::api::panics::catch_panic;
use crate::state_machine::api::query_context::QueryContext;
use crate::state_machine::api::schema::OwnSchema;
use crate::state_machine::api::variants::ProbeDecoder;

/// A panic in the user's code makes these functions fail.
pub(crate) trait AnyState: Send {
    /// See [`Snapshot::fork`](crate::Snapshot::fork).
    fn copy(&self) -> Option<Box<dyn AnyState>>;
    fn schema(&self) -> OwnSchema;
    /// Neither this function nor the next one knows the prefix of a schema.
    fn write_state(&self, out: &mut dyn Write) -> io::Result<()>;
    fn read_state(&mut self, input: &mut dyn Read) -> io::Result<()>;
    /// Returns the digest that the members compare.
    fn compared_digest(&self) -> Digest;
    /// Returns the digest of all that serde saves, which a digest of the program may not cover.
    fn digest_of_all(&self) -> Digest;
    fn report_backlog(&self, backlog: &mut Backlog);
    fn probe_decoder(&self) -> ProbeDecoder;
}

impl<S: StateMachine> AnyState for S {
    fn copy(&self) -> Option<Box<dyn AnyState>> {
        let Ok(Some(copy)) = catch_panic(|| self.fork()) else { return None };
        Some(Box::new(copy))
    }

    fn schema(&self) -> OwnSchema {
        OwnSchema::of::<S>()
    }

    fn write_state(&self, out: &mut dyn Write) -> io::Result<()> {
        catch_panic(|| S::save(self.freeze(), out))?
    }

    fn read_state(&mut self, input: &mut dyn Read) -> io::Result<()> {
        catch_panic(|| self.load(input))?
    }

    fn compared_digest(&self) -> Digest {
        Digest::of_machine(self)
    }

    fn report_backlog(&self, backlog: &mut Backlog) {
        // A report that panics has still named the outboxes before the panic.
        drop(catch_panic(|| (const { S::HOOKS.report_backlog })(self, &QueryContext::default(), backlog)));
    }

    fn probe_decoder(&self) -> ProbeDecoder {
        ProbeDecoder::of((const { S::HOOKS.command_decoder })(self))
    }

    fn digest_of_all(&self) -> Digest {
        match catch_panic(|| self.digest_by_serde()) {
            Ok(Some(digest)) => digest,
            Ok(None) | Err(_) => self.compared_digest(),
        }
    }
}

/// Returns whether the `compared` hash of a state covers all its fields. Otherwise it cannot show that none is lost.
pub(super) fn covers_all(state: &dyn AnyState, compared: &StateHash) -> bool {
    let Ok(all) = state.digest_of_all().compute(&|| true) else { return false };
    all.whole == compared.whole
}
