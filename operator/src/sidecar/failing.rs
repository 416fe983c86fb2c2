//! Whether backups are known to fail because of the first store.

use api::decisions::recoverability::{ATTEMPTS, refuses_any_write};

use crate::sidecar::watch::SidecarReport;

/// Why the first store would refuse a backup now, in the sidecar's words. `None` if that is not known.
pub fn store_problem(report: &SidecarReport) -> Option<&str> {
    let status = report.status.as_ref()?;
    let failing = status.failing.as_ref()?;
    let is_of_store = failing.reason == "Full" || refuses_any_write(&failing.reason);
    (failing.attempts >= ATTEMPTS && is_of_store && !status.only_deletions_fail)
        .then_some(&failing.message)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use api::sidecar_protocol::{Failing, ProtectionReport, SidecarStatus};

    use super::*;

    #[test]
    fn only_a_store_that_refuses_backups_repeatedly_counts() {
        for (attempts, reason, only_deletions_fail, expected) in [
            (2, "Full", false, true),
            (1, "Full", false, false),
            (9, "EtcdUnreachable", false, false),
            (9, "Denied", true, false),
        ] {
            let (since, message) = (jiff::Timestamp::UNIX_EPOCH, "why");
            let only_deletions_fail = Some(only_deletions_fail);
            let protection =
                Some(ProtectionReport { only_deletions_fail, ..ProtectionReport::default() });
            let failing =
                Some(Failing { since, attempts, reason: reason.into(), message: message.into() });
            let status = Some(Arc::new(
                SidecarStatus { failing, protection, ..SidecarStatus::default() }.into(),
            ));
            let report = SidecarReport { status, ..SidecarReport::default() };
            assert_eq!(store_problem(&report), expected.then_some(message));
        }
    }
}
