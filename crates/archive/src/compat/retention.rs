//! Judges backups in the order of their clocks. `archive_reader::Inventory` uses the order that manifests record.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::{
    deleting::retention::{Candidate, Fate, Policy, Verdict, judge_in_order, rank},
    error::{Error, Result},
    formats::layout::BackupId,
    listing::catalogue::{Committed, Listed},
};

impl Candidate {
    /// Builds a candidate from the listing and the manifest.
    pub fn of(listed: &Listed, committed: &Result<Committed>) -> Self {
        let manifest = committed.as_ref().ok().map(|committed| &committed.manifest);
        let flaw = listed.flaw(manifest.map(|manifest| manifest.stored.size));
        Self {
            id: listed.id,
            is_damaged: flaw.is_some() || matches!(committed, Err(Error::Damaged { .. })),
            locked_until: manifest.and_then(|manifest| manifest.locked_until),
        }
    }
}

/// Judges all backups of one archive; the verdicts come newest first.
pub fn judge(
    backups: &[Candidate],
    policy: &Policy,
    pinned: &BTreeSet<BackupId>,
    now: Timestamp,
) -> Vec<Verdict> {
    let backups = backups.iter().map(|one| ((), *one)).collect();
    judge_together(backups, policy, pinned, now).into_iter().map(|((), verdict)| verdict).collect()
}

/// Judges all backups of several archives. `A` identifies the archive.
pub fn judge_together<A: Copy + Ord>(
    mut backups: Vec<(A, Candidate)>,
    policy: &Policy,
    pinned: &BTreeSet<BackupId>,
    now: Timestamp,
) -> Vec<(A, Verdict)> {
    backups.sort_by_key(|(_, one)| Reverse(rank(one.id, now)));
    let newest = backups.first().map(|(archive, _)| *archive);
    judge_in_order(&backups, newest, policy, pinned, now)
}

/// Also keeps these backups, because a change log starts from them.
#[deprecated(note = "use `archive_reader::Inventory::decide`")]
pub fn keep_for_log<A: Copy + Ord>(
    verdicts: &mut [(A, Verdict)],
    begins: &BTreeSet<(A, BackupId)>,
) {
    for (_, verdict) in verdicts.iter_mut().filter(|(of, one)| begins.contains(&(*of, one.id))) {
        let why = "the change log begins with it";
        verdict.why = match verdict.fate {
            Fate::Keep => format!("{}, {why}", verdict.why),
            Fate::Delete | Fate::Later => why.to_owned(),
        };
        verdict.fate = Fate::Keep;
    }
}
