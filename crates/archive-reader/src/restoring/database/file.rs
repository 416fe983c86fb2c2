//! A written database.

use std::{path::PathBuf, time::Duration};

use archive::restoring::users::OtherUsers;

use crate::base::error::{Error, Result};
use crate::planning::restore_plan::RestorePlan;
use crate::planning::warning::Code;

/// A checked database in the format of `etcdctl snapshot save`; but see
/// [`Destination::append_up_to`](crate::Destination::append_up_to).
#[derive(Debug)]
pub struct DatabaseFile {
    /// The file.
    pub path: PathBuf,
    /// Its size.
    pub size: u64,
    /// The number of leases that keys use but whose TTL is unknown.
    pub unknown_leases: u64,
    /// Only with [`Leased::Check`](crate::Leased::Check).
    pub moved_locks: Option<MovedLocks>,
    /// The number of keys that [`Leased::Skip`](crate::Leased::Skip) has left out.
    pub skipped_leased: Option<usize>,
    /// How its users differ from those at its revision.
    pub other_users: Option<OtherUsers>,
    /// How long the work had to wait for the store.
    pub store_wait: Duration,
    /// How long it had to wait for the disk.
    pub disk_wait: Duration,
}

/// The locks and leader keys that had another holder after the restored revision, or may have had one.
#[derive(Clone, Debug)]
pub struct MovedLocks {
    /// A sentence that names them.
    pub text: String,
    /// Whether the store shows that one has changed hands.
    pub is_certain: bool,
}

impl MovedLocks {
    /// Refuses locks that are known to have changed hands if the user `must_choose`. Otherwise adds a warning.
    pub fn judge(&self, plan: &mut RestorePlan, must_choose: bool) -> Result<()> {
        if self.is_certain && must_choose {
            return Err(Error::Doubtful(format!(
                "{}; to leave out all keys with leases, pass --skip-leased. To restore them, pass --skip-leased=false",
                self.text
            )));
        }
        let advice =
            if must_choose { "; --skip-leased leaves out all keys with leases" } else { "" };
        plan.warn(Code::LeasedKeys, format!("{}{advice}", self.text));
        Ok(())
    }
}

impl DatabaseFile {
    pub(super) fn new(path: PathBuf, size: u64, store_wait: Duration, disk_wait: Duration) -> Self {
        Self {
            path,
            size,
            unknown_leases: 0,
            moved_locks: None,
            skipped_leased: None,
            other_users: None,
            store_wait,
            disk_wait,
        }
    }

    /// How the database differs from etcd at its revision.
    pub fn remarks(&self) -> Vec<String> {
        let leases = match self.unknown_leases {
            0 => None,
            1 => Some("1 lease".to_owned()),
            number => Some(format!("{number} leases")),
        };
        let leases = leases.map(|leases| {
            format!("the TTL of {leases} is unknown, so the keys expire an hour after etcd starts")
        });
        let skipped = self.skipped_leased.map(|keys| match keys {
            1 => "1 key with a lease was left out".to_owned(),
            _ => format!("{keys} keys with leases were left out"),
        });
        let users = self.other_users.map(|other| other.to_string());
        [leases, skipped, users].into_iter().flatten().collect()
    }
}
