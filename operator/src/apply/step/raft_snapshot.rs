//! Makes a member of etcd 3.6 write a Raft snapshot before it gets 3.7.
//!
//! At its start etcd replays the log from its last snapshot, and 3.7 panics on entries that 3.5 has written. A member
//! with few writes keeps those for months, and nothing shows whether it has any. etcd has no call that writes a
//! snapshot, so the operator adds entries until one is due. Listing the alarms adds an entry and changes no data.

use std::time::{Duration, Instant};

use etcd::MemberClient;
use futures::future::try_join_all;
use planner::version::Version;
use planner::{Image, Step};

use crate::apply::step::StepRunner;
use crate::error::Error;
use crate::status::outcome::StepOutcome;

/// How long one reconcile adds entries.
const TURN: Duration = Duration::from_secs(2);
/// Concurrent calls. etcd writes their entries with one fsync.
const AT_ONCE: u64 = 64;

impl StepRunner<'_> {
    /// Adds entries if this step must wait for a snapshot, and then returns the step's outcome.
    pub async fn wait_for_raft_snapshot(
        &mut self,
        step: &Step,
    ) -> Result<Option<StepOutcome>, Error> {
        let (Step::SetImage { number, image, .. }
        | Step::RecreatePod { number, image: Some(image) }) = step
        else {
            return Ok(None);
        };
        let Some((etcd, missing)) = self.entries_missing(*number, image) else { return Ok(None) };
        let failed = Error::etcd("triggering a Raft snapshot");
        add_entries(&etcd, missing).await.map_err(failed)?;
        Ok(Some(StepOutcome::NotYet("waiting for the Raft snapshot that 3.7 needs".into())))
    }

    /// None if no entry is missing, or if the member is down: its rollback must not wait.
    fn entries_missing(&mut self, number: u32, image: &Image) -> Option<(MemberClient, u64)> {
        let current = self.current;
        let answer = current.etcd.answers.get(&number)?;
        let (etcd, status) = (answer.client.as_ref()?, answer.status.as_ref().ok()?);
        let runs: Version = status.version.parse().ok()?;
        if (runs.minor, image.version.minor) != (6, 7) {
            return None;
        }
        let rollout = current.observed.record.rollout.as_ref().map(|rollout| rollout.began);
        let pod = current.pods.get(&number)?;
        let missing = self.raft_snapshots.entries_missing(rollout, pod, status);
        (missing > 0).then(|| (etcd.clone(), missing))
    }
}

/// Adds at least `count` entries, or as many as fit into a turn.
async fn add_entries(etcd: &MemberClient, count: u64) -> Result<(), etcd::Error> {
    let end = Instant::now() + TURN;
    let add = |_| async move {
        for _ in 0..count.div_ceil(AT_ONCE) {
            if Instant::now() >= end {
                break;
            }
            match etcd.alarms().await {
                // The entries themselves slow etcd down. An error would delay the next turn more each time.
                Err(etcd::Error::Timeout(_)) => break,
                listed => drop(listed?),
            }
        }
        Ok::<(), etcd::Error>(())
    };
    try_join_all((0..AT_ONCE).map(add)).await.map(drop)
}
