//! The keys that differ between two moments.

use std::cmp::Ordering;

use serde::Serialize;

use super::changes::Kind;
use super::keyspace::{KeyRow, Rows};
use crate::base::error::{Error, Result};
use crate::base::external_sort::Sorter;
use crate::base::key::KeyName;

const KINDS: [Kind; 4] = [Kind::Created, Kind::Changed, Kind::Deleted, Kind::Replaced];

/// How a key differs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Difference {
    /// What happened to it.
    pub change: Kind,
    /// The key.
    #[serde(flatten)]
    pub key: KeyName,
    /// The revision of its last change. `None` if etcd has compacted the deletion.
    pub revision: Option<u64>,
}

/// The keys that differ, in the order of their last changes. Blocks, and uses temporary files.
pub fn differences(
    mut before: Rows,
    mut after: Rows,
) -> Result<impl Iterator<Item = Result<Difference>>> {
    let mut sorter = Sorter::default();
    loop {
        let order = match (before.next_key(), after.next_key()) {
            (None, None) => return Ok(sorter.finish()?.entries()?.map(|entry| decode(&entry?))),
            (Some(one), Some(other)) => one.cmp(other),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
        };
        let take = |rows: &mut Rows, is_next: bool| {
            let row = if is_next { rows.next().transpose()? } else { None };
            Ok::<_, Error>(row)
        };
        let earlier = take(&mut before, order.is_le())?.filter(|row| !row.record.is_deletion);
        let later = take(&mut after, order.is_ge())?;
        let Some(kind) = kind(earlier.as_ref(), later.as_ref()) else { continue };
        let revision = later.as_ref().map_or(0, |row| row.record.mod_revision);
        let key = later.or(earlier).map_or_default(|row| row.record.key);
        sorter.push(&[&revision.to_be_bytes()[..], &key].concat(), kind.word().as_bytes())?;
    }
}

fn kind(earlier: Option<&KeyRow>, later: Option<&KeyRow>) -> Option<Kind> {
    match (earlier, later.filter(|row| !row.record.is_deletion)) {
        (None, None) => None,
        (None, Some(_)) => Some(Kind::Created),
        (Some(_), None) => Some(Kind::Deleted),
        // After a restore, one revision number may stand for two values.
        (Some(one), Some(other)) if one == other => None,
        (Some(one), Some(other)) if one.record.create_revision == other.record.create_revision => {
            Some(Kind::Changed)
        }
        (Some(_), Some(_)) => Some(Kind::Replaced),
    }
}

fn decode((key, word): &(Vec<u8>, Vec<u8>)) -> Result<Difference> {
    let change = KINDS.into_iter().find(|kind| kind.word().as_bytes() == word);
    let Some(((revision, key), change)) = key.split_first_chunk().zip(change) else {
        return Err(Error::temporary(std::io::ErrorKind::InvalidData.into()));
    };
    let revision = Some(u64::from_be_bytes(*revision)).filter(|revision| *revision > 0);
    Ok(Difference { change, key: key.into(), revision })
}
