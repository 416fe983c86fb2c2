//! The names of all fault points, by program.

/// The steps of the operator. Each has a point before it and a point after it.
const STEPS: [&str; 38] = [
    "create-seed",
    "create-restored",
    "create-joiner",
    "mark-served",
    "record-served",
    "delete-pod",
    "add-learner",
    "promote",
    "remove-member",
    "move-leader",
    "record-saving",
    "record-restoring",
    "order-snapshot",
    "finish-restore",
    "abort-recovery",
    "return-member",
    "renew-pod",
    "delete-claim",
    "record-upgrade",
    "give-up-pods",
    "order-backup",
    "try-image",
    "end-trial",
    "set-image",
    "settle-image",
    "finish-upgrade",
    "compact",
    "defragment",
    "disarm",
    "record-hibernation",
    "record-in-place",
    "freeze",
    "unfreeze",
    "record-adoption",
    "finish-adoption",
    "remove-old-member",
    "freeze-source",
    "unfreeze-source",
];

/// Points between the calls of a step, around other work of the operator, and around the restore server and drills.
const BETWEEN: [&str; 19] = [
    "reserved",
    "pod-gone",
    "before-admit",
    "after-admit",
    "before-report",
    "after-report",
    "before-reader",
    "reader-secrets",
    "reader-config",
    "reader-service",
    "after-reader",
    "reader-pod-gone",
    "reader-service-gone",
    "reader-secret-gone",
    "reader-gone",
    "before-drill",
    "after-drill",
    "after-drill-verdict",
    "before-end-drill",
];

/// Points of a backup, of the change log and of the copy.
const SIDECAR: [&str; 14] = [
    "after-attempt",
    "mid-upload",
    "after-parts",
    "before-data",
    "after-data",
    "after-manifest",
    "after-piece",
    "mid-merge",
    "mid-copy",
    "copy-before-read-back",
    "copy-after-data",
    "copy-after-manifest",
    "copy-after-piece",
    "mid-repair",
];

/// Points of `put-back` and `serve --standalone`. The operator's sidecar never reaches them, so no [`Program`] lists them.
#[cfg(debug_assertions)]
const WITHOUT_OPERATOR: [&str; 3] = ["mid-put-back", "before-settle", "before-session"];

/// Points of a restore.
const RESTORE_INIT: [&str; 8] = [
    "workspace",
    "downloading",
    "downloaded",
    "mid-build",
    "restoring",
    "restored",
    "marked",
    "renamed",
];

/// A program with fault points.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Program {
    /// `etcd-operator`
    Operator,
    /// `etcd-backup-sidecar`
    Sidecar,
    /// `etcd-restore-init`
    RestoreInit,
}

impl Program {
    /// All programs.
    pub const ALL: [Self; 3] = [Self::Operator, Self::Sidecar, Self::RestoreInit];

    /// The name without the common prefix.
    pub fn name(self) -> &'static str {
        match self {
            Self::Operator => "operator",
            Self::Sidecar => "sidecar",
            Self::RestoreInit => "restore-init",
        }
    }

    /// The names of the program's points. No two programs share a name.
    pub fn points(self) -> Vec<String> {
        let all = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        match self {
            Self::Operator => {
                let around = |step| [format!("before-{step}"), format!("after-{step}")];
                let between = BETWEEN.iter().map(|name| (*name).to_owned());
                STEPS.iter().flat_map(around).chain(between).collect()
            }
            Self::Sidecar => all(&SIDECAR),
            Self::RestoreInit => all(&RESTORE_INIT),
        }
    }
}

/// Whether a program has a point with this name.
#[cfg(debug_assertions)]
pub(crate) fn is_listed(name: &str) -> bool {
    let step = name.strip_prefix("before-").or_else(|| name.strip_prefix("after-"));
    step.is_some_and(|step| STEPS.contains(&step))
        || [&BETWEEN[..], &SIDECAR[..], &WITHOUT_OPERATOR[..], &RESTORE_INIT[..]]
            .iter()
            .any(|all| all.contains(&name))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_name_is_used_twice() {
        let all: Vec<String> = Program::ALL.into_iter().flat_map(Program::points).collect();
        let different: BTreeSet<&String> = all.iter().collect();
        assert_eq!(different.len(), all.len());
    }

    #[test]
    fn all_that_is_listed_is_known() {
        let all = Program::ALL.into_iter().flat_map(Program::points);
        assert!(all.into_iter().all(|name| is_listed(&name)));
        assert!(!is_listed("before-lunch"));
    }
}
