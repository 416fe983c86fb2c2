//! Prints counts of changes by prefix: the bursts of `history --summary`, and the top of a preview.

use archive_reader::Burst;
use jiff::Timestamp;
use serde::Serialize;

use crate::terminal::output;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Counts {
    created: u64,
    changed: u64,
    deleted: u64,
    prefix: String,
    /// Whether `prefix` is the only key.
    is_key: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Line {
    first_revision: u64,
    last_revision: u64,
    time: Option<Timestamp>,
    #[serde(flatten)]
    counts: Counts,
}

impl Counts {
    pub fn of(burst: &Burst) -> Self {
        let Burst { created, changed, deleted, is_key, .. } = *burst;
        Self { created, changed, deleted, prefix: burst.prefix(), is_key }
    }

    /// The columns `CHANGES` and `PREFIX`. `words` follow the numbers of created, changed and deleted keys.
    pub fn cells(&self, words: [&str; 3]) -> [String; 2] {
        let counts = [self.created, self.changed, self.deleted].into_iter().zip(words);
        let parts =
            counts.filter(|(count, _)| *count > 0).map(|(count, word)| format!("{count} {word}"));
        let prefix = if self.prefix.is_empty() { "''" } else { &self.prefix };
        [parts.collect::<Vec<_>>().join(", "), prefix.to_owned()]
    }
}

impl Line {
    pub fn of(burst: &Burst) -> Self {
        let [first_revision, last_revision] = burst.revisions;
        Self { first_revision, last_revision, time: burst.time, counts: Counts::of(burst) }
    }
}

/// Prints nothing without lines.
pub(crate) fn print(lines: &[Line]) -> anyhow::Result<()> {
    let row = |line: &Line| {
        let (first, last) = (line.first_revision, line.last_revision);
        let revisions = if first == last { first.to_string() } else { format!("{first}-{last}") };
        let [changes, prefix] = line.counts.cells(["created", "changed", "deleted"]);
        [revisions, line.time.map_or_else(|| "?".to_owned(), output::time), changes, prefix]
    };
    let rows: Vec<_> = lines.iter().map(row).collect();
    if rows.is_empty() {
        Ok(())
    } else {
        output::table(["REVISIONS", "TIME", "CHANGES", "PREFIX"], &rows)
    }
}
