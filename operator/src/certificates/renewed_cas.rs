//! Finds members that have not loaded a CA of the user since it was renewed with the same key. Pure.
//!
//! Everything works until the previous certificate of that CA expires, so nothing else shows it in time.

use jiff::Timestamp;

use crate::certificates::check::{CertificateUse, accepted};
use crate::certificates::in_use::{OutdatedMember, Renewed};
use crate::certificates::member_trust::{LoadedCa, MemberTrust};
use crate::certificates::secrets::SecretContent;
use crate::certificates::x509::chain;
use crate::spec::tls::CertificateRole;

/// Compares the member with the CAs in the Secret `by`. `shown` is a client certificate that it has to accept.
pub fn find(
    member: &MemberTrust,
    role: CertificateRole,
    shown: Option<&SecretContent>,
    by: &SecretContent,
    now: Timestamp,
) -> Option<OutdatedMember> {
    let previous = chain::each(&by.ca_bundle).filter_map(|ca| match member.loaded(role, ca) {
        LoadedCa::Previous(until) => Some((until, chain::validity(ca)?)),
        LoadedCa::Missing | LoadedCa::Current => None,
    });
    let (until, renewed) = previous.min_by_key(|(until, _)| *until)?;
    let has_expired = shown.is_some_and(|shown| {
        let trusted = member.trusted(role, shown, by, Some(now));
        accepted(shown, &trusted, CertificateUse::ByClient, now).is_err()
    });
    // An etcd that started after the expiry is healthy only if it has read the renewed CA.
    let started_later = member.started.zip(until).is_some_and(|(start, until)| start > until);
    Some(OutdatedMember {
        name: member.name.clone(),
        uid: member.uid.clone(),
        secret: by.secret.clone(),
        renewed: Renewed::Ca,
        until,
        has_expired,
        is_isolated: role == CertificateRole::Peer && has_expired && !started_later,
        needs_new_pod: renewed.from <= now,
        is_on_its_way: false,
    })
}
