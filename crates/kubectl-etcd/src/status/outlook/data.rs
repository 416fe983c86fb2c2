//! What the backups bring back once no member is left.

use api::cluster::{Cluster, ClusterSpec, IfNoBackup, PlainClients};
use api::condition::{AVAILABLE, REBUILDABLE, status};
use api::current::ClusterStatus;
use api::internal::rebuild::{
    BackupFacts, Finding, SecretSource, Site, compare, is_copied, lost_with_kubernetes, needs_copy,
    why_rebuild_is_unproven, why_restore_is_unproven,
};
use api::v1beta1::{BackupPolicy, QuorumLossPolicy};
use jiff::Timestamp;
use kube::ResourceExt;

use super::answer::{Forecast, Outcome, listed};
use crate::status::freshness::overdue;
use crate::status::placement::Placement;
use crate::status::text;

/// The default of `changeLog.maxLoss`.
const MAX_LOSS_SECONDS: f64 = 2.0;
/// The time between two rounds of copying.
const COPY_SECONDS: f64 = 30.0;

pub(super) struct Backups<'a> {
    pub cluster: &'a Cluster,
    pub status: &'a ClusterStatus,
    pub now: Timestamp,
}

impl Backups<'_> {
    pub fn without_members(&self, placement: &Placement) -> Forecast {
        let spec = &self.cluster.spec;
        let Some(policy) = &spec.backup else { return no_backups() };
        if let Some(why) = self.outdated().or_else(|| why_restore_is_unproven(self.status)) {
            return Forecast::new(Outcome::Unproven, why);
        }
        let reads_nodes = self.status.records().reads_nodes;
        let is_manual = spec.recovery.quorum_loss == QuorumLossPolicy::Manual;
        let needs_approval = is_manual || reads_nodes == Some(false);
        let steps = applicable([
            (spec.storage.is_some(), "declared their volumes lost"),
            (spec.paused, "unset spec.paused"),
            (needs_approval, "approved it"),
        ]);
        let mut message = format!("a recovery that loses {}", self.lost_writes(policy, 0.0));
        if !steps.is_empty() {
            message = format!("{message}, once you have {}", listed(&steps));
        }
        let notes = applicable([
            (
                matches!(placement.first_bucket, None | Some(Site::Inside)),
                "the first store is in this Kubernetes, and must not be lost with the members' nodes",
            ),
            (spec.storage.is_none(), "if their nodes are dead, you must confirm that first"),
            (
                reads_nodes.is_none() && !is_manual,
                "if the operator may not read nodes, you must approve it",
            ),
        ]);
        Forecast {
            needs_user: !steps.is_empty() || reads_nodes.is_none(),
            notes: notes.into_iter().map(str::to_owned).collect(),
            ..Forecast::new(Outcome::Recovery, &message)
        }
    }

    pub fn without_kubernetes(&self, placement: &Placement) -> Forecast {
        let Some(policy) = &self.cluster.spec.backup else { return no_backups() };
        let sites = [placement.first_bucket, placement.copy];
        let mut forecast = if sites.contains(&Some(Site::Outside)) {
            self.rebuild(policy, placement)
        } else if let Some(why) = lost_with_kubernetes(sites) {
            Forecast::new(Outcome::NothingBack, why)
        } else {
            Forecast::new(
                Outcome::Unknown,
                "cannot tell whether the bucket is outside this Kubernetes",
            )
        };
        let findings = findings(self.cluster);
        let unsaved =
            findings.iter().filter(|it| it.secret().is_none_or(|secret| !secret.is_saved));
        let notes = unsaved.map(ToString::to_string);
        forecast.notes.extend(notes.filter(|note| !forecast.message.contains(note)));
        forecast
            .notes
            .extend(forgotten_settings(&self.cluster.spec).into_iter().map(str::to_owned));
        forecast
    }

    /// At least one bucket is outside this Kubernetes.
    fn rebuild(&self, policy: &BackupPolicy, placement: &Placement) -> Forecast {
        let sites = [placement.first_bucket, placement.copy];
        if let Some(why) = self.outdated().or_else(|| why_rebuild_is_unproven(self.status, sites)) {
            return Forecast::new(Outcome::Unproven, why);
        }
        let is_from_manifest = if_no_backup(&self.cluster.spec).is_some();
        let findings = findings(self.cluster);
        if let Some(why) = self.rebuild_fault(&findings).filter(|_| is_from_manifest) {
            return Forecast::new(Outcome::Unproven, &why);
        }
        let needs_export =
            findings.iter().filter_map(Finding::secret).any(|it| it.source == SecretSource::Backup);
        let step = match (is_from_manifest, needs_export) {
            (true, false) => "once its manifest and Secrets are applied again",
            (true, true) => "once you have brought back its Secrets",
            (false, _) if policy.encryption.is_some() => "once you have run the Rebuild command",
            (false, _) => "once you have created it with spec.restore",
        };
        // The Rebuild command reads the copy if there is one.
        let reads_copy = needs_copy(sites) || !is_from_manifest && placement.copy.is_some();
        let lost = self.lost_writes(policy, if reads_copy { COPY_SECONDS } else { 0.0 });
        let mut forecast =
            Forecast::new(Outcome::Rebuild, &format!("a rebuild that loses {lost}, {step}"));
        forecast.needs_user = !is_from_manifest || needs_export;
        if is_from_manifest {
            forecast.notes.push("this checks the live spec, not the one in Git".to_owned());
        }
        if sites.contains(&Some(Site::Inside)) {
            forecast.needs_user = true;
            forecast
                .notes
                .push("one bucket is in this Kubernetes, so recreate it first".to_owned());
        }
        if policy.cleanup_backups_on_cluster_delete {
            let note = "if the Cluster is deleted first, so are its backups (cleanupBackupsOnClusterDelete)";
            forecast.notes.push(note.to_owned());
        }
        if placement.copy.is_some()
            && (placement.copy != Some(Site::Outside) || !is_copied(self.status))
        {
            forecast.notes.push(
                "rebuild from the first store, because the copy may be behind or lost too"
                    .to_owned(),
            );
        }
        forecast
    }

    /// The operator also knows the newest backup, but an earlier release does not report on it.
    fn rebuild_fault(&self, findings: &[Finding]) -> Option<String> {
        match self.status.conditions.iter().find(|it| it.type_ == REBUILDABLE) {
            Some(reported) => (reported.status != status::TRUE).then(|| reported.message.clone()),
            None => findings.iter().find(|it| it.is_fault()).map(ToString::to_string),
        }
    }

    /// An operator that cannot read the cluster reports `Stalled` for a new spec, and leaves the other conditions as they are.
    fn outdated(&self) -> Option<&'static str> {
        let generation = self.cluster.metadata.generation;
        let available = self.status.conditions.iter().find(|it| it.type_ == AVAILABLE);
        let observed = available.and_then(|it| it.observed_generation);
        let is_outdated = observed.or(self.status.observed_generation) != generation
            || overdue(self.status, self.now).is_some();
        is_outdated.then_some("the status is out of date")
    }

    /// The writes that a store lacks if it is `delay` seconds behind the first one.
    fn lost_writes(&self, policy: &BackupPolicy, delay: f64) -> String {
        let service = self.status.backup_service_status.clone().unwrap_or_default();
        let is_logging = !service.suspended
            && service.change_log.is_some_and(|log| log.since.is_some() && log.until.is_none());
        if let Some(log) = policy.change_log.as_ref().filter(|_| is_logging) {
            let max_loss = log.max_loss.map_or(MAX_LOSS_SECONDS, |it| it.get().as_secs_f64());
            return format!("about {} s", max_loss + delay);
        }
        let age = service.recent_backup.map(|recent| text::age(&recent.creation_time, self.now));
        format!("the writes since the newest backup ({})", age.unwrap_or_default())
    }
}

