//! Decrypts the data of a backup as it arrives.

use std::io::{self, Read};

use bytes::{Buf, Bytes};
use encryption::{Keys, OpenError};

use super::inbox::Inbox;
use crate::{
    base::key::Key,
    error::{Error, Result},
    formats::manifest::Manifest,
};

/// The size of a chunk in the age format.
const CHUNK: usize = 64 << 10;

pub(super) struct Decryption {
    keys: Keys,
    /// The path for which the data was encrypted.
    path: Key,
}

impl Decryption {
    /// Fails if the backup's key is missing.
    pub(super) fn of(what: &str, keys: Keys, manifest: &Manifest) -> Result<Self> {
        let unnamed = || Error::Unsupported(format!("{what}, which does not name its key"));
        let id = manifest.encryption.valid().ok_or_else(unnamed)?.key;
        if !keys.contains(id) {
            return Err(Error::key_missing(what, id));
        }
        Ok(Self { keys, path: manifest.archive()?.object(manifest.id, &manifest.stored.object)? })
    }

    /// Passes the decrypted bytes to `sink`. Blocks.
    pub(super) fn run(
        &self,
        what: &str,
        stored: Inbox,
        mut sink: impl FnMut(&[u8]) -> Result<()>,
    ) -> Result<()> {
        let mut arriving = Arriving { stored, rest: Bytes::new(), error: None };
        let mut pass_on = || -> Result<Result<()>, OpenError> {
            let mut plain = self.keys.decryptor(self.path.as_str(), &mut arriving)?;
            let mut chunk = vec![0; CHUNK];
            loop {
                let length = plain.read(&mut chunk).map_err(OpenError::Io)?;
                let Some(bytes @ [_, ..]) = chunk.get(..length) else { return Ok(Ok(())) };
                if let Err(error) = sink(bytes) {
                    return Ok(Err(error));
                }
            }
        };
        // The manifest names a key that we have, so another key in the data's header is damage, too.
        let passed = pass_on();
        passed.map_err(|_| arriving.error.unwrap_or_else(|| Error::not_authentic(what)))?
    }
}

/// The stored bytes as a reader. Keeps the error of the store, which is no damage.
struct Arriving {
    stored: Inbox,
    rest: Bytes,
    error: Option<Error>,
}

impl Read for Arriving {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() {
            match self.stored.next() {
                None => return Ok(0),
                Some(Ok(bytes)) => self.rest = bytes,
                Some(Err(error)) => {
                    self.error = Some(error);
                    return Err(io::ErrorKind::ConnectionAborted.into());
                }
            }
        }
        (&mut self.rest).reader().read(buffer)
    }
}
