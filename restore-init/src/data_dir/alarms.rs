//! Removes outdated alarms from the restored database.
//!
//! A backup contains the alarms of the old cluster, and etcd refuses writes as long as there is one. No etcd uses
//! the restored database yet, so alarms are removed from the file itself. Then the first etcd that starts accepts
//! writes.

use std::{fs::File, io, os::unix::fs::FileExt, path::Path};

use archive::formats::manifest::Manifest;
use snapshot::{Alarm, AlarmKind, Database, Patch};

use crate::problem::RestoreError;

/// The default of etcd (server/storage/quota.go, `DefaultQuotaBytes`).
const DEFAULT_QUOTA: u64 = 2 << 30;
/// A database up to this percentage of its quota has enough space. The operator uses the same number.
const MAX_FILL_PERCENT: u64 = 90;

/// The database size at which the restored etcd refuses writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Quota(u64);

impl Quota {
    /// The value of `--quota-backend-bytes`: 0 is the default, and a negative number means no quota.
    pub(crate) fn of(bytes: i64) -> Self {
        Self(if bytes == 0 { DEFAULT_QUOTA } else { u64::try_from(bytes).unwrap_or(u64::MAX) })
    }

    /// The largest database that has enough space.
    pub(crate) fn max_size(self) -> u64 {
        u64::try_from(u128::from(self.0) * u128::from(MAX_FILL_PERCENT) / 100).unwrap_or(u64::MAX)
    }

    fn has_room_for(self, size: u64) -> bool {
        size <= self.max_size()
    }
}

/// What has become of the alarms.
pub(crate) struct Alarms {
    pub any_removed: bool,
    /// For users, by the name of each kind of alarm.
    pub remarks: Vec<(&'static str, String)>,
}

/// Removes the outdated alarms from the database.
pub(crate) fn remove_outdated(
    database_path: &Path,
    quota: Quota,
    backup: &Manifest,
) -> Result<Alarms, RestoreError> {
    let doing = format!("looking for alarms in {}", database_path.display());
    let file = File::options()
        .read(true)
        .write(true)
        .open(database_path)
        .map_err(RestoreError::disk(&doing))?;
    let length = file.metadata().map_err(RestoreError::disk(&doing))?.len();
    let read = || {
        let database = Database::open(&file, length)?;
        let (size, alarms) = (database.size(), database.alarms()?);
        let is_outdated = |alarm: &Alarm| is_outdated(alarm, quota.has_room_for(size), backup);
        Ok::<_, snapshot::Error>((size, database.without_alarms(is_outdated)?, alarms))
    };
    let (size, patch, alarms) = read().map_err(|error| {
        RestoreError::disk(&doing)(io::Error::new(io::ErrorKind::InvalidData, error))
    })?;
    let any_removed = patch.is_some();
    if let Some(Patch { offset, bytes }) = patch {
        file.write_all_at(&bytes, offset).map_err(RestoreError::disk("removing alarms"))?;
    }
    Ok(Alarms { any_removed, remarks: remarks(&alarms, size, quota, backup) })
}

/// A CORRUPT alarm is outdated if it is for another member than the one that was backed up: all members of the new
/// cluster begin with this copy.
fn is_outdated(alarm: &Alarm, has_room: bool, backup: &Manifest) -> bool {
    match alarm.kind {
        AlarmKind::NoSpace => has_room,
        AlarmKind::Corrupt => !alarm.doubts_any_of(possible_sources(backup)),
        AlarmKind::Other => false,
    }
}

/// The members that the data may be from. A snapshot file does not say which one it is.
fn possible_sources(backup: &Manifest) -> Vec<u64> {
    match backup.source.member_id.0 {
        0 => members(backup).collect(),
        known => vec![known],
    }
}

fn members(backup: &Manifest) -> impl Iterator<Item = u64> {
    backup.members.iter().map(|member| member.id.0)
}

fn remarks(
    alarms: &[Alarm],
    size: u64,
    quota: Quota,
    backup: &Manifest,
) -> Vec<(&'static str, String)> {
    let megabytes = |bytes: u64| bytes.div_ceil(1_000_000);
    let (size_mb, quota_mb) = (megabytes(size), megabytes(quota.0));
    let has_room = quota.has_room_for(size);
    let has = |kind| alarms.iter().any(|alarm| alarm.kind == kind);
    let mut remarks = Vec::new();
    if has(AlarmKind::NoSpace) && has_room {
        remarks.push(("NOSPACE", format!(
            "the source etcd was full (alarm NOSPACE); the alarm was cleared, because its database of {size_mb} MB \
             fits into a quota of {quota_mb} MB"
        )));
    } else if has(AlarmKind::NoSpace) {
        remarks.push(("NOSPACE", format!(
            "the source etcd was full (alarm NOSPACE), and its database of {size_mb} MB does not fit into a quota of \
             {quota_mb} MB, so it refuses writes: start it with a larger --quota-backend-bytes, or free unused space \
             with `etcdctl defrag`; then run `etcdctl alarm disarm`"
        )));
    }
    if alarms.iter().any(|alarm| alarm.doubts_any_of(possible_sources(backup))) {
        remarks.push((
            "CORRUPT",
            "the members of the source etcd had different data (alarm CORRUPT), and this copy may be the wrong one, \
             so it refuses writes: check the data, then run `etcdctl alarm disarm`"
                .to_owned(),
        ));
    } else if alarms.iter().any(|alarm| alarm.doubts_any_of(members(backup))) {
        remarks.push((
            "CORRUPT",
            "a member of the source etcd had different data (alarm CORRUPT); the alarm was cleared, because this copy \
             is from another member"
                .to_owned(),
        ));
    }
    remarks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quota_is_as_etcd_reads_its_flag() {
        assert_eq!([0, 7, -1].map(Quota::of), [Quota(2 << 30), Quota(7), Quota(u64::MAX)]);
        let has_room = [90, 91].map(|size| Quota::of(100).has_room_for(size));
        assert_eq!(has_room, [true, false]);
    }
}
