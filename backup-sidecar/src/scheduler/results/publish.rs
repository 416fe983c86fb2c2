//! Brings the status and the metrics up to date with the archive.

use std::time::Duration;

use api::names::reason::Reason;
use api::sidecar_protocol::{ApiError, RecentBackup};
use archive_reader::Backup;

use super::super::failures::Work;
use super::super::state::Scheduler;
use crate::lineage::Operator;

/// The unit of sizes in the API, as in the 2017 operator: 10⁶ bytes.
const MEGABYTE: f64 = 1e6;

impl Scheduler {
    /// Makes one update, because a waiting reader wakes at each: it must not see a new backup with an old time.
    pub(in crate::scheduler) fn publish(&self) {
        let metrics = &self.context.metrics;
        let own = self.listing.as_ref().map_or_default(|listing| listing.own.clone());
        // Without the operator, an etcd that goes back gets another archive.
        let diverged = archive_reader::divergence(&own)
            .filter(|_| Operator::owns(&self.context.archive))
            .map(|message| ApiError { reason: Reason::HistoryDiverged.name().to_owned(), message });
        let histories = archive_reader::diverged_backups(&own)
            .filter(|_| diverged.is_some())
            .map(|(earlier, present)| vec![earlier.to_string(), present.id.to_string()]);
        self.shared.backups.send_replace(own);
        self.shared.status.update(|status| {
            let no_room = self.no_room.as_ref().filter(|_| !self.failures.has(Work::Backup));
            let worst = no_room.map(|it| (Work::Backup, it)).or(self.failures.worst());
            status.failing = worst.map(|(_, failing)| failing.clone());
            if self.takes_backups() {
                let report = status.protection.get_or_insert_default();
                report.only_deletions_fail = worst.map(|(work, _)| work >= Work::Retention);
                report.diverged = diverged;
                report.evidence.get_or_insert_default().histories = histories.unwrap_or_default();
                let mut checks = self.shared.checks.current();
                checks.needs_backup = worst.is_some_and(|(work, _)| work == Work::Backup)
                    && !self.failures.is_backup_refused();
                report.evidence.get_or_insert_default().checks = Some(checks);
            }
            let Some(listing) = &self.listing else { return };
            let stored: u64 = listing.own.iter().map(|known| known.stored.stored_size).sum();
            let mut earlier = self.shared.copy.as_ref().map_or_default(|copy| copy.earlier());
            earlier.extend(listing.earlier.iter().map(|known| (known.archive.clone(), known.id)));
            let [own, earlier] =
                [listing.own.len(), earlier.len()].map(|count| u64::try_from(count).unwrap_or(0));
            let newest = listing.newest_good();
            status.last_success = self.last.map(|last| last.finished);
            status.recent_backup = newest.map(|known| recent(known));
            status.backups = own;
            status.backup_size = megabytes(stored);
            status.earlier_backups = earlier;
            status.unlisted = false;
            metrics.set_last_success(status.last_success);
            metrics.set_archive(own, stored, earlier);
        });
    }
}

fn recent(known: &Backup) -> RecentBackup {
    let backup = &known.stored;
    let took = Duration::try_from(backup.finish_time.duration_since(backup.start_time));
    let took = took.unwrap_or_default();
    RecentBackup {
        creation_time: backup.finish_time.to_string(),
        size: megabytes(backup.stored_size),
        version: backup.etcd_version.clone(),
        time_took_in_second: took.as_secs() + u64::from(took.subsec_nanos() > 0),
        id: backup.id.clone(),
        revision: backup.revision,
    }
}

/// Rounded up to a thousandth, so that no backup has the size 0.
fn megabytes(bytes: u64) -> f64 {
    let kilobytes = u32::try_from(bytes.div_ceil(1000)).unwrap_or(u32::MAX);
    f64::from(kilobytes) * 1e3 / MEGABYTE
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_smallest_backup_has_a_size() {
        let shown = [0, 1, 1000, 1001, 2_500_000].map(|bytes| format!("{}", megabytes(bytes)));
        assert_eq!(shown, ["0", "0.001", "0.001", "0.002", "2.5"]);
    }
}
