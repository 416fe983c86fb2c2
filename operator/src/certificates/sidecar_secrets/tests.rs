//! The sidecar's certificates over years, and with two replicas at the same time.

use axum::Router;
use axum::routing::get;
use jiff::SignedDuration;
use serde_json::{Value, json};
use testbed::sidecar::{FakeSidecar, mutual_tls};

use super::*;
use crate::certificates::x509::tests::new_ca;
use crate::clock;
use crate::k8s::fake_api_server::FakeApiServer;
use crate::sidecar::client::connect;
use crate::spec::backup_defaults::{BackupDefaults, VolumeProvisioner};
use crate::spec::{backup, validate};

const CA: &str = "/api/v1/namespaces/ops/secrets/etcd-operator-ca";
const SERVER: &str = "/api/v1/namespaces/shop/secrets/orders-backup-server-tls";
const CLIENT: &str = "/api/v1/namespaces/shop/secrets/orders-backup-client-tls";
const DAY: SignedDuration = SignedDuration::from_hours(24);

fn cluster(backup: &Value) -> (Effective, ValidatedBackup) {
    let cluster = serde_json::from_value(json!({
        "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
        "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"},
        "spec": {"size": 3, "backup": backup},
    }))
    .unwrap();
    let bucket = DefaultBucket { name: "all".into(), secret: "aws".into(), config: "conf".into() };
    let defaults = BackupDefaults {
        namespace: "ops".into(),
        sidecar_image: "sidecar:1".into(),
        bucket: Some(bucket),
        volumes: VolumeProvisioner::DefaultClass,
        spread: None,
        proxy: None,
    };
    let backup = backup::validate(&cluster, &defaults).unwrap().unwrap();
    (validate(&cluster), backup)
}

/// Writes the Secrets at that time, as one replica does.
pub async fn ensure(
    table: &FakeApiServer,
    backup: &Value,
    now: Timestamp,
) -> Result<ReadySecrets, Error> {
    let (client, _server) = table.serve();
    let (cluster, backup) = cluster(backup);
    SidecarSecrets::new(&client, &cluster).ensure(&backup, "ops", None, now).await
}

pub fn on_volume() -> Value {
    json!({"pv": {"volumeSizeInMB": 64}})
}

fn secret(table: &FakeApiServer, path: &str) -> Secret {
    serde_json::from_value(table.get(path).unwrap()).unwrap()
}

fn certificate(table: &FakeApiServer, path: &str) -> String {
    text(&secret(table, path), "tls.crt").unwrap()
}

#[tokio::test]
async fn certificates_are_renewed_in_time_and_not_sooner() {
    let (table, begin) = (FakeApiServer::default(), clock::now());
    ensure(&table, &on_volume(), begin).await.unwrap();
    let first = [SERVER, CLIENT, CA].map(|path| certificate(&table, path));
    table.changes();
    ensure(&table, &on_volume(), begin + DAY * 240).await.unwrap();
    assert_eq!(table.changes(), Vec::<String>::new(), "they hold for two thirds of a year");
    ensure(&table, &on_volume(), begin + DAY * 245).await.unwrap();
    assert_eq!(table.changes(), [format!("PATCH {SERVER}"), format!("PATCH {CLIENT}")]);
    let second = [SERVER, CLIENT, CA].map(|path| certificate(&table, path));
    assert!(first[0] != second[0] && first[1] != second[1]);
    assert_eq!(first[2], second[2], "the authority is the same");
}

/// Whether a sidecar with this certificate accepts the operator's certificate of another time.
async fn is_served(server: &Secret, identity: &ClientCertificate) -> bool {
    let routes = Router::new().route(
        "/v1/status",
        get(async || json!({"backups": 0, "backupSize": 0.0, "sequence": 1}).to_string()),
    );
    let trusted = text(server, "ca.crt").unwrap();
    let own = pair(server, CURRENT).unwrap();
    let tls = mutual_tls(&trusted, &own.certificate, own.key.expose());
    let sidecar = FakeSidecar::start(tls, routes).await;
    let host = "orders-backup-sidecar.shop.svc";
    let client = connect(sidecar.address, host, &identity.trusted, &identity.own).unwrap();
    client.status(None).await.is_ok()
}

