//! Reconstructs a lost `run.json` ([`RunInfo`]), so that its run can still be restored.
//!
//! `run.json` names the run's etcd cluster and the earlier run that it continues. The header of every piece repeats the
//! cluster ID, and has the [`Position`] before its first change.

use super::source::{self, Source};
use crate::{
    base::retry::retry,
    error::{Error, Result},
    formats::{
        cluster::EtcdId,
        layout::{ArchivePath, OUTSIDE_KUBERNETES},
        log::{PieceReader, Place, Position, Run, RunInfo, Step},
    },
};

/// Fills in `info` for each run that lacks it, unless the run's first piece cannot be read either. `runs` must be
/// sorted oldest first, and `uid` is the cluster UID under which they are stored.
pub(crate) async fn missing_infos(source: &dyn Source, uid: &str, runs: &mut [Run]) -> Result<()> {
    for index in 0..runs.len() {
        let Some((earlier, [run, ..])) = runs.split_at_mut_checked(index) else { continue };
        if run.info.is_none() {
            run.info = infer_info(source, uid, run, earlier).await?;
        }
    }
    Ok(())
}

/// Derives the info of `run` from its first piece and the `earlier` runs. `None` without a readable first piece.
async fn infer_info(
    source: &dyn Source,
    uid: &str,
    run: &Run,
    earlier: &[Run],
) -> Result<Option<RunInfo>> {
    let Some(first) = run.pieces.first() else { return Ok(None) };
    let step = Step { piece: first.name, run: run.id };
    let bytes = match retry(|| source::whole(source, &step)).await {
        Err(Error::NotFound(_) | Error::Damaged { .. }) => return Ok(None),
        Err(error) if error.is_inaccessible() => return Ok(None),
        bytes => bytes?,
    };
    let Ok(piece) = PieceReader::open(run.id, step.piece, &bytes[..]) else { return Ok(None) };
    let cluster = EtcdId(piece.etcd_cluster());
    let start = piece.position();
    // Readers compare only the etcd cluster ID, so the namespace and the name are placeholders.
    let archive = ArchivePath::new(OUTSIDE_KUBERNETES, "unknown", uid)?;
    let mut info = RunInfo::new(run.id, &archive, cluster);
    info.after = Some(start.revision);
    // A run that continues no other starts its hash from its own ID. With any other hash, assume that it continues the
    // last earlier run of this etcd that was at the same revision. A piece starts out at revision `first - 1`.
    if start != Position::begin(run.id, start.revision) {
        // A wrong guess cannot give wrong data: the hashes are compared when the pieces are read.
        let reaches_start = |before: &&Run| {
            before.info.as_ref().is_some_and(|info| info.cluster.etcd_cluster_id == cluster)
                && before.pieces.iter().any(|listed| {
                    (listed.name.first.saturating_sub(1)..=listed.name.last)
                        .contains(&start.revision)
                })
        };
        info.continues =
            earlier.iter().rfind(reaches_start).map(|before| Place::new(before.id, &start));
    }
    Ok(Some(info))
}
