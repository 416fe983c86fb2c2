//! What the backups bring back once no member is left.

use api::decisions::rebuild::{
    Site, lost_with_kubernetes, needs_command, needs_copy, sites, why_restore_is_unproven,
};
use api::names::condition::REBUILDABLE;
use api::resources::Cluster;
use api::resources::spec::{BackupPolicy, QuorumLossPolicy};
use api::resources::status::ClusterStatus;
use jiff::Timestamp;
use kube::ResourceExt;

use super::answer::{Forecast, Outcome, listed};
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
    pub fn without_members(&self) -> Forecast {
        let spec = &self.cluster.spec;
        let Some(policy) = spec.backup.as_ref().filter(|_| self.is_stored()) else {
            return self.no_backups();
        };
        if let Some(why) = why_restore_is_unproven(self.status) {
            return Forecast::new(Outcome::Unproven, why);
        }
        let reads_nodes = self.status.records().reads_nodes;
        let is_manual = spec.recovery.quorum_loss == QuorumLossPolicy::Manual;
        let needs_approval = is_manual || reads_nodes == Some(false);
        let steps = applicable([
            (self.cluster.storage().is_some(), "declared their volumes lost"),
            (spec.paused, "unset spec.paused"),
            (needs_approval, "approved it"),
        ]);
        let mut message = format!("a recovery that loses {}", self.lost_writes(policy, 0.0));
        if !steps.is_empty() {
            message = format!("{message}, once you have {}", listed(&steps));
        }
        let notes = applicable([
            (
                matches!(sites(policy, self.status), [None | Some(Site::Inside), _]),
                "the first store is in this Kubernetes, and must not be lost with the members' nodes",
            ),
            (
                self.cluster.storage().is_none(),
                "if their nodes are dead, you must confirm that first",
            ),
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

    pub fn without_kubernetes(&self) -> Forecast {
        let Some(policy) = self.cluster.spec.backup.as_ref().filter(|_| self.is_stored()) else {
            return self.no_backups();
        };
        let sites = sites(policy, self.status);
        if let Some(why) = lost_with_kubernetes(sites) {
            return Forecast::new(Outcome::NothingBack, why);
        }
        let answer = self
            .status
            .conditions
            .iter()
            .find(|it| it.type_ == REBUILDABLE)
            .map(|it| it.message.clone());
        if self.status.records().rebuildable_generation.is_none() {
            return Forecast::new(
                Outcome::Unproven,
                answer
                    .as_deref()
                    .unwrap_or("the operator has not said whether a rebuild would work"),
            );
        }
        let forecast = if sites.contains(&Some(Site::Outside)) {
            self.rebuild(policy)
        } else {
            Forecast::new(
                Outcome::Unknown,
                "the bucket may be inside this Kubernetes; if it is not, set site: Outside beside its endpoint",
            )
        };
        Forecast { notes: answer.into_iter().collect(), ..forecast }
    }

    fn rebuild(&self, policy: &BackupPolicy) -> Forecast {
        let (spec, sites) = (&self.cluster.effective_spec(), sites(policy, self.status));
        let is_from_manifest = spec.restore.as_ref().is_some_and(|it| it.if_no_backup.is_some());
        let needs_export = needs_command(&self.cluster.name_any(), spec);
        let step = match (is_from_manifest, needs_export) {
            (true, false) => "once its manifest and Secrets are applied again",
            (true, true) => "once you have brought back its Secrets",
            (false, _) => "once you have run the Rebuild command",
        };
        let reads_copy =
            needs_copy(sites) || !is_from_manifest && matches!(sites, [_, Some(Site::Outside)]);
        let lost = self.lost_writes(policy, if reads_copy { COPY_SECONDS } else { 0.0 });
        Forecast {
            needs_user: !is_from_manifest || needs_export || sites.contains(&Some(Site::Inside)),
            ..Forecast::new(Outcome::Rebuild, &format!("a rebuild that loses {lost}, {step}"))
        }
    }

    fn is_stored(&self) -> bool {
        self.status.backup_service_status.as_ref().is_some_and(|it| it.recent_backup.is_some())
    }

    fn no_backups(&self) -> Forecast {
        let why = if self.cluster.spec.backup.is_some() {
            "no backup is stored yet"
        } else {
            "there are no backups; set spec.backup"
        };
        Forecast::new(Outcome::NothingBack, why)
    }

    /// The writes that a store lacks if it is `delay` seconds behind the first one.
    fn lost_writes(&self, policy: &BackupPolicy, delay: f64) -> String {
        let service = self.status.backup_service_status.clone().unwrap_or_default();
        let is_logging = !service.suspended
            && service.change_log.is_some_and(|log| log.since.is_some() && log.until.is_none());
        if let Some(log) = policy.change_log().filter(|_| is_logging) {
            let max_loss = log.max_loss.map_or(MAX_LOSS_SECONDS, |it| it.get().as_secs_f64());
            return format!("about {} s", max_loss + delay);
        }
        let age = service.recent_backup.map(|recent| text::age(&recent.creation_time, self.now));
        format!("the writes since the newest backup ({})", age.unwrap_or_default())
    }
}

/// The texts whose condition holds.
fn applicable<const N: usize>(texts: [(bool, &'static str); N]) -> Vec<&'static str> {
    texts.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect()
}
