//! Certificates that the operator issues, over years, and those of the user, with all that can be wrong with them.

mod in_use;
mod plain_members;
pub mod stored;
pub mod user;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};
use telemetry::Secret as Redacted;

use crate::certificates::check;
use crate::certificates::issued::{CertificateIssuer, IssuedCertificates, Validity};
use crate::certificates::member_trust::MemberTrust;
use crate::certificates::secrets::{SecretContent, SecretStore, text};
use crate::certificates::user::read;
use crate::certificates::user_check::{CertificateCheck, UserCertificates};
use crate::certificates::x509::CertifiedKey;
use crate::certificates::x509::leaf::{CertificateRequest, Purpose};
use crate::certificates::x509::tests::new_ca;
use crate::clock;
use crate::error::Error;
use crate::k8s::fake_api_server::FakeApiServer;
use crate::spec::tls::CertificateRole;
use crate::spec::{Effective, tls, validate};

const SECRETS: &str = "/api/v1/namespaces/shop/secrets/";
const DAY: SignedDuration = SignedDuration::from_hours(24);
const LIFE: Validity = Validity {
    leaf: SignedDuration::from_hours(365 * 24),
    ca: SignedDuration::from_hours(10 * 365 * 24),
};

fn cluster(tls: &Value) -> (api::resources::Cluster, Effective) {
    let cluster: api::resources::Cluster = serde_json::from_value(json!({
        "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
        "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"},
        "spec": {"size": 3, "TLS": tls},
    }))
    .unwrap();
    let validated = validate(&cluster);
    (cluster, validated)
}

fn check_with<'a>(cluster: &'a Effective, started: &'a [MemberTrust]) -> CertificateCheck<'a> {
    CertificateCheck { cluster, domain: "home.arpa", started, now: clock::now() }
}

/// Issues the certificates at that time. The members' pods have these annotations.
async fn ensure(
    table: &FakeApiServer,
    trusts: &[String],
    now: Timestamp,
) -> Result<IssuedCertificates, Error> {
    let (client, _server) = table.serve();
    let (_, cluster) = cluster(&json!({"auto": {}}));
    let store = SecretStore::new(&client, &cluster);
    let has_members = !trusts.is_empty();
    let domain = "home.arpa";
    let issuer =
        CertificateIssuer { store, cluster: &cluster, domain, validity: LIFE, trusts, has_members };
    issuer.ensure(now).await
}

fn stored(table: &FakeApiServer, name: &str, key: &str) -> String {
    stored_in(table, "shop", name, key)
}

fn stored_in(table: &FakeApiServer, namespace: &str, name: &str, key: &str) -> String {
    let path = format!("/api/v1/namespaces/{namespace}/secrets/{name}");
    let secret: Secret = serde_json::from_value(table.get(&path).unwrap()).unwrap();
    text(&secret, key).unwrap()
}

fn leaves(table: &FakeApiServer) -> [String; 4] {
    ["orders-peer-tls", "orders-server-tls", "orders-client-tls", "orders-operator-tls"]
        .map(|name| stored(table, name, "tls.crt"))
}

/// Whether a program with the bundle of this Secret accepts the certificate, for this host.
fn is_accepted(table: &FakeApiServer, by: &str, certificate: &str, host: Option<&str>) -> bool {
    let content = |certificate: &str| SecretContent {
        secret: by.into(),
        keys: tls::STANDARD_KEYS,
        ca_bundle: stored(table, by, "ca.crt"),
        certificate: certificate.into(),
        key: Redacted::new(String::new()),
    };
    let (shown, by) = (content(certificate), content(certificate));
    let shown_as = host.map_or(check::CertificateUse::ByClient, check::CertificateUse::As);
    check::accepted(&shown, &by, shown_as, clock::now()).is_ok()
}

