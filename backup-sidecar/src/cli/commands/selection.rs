//! Keys and prefixes on the command line.

use std::ffi::OsString;
use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::Context;
use archive_reader::{Selection, parse_key};

use crate::error::Usage;

/// etcd accepts 1.5 MiB by default, and advises against more than 10 MiB.
const LONGEST_KEY: u64 = 16 << 20;

pub(super) const KEY_HELP: &str =
    r"A key, as raw bytes or with the escapes that `keys` prints, such as \xff and \n";
pub(super) const PREFIX_HELP: &str =
    "Select the keys with this prefix; '' selects all. Can be repeated";
pub(super) const KEY_FROM_HELP: &str = "Read a key from this file, byte for byte, if it is too long for an argument; \
     - means standard input";

/// Single keys and prefixes, of which at least one must be given.
#[derive(Debug, clap::Args)]
pub(crate) struct SelectionArgs {
    #[arg(value_name = "KEY", help = KEY_HELP)]
    pub keys: Vec<OsString>,

    #[arg(long, value_name = "PREFIX", help = PREFIX_HELP)]
    pub prefix: Vec<OsString>,

    #[arg(long, value_name = "FILE", help = KEY_FROM_HELP)]
    pub key_from: Option<PathBuf>,
}

impl SelectionArgs {
    /// The single keys, and the whole selection.
    pub fn read(&self) -> anyhow::Result<(Vec<Vec<u8>>, Selection)> {
        let mut keys: Vec<_> =
            self.keys.iter().map(|key| parse_key(key.as_encoded_bytes())).collect();
        keys.extend(self.key_from.as_deref().map(key_from).transpose()?);
        if keys.iter().any(Vec::is_empty) || keys.is_empty() && self.prefix.is_empty() {
            return Err(
                Usage("specify a key or --prefix; --prefix '' selects all keys".into()).into()
            );
        }
        Ok((keys.clone(), Selection::new(keys, readings(&self.prefix))))
    }
}

pub(super) fn prefixes(prefixes: &[OsString]) -> Selection {
    Selection::new(Vec::new(), readings(prefixes))
}

/// A prefix with a backslash has two readings, because earlier releases knew no escapes.
fn readings(prefixes: &[OsString]) -> Vec<Vec<u8>> {
    let raw = prefixes.iter().map(|prefix| prefix.as_encoded_bytes());
    raw.flat_map(|raw| [raw.to_vec(), parse_key(raw)]).collect()
}

pub(super) fn key_from(path: &Path) -> anyhow::Result<Vec<u8>> {
    let read = || {
        let file: Box<dyn Read> = if path == "-" {
            Box::new(std::io::stdin())
        } else {
            Box::new(std::fs::File::open(path)?)
        };
        let mut key = Vec::new();
        file.take(LONGEST_KEY + 1).read_to_end(&mut key)?;
        anyhow::ensure!(
            u64::try_from(key.len())? <= LONGEST_KEY,
            "a key cannot be larger than 16 MiB"
        );
        Ok(key)
    };
    read().with_context(|| format!("--key-from {}", path.display()))
}
