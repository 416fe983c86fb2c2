//! Limits how far a file may expand, whatever its layers are.

use std::cell::{Cell, OnceCell};
use std::io::{self, Read};
use std::os::unix::fs::FileExt;

use super::input::Input;

/// Enough for a compressed snapshot in a compressed and encrypted tar file.
pub(super) const MAX_LAYERS: usize = 4;
/// A file may unpack to this size at any ratio. That takes about a second.
const HARMLESS_SIZE: u64 = 1 << 30;
/// The databases of the benchmarks compress by a factor of about 4, and deflate reaches 1,032.
const MAX_RATIO: u64 = 200;
/// etcdbrctl writes 4,320 delta snapshots a day if it writes one every 20 seconds.
const MAX_ENTRIES: u64 = 100_000;

/// The limits of one pass over the input. An error is a phrase that follows the file's name.
pub(super) struct Limits<'a> {
    input: &'a Input,
    /// The bytes of all streams, by the number of layers around them.
    unpacked: [Cell<u64>; MAX_LAYERS + 1],
    entries: Cell<u64>,
    /// Kept here, because decoders replace the errors of their sources by their own.
    refusal: OnceCell<String>,
}

impl<'a> Limits<'a> {
    pub(super) fn new(input: &'a Input) -> Self {
        Self {
            input,
            unpacked: Default::default(),
            entries: Cell::new(0),
            refusal: OnceCell::new(),
        }
    }

    /// Ends the pass, whichever entry it is in. Returns the phrase.
    pub(super) fn refuse(&self, phrase: String) -> String {
        self.refusal.get_or_init(|| phrase).clone()
    }

    pub(super) fn refusal(&self) -> Option<&String> {
        self.refusal.get()
    }

    /// Fails if the input is too small to unpack to this size.
    pub(super) fn allow(&self, size: u64) -> Result<(), String> {
        if size <= HARMLESS_SIZE {
            return Ok(());
        }
        let (_, packed) = self.input.up_to(size / MAX_RATIO).map_err(|it| self.refuse(it))?;
        if packed < size / MAX_RATIO {
            return Err(self.refuse(format!(
                "has {packed} bytes, but claims to hold at least {size}, so it is truncated or a zip bomb; if you \
                 trust it, unpack it yourself"
            )));
        }
        Ok(())
    }

    pub(super) fn count_entry(&self) -> Result<(), String> {
        self.entries.set(self.entries.get() + 1);
        if self.entries.get() > MAX_ENTRIES {
            return Err(self.refuse(format!(
                "contains more than {MAX_ENTRIES} files; unpack it, and pass the snapshot"
            )));
        }
        Ok(())
    }

    /// The input from its start.
    pub(super) fn input(&self) -> impl Read {
        At { limits: self, offset: 0 }
    }

    /// Counts the bytes of a stream that has `depth` layers around it.
    pub(super) fn meter<R: Read>(&self, stream: R, depth: usize) -> impl Read {
        Metered { limits: self, stream, depth, failure: None }
    }
}

/// Has its own position, so that several readers can share the file.
struct At<'a> {
    limits: &'a Limits<'a>,
    offset: u64,
}

impl Read for At<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let refuse = |phrase| io::Error::other(self.limits.refuse(phrase));
        let (file, _) = self.limits.input.up_to(self.offset + 1).map_err(refuse)?;
        let length = file.read_at(buffer, self.offset);
        let length = length.map_err(|error| refuse(format!("cannot be read: {error}")))?;
        self.offset += u64::try_from(length).map_err(io::Error::other)?;
        Ok(length)
    }
}

struct Metered<'a, R> {
    limits: &'a Limits<'a>,
    stream: R,
    depth: usize,
    /// A decoder may report damage only once, and that may be while an entry is read that does not matter.
    failure: Option<(io::ErrorKind, String)>,
}

impl<R: Read> Read for Metered<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if let Some((kind, text)) = &self.failure {
            return Err(io::Error::new(*kind, text.clone()));
        }
        // tar takes an empty read for the end of an entry.
        if buffer.is_empty() {
            return Ok(0);
        }
        let length = self.stream.read(buffer);
        let length = length.inspect_err(|it| self.failure = Some((it.kind(), it.to_string())))?;
        if let Some(total) = self.limits.unpacked.get(self.depth) {
            total.set(total.get() + u64::try_from(length).map_err(io::Error::other)?);
            self.limits.allow(total.get()).map_err(io::Error::other)?;
        }
        Ok(length)
    }
}

/// The phrase for an error of a decoder.
pub(super) fn unread(error: &io::Error) -> String {
    if error.kind() == io::ErrorKind::Unsupported {
        return error.to_string();
    }
    format!("is truncated or damaged ({error}); copy it again")
}
