//! Sorts any number of entries in bounded memory, with temporary files that have no name.
//!
//! The crates for this keep an index of keys in memory, and a key in etcd can have more than a megabyte.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Seek, Write};
use std::ops::Range;

use crate::base::error::{Error, Result};

/// The bytes that are sorted in memory.
const BUDGET: usize = 16 << 20;
/// Files that are merged into one. A merge holds one entry of each file.
const FAN_IN: usize = 16;
const BUFFER: usize = 64 << 10;

/// A key and its value.
type Entry = (Vec<u8>, Vec<u8>);

/// Collects entries. They are sorted by key, and entries with the same key by value.
#[derive(Debug)]
pub struct Sorter {
    budget: usize,
    bytes: Vec<u8>,
    /// The key and the value of each entry in `bytes`.
    index: Vec<[Range<usize>; 2]>,
    /// Sorted files, each with the number of merges that made it. The numbers do not rise.
    files: Vec<(u32, File)>,
    count: u64,
}

/// Sorted entries, which can be read several times, but only once at a time.
#[derive(Debug)]
pub struct Sorted {
    files: Vec<File>,
    count: u64,
}

/// One pass over [`Sorted`].
#[derive(Debug)]
pub struct Entries {
    files: Vec<BufReader<File>>,
    heads: BinaryHeap<Reverse<(Entry, usize)>>,
}

impl Default for Sorter {
    fn default() -> Self {
        Self { budget: BUDGET, bytes: Vec::new(), index: Vec::new(), files: Vec::new(), count: 0 }
    }
}

impl Sorter {
    /// Adds an entry.
    pub fn push(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        let ranges = [key, value].map(|part| {
            let start = self.bytes.len();
            self.bytes.extend_from_slice(part);
            start..self.bytes.len()
        });
        self.index.push(ranges);
        self.count += 1;
        if self.bytes.len() + size_of_val(self.index.as_slice()) >= self.budget {
            self.spill().map_err(Error::temporary)?;
        }
        Ok(())
    }

    /// Frees the memory.
    pub fn finish(mut self) -> Result<Sorted> {
        if !self.index.is_empty() {
            self.spill().map_err(Error::temporary)?;
        }
        let files = self.files.into_iter().map(|(_, file)| file).collect();
        Ok(Sorted { files, count: self.count })
    }

    fn spill(&mut self) -> io::Result<()> {
        let parts = |entry: &[Range<usize>; 2]| {
            entry.clone().map(|range| self.bytes.get(range).unwrap_or_default())
        };
        self.index.sort_unstable_by(|one, other| parts(one).cmp(&parts(other)));
        let mut file = BufWriter::with_capacity(BUFFER, tempfile::tempfile()?);
        self.index.iter().try_for_each(|entry| write(&mut file, parts(entry)))?;
        self.files.push((0, file.into_inner()?));
        self.bytes.clear();
        self.index.clear();
        while let Some([(level, _), .., (last, _)]) = self.files.last_chunk::<FAN_IN>()
            && level == last
        {
            let level = level + 1;
            let merged = self.files.drain(self.files.len() - FAN_IN..).map(|(_, file)| file);
            let mut entries = Entries::open(merged)?;
            let mut file = BufWriter::with_capacity(BUFFER, tempfile::tempfile()?);
            while let Some((key, value)) = entries.pop()? {
                write(&mut file, [&key, &value])?;
            }
            self.files.push((level, file.into_inner()?));
        }
        Ok(())
    }
}

impl Sorted {
    /// The number of entries.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Starts a pass. An earlier pass must not be used any more, because both share the position in each file.
    pub fn entries(&mut self) -> Result<Entries> {
        let files: io::Result<Vec<_>> = self.files.iter().map(File::try_clone).collect();
        files.and_then(Entries::open).map_err(Error::temporary)
    }
}

impl Entries {
    fn open(files: impl IntoIterator<Item = File>) -> io::Result<Self> {
        let mut all = Self { files: Vec::new(), heads: BinaryHeap::new() };
        for (index, mut file) in files.into_iter().enumerate() {
            file.rewind()?;
            all.files.push(BufReader::with_capacity(BUFFER, file));
            all.refill(index)?;
        }
        Ok(all)
    }

    fn refill(&mut self, index: usize) -> io::Result<()> {
        let Some(file) = self.files.get_mut(index) else { return Ok(()) };
        if !file.fill_buf()?.is_empty() {
            self.heads.push(Reverse(((read(file)?, read(file)?), index)));
        }
        Ok(())
    }

    fn pop(&mut self) -> io::Result<Option<Entry>> {
        let Some(Reverse((entry, index))) = self.heads.pop() else { return Ok(None) };
        self.refill(index)?;
        Ok(Some(entry))
    }

    /// The key of the next entry.
    pub fn next_key(&self) -> Option<&[u8]> {
        self.heads.peek().map(|Reverse(((key, _), _))| key.as_slice())
    }
}

impl Iterator for Entries {
    type Item = Result<(Vec<u8>, Vec<u8>)>;

    fn next(&mut self) -> Option<Self::Item> {
        self.pop().map_err(Error::temporary).transpose()
    }
}

fn write(file: &mut impl Write, parts: [&[u8]; 2]) -> io::Result<()> {
    parts.iter().try_for_each(|part| {
        file.write_all(&u32::try_from(part.len()).map_err(io::Error::other)?.to_le_bytes())?;
        file.write_all(part)
    })
}

fn read(file: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    file.read_exact(&mut length)?;
    let mut part = vec![0; usize::try_from(u32::from_le_bytes(length)).map_err(io::Error::other)?];
    file.read_exact(&mut part)?;
    Ok(part)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_come_sorted_from_few_files_whatever_their_number() {
        for count in [0_u32, 1, 40, 2000] {
            let mut sorter = Sorter { budget: 200, ..Sorter::default() };
            let entry = |it: u32| ((it * 7919 % 500).to_string().into(), it.to_be_bytes().into());
            let mut expected: Vec<Entry> = (0..count).map(entry).collect();
            for (key, value) in &expected {
                sorter.push(key, value).unwrap();
                assert!(sorter.bytes.len() < 200 && sorter.files.len() < 3 * FAN_IN);
            }
            expected.sort();
            let mut all = sorter.finish().unwrap();
            for _ in 0..2 {
                assert_eq!(
                    all.entries().unwrap().map(Result::unwrap).collect::<Vec<_>>(),
                    expected
                );
            }
        }
    }
}
