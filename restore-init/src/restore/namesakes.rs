//! Lists the other clusters of the same name, so that users notice if they restore the wrong one.

use archive::formats::{layout::BackupId, lineage::Lineage, manifest::Ancestry};
use archive_reader::RestorePlan;

use crate::{output::print, progress};

pub(super) fn announce(plan: &RestorePlan) {
    let (lineage, ancestry) = (plan.manifest.lineage.valid(), plan.manifest.ancestry.valid());
    let others: Vec<_> = plan
        .namesakes
        .iter()
        .filter(|(uid, (newest, _))| !is_own_past(lineage, ancestry, uid, *newest))
        .collect();
    if others.is_empty() {
        return;
    }
    print(format_args!(
        "selected revision {} of the cluster with UID {}; to restore another cluster of this name, pass its --uid:",
        plan.revision,
        plan.archive.uid()
    ));
    for (uid, (id, size)) in others {
        let (revision, size, start) = (id.revision(), progress::size(*size), id.start());
        print(format_args!(
            "  {uid}: last backup at revision {revision}, {size} compressed, from {start}"
        ));
    }
}

/// Whether the selected etcd has succeeded the one with this UID, and that one has taken no backup since.
fn is_own_past(
    lineage: Option<&Lineage>,
    ancestry: Option<&Ancestry>,
    uid: &str,
    newest: BackupId,
) -> bool {
    // A first backup has no verdict yet. The plan warns separately if the earlier etcd is unrelated.
    let is_earlier = lineage.iter().flat_map(|it| &it.earlier).any(|earlier| {
        earlier.uid == uid
            && newest.start() <= earlier.backup.start()
            && (earlier.is_settled || earlier.verdict.is_none())
    });
    is_earlier || ancestry.and_then(|it| it.settled_up_to(uid)) >= Some(newest.revision())
}

#[cfg(test)]
mod tests {
    use archive::formats::lineage::Verdict;
    use jiff::Timestamp;

    use super::*;

    fn id(revision: u64, second: i64) -> BackupId {
        BackupId::new(revision, Timestamp::from_second(second).unwrap())
    }

    #[test]
    fn the_etcd_from_before_a_restore_is_not_listed_unless_it_went_on_or_is_unrelated() {
        let last = id(31, 100);
        let mut lineage = Lineage::first(id(2, 0)).next("old", last, id(1_000_000_031, 200));
        assert!(is_own_past(Some(&lineage), None, "old", last));
        assert!(!is_own_past(Some(&lineage), None, "old", id(35, 300)));
        assert!(!is_own_past(Some(&lineage), None, "other", last));
        assert!(!is_own_past(None, None, "old", last));
        lineage.add(0, Verdict::Unrelated);
        assert!(!is_own_past(Some(&lineage), None, "old", last));
    }
}
