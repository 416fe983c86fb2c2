//! Whether a new cluster with `spec.restore.ifNoBackup` restores, starts empty or waits. Pure.

use std::time::Duration;

use api::annotations::{ALLOW_PLAIN_CLIENTS, RESTORE_FROM, SOURCE_STOPPED, START_EMPTY, TAKE_OVER};
use api::cluster::{Cluster, IfNoBackup};
use api::current::StartRecord;
use api::internal::rebuild::{Finding, NeededSecret, SecretSource};
use api::internal::survey::{Holding, STOPPED_AFTER, Survey};
use api::selection::{Selected, Selection};
use api::sidecar::StoredBackup;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;

use crate::record::restore::whole_seconds;
use crate::spec::confirmation::is_confirmed;
use crate::spec::if_no_backup;

/// The sidecar of a lost cluster may write for this long while its pod terminates.
const LAST_WRITES: SignedDuration = SignedDuration::from_mins(2);

const RECOVER_SECRETS: &str =
    "run your saved rebuild command with --secrets-only (docs/rebuild.md#rebuild-from-git)";

const UNTIL_OWN_BACKUP: &str =
    "in Git, and remove that once the new cluster has a backup of its own";

/// All that the verdict depends on.
pub(super) struct Facts<'a> {
    pub cluster: &'a Cluster,
    /// The names of the stores that must answer.
    pub stores: Vec<String>,
    pub survey: &'a Survey,
    pub volumes: Option<Volumes>,
    /// The comparison of the spec with the selected backup.
    pub findings: &'a [Finding],
    pub missing_secrets: Vec<&'a NeededSecret>,
    /// See [`StartRecord::running_source`].
    pub running_source: Option<String>,
}

/// The volumes and pods that an earlier cluster has left.
pub(super) struct Volumes {
    pub uid: String,
    pub names: String,
    pub can_be_taken_over: bool,
    /// Members that were orphaned may take writes after the final backup.
    pub has_pods: bool,
}

pub(super) enum Verdict<'a> {
    Restore(&'a Selected),
    /// The restore begins once the status has this etcd version.
    RecordVersion(String),
    /// A secret manager may still deliver them.
    AwaitSecrets(String),
    /// A store may answer again.
    AwaitStore(String),
    /// With the note of its Event.
    StartEmpty(String),
    /// This wait ends by itself.
    AwaitSilence {
        left: Duration,
        why: String,
    },
    /// The user must act.
    Blocked(String),
}

/// The record after this survey. A cluster that was seen running may later only be cut off from the store, so nothing but
/// its final backup clears it.
pub(super) fn with_writers(
    mut record: StartRecord,
    survey: &Survey,
    now: Timestamp,
) -> StartRecord {
    record.running_source.take_if(|uid| is_deleted(survey, uid));
    let Some((silence, uid)) = last_writer(survey) else { return record };
    match &record.first_listed {
        None if silence < STOPPED_AFTER => record.first_listed = Some(Time(whole_seconds(now))),
        Some(first) if now.duration_since(first.0).saturating_sub(silence) > LAST_WRITES => {
            record.running_source.get_or_insert_with(|| uid.to_owned());
        }
        _ => {}
    }
    record
}

/// The shortest silence, and the UID of that cluster. Every cluster of the name counts, since one that was rebuilt from the
/// source has the same clients.
fn last_writer(survey: &Survey) -> Option<(SignedDuration, &str)> {
    let all = survey.clusters.iter();
    all.filter_map(|it| Some((SignedDuration::from_secs(it.silent_seconds?), &*it.uid))).min()
}

fn is_deleted(survey: &Survey, uid: &str) -> bool {
    survey.clusters.iter().any(|it| it.uid == uid && it.is_deleted)
}

