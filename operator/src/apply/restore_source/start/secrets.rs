//! The Secrets that must exist before a backup is restored, apart from its key. Pure.

use std::collections::BTreeSet;

use api::cluster::Cluster;
use api::internal::survey::Survey;
use api::saved::SavedSecret;
use api::selection::Selection;
use kube::ResourceExt;

/// Those that the selected backup includes, and root's password if a generated one would lock the operator out.
pub(super) fn needed(cluster: &Cluster, survey: &Survey) -> BTreeSet<String> {
    let Selection::Found(selected) = &survey.selection else { return BTreeSet::new() };
    let (name, spec) = (cluster.name_any(), cluster.spec.released());
    let has_root_certificate = spec.tls.as_ref().is_some_and(|tls| tls.auto.is_some());
    let logs_in = spec.auth.as_ref().is_some_and(|auth| {
        auth.root_secret.is_some() || auth.enabled == Some(true) && !has_root_certificate
    });
    let is_needed = |secret: &SavedSecret| {
        secret.attachments().iter().any(|file| survey.attachments.contains(file))
            || *secret == SavedSecret::Root && logs_in && selected.backup.auth_enabled
    };
    SavedSecret::ALL.into_iter().filter(is_needed).filter_map(|it| it.name(&name, &spec)).collect()
}
