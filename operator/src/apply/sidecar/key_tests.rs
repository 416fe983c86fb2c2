//! A deleted Secret with the encryption keys is noticed before the other Secrets are read again.

use jiff::SignedDuration;
use serde_json::json;

use crate::apply::sidecar::BackupContext;
use crate::apply::sidecar::memory::BackupMemory;
use crate::k8s::fake_api_server::FakeApiServer;
use crate::k8s::watches::Caches;
use crate::sidecar::watch::SidecarWatches;
use crate::spec::backup_defaults::{BackupDefaults, VolumeProvisioner};
use crate::spec::{backup, validate};

const KEY: &str = "/api/v1/namespaces/shop/secrets/orders-backup-key";

#[tokio::test]
async fn a_deleted_key_is_replaced_within_a_minute_and_restarts_the_sidecar() {
    let table = FakeApiServer::default();
    let (client, _server) = table.serve();
    let (caches, _triggers) = Caches::watch(&client, Some("shop"), false);
    let object = serde_json::from_value(json!({
        "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
        "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"},
        "spec": {"size": 3, "backup": {"pv": {"volumeSizeInMB": 64}, "encryption": {}}},
    }))
    .unwrap();
    let defaults = BackupDefaults {
        namespace: "ops".into(),
        sidecar_image: "sidecar:1".into(),
        bucket: None,
        volumes: VolumeProvisioner::DefaultClass,
        spread: None,
        proxy: None,
    };
    let policy = backup::validate(&object, &defaults).unwrap().unwrap();
    let memory = BackupMemory::new(defaults, SidecarWatches::new().0);
    let cluster = validate(&object);
    let at = BackupContext { client: &client, caches: &caches, memory: &memory, cluster: &cluster };
    let version = async || Box::pin(at.with_access(&policy)).await.unwrap().access.version;
    let pass_a_minute = || {
        let mut known = memory.secrets("u-1").unwrap();
        known.at -= SignedDuration::from_mins(1);
        known.key_seen -= SignedDuration::from_mins(1);
        memory.set_secrets("u-1", known);
    };
    let first = version().await;
    pass_a_minute();
    assert_eq!(version().await, first);

    table.remove(KEY);
    assert_eq!(version().await, first, "it is not read at each reconcile");
    pass_a_minute();

    assert_ne!(version().await, first);
    assert!(table.get(KEY).is_some());
}
