//! The object that a restore creates.

use anyhow::{Result, bail};
use api::decisions::restored_spec;
use api::names::objects;
use api::resources::spec::{RestoreLocation, RestorePolicy, RestoreTarget};
use api::resources::{Cluster, ClusterSpec, EtcdRestore, EtcdRestoreSpec};
use kube::ResourceExt;

use crate::args::RestoreArgs;
use crate::output;
use crate::restore::source::{Data, Source};

/// It names the cluster's UID, so a copy in Git never rolls back a later cluster of the name.
pub(super) fn restore(cluster: &Cluster, source: &Source, args: &RestoreArgs) -> EtcdRestore {
    let mut spec = EtcdRestoreSpec {
        cluster_name: cluster.name_any(),
        cluster_uid: cluster.uid(),
        without_passwords: args.without_passwords,
        skip_leased: args.skips_leased(),
        ..EtcdRestoreSpec::default()
    };
    match &source.data {
        Data::Revision(revision) => spec.target = Some(target(*revision)),
        Data::Backup(name) => spec.backup = Some(name.clone()),
        Data::Newest(location) => spec.location = Some(RestoreLocation::clone(location)),
        Data::Imported { name, uid } => spec.location = Some(location(cluster, name, uid.clone())),
    }
    let name = format!("{}-{}", cluster.name_any(), output::now().strftime("%Y%m%d-%H%M%S"));
    let mut restore = EtcdRestore::new(&name, spec);
    restore.metadata.namespace = cluster.namespace();
    restore
}

/// A cluster with the same settings, but without what only one cluster can have.
pub(super) fn cluster(old: &Cluster, name: &str, source: &Source) -> Result<Cluster> {
    if old.spec.tls.as_ref().is_some_and(|tls| tls.static_tls.is_some()) {
        output::warn(&format!(
            "the certificates in spec.TLS.static must also be valid for the names of {name}"
        ));
    }
    if name == old.name_any() {
        bail!("--into needs a new name; omit it to restore {name} in place");
    }
    let policy = old.spec.backup.as_ref();
    let key_secret = policy.and_then(|policy| restored_spec::key_secret(&old.name_any(), policy));
    let mut restore = RestorePolicy { key_secret, ..RestorePolicy::default() };
    match &source.data {
        Data::Revision(revision) => {
            restore.location = Some(location(old, &old.name_any(), old.uid()));
            restore.target = Some(target(*revision));
        }
        Data::Backup(name) => restore.backup = Some(name.clone()),
        Data::Newest(location) => restore.location = Some(RestoreLocation::clone(location)),
        Data::Imported { name, uid } => restore.location = Some(location(old, name, uid.clone())),
    }
    let version = old.status.as_ref().and_then(|status| status.current_version.as_deref());
    let spec = restored_spec::spec(serde_json::to_value(&old.spec)?, version, &restore)?;
    let mut spec: ClusterSpec = serde_json::from_value(spec)?;
    // A load balancer's address and names belong to the old cluster.
    spec.service = None;
    // The restored data has the old cluster's root password.
    if let Some(auth) = spec.auth.as_mut().filter(|auth| auth.enabled == Some(true)) {
        auth.root_secret.get_or_insert_with(|| objects::root_secret(&old.name_any()));
    }
    let mut new = Cluster::new(name, spec);
    new.metadata.namespace = old.namespace();
    Ok(new)
}

fn target(revision: i64) -> RestoreTarget {
    RestoreTarget { revision: Some(revision), time: None }
}

/// The backups of the cluster `name` in the store of `owner`.
fn location(owner: &Cluster, name: &str, uid: Option<String>) -> RestoreLocation {
    let policy = owner.spec.backup.clone().unwrap_or_default();
    let store = restored_spec::first_store(&owner.name_any(), &policy);
    RestoreLocation { cluster_name: name.to_owned(), uid, ..store }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_new_cluster_gets_the_keys_and_the_password_that_its_data_needs() {
        let old = serde_json::from_value(json!({
            "metadata": {"name": "kv", "namespace": "shop", "uid": "u-1"},
            "spec": {
                "size": 3, "hibernated": true, "auth": {"enabled": true}, "service": {"type": "LoadBalancer"},
                "backup": {"storageType": "S3", "s3": {"bucket": "b"}, "encryption": {"escrow": ["age1x"]}},
            },
            "status": {"currentVersion": "3.5.35"},
        }));
        let selector = crate::restore::source::Selector::Flags(Vec::new());
        let source = Source { data: Data::Revision(8), description: String::new(), selector };
        let spec = cluster(&old.unwrap(), "before", &source).unwrap().spec;
        assert_eq!(
            (spec.hibernated, spec.service, spec.version.as_deref()),
            (false, None, Some("3.5.35"))
        );
        assert_eq!(spec.auth.unwrap().root_secret.as_deref(), Some("kv-root"));
        let restore = spec.restore.unwrap();
        assert_eq!(
            (restore.key_secret.as_deref(), restore.target),
            (Some("kv-backup-key"), Some(target(8)))
        );
        let location = restore.location.unwrap();
        assert_eq!((location.cluster_name.as_str(), location.uid.as_deref()), ("kv", Some("u-1")));
        assert!(location.s3.is_some() && location.pv.is_none());
    }
}
