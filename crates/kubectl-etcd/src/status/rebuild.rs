//! What to keep outside Kubernetes: the ID of the backup key, and the command that rebuilds the cluster.

use api::decisions::export_command::{AFTER_REVIEW, ExportCommand, TOOLS};
use api::decisions::rebuild::Site::{Inside, Outside, Unknown};
use api::decisions::rebuild::sites;
use api::init_protocol::drill::{COPY, FIRST};
use api::names::condition::{LATER_DATA, status::TRUE};
use api::names::reason::Reason;
use api::resources::{Cluster, status::ClusterStatus};
use kube::ResourceExt;

use super::text::Fact;

/// With encryption, nothing until the sidecar has reported its key.
pub(super) fn facts(cluster: &Cluster, status: &ClusterStatus) -> Vec<Fact> {
    let command = command(cluster, status);
    let Some(encryption) = cluster.spec.backup.as_ref().and_then(|it| it.encryption.as_ref())
    else {
        let next = format!("then review that file, and run: {AFTER_REVIEW}");
        return command.map_or_default(|command| vec![("Rebuild", command), ("", next)]);
    };
    let Some(id) = key_id(status) else { return Vec::new() };
    let secrets = if status.problem(Reason::SecretsNotSaved).is_some() {
        "backups lack some of the Secrets"
    } else if encryption.include_secrets {
        "backups include the Secrets"
    } else {
        "backups lack the CA and the passwords (includeSecrets)"
    };
    let Some(command) = command else {
        let advice = if has_later_data(status) {
            "not shown while LaterData is True; keep the line that you noted for the earlier cluster"
        } else {
            "needs backups outside this Kubernetes; store them in a bucket"
        };
        return vec![("Encryption", format!("key {id}; {secrets}")), ("Rebuild", advice.into())];
    };
    let key = if encryption.escrow.is_empty() { "a copy of that key" } else { "your escrow key" };
    let fact = format!("key {id}; {secrets}; keep the next line with {key}");
    vec![("Encryption", fact), ("Rebuild", command)]
}

/// The copy is preferred, because it is meant to survive the site, unless it is likelier to be lost with Kubernetes.
pub(super) fn command(cluster: &Cluster, status: &ClusterStatus) -> Option<String> {
    if has_later_data(status) {
        return None;
    }
    let policy = cluster.spec.backup.as_ref()?;
    let store = match sites(policy, status) {
        [Some(Outside), Some(Inside | Unknown)] | [Some(Unknown), Some(Inside)] => FIRST,
        _ if policy.copy.is_some() => COPY,
        _ => FIRST,
    };
    let command = ExportCommand {
        namespace: &cluster.namespace()?,
        cluster: &cluster.name_any(),
        key_id: key_id(status),
        managed_by: tool(cluster),
        ..ExportCommand::default()
    };
    command.line(policy, store)
}

fn tool(cluster: &Cluster) -> Option<&str> {
    let applied =
        cluster.managed_fields().iter().filter(|it| it.operation.as_deref() == Some("Apply"));
    applied.filter_map(|it| it.manager.as_deref()).find(|manager| TOOLS.contains(manager))
}

/// This cluster's command must not replace the noted one, which may have the only trusted ID of the earlier key.
fn has_later_data(status: &ClusterStatus) -> bool {
    status.problem_of(LATER_DATA).is_some_and(|it| it.status() == TRUE)
}

/// The key that encrypts is the last one in the key file.
fn key_id(status: &ClusterStatus) -> Option<&str> {
    let keys = &status.backup_service_status.as_ref()?.keys;
    let present = keys.iter().filter(|key| key.position.is_some());
    Some(&present.max_by_key(|key| key.position)?.id)
}
