//! What the scheduler publishes and the API reads: the status, and the state of each order.
//!
//! Readers can wait for a change instead of polling. The status has a sequence number that grows with each change. It
//! begins with the start time of the process, so that it also grows over restarts.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use api::sidecar_protocol::evidence::{Evidence, StoreCheck};
use api::sidecar_protocol::{BackupRequest, ProtectionReport, RequestState, SidecarStatus};
use jiff::Timestamp;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::backup::job::Progress;

/// Finished orders that are kept in memory. Older ones are found by their manifests.
const MAX_FINISHED: usize = 256;

#[derive(Debug)]
pub(crate) struct PublishedStatus {
    status: watch::Sender<SidecarStatus>,
    orders: watch::Sender<Orders>,
    /// The progress of the backup that runs.
    running: Mutex<Option<Arc<Progress>>>,
}

#[derive(Debug, Default)]
struct Orders {
    all: BTreeMap<String, Order>,
    /// How many have finished.
    finished: u64,
}

#[derive(Debug)]
struct Order {
    request: BackupRequest,
    progress: Option<Arc<Progress>>,
    /// How many orders had finished before this one; absent while it is open.
    finished: Option<u64>,
}

impl PublishedStatus {
    pub(crate) fn new(now: Timestamp) -> Self {
        let sequence = u64::try_from(now.as_millisecond()).unwrap_or(0);
        let status = SidecarStatus { sequence, unlisted: true, ..SidecarStatus::default() };
        let (orders, running) = (watch::Sender::default(), Mutex::default());
        Self { status: watch::Sender::new(status), orders, running }
    }

    pub(crate) fn current(&self) -> SidecarStatus {
        self.status.borrow().clone()
    }

    /// Changes the status. Waiting readers wake only if the status differs after that.
    pub(crate) fn update(&self, change: impl FnOnce(&mut SidecarStatus)) {
        self.status.send_if_modified(|status| {
            let before = status.clone();
            change(status);
            let has_changed = *status != before;
            status.sequence = before.sequence + u64::from(has_changed);
            has_changed
        });
    }

    /// Wakes the waiting readers for a change of the log's status, which the API adds.
    pub(crate) fn announce(&self) {
        self.status.send_modify(|status| status.sequence += 1);
    }

    /// Changes the report about keys and the copy.
    pub(crate) fn update_protection(&self, change: impl FnOnce(&mut ProtectionReport)) {
        self.update(|status| change(status.protection.get_or_insert_default()));
    }

    pub(crate) fn update_evidence(&self, change: impl FnOnce(&mut Evidence)) {
        self.update_protection(|report| change(report.evidence.get_or_insert_default()));
    }

    /// Records that the change log reaches further, without a new sequence number. That happens every minute while
    /// clients write, and each new number costs the operator a reconcile and a listing.
    pub(super) fn advance_plan(&self, found: &StoreCheck) {
        self.status.send_if_modified(|status| {
            let evidence = status.protection.as_mut().and_then(|it| it.evidence.as_mut());
            if let Some(check) = evidence.and_then(|it| it.store.as_mut())
                && let (Some(plan), Some(later)) = (&mut check.plan, &found.plan)
                && plan.backup == later.backup
                && plan.revision < later.revision
            {
                plan.revision = later.revision;
                check.reported_revision = found.reported_revision;
            }
            false
        });
    }

    /// The status as soon as its sequence number differs from `after`, at the latest after `wait`. A higher number
    /// than ours comes from an earlier process whose clock was ahead, so it is outdated too.
    pub(crate) async fn wait_for_change(&self, after: u64, wait: Duration) -> SidecarStatus {
        let mut changes = self.status.subscribe();
        let other = changes.wait_for(|status| status.sequence != after);
        match timeout(wait, other).await {
            Ok(Ok(status)) => status.clone(),
            Ok(Err(_)) | Err(_) => self.current(),
        }
    }

    pub(crate) fn order(&self, id: &str) -> Option<BackupRequest> {
        self.orders.borrow().get(id)
    }

    /// The order as soon as it has finished, at the latest after `wait`. `is_behind` is set if the order waits for
    /// another backup that made progress meanwhile.
    pub(crate) async fn wait_for_order(&self, id: &str, wait: Duration) -> Option<BackupRequest> {
        let before = self.progress();
        let request = self.finished_or_current(id, wait).await?;
        // A pending order with a message has failed and waits for its retry.
        let is_new = request.state == RequestState::Pending && request.message.is_none();
        let is_behind = is_new && before.is_some() && self.progress() != before;
        Some(BackupRequest { is_behind, ..request })
    }

    async fn finished_or_current(&self, id: &str, wait: Duration) -> Option<BackupRequest> {
        let mut changes = self.orders.subscribe();
        let finished = changes
            .wait_for(|orders| orders.all.get(id).is_none_or(|order| is_finished(&order.request)));
        match timeout(wait, finished).await {
            Ok(Ok(orders)) => orders.get(id),
            Ok(Err(_)) | Err(_) => self.order(id),
        }
    }

    /// Sets the progress of the backup that runs; nothing while none runs.
    pub(crate) fn set_running(&self, progress: Option<Arc<Progress>>) {
        *self.running.lock().unwrap_or_else(PoisonError::into_inner) = progress;
    }

    fn progress(&self) -> Option<u64> {
        let running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        running.as_ref().map(|progress| progress.total())
    }

    pub(crate) fn set_order(&self, request: BackupRequest, progress: Option<Arc<Progress>>) {
        self.orders.send_modify(|orders| orders.insert(request, progress));
    }
}

