//! The user's cache folder. Each entry is named after its inputs, so an existing entry is never stale.
//!
//! An entry is built under a draft name and renamed when complete. A killed run leaves only a draft, which the next run
//! removes. Whoever asks for an entry that is being built waits for it, in the same process or in another checkout.

use std::future::Future;
use std::path::{Path, PathBuf};
use std::time::Duration;

use sha2::{Digest, Sha256};

use super::error::Error;
use super::{files, lock};

/// How long to wait for someone else who builds the same entry. Kubernetes takes the longest.
const OTHER_BUILD_LIMIT: Duration = Duration::from_hours(1);

/// `$XDG_CACHE_HOME/etcd-operator`, or the same below `~/.cache`.
pub fn folder() -> Result<PathBuf, Error> {
    let absolute =
        |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    absolute("XDG_CACHE_HOME")
        .or_else(|| absolute("HOME").map(|home| home.join(".cache")))
        .map(|cache| cache.join("etcd-operator"))
        .ok_or_else(|| Error::Content {
            path: PathBuf::from("$HOME"),
            problem: "is not set; set it, or XDG_CACHE_HOME, to an absolute path".to_owned(),
        })
}

/// The SHA-256 of `parts` in order, as hexadecimal digits.
pub fn fingerprint<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> String {
    let mut digest = Sha256::new();
    for part in parts {
        // The length keeps "ab","c" apart from "a","bc".
        digest.update(part.len().to_le_bytes());
        digest.update(part);
    }
    hex(&digest.finalize())
}

fn hex(bytes: &[u8]) -> String {
    let digit = |half: u8| char::from_digit(u32::from(half), 16).unwrap_or('?');
    bytes.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]).collect()
}

/// Returns the folder `finished`, after `make` has filled it (under another name) if it is missing.
pub async fn folder_made_once<F, M>(finished: PathBuf, make: M) -> Result<PathBuf, Error>
where
    F: Future<Output = Result<(), Error>>,
    M: FnOnce(PathBuf) -> F,
{
    if finished.is_dir() {
        return Ok(finished);
    }
    let _alone = lock::acquire(&finished.with_added_extension("lock"), OTHER_BUILD_LIMIT).await?;
    if finished.is_dir() {
        return Ok(finished);
    }
    let draft = Draft(finished.with_added_extension("unfinished"));
    files::remove_all(&draft.0)?;
    files::make_dir(&draft.0)?;
    make(draft.0.clone()).await?;
    std::fs::rename(&draft.0, &finished).map_err(Error::file("rename to", &finished))?;
    Ok(finished)
}

/// A folder that is removed if its build fails or is cancelled.
struct Draft(PathBuf);

impl Drop for Draft {
    fn drop(&mut self) {
        // If this fails, the next build removes it.
        files::remove_all(&self.0).ok();
    }
}

/// Points `link` at `target` atomically, so the link is never missing.
pub(super) fn point_to(link: &Path, target: &Path) -> Result<(), Error> {
    if std::fs::read_link(link).is_ok_and(|current| current == target) {
        return Ok(());
    }
    // Each caller has a draft of its own, because several may set the link at once.
    let draft = tempfile::Builder::new()
        .make_in(link.parent().unwrap_or(link), |draft| std::os::unix::fs::symlink(target, draft))
        .map_err(Error::file("link", link))?;
    draft.persist(link).map_err(|failed| Error::file("rename to", link)(failed.error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fingerprint_tells_where_one_part_ends() {
        let of = |parts: [&str; 2]| fingerprint(parts.map(str::as_bytes));
        assert_ne!(of(["ab", "c"]), of(["a", "bc"]));
        assert_eq!(of(["ab", "c"]).len(), 64);
        assert_eq!(hex(&[0x00, 0x9f, 0xa0]), "009fa0");
    }

    #[test]
    fn a_link_follows_the_newest_target() {
        let base = tempfile::tempdir().unwrap();
        let link = base.path().join("etcd-3.6");
        for target in ["one", "two", "two"] {
            point_to(&link, Path::new(target)).unwrap();
            assert_eq!(std::fs::read_link(&link).unwrap(), Path::new(target));
        }
    }

    #[tokio::test]
    async fn an_entry_that_two_ask_for_at_once_is_built_once_and_whole() {
        let base = tempfile::tempdir().unwrap();
        let finished = base.path().join("thing-1.2");
        let ask = |name: &'static str| {
            folder_made_once(finished.clone(), move |draft| async move {
                files::write(draft.join(name), "")?;
                tokio::task::yield_now().await;
                Ok(())
            })
        };
        tokio::try_join!(ask("first"), ask("second")).unwrap();
        assert_eq!(files::entries(&finished).unwrap(), [finished.join("first")]);
    }

    #[tokio::test]
    async fn a_failed_build_leaves_no_cache_entry() {
        let base = tempfile::tempdir().unwrap();
        let finished = base.path().join("thing-1");
        let half = |draft: PathBuf| async move {
            files::write(draft.join("half"), "")?;
            Err(Error::NotUp)
        };
        folder_made_once(finished.clone(), half).await.unwrap_err();
        assert!(!finished.exists());
        let draft = finished.with_added_extension("unfinished");
        assert!(!draft.exists());
        // A killed build does leave its draft.
        files::write(draft.join("half"), "").unwrap();
        let whole = |draft: PathBuf| async move { files::write(draft.join("whole"), "") };
        folder_made_once(finished.clone(), whole).await.unwrap();
        assert!(finished.join("whole").exists());
        assert!(!finished.join("half").exists(), "the remains of the first try are in the second");
    }
}
