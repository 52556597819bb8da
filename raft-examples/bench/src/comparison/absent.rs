//! Replaces the cluster of openraft in a build without that crate.

use super::super::load::LoadResult;
use super::super::options::ComparedSystem;
use super::super::options::RaftBench;
use super::{BenchError, Placement};

/// Returns the error that this build does not contain openraft.
pub(super) fn require_built_in() -> Result<(), BenchError> {
    Err(BenchError::PeerNotBuilt { peer: ComparedSystem::Openraft.name() })
}

pub(super) async fn run(_: &RaftBench, _: usize, _: Placement) -> Result<LoadResult, BenchError> {
    Err(BenchError::PeerNotBuilt { peer: ComparedSystem::Openraft.name() })
}
