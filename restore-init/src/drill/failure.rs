//! Tells a failure of the backup from one of the drill. In doubt the drill is at fault, because a backup that is wrongly
//! marked can cost data.

use std::os::unix::process::ExitStatusExt;

use api::init_protocol::drill::Blame;

use crate::problem::RestoreError;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Failure {
    Usage(String),
    Undecided(String),
    Disproven(Blame, String),
}

impl Failure {
    /// For `map_err`: `doing` has failed for a reason that is not the backup's.
    pub(super) fn undecided<E: std::fmt::Display>(doing: &str) -> impl FnOnce(E) -> Self {
        move |error| Self::Undecided(format!("{doing}: {error}"))
    }

    /// etcd or etcdutl has exited. A kill is usually for memory.
    pub(super) fn of_exit(status: std::process::ExitStatus, message: String) -> Self {
        const OF_MACHINE: [&str; 12] = [
            "no space left",
            "quota exceeded",
            "read-only file system",
            "too many open files",
            "resource temporarily unavailable",
            "failed to create new OS thread",
            "cannot allocate memory",
            "out of memory",
            "address already in use",
            "permission denied",
            "input/output error",
            "flag provided but not defined",
        ];
        let is_killed = matches!(status.signal(), Some(2 | 9 | 15));
        if is_killed || OF_MACHINE.iter().any(|words| message.contains(words)) {
            return Self::Undecided(message);
        }
        Self::Disproven(Blame::Backup, message)
    }
}

impl From<RestoreError> for Failure {
    fn from(error: RestoreError) -> Self {
        let message = error.to_string();
        match error {
            RestoreError::Usage(_) => Self::Usage(message),
            _ if error.is_damage() => Self::Disproven(Blame::Bytes, message),
            RestoreError::RebuildFailed(why) | RestoreError::Inexact { why, .. } => {
                Self::Disproven(Blame::Log, why)
            }
            RestoreError::WithoutPasswords(_) => Self::Disproven(Blame::Log, message),
            RestoreError::Etcdutl { status, .. } => Self::of_exit(status, message),
            _ => Self::Undecided(message),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::ExitStatus;

    use super::*;

    #[test]
    fn only_an_exit_that_the_data_explains_disproves_a_backup() {
        let of = |status, words: &str| Failure::of_exit(ExitStatus::from_raw(status), words.into());
        assert!(matches!(of(2 << 8, "panic: freepages"), Failure::Disproven(Blame::Backup, _)));
        assert!(matches!(of(9, "starting"), Failure::Undecided(_)));
        for words in ["write: no space left on device", "open: too many open files"] {
            assert!(matches!(of(1 << 8, words), Failure::Undecided(_)));
        }
    }

    #[test]
    fn a_store_that_fails_or_a_missing_key_decides_nothing() {
        let key = "0123456789abcdef".parse().unwrap();
        for error in [
            archive::Error::Timeout("reading".into()).into(),
            archive::Error::key_missing("backup 7", key).into(),
            RestoreError::Vanished("pruned".into()),
            RestoreError::NoRoom { at: "/tmp".into(), needed: 2, free: 1 },
        ] {
            assert!(matches!(Failure::from(error), Failure::Undecided(_)));
        }
    }
}
