//! Checks the data directory before a restore, and marks it after the restore.
//!
//! The marker is a file in `member/`; in the directory above etcd would warn about the unknown file. It is written
//! before the directory gets its final name, so a directory with the marker is complete.

use std::{
    collections::BTreeSet,
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use api::init_protocol::restore_report::RestoreReport;
use archive_reader::Code;
use serde::{Deserialize, Deserializer, Serialize};

use crate::problem::RestoreError;

#[derive(Debug)]
pub(crate) enum State {
    /// The directory does not exist, or is empty.
    Free,
    /// A restore with the same ID and flags has created it.
    Restored(Box<Marker>),
}

/// Tells one restore from another.
#[derive(Debug)]
pub(crate) struct RestoreId {
    pub id: String,
    /// Further flags that must be the same. `None` if the user has chosen the ID.
    pub flags: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Marker {
    restore_id: String,
    /// Earlier releases did not record them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    flags: Option<String>,
    pub report: RestoreReport,
    #[serde(default)]
    pub remarks: Vec<String>,
    #[serde(default, skip_serializing_if = "AlarmRemarks::is_empty")]
    pub alarm_remarks: AlarmRemarks,
    #[serde(default, deserialize_with = "known_codes", skip_serializing_if = "Option::is_none")]
    pub warning_codes: Option<BTreeSet<Code>>,
}

/// A code of a later release must not make the marker invalid.
fn known_codes<'de, D: Deserializer<'de>>(from: D) -> Result<Option<BTreeSet<Code>>, D::Error> {
    Ok(serde_json::from_value(serde_json::Value::deserialize(from)?).ok())
}

/// The position of the remark about each alarm, such as `NOSPACE`. The operator replaces those remarks.
pub(crate) type AlarmRemarks = std::collections::BTreeMap<String, usize>;

fn marker(data_dir: &Path) -> PathBuf {
    data_dir.join("member").join("etcd-restore.json")
}

/// Fails unless the directory is missing, is empty, or has the marker of this restore. Also fails for a mount point.
pub(crate) fn check(data_dir: &Path, restore: &RestoreId) -> Result<State, RestoreError> {
    let shown = data_dir.display();
    let mut entries = match fs::read_dir(data_dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(State::Free),
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => {
            return Err(RestoreError::DataDirNotEmpty(format!(
                "{shown} is a file; specify a directory to create"
            )));
        }
        Err(error) => return Err(RestoreError::disk(format!("reading {shown}"))(error)),
    };
    refuse_mount_point(data_dir)?;
    let Some(first) = entries.next() else { return Ok(State::Free) };
    let first = first.map_err(RestoreError::disk(format!("reading {shown}")))?;
    match read_marker(data_dir)? {
        Some(marker) if marker.restore_id == restore.id => {
            // The default of 0.1.2 was this number.
            let plain =
                |flags: &str| flags.replace("--bump-revision=1000000000", "--bump-revision=auto");
            let differs =
                |then: &String| restore.flags.as_ref().is_some_and(|now| plain(now) != plain(then));
            match marker.flags.clone().filter(differs) {
                None => Ok(State::Restored(Box::new(marker))),
                Some(then) => Err(RestoreError::DataDirNotEmpty(format!(
                    "{shown} was restored with other flags ({then}) and is left as it is; move it away, or choose \
                     another directory"
                ))),
            }
        }
        Some(marker) => Err(RestoreError::DataDirNotEmpty(format!(
            "{shown} was created by another restore ({}) and is left as it is; move it away, or choose another \
             directory",
            marker.restore_id
        ))),
        None => Err(RestoreError::DataDirNotEmpty(format!(
            "{shown} is not empty (it holds {}) and is left as it is: a restore never overwrites data. Move it away, \
             or choose another directory",
            first.file_name().display()
        ))),
    }
}

/// The restored directory is renamed to this path, and a rename cannot replace the root of a file system.
fn refuse_mount_point(data_dir: &Path) -> Result<(), RestoreError> {
    let device = |path: &Path| fs::metadata(path).map(|metadata| metadata.dev());
    let compare = || Ok(device(data_dir)? != device(data_dir.parent().unwrap_or(data_dir))?);
    let is_mount_point: io::Result<bool> = compare();
    let shown = data_dir.display();
    if is_mount_point.map_err(RestoreError::disk(format!("reading {shown}")))? {
        return Err(RestoreError::DataDirNotEmpty(format!(
            "{shown} is a mount point; choose a directory inside it, such as {shown}/data"
        )));
    }
    Ok(())
}

fn read_marker(data_dir: &Path) -> Result<Option<Marker>, RestoreError> {
    let path = marker(data_dir);
    match fs::read(&path) {
        // An invalid marker counts as absent.
        Ok(bytes) => Ok(serde_json::from_slice(&bytes).ok()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(RestoreError::disk(format!("reading {}", path.display()))(error)),
    }
}

/// Writes the marker into a directory before it gets its final name.
pub(crate) fn mark(
    data: &Path,
    restore: &RestoreId,
    report: &RestoreReport,
    remarks: &[String],
    alarm_remarks: &AlarmRemarks,
    warning_codes: Option<BTreeSet<Code>>,
) -> Result<(), RestoreError> {
    let marker_of = Marker {
        restore_id: restore.id.clone(),
        flags: restore.flags.clone(),
        report: report.clone(),
        remarks: remarks.to_vec(),
        alarm_remarks: alarm_remarks.clone(),
        warning_codes,
    };
    let bytes =
        serde_json::to_vec(&marker_of).map_err(|error| RestoreError::Other(error.into()))?;
    fs::write(marker(data), bytes).map_err(RestoreError::disk("writing the marker"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(id: &str, flags: Option<&str>) -> RestoreId {
        RestoreId { id: id.to_owned(), flags: flags.map(str::to_owned) }
    }

    #[test]
    fn a_marker_is_read_with_known_unknown_and_no_warning_codes() {
        let mut marker = serde_json::json!({"restoreId": "a", "report": RestoreReport::default()});
        assert_eq!(Marker::deserialize(&marker).unwrap().warning_codes, None);
        for (code, expected) in [("Alarm", Some([Code::Alarm].into())), ("Future", None)] {
            marker["warningCodes"] = [code].into();
            assert_eq!(Marker::deserialize(&marker).unwrap().warning_codes, expected);
        }
    }

    #[test]
    fn other_flags_are_another_restore_if_the_marker_has_any() {
        let data = tempfile::tempdir().unwrap();
        fs::create_dir(data.path().join("member")).unwrap();
        for (then, is_accepted) in
            [(None, true), (Some("--name=b"), true), (Some("--name=a"), false)]
        {
            mark(
                data.path(),
                &id("plum", then),
                &RestoreReport::default(),
                &[],
                &AlarmRemarks::new(),
                None,
            )
            .unwrap();
            assert_eq!(check(data.path(), &id("plum", Some("--name=b"))).is_ok(), is_accepted);
        }
    }

    #[test]
    fn only_a_free_directory_and_the_own_one_are_accepted() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        assert!(matches!(check(&data, &id("plum", None)).unwrap(), State::Free));
        fs::create_dir_all(data.join("member")).unwrap();
        let error = check(&data, &id("plum", None)).unwrap_err().to_string();
        assert!(error.contains("is not empty (it holds member)"), "{error}");
        mark(&data, &id("plum", None), &RestoreReport::default(), &[], &AlarmRemarks::new(), None)
            .unwrap();
        assert!(matches!(check(&data, &id("plum", None)).unwrap(), State::Restored(..)));
        let error = check(&data, &id("fig", None)).unwrap_err().to_string();
        assert!(error.contains("another restore (plum)"), "{error}");
    }

    #[test]
    fn a_file_and_a_mount_point_are_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        assert!(
            check(file.path(), &id("plum", None)).unwrap_err().to_string().contains("is a file")
        );
        let error = check(Path::new("/proc"), &id("plum", None)).unwrap_err().to_string();
        assert!(error.contains("choose a directory inside it, such as /proc/data"), "{error}");
    }
}
