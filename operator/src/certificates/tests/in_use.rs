//! Members are judged by the CAs that they have loaded and the certificates that they serve.

use std::cell::Cell;
use std::future::ready;
use std::net::SocketAddr;
use std::sync::Arc;

use api::names::{annotations, ports};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair};
use serde_json::json;
use telemetry::Secret as Redacted;
use time::OffsetDateTime;

use super::plain_members::load;
use super::{DAY, SECRETS, cluster, ensure, stored};
use crate::certificates::in_use::CertificatesInUse;
use crate::certificates::load::{distrusting, while_paused};
use crate::certificates::member_trust::{self, MemberTrust};
use crate::certificates::secrets::SecretContent;
use crate::certificates::served::{OrderedCertificate, ServedCertificates};
use crate::certificates::user_check::{CertificateCheck, UserCertificates, UserSecrets};
use crate::certificates::x509::{CertifiedKey, chain};
use crate::clock;
use crate::k8s::fake_api_server::FakeApiServer;
use crate::spec::tls::STANDARD_KEYS;

const HOST: &str = "*.orders.shop.svc";

fn day(number: i32) -> Timestamp {
    "2027-01-01T00:00:00Z".parse::<Timestamp>().unwrap() + DAY * number
}

fn params(name: &str, from: i32, until: i32) -> CertificateParams {
    let time = |number| OffsetDateTime::from_unix_timestamp(day(number).as_second()).unwrap();
    let mut params = CertificateParams::new(vec![HOST.to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = time(from);
    params.not_after = time(until);
    params
}

/// A CA with this key, valid between these days.
fn ca(key: &KeyPair, from: i32, until: i32) -> CertifiedKey {
    let mut params = params("a user's CA", from, until);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let certificate = params.self_signed(key).unwrap().pem();
    CertifiedKey { certificate, key: Redacted::new(key.serialize_pem()) }
}

/// A certificate for all roles that outlasts the tests.
fn signed_by(ca: &CertifiedKey) -> CertifiedKey {
    let key = KeyPair::generate().unwrap();
    let signed = params("members", 0, 5000).signed_by(&key, &ca.issuer().unwrap()).unwrap();
    CertifiedKey { certificate: signed.pem(), key: Redacted::new(key.serialize_pem()) }
}

fn content(secret: &str, ca_bundle: &str, pair: &CertifiedKey) -> SecretContent {
    SecretContent {
        secret: secret.into(),
        keys: STANDARD_KEYS,
        ca_bundle: ca_bundle.into(),
        certificate: pair.certificate.clone(),
        key: pair.key.clone(),
    }
}

/// The CAs in the Secrets for peers and for clients, and the certificate in all Secrets.
#[derive(Clone, Copy)]
struct Secrets<'a>(&'a str, &'a str, &'a CertifiedKey);

fn check(secrets: Secrets<'_>, started: &[MemberTrust], now: Timestamp) -> UserCertificates {
    let Secrets(peer_cas, client_cas, pair) = secrets;
    let (_, cluster) = cluster(&json!({"static": {"member": {"peerSecret": "peers"}}}));
    CertificateCheck { cluster: &cluster, domain: "home.arpa", started, now }.run(UserSecrets {
        peer: Some(content("peers", peer_cas, pair)),
        server: Some(content("servers", client_cas, pair)),
        own: Some(content("operators", client_cas, pair)),
        missing: None,
        without_own: None,
        serves_tls: true,
    })
}

fn judge(secrets: Secrets<'_>, started: &[MemberTrust], now: Timestamp) -> CertificatesInUse {
    let checked = check(secrets, started, now);
    assert_eq!(checked.problem, None);
    CertificatesInUse::of(&checked.outdated)
}

fn annotation(secrets: Secrets<'_>) -> String {
    check(secrets, &[], day(1)).tls.trusts.unwrap()
}

/// The annotation as 0.1.1 wrote it.
fn without_expiries(annotation: &str) -> String {
    let entries = annotation.split(',').filter(|entry| entry.matches('-').count() == 1);
    entries.collect::<Vec<_>>().join(",")
}

/// A member whose pod was created on day 1, and whose etcd last started on the day `started`.
fn member(number: u32, trusts: &str, started: i32) -> MemberTrust {
    let etcd = json!({"name": "etcd", "image": "i", "imageID": "", "ready": true,
        "restartCount": i32::from(started > 1), "state": {"running": {"startedAt": day(started).to_string()}}});
    let pod = json!({
        "metadata": {"name": format!("orders-{number:04}"), "uid": format!("p-{number}"),
            "creationTimestamp": day(1).to_string(),
            "annotations": {annotations::INITIAL_CLUSTER: "", annotations::TRUSTS: trusts}},
        "status": {"podIP": "127.0.0.1", "containerStatuses": [etcd]},
    });
    let (_, cluster) = cluster(&json!({"auto": {}}));
    member_trust::read(&serde_json::from_value(pod).unwrap(), &cluster, "home.arpa").unwrap()
}

/// A CA that expires on day 100, its renewal of day 70, and a certificate that both vouch for.
fn renewal() -> (String, String, CertifiedKey) {
    let key = KeyPair::generate().unwrap();
    let (old, new) = (ca(&key, 0, 100), ca(&key, 70, 1000));
    let pair = signed_by(&old);
    (old.certificate, new.certificate, pair)
}

#[test]
fn the_warning_stays_until_every_member_has_loaded_the_renewed_ca() {
    let (old, new, pair) = renewal();
    let (before, after) = (Secrets(&old, &old, &pair), Secrets(&new, &new, &pair));
    let mut members = [0, 1, 2].map(|number| member(number, &annotation(before), 1));
    assert!(check(before, &members, day(90)).notice.is_some());
    assert!(judge(before, &members, day(90)).outdated_pods.is_empty());
    for (index, number) in (0..3_u32).enumerate() {
        let judged = judge(after, &members, day(90));
        let left: Vec<_> = (number..3).map(|number| format!("p-{number}")).collect();
        assert_eq!(judged.outdated_pods, left);
        let notice = judged.notice.unwrap();
        assert!(notice.contains("orders-0002") && notice.contains("expires on 2027-04-11"));
        members[index] = member(number, &annotation(after), 1);
    }
    let judged = judge(after, &members, day(90));
    assert!(judged.notice.is_none() && judged.outdated_pods.is_empty(), "{judged:?}");
}

#[test]
fn no_member_passes_with_a_previous_ca_whatever_its_role_bundle_and_restarts() {
    let (old, new, pair) = renewal();
    let both = format!("{old}{new}");
    let trusts = annotation(Secrets(&old, &old, &pair));
    let unrelated = ca(&KeyPair::generate().unwrap(), 0, 900).certificate;
    for bundle in [new.clone(), both, format!("{unrelated}{new}")] {
        for (peers, clients) in [(true, false), (false, true), (true, true)] {
            // The other CA has been renewed before the pod was created.
            let at_creation = |is_renewed| if is_renewed { &old } else { &bundle };
            let trusts = annotation(Secrets(at_creation(peers), at_creation(clients), &pair));
            for (started, today) in [(1, 80), (50, 80), (75, 80), (1, 101), (75, 101), (101, 102)] {
                let members = [member(0, &trusts, started)];
                let judged = judge(Secrets(&bundle, &bundle, &pair), &members, day(today));
                let case = format!("{peers} {clients} {started} {today}: {judged:?}");
                assert_eq!(judged.outdated_pods, ["p-0"], "{case}");
                assert_eq!(judged.problem.is_some(), today > 100, "{case}");
                assert_eq!(judged.notice.is_some(), today <= 100, "{case}");
            }
        }
    }
    let early = judge(Secrets(&new, &new, &pair), &[member(0, &trusts, 1)], day(60));
    assert!(early.notice.is_some() && early.outdated_pods.is_empty(), "it is not valid yet");
}

#[test]
fn after_the_peer_ca_has_expired_no_member_restarts_that_could_not_rejoin() {
    let (old, new, pair) = renewal();
    let after = Secrets(&new, &new, &pair);
    let of_peers = annotation(Secrets(&old, &new, &pair));
    let of_clients = annotation(Secrets(&new, &old, &pair));
    for (trusts, starts, expected) in [
        (&of_peers, [1, 1, 1], vec![]),
        (&of_peers, [101, 1, 1], vec![]),
        (&of_peers, [101, 101, 1], vec!["p-2"]),
        (&of_peers, [101, 101, 101], vec!["p-0", "p-1", "p-2"]),
        (&of_clients, [1, 1, 1], vec!["p-0", "p-1", "p-2"]),
    ] {
        let members: Vec<_> = (0..).zip(starts).map(|(it, at)| member(it, trusts, at)).collect();
        let judged = judge(after, &members, day(102));
        assert_eq!(judged.outdated_pods, expected, "{starts:?}");
        let problem = judged.problem.unwrap();
        assert!(problem.message.contains("expired on 2027-04-11") && !problem.concerns_members);
    }
}

#[test]
fn a_pod_of_an_earlier_release_is_recreated_only_if_it_started_before_the_renewal() {
    let (old, new, pair) = renewal();
    let trusts = without_expiries(&annotation(Secrets(&old, &old, &pair)));
    assert_eq!(trusts.split(',').count(), 2);
    let with_another = format!("{old}{}", ca(&KeyPair::generate().unwrap(), 70, 900).certificate);
    for (bundle, started, is_outdated) in [
        (&old, 1, false),
        (&old, 50, false),
        (&with_another, 1, false),
        (&with_another, 50, false),
        (&new, 1, true),
        (&new, 50, true),
        (&new, 70, false),
        (&new, 75, false),
    ] {
        let judged = judge(Secrets(bundle, bundle, &pair), &[member(0, &trusts, started)], day(76));
        assert_eq!(!judged.outdated_pods.is_empty(), is_outdated, "{started}");
        assert_eq!(judged.notice.is_some(), is_outdated, "{started}");
    }
}

#[test]
fn a_restart_before_a_new_ca_existed_has_not_loaded_it() {
    let (old, _, pair) = renewal();
    let other = ca(&KeyPair::generate().unwrap(), 70, 900);
    let (both, renewed) = (format!("{old}{}", other.certificate), signed_by(&other));
    let trusts = annotation(Secrets(&old, &old, &pair));
    for (started, is_refused) in [(1, true), (50, true), (75, false)] {
        let members = [member(0, &trusts, started)];
        let checked = check(Secrets(&both, &both, &renewed), &members, day(80));
        assert_eq!(checked.problem.is_some(), is_refused, "{started}");
        assert!(checked.outdated.is_empty());
    }
}

#[test]
fn a_renewed_self_signed_certificate_is_refused_until_the_members_have_loaded_it() {
    let key = KeyPair::generate().unwrap();
    let (old, new) = (ca(&key, 0, 100), ca(&key, 70, 1000));
    let both = format!("{}{}", old.certificate, new.certificate);
    let before = [member(0, &annotation(Secrets(&old.certificate, &old.certificate, &old)), 1)];
    for bundle in [&new.certificate, &both] {
        let checked = check(Secrets(bundle, bundle, &new), &before, day(80));
        assert!(checked.problem.unwrap().message.contains("orders-0000 refuse"));
        assert!(checked.outdated.is_empty(), "the others would refuse a member that restarts");
    }
    let prepared = Secrets(&both, &both, &old);
    assert_eq!(judge(prepared, &before, day(80)).outdated_pods, ["p-0"]);
    let after = [member(0, &annotation(prepared), 1)];
    assert!(judge(Secrets(&both, &both, &new), &after, day(80)).notice.is_none());
}

/// One member's peer port, whose answers the test chooses.
#[derive(Default)]
struct PeerPort {
    memory: ServedCertificates,
    handshakes: Cell<u32>,
}

impl PeerPort {
    async fn judge(
        &mut self,
        member: &MemberTrust,
        ordered: &str,
        served: Option<&str>,
        now: Timestamp,
    ) -> CertificatesInUse {
        let ordered = [OrderedCertificate::new(ports::PEER, "peers", ordered).unwrap()];
        let handshakes = &self.handshakes;
        let ask = |_: SocketAddr| {
            handshakes.set(handshakes.get() + 1);
            ready(served.and_then(chain::validity))
        };
        let members = std::slice::from_ref(member);
        CertificatesInUse::of(&self.memory.check_with(&ordered, members, now, ask).await)
    }
}

#[tokio::test]
async fn a_member_is_asked_once_for_each_certificate_and_a_closed_port_rarely() {
    let (old, new, _) = renewal();
    let (mut port, member) = (PeerPort::default(), member(0, "", 1));
    for (today, stored, handshakes) in
        [(2, &old, 1), (60, &old, 1), (70, &new, 1), (90, &new, 2), (101, &new, 2)]
    {
        let judged = port.judge(&member, stored, Some(stored), day(today)).await;
        assert!(judged.notice.is_none() && judged.problem.is_none(), "{today}");
        assert_eq!(port.handshakes.get(), handshakes, "{today}");
    }
    let mut closed = PeerPort::default();
    for minute in 0..100 {
        closed.judge(&member, &new, None, day(90) + SignedDuration::from_mins(minute)).await;
    }
    assert_eq!(closed.handshakes.get(), 2);
}

#[tokio::test]
async fn a_certificate_that_the_kubelet_does_not_renew_is_reported_and_its_pod_recreated_once() {
    let (old, new, _) = renewal();
    let (mut port, member) = (PeerPort::default(), member(0, "", 1));
    port.judge(&member, &old, Some(&old), day(89)).await;
    let waiting = port.judge(&member, &new, Some(&old), day(90)).await;
    assert!(waiting.outdated_pods.is_empty(), "the kubelet needs some time");
    let notice = waiting.notice.unwrap();
    assert!(notice.contains("has not reached orders-0000 yet"), "{notice}");
    assert!(notice.contains("do not delete any pod"), "{notice}");
    assert_eq!(port.judge(&member, &new, Some(&old), day(91)).await.outdated_pods, ["p-0"]);
    assert_eq!(port.judge(&member, &new, None, day(92)).await.outdated_pods, ["p-0"]);

    let successor = MemberTrust { uid: "p-1".into(), created: Some(day(92)), ..member };
    let again = port.judge(&successor, &new, Some(&old), day(93)).await;
    assert!(again.notice.is_some() && again.outdated_pods.is_empty(), "{again:?}");
    assert!(port.judge(&successor, &new, Some(&old), day(101)).await.problem.is_some());
    let healed = port.judge(&successor, &new, Some(&new), day(102)).await;
    assert!(healed.problem.is_none() && healed.notice.is_none(), "{healed:?}");
}

#[test]
fn a_pod_that_lacks_the_next_generated_ca_is_recreated() {
    let pod = |uid: &str, trusts: &str| {
        let pod = json!({"metadata": {"uid": uid, "annotations": {annotations::TRUSTS: trusts}}});
        Arc::new(serde_json::from_value::<Pod>(pod).unwrap())
    };
    let pods = [pod("p-0", "a,b"), pod("p-1", "a,b,c")];
    assert!(distrusting(&pods, &[]).is_empty());
    assert_eq!(distrusting(&pods, &["b".into(), "c".into()]), ["p-0"]);
}

#[tokio::test]
async fn a_generated_ca_is_unusable_if_it_has_expired_or_the_members_never_loaded_it() {
    let (server, begin) = (FakeApiServer::default(), clock::now());
    let first = ensure(&server, &[], begin).await.unwrap();
    assert_eq!(first.ordered.len(), 2);
    let trusts = first.tls.trusts.unwrap();
    let without_successors = [trusts.split(',').step_by(2).collect::<Vec<_>>().join(",")];
    let due = ensure(&server, &without_successors, begin + DAY * 365 * 9).await.unwrap();
    assert!(due.problem.is_none() && !due.next_cas.is_empty());
    let expired = ensure(&server, &without_successors, begin + DAY * 365 * 11).await.unwrap();
    assert!(expired.problem.unwrap().contains("Secret orders-peer-ca expired on"));
    assert!(expired.next_cas.is_empty());
    let replaced = ensure(&server, &["other,cas".to_owned()], begin).await.unwrap();
    assert!(replaced.problem.unwrap().contains("another CA than the one in Secret orders-peer-ca"));
}

#[tokio::test]
async fn generated_certificates_that_expire_during_a_pause_become_a_problem() {
    let begin = clock::now();
    let own = ensure(&FakeApiServer::default(), &[], begin).await.unwrap().own;
    for (days, expected) in [(300, (false, 0)), (360, (true, 0)), (366, (false, 1))] {
        let found = while_paused(&own, begin + DAY * days);
        assert_eq!((found.notice.is_some(), found.problems.len()), expected, "{days}");
    }
}

#[tokio::test]
async fn a_renewal_of_the_clients_certificate_has_one_event_with_the_previous_expiry() {
    let (server, tls) = (FakeApiServer::default(), json!({"auto": {}}));
    let events = || server.list("/apis/events.k8s.io/v1/namespaces/shop/events");
    Box::pin(load(&server, &tls, "Secure", "Secure")).await;
    assert!(events().is_empty());
    let path = format!("{SECRETS}orders-connection");
    let (old, ..) = renewal();
    let mut connection = server.get(&path).unwrap();
    connection["data"]["tls.crt"] = json!(k8s_openapi::ByteString(old.clone().into_bytes()));
    server.put(&path, connection);
    for _ in 0..2 {
        Box::pin(load(&server, &tls, "Secure", "Secure")).await;
    }
    assert_ne!(stored(&server, "orders-connection", "tls.crt"), old);
    let events = events();
    assert_eq!(events.len(), 1, "{events:?}");
    assert_eq!(events[0]["reason"], "CertificateRenewed");
    let note = events[0]["note"].as_str().unwrap();
    assert!(note.contains("orders-connection") && note.contains("expires on 2027-04-11"), "{note}");
}
