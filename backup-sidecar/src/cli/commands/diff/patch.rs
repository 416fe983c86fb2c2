//! What changed inside the values, as unified diffs. All functions block, and use temporary files.

use std::time::Duration;

use anyhow::Context;
use archive_reader::{Difference, Entries, Sorter, Values, parse_key};
use encryption::AtRest;
use kube_objects::Error;
use similar::TextDiff;

use crate::reading::plain;

/// After this time the diff of one value is still correct, but may be longer than necessary.
const SEARCH_LIMIT: Duration = Duration::from_secs(2);

/// The patch of each key whose value differs, in the order of [`archive_reader::differences`].
pub(super) struct Patches {
    /// The stored bytes of the earlier and then of the later value. A patch may have decrypted text, which must not
    /// reach a temporary file.
    values: Entries,
    at_rest: AtRest,
}

impl Patches {
    /// Collects the values that differ between two moments. Both inputs are sorted by key.
    pub fn new(mut before: Values, mut after: Values, at_rest: AtRest) -> anyhow::Result<Self> {
        let mut sorter = Sorter::default();
        while let Some(key) = before.next_key().into_iter().chain(after.next_key()).min() {
            let key = key.to_vec();
            let take = |values: &mut Values| {
                if values.next_key() == Some(&key) { values.next().transpose() } else { Ok(None) }
            };
            let earlier = take(&mut before)?;
            let later = take(&mut after)?;
            let revision = later.as_ref().map(|row| row.revision);
            let [earlier, later] = [earlier, later].map(|row| row.and_then(|row| row.value));
            if earlier != later {
                let sort_key = sort_key(revision, &key);
                for (side, value) in [(Side::Earlier, earlier), (Side::Later, later)] {
                    sorter.push(&sort_key, &SortedValue { value }.encode(side))?;
                }
            }
        }
        Ok(Self { values: sorter.finish()?.entries()?, at_rest })
    }

    /// Returns the patch for the next difference. Call it for every difference, in order.
    pub fn take(&mut self, difference: &Difference) -> anyhow::Result<String> {
        let key = parse_key(difference.key.key.as_bytes());
        if self.values.next_key() != Some(&sort_key(difference.revision, &key)) {
            return Ok("# the value is the same\n".to_owned());
        }
        let earlier = self.next_value()?;
        let later = self.next_value()?;
        Ok(patch(&self.at_rest, &key, [earlier.as_deref(), later.as_deref()]))
    }

    fn next_value(&mut self) -> anyhow::Result<Option<Vec<u8>>> {
        let (_, entry) = self.values.next().context("a temporary file is incomplete")??;
        Ok(SortedValue::decode(&entry).value)
    }
}

/// Which of the two compared moments a value is from.
#[derive(Clone, Copy)]
enum Side {
    Earlier,
    Later,
}

/// A value as the sorter holds it: a byte for its [`Side`], a byte that says whether it exists, and then its bytes.
struct SortedValue {
    /// `None` if the key has no value at that moment, which differs from an empty value.
    value: Option<Vec<u8>>,
}

impl SortedValue {
    const ABSENT: u8 = 0;
    const PRESENT: u8 = 1;

    fn encode(self, side: Side) -> Vec<u8> {
        // The sorter orders entries with the same key by their bytes, so this puts the earlier value first.
        let side = match side {
            Side::Earlier => 0,
            Side::Later => 1,
        };
        match self.value {
            Some(value) => [&[side, Self::PRESENT][..], &value].concat(),
            None => vec![side, Self::ABSENT],
        }
    }

    fn decode(entry: &[u8]) -> Self {
        match entry {
            [_side, Self::PRESENT, value @ ..] => Self { value: Some(value.to_vec()) },
            _ => Self { value: None },
        }
    }
}

/// Sorts like [`archive_reader::differences`]: by the revision of the key's last change, with 0 if there is none, and
/// then by key.
fn sort_key(revision: Option<u64>, key: &[u8]) -> Vec<u8> {
    [&revision.unwrap_or(0).to_be_bytes(), key].concat()
}

/// The unified diff from the earlier to the later of two different values. If both look the same as text, returns a
/// comment that says what differs.
fn patch(at_rest: &AtRest, key: &[u8], values: [Option<&[u8]>; 2]) -> String {
    let text = |value| plain::lines(at_rest, key, value);
    let [old, new] = values.map(|value| value.map_or_default(text));
    if old != new {
        let diff = TextDiff::configure().timeout(SEARCH_LIMIT).diff_lines(&old, &new);
        return diff.unified_diff().to_string();
    }
    let later = match values.map(|value| plain::bytes(at_rest, key, value.unwrap_or_default())) {
        [Ok(earlier), Ok(later)] if earlier == later => {
            return "# only the encryption differs\n".to_owned();
        }
        [_, Ok(later)] => later,
        [_, Err(error)] => return format!("# the bytes differ, but {error}\n"),
    };
    match kube_objects::decode(&later) {
        Ok(_) => "# only metadata.managedFields or the encoding differs\n".to_owned(),
        Err(Error::NotAnObject) => "# the bytes differ, but look the same as text\n".to_owned(),
        Err(error) => format!("# the bytes differ, but {error}\n"),
    }
}
