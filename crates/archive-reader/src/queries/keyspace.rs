//! The keys in a database. Memory does not grow with their number. All functions block.

use std::fs::File;

use archive::base::digest::Digest;
use snapshot::{Database, Record, RecordSize, Space};

use crate::base::error::{Error, Result};
use crate::base::external_sort::{Entries, Sorted, Sorter};
use crate::base::key::Selection;
use crate::restoring::database::file::DatabaseFile;

/// An open database. It stays readable if its file is deleted.
#[derive(Debug)]
pub struct Keyspace(Database<File>);

/// The last change of a key, without the value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRow {
    /// Its `value` is empty.
    pub record: Record,
    /// The SHA-256 of the value, if it was asked for.
    // The rows of a `ValueHasher` have its digest instead.
    pub digest: Option<[u8; 32]>,
}

/// The last change of each key, in the order of the keys. A deleted key has its deletion, unless etcd has compacted it.
#[derive(Debug)]
pub struct Rows(Entries);

impl Keyspace {
    /// The file must be checked.
    pub fn open(file: &DatabaseFile) -> Result<Self> {
        let opened = File::open(&file.path).map_err(Error::temporary)?;
        Ok(Self(Database::open(opened, file.size).map_err(|error| unreadable(&error))?))
    }

    /// Calls `visit` with every stored change of the selected keys, oldest first, until it fails.
    pub fn records(
        &self,
        selection: &Selection,
        mut visit: impl FnMut(Record) -> Result<()>,
    ) -> Result<()> {
        let mut result = Ok(());
        let walked = self.0.records(|record| {
            if result.is_ok() && selection.contains(&record.key) {
                result = visit(record);
            }
        });
        walked.map_err(|error| unreadable(&error)).and(result)
    }

    /// Like [`Self::records`], with the sizes of all changes.
    pub(super) fn space(
        &self,
        mut visit: impl FnMut(RecordSize<'_>) -> Result<()>,
    ) -> Result<Space> {
        let mut result = Ok(());
        let walked = self.0.space(|record| {
            if result.is_ok() {
                result = visit(record);
            }
        });
        result.and(walked.map_err(|error| unreadable(&error)))
    }

    /// The last change of a key, with its value. It may be a deletion.
    pub fn get(&self, key: &[u8]) -> Result<Option<Record>> {
        let mut last = None;
        self.records(&Selection::new(vec![key.to_vec()], Vec::new()), |record| {
            last = Some(record);
            Ok(())
        })?;
        Ok(last)
    }

    /// The users and roles.
    pub fn accounts(&self) -> Result<snapshot::Accounts> {
        self.0.accounts().map_err(|error| unreadable(&error))
    }

    /// Sorts the selected keys in temporary files.
    pub fn rows(&self, selection: &Selection, with_digests: bool) -> Result<Rows> {
        self.rows_seeing(selection, with_digests, |_| {})
    }

    /// Like [`Self::rows`], and shows `see` every stored change of the selected keys, which saves a second pass.
    pub fn rows_seeing(
        &self,
        selection: &Selection,
        with_digests: bool,
        mut see: impl FnMut(&Record),
    ) -> Result<Rows> {
        self.rows_by(selection, |record| {
            see(record);
            Ok(with_digests.then(|| *Digest::of(&record.value).as_bytes()))
        })
    }

    /// Like [`Self::rows`], with the digests that `digest_of` computes.
    pub(super) fn rows_by(
        &self,
        selection: &Selection,
        mut digest_of: impl FnMut(&Record) -> Result<Option<[u8; 32]>>,
    ) -> Result<Rows> {
        let mut sorter = Sorter::default();
        self.records(selection, |record| {
            sorter.push(&record.key, &encode(&record, digest_of(&record)?))
        })?;
        Rows::of(&mut sorter.finish()?)
    }
}

impl Rows {
    fn of(sorted: &mut Sorted) -> Result<Self> {
        sorted.entries().map(Self)
    }

    /// The key of the next row.
    pub fn next_key(&self) -> Option<&[u8]> {
        self.0.next_key()
    }
}

impl Iterator for Rows {
    type Item = Result<KeyRow>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            match self.0.next()? {
                Ok((key, _)) if self.0.next_key() == Some(&key) => {}
                entry => return Some(entry.and_then(|(key, value)| decode(key, &value))),
            }
        }
    }
}

/// The revision comes first and is big-endian, so that the changes of one key sort by age.
fn encode(record: &Record, digest: Option<[u8; 32]>) -> Vec<u8> {
    let Record { mod_revision, sub_revision, create_revision, version, lease, .. } = *record;
    let (lease, is_deletion) = (lease.cast_unsigned(), record.is_deletion.into());
    let numbers = [mod_revision, sub_revision, create_revision, version, lease, is_deletion];
    let numbers = numbers.map(u64::to_be_bytes);
    [numbers.as_flattened(), digest.as_ref().map_or(&[], |digest| digest)].concat()
}

fn decode(key: Vec<u8>, value: &[u8]) -> Result<KeyRow> {
    let Some((numbers, digest)) = value.as_chunks::<8>().0.split_first_chunk::<6>() else {
        return Err(Error::temporary(std::io::ErrorKind::InvalidData.into()));
    };
    let [mod_revision, sub_revision, create_revision, version, lease, is_deletion] =
        numbers.map(u64::from_be_bytes);
    let (lease, is_deletion, value) = (lease.cast_signed(), is_deletion != 0, Vec::new());
    let record = Record {
        key,
        value,
        create_revision,
        mod_revision,
        sub_revision,
        version,
        lease,
        is_deletion,
    };
    Ok(KeyRow { record, digest: digest.as_flattened().try_into().ok() })
}

fn unreadable(error: &snapshot::Error) -> Error {
    Error::disk("reading the database")(std::io::Error::other(error.to_string()))
}
