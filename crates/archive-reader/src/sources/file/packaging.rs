//! Finds the database in a file, through any layers of compression, encryption and archives.
//!
//! ```text
//! stream ─> first bytes ─┬─ a database             ─> the caller
//!   ^                    ├─ gzip, zlib, zstd, age  ─> its content ─┐
//!   │                    └─ tar, zip               ─> each file ───┤
//!   └──────────────────────────────────────────────────────────────┘
//! ```
//!
//! Every error is a phrase that follows the file's name.

use std::io::{self, Cursor, Read};
use std::path::Path;

use encryption::{ForeignError, KeyError, Keys};
use flate2::read::ZlibDecoder;
use snapshot::{Deltas, Wal};

use super::entries::{self, Content};
use super::format::{Format, is_part_of_split_zip, mistaken_for_snapshot};
use super::gzip::Gzip;
use super::input::{Input, uncopied};
use super::limits::{Limits, MAX_LAYERS, unread};
use super::padding::MAX_PADDING;
use super::zstd::Zstd;

const NO_SNAPSHOT: &str = "is not an etcd snapshot";
const SPLIT_ZIP: &str = "is one part of a split zip file; run `cat NAME.z[0-9]* NAME.zip >whole.zip` and `unzip whole.zip` first";
/// Longer names are cut in messages.
const MAX_NAME: usize = 200;
/// Further files that cannot be read are not named.
const MAX_UNREADABLE: usize = 8;

/// Reads the database, and may refuse its size.
pub(super) type OnDatabase<'a> =
    &'a mut dyn FnMut(&mut dyn Read, &Limits<'_>) -> Result<(), String>;

/// What a file holds besides its database.
#[derive(Clone, Debug, Default)]
pub(super) struct Others {
    pub(super) deltas: Deltas,
    pub(super) wal: Wal,
    /// The database's name, if it is in an archive.
    pub(super) entry: Option<String>,
    /// The phrase for the first file that cannot be read and, by its name, may have later data.
    pub(super) broken: Option<String>,
    /// A phrase for each other file that cannot be read.
    pub(super) unreadable: Vec<String>,
}

/// Calls `on_database` exactly once, or fails. Also compares the checksums of all layers.
pub(super) fn unpack(
    input: &Input,
    keys: &Result<Keys, KeyError>,
    on_database: OnDatabase<'_>,
) -> Result<Others, String> {
    let limits = Limits::new(input);
    let others = Others::default();
    let mut search = Search { input, keys, limits: &limits, on_database, found: None, others };
    let searched = search.stream(&mut limits.input(), Nesting::default());
    if let Some(refusal) = limits.refusal() {
        return Err(refusal.clone());
    }
    if searched.is_err()
        && input.up_to(0).is_ok_and(|(file, size)| is_part_of_split_zip(file, size))
    {
        return Err(SPLIT_ZIP.to_owned());
    }
    searched?;
    if search.found.is_some() {
        return Ok(search.others);
    }
    let Others { broken, unreadable, deltas, .. } = search.others;
    Err(match (broken.or(unreadable.into_iter().next()), deltas.last) {
        (Some(phrase), _) => phrase,
        (None, Some(last)) => format!(
            "holds only delta snapshots of etcdbrctl, up to revision {last}, which cannot be applied; pass a Full-… file"
        ),
        (None, None) => format!("{NO_SNAPSHOT}: none of the files in it is a database"),
    })
}

struct Search<'a, 'b> {
    input: &'a Input,
    keys: &'a Result<Keys, KeyError>,
    limits: &'a Limits<'a>,
    on_database: OnDatabase<'b>,
    /// The name of the database's entry, once it is found.
    found: Option<String>,
    others: Others,
}

/// How a stream is nested in the layers of a file.
#[derive(Clone, Copy, Default)]
struct Nesting<'a> {
    /// The number of layers around it.
    depth: usize,
    /// The innermost of them.
    within: Option<Format>,
    /// Its name in the innermost archive.
    entry: Option<&'a str>,
}

