//! What an omitted `spec.TLS` or `spec.storage` means. Both follow the data, so that depends on the status.
//!
//! The CRD has no `default:` for them, because that would also change stored objects. `rules/modes.rs` has the same
//! logic for admission.

use super::cluster::{Cluster, ClusterSpec};
use super::spec::storage::StoragePolicy;
use super::spec::tls::{PlainClients, TlsPolicy};
use super::status::modes::{Defaults, MemberModes, TlsMode};

impl Cluster {
    /// What the omitted fields mean, or `None` if the operator has yet to look for the cluster's data.
    pub fn known_defaults(&self) -> Option<Defaults> {
        let status = self.status.as_ref()?;
        let records = status.records.as_ref();
        let recorded = records.and_then(|it| it.modes.map(of_members).or(it.defaults));
        // Releases up to 0.1.2 began a cluster without a record, and had neither by default.
        let has_begun = status.served
            || status.next_member > 0
            || status.restore.is_some()
            || status.adoption.is_some();
        recorded.or(has_begun.then_some(Defaults { tls: TlsMode::Plain, storage: false }))
    }

    /// The spec with `TLS`, `storage` and the type of the store spelled out. It means the same without the status.
    pub fn effective_spec(&self) -> ClusterSpec {
        let mut spec = self.spec.clone();
        spec.tls = Some(self.tls().unwrap_or_else(TlsPolicy::disabled));
        spec.storage = Some(self.storage().unwrap_or_else(StoragePolicy::disabled));
        if let Some(backup) = &mut spec.backup {
            backup.storage_type = Some(backup.storage_type());
        }
        spec
    }

    /// The TLS that the members should have, or `None` if it is off. Either `auto` or `static` is set.
    pub fn tls(&self) -> Option<TlsPolicy> {
        let default = || match self.known_defaults().unwrap_or(Defaults::SAFE).tls {
            TlsMode::Plain => TlsPolicy::disabled(),
            TlsMode::Both => {
                TlsPolicy { plain_clients: Some(PlainClients::Allow), ..TlsPolicy::default() }
            }
            TlsMode::Secure => TlsPolicy::default(),
        };
        let tls = self.spec.tls.clone().unwrap_or_else(default).spelled_out();
        tls.enabled.is_none().then_some(tls)
    }

    /// The volumes that the members should have, or `None` if there are none. The template has a size.
    pub fn storage(&self) -> Option<StoragePolicy> {
        let default =
            || self.known_defaults().unwrap_or(Defaults::SAFE).storage.then(StoragePolicy::default);
        let quota = self.spec.etcd.clone().unwrap_or_default().settings().quota_backend_bytes;
        let storage = self.spec.storage.clone().or_else(default)?.spelled_out(quota);
        storage.enabled.is_none().then_some(storage)
    }
}

/// While TLS is being turned on, omitting the field calls that off. Without the field, the user's own certificates have
/// no Secrets, so their members become plain unless one of them is secure.
fn of_members(modes: MemberModes) -> Defaults {
    let is_plain = modes.least_secure == TlsMode::Plain
        || modes.has_static_certificates && modes.most_secure != TlsMode::Secure;
    Defaults {
        tls: if is_plain { TlsMode::Plain } else { modes.new_members },
        storage: modes.has_volumes,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn effective(spec: &Value, status: &Value) -> Value {
        let cluster = json!({"metadata": {"name": "kv"}, "spec": spec, "status": status});
        json!(serde_json::from_value::<Cluster>(cluster).unwrap().effective_spec())
    }

    fn volumes(size: &str) -> Value {
        json!({"volumeClaimTemplate": {"spec": {"resources": {"requests": {"storage": size}}}}})
    }

    fn running(least: &str, new: &str, has_volumes: bool) -> Value {
        json!({"served": true, "records": {
            "defaults": {"tls": "Secure", "storage": true},
            "modes": {"leastSecure": least, "mostSecure": new, "newMembers": new,
                      "hasVolumes": has_volumes, "hasStorageClass": false},
        }})
    }

    #[test]
    fn a_new_cluster_gets_volumes_and_tls_and_any_other_keeps_what_it_has() {
        let (off, auto) = (json!({"enabled": false}), json!({"auto": {}}));
        let both = json!({"auto": {}, "plainClients": "Allow"});
        let from_plain_data =
            json!({"nextMember": 1, "records": {"defaults": {"tls": "Plain", "storage": true}}});
        for (status, tls, storage) in [
            (Value::Null, &auto, volumes("10Gi")),
            (json!({"observedGeneration": -1}), &auto, volumes("10Gi")),
            (from_plain_data, &off, volumes("10Gi")),
            (json!({"nextMember": 1}), &off, off.clone()),
            (json!({"served": true, "phase": "Paused"}), &off, off.clone()),
            (running("Plain", "Plain", false), &off, off.clone()),
            (running("Plain", "Both", true), &off, volumes("10Gi")),
            (running("Both", "Both", false), &both, off.clone()),
            (running("Both", "Secure", true), &auto, volumes("10Gi")),
        ] {
            let spec = effective(&json!({"size": 3}), &status);
            assert_eq!((&spec["TLS"], &spec["storage"]), (tls, &storage), "{status}");
            for other in [Value::Null, json!({"served": true})] {
                assert_eq!(effective(&spec, &other), spec, "{status}");
            }
        }
    }

    #[test]
    fn a_volume_has_its_size_or_else_room_for_twice_the_quota() {
        for (mut spec, size) in [
            (json!({"storage": {"size": "3Gi"}}), "3Gi"),
            (json!({"storage": volumes("20Gi")}), "20Gi"),
            (json!({"storage": {"volumeClaimTemplate": {"spec": {}}}}), "10Gi"),
            (json!({"etcd": {"quotaBackendBytes": "4Gi"}}), "10Gi"),
            (json!({"etcd": {"quotaBackendBytes": "8Gi"}}), "16Gi"),
        ] {
            spec["size"] = json!(1);
            assert_eq!(effective(&spec, &Value::Null)["storage"], volumes(size), "{spec}");
        }
    }

    #[test]
    fn the_store_that_is_named_is_used_unless_a_type_is_stored() {
        let pv = json!({"volumeSizeInMB": 1});
        for (backup, expected) in [
            (json!({"s3": {}}), "S3"),
            (json!({"gcs": {"bucket": "abc"}}), "GCS"),
            (json!({"s3": {}, "pv": pv}), "PersistentVolume"),
            (json!({"s3": {}, "pv": pv, "storageType": "S3"}), "S3"),
            (json!({"s3": {}, "storageType": ""}), "PersistentVolume"),
        ] {
            let spec = effective(&json!({"size": 1, "backup": backup}), &Value::Null);
            assert_eq!(spec["backup"]["storageType"], expected, "{backup}");
        }
    }
}
