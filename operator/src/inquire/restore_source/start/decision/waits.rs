//! The reasons for which a restore does not begin although its backup is selected.

use api::decisions::rebuild::{Finding, SecretSource};
use api::names::annotations::{ALLOW_PLAIN_CLIENTS, SOURCE_STOPPED};
use api::sidecar_protocol::StoredBackup;

use super::{StartDecision, StartFacts};
use crate::inquire::restore_source::consent;
use crate::inquire::restore_source::start::running_source::{last_writer, stopped_after};
use crate::spec::confirmation::is_confirmed;

impl<'a> StartFacts<'a> {
    /// Holds the restore back while Secrets are missing. What can be done depends on each Secret's [`SecretSource`]:
    ///
    /// - `User`: the spec names it, so a secret manager may still deliver it.
    /// - `Backup`: the operator generated it, and the user must run the rebuild command. That command also brings
    ///   back any other Secret with `is_saved`.
    /// - `Nowhere`: it is root's generated password, which no backup includes.
    pub(super) fn wait_for_secrets(&self, backup: &StoredBackup) -> Option<StartDecision<'a>> {
        let missing = &self.missing_secrets;
        if missing.is_empty() {
            return None;
        }
        let names: Vec<_> = missing.iter().map(|secret| secret.name.as_str()).collect();
        let (secrets, create) = if names.len() == 1 {
            ("a Secret that it needs is missing", "create it as it was")
        } else {
            ("Secrets that it needs are missing", "create them as they were")
        };
        let StoredBackup { id, revision, finish_time, .. } = backup;
        let mut remedy = create.to_owned();
        if missing.iter().any(|secret| secret.is_saved || secret.source == SecretSource::Backup) {
            remedy = format!("{remedy}, or {}", self.how_to_recover_secrets(backup));
        }
        if missing.iter().any(|secret| secret.source == SecretSource::Nowhere) {
            let how = consent::how_to_add_tls(self.cluster);
            remedy =
                format!("{remedy}; without root's password, set spec.TLS to {{auto: {{}}}}{how}");
        }
        let why = format!(
            "found backup {id} (revision {revision}, taken {finish_time:.0}), but {secrets} ({}): {remedy}",
            names.join(", ")
        );
        let may_arrive = missing.iter().all(|secret| secret.source == SecretSource::User);
        Some(if may_arrive {
            StartDecision::AwaitSecrets(why)
        } else {
            StartDecision::Blocked(why.into())
        })
    }

    /// Waits if the source's spec, which is saved with the backup, cannot be read and is needed. It tells whether the
    /// source required TLS, which matters if the new cluster follows that, or would serve plain clients.
    pub(super) fn wait_until_source_tls_is_known(&self) -> Option<StartDecision<'a>> {
        let error = self.survey.spec_error.as_ref()?;
        let problem = format!("cannot read whether the data was served only over TLS ({error})");
        if self.cluster.spec.tls.is_none() {
            let message = format!("{problem}: fix the store, or set spec.TLS");
            return Some(StartDecision::AwaitStore(message.into()));
        }
        let is_open = self.findings.iter().any(|finding| matches!(finding, Finding::TlsUnknown));
        (is_open && !is_confirmed(self.cluster, ALLOW_PLAIN_CLIENTS)).then(|| {
            let remedy = "fix the store; to serve the data without TLS anyway, run";
            let choices = vec![consent::plain_clients(self.cluster)];
            StartDecision::AwaitStore(self.ask(problem, remedy, choices))
        })
    }

    /// Waits until `status.currentVersion` has the backup's etcd version, which the new cluster then runs. This applies
    /// only if `spec.version` is unset and the operator supports the backup's version. `RecordVersion` has the
    /// reconcile write that field, which ends the wait.
    pub(super) fn wait_for_version_record(&self) -> Option<StartDecision<'a>> {
        let version = self.findings.iter().find_map(|finding| match finding {
            Finding::VersionFromBackup(version) => Some(version.to_string()),
            _ => None,
        })?;
        let recorded =
            self.cluster.status.as_ref().and_then(|status| status.current_version.as_ref());
        (recorded != Some(&version)).then_some(StartDecision::RecordVersion(version))
    }

    /// Holds the restore back while a source may be running, unless the user has confirmed that it is stopped.
    pub(super) fn wait_for_source_to_stop(&self) -> Option<StartDecision<'a>> {
        if is_confirmed(self.cluster, SOURCE_STOPPED) {
            return None;
        }
        // `running_source` comes from the status, and stays set when that source falls silent, because it may only be
        // cut off from the store.
        if let Some(uid) = &self.running_source {
            let problem = format!(
                "the previous cluster of this name (UID {uid}) kept writing to the store after this one was created, \
                 so it may still have clients"
            );
            let wait = self.ask(problem, "stop it, and then run", vec![self.source_stopped(uid)]);
            return Some(StartDecision::Blocked(wait));
        }
        let (silence, uid) =
            last_writer(self.survey).filter(|(silence, _)| *silence < stopped_after())?;
        // The message omits the time left, because a countdown would rewrite the status at each reconcile.
        let problem = format!(
            "the previous cluster of this name (UID {uid}) may still be running, until its change log is \
             silent for three minutes"
        );
        let remedy = "if it is stopped, run";
        let why = self.ask(problem, remedy, vec![self.source_stopped(uid)]);
        let left = stopped_after().saturating_sub(silence).unsigned_abs();
        Some(StartDecision::AwaitSilence { left, why })
    }
}
