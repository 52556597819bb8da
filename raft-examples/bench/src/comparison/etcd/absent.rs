//! Replaces the cluster of etcd in a build without a client for it.

use super::super::super::options::{ComparedSystem, RaftBench};
use super::super::super::result_row::Row;
use super::BenchError;

/// Returns the error that this build does not support etcd.
pub(crate) fn require_available(_: &RaftBench) -> Result<(), BenchError> {
    Err(BenchError::PeerNotBuilt { peer: ComparedSystem::Etcd.name() })
}

pub(crate) async fn measure_at(_: &RaftBench, _: usize, _: usize, _: &[usize]) -> Result<Row, BenchError> {
    Err(BenchError::PeerNotBuilt { peer: ComparedSystem::Etcd.name() })
}
