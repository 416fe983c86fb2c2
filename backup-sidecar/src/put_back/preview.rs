//! Ties `--yes` to a preview.
//!
//! A token names the two revisions that were compared. Comparing them again gives the same differences, so the token
//! needs only a short digest of them. The last token of each command is also kept in `TMPDIR`, because people add
//! `--yes` to their previous command and expect it to do what they saw.

use std::fmt;
use std::io::Write;
use std::path::PathBuf;
use std::str::FromStr;

use archive::base::digest::Digest;
use archive_reader::{RestorePlan, Selection, Sorted};
use sha2::{Digest as _, Sha256};

use super::difference::Difference;
use crate::terminal::output;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Token {
    /// The revision of the moment.
    pub at: u64,
    /// The revision of the running etcd.
    pub live: u64,
    digest: u32,
}

impl Token {
    pub(super) fn new(at: u64, live: u64, differences: &mut Sorted) -> anyhow::Result<Self> {
        let mut hash = Sha256::new();
        for difference in Difference::all(differences)? {
            let difference = difference?;
            hash.update(difference.key.len().to_string());
            hash.update(&difference.key);
            hash.update(difference.facts());
        }
        let digest = hash.finalize().first_chunk().map_or(0, |start| u32::from_be_bytes(*start));
        Ok(Self { at, live, digest })
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{:08x}", self.at, self.live, self.digest)
    }
}

impl FromStr for Token {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let (at, rest) = text.trim().split_once('-')?;
            let (live, digest) = rest.split_once('-')?;
            let (at, live) = (at.parse().ok()?, live.parse().ok().filter(|live| *live > 0)?);
            Some(Self { at, live, digest: u32::from_str_radix(digest, 16).ok()? })
        };
        parse().ok_or("copy the token from the last line of the preview")
    }
}

/// The file with the last token for one archive, etcd and selection.
pub(super) struct Remembered(PathBuf);

impl Remembered {
    pub fn of(plan: &RestorePlan, cluster: u64, selection: &Selection, only_missing: bool) -> Self {
        // The user is part of the name, because only a file's owner can replace it in a shared folder.
        let user = std::env::var_os("USER");
        let command = format!("{user:?} {} {cluster} {selection:?} {only_missing}", plan.archive);
        let name = format!("etcd-put-back-{}", Digest::of(command.as_bytes()));
        Self(std::env::temp_dir().join(name))
    }

    pub fn read(&self) -> Option<Token> {
        std::fs::read_to_string(&self.0).ok()?.parse().ok()
    }

    pub fn write(&self, token: Token) {
        let write = || {
            let mut file = tempfile::NamedTempFile::new()?;
            write!(file, "{token}")?;
            anyhow::Ok(file.persist(&self.0)?)
        };
        if let Err(error) = write() {
            output::warn(format!(
                "--yes alone will not be tied to this preview, so pass --preview too: {error}"
            ));
        }
    }

    /// Call this when all of the preview is written.
    pub fn forget(&self) {
        drop(std::fs::remove_file(&self.0));
    }
}
