//! The values of any number of keys, in the order of the keys and in bounded memory.

use crate::base::error::{Error, Result};
use crate::base::external_sort::{Entries, Sorter};
use crate::base::key::Selection;
use crate::queries::keyspace::Keyspace;

/// The last change of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyValue {
    /// The key.
    pub key: Vec<u8>,
    /// The revision of the change.
    pub revision: u64,
    /// `None` for a deletion.
    pub value: Option<Vec<u8>>,
}

/// The last change of each key. A deleted key has its deletion, unless etcd has compacted it.
#[derive(Debug)]
pub struct Values(Entries);

impl Keyspace {
    /// Sorts the selected keys with their values in temporary files. Blocks.
    pub fn values(&self, selection: &Selection) -> Result<Values> {
        let mut sorter = Sorter::default();
        self.records(selection, |record| {
            // Big-endian, so that the changes of one key sort by age.
            let head = [record.mod_revision, record.sub_revision, record.is_deletion.into()];
            let head = head.map(u64::to_be_bytes);
            sorter.push(&record.key, &[head.as_flattened(), &record.value].concat())
        })?;
        Ok(Values(sorter.finish()?.entries()?))
    }
}

impl Values {
    /// The next key.
    pub fn next_key(&self) -> Option<&[u8]> {
        self.0.next_key()
    }
}

impl Iterator for Values {
    type Item = Result<KeyValue>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            match self.0.next()? {
                Ok((key, _)) if self.0.next_key() == Some(&key) => {}
                entry => return Some(entry.and_then(|(key, entry)| decode(key, &entry))),
            }
        }
    }
}

fn decode(key: Vec<u8>, entry: &[u8]) -> Result<KeyValue> {
    let damaged = || Error::temporary(std::io::ErrorKind::InvalidData.into());
    let head = entry.as_chunks::<8>().0.first_chunk::<3>().ok_or_else(damaged)?;
    let [revision, _, is_deletion] = head.map(u64::from_be_bytes);
    let value = entry.get(size_of_val(head)..).filter(|_| is_deletion == 0);
    Ok(KeyValue { key, revision, value: value.map(<[u8]>::to_vec) })
}
