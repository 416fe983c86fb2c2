//! Steps of a restore. Each decision is recorded before it is carried out.

use std::cmp::Ordering;

use api::init_protocol::restore_report::{REVISION_JUMP, RestoreReport};
use api::names::{annotations, objects, ports};
use api::resources::status::{
    ClusterStatus, FrozenSource, Health, LastRestoreStatus, MemberStatus, Phase, Records,
    RestoreCause, RestoreStatus, RestoredInPlace, Role,
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use planner::{BackupRef, Restore};

use crate::apply::step::{StepRunner, in_place};
use crate::clock;
use crate::error::Error;
use crate::observe::backups::restore_kind::{RestoreKind, Server};
use crate::observe::old_cluster::copy_source::frozen;
use crate::observe::pods::restore::report_of;
use crate::observe::state::ClusterState;
use crate::record::restore;
use crate::resources::member_start::{MemberStart, RestoreOrigin};
use crate::spec;
use crate::spec::origin::uid_in;
use crate::status::loss::{self, Loss};
use crate::status::members;
use crate::status::outcome::StepOutcome;

impl StepRunner<'_> {
    /// Replaces the record whole.
    pub async fn record_restore(&mut self, restore: &Restore) -> Result<StepOutcome, Error> {
        let highest = highest(
            self.current,
            self.answers.chosen.as_ref().map(|it| it.highest),
            &restore.stage,
        );
        let raised_by = match &restore.stage {
            planner::RestoreStage::Restoring { backup, .. } => {
                self.raise(restore.cause, backup, highest)
            }
            planner::RestoreStage::Saving { .. } => None,
        };
        let mut written = restore::write(restore, &self.cluster.name, raised_by);
        written.message = self.answers.chosen.as_ref().map(|chosen| chosen.message.clone());
        written.asked = self.answers.chosen.as_ref().and_then(|chosen| chosen.asked.clone());
        written.revision = self.answers.chosen.as_ref().and_then(|chosen| chosen.revision);
        self.update_status(|status| {
            if let planner::RestoreCause::Recovery(number) = restore.cause {
                count_recovery(status, i32::try_from(number).unwrap_or(i32::MAX));
            }
            status.highest_revision = Some(highest);
            // A node that fails from now on has no member any more, and no newer data.
            let is_saved = status.hibernation.as_ref().is_some_and(|it| it.backup.is_some());
            if is_saved && in_place::running(status).is_some() {
                status.member_statuses =
                    members::ended(std::mem::take(&mut status.member_statuses));
            }
            status.restore = Some(written);
        })
        .await
    }

    fn raise(&self, cause: planner::RestoreCause, backup: &BackupRef, highest: i64) -> Option<i64> {
        if cause == planner::RestoreCause::Manual && self.cluster.keep_revisions {
            return None;
        }
        Some(highest.saturating_sub(backup.revision).saturating_add_unsigned(REVISION_JUMP))
    }

    pub async fn create_restored(
        &mut self,
        number: u32,
        backup: &BackupRef,
    ) -> Result<StepOutcome, Error> {
        let recorded = self.current.cluster.status.as_ref().and_then(|it| it.restore.as_ref());
        let raised_by = recorded.and_then(|restore| restore.raised_by);
        let up_to = recorded.and_then(|restore| restore.revision);
        let kind = RestoreKind::of(self.current);
        let (name, namespace) = (&self.cluster.name.name, &self.cluster.name.namespace);
        let (host, uid) = match kind.server() {
            Server::Sidecar => {
                self.flush_log().await;
                (objects::backup_sidecar_host(name, namespace), None)
            }
            Server::ForSpec | Server::ForRequest => {
                (objects::restore_reader_host(name, namespace), uid_in(&backup.location))
            }
        };
        let origin = RestoreOrigin {
            backup: backup.id.clone(),
            manifest_digest: backup.manifest_digest.clone(),
            from: format!("https://{host}:{}", ports::SIDECAR),
            uid,
            tls_secret: objects::backup_client_tls(name),
            key_secret: kind.key(self.current, self.cluster).map(|key| key.name),
            raised_by,
            up_to,
            without_passwords: kind.accepts_missing_passwords(self.current),
            skips_leased: kind.skips_leased(&self.current.cluster.spec),
        };
        let begun = self.create_new_member(number, &MemberStart::Restored(origin)).await;
        self.unless_last_good_template(begun)
    }

    /// The sidecar may have received changes that are not in the store yet. A store that does not take them now must not
    /// keep the cluster from coming back.
    async fn flush_log(&self) {
        let Some(sidecar) = &self.sidecar else { return };
        if let Err(error) = sidecar.flush_log().await {
            let name = &self.cluster.name.name;
            tracing::warn!(name, %error, "the newest changes may be missing from the restored data");
        }
    }

    /// Lets a rebuild continue above the restored etcd, even if the namespace is lost before that has a backup. A store
    /// that refuses the record must not keep the cluster from coming back either.
    async fn store_first_revision(&self, kind: RestoreKind<'_>) {
        let restore = self.current.cluster.status.as_ref().and_then(|it| it.restore.as_ref());
        let first = restore.and_then(|it| it.backup.as_ref()?.revision.checked_add(it.raised_by?));
        // The revisions for `spec.restore` were reserved in the source's stores.
        let Some(revision) = first.filter(|_| kind.server() != Server::ForSpec) else { return };
        let recorded = match &self.sidecar {
            Some(sidecar) => {
                sidecar.record_own_restore(revision).await.map_err(|it| it.to_string())
            }
            None => Err("the backup sidecar is not running".to_owned()),
        };
        if let Err(error) = recorded {
            let name = &self.cluster.name.name;
            tracing::warn!(
                name,
                error,
                "a rebuild before the next backup may use the restored etcd's revisions again"
            );
        }
    }

    fn frozen_for(&self) -> Option<String> {
        frozen(&self.current.cluster).map(|frozen| pause(frozen, clock::now()))
    }

    /// Makes the first member the cluster, in one write of the status.
    pub async fn finish_restore(
        &mut self,
        cluster_id: u64,
        number: u32,
    ) -> Result<StepOutcome, Error> {
        let restored = self.current.pods.get(&number).map(|pod| report_of(pod));
        let mut restored = restored.unwrap_or_default();
        self.settle_restored_alarms(number, &mut restored.remarks).await?;
        restored.remarks.extend(self.corruption_warnings().await);
        restored.remarks.extend(self.frozen_for());
        let kind = RestoreKind::of(self.current);
        self.store_first_revision(kind).await;
        let requested = spec::restore::requested(&self.current.cluster);
        let name = self.cluster.name.member(number);
        let pod = self.current.pods.get(&number);
        let runs = pod.and_then(|pod| pod.annotations().get(annotations::ETCD_VERSION).cloned());
        let node = pod.and_then(|pod| pod.spec.as_ref()?.node_name.clone());
        self.update_status(|status| {
            status.current_version = runs.or(status.current_version.take());
            status.served = true;
            status.cluster_id = Some(etcd::ClusterId(cluster_id).to_string());
            status.member_statuses = vec![alone(name, node)];
            status.adoption = None;
            conclude(status, &restored, kind, requested);
        })
        .await?;
        // From the status on, a deletion of this Cluster does not let the copied etcd accept writes again.
        self.remove_adoption_finalizer().await.map(|()| StepOutcome::Done)
    }
}

