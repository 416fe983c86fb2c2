//! Secrets as the first release (commit dbf227e) has written them. Their private keys are used nowhere else.

use std::path::Path;

use super::*;
use crate::certificates::ca_secrets;
use crate::certificates::sidecar_secrets::tests as sidecar;

/// The Secrets at one time, that time, and what the pods of the members say of the CAs that they trust.
fn stored(name: &str) -> (FakeApiServer, Timestamp, [String; 1]) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/dbf227e-secrets");
    let text = std::fs::read_to_string(folder.join(name).with_extension("json")).unwrap();
    let state: Value = serde_json::from_str(&text).unwrap();
    let server = FakeApiServer::default();
    for secret in state["secrets"].as_array().unwrap() {
        let [namespace, name] =
            ["namespace", "name"].map(|key| secret["metadata"][key].as_str().unwrap());
        server.put(&format!("/api/v1/namespaces/{namespace}/secrets/{name}"), secret.clone());
    }
    let at = state["at"].as_str().unwrap().parse().unwrap();
    (server, at, [state["trusts"].as_str().unwrap().to_owned()])
}

#[tokio::test]
async fn what_the_first_release_has_stored_is_used_as_it_is() {
    for (name, has_successor) in [("rest", false), ("rotating", true), ("rotated", false)] {
        let (server, at, trusts) = stored(name);
        let now = at + DAY;
        sidecar::ensure(&server, &sidecar::on_volume(), now).await.unwrap();
        assert_eq!(server.changes(), Vec::<String>::new(), "{name}");
        let issued = ensure(&server, &trusts, now).await.unwrap();
        // The clients' CA loses its owner, because it must last as long as the members' volumes.
        // The members' certificate for clients lacks 127.0.0.1 and ::1. They read the new one without a restart.
        // The clients' Secret gains the certificate for the JSON API.
        let changed = ["client-ca", "server-tls", "client-tls"]
            .map(|it| format!("PATCH {SECRETS}orders-{it}"));
        assert_eq!(server.changes(), changed, "{name}");
        assert_eq!(issued.tls.trusts.as_ref(), trusts.first(), "{name}");
        assert!(issued.next_cas.is_empty() && issued.notice.is_none(), "{name}");
        let (client, _serving) = server.serve();
        let ca = ca_secrets::of_sidecars(&client, "ops", now).await.unwrap();
        assert_eq!(ca.next.is_some(), has_successor, "{name}");
    }
}

#[tokio::test]
async fn a_rotation_that_the_first_release_has_begun_is_finished() {
    let (server, at, _) = stored("rotating");
    let before = stored_in(&server, "ops", "etcd-operator-ca", "next.crt");
    sidecar::ensure(&server, &sidecar::on_volume(), at + DAY * 8).await.unwrap();
    assert_eq!(stored_in(&server, "ops", "etcd-operator-ca", "tls.crt"), before);
}

#[tokio::test]
async fn an_authority_without_a_successor_gets_one_and_no_certificate_is_issued_again() {
    let (server, at, trusts) = stored("rest");
    let path = format!("{SECRETS}orders-peer-ca");
    let mut secret = server.get(&path).unwrap();
    for key in ["next.crt", "next.key"] {
        secret["data"].as_object_mut().unwrap().remove(key);
    }
    server.put(&path, secret);
    // The members' certificate for clients gets more names.
    let others = || {
        let [peer, _, user, operator] = leaves(&server);
        [peer, user, operator]
    };
    let before = others();
    let issued = ensure(&server, &trusts, at + DAY).await.unwrap();
    let successor = super::stored(&server, "orders-peer-ca", "next.crt");
    assert!(super::stored(&server, "orders-peer-tls", "ca.crt").contains(&successor));
    assert_eq!(others(), before);
    assert!(issued.next_cas.is_empty(), "members trust it long before it signs");
}

#[tokio::test]
async fn a_key_that_another_field_manager_has_written_is_removed() {
    let (server, ..) = stored("rotating");
    let (client, _serving) = server.serve();
    let (_, cluster) = cluster(&json!({"auto": {}}));
    let store = SecretStore::new(&client, &cluster);
    let name = "orders-client-ca";
    let there = store.get(name).await.unwrap().unwrap();
    let mut data = there.data.clone().unwrap();
    data.retain(|key, _| key.starts_with("tls."));
    let optional = ["next.crt", "next.key"];
    let written = store.write_exactly(name, data, &optional, Some(&there)).await.unwrap();
    let keys: Vec<_> = written.data.unwrap().into_keys().collect();
    assert_eq!(keys, ["ca.crt", "tls.crt", "tls.key"]);
}
