//! `export` of a cluster whose TLS, storage and users have changed.

use serde_json::json;

use super::{Site, objects, spec};

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_earlier_moment_keeps_the_newest_tls_storage_and_users() {
    let site = Site::new().await;
    let mut earlier = spec();
    earlier["TLS"]["plainClients"] = json!("Allow");
    earlier["auth"] = json!({"enabled": true, "users": [{"name": "gone"}]});
    site.write("spec", &earlier.to_string());
    let first = site.take("u-1").await.id.to_string();

    let mut newest = spec();
    let claim = json!({"storageClassName": "fast", "resources": {"requests": {"storage": "1Gi"}}});
    newest["storage"] = json!({"volumeClaimTemplate": {"spec": claim}});
    newest["size"] = json!(5);
    newest["auth"] = json!({"enabled": true, "users": [{"name": "no", "read": ["1e3"]}]});
    site.write("spec", &newest.to_string());
    site.log.client.put(b"/fig", b"later").await.unwrap();
    site.take("u-1").await;

    let all = objects(&site.export(&site.key_id(), &["--at", &first]).await);
    let exported = &all.last().unwrap()["spec"];
    assert_eq!(exported["TLS"], newest["TLS"]);
    assert_eq!(exported["storage"], newest["storage"]);
    assert_eq!(exported["auth"], newest["auth"]);
    assert_eq!(exported["size"], earlier["size"]);
}
