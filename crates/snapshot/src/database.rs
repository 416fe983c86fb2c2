//! Reads a snapshot by random access, from files and objects that do not change.

pub(crate) mod accounts;
pub(crate) mod alarms;
pub(crate) mod crc32c;
mod difference;
mod edge;
mod leased;
pub(crate) mod members;
mod position;
mod records;
pub(crate) mod space;
pub(crate) mod status;
pub(crate) mod walk;

use crate::{
    error::{Error, Flaw, MetaFlaw, Result},
    meta::{META_BYTES, Meta},
    source::ReadAt,
};

/// A database that is read in place. Only the pages from the root to the current leaf are in memory.
#[derive(Debug)]
pub struct Database<S> {
    source: S,
    meta: Meta,
}

impl<S: ReadAt> Database<S> {
    /// Reads the meta pages. `size` is that of the file, with or without the trailing digest. A file in
    /// etcd's data directory may be larger than its database.
    pub fn open(source: S, size: u64) -> Result<Self> {
        let meta = newest_meta(&source, size)?;
        if size < meta.size() {
            return Err(Error::Size { expected: meta.size(), found: size });
        }
        Ok(Self { source, meta })
    }

    /// The size of the database, without what follows in the file.
    pub fn size(&self) -> u64 {
        self.meta.size()
    }

    pub(crate) fn meta(&self) -> Meta {
        self.meta
    }

    pub(crate) fn page_size(&self) -> u32 {
        self.meta.page_size
    }

    fn read(&self, offset: u64, length: usize) -> Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        self.source.read_at(offset, &mut bytes).map_err(|source| Error::Read { offset, source })?;
        Ok(bytes)
    }

    fn flawed(&self, page: u64, flaw: Flaw) -> Error {
        Error::Page { page, offset: page * u64::from(self.meta.page_size), flaw }
    }
}

/// The newer of the two meta pages, or the undamaged one. The second one's position follows from the page size.
/// If the first one is damaged, all page sizes are tried, as bbolt does.
fn newest_meta(source: &impl ReadAt, size: u64) -> Result<Meta> {
    let read = |offset: u64, id| -> Result<Result<Meta, MetaFlaw>> {
        if offset.saturating_add(u64::try_from(META_BYTES).unwrap_or(u64::MAX)) > size {
            return Err(Error::TooShort { size });
        }
        let mut bytes = [0; META_BYTES];
        source.read_at(offset, &mut bytes).map_err(|source| Error::Read { offset, source })?;
        Ok(Meta::of(&bytes, id))
    };
    let first = read(0, 0)?;
    let places = match &first {
        Ok(meta) => vec![u64::from(meta.page_size)],
        Err(_) => (10..=16).map(|power| 1 << power).collect(),
    };
    let second = places.into_iter().filter_map(|offset| {
        read(offset, 1).ok()?.ok().filter(|meta| u64::from(meta.page_size) == offset)
    });
    // For equal transaction IDs, `max_by_key` takes the last item: the first page, as bbolt does (db.go, `DB.meta`).
    let newest = second.chain(first).max_by_key(|meta| meta.transaction);
    newest.ok_or(Error::Meta { page: 0, flaw: first.err().unwrap_or(MetaFlaw::Magic) })
}