/// The operator and the sidecar never get their new certificates at the same moment.
#[tokio::test]
async fn a_change_of_the_authority_refuses_nobody_on_the_way() {
    let table = FakeApiServer::default();
    // TLS uses the real clock, so the CA is made in the past: it has been due for nine days.
    let due = clock::now() - DAY * 9;
    let made = due - SignedDuration::from_hours(10 * 365 * 24) * 2 / 3;
    ensure(&table, &on_volume(), made).await.unwrap();
    let mut steps = Vec::new();
    for now in [due - DAY, due + DAY / 24, clock::now()] {
        let identity = ensure(&table, &on_volume(), now).await.unwrap().identity;
        steps.push((certificate(&table, CA), secret(&table, SERVER), identity));
    }
    let [before, both, after] = steps.try_into().ok().unwrap();
    assert_eq!(before.0, both.0, "the successor is trusted before it signs");
    assert_ne!(both.0, after.0);
    for (server, client) in
        [(&before, &both), (&both, &before), (&both, &after), (&after, &both), (&after, &after)]
    {
        assert!(is_served(&server.1, &client.2).await);
    }
    assert!(!is_served(&before.1, &after.2).await, "this is what the week in between is for");
}

/// Both replicas have read that there is none before either makes one.
#[tokio::test]
async fn two_replicas_that_make_the_authority_at_once_end_with_the_same() {
    let (table, now) = (FakeApiServer::default(), clock::now());
    let (one, _one) = table.serve();
    let (two, _two) = table.serve();
    let both = tokio::join!(
        ca_secrets::of_sidecars(&one, "ops", now),
        ca_secrets::of_sidecars(&two, "ops", now)
    );
    let (one, two) = (both.0.unwrap(), both.1.unwrap());
    let made = "POST /api/v1/namespaces/ops/secrets".to_owned();
    assert_eq!(table.changes(), [made.clone(), made], "there was no race");
    assert_eq!(one.current.certificate, two.current.certificate);
    assert_eq!(one.current.certificate, certificate(&table, CA));
    assert!(one.current.key == two.current.key);
}

#[tokio::test]
async fn two_replicas_that_renew_the_authority_at_once_make_one_successor() {
    let (table, made) = (FakeApiServer::default(), clock::now());
    let (one, _one) = table.serve();
    let (two, _two) = table.serve();
    ca_secrets::of_sidecars(&one, "ops", made).await.unwrap();
    let due = made + DAY * 365 * 7;
    let (first, second) = tokio::join!(
        ca_secrets::of_sidecars(&one, "ops", due),
        ca_secrets::of_sidecars(&two, "ops", due)
    );
    let (won, lost) = if first.is_ok() { (first, second) } else { (second, first) };
    assert!(matches!(lost, Err(Error::Conflict { .. })), "the next reconcile reads it again");
    let next = text(&secret(&table, CA), "next.crt");
    assert_eq!(won.unwrap().next.map(|next| next.certificate), next);
}

