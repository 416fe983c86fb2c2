//! Whether defragmenting, compacting or deleting would make a database smaller.

use archive_reader::Totals;
use serde::Serialize;

use crate::terminal::output::bytes;

/// An action helps if it frees at least one part in this many of the database.
const WORTHWHILE: u64 = 10;

#[derive(Debug, Serialize)]
pub(crate) struct Advice {
    action: &'static str,
    /// An estimate of what it frees, in addition to the actions before it.
    bytes: u64,
    helps: bool,
    pub text: String,
}

impl Advice {
    /// The action that loses least comes first.
    pub(super) fn all(totals: &Totals) -> [Self; 3] {
        let size = totals.space.size;
        let defragmented = totals.defragmented.min(size);
        let compacted = totals.compacted.min(defragmented);
        let emptied = totals.emptied.min(compacted);
        let advice = |action, freed: u64, if_so: String, if_not: String| {
            let helps = freed >= size / WORTHWHILE;
            Self { action, bytes: freed, helps, text: if helps { if_so } else { if_not } }
        };
        let (free, old, live) =
            (size - defragmented, defragmented - compacted, compacted - emptied);
        [
            advice(
                "defragment",
                free,
                format!("Defragmenting would help: it leaves about {}.", bytes(defragmented)),
                format!(
                    "Defragmenting alone would not help: it leaves about {}.",
                    bytes(defragmented)
                ),
            ),
            advice(
                "compact",
                old,
                format!(
                    "Compacting would help: with a defragmentation, it leaves about {}.",
                    bytes(compacted)
                ),
                format!("Compacting would not help: it frees only about {}.", bytes(old)),
            ),
            advice(
                "delete",
                live,
                format!(
                    "Deleting keys would help, if you then compact and defragment: it frees up to {}.",
                    bytes(live)
                ),
                format!("Deleting keys would not help: it frees at most {}.", bytes(live)),
            ),
        ]
    }
}
