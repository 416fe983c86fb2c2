//! Whether backups are known to fail because of the first store.

use crate::sidecar::watch::SidecarReport;

/// One failed attempt is tried again by the sidecar itself.
pub const ATTEMPTS: u32 = 2;

/// The reasons with which a store refuses every backup.
const OF_THE_STORE: [&str; 8] = [
    "Full",
    "NoBucket",
    "Credentials",
    "Denied",
    "WrongAddress",
    "Untrusted",
    "Unavailable",
    "Unsupported",
];
/// How the sidecar's messages about deletions begin. A store may refuse those and still take backups.
const OF_DELETIONS: [&str; 2] =
    ["old backups cannot be deleted", "abandoned uploads cannot be removed"];

/// Why the first store would refuse a backup now, in the sidecar's words. `None` if that is not known.
pub fn store_problem(report: &SidecarReport) -> Option<&str> {
    let failing = report.status.as_ref()?.failing.as_ref()?;
    let is_of_store = OF_THE_STORE.contains(&failing.reason.as_str());
    let is_of_deletion = OF_DELETIONS.iter().any(|start| failing.message.starts_with(start));
    (failing.attempts >= ATTEMPTS && is_of_store && !is_of_deletion).then_some(&failing.message)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use api::sidecar::{Failing, SidecarStatus};

    use super::*;

    #[test]
    fn only_a_store_that_refuses_backups_repeatedly_counts() {
        for (attempts, reason, message, expected) in [
            (2, "Full", "the store is full", true),
            (1, "Full", "the store is full", false),
            (9, "EtcdUnreachable", "no member answers", false),
            (9, "Denied", "old backups cannot be deleted: access denied", false),
        ] {
            let since = jiff::Timestamp::UNIX_EPOCH;
            let failing =
                Some(Failing { since, attempts, reason: reason.into(), message: message.into() });
            let status = Some(Arc::new(SidecarStatus { failing, ..SidecarStatus::default() }));
            let report = SidecarReport { status, ..SidecarReport::default() };
            assert_eq!(store_problem(&report), expected.then_some(message));
        }
    }
}
