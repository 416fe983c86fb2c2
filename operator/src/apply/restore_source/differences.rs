//! How a restored cluster differs from the one that was backed up. Pure.

use api::cluster::Cluster;
use api::internal::rebuild::{BackupFacts, Finding, compare};
use api::internal::survey::Survey;
use api::saved::SavedSecret;
use api::selection::{Selected, Selection};
use kube::ResourceExt;

use crate::k8s::watches::Caches;
use crate::observe::earlier_cluster::EarlierCluster;

/// Compares the spec with the backup that `ifNoBackup` would restore.
pub(super) fn of_survey(cluster: &Cluster, survey: &Survey) -> Vec<Finding> {
    let Selection::Found(selected) = &survey.selection else { return Vec::new() };
    let is_saved = |secret: &SavedSecret| {
        secret.attachments().iter().any(|file| survey.attachments.contains(file))
    };
    let secrets = SavedSecret::ALL.into_iter().filter(is_saved).collect();
    let backup = BackupFacts { is_encrypted: survey.is_encrypted, secrets, ..facts(selected) };
    compare(&cluster.name_any(), &cluster.spec, &backup)
}

/// The differences that do not stop a restore. Only a rebuild is meant to bring back the same cluster, so other restores
/// warn of fewer.
pub(super) fn warnings(cluster: &Cluster, selected: &Selected, is_rebuild: bool) -> Vec<String> {
    let is_warning = |finding: &&Finding| match finding {
        Finding::WithoutTls | Finding::AllowsPlainClients => true,
        Finding::TlsUnknown
        | Finding::TooSmall { .. }
        | Finding::OtherVersion { .. }
        | Finding::NoUsers
        | Finding::NoClientPassword => is_rebuild,
        _ => false,
    };
    let findings = compare(&cluster.name_any(), &cluster.spec, &facts(selected));
    findings.iter().filter(is_warning).map(ToString::to_string).collect()
}

/// The message of a restore, followed by its warnings.
pub(super) fn with_warnings(message: String, warnings: &[String]) -> String {
    warnings.iter().fold(message, |message, warning| message + "; warning: " + warning)
}

fn facts(selected: &Selected) -> BackupFacts {
    BackupFacts { clients: selected.clients, ..BackupFacts::default() }
        .with_listed(&selected.backup)
}

/// Warns of the source's kept volumes. Members accept writes until they stop, which is after their final backup.
pub(super) fn unused_volumes(
    cluster: &Cluster,
    selected: &Selected,
    caches: &Caches,
) -> Option<String> {
    let earlier = EarlierCluster::find(caches, cluster)?;
    (earlier.uid == selected.backup.cluster_uid)
        .then(|| format!("{} may hold later writes, which are not restored", earlier.names()))
}