/// The phase `Recovering` and its Event follow in the next write. Until then, a new recovery must not look finished.
fn count_recovery(status: &mut ClusterStatus, number: i32) {
    if number > status.recoveries && matches!(status.phase, Some(Phase::Running | Phase::Healing)) {
        status.phase = Some(Phase::NoQuorum);
    }
    status.recoveries = number;
}

/// How long clients could not write, for a copy of an etcd that is frozen.
fn pause(frozen: &FrozenSource, now: Timestamp) -> String {
    let seconds = now.duration_since(frozen.since.0).as_secs();
    format!(
        "the source etcd refused writes for {seconds} s until this cluster was serving, and still does: to end that, \
         run `etcdctl alarm disarm` there"
    )
}

/// The row of the only member.
fn alone(name: String, node: Option<String>) -> MemberStatus {
    MemberStatus {
        name,
        id: None,
        role: Role::Leader,
        health: Health::Healthy,
        message: None,
        last_error: None,
        version: None,
        db_size_bytes: None,
        db_size_in_use_bytes: None,
        raft_lag: None,
        surviving_revision: None,
        node,
        address: None,
        since: None,
    }
}

/// Moves the restore to `lastRestore`, and records the highest revision.
fn conclude(
    status: &mut ClusterStatus,
    restored: &RestoreReport,
    kind: RestoreKind<'_>,
    requested: String,
) {
    status.hibernation = None;
    in_place::finish(status);
    let Some(restore) = status.restore.take() else { return };
    let RestoreStatus { cause, backup, raised_by, refused, message, revision: up_to, .. } = restore;
    let Some(backup) = backup else { return };
    let last = restored.revision.and_then(|it| i64::try_from(it).ok()).unwrap_or(backup.revision);
    let revision = last.saturating_add(raised_by.unwrap_or_default());
    status.highest_revision = status.highest_revision.max(Some(revision));
    let is_logged = last > backup.revision;
    let what = match message {
        Some(what) if is_logged && up_to.is_none() => {
            format!("{what}; with all changes up to revision {last} from the change log")
        }
        Some(what) => what,
        None if is_logged => {
            format!("revision {last}, from backup {} and from the change log", backup.id)
        }
        None => format!(
            "revision {last}, from backup {} (finished at {})",
            backup.id, backup.finish_time.0
        ),
    };
    let skipped: Vec<String> = refused.into_iter().filter(|id| *id != backup.id).collect();
    let time = Time(restore::whole_seconds(clock::now()));
    let loss = Loss::of(status, kind, last, restored, &skipped);
    let mut parts = loss.as_ref().map_or_default(Loss::sentences);
    if let Some(loss) = loss {
        loss.record(status.records_mut(), &time);
    }
    let has_other_users = matches!(kind, RestoreKind::InPlace(_))
        && loss::compare_users(status, restored).is_some_and(Ordering::is_ne);
    let warnings = restored.remarks.iter().filter(|warning| !parts.contains(warning));
    let warnings = warnings.map(String::as_str).chain(has_other_users.then_some(loss::OTHER_USERS));
    let details: String = warnings.flat_map(|it| ["; ", it]).collect();
    let message = match kind {
        RestoreKind::Requested => format!("restored, as requested: {what}"),
        RestoreKind::Copy => format!("copied, as spec.adopt asks: {what}"),
        RestoreKind::InPlace(row) => spec::in_place::restored_by(&row.name) + &what,
        RestoreKind::GivenUp(row) => {
            format!("back at the data from before EtcdRestore {}: {what}", row.name)
        }
        RestoreKind::Waking => format!("back from hibernation: {what}"),
        RestoreKind::Recovery | RestoreKind::Repeat(_) => {
            format!("restored, because the quorum was lost: {what}")
        }
    };
    parts.push(message + &details);
    reset_records(status.records_mut(), kind, what + &details, &time);
    let (message, backed_up) = (Some(parts.join("; ")), false);
    // A restore from the same backup goes exactly as far.
    let up_to = Some(last);
    // A recovery does not change what the cluster was created from. Earlier releases did not record that.
    let before = status.last_restore.take();
    let was_requested =
        [Some(cause), before.as_ref().map(|last| last.cause)].contains(&Some(RestoreCause::Manual));
    let asked = before.and_then(|last| last.asked).or(was_requested.then_some(requested));
    status.last_restore =
        Some(LastRestoreStatus { cause, backup, revision, up_to, time, message, backed_up, asked });
}