#[tokio::test]
async fn issued_certificates_are_accepted_for_their_purpose_only() {
    let table = FakeApiServer::default();
    let made = ensure(&table, &[], clock::now()).await.unwrap();
    let [peer, server, user, operator] = leaves(&table);
    let member = "orders-0007.orders.shop.svc";
    assert!(is_accepted(&table, "orders-peer-tls", &peer, Some(member)));
    assert!(is_accepted(&table, "orders-operator-tls", &server, Some(member)));
    for host in ["orders-client.shop.svc.home.arpa", "orders-client", "localhost"] {
        assert!(is_accepted(&table, "orders-client-tls", &server, Some(host)), "{host}");
    }
    for certificate in [&user, &operator] {
        assert!(is_accepted(&table, "orders-server-tls", certificate, None));
        assert!(
            !is_accepted(&table, "orders-peer-tls", certificate, None),
            "a client is no member"
        );
    }
    let connecting = stored(&table, "orders-peer-tls", "client.crt");
    assert!(is_accepted(&table, "orders-peer-tls", &connecting, None));
    assert!(!is_accepted(&table, "orders-server-tls", &connecting, None));
    assert!(!is_accepted(&table, "orders-server-tls", &server, Some("orders-0007.other.shop.svc")));
    assert!(made.own.certificate == operator && made.notice.is_none());
}

#[tokio::test]
async fn certificates_are_renewed_in_time_and_the_authorities_stay() {
    let (table, begin) = (FakeApiServer::default(), clock::now());
    let trusts = [ensure(&table, &[], begin).await.unwrap().tls.trusts.unwrap()];
    let first = leaves(&table);
    table.changes();
    ensure(&table, &trusts, begin + DAY * 240).await.unwrap();
    assert_eq!(table.changes(), Vec::<String>::new(), "two thirds of a year are not over");
    let renewed = ensure(&table, &trusts, begin + DAY * 250).await.unwrap();
    assert_eq!(table.changes().len(), 4);
    assert!(leaves(&table).iter().zip(&first).all(|(now, before)| now != before));
    assert_eq!(renewed.tls.trusts.as_ref(), trusts.first(), "the authorities are the same");
}

/// etcd reads its CAs only when it starts.
#[tokio::test]
async fn an_authority_gives_way_only_to_one_that_every_member_trusts_since_its_start() {
    let (table, begin) = (FakeApiServer::default(), clock::now());
    let trusts = ensure(&table, &[], begin).await.unwrap().tls.trusts.unwrap();
    let due = begin + DAY * 365 * 7;
    let (old, successor) = ("orders-peer-ca", "next.crt");
    let [before, next] = ["tls.crt", successor].map(|key| stored(&table, old, key));

    let others = ["other,authorities".to_owned(), trusts.clone()];
    let held = ensure(&table, &others, due).await.unwrap();
    assert_eq!(stored(&table, old, "tls.crt"), before);
    assert!(held.notice.unwrap().contains("are recreated one at a time"));
    assert_eq!(held.next_cas.len(), 2);
    assert!(held.next_cas.iter().all(|next| trusts.split(',').any(|one| one == next)));

    let made = ensure(&table, &[trusts], due).await.unwrap();
    assert_eq!(stored(&table, old, "tls.crt"), next, "the successor signs");
    let bundle = stored(&table, "orders-peer-tls", "ca.crt");
    for certificate in [&before, &next, &stored(&table, old, successor)] {
        assert!(bundle.contains(certificate.as_str()));
    }
    assert!(made.notice.is_none());
}

#[tokio::test]
async fn an_authority_that_members_trust_is_never_created_again() {
    let table = FakeApiServer::default();
    let error = ensure(&table, &["a,b".to_owned()], clock::now()).await.err().unwrap();
    assert!(error.to_string().contains("restore it"), "{error}");
    assert_eq!(table.changes(), Vec::<String>::new());
}

/// Otherwise members would refuse each other within a year, although only clients' certificates cannot be renewed.
#[tokio::test]
async fn a_missing_authority_does_not_keep_the_other_from_renewing() {
    let (table, now) = (FakeApiServer::default(), clock::now());
    let trusts = [ensure(&table, &[], now).await.unwrap().tls.trusts.unwrap()];
    let [peer, server, ..] = leaves(&table);
    table.remove(&format!("{SECRETS}orders-client-ca"));
    assert!(ensure(&table, &trusts, now + DAY * 300).await.is_err());
    let [renewed, as_it_was, ..] = leaves(&table);
    assert!(renewed != peer && as_it_was == server);
}

