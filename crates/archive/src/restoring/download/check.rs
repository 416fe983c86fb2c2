//! Decompresses and compares with the manifest, on its own thread.

use bytes::Bytes;
use snapshot::Hasher;
use tokio::sync::mpsc::Sender;

use super::{decrypt::Decryption, inbox::Inbox};
use crate::{
    base::digest::Digest,
    error::{Error, Result},
    formats::{gzip::Unpacker, manifest::Manifest},
};

/// What turns stored bytes into raw ones.
pub(super) enum Decoding {
    None,
    Gzip,
    /// Followed by gzip.
    Encrypted(Decryption),
}

/// The digests that a download compares with the manifest.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Digests {
    Both,
    Stored,
    Neither,
}

/// The sizes and digests in the manifest.
pub(super) struct Expected {
    decoding: Decoding,
    stored_size: u64,
    /// Absent if the digest of the raw bytes is enough.
    stored_sha256: Option<Digest>,
    raw_size: u64,
    /// Absent if the caller checks it.
    raw_sha256: Option<Digest>,
}

impl Expected {
    pub(super) fn of(manifest: &Manifest, decoding: Decoding, digests: Digests) -> Self {
        let Manifest { stored, raw, .. } = manifest;
        Self {
            decoding,
            stored_size: stored.size,
            stored_sha256: (digests != Digests::Neither).then_some(stored.sha256),
            raw_size: raw.size,
            raw_sha256: (digests == Digests::Both).then_some(raw.sha256),
        }
    }
}

/// Decompresses from `stored` into `raw`. The last message is an error, or `None` if everything matches the manifest.
pub(super) fn run(
    what: &str,
    expected: &Expected,
    stored: Inbox,
    raw: &Sender<Result<Option<Bytes>>>,
) {
    let last = decode(what, expected, stored, raw).map(|()| None);
    // Fails if the download was dropped.
    let _dropped = raw.blocking_send(last);
}

fn decode(
    what: &str,
    expected: &Expected,
    mut stored: Inbox,
    raw: &Sender<Result<Option<Bytes>>>,
) -> Result<()> {
    let mut raw_count = Count::new(expected.raw_sha256.is_some());
    let mut pass_on = |chunk: Bytes| {
        raw_count.add(&chunk);
        raw.blocking_send(Ok(Some(chunk))).map_err(|_| dropped())
    };
    match &expected.decoding {
        Decoding::None => {
            while let Some(bytes) = stored.next() {
                pass_on(bytes?)?;
            }
        }
        Decoding::Encrypted(decryption) => {
            let mut decoder = Unpacker::new(what, expected.raw_size, pass_on);
            decryption.run(what, stored, |bytes| decoder.push(bytes))?;
            decoder.finish()?;
        }
        Decoding::Gzip => {
            let mut decoder = Unpacker::new(what, expected.raw_size, pass_on);
            let mut stored_count = Count::new(expected.stored_sha256.is_some());
            while let Some(bytes) = stored.next() {
                let bytes = bytes?;
                stored_count.add(&bytes);
                decoder.push(&bytes)?;
            }
            decoder.finish()?;
            stored_count.compare(what, "stored", expected.stored_size, expected.stored_sha256)?;
        }
    }
    raw_count.compare(what, "decoded", expected.raw_size, expected.raw_sha256)
}

fn dropped() -> Error {
    Error::Other { what: "reading a backup".into(), detail: "the download was dropped".into() }
}

/// Computes the size and, if needed, the digest.
struct Count {
    size: u64,
    sha256: Option<Hasher>,
}

impl Count {
    fn new(has_digest: bool) -> Self {
        Self { size: 0, sha256: has_digest.then(Hasher::new) }
    }

    fn add(&mut self, bytes: &[u8]) {
        self.size = self.size.saturating_add(u64::try_from(bytes.len()).unwrap_or(u64::MAX));
        if let Some(sha256) = &mut self.sha256 {
            sha256.update(bytes);
        }
    }

    fn compare(self, what: &str, which: &str, size: u64, sha256: Option<Digest>) -> Result<()> {
        if self.size != size {
            let problem = format!("{} bytes were {which}, but its manifest says {size}", self.size);
            return Err(Error::damaged(what, problem));
        }
        if self.sha256.map(Digest::from) != sha256 {
            return Err(other_digest(what, which));
        }
        Ok(())
    }
}

pub(super) fn other_digest(what: &str, which: &str) -> Error {
    Error::damaged(what, format!("the SHA-256 of what was {which} does not match its manifest"))
}
