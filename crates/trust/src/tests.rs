//! One certificate that is its own authority, as users make it for a whole cluster.

use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair, date_time_ymd};

use super::*;

const HOST: &str = "quince-0.orchard.farm.svc";

/// Valid from 2020 to 2030.
fn self_signed(host: &str) -> CertificateDer<'static> {
    let mut params = CertificateParams::new(vec![host.to_owned()]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, "orchard");
    params.not_before = date_time_ymd(2020, 1, 1);
    params.not_after = date_time_ymd(2030, 1, 1);
    params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().clone()
}

fn at(year: i32) -> UnixTime {
    let seconds = date_time_ymd(year, 6, 1).unix_timestamp();
    UnixTime::since_unix_epoch(Duration::from_secs(seconds.try_into().unwrap()))
}

fn verified(bundle: &Bundle, own: &CertificateDer<'_>, host: &str, year: i32) -> Result<(), Error> {
    let name = ServerName::try_from(host).unwrap();
    bundle.verify_server_cert(own, &[], &name, &[], at(year)).map(drop)
}

#[test]
fn its_own_authority_serves_and_connects_if_it_is_in_the_bundle() {
    let own = self_signed("*.orchard.farm.svc");
    let bundle = Bundle::new(vec![self_signed(HOST), own.clone()]).unwrap();
    verified(&bundle, &own, HOST, 2025).unwrap();
    bundle.accepts_client(&own, &[], at(2025)).unwrap();
}

/// The other certificate has the same names and the same subject, but another key.
#[test]
fn one_that_only_looks_like_it_is_refused() {
    let (own, other) = (self_signed(HOST), self_signed(HOST));
    let bundle = Bundle::new(vec![own]).unwrap();
    assert!(verified(&bundle, &other, HOST, 2025).is_err());
    assert!(bundle.accepts_client(&other, &[], at(2025)).is_err());
}

#[test]
fn name_and_time_are_asked_of_it_too() {
    let own = self_signed(HOST);
    let bundle = Bundle::new(vec![own.clone()]).unwrap();
    let refusals = [
        (verified(&bundle, &own, "quince-1.orchard.farm.svc", 2025), "not valid for name"),
        (verified(&bundle, &own, HOST, 2031), "expired"),
        (verified(&bundle, &own, HOST, 2019), "not valid yet"),
        (bundle.accepts_client(&own, &[], at(2031)), "expired"),
    ];
    for (refused, expected) in refusals {
        let error = refused.unwrap_err().to_string();
        assert!(error.contains(expected), "{expected}: {error}");
    }
}