impl Search<'_, '_> {
    fn stream(&mut self, stream: &mut dyn Read, nesting: Nesting<'_>) -> Result<(), String> {
        let mut head = Vec::new();
        let read = (&mut *stream).take(snapshot::HEAD_SIZE).read_to_end(&mut head);
        read.map_err(|error| unread(&error))?;
        let (is_database, format) = (snapshot::is_database(&head), Format::of(&head));
        let mistaken = mistaken_for_snapshot(&head);
        let (is_empty, is_wal) = (head.is_empty(), Wal::begins_with(&head));
        let is_blank = head.iter().all(|byte| *byte == 0);
        let mut stream = Cursor::new(head).chain(stream);
        if is_database {
            return self.database(&mut stream, nesting);
        }
        match format? {
            Some(format) => self.layer(format, &mut stream, nesting),
            None if let Some(name) = nesting.entry => {
                // etcd keeps a copy of a file that it has repaired, and never reads it.
                if is_wal && !name.ends_with(".broken") {
                    self.others.wal.add(Ok(&mut stream));
                }
                // Read to its end, so that all that a decoder has produced counts against the limits.
                skip(&mut stream, u64::MAX)?;
                if is_wal || !is_meant_as_data(name, is_blank) {
                    return Ok(());
                }
                Err(if is_empty { "is empty" } else { mistaken.unwrap_or(NO_SNAPSHOT) }.to_owned())
            }
            None if let Some(phrase) = mistaken => Err(phrase.to_owned()),
            None if is_empty => Err("is empty; copy it again".to_owned()),
            None => Err(format!(
                "{NO_SNAPSHOT}; pass the output of `etcdctl snapshot save` or a copy of member/snap/db"
            )),
        }
    }

    fn database(&mut self, stream: &mut dyn Read, nesting: Nesting<'_>) -> Result<(), String> {
        let name = nesting.entry.unwrap_or_default();
        if let Some(first) = self.found.replace(name.to_owned()) {
            return Err(self.limits.refuse(format!(
                "contains several files that are databases, such as {first:?} and {name:?}; unpack it, and pass one"
            )));
        }
        self.others.entry = nesting.entry.map(str::to_owned);
        (self.on_database)(stream, self.limits)
    }

    fn layer(
        &mut self,
        format: Format,
        stream: &mut dyn Read,
        nesting: Nesting<'_>,
    ) -> Result<(), String> {
        if nesting.within == Some(format) {
            let name = format.name();
            return Err(format!("{NO_SNAPSHOT}: it holds {name} within {name}; unpack it once"));
        }
        if nesting.depth == MAX_LAYERS {
            return Err(format!("has more than {MAX_LAYERS} layers of packaging; unpack it first"));
        }
        let (limits, depth) = (self.limits, nesting.depth + 1);
        let inner = Nesting { depth, within: Some(format), ..nesting };
        match format {
            Format::Age => self.decoded(self.decrypted(&mut *stream)?, inner),
            Format::Gzip => self.decoded(Gzip::new(&mut *stream), inner),
            Format::Zlib => self.decoded(ZlibDecoder::new(&mut *stream), inner),
            Format::Zstd => self.decoded(Zstd::new(&mut *stream), inner),
            Format::Tar => entries::of_tar(stream, limits, depth, &mut |name, content| {
                self.entry(name, content, inner)
            }),
            Format::Zip => return self.zip(stream, inner),
        }?;
        // The layer around this one compares its checksum only at its end.
        skip(stream, MAX_PADDING)
    }

    fn decoded(&mut self, content: impl Read, nesting: Nesting<'_>) -> Result<(), String> {
        let limits = self.limits;
        self.stream(&mut limits.meter(content, nesting.depth), nesting)
    }

