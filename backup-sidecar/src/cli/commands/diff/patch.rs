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
    pub fn new(mut before: Values, mut after: Values, at_rest: AtRest) -> anyhow::Result<Self> {
        let mut sorter = Sorter::default();
        while let Some(key) = before.next_key().into_iter().chain(after.next_key()).min() {
            let key = key.to_vec();
            let take = |values: &mut Values| {
                if values.next_key() == Some(&key) { values.next().transpose() } else { Ok(None) }
            };
            let (earlier, later) = (take(&mut before)?, take(&mut after)?);
            let revision = later.as_ref().map(|row| row.revision);
            let [earlier, later] = [earlier, later].map(|row| row.and_then(|row| row.value));
            if earlier != later {
                let place = place(revision, &key);
                for (side, value) in [(0, earlier), (1, later)] {
                    let head = [side, u8::from(value.is_some())];
                    sorter.push(&place, &[&head[..], &value.unwrap_or_default()].concat())?;
                }
            }
        }
        Ok(Self { values: sorter.finish()?.entries()?, at_rest })
    }

    /// Call it for every difference, in order.
    pub fn take(&mut self, difference: &Difference) -> anyhow::Result<String> {
        let key = parse_key(difference.key.key.as_bytes());
        if self.values.next_key() != Some(&place(difference.revision, &key)) {
            return Ok("# the value is the same\n".to_owned());
        }
        let (earlier, later) = (self.next_value()?, self.next_value()?);
        Ok(patch(&self.at_rest, &key, [earlier.as_deref(), later.as_deref()]))
    }

    fn next_value(&mut self) -> anyhow::Result<Option<Vec<u8>>> {
        let (_, entry) = self.values.next().context("a temporary file is incomplete")??;
        Ok(match &entry[..] {
            [_, 1, value @ ..] => Some(value.to_vec()),
            _ => None,
        })
    }
}

fn place(revision: Option<u64>, key: &[u8]) -> Vec<u8> {
    [&revision.unwrap_or(0).to_be_bytes(), key].concat()
}

/// The earlier and the later value differ.
fn patch(at_rest: &AtRest, key: &[u8], values: [Option<&[u8]>; 2]) -> String {
    let text = |value| plain::lines(at_rest, key, value);
    let [old, new] = values.map(|value| value.map(text).unwrap_or_default());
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
