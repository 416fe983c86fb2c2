//! Decides whether a new cluster restores the data of its name, starts without it or waits. Makes no calls.
//!
//! The new cluster may replace a lost one of the same name, the *source*. It must not silently start with less data
//! than exists, or beside a source that is still running. Data without a manifest cannot be selected.
//!
//! The user *confirms* something by setting an annotation to this Cluster's UID, and makes a *choice* of data with the
//! annotation [`RESTORE_FROM`].

mod advice;
mod waits;

use std::time::Duration;

use api::decisions::rebuild::{Finding, NeededSecret};
use api::names::annotations::RESTORE_FROM;
use api::resources::Cluster;
use api::resources::spec::IfNoBackup;
use api::resources::status::{Choice, TlsMode};
use api::sidecar_protocol::survey::{Holding, Survey};
use api::sidecar_protocol::{Selected, Selection, StoredBackup};
use jiff::Timestamp;

use super::running_source::is_deleted;
use crate::inquire::restore_source::consent::{self, Wait};
use crate::inquire::restore_source::no_data::NoData;
use crate::observe::earlier_cluster::take_over;
use crate::spec::origin;
use crate::spec::source::{self, Search};

/// The remedy for a backup that lacks its manifest.
const RETURN_FILES: &str = "copy the manifest-*.json files back";

pub(super) struct StartFacts<'a> {
    pub cluster: &'a Cluster,
    /// The names of the stores that must answer.
    pub stores: Vec<String>,
    pub survey: &'a Survey,
    /// Why the stores were not listed. The survey is empty then.
    pub failure: Option<NoData>,
    pub left_behind: Option<LeftBehind>,
    /// The comparison of the spec with the selected backup.
    pub findings: &'a [Finding],
    pub missing_secrets: Vec<&'a NeededSecret>,
    /// The UID of a source that was seen running. `track_running_source` sets it.
    pub running_source: Option<String>,
}

/// The PVCs and pods that an earlier cluster of this name has left in the namespace.
pub(super) struct LeftBehind {
    pub uid: String,
    pub names: String,
    /// Set if they come from another namespace. Their members cannot run here, because their peer URLs name that one.
    pub other_namespace: Option<String>,
    /// Whether the new cluster has no data but theirs.
    pub fits: bool,
    /// Whether pods are left. Orphaned members may accept writes after the final backup.
    pub has_pods: bool,
    /// Whether the user has chosen them, but not yet agreed that their data is served without TLS.
    pub awaits_consent: bool,
}

pub(super) enum StartDecision<'a> {
    Restore(&'a Selected),
    /// The restore begins once the status has this TLS mode.
    RecordTls(TlsMode),
    /// The restore begins once the status has this etcd version.
    RecordVersion(String),
    /// Wait for missing Secrets, which a secret manager may still deliver. This is the message for the status.
    AwaitSecrets(String),
    /// Wait for a store that has failed to answer.
    AwaitStore(Wait),
    StartWithout(Option<String>),
    /// Wait until the source counts as stopped, which takes the time `left` unless it writes again.
    AwaitSilence {
        left: Duration,
        why: Wait,
    },
    Blocked(Wait),
}

/// Why the stored data is not simply restored.
struct Obstacle {
    problem: String,
    /// The remedy that needs no decision, if there is one.
    fix: Option<String>,
    /// The other data that could be restored.
    choices: Vec<Choice>,
}