/// Members start with the certificates that there are until one of them has to be renewed.
#[tokio::test]
async fn an_authority_that_is_missing_keeps_no_member_from_starting() {
    let (table, now) = (FakeApiServer::default(), clock::now());
    ensure(&table, &[], now).await.unwrap();
    let paths = ["orders-peer-tls", "orders-server-tls"].map(|name| format!("{SECRETS}{name}"));
    let left = paths.map(|path| (path.clone(), table.get(&path).unwrap()));
    let left = left.each_ref().map(|(path, secret)| (path.as_str(), secret.clone()));
    let can_start = async |left: &[(&str, Value)], now| {
        let (client, _server) = FakeApiServer::with(left).serve();
        let (_, cluster) = cluster(&json!({"auto": {}}));
        let store = SecretStore::new(&client, &cluster);
        let (domain, trusts, has_members) = ("home.arpa", &[][..], true);
        let issuer = CertificateIssuer {
            store,
            cluster: &cluster,
            domain,
            validity: LIFE,
            trusts,
            has_members,
        };
        issuer.has_member_certificates(now).await
    };
    assert!(can_start(&left, now).await);
    assert!(!can_start(&left, now + DAY * 360).await);
    assert!(!can_start(&left[..1], now).await);
}

#[tokio::test]
async fn a_secret_of_another_owner_is_left_alone() {
    for (name, is_needed) in [("orders-client-tls", false), ("orders-server-tls", true)] {
        let other = json!({"metadata": {"name": name, "uid": "s", "resourceVersion": "1"}});
        let path = format!("{SECRETS}{name}");
        let table = FakeApiServer::with(&[(path.as_str(), other.clone())]);
        let message = match ensure(&table, &[], clock::now()).await {
            Ok(made) => made.notice.filter(|_| !is_needed),
            Err(error @ Error::Clash { .. }) => is_needed.then_some(error.to_string()),
            Err(error) => panic!("{error}"),
        };
        assert!(message.unwrap().contains(&format!("Secret {name} exists")));
        assert_eq!(table.get(&path), Some(other));
    }
}

/// A Secret with a certificate under the keys of a family.
fn secret(
    name: &str,
    family: usize,
    role: CertificateRole,
    ca: &str,
    pair: &CertifiedKey,
) -> (String, Value) {
    let keys = role.families()[family];
    let data: std::collections::BTreeMap<_, _> = [
        (keys.ca_bundle, ca),
        (keys.certificate, &pair.certificate),
        (keys.key, pair.key.expose()),
    ]
    .map(|(key, text)| (key, k8s_openapi::ByteString(text.as_bytes().to_vec())))
    .into();
    (format!("{SECRETS}{name}"), json!({"metadata": {"name": name}, "data": data}))
}

fn leaf(names: &[&str], purpose: Purpose) -> CertificateRequest {
    let names = names.iter().map(ToString::to_string).collect();
    CertificateRequest { common_name: "root".into(), names, purpose }
}

/// Checks two Secrets, of which one may be replaced.
async fn given(
    replaced: Option<(String, Value)>,
    ca: &CertifiedKey,
    now: Timestamp,
) -> UserCertificates {
    let sign = |leaf: &CertificateRequest| leaf.sign(ca, now).unwrap();
    let hosts = ["*.orders.shop.svc.home.arpa"];
    let server = sign(&leaf(&hosts, Purpose::Server));
    let client = sign(&leaf(&[], Purpose::Client));
    let of = |name, family, role, pair| secret(name, family, role, &ca.certificate, pair);
    let mut rows = vec![
        of("servers", 1, CertificateRole::Server, &server),
        of("operators", 0, CertificateRole::Operator, &client),
    ];
    rows.extend(replaced);
    let table = FakeApiServer::default();
    for (path, object) in rows {
        table.put(&path, object);
    }
    let (api, _server) = table.serve();
    let tls =
        json!({"static": {"member": {"clientSecret": "servers"}, "operatorSecret": "operators"}});
    let (object, cluster) = cluster(&tls);
    let wanted = object.spec.tls.unwrap().static_tls.unwrap();
    let store = SecretStore::new(&api, &cluster);
    read(&wanted, &store, &check_with(&cluster, &[])).await.unwrap()
}

