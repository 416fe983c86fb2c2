//! What release 23fa460c was the first to store in Kubernetes must stay readable. Never edit the samples.

use std::sync::Arc;

use planner::{Storage, TlsMode};
use serde_json::{Value, from_value, json, to_value};

use crate::observe::members::modes;
use crate::observe::state::fixture;
use crate::spec::modes::RequestedVolume;
use crate::spec::validate;

fn records() -> Value {
    json!({
        "start": {"firstListed": "2027-01-02T03:00:00Z", "runningSource": "0e1f-77", "emptyGeneration": 2},
        "backupFailure": {"reason": "Denied", "since": "2027-01-02T03:10:00Z", "process": "5d1c9a3e"},
        "modes": {
            "leastSecure": "Plain", "mostSecure": "Both", "newMembers": "Both",
            "hasStaticCertificates": true, "hasVolumes": true, "hasStorageClass": true,
        },
    })
}

#[test]
fn its_records_are_read_and_written_back_unchanged() {
    let current = fixture::state(&json!({"size": 3}), &json!({"records": records()}));
    let read = current.cluster.status.as_ref().unwrap().records();
    assert_eq!(to_value(read).unwrap(), records());
}

#[test]
fn its_pods_and_volumes_keep_their_modes() {
    let default_class = r#"{"accessModes":["ReadWriteOnce"]}"#;
    let named_class = r#"{"storageClassName":"fast","accessModes":["ReadWriteOnce"]}"#;
    for (tls_mode, requested, tls, class) in [
        ("Plain", default_class, TlsMode::Plain, None),
        ("Both", named_class, TlsMode::Both, Some("fast")),
        ("Secure", named_class, TlsMode::Secure, Some("fast")),
    ] {
        let pod = json!({"metadata": {"annotations": {"etcd.coreos.com/tls-mode": tls_mode}}});
        let claim = json!({"metadata": {"annotations": {
            "etcd.coreos.com/tls-mode": tls_mode, "etcd.coreos.com/requested-volume": requested,
        }}});
        let mut current = fixture::state(&json!({"size": 3}), &json!({}));
        current.pods.insert(0, Arc::new(from_value(pod).unwrap()));
        current.claims.insert(1, Arc::new(from_value(claim).unwrap()));

        let read = modes::read(&validate(&current.cluster), &current.pods, &current.claims);

        assert_eq!((read[&0].tls, read[&1].tls), (tls, tls));
        // If an unchanged template asked for anything else, the upgrade would replace the member.
        let template =
            json!({"storageClassName": class, "resources": {"requests": {"storage": "8Gi"}}});
        let wanted = RequestedVolume::of(&from_value(template).unwrap());
        assert_eq!(read[&1].storage, Storage::Volume(wanted.annotation()));
    }
}
