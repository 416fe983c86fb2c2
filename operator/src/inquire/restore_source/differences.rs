//! Compares a Cluster's spec with the backup that it is about to restore, and words the warnings. Makes no calls.
//!
//! Each [`Finding`] is one difference or requirement, such as TLS that the old cluster had and the spec lacks, or a
//! Secret that the data needs.

use api::decisions::rebuild::{BackupFacts, Finding, compare};
use api::resources::Cluster;
use api::sidecar_protocol::attachments::SavedSecret;
use api::sidecar_protocol::survey::Survey;
use api::sidecar_protocol::{Selected, Selection};
use kube::ResourceExt;

use crate::spec::source;

/// What the user expects of the restored cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Intent {
    /// The same cluster comes back after a loss.
    Rebuild,
    /// Only the data comes back. Other settings may differ on purpose.
    Restore,
}

/// Returns all findings for the backup that a rebuild would restore, or none if no backup is selected. The survey says
/// whether that backup is encrypted, and which Secrets are saved with the backup. A saved Secret is stored as
/// attachments.
pub(super) fn findings_for_survey(cluster: &Cluster, survey: &Survey) -> Vec<Finding> {
    let Selection::Found(selected) = &survey.selection else { return Vec::new() };
    let is_saved = |secret: &SavedSecret| {
        secret.attachments().iter().any(|file| survey.attachments.contains(file))
    };
    let secrets = SavedSecret::ALL.into_iter().filter(is_saved).collect();
    let backup =
        BackupFacts { is_encrypted: survey.is_encrypted, secrets, ..backup_facts(selected) };
    compare(&cluster.name_any(), &source::with_source(cluster).effective_spec(), &backup)
}

pub(super) fn warnings(cluster: &Cluster, selected: &Selected, intent: Intent) -> Vec<String> {
    let is_warning = |finding: &&Finding| match finding {
        // Data that was served only over TLS would be served without it.
        Finding::WithoutTls | Finding::AllowsPlainClients => true,
        // These matter only if the cluster should be the same as before. `TooSmall` means that the database would
        // nearly fill the quota or the volume. `NoUsers` means that only the spec has authentication enabled, and
        // `NoClientPassword` that the old spec gave clients a password and the new one does not.
        Finding::TlsUnknown
        | Finding::TooSmall { .. }
        | Finding::OtherVersion { .. }
        | Finding::NoUsers
        | Finding::NoClientPassword => intent == Intent::Rebuild,
        // The rest are not warnings here. `NoKey`, `NotEncrypted` and a missing `Secret` hold a rebuild back instead,
        // and the first member refuses a version that cannot be used (`VersionUnfit`). `VersionFromBackup`,
        // `OwnCertificates` and `NewCa` only describe steps of a rebuild. `OtherKey` and `NoLogin` are reported only by
        // the checks of whether a rebuild would work.
        _ => false,
    };
    let findings = compare(&cluster.name_any(), &cluster.effective_spec(), &backup_facts(selected));
    findings.iter().filter(is_warning).map(ToString::to_string).collect()
}

pub(super) fn with_warnings(message: String, warnings: &[String]) -> String {
    warnings.iter().fold(message, |message, warning| message + "; warning: " + warning)
}

/// Returns what a selection says about the old cluster: how its clients connected, and the backup's entry in the
/// list.
fn backup_facts(selected: &Selected) -> BackupFacts {
    BackupFacts { clients: selected.clients, ..BackupFacts::default() }
        .with_listed(&selected.backup)
}
