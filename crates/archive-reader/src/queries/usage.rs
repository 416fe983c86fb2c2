//! What fills a database. Memory does not grow with the number of groups, and by one bit for each stored revision.
//! All functions block.

pub(crate) mod groups;
pub(crate) mod sizes;

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};

use snapshot::{RecordSize, Space};

use super::keyspace::Keyspace;
use crate::base::error::{Error, Result};
use crate::base::external_sort::{Sorted, Sorter};
use sizes::Sizes;

/// The size of every stored revision, in temporary files. The database is no longer needed.
#[derive(Debug)]
pub struct KeySizes {
    space: Space,
    /// For each revision its key, and its number, its size and whether it is a deletion.
    by_key: Sorted,
    /// The sizes alone, oldest first.
    by_age: File,
}

/// The sizes of a whole database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Totals {
    /// Its pages.
    pub space: Space,
    /// All keys.
    pub sizes: Sizes,
    /// Its estimated size after a defragmentation.
    pub defragmented: u64,
    /// The same, after a compaction at its last revision.
    pub compacted: u64,
    /// The same, without any key.
    pub emptied: u64,
}

impl KeySizes {
    /// Reads the whole database, and shows each revision to `observe`.
    pub fn of(keyspace: &Keyspace, mut observe: impl FnMut(RecordSize<'_>)) -> Result<Self> {
        let mut sorter = Sorter::default();
        let mut by_age = BufWriter::new(tempfile::tempfile().map_err(Error::temporary)?);
        let mut number = 0_u64;
        let space = keyspace.space(|record| {
            // A restore that raises revisions leaves a row without a key.
            if record.key.is_empty() {
                return Ok(());
            }
            observe(record);
            let entry = [number, record.size, record.is_deletion.into()].map(u64::to_be_bytes);
            number += 1;
            by_age.write_all(&record.size.to_be_bytes()).map_err(Error::temporary)?;
            sorter.push(record.key, entry.as_flattened())
        })?;
        let by_age = by_age.into_inner().map_err(|error| Error::temporary(error.into()))?;
        Ok(Self { space, by_key: sorter.finish()?, by_age })
    }

    /// Calls `visit` for each key that has a stored revision, in the order of the keys.
    pub fn visit(&mut self, mut visit: impl FnMut(&[u8], Sizes) -> Result<()>) -> Result<Totals> {
        let mut live = Bits::default();
        let mut total = Sizes::default();
        let mut of_key = Sizes::default();
        let mut entries = self.by_key.entries()?;
        while let Some(entry) = entries.next() {
            let (key, value) = entry?;
            let Ok(numbers) = <[[u8; 8]; 3]>::try_from(value.as_chunks().0) else {
                return Err(Error::temporary(io::ErrorKind::InvalidData.into()));
            };
            let [number, size, is_deletion] = numbers.map(u64::from_be_bytes);
            let is_last = entries.next_key() != Some(&key);
            if is_last && is_deletion == 0 {
                live.insert(number);
                of_key += Sizes { keys: 1, live_bytes: size, ..Sizes::default() };
            } else {
                of_key += Sizes { old_revisions: 1, old_bytes: size, ..Sizes::default() };
            }
            if is_last {
                total += of_key;
                visit(&key, std::mem::take(&mut of_key))?;
            }
        }
        self.totals(total, &live).map_err(Error::temporary)
    }

    fn totals(&mut self, sizes: Sizes, live: &Bits) -> io::Result<Totals> {
        let empty = self.space.packing();
        let (mut all, mut kept) = (empty, empty);
        self.by_age.rewind()?;
        let mut by_age = BufReader::new(&self.by_age);
        for number in 0..self.by_key.count() {
            let mut size = [0; 8];
            by_age.read_exact(&mut size)?;
            let size = u64::from_be_bytes(size);
            all.add(size);
            if live.contains(number) {
                kept.add(size);
            }
        }
        Ok(Totals {
            space: self.space,
            sizes,
            defragmented: all.size(),
            compacted: kept.size(),
            emptied: empty.size(),
        })
    }
}

/// A set of small numbers.
#[derive(Default)]
struct Bits(Vec<u64>);

impl Bits {
    fn insert(&mut self, number: u64) {
        let (word, bit) = Self::place(number);
        if self.0.len() <= word {
            self.0.resize(word + 1, 0);
        }
        if let Some(word) = self.0.get_mut(word) {
            *word |= bit;
        }
    }

    fn contains(&self, number: u64) -> bool {
        let (word, bit) = Self::place(number);
        self.0.get(word).is_some_and(|word| word & bit != 0)
    }

    fn place(number: u64) -> (usize, u64) {
        (usize::try_from(number / 64).unwrap_or_default(), 1 << (number % 64))
    }
}
