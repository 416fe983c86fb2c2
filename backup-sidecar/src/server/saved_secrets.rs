//! Watches the Secrets that backups include, and reports those that are missing or cannot be read.

use std::sync::Arc;
use std::time::Duration;

use api::resources::ClusterSpec;
use api::sidecar_protocol::{attachments::SavedSecret, evidence::MissingSecret};
use archive::formats::attachments::Files;
use archive_reader::Backup;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::changed_files::ChangedFiles;
use crate::backup::attachments::Attachments;
use crate::checks::Subject;
use crate::clock::now;
use crate::members::cluster_info::ClusterInfoSource;
use crate::scheduler::{Command, SharedState};

const INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct SecretWatch {
    pub(super) secrets: Attachments,
    pub(super) is_suspended: bool,
    pub(super) cluster_info: ClusterInfoSource,
}

impl SecretWatch {
    /// Never returns.
    pub(super) async fn run(self, shared: SharedState, commands: mpsc::Sender<Command>) {
        let mut changes = ChangedFiles::default();
        let commands = (!self.is_suspended).then_some(&commands);
        let mut missing: Vec<MissingSecret> = Vec::new();
        let mut compared = None;
        loop {
            sleep(INTERVAL).await;
            let is_listed = !shared.status.current().unlisted;
            let files = changes.check(&self.secrets, &shared, commands).await;
            shared.status.update_protection(|report| report.unsaved = files.problem());
            let state = (files.clone(), shared.newest_good().map(|newest| newest.id));
            if !missing.is_empty() || compared.as_ref() != Some(&state) {
                compared = Some(state);
                let spec = self.cluster_info.read().await.spec;
                if let Some(spec) = spec.and_then(|it| serde_json::from_value(it).ok()) {
                    missing = find_missing(&spec, &files, &shared.backups.borrow(), &missing);
                    shared.status.update_evidence(|it| it.missing_secrets.clone_from(&missing));
                }
            }
            if is_listed {
                shared.checks.holds(Subject::Attachments);
            }
        }
    }
}

/// The operator derives the connection Secret from the others, so that one is never missed.
fn find_missing(
    spec: &ClusterSpec,
    files: &Files,
    backups: &[Arc<Backup>],
    known: &[MissingSecret],
) -> Vec<MissingSecret> {
    let good = || backups.iter().filter(|backup| backup.is_good());
    let Some(newest) = good().next() else { return Vec::new() };
    let missing = |secret: SavedSecret| {
        let name = secret.name(newest.archive.cluster(), spec)?;
        let entries = secret.attachments();
        let is_entry = |name: &str| entries.iter().any(|entry| entry == name);
        let has_it = |backup: &Backup| {
            backup.attachments.as_ref().is_some_and(|it| it.names().any(is_entry))
        };
        let holder = good().find(|backup| has_it(backup));
        // A cluster whose certificates log in as root may never have had a password.
        let is_needed =
            secret != SavedSecret::Root || newest.stored.auth_enabled && holder.is_some();
        (is_needed && !files.names().any(is_entry) && !has_it(newest)).then(|| MissingSecret {
            since: known.iter().find(|it| it.name == name).map_or_else(now, |it| it.since),
            backup: holder.map(|backup| backup.id.to_string()),
            name,
        })
    };
    [SavedSecret::ClientCa, SavedSecret::Root, SavedSecret::Jwt]
        .into_iter()
        .filter_map(missing)
        .collect()
}