fn no_backups() -> Forecast {
    Forecast::new(Outcome::NothingBack, "there are no backups; set spec.backup")
}

/// What the spec alone says about a rebuild.
fn findings(cluster: &Cluster) -> Vec<Finding> {
    let mut spec = cluster.spec.clone();
    // Without `ifNoBackup`, a rebuild gets another `spec.restore`.
    spec.restore.take_if(|restore| restore.if_no_backup.is_none());
    compare(&cluster.name_any(), &spec, &BackupFacts::expected(&spec))
}

/// Settings that are meant to be temporary.
fn forgotten_settings(spec: &ClusterSpec) -> Vec<&'static str> {
    let plain_clients = spec.tls.as_ref().and_then(|tls| tls.plain_clients);
    applicable([
        (
            if_no_backup(spec) == Some(IfNoBackup::StartEmpty),
            "ifNoBackup is still StartEmpty, so a wrong prefix would start an empty cluster; set Wait",
        ),
        (
            plain_clients == Some(PlainClients::Allow),
            "plainClients is still Allow, so clients need no certificate; set Refuse",
        ),
    ])
}

fn if_no_backup(spec: &ClusterSpec) -> Option<IfNoBackup> {
    spec.restore.as_ref()?.if_no_backup
}

/// The texts whose condition holds.
fn applicable<const N: usize>(texts: [(bool, &'static str); N]) -> Vec<&'static str> {
    texts.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect()
}
