//! Checks that a directory with the marker of this restore still is what the command asks for. Reads no store, because
//! a restored pod does this at each restart.

use std::{fs::File, io, path::Path};

use archive_reader::{FileOptions, FileSource};
use snapshot::Database;

use super::config::{Config, From};
use crate::output;
use crate::{
    data_dir::{marker::Marker, wal::has_wal},
    problem::RestoreError,
};

/// The Raft term of a restored database. etcd raises it when it elects its first leader.
const RESTORED_TERM: u64 = 1;
const AFRESH: &str = "to restore afresh, stop etcd, move the directory away and run this again";

/// Warns that nothing is restored, and returns remarks about what has happened to the directory since.
pub(super) async fn check(config: &Config, marker: &Marker) -> Result<Vec<String>, RestoreError> {
    // An ID that the user has chosen stands for all flags.
    if config.restore_id.flags.is_some() {
        check_source(config, marker).await?;
        check_exactness(config, marker)?;
    }
    let is_used = was_used(&config.data_dir)?;
    let mut remarks = Vec::new();
    if !is_of_operator(config) {
        output::warn(nothing_restored(config));
        if is_used {
            remarks.push(format!(
                "etcd has used the directory since, and nothing was restored now; {AFRESH}"
            ));
        }
    }
    if !has_wal(&config.data_dir).map_err(RestoreError::Other)? {
        remarks.push(
            "member/wal has no log any more; unless you have moved it to etcd's --wal-dir, move the directory away and \
             run this again"
                .to_owned(),
        );
    }
    Ok(remarks)
}

/// A member's pod runs its restore again at each restart. That is routine, and the operator would repeat a remark in
/// its Events.
fn is_of_operator(config: &Config) -> bool {
    config.restore_id.flags.is_none() && matches!(config.from, From::Sidecar { .. })
}

fn nothing_restored(config: &Config) -> String {
    let unread = match config.from {
        From::File(_) => "",
        _ => ", and the store was not checked for newer data",
    };
    format!(
        "nothing was restored now: {} is from an earlier run{unread}; {AFRESH}",
        config.data_dir.display()
    )
}

/// The ID has only the name of a pipe, and the path and time of a file.
async fn check_source(config: &Config, marker: &Marker) -> Result<(), RestoreError> {
    let refuse = |problem: &str| Err(left_alone(&config.data_dir, problem));
    if let Some(wanted) = config.manifest_digest
        && marker.report.manifest_digest != Some(wanted.to_string())
    {
        return refuse("was restored from a backup with another manifest digest");
    }
    let From::File(path) = &config.from else { return Ok(()) };
    // `check_exactness` refuses an inexact result.
    let options = FileOptions::new(config.key_file.as_deref(), true);
    match FileSource::open(path, options).await {
        Ok(file) if marker.report.cluster_uid.as_deref() == Some(file.uid()) => Ok(()),
        Ok(_) => refuse("was restored from another snapshot"),
        Err(error) => refuse(&format!("cannot be compared with the snapshot ({error})")),
    }
}

/// `--allow-inexact` is not part of the ID.
fn check_exactness(config: &Config, marker: &Marker) -> Result<(), RestoreError> {
    let Some(why) = &marker.report.log_refused else { return Ok(()) };
    if config.target.or_earlier {
        return Ok(());
    }
    Err(RestoreError::RestoredInexactly { data_dir: config.data_dir.clone(), why: why.clone() })
}

/// Fails if the database is gone, or if etcd could not open it.
fn was_used(data_dir: &Path) -> Result<bool, RestoreError> {
    let path = data_dir.join("member").join("snap").join("db");
    let reading = || RestoreError::disk(format!("reading {}", path.display()));
    let file = match File::open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(left_alone(data_dir, "was restored, but has lost member/snap/db"));
        }
        opened => opened.map_err(reading())?,
    };
    let size = file.metadata().map_err(reading())?.len();
    match Database::open(&file, size) {
        // A running etcd may change the pages while they are read.
        Ok(database) => Ok(!database.raft_term().is_ok_and(|term| term <= RESTORED_TERM)),
        Err(snapshot::Error::Read { source, .. }) => Err(reading()(source)),
        Err(error) => Err(left_alone(
            data_dir,
            &format!("was restored, but member/snap/db is damaged ({error})"),
        )),
    }
}

fn left_alone(data_dir: &Path, problem: &str) -> RestoreError {
    RestoreError::DataDirNotEmpty(format!(
        "{} {problem}, and is left as it is; move it away, or choose another directory",
        data_dir.display()
    ))
}
