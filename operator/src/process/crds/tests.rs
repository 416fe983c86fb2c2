//! Which CRDs let the operator start.

use http::StatusCode;
use serde_json::{Map, Value, json};
use tokio::time::timeout;

use super::*;
use crate::k8s::fake_api_server::FakeApiServer;

const DOCUMENT: &str = "/openapi/v3/apis/etcd.coreos.com/v1beta1";

/// What the API server publishes for this build's CRDs, with the titles that `change` returns.
fn published(change: impl Fn(&str, String) -> String) -> Value {
    let mut schemas = Map::new();
    for crd in [
        api::resources::crd::cluster(),
        api::resources::crd::backup(),
        api::resources::crd::etcd_restore(),
    ] {
        let kind = &crd.spec.names.kind;
        let mut schema = crd.spec.versions[0].schema.clone().unwrap().open_api_v3_schema.unwrap();
        schema.title = schema.title.map(|title| change(kind, title));
        schemas.insert(format!("com.coreos.etcd.v1beta1.{kind}"), json!(schema));
        schemas.insert(format!("com.coreos.etcd.v1beta1.{kind}List"), json!({"type": "object"}));
    }
    json!({"openapi": "3.0.0", "components": {"schemas": schemas}})
}

fn current() -> Value {
    published(|_, title| title)
}

fn of_0_1_2() -> Value {
    published(|kind, _| kind.to_owned())
}

async fn checked(server: &FakeApiServer) -> Result<(), String> {
    let (client, _serving) = server.serve();
    check(&client, Some("shop")).await.map_err(|error| error.message())
}

#[tokio::test]
async fn crds_of_this_release_or_a_newer_one_are_accepted() {
    // As text, 0.10000.0 would be older than 0.2.0.
    let own = Version::parse(release::CURRENT).unwrap();
    let newer = published(|kind, _| format!("{kind} {}.10000.0", own.major));
    for document in [current(), newer] {
        assert_eq!(checked(&FakeApiServer::with(&[(DOCUMENT, document)])).await, Ok(()));
    }
}

#[tokio::test]
async fn an_older_or_missing_crd_is_named_with_the_command_that_updates_it() {
    let one_older = |old: &'static str| {
        published(move |kind, title| if kind == old { format!("{kind} 0.0.9") } else { title })
    };
    for (document, words) in [
        (Some(of_0_1_2()), "the CRD of Cluster is of release 0.1.2 or earlier,"),
        (Some(one_older("Backup")), "the CRD of Backup is of release 0.0.9,"),
        (Some(one_older("EtcdRestore")), "the CRD of EtcdRestore is of release 0.0.9,"),
        (None, "the CRD of Cluster is missing,"),
    ] {
        let server = FakeApiServer::default();
        if let Some(document) = document {
            server.put(DOCUMENT, document);
        }
        let why = checked(&server).await.unwrap_err();
        assert!(why.starts_with(words) && why.contains("-k deploy/crds`"), "{why}");
    }
}

#[tokio::test]
async fn a_missing_right_is_named() {
    for path in [DOCUMENT, "/apis/etcd.coreos.com/v1beta1/namespaces/shop/backups"] {
        let server = FakeApiServer::with(&[(DOCUMENT, current())]);
        server.refuse(&format!("GET {path}"), StatusCode::FORBIDDEN, "not for you");
        let why = checked(&server).await.unwrap_err();
        assert!(why.contains("not for you"), "{why}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_wait_is_counted_writes_nothing_and_ends_once_the_crds_are_updated() {
    let server = FakeApiServer::with(&[(DOCUMENT, of_0_1_2())]);
    let (client, _serving) = server.serve();
    let mut registry = telemetry::Metrics::new("etcd_operator", "0");
    let metrics = Metrics::register(registry.registry());
    let mut waiting = Box::pin(wait(&client, None, &metrics));
    timeout(Duration::from_mins(1), &mut waiting).await.unwrap_err();
    assert!(registry.encode().unwrap().contains(r#"reason="OldDefinition""#));

    server.put(DOCUMENT, current());
    timeout(Duration::from_mins(1), waiting).await.unwrap();
    assert_eq!(server.changes(), Vec::<String>::new());
}
