//! Keys, prefixes and Kubernetes objects on the command line.

pub(crate) mod objects;
pub(crate) mod other_prefixes;

use std::ffi::OsString;
use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::Context;
use archive_reader::{Selection, parse_key};
use kube_objects::Keys;

use crate::error::Usage;

use objects::{Named, Naming, ObjectArgs};

/// etcd accepts 1.5 MiB by default, and advises against more than 10 MiB.
const LONGEST_KEY: u64 = 16 << 20;

pub(crate) const KEY_HELP: &str = "A key, as raw bytes or with the escapes that `keys` prints, such as \\xff and \\n. \
     With --object-namespace or -A: Kubernetes objects, as TYPE or TYPE/NAME";
pub(crate) const PREFIX_HELP: &str =
    "Select the keys with this prefix; '' selects all. Can be repeated";
pub(crate) const KEY_FROM_HELP: &str = "Read a key from this file, byte for byte, if it is too long for an argument; \
     - means standard input";

/// Single keys, prefixes or objects, of which at least one must be given.
#[derive(Debug, clap::Args)]
pub(crate) struct SelectionArgs {
    #[arg(value_name = "KEY", help = KEY_HELP)]
    pub keys: Vec<OsString>,

    #[arg(long, value_name = "PREFIX", help = PREFIX_HELP)]
    pub prefix: Vec<OsString>,

    #[arg(long, value_name = "FILE", help = KEY_FROM_HELP)]
    pub key_from: Option<PathBuf>,

    #[command(flatten)]
    pub objects: ObjectArgs,
}

/// Prefixes or objects. The default is all keys.
#[derive(Debug, clap::Args)]
pub(crate) struct FilterArgs {
    /// Kubernetes objects, as TYPE or TYPE/NAME: secrets, deploy/web
    #[arg(value_name = "OBJECT")]
    pub names: Vec<OsString>,

    #[arg(long, value_name = "PREFIX", default_value = "", help = PREFIX_HELP)]
    pub prefix: Vec<OsString>,

    #[command(flatten)]
    pub objects: ObjectArgs,
}

/// What the command line selects.
#[derive(Debug, Default)]
pub(crate) struct Selected {
    pub keys: Vec<Vec<u8>>,
    pub prefixes: Vec<OsString>,
    pub named: Vec<Named>,
    /// Whether a backslash in a prefix always begins an escape, as in the prefixes that we print.
    pub is_escaped: bool,
}

impl SelectionArgs {
    /// Selects all keys unless the command line selects some.
    pub fn default_to_all(&mut self) {
        if self.is_empty() && !self.objects.is_used() {
            self.prefix.push(OsString::new());
        }
    }

    fn is_empty(&self) -> bool {
        self.keys.is_empty() && self.key_from.is_none() && self.prefix.is_empty()
    }

    /// The caller adds the result of the [`Naming`] to [`Selected::named`].
    pub fn read(&self) -> anyhow::Result<(Selected, Naming)> {
        if self.objects.is_used() {
            if !self.prefix.is_empty() || self.key_from.is_some() {
                return Err(mixed().into());
            }
            return Ok((Selected::default(), self.objects.naming(&self.keys)?));
        }
        let mut selected = Selected { prefixes: self.prefix.clone(), ..Selected::default() };
        for typed in self.keys.iter().map(|key| key.as_encoded_bytes()) {
            let key = parse_key(typed);
            // No name of an object needs an escape, so one marks the argument as a key.
            match self.objects.second_reading(typed).filter(|_| key == typed) {
                Some(named) => selected.named.push(named),
                None => selected.keys.push(key),
            }
        }
        selected.keys.extend(self.key_from.as_deref().map(key_from).transpose()?);
        if self.is_empty() || selected.keys.iter().any(Vec::is_empty) {
            let advice = "specify a key or --prefix; --prefix '' selects all keys, and --object-namespace NAMESPACE selects \
                          Kubernetes objects";
            return Err(Usage(advice.into()).into());
        }
        Ok((selected, self.objects.naming(&[])?))
    }
}

impl FilterArgs {
    /// As [`SelectionArgs::read`].
    pub fn read(&self) -> Result<(Selected, Naming), Usage> {
        let names_objects = self.objects.is_used() || !self.names.is_empty();
        if names_objects && self.prefix.iter().any(|prefix| !prefix.is_empty()) {
            return Err(mixed());
        }
        if self.names.iter().any(|name| name.as_encoded_bytes().starts_with(b"/")) {
            return Err(Usage(
                "the arguments are Kubernetes objects; for keys, pass --prefix".into(),
            ));
        }
        let prefixes = if names_objects { Vec::new() } else { self.prefix.clone() };
        Ok((Selected { prefixes, ..Selected::default() }, self.objects.naming(&self.names)?))
    }
}

fn mixed() -> Usage {
    Usage("select either keys or Kubernetes objects, not both".into())
}

impl Selected {
    pub fn selection(&self) -> Selection {
        let (mut keys, mut prefixes) = (self.keys.clone(), readings(&self.prefixes));
        if self.is_escaped {
            prefixes = self.prefixes.iter().map(|it| parse_key(it.as_encoded_bytes())).collect();
        }
        let plain = Selection::new(keys.clone(), prefixes.clone());
        if self.named.is_empty() {
            return plain;
        }
        keys.extend(self.named.iter().filter_map(|named| named.key.clone()));
        for part in self.named.iter().flat_map(|named| &named.parts) {
            if part.is_single() { &mut keys } else { &mut prefixes }.push(part.start().to_vec());
        }
        let (description, named) = (format!("{plain:?} {:?}", self.named), self.named.clone());
        Selection::new(keys, prefixes).filtered(description, move |key| {
            plain.contains(key) || named.iter().any(|named| named.contains(key))
        })
    }
}

pub(crate) fn of_objects(keys: &Keys) -> Selection {
    let (description, keys) = (format!("{keys:?}"), keys.clone());
    Selection::new(Vec::new(), vec![keys.start().to_vec()])
        .filtered(description, move |key| keys.contains(key))
}

pub(crate) fn prefixes(prefixes: &[OsString]) -> Selection {
    Selection::new(Vec::new(), readings(prefixes))
}

/// A prefix with a backslash has two readings, because that may be an escape or part of the key.
fn readings(prefixes: &[OsString]) -> Vec<Vec<u8>> {
    let raw = prefixes.iter().map(|prefix| prefix.as_encoded_bytes());
    raw.flat_map(|raw| [raw.to_vec(), parse_key(raw)]).collect()
}

pub(crate) fn key_from(path: &Path) -> anyhow::Result<Vec<u8>> {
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