#[tokio::test]
async fn what_the_flags_name_is_copied_and_follows_its_change() {
    let in_s3 = json!({"storageType": "S3", "s3": {}});
    let copy = "/api/v1/namespaces/shop/secrets/orders-backup-credentials";
    let table = FakeApiServer::default();
    let message = ensure(&table, &in_s3, clock::now()).await.err().unwrap().message();
    assert!(message.starts_with("Secret aws is missing"), "{message}");
    let config = json!({"metadata": {"name": "conf"}, "data": {"config": "[default]"}});
    table.put("/api/v1/namespaces/ops/configmaps/conf", config);
    // The key of the Secret, in base64, as the API has it.
    let keys = |key: &str| json!({"metadata": {"name": "aws"}, "data": {"credentials": key}});
    table.put("/api/v1/namespaces/ops/secrets/aws", keys("W29uZV0="));
    let first = ensure(&table, &in_s3, clock::now()).await.unwrap().access;
    assert_eq!(first.credentials.as_ref().unwrap().secret, "orders-backup-credentials");
    assert_eq!(text(&secret(&table, copy), "credentials").as_deref(), Some("[one]"));
    assert_eq!(text(&secret(&table, copy), "config").as_deref(), Some("[default]"));
    let same = ensure(&table, &in_s3, clock::now()).await.unwrap().access;
    assert_eq!(first, same);
    table.put("/api/v1/namespaces/ops/secrets/aws", keys("W3R3b10="));
    let other = ensure(&table, &in_s3, clock::now()).await.unwrap().access;
    assert_eq!(text(&secret(&table, copy), "credentials").as_deref(), Some("[two]"));
    assert_ne!(first.version, other.version);
}

const KEYS: &str = "/api/v1/namespaces/shop/secrets/keys";

fn with_keys() -> Value {
    json!({"storageType": "S3", "s3": {"bucket": "b", "credentialsSecret": "keys"}})
}

/// A Secret of the user. The values are in base64, as in the API.
fn keys(data: &Value, labels: &Value) -> Value {
    json!({"metadata": {"name": "keys", "namespace": "shop", "labels": labels}, "data": data})
}

#[tokio::test]
async fn only_what_a_pod_gets_changes_the_version_of_the_credentials() {
    let table = FakeApiServer::default();
    let version = async |data: Value, labels: Value| {
        table.put(KEYS, keys(&data, &labels));
        ensure(&table, &with_keys(), clock::now()).await.unwrap().access.version.unwrap()
    };
    let pair = |secret: &str| json!({"accessKey": "b25l", "secretKey": secret, "note": "dHdv"});
    let first = version(pair("b25l"), json!({})).await;
    assert_eq!(version(pair("b25l"), json!({"touched": "1"})).await, first);
    let mut noted = pair("b25l");
    noted["note"] = json!("b25l");
    assert_eq!(version(noted, json!({})).await, first, "no pod is given that key");
    assert_ne!(version(pair("dHdv"), json!({})).await, first);
}

#[tokio::test]
async fn a_new_key_for_either_store_keeps_the_sidecars_pod_and_another_address_does_not() {
    let profile = |id: &str, more: &str| {
        let keys = format!("aws_access_key_id = {id}\naws_secret_access_key = {id}\n{more}");
        json!({"credentials": ByteString(format!("[default]\n{keys}").into_bytes())})
    };
    let pair = json!({"accessKey": "b25l", "secretKey": "b25l", "region": "b25l"});
    let temporary = json!({"accessKey": "dHdv", "secretKey": "dHdv", "region": "b25l", "AWS_SESSION_TOKEN": "dHdv"});
    let moved = json!({"accessKey": "b25l", "secretKey": "b25l", "region": "dHdv"});
    let gcs = json!({"gcs": {"bucket": "b", "credentialsSecret": "keys"}});
    let azure = json!({"azure": {"account": "a", "container": "c", "credentialsSecret": "keys"}});
    let s3 = json!({"s3": with_keys()["s3"]});
    for (store, old, new, keeps_pod) in [
        (&s3, pair.clone(), temporary, true),
        (&s3, profile("old", ""), profile("new", "aws_session_token = t"), true),
        (&gcs, json!({"key": "b25l"}), json!({"key": "dHdv"}), true),
        (&azure, json!({"accountKey": "b25l"}), json!({"accountKey": "dHdv"}), true),
        (&s3, pair, moved, false),
        (&s3, profile("old", ""), profile("old", "endpoint_url = http://far"), false),
    ] {
        for policy in [store.clone(), json!({"pv": {"volumeSizeInMB": 64}, "copy": store})] {
            let table = FakeApiServer::default();
            let mut found = Vec::new();
            for data in [&old, &new] {
                table.put(KEYS, keys(data, &json!({})));
                found.push(ensure(&table, &policy, clock::now()).await.unwrap().access);
            }
            assert_ne!(found[0].version.take(), found[1].version.take(), "{policy} {new}");
            assert_eq!(found[0] == found[1], keeps_pod, "{policy} {new}");
        }
    }
}