impl Orders {
    fn get(&self, id: &str) -> Option<BackupRequest> {
        let Order { request, progress, .. } = self.all.get(id)?;
        let received = progress.as_ref().map_or(request.received, |progress| progress.read());
        Some(BackupRequest { received, ..request.clone() })
    }

    fn insert(&mut self, request: BackupRequest, progress: Option<Arc<Progress>>) {
        let finished = is_finished(&request).then_some(self.finished);
        self.finished += u64::from(finished.is_some());
        self.all.insert(request.id.clone(), Order { request, progress, finished });
        let all = self.all.iter();
        let mut finished: Vec<_> =
            all.filter_map(|(id, order)| Some((order.finished?, id.clone()))).collect();
        finished.sort_unstable();
        for (_, id) in finished.iter().take(finished.len().saturating_sub(MAX_FINISHED)) {
            self.all.remove(id);
        }
    }
}

fn is_finished(request: &BackupRequest) -> bool {
    matches!(request.state, RequestState::Stored | RequestState::Failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status() -> PublishedStatus {
        PublishedStatus::new(Timestamp::UNIX_EPOCH)
    }

    fn request(id: &str, state: RequestState) -> BackupRequest {
        BackupRequest {
            id: id.into(),
            state,
            received: 0,
            backup: None,
            message: None,
            failed: None,
            is_behind: false,
        }
    }

    #[test]
    fn only_a_plan_that_reaches_further_keeps_the_number() {
        let status = status();
        for (backup, revision, sequence) in [("a", 40, 1), ("a", 50, 1), ("a", 45, 2), ("b", 60, 3)]
        {
            let plan = serde_json::json!({"backup": backup, "revision": revision});
            let check = serde_json::json!({"plan": plan, "reportedRevision": revision});
            let check = serde_json::from_value(check).unwrap();
            status.advance_plan(&check);
            status.update_evidence(|evidence| evidence.store = Some(check));
            assert_eq!(status.current().sequence, sequence, "{backup} {revision}");
        }
    }

    #[test]
    fn a_status_that_is_the_same_keeps_its_number() {
        let status = status();
        status.update(|status| status.backups = 3);
        status.update(|status| status.backups = 3);
        assert_eq!((status.current().sequence, status.current().backups), (1, 3));
    }

    #[tokio::test(start_paused = true)]
    async fn a_waiting_caller_gets_the_next_change_or_an_answer_after_its_wait() {
        let status = status();
        let wait = Duration::from_secs(30);
        let before = tokio::time::Instant::now();
        assert_eq!(status.wait_for_change(0, wait).await.sequence, 0);
        assert_eq!(before.elapsed(), wait);
        let change = async { status.update(|status| status.backups = 1) };
        let (found, ()) = tokio::join!(status.wait_for_change(0, wait), change);
        assert_eq!((found.sequence, before.elapsed()), (1, wait));
        // A number of an earlier process.
        assert_eq!(status.wait_for_change(99, wait).await.sequence, 1);
        assert_eq!(before.elapsed(), wait);
    }

    #[tokio::test(start_paused = true)]
    async fn an_order_is_waited_for_until_its_end() {
        let status = status();
        assert_eq!(status.wait_for_order("a", Duration::from_secs(9)).await, None);
        status.set_order(request("a", RequestState::Uploading), None);
        let end = async { status.set_order(request("a", RequestState::Failed), None) };
        let (found, ()) = tokio::join!(status.wait_for_order("a", Duration::from_secs(9)), end);
        assert_eq!(found.unwrap().state, RequestState::Failed);
    }

    #[test]
    fn an_order_shows_progress_while_its_backup_is_read_back() {
        let (status, progress) = (status(), Arc::new(Progress::default()));
        status.set_order(request("a", RequestState::Uploading), Some(progress.clone()));
        progress.add_received(100);
        progress.set_read_back(20);
        assert_eq!(status.order("a").unwrap().received, 120);
    }

    #[tokio::test(start_paused = true)]
    async fn an_order_that_waits_is_behind_another_backup_for_as_long_as_that_moves() {
        let (status, progress) = (status(), Arc::new(Progress::default()));
        let wait = Duration::from_secs(5);
        let is_behind = async || status.wait_for_order("a", wait).await.unwrap().is_behind;
        let moving = async || {
            let further = async {
                tokio::time::sleep(wait / 2).await;
                progress.add_received(1);
            };
            tokio::join!(is_behind(), further).0
        };
        status.set_order(request("a", RequestState::Pending), None);
        assert!(!moving().await, "nothing is being taken");
        status.set_running(Some(progress.clone()));
        assert!(moving().await);
        assert!(!is_behind().await, "it stands still");
        let failed =
            BackupRequest { message: Some("full".into()), ..request("a", RequestState::Pending) };
        status.set_order(failed, None);
        assert!(!moving().await, "it had its turn");
        status.set_order(request("a", RequestState::Uploading), None);
        assert!(!moving().await, "it is its turn");
    }

    #[test]
    fn the_orders_that_ended_first_are_forgotten_first_and_open_ones_never() {
        let status = status();
        status.set_order(request("open", RequestState::Pending), None);
        for number in 0..300 {
            status.set_order(request(&format!("{number}"), RequestState::Stored), None);
        }
        let is_known = |id: &str| status.order(id).is_some();
        assert!(is_known("open") && is_known("299") && is_known("44") && !is_known("43"));
    }
}
