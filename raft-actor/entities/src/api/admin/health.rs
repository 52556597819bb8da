//! Tells the operator how the cluster and this host are.

use futures_util::future::join;
use raft_actor::internal::ErrorCode;

use super::EntityAdmin;
use crate::host::health::own::check_disk;
use crate::host::health::readiness::{evaluate, not_ready};
use crate::host::health::survey::{Findings, PATIENCE};
use crate::host::health::view::ClusterView;
use crate::protocol::{AdminError, EntityError, NotReady};

impl EntityAdmin {
    /// Asks all hosts, and compares their reports with the directory's plan. It needs no leader, and wakes no shard. A host that is
    /// silent delays it by up to three election timeouts. A shard that no host reports is unavailable.
    ///
    /// # Errors
    /// If this host has stopped, or is too busy to answer itself.
    pub async fn view(&self) -> Result<ClusterView, AdminError> {
        Ok(self.survey().await?.judge(&self.router))
    }

    pub(crate) async fn survey(&self) -> Result<Findings, AdminError> {
        self.survey_with(false).await
    }

    /// With `checks_disks`, each host's disk has to confirm a write first.
    pub(crate) async fn survey_with(&self, checks_disks: bool) -> Result<Findings, AdminError> {
        let router = &*self.router;
        let findings =
            Findings::of_cluster(router, self.timeout.min(router.election_timeout() * PATIENCE), checks_disks).await;
        match findings.report(router.node) {
            Some(_) => Ok(findings),
            None if router.has_stopped() => Err(EntityError::HostStopped { maybe_applied: false }.into()),
            None => Err(AdminError::HostIsSilent { host: router.node }),
        }
    }

    /// Checks whether clients should use this host, for the readiness probe of a load balancer. Whether another host may stop is a
    /// separate [question](Self::can_stop).
    ///
    /// It asks the other hosts only if this one has a symptom. If they take longer than the timeout, it repeats the last verdict.
    ///
    /// # Errors
    /// If this host is stopping, has a fault that not all hosts have, or has not held its share of the shards since its start.
    pub async fn check_ready(&self) -> Result<(), NotReady> {
        if self.directory().is_stopping() {
            return not_ready(ErrorCode::ShuttingDown, "it stops when its workers have finished their jobs");
        }
        let router = &*self.router;
        let did_hang = self.router.health.lock().disk_hangs;
        let verdict = router.within(self.timeout, evaluate(self.host(), router));
        match join(verdict, check_disk(router, self.timeout)).await {
            // The next verdict will show whether the other disks hang as well.
            (_, Err(reason)) if !did_hang => not_ready(ErrorCode::Disk, &reason),
            (verdict, disk) => match verdict.or_else(|| router.health.lock().verdict.clone()) {
                Some(Err(fault)) if fault.error == ErrorCode::Disk.name() && disk.is_ok() => Ok(()),
                Some(verdict) => verdict,
                None => not_ready(ErrorCode::Rebuilding, "it has just started"),
            },
        }
    }
}
