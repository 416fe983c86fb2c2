use x509_parser::extensions::GeneralName::{DNSName, IPAddress};

use super::*;
use crate::certificates::x509::ca::{self, CertificateAuthority, OF_SIDECARS};
use crate::certificates::x509::chain;
use crate::certificates::x509::leaf::{CertificateRequest, Purpose};

const YEAR: SignedDuration = SignedDuration::from_hours(365 * 24);

fn now() -> Timestamp {
    "2026-11-24T03:00:00Z".parse().unwrap()
}

/// The certificate of a new CA, with its key.
pub fn new_ca(name: &str, now: Timestamp) -> CertifiedKey {
    ca::make(name, YEAR * 10, now).unwrap()
}

fn leaf() -> CertificateRequest {
    CertificateRequest {
        common_name: "kv-backup-sidecar".into(),
        names: vec!["kv-backup-sidecar.shop.svc".into(), "kv-backup-sidecar.shop".into()],
        purpose: Purpose::Server,
    }
}

#[test]
fn a_stored_authority_signs_as_the_one_that_was_made() {
    let made = new_ca("etcd-operator", now());
    let pair = leaf().sign(&made, now()).unwrap();
    assert!(leaf().is_met_by(&pair, &made, now()));
}

#[test]
fn a_certificate_is_renewed_after_two_thirds_of_its_life() {
    let ca = CertificateAuthority::first(&OF_SIDECARS, now()).unwrap();
    let pair = leaf().sign(&ca.current, now()).unwrap();
    let met = |at| leaf().is_met_by(&pair, &ca.current, at);
    assert!(met(now() + YEAR * 6 / 10));
    assert!(!met(now() + YEAR * 7 / 10));
    assert!(!met(now() - SignedDuration::from_hours(2)), "it does not hold yet");
    assert!(!ca.is_due(now() + YEAR).unwrap());
    assert!(ca.is_due(now() + YEAR * 7).unwrap());
}

#[test]
fn another_authority_or_other_names_are_not_met() {
    let ca = new_ca("etcd-operator", now());
    let other = new_ca("etcd-operator", now());
    let pair = leaf().sign(&ca, now()).unwrap();
    assert!(!leaf().is_met_by(&pair, &other, now()));
    let fewer = CertificateRequest { names: vec!["kv-backup-sidecar.shop".into()], ..leaf() };
    assert!(!fewer.is_met_by(&pair, &ca, now()));
    let broken = CertifiedKey { certificate: "no certificate".into(), ..pair.clone() };
    assert!(!leaf().is_met_by(&broken, &ca, now()));
    let other = leaf().sign(&ca, now()).unwrap();
    let mixed = CertifiedKey { key: other.key, ..pair };
    assert!(!leaf().is_met_by(&mixed, &ca, now()), "etcd could not use it");
}

/// Go compares the IP address that a client dials only with IP addresses in the certificate.
#[test]
fn an_ip_address_is_in_the_certificate_as_an_address() {
    let ca = new_ca("etcd-operator", now());
    let names = ["etcd.example.com", "192.0.2.7", "2001:DB8:0::7"].map(str::to_owned);
    let request = CertificateRequest { names: names.into(), ..leaf() };
    let pair = request.sign(&ca, now()).unwrap();
    assert!(request.is_met_by(&pair, &ca, now()));
    let (_, pem) = parse_x509_pem(pair.certificate.as_bytes()).unwrap();
    let parsed = pem.parse_x509().unwrap();
    let found = &parsed.subject_alternative_name().unwrap().unwrap().value.general_names;
    let v6 = "2001:db8::7".parse::<std::net::Ipv6Addr>().unwrap().octets();
    assert_eq!(*found, [DNSName("etcd.example.com"), IPAddress(&[192, 0, 2, 7]), IPAddress(&v6)]);
}

#[test]
fn a_key_of_another_certificate_is_refused() {
    let one = new_ca("etcd-operator", now());
    let broken = CertifiedKey { certificate: "-".into(), ..one };
    let error = broken.issuer().err().unwrap().to_string();
    assert!(error.contains("delete its Secret"), "{error}");
}

#[test]
fn a_successor_is_trusted_for_a_week_before_it_signs() {
    let day = SignedDuration::from_hours(24);
    let first = CertificateAuthority::first(&OF_SIDECARS, now()).unwrap();
    assert!(first.rotated(&OF_SIDECARS, now() + YEAR).unwrap().is_none(), "it is not due");

    let due = now() + YEAR * 7;
    let both = first.rotated(&OF_SIDECARS, due).unwrap().unwrap();
    let next = both.next.clone().unwrap();
    assert_eq!(both.current.certificate, first.current.certificate, "the old one still signs");
    assert!(both.trusted.contains(&next.certificate) && both.trusted.contains(&first.trusted));
    assert!(both.rotated(&OF_SIDECARS, due + day * 6).unwrap().is_none());

    let after = both.rotated(&OF_SIDECARS, due + day * 8).unwrap().unwrap();
    assert_eq!(after.current.certificate, next.certificate);
    assert!(after.trusted.contains(&first.current.certificate), "what it signed is still in use");
    assert!(after.next.is_none());
    assert!(after.rotated(&OF_SIDECARS, due + YEAR).unwrap().is_none());
}

/// The certificate is its own issuer, and is not trusted.
#[test]
fn a_chain_that_leads_back_to_itself_and_has_no_end_is_read_once() {
    let mut params = rcgen::CertificateParams::default();
    params.not_after = rcgen::date_time_ymd(9999, 12, 31);
    let own = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem();
    let links = chain::links(&format!("{own}{own}"), "");
    assert!((1..=2).contains(&links.len()), "{links:?}");
    assert_eq!(chain::ending(&own, "", "2026-12-20T10:00:00Z".parse().unwrap()), None);
}

#[test]
fn no_ca_of_a_leaked_secret_is_trusted_after_two_rounds_of_new_pods() {
    let step = |ca: &CertificateAuthority, pods: &[String]| {
        let options =
            ca::CaOptions { name: "kv", life: YEAR * 10, trusted_by: ca::TrustedBy::Members(pods) };
        ca.rotated(&options, now()).unwrap().unwrap_or_else(|| ca.clone())
    };
    let options =
        ca::CaOptions { name: "kv", life: YEAR * 10, trusted_by: ca::TrustedBy::Members(&[]) };
    let leaked = CertificateAuthority::first(&options, now()).unwrap();
    let has_leaked = |bundle: &str| chain::each(&leaked.trusted).any(|one| bundle.contains(one));
    let mut pods = [leaked.annotation(), leaked.annotation()];
    let mut ca = step(&leaked.clone().retire(), &pods);
    for pod in 0..2 {
        assert!(
            ca.current == leaked.current
                && ca.awaited(now()).unwrap().is_some()
                && ca.unwanted().is_empty()
        );
        assert!(
            ca.accepted().contains(&leaked.current.certificate),
            "the operator still has such a certificate"
        );
        pods[pod] = ca.annotation();
        ca = step(&ca, &pods);
    }
    for pod in 0..2 {
        assert!(
            !has_leaked(&ca.accepted()) && ca.accepted().contains(ca.current.certificate.trim())
        );
        assert!(has_leaked(&ca.trusted), "a member may still serve the old certificate");
        assert!(ca.unwanted().iter().any(|one| pods[pod].contains(one)));
        pods[pod] = ca.annotation();
        ca = step(&ca, &pods);
    }
    assert!(ca.retired.is_empty() && !has_leaked(&ca.trusted) && step(&ca, &pods) == ca);
}