/// Forgets what belonged to the replaced history, and records how the new one began.
fn reset_records(records: &mut Records, kind: RestoreKind<'_>, description: String, time: &Time) {
    (records.stored_revision, records.seen_revision, records.auth_revision) = (None, None, None);
    (records.credentials, records.restored_in_place) = (None, None);
    match kind {
        RestoreKind::InPlace(row) => {
            let result = RestoredInPlace { name: row.name.clone(), description };
            records.restored_in_place = Some(result);
        }
        RestoreKind::Recovery | RestoreKind::Repeat(_) => {
            records.last_recovery = Some(time.clone());
        }
        RestoreKind::Requested
        | RestoreKind::Copy
        | RestoreKind::Waking
        | RestoreKind::GivenUp(_) => {}
    }
}

/// The highest revision that the status, a backup or a member names.
fn highest(current: &ClusterState, source: Option<i64>, stage: &planner::RestoreStage) -> i64 {
    let status = current.cluster.status.as_ref();
    let recorded = status.and_then(|status| status.highest_revision);
    let recent =
        status.and_then(|status| status.backup_service_status.as_ref()?.recent_backup.as_ref());
    let stored = current.observed.archive.backups().iter().map(|backup| backup.revision);
    let answered = current.observed.leaderless.values().map(|held| held.revision);
    let chosen = match stage {
        planner::RestoreStage::Restoring { backup, .. } => Some(backup.revision),
        planner::RestoreStage::Saving { .. } => None,
    };
    let all = stored.chain(answered).chain(recorded).chain(chosen).chain(source);
    all.chain(recent.map(|backup| backup.revision)).max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use api::resources::{PinnedBackup, status::RestoreStage};

    use super::*;

    fn restoring(raised_by: Option<i64>) -> ClusterStatus {
        let backup = PinnedBackup {
            id: "b".into(),
            manifest_digest: "ab".into(),
            location: "s3://backups".into(),
            revision: 42,
            raft_applied_index: None,
            etcd_cluster_id: None,
            finish_time: Time("2026-11-24T03:00:09Z".parse().unwrap()),
        };
        let restore = RestoreStatus {
            cause: RestoreCause::Recovery,
            first_member: 3,
            stage: RestoreStage::Restoring,
            survivor: None,
            order: 0,
            backup: Some(backup),
            saved: None,
            refused: vec!["a".into()],
            raised_by,
            asked: None,
            message: None,
            revision: None,
        };
        ClusterStatus {
            restore: Some(restore),
            highest_revision: Some(50),
            ..ClusterStatus::default()
        }
    }

    #[test]
    fn a_cluster_is_not_running_when_a_new_recovery_is_counted() {
        for (number, expected) in [(0, Phase::Running), (1, Phase::NoQuorum)] {
            let mut status = restoring(None);
            status.phase = Some(Phase::Running);
            count_recovery(&mut status, number);
            assert_eq!((status.recoveries, status.phase), (number, Some(expected)));
        }
    }

    #[test]
    fn a_recovery_records_the_stored_changes_that_it_has_dropped() {
        for (kind, stored, log_refused, is_dropped) in [
            (RestoreKind::Recovery, Some(42), None, false),
            (RestoreKind::Recovery, None, None, false),
            (RestoreKind::Recovery, Some(67), None, true),
            (RestoreKind::Recovery, None, Some("a piece is missing".to_owned()), true),
            (RestoreKind::Requested, Some(67), None, false),
        ] {
            let mut status = restoring(Some(1_000));
            status.records_mut().stored_revision = stored;
            let report = RestoreReport { log_refused, ..RestoreReport::default() };
            conclude(&mut status, &report, kind, String::new());
            let dropped = status.records().dropped_changes.map(|it| (it.restored, it.stored));
            assert_eq!(dropped, is_dropped.then_some((42, stored)), "{kind:?} {report:?}");
            assert_eq!(status.records().stored_revision, None);
        }
    }

    #[test]
    fn a_restore_that_is_over_is_the_last_one_and_says_what_it_used_up() {
        let mut status = restoring(Some(1_000));
        let warnings = vec!["its NOSPACE alarm has been cleared".to_owned()];
        conclude(
            &mut status,
            &RestoreReport { remarks: warnings, ..RestoreReport::default() },
            RestoreKind::Recovery,
            String::new(),
        );
        assert_eq!(status.restore, None);
        assert_eq!(status.highest_revision, Some(1_042));
        let last = status.last_restore.unwrap();
        assert_eq!(last.revision, 1_042);
        let message = last.message.unwrap();
        for words in ["backup b ", "damaged: a", "NOSPACE"] {
            assert!(message.contains(words), "{message}");
        }
    }

    #[test]
    fn revisions_that_were_kept_do_not_lower_what_is_known() {
        let mut status = restoring(None);
        let logged = RestoreReport { revision: Some(45), ..RestoreReport::default() };
        conclude(&mut status, &logged, RestoreKind::Recovery, String::new());
        assert_eq!(status.highest_revision, Some(50));
        let last = status.last_restore.unwrap();
        assert_eq!(last.revision, 45);
    }

    #[test]
    fn the_message_begins_with_the_loss_and_names_the_restored_revision() {
        let mut status = restoring(None);
        status.records_mut().stored_revision = Some(67);
        let gap = "a piece is missing".to_owned();
        let report = RestoreReport {
            revision: Some(45),
            remarks: vec![gap.clone()],
            log_refused: Some(gap),
            ..RestoreReport::default()
        };
        conclude(&mut status, &report, RestoreKind::Recovery, String::new());
        assert_eq!(
            status.last_restore.unwrap().message.unwrap(),
            "lost the changes after revision 45, up to at least 67; a piece is missing; skipped as damaged: a; restored, \
             because the quorum was lost: revision 45, from backup b and from the change log"
        );
    }

    fn see(status: &mut ClusterStatus, revision: i64) {
        let seen = serde_json::json!({"revision": revision, "time": "2026-11-24T03:12:40Z"});
        status.records_mut().seen_revision = serde_json::from_value(seen).unwrap();
    }

    #[test]
    fn a_recovery_reports_what_etcd_had_and_no_store_got() {
        let loss = "lost the changes after revision 42, up to at least 4310, which etcd had at 2026-11-24T03:12:40Z; ";
        for (kind, seen, is_said) in [
            (RestoreKind::Recovery, 4310, true),
            (RestoreKind::Recovery, 42, false),
            (RestoreKind::Waking, 42, false),
            (RestoreKind::Requested, 4310, false),
        ] {
            let mut status = restoring(Some(1_000));
            see(&mut status, seen);
            conclude(&mut status, &RestoreReport::default(), kind, String::new());
            let records = status.records();
            let message = status.last_restore.unwrap().message.unwrap();
            assert_eq!(message.starts_with(loss), is_said, "{message}");
            assert_eq!(message.contains("lost the changes"), is_said, "{message}");
            let recorded = records.lost_changes.map(|it| (it.restored, it.seen));
            assert_eq!(recorded, is_said.then_some((42, 4310)));
            assert_eq!(records.loss_unacknowledged, is_said);
            assert_eq!((records.dropped_changes, records.seen_revision), (None, None));
            assert_eq!(records.last_recovery.is_some(), kind == RestoreKind::Recovery);
        }
    }

    #[test]
    fn the_revisions_that_an_earlier_restore_has_skipped_are_no_loss() {
        for (seen, is_lost) in [(1_042, false), (1_043, true)] {
            let (mut status, report) = (restoring(Some(1_000)), RestoreReport::default());
            conclude(&mut status, &report, RestoreKind::Recovery, String::new());
            see(&mut status, seen);
            status.restore = restoring(Some(2_000)).restore;
            conclude(&mut status, &report, RestoreKind::Recovery, String::new());
            assert_eq!(status.records().lost_changes.is_some(), is_lost);
        }
    }
}
