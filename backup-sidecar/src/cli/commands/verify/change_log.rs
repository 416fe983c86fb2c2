//! `verify --change-log`: rebuilds a backup from the one before it and the change log, and compares the two row by row.
//!
//! Only this check detects that a watch has lost the last change of a key within a revision.

use std::fs::File;

use anyhow::bail;
use archive::{
    catalogue::Listed,
    layout::BackupId,
    timeline::{self, Moment},
};
use snapshot::{Database, build::Options};
use tokio::task::spawn_blocking;

use crate::cli::commands::moment::Found;
use crate::cli::commands::{database, opened::OpenStore};

/// Returns the earlier backup from which the log rebuilds the same rows, or `None` if no log connects the two backups.
/// `all` is sorted newest first.
pub(super) async fn compare(
    opened: &OpenStore,
    all: &[Listed],
    listed: &Listed,
    is_quiet: bool,
) -> anyhow::Result<Option<BackupId>> {
    let revision = listed.id.revision();
    let is_before = |one: &&Listed| {
        one.archive == listed.archive && one.id.revision() < revision && one.flaw(None).is_none()
    };
    let Some(before) = all.iter().find(is_before) else { return Ok(None) };
    let moment = Moment::Revision(revision);
    let mut timeline =
        timeline::read(&opened.store, vec![listed.clone(), before.clone()], moment).await?;
    let compacted = match &timeline.snapshots[..] {
        [own, other] if own.etcd_cluster == other.etcd_cluster => {
            own.compact_revision.max(other.compact_revision)
        }
        _ => return Ok(None),
    };
    timeline.snapshots.retain(|snapshot| snapshot.id == before.id);
    let Ok(choice) = timeline.choose(moment) else { return Ok(None) };
    let open = async |listed: &Listed, pieces, joint| {
        let folder = database::temporary_folder()?;
        let (found, path) = (
            Found { listed: listed.clone(), pieces, joint, revision },
            folder.path().join("kv.db"),
        );
        let options = Options { keep_revisions: true };
        let written = database::write_rows(opened, &found, &path, options, is_quiet).await?;
        anyhow::Ok(Database::open(File::open(path)?, written.size)?)
    };
    let (rebuilt, taken) =
        (open(before, choice.pieces, choice.joint).await?, open(listed, Vec::new(), None).await?);
    if let Some(differs) = spawn_blocking(move || taken.difference(&rebuilt, compacted)).await?? {
        let id = before.id;
        bail!(database::BadLog(format!(
            "backup {id} and the change log lead to other rows, first at revision {differs}"
        )));
    }
    Ok(Some(before.id))
}
