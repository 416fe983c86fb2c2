//! Raises the revision in the file, for tools that restore it as it is.

use std::fs::File;

use archive_reader::{DatabaseFile, EarlierRestores, Jump, RestorePlan};

use crate::error::Usage;
use crate::reading::moment::blocking;
use crate::reading::opened::Opened;

/// The revision at which etcd will continue. `None` if it stays.
pub(super) async fn revision(
    jump: Jump,
    opened: &Opened,
    plan: &mut RestorePlan,
    is_strict: bool,
) -> anyhow::Result<Option<u64>> {
    // The next `fetch` may be for another member of the same cluster, so it must give the same revision.
    let by = opened.reader.jump_distance(plan, jump, EarlierRestores::Ignored, is_strict).await?;
    let revision = plan.revision.checked_add(by).filter(|sum| i64::try_from(*sum).is_ok());
    let revision = revision.ok_or_else(|| {
        Usage(format!(
            "revision {} plus {by} exceeds etcd's highest revision; pass a smaller value",
            plan.revision
        ))
    })?;
    Ok((by > 0).then_some(revision))
}

/// Makes etcd continue at `revision`.
pub(super) async fn apply(written: &mut DatabaseFile, revision: u64) -> anyhow::Result<()> {
    let file = File::options().read(true).write(true).open(&written.path)?;
    let checked = blocking(move || Ok(snapshot::build::bump_revision(&file, revision)?)).await?;
    written.size = checked.size;
    Ok(())
}