impl<'a> StartFacts<'a> {
    /// Makes the decision. The first rule that matches applies.
    pub(super) fn decide(&self) -> StartDecision<'a> {
        // A store that is missing from the survey may hold the only data, so nothing can be decided.
        if self.survey.stores.len() != self.stores.len() {
            let why = "the restore reader has not listed every store: check that its image is of the operator's release";
            return StartDecision::Blocked(why.to_owned().into());
        }
        if source::is_declined(self.cluster) {
            let key = source::declining_annotation(self.cluster);
            return self.start_without(&format!("the annotation {key} declines any earlier data"));
        }
        if let Some(left) = self.left_behind.as_ref().filter(|it| it.awaits_consent) {
            return StartDecision::Blocked(consent::ask_before_opening(self.cluster, &left.names));
        }
        if let Some(failure) = &self.failure {
            // A rebuild from the copy must not wait for the lost store.
            if origin::wants_latest(self.cluster) && self.left_behind.is_none() {
                return StartDecision::StartWithout(None);
            }
            return self.without_stores(failure);
        }
        if let Some(wait) = self.left_behind_problem() {
            return StartDecision::Blocked(wait);
        }
        // A user who has chosen data expects a restore, so the cluster must not start empty.
        if self.are_stores_empty() && !self.has_choice() {
            return self.without_data();
        }
        if self.spec_names_latest_cluster() && !self.has_choice() {
            return StartDecision::StartWithout(None);
        }
        let selected = match self.selected() {
            Ok(selected) => selected,
            Err(mut obstacle) => {
                obstacle.choices.push(self.empty_start());
                return self.blocked_by(obstacle);
            }
        };
        let backup = &selected.backup;
        if let Some(obstacle) = self.later_data_problem(backup) {
            return self.blocked_by(obstacle);
        }
        if source::search(self.cluster) == Some(Search::Precaution) && !self.has_choice() {
            let StoredBackup { id, revision, finish_time, cluster_uid, .. } = backup;
            let problem = format!(
                "an earlier cluster of this name has left backup {id} (revision {revision}, taken {finish_time:.0})"
            );
            let mut choices = vec![self.restore_from(cluster_uid)];
            choices.extend(self.take_over().filter(|_| !self.are_volumes_superseded()));
            choices.extend(self.declined_sources());
            choices.push(self.empty_start());
            return self.blocked_by(Obstacle { problem, fix: None, choices });
        }
        if let Some(wait) = self.wait_until_source_tls_is_known() {
            return wait;
        }
        if let Some(mode) = consent::tls_to_record(self.cluster, selected) {
            return StartDecision::RecordTls(mode);
        }
        let problem = self.key_problem(backup);
        if let Some(wait) = problem.or_else(|| consent::more_open(self.cluster, selected)) {
            return StartDecision::Blocked(wait);
        }
        let waits = [
            self.wait_for_secrets(backup),
            self.wait_for_source_to_stop(),
            self.wait_for_version_record(),
        ];
        // A wait that needs the user is reported before those that may end by themselves.
        let (blocked, temporary): (Vec<_>, Vec<_>) =
            waits.into_iter().flatten().partition(|wait| matches!(wait, StartDecision::Blocked(_)));
        blocked.into_iter().chain(temporary).next().unwrap_or(StartDecision::Restore(selected))
    }

    fn blocked_by(&self, Obstacle { problem, fix, choices }: Obstacle) -> StartDecision<'a> {
        let remedy = match fix {
            Some(fix) => format!("{fix}; to start without that data, run"),
            None => "to choose the data to start with, run".to_owned(),
        };
        StartDecision::Blocked(self.ask(problem, &remedy, choices))
    }

    /// Starts without earlier data for the reason `why`. Blocks instead if this Cluster has already served clients or
    /// begun a restore.
    fn start_without(&self, why: &str) -> StartDecision<'a> {
        let status = self.cluster.status.as_ref();
        if status.is_some_and(|status| status.served || status.restore.is_some()) {
            let message = format!(
                "{why}, but this Cluster has already been given data: revert your change, or delete the Cluster and \
                 create it again"
            );
            return StartDecision::Blocked(message.into());
        }
        let has_looked = !self.stores.is_empty() || source::is_declined(self.cluster);
        let is_news = has_looked && !source::has_other_source(self.cluster);
        StartDecision::StartWithout(is_news.then(|| format!("starting empty, because {why}")))
    }

    /// Waits for a store that may hold the only data. Kept volumes are at least as new as their cluster's backups.
    fn without_stores(&self, failure: &NoData) -> StartDecision<'a> {
        let choices = self.take_over().into_iter().chain([self.empty_start()]).collect();
        let ask = |why: &String| {
            self.ask(why.clone(), "fix that, or to start without the backups, run", choices)
        };
        match failure {
            NoData::Waiting(why) => StartDecision::AwaitStore(ask(why)),
            NoData::NeedsUser(why) => StartDecision::Blocked(ask(why)),
        }
    }

    fn take_over(&self) -> Option<Choice> {
        let left =
            self.left_behind.as_ref().filter(|it| it.fits && it.other_namespace.is_none())?;
        Some(take_over(&left.uid, &left.names))
    }

    /// Follows the spec when the stores hold nothing.
    fn without_data(&self) -> StartDecision<'a> {
        let why = format!("there is no data {}", self.of_cluster_in_stores());
        if source::search(self.cluster) != Some(Search::Rebuild(IfNoBackup::Wait)) {
            return self.start_without(&why);
        }
        StartDecision::Blocked(self.ask(
            format!("{why}, and spec.restore waits for it"),
            "check the bucket, its prefix and the namespace; to start empty, run",
            vec![self.empty_start()],
        ))
    }

    /// Asks the user if an earlier cluster's PVCs or pods may hold newer data than the backups. That is no problem if
    /// the cluster ended with a final backup and left no pods, or if the user has chosen a backup anyway.
    fn left_behind_problem(&self) -> Option<Wait> {
        let LeftBehind { uid, names, other_namespace, has_pods, .. } = self.left_behind.as_ref()?;
        let ended_with_backup = is_deleted(self.survey, uid) && !has_pods;
        if ended_with_backup || self.has_choice() || self.are_volumes_superseded() {
            return None;
        }
        let mut problem =
            format!("{names} of an earlier cluster ({uid}) may hold newer data than any backup");
        if let Some(home) = other_namespace {
            problem = format!("{problem}, but its members can run only in the namespace {home}");
        }
        let mut choices: Vec<_> = self.take_over().into_iter().collect();
        // A choice also silences `later_data_problem`, so the user must see that problem before choosing.
        let obstacle = match self.selected() {
            Ok(Selected { backup, .. }) => {
                choices.push(self.restore_from(&backup.cluster_uid));
                choices.extend(self.declined_sources().chain([self.empty_start()]));
                self.later_data_problem(backup)
            }
            Err(_) if self.are_stores_empty() => {
                choices.push(self.empty_start());
                None
            }
            Err(mut obstacle) => {
                choices.append(&mut obstacle.choices);
                choices.push(self.empty_start());
                Some(obstacle)
            }
        };
        if let Some(Obstacle { problem: other, .. }) = obstacle {
            problem = format!("{problem}, and {other}");
        }
        Some(self.ask(problem, "to choose the data to start with, run", choices))
    }

    fn selected(&self) -> Result<&'a Selected, Obstacle> {
        let searched = self.of_cluster_in_stores();
        let (problem, fix) = match &self.survey.selection {
            Selection::Found(selected) => return Ok(selected),
            Selection::Ambiguous { why } => {
                return Err(Obstacle { problem: why.clone(), fix: None, choices: self.sources() });
            }
            Selection::Unusable { backup, previous } => {
                return Err(self.unusable(backup, previous.as_deref()));
            }
            _ if self.has_choice() => (
                format!("no backup {searched} matches the annotation {RESTORE_FROM}"),
                "correct or remove it",
            ),
            // Only `Selection::Nothing` is left, because a search has no target that could be too early.
            // A versioned bucket still has the deleted objects.
            _ if self.survey.stores.contains(&Holding::Hidden) => (
                format!("delete markers hide the backups {searched}"),
                "run `etcd-backup-sidecar undelete`",
            ),
            _ => {
                (format!("there are files {searched}, but no backup with a manifest"), RETURN_FILES)
            }
        };
        Err(Obstacle { problem, fix: Some(fix.into()), choices: Vec::new() })
    }

    /// Explains why the selected backup cannot be restored. `previous` is the ID of the last usable backup before it.
    fn unusable(&self, backup: &StoredBackup, previous: Option<&str>) -> Obstacle {
        let id = &backup.id;
        // `damaged` also holds the reason why an intact backup cannot be read.
        let why = backup.damaged.as_deref().unwrap_or_default();
        if backup.is_unread {
            let how = self.how_to_recover_secrets(backup);
            let fix =
                format!("to bring back its key, {how} (docs/rebuild.md#if-the-cluster-waits)");
            let problem = format!("backup {id} may be intact, but cannot be read: {why}");
            let fix = (!self.survey.is_beyond_keys).then_some(fix);
            return Obstacle { problem, fix, choices: Vec::new() };
        }
        Obstacle {
            problem: format!("backup {id} is damaged ({why})"),
            fix: previous.is_none().then(|| "copy an intact backup into the store".to_owned()),
            choices: previous.map(|it| self.restore_previous(backup, it)).into_iter().collect(),
        }
    }

    /// Objects if a store holds data without a manifest that is later than `backup`, and the user has made no choice.
    /// The selection does not see such data, so it would silently go back to an earlier state.
    fn later_data_problem(&self, backup: &StoredBackup) -> Option<Obstacle> {
        let later = self
            .survey
            .clusters
            .iter()
            .find(|cluster| cluster.remains.is_some_and(|time| time > backup.start_time))?;
        (!self.has_choice()).then(|| Obstacle {
            problem: format!(
                "the cluster with UID {} has left later data without a manifest",
                later.uid
            ),
            fix: Some(RETURN_FILES.into()),
            choices: vec![self.restore_from(&backup.cluster_uid)],
        })
    }

    /// Objects if only one of the spec and the backup has encryption.
    fn key_problem(&self, backup: &StoredBackup) -> Option<Wait> {
        let id = &backup.id;
        self.findings.iter().find_map(|finding| match finding {
            Finding::NoKey => Some(format!("backup {id}: {finding}").into()),
            Finding::NotEncrypted => {
                let fix = "if you trust it, set spec.restore.keySecret to \"\" until the new cluster has a backup";
                Some(format!("backup {id}: {finding}: {fix}").into())
            }
            _ => None,
        })
    }

    /// When the cluster with this UID took its last backup.
    fn last_backup_of(&self, uid: &str) -> Option<Timestamp> {
        Some(self.survey.clusters.iter().find(|it| it.uid == uid)?.last_backup?.finished)
    }

    /// Whether the selected backup is from a later cluster, which has already started without the volumes.
    fn are_volumes_superseded(&self) -> bool {
        let (Some(left), Ok(Selected { backup, .. })) = (&self.left_behind, self.selected()) else {
            return false;
        };
        let is_earlier =
            self.last_backup_of(&left.uid).is_some_and(|last| last < backup.start_time);
        is_earlier && left.uid != backup.cluster_uid && !left.has_pods
    }

    /// Whether `spec.restore` names a UID, and no cluster of the name has stored anything that it lacks or since.
    fn spec_names_latest_cluster(&self) -> bool {
        let location = self.cluster.spec.restore.as_ref().and_then(|it| it.location.as_ref());
        let Some(uid) = location.and_then(|it| it.uid.as_deref()) else { return false };
        let own = self.last_backup_of(uid);
        self.selected().is_ok_and(|it| it.backup.cluster_uid == uid)
            || own.is_some()
                && self.survey.clusters.iter().all(|it| self.last_backup_of(&it.uid) <= own)
    }

    fn are_stores_empty(&self) -> bool {
        self.survey.stores.iter().all(|store| *store == Holding::Nothing)
            && self.survey.selection == Selection::Nothing
    }

    fn has_choice(&self) -> bool {
        source::choice(self.cluster).is_some()
    }
}
