//! Decides who is wrong if a restored key differs from one member's. Pure.

use api::init_protocol::drill::{Blame, DrillReport};
use api::sidecar_protocol::corruption::NamedMember;
use etcd::Fingerprint;

use super::failure::Failure;

/// What one member has under the key.
pub(super) struct Vote<'a> {
    pub(super) member: &'a NamedMember,
    pub(super) key: Option<Fingerprint>,
    /// Whether that is what was restored.
    pub(super) is_restored: bool,
}

/// A key that differs, in words.
pub(super) struct Difference {
    pub(super) name: String,
    pub(super) how: &'static str,
    pub(super) revision: u64,
}

/// `asked` also counts the members that have no vote, because they have compacted the revision.
pub(super) fn count(
    difference: &Difference,
    votes: &[Vote<'_>],
    asked: usize,
    report: &mut DrillReport,
) -> Failure {
    let Difference { name, how, revision } = difference;
    let found = format!("at revision {revision} the key {name} {how}");
    let agreeing = |one: &Vote<'_>| votes.iter().filter(|other| other.key == one.key).count();
    if votes.iter().all(|one| agreeing(one) == votes.len()) {
        // One member may be corrupt, so it decides only if it is the only one.
        if votes.len() >= asked.min(2) && votes.iter().all(|one| !one.is_restored) {
            return Failure::Disproven(Blame::Backup, found);
        }
        return Failure::Undecided(format!(
            "{found}; etcd compacted that revision before a second member could confirm this"
        ));
    }
    report.members_differ = true;
    let Some(right) = votes.iter().find(|one| agreeing(one) * 2 > asked) else {
        return Failure::Undecided(format!(
            "two members of the running etcd disagree about the key {name}; compare them with `etcdctl endpoint \
             hashkv --cluster`"
        ));
    };
    let wrong = votes.iter().filter(|one| one.key != right.key);
    report.outvoted = wrong.map(|one| one.member.clone()).collect();
    let advice = report.outvoted.iter().map(|NamedMember { id, name: member, .. }| {
        format!(
            "{member} is corrupt: it differs from the majority in the key {name}; replace it with `etcdctl member \
             remove {id}`"
        )
    });
    let advice = advice.collect::<Vec<_>>().join("; ") + ", and then run another drill";
    if right.is_restored {
        Failure::Undecided(advice)
    } else {
        Failure::Disproven(Blame::Backup, format!("{found}; {advice}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is one member's value, and `r` was restored.
    fn counted(values: &str, asked: usize) -> (bool, bool, Vec<String>) {
        let members: Vec<_> = (0..5).map(|id| NamedMember::new(id, "kv")).collect();
        let votes = members.iter().zip(values.bytes()).map(|(member, value)| {
            let one = etcd::KeyValue {
                key: b"k".to_vec(),
                value: vec![value],
                create_revision: 2,
                mod_revision: 2,
                version: 1,
                lease: 0,
            };
            Vote { member, key: Some(one.into()), is_restored: value == b'r' }
        });
        let difference = Difference { name: "k".into(), how: "differs", revision: 2 };
        let mut report = DrillReport::default();
        let failure = count(&difference, &votes.collect::<Vec<_>>(), asked, &mut report);
        let outvoted = report.outvoted.into_iter().map(|member| member.id).collect();
        (matches!(failure, Failure::Disproven(..)), report.members_differ, outvoted)
    }

    #[test]
    fn the_majority_decides_whether_the_backup_or_a_member_is_wrong() {
        assert_eq!(counted("x", 1), (true, false, vec![]));
        assert_eq!(counted("xxx", 3), (true, false, vec![]));
        assert_eq!(counted("x", 3), (false, false, vec![]), "the others have compacted");
        assert_eq!(counted("", 1), (false, false, vec![]));
        assert_eq!(counted("xxr", 3), (true, true, vec!["2".to_owned()]));
        assert_eq!(counted("rxr", 3), (false, true, vec!["1".to_owned()]));
        assert_eq!(counted("rx", 2), (false, true, vec![]));
        assert_eq!(counted("rxy", 3), (false, true, vec![]));
    }
}
