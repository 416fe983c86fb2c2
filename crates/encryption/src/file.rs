//! Writes and reads age files that prove their writer and their path.
//!
//! age encrypts and authenticates a file's content with a random *file key*, which the header holds for the recipient.
//! We add one stanza to the header, which other age programs ignore:
//!
//! ```text
//! -> etcd-backup-mac KEYID
//! HMAC-SHA256(path, 0, file key)
//! ```
//!
//! Somebody without the secret key can neither learn our file key nor sign one of their own. So every chunk that
//! decrypts is authentic, and nothing has to be held back until the end of a file.

use std::cell::Cell;
use std::collections::HashSet;
use std::io::{self, Cursor, Read, Write};
use std::sync::{Arc, Mutex, PoisonError};

use age::secrecy::ExposeSecret;
use age::stream::StreamWriter;
use age::{DecryptError, EncryptError, Identity, Recipient};
use age_core::format::{FileKey, Stanza};

use crate::id::KeyId;
use crate::keys::{Key, Keys};

const TAG: &str = "etcd-backup-mac";
/// Our headers have under 500 bytes. The parser of age has no limit of its own.
const MAX_HEADER_SIZE: u64 = 2 << 10;
const HEADER_END: &[u8] = b"\n--- ";

/// Why a file cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// It may be intact.
    #[error("it needs the key {0}")]
    KeyMissing(KeyId),
    /// It is damaged, forged, or belongs to another path.
    #[error("it is not authentic")]
    NotAuthentic,
    /// The reader has failed.
    #[error(transparent)]
    Io(io::Error),
}

/// Encrypts one file, piece by piece.
pub struct Encryptor {
    writer: StreamWriter<Output>,
    output: Output,
}

/// The bytes that age has written and the caller has not taken yet.
#[derive(Clone, Default)]
struct Output(Arc<Mutex<Vec<u8>>>);

impl Output {
    fn take(&self) -> Vec<u8> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Encryptor {
    /// Adds bytes, and returns the next encrypted bytes, if there are any.
    pub fn push(&mut self, plain: &[u8]) -> io::Result<Vec<u8>> {
        self.writer.write_all(plain)?;
        Ok(self.output.take())
    }

    /// Returns the last encrypted bytes.
    pub fn finish(self) -> io::Result<Vec<u8>> {
        Ok(self.writer.finish()?.take())
    }
}

impl std::fmt::Debug for Encryptor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Encryptor")
    }
}

impl Keys {
    /// Begins a file that is valid at this path only.
    pub fn encryptor(&self, id: KeyId, path: &str) -> io::Result<Encryptor> {
        let key = self.key(id).ok_or_else(|| io::Error::other(OpenError::KeyMissing(id)))?;
        let signer = Signer { key, path };
        let encryptor = age::Encryptor::with_recipients([&signer as &dyn Recipient].into_iter())
            .map_err(|_| io::Error::other("age refuses the key"))?;
        let output = Output::default();
        Ok(Encryptor { writer: encryptor.wrap_output(output.clone())?, output })
    }

    /// Encrypts a whole file.
    pub fn encrypt(&self, id: KeyId, path: &str, plain: &[u8]) -> io::Result<Vec<u8>> {
        let mut encryptor = self.encryptor(id, path)?;
        encryptor.writer.write_all(plain)?;
        encryptor.finish()
    }

    /// Checks the header of the file at this path. The reader yields only authentic bytes, and fails if the file is
    /// damaged or incomplete.
    pub fn decryptor<R: Read>(
        &self,
        path: &str,
        mut stored: R,
    ) -> Result<impl Read + use<R>, OpenError> {
        let mut start = Vec::new();
        stored.by_ref().take(MAX_HEADER_SIZE).read_to_end(&mut start).map_err(OpenError::Io)?;
        if !start.windows(HEADER_END.len()).any(|bytes| bytes == HEADER_END) {
            return Err(OpenError::NotAuthentic);
        }
        let checker = Checker { keys: self, path, missing: Cell::new(None) };
        let opened = age::Decryptor::new(Cursor::new(start).chain(stored))
            .and_then(|file| file.decrypt([&checker as &dyn Identity].into_iter()));
        opened.map_err(|_| {
            checker.missing.get().map_or(OpenError::NotAuthentic, OpenError::KeyMissing)
        })
    }

    /// Decrypts a whole file.
    pub fn decrypt(&self, path: &str, stored: &[u8]) -> Result<Vec<u8>, OpenError> {
        let mut plain = Vec::with_capacity(stored.len());
        let read = self.decryptor(path, stored)?.read_to_end(&mut plain);
        read.map(|_| plain).map_err(|_| OpenError::NotAuthentic)
    }
}

struct Signer<'a> {
    key: &'a Key,
    path: &'a str,
}

impl Recipient for Signer<'_> {
    fn wrap_file_key(
        &self,
        file_key: &FileKey,
    ) -> Result<(Vec<Stanza>, HashSet<String>), EncryptError> {
        let (mut stanzas, labels) = self.key.identity.to_public().wrap_file_key(file_key)?;
        let body = self.key.sign(self.path, file_key.expose_secret()).to_vec();
        stanzas.push(Stanza { tag: TAG.to_owned(), args: vec![self.key.id.to_string()], body });
        Ok((stanzas, labels))
    }
}

struct Checker<'a> {
    keys: &'a Keys,
    path: &'a str,
    /// Set if the file names a key that we do not have.
    missing: Cell<Option<KeyId>>,
}

impl Identity for Checker<'_> {
    /// One stanza alone proves nothing.
    fn unwrap_stanza(&self, _: &Stanza) -> Option<Result<FileKey, DecryptError>> {
        None
    }

    fn unwrap_stanzas(&self, stanzas: &[Stanza]) -> Option<Result<FileKey, DecryptError>> {
        let signature = stanzas.iter().find(|stanza| stanza.tag == TAG)?;
        let id = signature.args.first()?.parse().ok()?;
        let unwrap = |key: &Key| key.identity.unwrap_stanzas(stanzas)?.ok();
        let Some(key) = self.keys.key(id) else {
            // If another key opens the file, only its ID is damaged.
            let is_ours = self.keys.all().iter().any(|key| unwrap(key).is_some());
            self.missing.set((!is_ours).then_some(id));
            return None;
        };
        let file_key = unwrap(key)?;
        key.has_signed(self.path, file_key.expose_secret(), &signature.body).then_some(Ok(file_key))
    }
}
