//! What a person should do after a restore or a drill.

use std::path::Path;

use api::init_protocol::drill::{DrillReport, DrillResult};

/// After a restore that has succeeded. `is_repeated` means that an earlier run has restored the directory.
pub(crate) fn after_restore(data_dir: &Path, has_others: bool, is_repeated: bool) -> String {
    let dir = data_dir.display();
    let step = if has_others {
        format!("once all members are restored, stop etcd on all of them, and start it on {dir}")
    } else {
        format!("stop etcd, and start it on the data directory {dir}")
    };
    if is_repeated {
        format!("Nothing was changed. Next, unless you have done so: {step}")
    } else {
        format!("Next: {step}")
    }
}

pub(crate) fn after_drill(report: &DrillReport) -> &'static str {
    if report.result == DrillResult::Proven {
        "The drill passed: this backup can be restored."
    } else if report.result == DrillResult::TooSlow {
        "This backup can be restored, but not within --rto. See \"A slow restore\" in `etcd-restore-init run --help`."
    } else if report.result == DrillResult::Disproven {
        "The drill failed. Take a new backup, and run the drill again."
    } else {
        "The drill could not judge the backup. Fix the problem above, and run it again."
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_ends_with_the_directory_to_start_etcd_on() {
        let said = |has_others, is_repeated| after_restore("new".as_ref(), has_others, is_repeated);
        assert_eq!(said(false, false), "Next: stop etcd, and start it on the data directory new");
        assert!(said(true, false).contains("once all members are restored"));
        assert!(said(false, true).starts_with("Nothing was changed."));
    }

    #[test]
    fn only_a_proven_drill_has_passed() {
        use DrillResult::{Disproven, Proven, TooSlow, Undecided};
        for result in [Proven, TooSlow, Disproven, Undecided] {
            let report = DrillReport { result, ..DrillReport::default() };
            assert_eq!(after_drill(&report).contains("passed"), result == Proven);
        }
    }
}