#[tokio::test]
async fn either_family_of_keys_is_taken_and_the_names_decide_how_members_are_called() {
    let ca = new_ca("a user", clock::now());
    let given = given(None, &ca, clock::now()).await;
    assert_eq!(given.problem, None);
    assert_eq!(given.tls.clients.domain.as_deref(), Some("home.arpa"));
    let server = given.tls.server.unwrap();
    assert_eq!((server.secret.as_str(), server.keys.certificate), ("servers", "client-crt.pem"));
    assert_eq!(given.tls.client.unwrap().keys.key, "etcd-client.key");
    assert!(given.own.is_some() && given.tls.peer.is_none());
}

#[tokio::test]
async fn a_problem_is_reported_in_one_sentence() {
    let now = clock::now();
    let ca = new_ca("a user", now);
    let other = new_ca("another", now);
    let good = ["*.orders.shop.svc"];
    let pair =
        |by: &CertifiedKey, names: &[&str], purpose, at| leaf(names, purpose).sign(by, at).unwrap();
    let server =
        |pair: &CertifiedKey| secret("servers", 0, CertificateRole::Server, &ca.certificate, pair);
    let mut keyless = server(&pair(&ca, &good, Purpose::Server, now));
    keyless.1["data"].as_object_mut().unwrap().remove("server.key");
    let mut mixed = pair(&ca, &good, Purpose::Server, now);
    mixed.key = pair(&ca, &good, Purpose::Server, now).key;
    let rows = [
        (keyless, "Secret servers lacks server.key: add it"),
        (server(&mixed), "does not match its key"),
        (
            server(&pair(&ca, &["*.orders.other.svc"], Purpose::Server, now)),
            "issue it for *.orders.shop.svc.home.arpa or *.orders.shop.svc",
        ),
        (
            server(&pair(&ca, &["orders-0000.orders.shop.svc"], Purpose::Server, now)),
            "does not cover the members' names",
        ),
        (server(&pair(&ca, &good, Purpose::Server, now - DAY * 400)), "it has expired"),
        (server(&pair(&ca, &good, Purpose::Server, now + DAY)), "it is not valid yet"),
        (server(&pair(&other, &good, Purpose::Server, now)), "does not contain its CA"),
        (server(&pair(&ca, &good, Purpose::Client, now)), "lacks server authentication"),
        (
            secret(
                "operators",
                2,
                CertificateRole::Operator,
                &ca.certificate,
                &pair(&other, &[], Purpose::Client, now),
            ),
            "etcd-client",
        ),
    ];
    for (row, expected) in rows {
        let refused = given(Some(row), &ca, now).await.problem;
        let sentence = refused.map_or_default(|problem| problem.message);
        assert!(
            sentence.contains(expected)
                || expected == "etcd-client" && sentence.contains("operators"),
            "{expected}: {sentence:?}"
        );
    }
}

/// Members are healthy, and return on their volumes.
#[tokio::test]
async fn an_authority_that_only_the_operator_lacks_is_a_problem_of_the_operator() {
    let now = clock::now();
    let ca = new_ca("a user", now);
    let other = new_ca("another", now);
    let client = leaf(&[], Purpose::Client).sign(&ca, now).unwrap();
    let own = secret("operators", 0, CertificateRole::Operator, &other.certificate, &client);
    let problem = given(Some(own), &ca, now).await.problem.unwrap();
    assert!(!problem.concerns_members, "{problem:?}");
    assert!(problem.message.contains("of Secret operators"), "{}", problem.message);
}

#[tokio::test]
async fn a_secret_that_is_not_there_is_named_with_the_namespace() {
    let (api, _server) = FakeApiServer::default().serve();
    let (object, cluster) = cluster(&json!({"static": {"member": {"peerSecret": "peers"}}}));
    let wanted = object.spec.tls.unwrap().static_tls.unwrap();
    let given = read(&wanted, &SecretStore::new(&api, &cluster), &check_with(&cluster, &[])).await;
    let sentence = given.unwrap().problem.unwrap().message;
    assert!(sentence.contains("Secret peers") && sentence.contains("namespace shop"), "{sentence}");
}
