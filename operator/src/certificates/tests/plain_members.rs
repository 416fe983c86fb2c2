//! Certificates while TLS is being turned on.

use std::sync::Arc;

use serde_json::{Value, json};

use super::{cluster, leaf, stored};
use crate::certificates::cache::{CertificateCache, Certificates};
use crate::certificates::gateway::Gateway;
use crate::certificates::secrets::SecretContent;
use crate::certificates::x509::leaf::{CertificateRequest, Purpose};
use crate::certificates::x509::tests::new_ca;
use crate::clock;
use crate::k8s::fake_api_server::FakeApiServer;
use crate::k8s::watches::{Caches, ReadFrom};
use crate::spec::tls::{STANDARD_KEYS, TlsSettings};

const PLAIN_ENDPOINT: &str = "http://orders-client.shop.svc:2379";

/// The certificates of a serving cluster, given its least secure mode and that of new members.
pub(super) async fn load(
    server: &FakeApiServer,
    tls: &Value,
    least: &str,
    new: &str,
) -> Arc<Certificates> {
    let (client, _serving) = server.serve();
    let (caches, _triggers) = Caches::watch(&client, Some("shop"), false);
    let modes = json!({"leastSecure": least, "mostSecure": new, "newMembers": new,
                       "hasVolumes": false, "hasStorageClass": false});
    let status = json!({"served": true, "nextMember": 3, "records": {"modes": modes}});
    let (mut object, _) = cluster(tls);
    object.status = serde_json::from_value(status).unwrap();
    let memory = CertificateCache::for_tests();
    Box::pin(memory.ensure(&client, &caches, &object, false, ReadFrom::Fresh)).await.unwrap()
}

#[tokio::test]
async fn clients_switch_to_tls_only_when_no_member_is_plain() {
    let (server, tls) = (FakeApiServer::default(), json!({"auto": {}, "plainClients": "Allow"}));
    for (least, new, endpoint) in [
        ("Plain", "Plain", PLAIN_ENDPOINT),
        ("Plain", "Both", PLAIN_ENDPOINT),
        ("Both", "Both", "https://orders-client.shop.svc:2379"),
    ] {
        let found = Box::pin(load(&server, &tls, least, new)).await;
        assert!(found.problems.is_empty(), "{:?}", found.problems);
        assert_eq!(found.tls.server.is_some(), new == "Both");
        assert_eq!(found.connections.as_ref().unwrap().reach.encrypted, least == "Both");
        assert_eq!(stored(&server, "orders-connection", "endpoints"), endpoint);
    }
}

#[tokio::test]
async fn missing_certificates_are_reported_and_do_not_stop_plain_members() {
    let member = json!({"peerSecret": "peers", "clientSecret": "servers"});
    let secrets = json!({"member": member, "operatorSecret": "operators"});
    let tls = json!({"static": secrets, "plainClients": "Allow"});
    let server = FakeApiServer::default();
    for new in ["Plain", "Both"] {
        let found = Box::pin(load(&server, &tls, "Plain", new)).await;
        assert!(!found.are_usable());
        assert_eq!(found.problem(), None);
        assert_eq!(found.tls, TlsSettings::default());
        assert!(!found.connections.as_ref().unwrap().reach.encrypted);
        assert_eq!(stored(&server, "orders-connection", "endpoints"), PLAIN_ENDPOINT);
    }
    let without_plain_members = Box::pin(load(&server, &tls, "Both", "Both")).await;
    assert!(without_plain_members.problem().unwrap().concerns_members);
}

/// The problem with such a server certificate, if etcd's only user is root.
fn gateway_problem(common_name: &str, purpose: Purpose) -> Option<String> {
    let now = clock::now();
    let ca = new_ca("a user", now);
    let names = ["*.orders.shop.svc"];
    let request = CertificateRequest { common_name: common_name.into(), ..leaf(&names, purpose) };
    let pair = request.sign(&ca, now).unwrap();
    let server = SecretContent {
        secret: "servers".into(),
        keys: STANDARD_KEYS,
        ca_bundle: ca.certificate,
        certificate: pair.certificate,
        key: pair.key,
    };
    Gateway::of(&server, now).problem(|name| name == etcd::ROOT)
}

#[test]
fn the_server_certificate_must_not_name_a_user() {
    assert_eq!(gateway_problem("", Purpose::Client), None);
    assert_eq!(gateway_problem("orders", Purpose::Client), None);
    let problem = gateway_problem("root", Purpose::Client).unwrap();
    assert!(problem.contains("Secret servers has the common name root"), "{problem}");
}

#[test]
fn the_server_certificate_needs_client_usage() {
    let problem = gateway_problem("orders", Purpose::Server).unwrap();
    assert!(problem.contains("lacks client authentication"), "{problem}");
}