    fn decrypted<R: Read>(&self, stream: R) -> Result<impl Read + use<R>, String> {
        let keys = self.keys.as_ref().map_err(|it| format!("is encrypted with age, but {it}"))?;
        keys.foreign_decryptor(stream).map_err(|error| match error {
            ForeignError::Io(error) => unread(&error),
            ForeignError::Passphrase => {
                "is encrypted with an age passphrase, which is not supported; run `age -d` on it first".to_owned()
            }
            _ if keys.is_empty() => {
                "is encrypted with age; pass its key with --key-file, or run `age -d` on it first".to_owned()
            }
            ForeignError::OtherKey => {
                "is encrypted with age, but not to any key in --key-file; pass the file with its key".to_owned()
            }
            error @ ForeignError::Header => format!("is a truncated or damaged age file ({error}); copy it again"),
        })
    }

    /// A zip file is read from its end. One within another layer is copied to a file without a name, which the kernel
    /// removes with the process.
    fn zip(&mut self, stream: &mut dyn Read, inner: Nesting<'_>) -> Result<(), String> {
        let (input, limits) = (self.input, self.limits);
        let mut copy;
        let file = if inner.depth == 1 {
            input.up_to(u64::MAX)?.0
        } else {
            copy = tempfile::tempfile().map_err(|error| limits.refuse(uncopied(&error)))?;
            io::copy(stream, &mut copy).map_err(|error| match error.raw_os_error() {
                Some(_) => limits.refuse(uncopied(&error)),
                None => unread(&error),
            })?;
            &copy
        };
        entries::of_zip(file, limits, inner.depth, &mut |name, content| {
            self.entry(name, content, inner)
        })
    }

    /// Fails only for the file that holds the database, and at a limit.
    fn entry(
        &mut self,
        name: &[u8],
        content: Content<'_>,
        nesting: Nesting<'_>,
    ) -> Result<(), String> {
        let name = String::from_utf8_lossy(name);
        let delta = Deltas::named(Path::new(&*name));
        if delta.last.is_some() {
            self.others.deltas = self.others.deltas.and(delta);
            return Ok(());
        }
        let name: String = name.chars().take(MAX_NAME).collect();
        let had_database = self.found.is_some();
        let nesting = Nesting { entry: Some(&name), ..nesting };
        let Err(problem) = content.and_then(|content| self.stream(content, nesting)) else {
            return Ok(());
        };
        let phrase = format!("contains {name:?}, which {problem}");
        if self.found.is_some() != had_database || self.limits.refusal().is_some() {
            return Err(phrase);
        }
        if is_meant_as_data(&name, true) {
            self.others.broken.get_or_insert(phrase);
        } else if self.others.unreadable.len() < MAX_UNREADABLE {
            self.others.unreadable.push(phrase);
        }
        Ok(())
    }
}

/// Whether a file is probably a failed copy of a database or a WAL. `is_blank`: it is empty or unreadable, or starts with
/// zeros.
fn is_meant_as_data(path: &str, is_blank: bool) -> bool {
    const WRAPPERS: &[&str] = &["gz", "zst", "zlib", "age", "part", "bak", "xz", "bz2", "lz4"];
    let name = path.rsplit('/').next().unwrap_or(path).to_lowercase();
    // The tar of macOS stores the attributes of each file under this prefix.
    if name.starts_with("._") {
        return false;
    }
    match name.rsplit('.').find(|suffix| !WRAPPERS.contains(suffix)) {
        Some("db" | "snapshot") => true,
        Some("wal") => is_blank,
        Some("log" | "err" | "lock") => false,
        _ => {
            is_blank
                && ["snap", "etcd", "backup", "full-", "on-demand"]
                    .iter()
                    .any(|word| name.contains(word))
        }
    }
}

/// Reads a stream to its end, which must come within `limit` bytes.
fn skip(stream: &mut dyn Read, limit: u64) -> Result<(), String> {
    let skipped = io::copy(&mut stream.take(limit), &mut io::sink());
    if skipped.map_err(|error| unread(&error))? == limit {
        return Err("is damaged: other data follows its end; copy it again".to_owned());
    }
    Ok(())
}