#[tokio::test]
async fn a_secret_without_credentials_is_reported_with_its_keys() {
    let table = FakeApiServer::default();
    table.put(KEYS, keys(&json!({"user": "b25l"}), &json!({})));
    let message = ensure(&table, &with_keys(), clock::now()).await.err().unwrap().message();
    assert!(
        message.starts_with("Secret keys cannot be used: it needs AWS_ACCESS_KEY_ID"),
        "{message}"
    );
    assert!(message.ends_with("it has user"), "{message}");
}

#[tokio::test]
async fn the_store_s_authorities_are_found_and_their_change_restarts_the_sidecar() {
    let (table, map) = (FakeApiServer::default(), "/api/v1/namespaces/shop/configmaps/company");
    let backup = json!({"storageType": "S3", "s3": {"bucket": "b", "caConfigMap": "company"}});
    let message = ensure(&table, &backup, clock::now()).await.err().unwrap().message();
    assert!(message.starts_with("ConfigMap company is missing"), "{message}");
    let put = |pem: &str| {
        let meta = json!({"name": "company", "namespace": "shop"});
        table.put(map, json!({"metadata": meta, "data": {"ca.crt": pem}}));
    };
    put("not a certificate");
    let message = ensure(&table, &backup, clock::now()).await.err().unwrap().message();
    assert!(
        message.starts_with("ConfigMap company cannot be used: ca.crt contains no PEM cert"),
        "{message}"
    );
    let mut versions = Vec::new();
    for name in ["old", "new"] {
        put(&new_ca(name, clock::now()).certificate);
        let access = ensure(&table, &backup, clock::now()).await.unwrap().access;
        assert_eq!(access.ca, Some((CaSource::ConfigMap("company".into()), "ca.crt".into())));
        versions.push(access.settings_version);
    }
    assert!(versions[0].is_some() && versions[0] != versions[1]);
}

#[tokio::test]
async fn a_proxys_password_is_copied_only_for_a_bucket_and_its_change_restarts_the_sidecar() {
    let (table, path) =
        (FakeApiServer::default(), "/api/v1/namespaces/shop/secrets/orders-backup-proxy");
    let (client, _server) = table.serve();
    let version = async |policy: &Value, url: &str| {
        let ((cluster, backup), proxy) = (cluster(policy), StoreProxy::parse(url, "", "").unwrap());
        let secrets = SidecarSecrets::new(&client, &cluster);
        let ready = secrets.ensure(&backup, "ops", proxy.as_ref(), clock::now()).await;
        ready.unwrap().access.settings_version
    };
    let bucket = json!({"gcs": {"bucket": "b"}});
    version(&on_volume(), "http://me:plum@gate").await;
    version(&bucket, "http://gate").await;
    assert_eq!(table.get(path), None);
    let mut versions = Vec::new();
    for url in ["http://me:plum@gate", "http://me:fig@gate"] {
        versions.push(version(&bucket, url).await.unwrap());
        assert_eq!(text(&secret(&table, path), URL_KEY).as_deref(), Some(url));
    }
    assert_ne!(versions[0], versions[1]);
}

#[tokio::test]
async fn a_secret_of_another_owner_is_never_overwritten() {
    let foreign = json!({"metadata": {"name": "orders-backup-server-tls", "namespace": "shop"}});
    let table = FakeApiServer::with(&[(SERVER, foreign.clone())]);
    let error = ensure(&table, &on_volume(), clock::now()).await.err().unwrap();
    assert!(matches!(error, Error::Clash { .. }), "{error}");
    assert_eq!(table.get(SERVER), Some(foreign));
}
