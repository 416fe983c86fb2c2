//! What changed inside the values, as unified diffs. All functions block, and use temporary files.

use std::time::Duration;

use archive_reader::{Difference, Entries, Sorter, Values, parse_key, printable};
use kube_objects::Error;
use similar::TextDiff;

/// After this time the diff of one value is still correct, but may be longer than necessary.
const SEARCH_LIMIT: Duration = Duration::from_secs(2);

/// The patch of each key whose value differs, in the order of [`archive_reader::differences`].
pub(super) struct Patches(Entries);

impl Patches {
    pub fn new(mut before: Values, mut after: Values) -> anyhow::Result<Self> {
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
                let patch = patch(earlier.as_deref(), later.as_deref());
                sorter.push(&place(revision, &key), patch.as_bytes())?;
            }
        }
        Ok(Self(sorter.finish()?.entries()?))
    }

    /// Call it for every difference, in order.
    pub fn take(&mut self, difference: &Difference) -> anyhow::Result<String> {
        let place = place(difference.revision, &parse_key(difference.key.key.as_bytes()));
        let entry =
            if self.0.next_key() == Some(&place) { self.0.next().transpose()? } else { None };
        Ok(match entry {
            Some((_, patch)) => String::from_utf8(patch)?,
            None => "# the value is the same\n".to_owned(),
        })
    }
}

fn place(revision: Option<u64>, key: &[u8]) -> Vec<u8> {
    [&revision.unwrap_or(0).to_be_bytes(), key].concat()
}

/// The values differ.
fn patch(earlier: Option<&[u8]>, later: Option<&[u8]>) -> String {
    let [old, new] = [earlier, later].map(|value| value.map(text).unwrap_or_default());
    if old != new {
        let diff = TextDiff::configure().timeout(SEARCH_LIMIT).diff_lines(&old, &new);
        return diff.unified_diff().to_string();
    }
    match kube_objects::decode(later.unwrap_or_default()) {
        Ok(_) => "# only metadata.managedFields or the encoding differs\n".to_owned(),
        Err(Error::NotAnObject) => "# the bytes differ, but look the same as text\n".to_owned(),
        Err(error) => format!("# the bytes differ, but {error}\n"),
    }
}

/// Safe on a terminal.
fn text(value: &[u8]) -> String {
    match kube_objects::decode(value) {
        Err(Error::NotAnObject) => printable(value) + "\n",
        _ => printable(kube_objects::display(value).as_bytes()),
    }
}
