//! What the user can do while the start waits: the parts of the messages, and the choices of the questions.

use std::cmp::Reverse;

use api::decisions::{export_command::NOTED_KEY_ID, rebuild::secrets_command};
use api::init_protocol::drill::{COPY, FIRST};
use api::names::annotations::{REPLACES_STATEFULSET, RESTORE_FROM, SOURCE_STOPPED};
use api::resources::status::Choice;
use api::sidecar_protocol::survey::{Holding, SurveyedCluster};
use api::sidecar_protocol::{Selection, StoredBackup};
use kube::ResourceExt;

use super::{StartFacts, Wait};
use crate::spec::{question, source};

/// Keeps the status small if a name had many clusters.
const MOST_NAMED: usize = 8;
/// So many characters of a UID are in the name of a choice, unless another UID begins with the same.
const SHORT_UID: usize = 8;

impl StartFacts<'_> {
    /// A wait that one of the `choices` ends. `remedy` is followed by the command that shows them.
    pub(super) fn ask(&self, problem: String, remedy: &str, choices: Vec<Choice>) -> Wait {
        Wait::ask(self.cluster, problem, remedy, choices)
    }

    pub(super) fn how_to_recover_secrets(&self, backup: &StoredBackup) -> String {
        let encryption = self.cluster.spec.backup.as_ref().and_then(|it| it.encryption.as_ref());
        let inputs = if encryption.is_some_and(|it| !it.escrow.is_empty()) {
            format!("your escrow key in escrow.txt and its noted key ID as {NOTED_KEY_ID}")
        } else {
            "your backup key in key.txt".to_owned()
        };
        match self.export_secrets(backup) {
            Some(command) => format!("run `{command}` with {inputs}"),
            None => "run your saved rebuild command with --secrets-only (docs/rebuild.md#rebuild-from-git)".into(),
        }
    }

    /// `None` unless `spec.backup` names the bucket that is restored.
    fn export_secrets(&self, backup: &StoredBackup) -> Option<String> {
        let spec = &source::with_source(self.cluster).into_owned().spec;
        if spec.restore.as_ref()?.location.is_some() {
            return None;
        }
        let (policy, namespace) = (spec.backup.as_ref()?, self.cluster.namespace()?);
        let name = self.cluster.name_any();
        let stores = [FIRST, COPY].into_iter().zip(&self.survey.stores);
        stores.filter(|(_, holding)| **holding == Holding::Objects).find_map(|(store, _)| {
            secrets_command(&namespace, &name, &backup.cluster_uid, policy, store)
        })
    }

    /// Returns words such as `of shop/kv in s3://near or s3://far`, which follow "data" or "backup" in a message.
    pub(super) fn of_cluster_in_stores(&self) -> String {
        let namespace = self.cluster.namespace().unwrap_or_default();
        let stores =
            if self.stores.is_empty() { "a store".into() } else { self.stores.join(" or ") };
        format!("of {namespace}/{} in {stores}", self.cluster.name_any())
    }

    /// A choice that sets the annotation to this Cluster's UID.
    fn confirmation(&self, key: &str, effect: &str, gives_up: String) -> Choice {
        question::choice(key, self.cluster.uid().unwrap_or_default(), effect.into(), gives_up)
    }

    pub(super) fn empty_start(&self) -> Choice {
        let location = self.cluster.spec.restore.as_ref().and_then(|it| it.location.as_ref());
        let mut lost = self.data_besides(location.and_then(|it| it.uid.as_deref()));
        if self.failure.is_some() {
            lost.push("any backups of this name, which cannot be listed now".into());
        } else if lost.is_empty() {
            lost.push(format!(
                "any data that is hidden, misplaced or elsewhere; no backup {} is visible",
                self.of_cluster_in_stores()
            ));
        }
        let replaced = self.cluster.annotations().get(REPLACES_STATEFULSET);
        lost.extend(
            replaced.map(|name| format!("the data of the StatefulSet {name}, if there is one")),
        );
        let effect = if source::has_other_source(self.cluster) {
            "the cluster starts with the data that its spec names"
        } else {
            "the cluster starts without data"
        };
        self.confirmation(source::declining_annotation(self.cluster), effect, lost.join("; "))
    }

    /// It names no revision. That of a running source would change the question faster than a person can answer.
    pub(super) fn source_stopped(&self, uid: &str) -> Choice {
        self.confirmation(
            SOURCE_STOPPED,
            "the restore no longer waits for that cluster to stop",
            format!(
                "nothing if the cluster with UID {uid} is stopped; otherwise all its later writes, and two clusters \
                 will accept writes"
            ),
        )
    }

    pub(super) fn sources(&self) -> Vec<Choice> {
        let mut all = self.newest_first();
        all.retain(|it| it.last_backup.is_some());
        all.iter().map(|it| self.restore_from(&it.uid)).collect()
    }

    /// One choice for each cluster whose data an earlier answer has given up, because that may have been a mistake.
    pub(super) fn declined_sources(&self) -> impl Iterator<Item = Choice> {
        let declined = self.newest_first().into_iter().filter(|it| it.is_declined);
        declined.map(|it| self.restore_from(&it.uid))
    }

    pub(super) fn restore_from(&self, uid: &str) -> Choice {
        let own = self.survey.clusters.iter().find(|it| it.uid == uid);
        let described = own.map_or_else(|| format!("the cluster with UID {uid}"), describe);
        let mut lost = self.data_besides(Some(uid));
        lost.extend(own.filter(|it| it.remains.is_some()).map(|_| {
            format!(
                "the writes of the cluster with UID {uid} that only its incomplete backups have"
            )
        }));
        if lost.is_empty() || own.is_some_and(|it| !it.is_deleted) {
            lost.push(format!("any writes that the cluster with UID {uid} has not stored"));
        }
        self.source_choice(uid, format!("the latest stored data of {described} is restored"), &lost)
    }

    pub(super) fn restore_previous(&self, damaged: &StoredBackup, previous: &str) -> Choice {
        let StoredBackup { id, cluster_uid: uid, revision, finish_time, .. } = damaged;
        let mut lost = vec![format!(
            "the writes after backup {previous}, including those in backup {id} (revision {revision}, taken \
             {finish_time:.0})"
        )];
        lost.extend(self.data_besides(Some(uid)));
        let effect = format!("backup {previous} of the cluster with UID {uid} is restored");
        let mut choice = question::with_suffix(self.source_choice(uid, effect, &lost), previous);
        for value in choice.annotations.values_mut() {
            *value = format!("{value}/{previous}");
        }
        choice
    }

    /// The value begins with this Cluster's UID, so that a copy of the annotation in Git does not apply to a later
    /// Cluster.
    fn source_choice(&self, uid: &str, effect: String, lost: &[String]) -> Choice {
        let value = format!("{}/{uid}", self.cluster.uid().unwrap_or_default());
        let is_unique = |prefix: &&str| {
            self.survey.clusters.iter().all(|it| it.uid == uid || !it.uid.starts_with(*prefix))
        };
        let short = (SHORT_UID..uid.len()).filter_map(|end| uid.get(..end)).find(is_unique);
        let choice = question::choice(RESTORE_FROM, value, effect, lost.join("; "));
        question::with_suffix(choice, short.unwrap_or(uid))
    }

    /// What a start with the backups of the cluster `uid`, or with none, leaves behind.
    fn data_besides(&self, uid: Option<&str>) -> Vec<String> {
        let is_selected = matches!(&self.survey.selection, Selection::Found(it) if Some(&*it.backup.cluster_uid) == uid);
        let is_restored = |it: &SurveyedCluster| {
            Some(&*it.uid) == uid || is_selected && it.is_superseded && it.remains.is_none()
        };
        let others = self.newest_first().into_iter().filter(|it| !is_restored(it));
        let stored = others.map(|it| format!("the writes that only {} has", describe(it)));
        let left =
            self.left_behind.iter().map(|it| format!("the writes that exist only in {}", it.names));
        left.chain(stored).collect()
    }

    fn newest_first(&self) -> Vec<&SurveyedCluster> {
        let mut all: Vec<_> = self.survey.clusters.iter().collect();
        all.sort_by_key(|it| Reverse(it.last_backup.map(|backup| backup.finished)));
        all.truncate(MOST_NAMED);
        all
    }
}

fn describe(cluster: &SurveyedCluster) -> String {
    let data = match &cluster.last_backup {
        Some(last) => {
            question::earlier_data(&cluster.uid, last.revision.unsigned_abs(), Some(last))
        }
        None => format!("the cluster with UID {}", cluster.uid),
    };
    if cluster.is_declined { format!("{data}, which was declined earlier,") } else { data }
}
