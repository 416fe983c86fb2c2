//! The encryption keys of a run.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, anyhow};
use hkdf::Hkdf;
use sha2::Sha256;

use super::program::{Call, tool};
use crate::plan::Keys;

#[derive(Clone)]
struct Key {
    secret: String,
    id: String,
}

pub struct Keyring {
    folder: PathBuf,
    keys: Vec<Key>,
}

/// The keys that one command gets.
#[derive(Clone, Default)]
pub struct Held {
    file: Option<PathBuf>,
    ids: Vec<String>,
}

impl Held {
    pub fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    pub fn file(&self) -> Option<&Path> {
        self.file.as_deref()
    }

    /// Whether a command may use an object with this key. With keys, it uses nothing that is unencrypted.
    pub fn opens(&self, key: Option<&String>) -> bool {
        key.map_or(self.is_empty(), |key| self.ids.contains(key))
    }

    pub fn pass(&self, call: Call) -> Call {
        call.with_some("--key-file", self.file.as_deref().map(Path::display))
    }
}

impl Keyring {
    pub fn new(folder: &Path) -> Self {
        Self { folder: folder.into(), keys: Vec::new() }
    }

    pub fn add(&mut self) -> Result<()> {
        self.keys.push(generate()?);
        Ok(())
    }

    /// All keys, without a file.
    pub fn all(&self) -> Held {
        Held { file: None, ids: self.keys.iter().map(|it| it.id.clone()).collect() }
    }

    /// The file of [`Keys::All`], if there are keys.
    pub fn file_of_all(&self) -> Option<PathBuf> {
        self.file_of(&self.keys)
    }

    fn file_of(&self, keys: &[Key]) -> Option<PathBuf> {
        Some(self.folder.join(format!("key-{}-{}.txt", keys.len(), keys.last()?.id)))
    }

    /// Writes a key file. Its name follows from its content, so a running program's file never changes.
    pub fn hold(&self, choice: Keys) -> Result<Held> {
        let keys: Vec<Key> = match choice {
            Keys::All => self.keys.clone(),
            Keys::Newest => self.keys.last().cloned().into_iter().collect(),
            Keys::Oldest => self.keys.first().cloned().into_iter().collect(),
            Keys::Wrong => vec![generate()?],
            Keys::Missing | Keys::Declined => Vec::new(),
        };
        let Some(file) = self.file_of(&keys) else { return Ok(Held::default()) };
        if !file.exists() {
            let lines: Vec<_> = keys.iter().map(|it| it.secret.as_str()).collect();
            fs::write(&file, lines.join("\n") + "\n")?;
            fs::set_permissions(&file, std::os::unix::fs::PermissionsExt::from_mode(0o600))?;
        }
        Ok(Held { file: Some(file), ids: keys.into_iter().map(|it| it.id).collect() })
    }

    /// Like [`Self::hold`], for a command that encrypts. A new key joins the others, so that its data can be read.
    pub fn hold_to_write(&mut self, choice: Keys) -> Result<Held> {
        if choice != Keys::Wrong {
            return self.hold(choice);
        }
        self.add()?;
        self.hold(Keys::Newest)
    }
}

/// docs/archive-format.md defines the ID.
fn generate() -> Result<Key> {
    let text = tool(&mut Command::new(testbed::programs::age("age-keygen")))?;
    let secret = text.lines().last().context("age-keygen printed nothing")?.to_owned();
    let mut id = [0; 8];
    Hkdf::<Sha256>::new(Some(b"etcd-operator/backup-key/v1"), secret.as_bytes())
        .expand(b"id", &mut id)
        .map_err(|error| anyhow!("{error}"))?;
    Ok(Key { secret, id: format!("{:016x}", u64::from_be_bytes(id)) })
}