impl<'a> Facts<'a> {
    /// The first rule that matches applies.
    pub(super) fn verdict(&self) -> Verdict<'a> {
        if self.survey.stores.len() != self.stores.len() {
            let why = "the restore server has not listed every store: check that its image is of the operator's release";
            return Verdict::Blocked(why.into());
        }
        if is_confirmed(self.cluster, START_EMPTY) {
            let place = self.place();
            return self
                .start_empty(&format!("the annotation {START_EMPTY} declines any data {place}"));
        }
        if let Some(why) = self.kept_volumes() {
            return Verdict::Blocked(why);
        }
        if self.are_stores_empty() && !self.has_choice() {
            return self.without_data();
        }
        let selected = match self.selected() {
            Ok(selected) => selected,
            Err(why) => return Verdict::Blocked(format!("{why}; {}", self.how_to_start_empty())),
        };
        let backup = &selected.backup;
        if let Some(why) = self.later_remains(backup).or_else(|| self.spec_problem(backup)) {
            return Verdict::Blocked(why);
        }
        // What needs the user comes before what may end by itself.
        let waits = [self.secrets(backup), self.unread_spec(), self.running(), self.version()]
            .into_iter()
            .flatten();
        waits
            .min_by_key(|it| !matches!(it, Verdict::Blocked(_)))
            .unwrap_or(Verdict::Restore(selected))
    }

    fn start_empty(&self, why: &str) -> Verdict<'a> {
        let status = self.cluster.status.as_ref();
        if status.is_some_and(|status| status.served || status.restore.is_some()) {
            return Verdict::Blocked(format!(
                "{why}, but this Cluster has already been given data: revert your change, or delete the Cluster and \
                 create it again"
            ));
        }
        Verdict::StartEmpty(format!("starting empty, because {why}"))
    }

    fn without_data(&self) -> Verdict<'a> {
        let why = format!("there is no data {}", self.place());
        if if_no_backup::policy(self.cluster) == Some(IfNoBackup::StartEmpty) {
            return self.start_empty(&why);
        }
        Verdict::Blocked(format!(
            "{why}, and spec.restore.ifNoBackup is Wait: check the namespace, the bucket and its prefix; {}",
            self.how_to_start_empty()
        ))
    }

    fn kept_volumes(&self) -> Option<String> {
        let Volumes { uid, names, can_be_taken_over, has_pods } = self.volumes.as_ref()?;
        if is_deleted(self.survey, uid) && !has_pods || self.has_choice() {
            return None;
        }
        let mut parts = vec![format!(
            "{names} of an earlier cluster ({uid}) may hold newer data than any backup"
        )];
        if *can_be_taken_over {
            parts.push(format!("to continue with that data: {}", self.annotate(TAKE_OVER, uid)));
        }
        // A choice ends every other doubt too, so those must be named here.
        parts.push(match self.selected() {
            Ok(Selected { backup, .. }) => self.later_remains(backup).unwrap_or_else(|| {
                format!("to restore the backups instead: {}", self.choose(&backup.cluster_uid))
            }),
            Err(_) if self.are_stores_empty() => self.how_to_start_empty(),
            Err(why) => why,
        });
        Some(parts.join("; "))
    }

    fn selected(&self) -> Result<&'a Selected, String> {
        let place = self.place();
        Err(match &self.survey.selection {
            Selection::Found(selected) => return Ok(selected),
            Selection::Ambiguous { why } => {
                format!("{why}; to choose one: {}", self.choose("SOURCE-UID"))
            }
            Selection::Unusable { backup, previous } => self.unusable(backup, previous.as_deref()),
            _ if self.has_choice() => {
                format!(
                    "no backup {place} matches the annotation {RESTORE_FROM}: correct or remove it"
                )
            }
            _ if self.survey.stores.contains(&Holding::Hidden) => {
                format!(
                    "delete markers hide the backups {place}: run `etcd-backup-sidecar undelete`"
                )
            }
            _ => format!(
                "there are objects {place}, but no backup with a manifest: copy the missing files back into the store"
            ),
        })
    }

    fn unusable(&self, backup: &StoredBackup, previous: Option<&str>) -> String {
        let (id, uid) = (&backup.id, &backup.cluster_uid);
        let why = backup.damaged.as_deref().unwrap_or_default();
        if backup.is_unread {
            return format!(
                "backup {id} may be intact, but cannot be read: {why}; if its key is missing, {RECOVER_SECRETS}; if it \
                 is not encrypted, set spec.restore.keySecret to \"\" {UNTIL_OWN_BACKUP}"
            );
        }
        let advice = previous.map_or_else(
            || "copy an intact backup into the store".to_owned(),
            |it| format!("to restore the one before it: {}", self.choose(&format!("{uid}/{it}"))),
        );
        format!("backup {id} is damaged: {why}; {advice}")
    }

    /// The selection knows only backups that have a manifest, so it would silently go back to earlier data.
    fn later_remains(&self, backup: &StoredBackup) -> Option<String> {
        let later = self.survey.clusters.iter().find(|it| it.remains > Some(backup.start_time))?;
        (!self.has_choice()).then(|| {
            format!(
                "the cluster with UID {} has left later data without a manifest: copy the missing files back into the \
                 store; to restore the data before it: {}",
                later.uid,
                self.choose(&backup.cluster_uid)
            )
        })
    }

    /// Whether etcd can start on the data is left to the first member, which reads the version in the database.
    fn spec_problem(&self, backup: &StoredBackup) -> Option<String> {
        let problem = self.findings.iter().find_map(|finding| match finding {
            Finding::NoKey => Some(finding.to_string()),
            Finding::NotEncrypted => Some(format!(
                "{finding}: if you trust it, set spec.restore.keySecret to \"\" {UNTIL_OWN_BACKUP}"
            )),
            Finding::WithoutTls if !is_confirmed(self.cluster, ALLOW_PLAIN_CLIENTS) => {
                Some(format!(
                    "{finding}{}; to serve it without TLS: {}",
                    self.how_to_add_tls(),
                    self.annotate(ALLOW_PLAIN_CLIENTS, &self.uid())
                ))
            }
            _ => None,
        })?;
        Some(format!("backup {}: {problem}", backup.id))
    }

    fn secrets(&self, backup: &StoredBackup) -> Option<Verdict<'a>> {
        let missing = &self.missing_secrets;
        if missing.is_empty() {
            return None;
        }
        let names: Vec<_> = missing.iter().map(|secret| secret.name.as_str()).collect();
        let mut why = format!(
            "backup {} needs Secrets that are missing ({}): create them as they were",
            backup.id,
            names.join(", ")
        );
        if missing.iter().any(|secret| secret.is_saved || secret.source == SecretSource::Backup) {
            why = format!("{why}, or {RECOVER_SECRETS}");
        }
        if missing.iter().any(|secret| secret.source == SecretSource::Nowhere) {
            why = format!(
                "{why}; no backup includes root's password, so if it is lost, set spec.TLS to {{auto: {{}}}}{}: the \
                 operator then logs in with a certificate, and sets new passwords",
                self.how_to_add_tls()
            );
        }
        let may_arrive = missing.iter().all(|secret| secret.source == SecretSource::User);
        Some(if may_arrive { Verdict::AwaitSecrets(why) } else { Verdict::Blocked(why) })
    }

    /// The saved spec decides only whether a manifest without TLS needs approval, so nothing else waits for it.
    fn unread_spec(&self) -> Option<Verdict<'a>> {
        let error = self.survey.spec_error.as_ref()?;
        let is_in_doubt = self.findings.iter().any(|it| matches!(it, Finding::TlsUnknown));
        let is_allowed =
            self.cluster.spec.tls.as_ref().is_some_and(|tls| tls.plain_clients.is_some())
                || is_confirmed(self.cluster, ALLOW_PLAIN_CLIENTS);
        (is_in_doubt && !is_allowed).then(|| {
            Verdict::AwaitStore(format!(
                "cannot read whether the data was served only over TLS: {error}; to serve it without TLS anyway: {}",
                self.annotate(ALLOW_PLAIN_CLIENTS, &self.uid())
            ))
        })
    }

    /// Kept volumes use up member numbers, and admission then treats the cluster as one with members.
    fn how_to_add_tls(&self) -> &'static str {
        if self.cluster.status.as_ref().is_some_and(|status| status.next_member > 0) {
            " (delete this Cluster first, which has no data yet)"
        } else {
            ""
        }
    }

    fn version(&self) -> Option<Verdict<'a>> {
        let version = self.findings.iter().find_map(|finding| match finding {
            Finding::VersionFromBackup(version) => Some(version.to_string()),
            _ => None,
        })?;
        let recorded = self.cluster.status.as_ref().and_then(|it| it.current_version.as_ref());
        (recorded != Some(&version)).then_some(Verdict::RecordVersion(version))
    }

    fn running(&self) -> Option<Verdict<'a>> {
        if is_confirmed(self.cluster, SOURCE_STOPPED) {
            return None;
        }
        let confirm = self.annotate(SOURCE_STOPPED, &self.uid());
        if let Some(uid) = &self.running_source {
            return Some(Verdict::Blocked(format!(
                "the cluster with UID {uid} kept writing to the store after this one was created, and two clusters \
                 would split their clients: stop it, and confirm that with {confirm}"
            )));
        }
        let (silence, uid) = last_writer(self.survey).filter(|(age, _)| *age < STOPPED_AFTER)?;
        // A countdown would rewrite the status at each reconcile.
        let why = format!(
            "the cluster with UID {uid} may still be running, so the restore begins once its change log has been \
             silent for three minutes; if you are sure that it is stopped: {confirm}"
        );
        let left = STOPPED_AFTER.saturating_sub(silence).unsigned_abs();
        Some(Verdict::AwaitSilence { left, why })
    }

    fn are_stores_empty(&self) -> bool {
        self.survey.stores.iter().all(|store| *store == Holding::Nothing)
            && self.survey.selection == Selection::Nothing
    }

    fn has_choice(&self) -> bool {
        if_no_backup::choice(self.cluster).is_some()
    }

    fn uid(&self) -> String {
        self.cluster.uid().unwrap_or_default()
    }

    fn place(&self) -> String {
        let namespace = self.cluster.namespace().unwrap_or_default();
        format!("of {namespace}/{} in {}", self.cluster.name_any(), self.stores.join(" or "))
    }

    fn how_to_start_empty(&self) -> String {
        format!("to start without data: {}", self.annotate(START_EMPTY, &self.uid()))
    }

    fn choose(&self, source: &str) -> String {
        self.annotate(RESTORE_FROM, &format!("{}/{source}", self.uid()))
    }

    fn annotate(&self, key: &str, value: &str) -> String {
        let namespace = self.cluster.namespace().unwrap_or_default();
        let name = self.cluster.name_any();
        format!("`kubectl -n {namespace} annotate --overwrite etcd/{name} {key}={value}`")
    }
}
