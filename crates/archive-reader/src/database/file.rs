//! A written database, and its check.

use std::{
    fs::File,
    io::{self, ErrorKind, Read},
    path::{Path, PathBuf},
    pin::pin,
};

use archive::{manifest::Manifest, timeline::OtherUsers};
use snapshot::{Checked, Checker, build::Rebuilt};

use crate::check;
use crate::error::{Error, Result, blocking};

const CHUNK: usize = 256 << 10;

/// A database in the format of `etcdctl snapshot save`. Nothing may depend on its content until it is checked.
#[derive(Debug)]
#[non_exhaustive]
pub struct DatabaseFile {
    /// The file.
    pub path: PathBuf,
    /// Its size.
    pub size: u64,
    /// The number of leases that keys use but whose TTL is unknown.
    pub unknown_leases: u64,
    /// How its users differ from those at its revision.
    pub other_users: Option<OtherUsers>,
    /// The manifest and the CRC-32 of the written bytes, until the file is checked.
    unchecked: Option<(Box<Manifest>, u32)>,
}

impl DatabaseFile {
    pub(super) fn downloaded(path: PathBuf, manifest: &Manifest, written: u32) -> Self {
        let unchecked = Some((Box::new(manifest.clone()), written));
        Self { path, size: manifest.raw.size, unknown_leases: 0, other_users: None, unchecked }
    }

    pub(super) fn checked(self) -> Self {
        Self { unchecked: None, ..self }
    }

    pub(super) fn rebuilt(self, rebuilt: &Rebuilt, other_users: Option<OtherUsers>) -> Self {
        let (size, unknown_leases) = (rebuilt.checked.size, rebuilt.unknown_leases);
        Self { size, unknown_leases, other_users, ..self.checked() }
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
        leases.into_iter().chain(self.other_users.map(|other| other.to_string())).collect()
    }

    /// Reads the file back and compares it with the manifest, unless a rebuild has done so.
    pub async fn check(&self) -> Result<()> {
        let Some((manifest, written)) = self.unchecked.clone() else { return Ok(()) };
        let path = self.path.clone();
        blocking(move || {
            let found =
                read_back(&path, written)?.map_err(|error| check::damaged(&manifest, error))?;
            Ok(check::for_restore(&manifest, &found)?)
        })
        .await?
    }

    /// Checks the file while `other` runs, and stops `other` if the file is bad. If both fail, returns the error of the
    /// check, because it is the cause. After an error that `is_urgent`, such as a signal, the check is not awaited.
    pub async fn check_during<T, E: From<Error>>(
        &self,
        other: impl Future<Output = Result<T, E>>,
        is_urgent: impl Fn(&E) -> bool,
    ) -> Result<T, E> {
        both(self.check(), other, is_urgent).await
    }
}

async fn both<T, E: From<Error>>(
    checking: impl Future<Output = Result<()>>,
    other: impl Future<Output = Result<T, E>>,
    is_urgent: impl Fn(&E) -> bool,
) -> Result<T, E> {
    let (mut checking, mut other) = (pin!(checking), pin!(other));
    let ended = tokio::select! {
        checked = &mut checking => {
            checked?;
            return other.await;
        }
        ended = &mut other => ended,
    };
    if !ended.as_ref().is_err_and(is_urgent) {
        checking.await?;
    }
    ended
}

/// If the CRC-32 differs from that of the written bytes, the disk has damaged the file, and the backup may be good.
fn read_back(path: &Path, written: u32) -> Result<snapshot::Result<Checked>> {
    let reading = format!("reading {} back", path.display());
    let mut file = File::open(path).map_err(Error::disk(&reading))?;
    let (mut checker, mut chunk) = (Checker::new(), vec![0; CHUNK]);
    let (mut sum, mut problem) = (crc32fast::Hasher::new(), None);
    loop {
        let length = match file.read(&mut chunk) {
            Ok(0) => break,
            Ok(length) => length,
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(error) => return Err(Error::disk(reading)(error)),
        };
        let bytes = chunk.get(..length).unwrap_or_default();
        sum.update(bytes);
        if problem.is_none() {
            problem = checker.push(bytes).err();
        }
    }
    if sum.finalize() != written {
        let other = "the disk returned different bytes than were written; check this node's disk";
        return Err(Error::disk(reading)(io::Error::new(ErrorKind::InvalidData, other)));
    }
    Ok(problem.map_or_else(|| checker.finish(), Err))
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    async fn later<T>(value: T) -> T {
        for _ in 0..3 {
            tokio::task::yield_now().await;
        }
        value
    }

    async fn run(
        check: impl Future<Output = Result<()>>,
        other: impl Future<Output = Result<()>>,
    ) -> Result<(), String> {
        let is_urgent = |error: &Error| matches!(error, Error::Stalled(_));
        both(check, other, is_urgent).await.map_err(|error| error.to_string())
    }

    fn failed(what: &str) -> Result<()> {
        Err(Error::Stopped(what.to_owned()))
    }

    #[tokio::test]
    async fn a_bad_file_is_reported_rather_than_what_the_other_work_says_of_it() {
        assert_eq!(run(later(Ok(())), ready(Ok(()))).await, Ok(()));
        assert_eq!(run(ready(Ok(())), later(Ok(()))).await, Ok(()));
        for result in [
            run(later(failed("check")), ready(failed("other"))).await,
            run(later(failed("check")), ready(Ok(()))).await,
            run(ready(failed("check")), later(failed("other"))).await,
        ] {
            assert_eq!(result.unwrap_err(), "check");
        }
        assert_eq!(run(later(Ok(())), ready(failed("other"))).await.unwrap_err(), "other");
    }

    #[tokio::test]
    async fn a_disk_that_stands_still_is_not_waited_for() {
        let stalled = run(pending(), later(Err(Error::Stalled(1)))).await;
        assert!(stalled.unwrap_err().starts_with("no write to the disk"));
    }

    #[test]
    fn bytes_that_a_disk_changed_say_nothing_about_the_backup() {
        let folder = tempfile::tempdir().unwrap();
        let (file, bytes) = (folder.path().join("snapshot.db"), vec![7; 100_000]);
        std::fs::write(&file, &bytes).unwrap();
        let written = crc32fast::hash(&bytes);
        assert!(matches!(read_back(&file, written), Ok(Err(_))));
        assert!(matches!(read_back(&file, written ^ 1), Err(Error::Disk { .. })));
    }
}
