//! The user's certificates: what still works with wrong ones, reminders, and a certificate that is its own CA.

use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair};

use super::*;
use crate::certificates::x509::ca;
use crate::clock;

/// Checks these Secrets for a cluster with this `spec.TLS.static`.
async fn found(rows: Vec<(String, Value)>, tls: Value) -> UserCertificates {
    found_by(&[], rows, tls).await
}

/// The same while these members run.
async fn found_by(
    started: &[MemberTrust],
    rows: Vec<(String, Value)>,
    tls: Value,
) -> UserCertificates {
    let table = FakeApiServer::default();
    for (path, object) in rows {
        table.put(&path, object);
    }
    let (api, _server) = table.serve();
    let (object, cluster) = cluster(&json!({"static": tls}));
    let wanted = object.spec.tls.unwrap().static_tls.unwrap();
    let store = SecretStore::new(&api, &cluster);
    read(&wanted, &store, &check_with(&cluster, started)).await.unwrap()
}

fn self_signed(purposes: Vec<ExtendedKeyUsagePurpose>) -> CertifiedKey {
    let mut params = CertificateParams::new(vec!["*.orders.shop.svc".to_owned()]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.extended_key_usages = purposes;
    let key = KeyPair::generate().unwrap();
    let certificate = params.self_signed(&key).unwrap().pem();
    CertifiedKey { certificate, key: Redacted::new(key.serialize_pem()) }
}

#[tokio::test]
async fn members_may_share_one_certificate_that_is_its_own_authority() {
    let of = async |pair: CertifiedKey| {
        let row = secret("peers", 1, CertificateRole::Peer, &pair.certificate, &pair);
        found(vec![row], json!({"member": {"peerSecret": "peers"}})).await.problem
    };
    assert_eq!(of(self_signed(Vec::new())).await, None);
    let one_way = of(self_signed(vec![ExtendedKeyUsagePurpose::ServerAuth])).await.unwrap();
    assert!(one_way.message.contains("lacks client authentication"), "{}", one_way.message);
}

/// Members start with the same settings meanwhile.
#[tokio::test]
async fn what_is_wrong_with_the_operator_s_certificate_alone_leaves_the_members_theirs() {
    let now = clock::now();
    let ca = new_ca("a user", now);
    let of = |name, role, purpose, names: &[&str], at| {
        let pair = leaf(names, purpose).sign(&ca, at).unwrap();
        secret(name, 0, role, &ca.certificate, &pair)
    };
    let hosts = ["*.orders.shop.svc.home.arpa"];
    let server = || of("servers", CertificateRole::Server, Purpose::Server, &hosts, now);
    let expired = of("operators", CertificateRole::Operator, Purpose::Client, &[], now - DAY * 400);
    let tls = json!({"member": {"clientSecret": "servers"}, "operatorSecret": "operators"});
    for (rows, expected) in [
        (vec![server()], "Secret operators, which spec.TLS names, is missing"),
        (vec![server(), expired], "it has expired"),
    ] {
        let given = found(rows, tls.clone()).await;
        let problem = given.problem.unwrap();
        assert!(problem.message.contains(expected), "{}", problem.message);
        assert!(!problem.concerns_members);
        assert_eq!(given.tls.clients.domain.as_deref(), Some("home.arpa"));
        assert!(given.tls.clients.encrypted && given.tls.server.is_some());
    }
    let expired = of("servers", CertificateRole::Server, Purpose::Server, &hosts, now - DAY * 400);
    let own = of("operators", CertificateRole::Operator, Purpose::Client, &[], now);
    assert!(found(vec![expired, own], tls).await.problem.unwrap().concerns_members);
}

#[tokio::test]
async fn every_secret_that_is_missing_is_named() {
    let member = json!({"peerSecret": "peers", "clientSecret": "servers"});
    let given = found(Vec::new(), json!({"member": member, "operatorSecret": "operators"})).await;
    let [problem, also] = [given.problem, given.own_problem].map(|one| one.unwrap().message);
    for (name, message) in [("peers", &problem), ("servers", &problem), ("operators", &also)] {
        assert!(
            message.contains(&format!("Secret {name}, which spec.TLS names, is missing")),
            "{message}"
        );
    }
}

/// Members run on with the files that they have. Without an answer they would count as failed.
#[tokio::test]
async fn a_new_operator_asks_members_although_a_secret_of_theirs_is_missing() {
    let now = clock::now();
    let ca = new_ca("a user", now);
    let client = leaf(&[], Purpose::Client).sign(&ca, now).unwrap();
    let own = secret("operators", 0, CertificateRole::Operator, &ca.certificate, &client);
    let tls = json!({"member": {"clientSecret": "servers"}, "operatorSecret": "operators"});
    let given = found(vec![own], tls).await;
    assert!(given.problem.unwrap().concerns_members);
    assert!(given.own.is_some() && given.tls.clients.encrypted);
}

#[tokio::test]
async fn the_user_is_reminded_three_weeks_before_a_certificate_ends() {
    let now = clock::now();
    let ca = new_ca("a user", now);
    let notice = async |left: i32| {
        let wanted = leaf(&["*.orders.shop.svc"], Purpose::Server);
        let pair = wanted.sign(&ca, now - DAY * (365 - left)).unwrap();
        // This certificate is refused, since members need one for both uses. The reminder comes nevertheless.
        let row = secret("peers", 0, CertificateRole::Peer, &ca.certificate, &pair);
        found(vec![row], json!({"member": {"peerSecret": "peers"}})).await.notice
    };
    assert_eq!(notice(22).await, None);
    let message = notice(20).await.unwrap();
    assert!(message.contains("peer.crt in Secret peers expires on 20"), "{message}");
}

/// A certificate for connecting and being connected to, and a Secret that trusts these.
fn peers(by: &CertifiedKey, trusted: &str, host: &str) -> (String, Value) {
    let mut params = CertificateParams::new(vec![host.to_owned()]).unwrap();
    params.use_authority_key_identifier_extension = true;
    let key = KeyPair::generate().unwrap();
    let signs = KeyPair::from_pem(by.key.expose()).unwrap();
    let issuer = Issuer::from_ca_cert_pem(&by.certificate, signs).unwrap();
    let certificate = params.signed_by(&key, &issuer).unwrap().pem();
    let pair = CertifiedKey { certificate, key: Redacted::new(key.serialize_pem()) };
    secret("peers", 0, CertificateRole::Peer, trusted, &pair)
}

const HOST: &str = "*.orders.shop.svc";

/// webpki does not check when a CA ends, and etcd refuses every connection from then on.
#[tokio::test]
async fn an_authority_that_ends_is_reported_and_one_that_has_ended_starts_nothing() {
    let (now, year) = (clock::now(), DAY * 365);
    let of = async |left: SignedDuration| {
        let ca = ca::make("a user", year, now + left - year).unwrap();
        let row = peers(&ca, &ca.certificate, HOST);
        found(vec![row], json!({"member": {"peerSecret": "peers"}})).await
    };
    let given = of(DAY * 30).await;
    assert_eq!((given.problem, given.notice), (None, None));
    let given = of(DAY * 20).await;
    assert_eq!(given.problem, None);
    let notice = given.notice.unwrap();
    assert!(notice.starts_with("the CA of the certificate peer.crt in Secret peers expires on"));
    let problem = of(-DAY).await.problem.unwrap();
    assert!(problem.message.contains("its CA, in peer-ca.crt of Secret peers, expired"));
}

/// etcd knows the others by the URLs with which they were added.
#[tokio::test]
async fn a_new_certificate_is_for_the_names_by_which_the_members_that_run_know_each_other() {
    let ca = new_ca("a user", clock::now());
    let started = |domain: Option<&str>| MemberTrust {
        name: "orders-0001".into(),
        domain: domain.map(str::to_owned),
        ..MemberTrust::default()
    };
    let long = format!("{HOST}.home.arpa");
    for (host, known_by, is_good) in [
        (HOST, None, true),
        (HOST, Some("home.arpa"), false),
        (&*long, Some("home.arpa"), true),
        (&*long, None, false),
    ] {
        let row = peers(&ca, &ca.certificate, host);
        let tls = json!({"member": {"peerSecret": "peers"}});
        let given = found_by(&[started(known_by)], vec![row], tls).await;
        match given.problem {
            None => assert!(is_good && given.tls.peers.domain.as_deref() == known_by),
            Some(problem) => {
                assert!(!is_good && problem.message.contains("use for each other"), "{problem:?}");
            }
        }
    }
}

/// The members have started with a certificate of the old CA.
#[tokio::test]
async fn members_that_do_not_know_the_authority_of_a_new_certificate_are_named() {
    let now = clock::now();
    let old = new_ca("a user", now);
    let new = new_ca("a user", now);
    let both = format!("{}{}", old.certificate, new.certificate);
    let tls = || json!({"member": {"peerSecret": "peers"}});
    let annotation = async |trusted: &str| {
        let given = found(vec![peers(&old, trusted, HOST)], tls()).await;
        given.tls.trusts.unwrap()
    };
    let started = |annotation: &str| MemberTrust {
        name: "orders-0001".into(),
        trusts: Some(annotation.split(',').map(str::to_owned).collect()),
        ..MemberTrust::default()
    };
    let (then, prepared) = (annotation(&old.certificate).await, annotation(&both).await);
    for (annotation, by, trusted, is_good) in [
        (&then, &old, &old.certificate, true),
        (&then, &old, &both, true),
        (&then, &new, &both, false),
        (&then, &new, &new.certificate, false),
        (&prepared, &new, &both, true),
        (&prepared, &new, &new.certificate, true),
    ] {
        let given = found_by(&[started(annotation)], vec![peers(by, trusted, HOST)], tls()).await;
        let sentence = given.problem.map(|problem| problem.message);
        assert_eq!(sentence.is_none(), is_good, "{sentence:?}");
        assert!(
            sentence.is_none_or(|it| it.contains("orders-0001 refuse the certificate peer.crt"))
        );
    }
}
