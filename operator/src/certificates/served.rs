//! Finds members that still serve a certificate from before its renewal.
//!
//! etcd reads its certificate for each connection. But the kubelet stops updating the file if the Secret is immutable
//! or has lost one of the mounted keys.
//!
//! etcd logs each aborted handshake. So a member is asked once, and again only when its certificate expires soon and
//! the Secret has a later one.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use api::names::ports;
use futures::future::join_all;
use jiff::{SignedDuration, Timestamp};

use crate::certificates::handshake::served_certificate;
use crate::certificates::in_use::{OutdatedMember, Renewed};
use crate::certificates::member_trust::MemberTrust;
use crate::certificates::x509::chain::{self, ParsedCertificate};

/// The kubelet updates the files of a Secret within two minutes.
const KUBELET_DELAY: SignedDuration = SignedDuration::from_mins(5);
/// The least time between two handshakes with a member.
const ASK_AGAIN: SignedDuration = SignedDuration::from_secs(30);
/// The same for a port that has never answered. A network policy may close it for good.
const ASK_SILENT_AGAIN: SignedDuration = SignedDuration::from_hours(1);

/// The certificate that a Secret holds for one port of the members.
#[derive(Clone, Debug)]
pub struct OrderedCertificate {
    port: u16,
    secret: String,
    validity: ParsedCertificate,
}

impl OrderedCertificate {
    /// `None` if the certificate cannot be read.
    pub fn new(port: u16, secret: &str, certificate: &str) -> Option<Self> {
        Some(Self { port, secret: secret.to_owned(), validity: chain::validity(certificate)? })
    }
}

/// What the members of one cluster serve, by port.
#[derive(Clone, Default)]
pub struct ServedCertificates(BTreeMap<u16, Port>);

#[derive(Clone)]
struct Port {
    ordered: OrderedCertificate,
    /// When the operator first read that certificate.
    since: Timestamp,
    /// By the UID of the pod.
    handshakes: BTreeMap<String, Handshake>,
}

#[derive(Clone, Copy)]
struct Handshake {
    tried: Timestamp,
    answer: Option<(ParsedCertificate, Timestamp)>,
}

impl ServedCertificates {
    /// Asks the members that are due, and returns those whose certificate expires soon although it was renewed.
    pub async fn check(
        &mut self,
        ordered: &[OrderedCertificate],
        members: &[MemberTrust],
        now: Timestamp,
    ) -> Vec<OutdatedMember> {
        self.check_with(ordered, members, now, served_certificate).await
    }

    pub(super) async fn check_with<F: Future<Output = Option<ParsedCertificate>>>(
        &mut self,
        ordered: &[OrderedCertificate],
        members: &[MemberTrust],
        now: Timestamp,
        ask: impl Fn(SocketAddr) -> F,
    ) -> Vec<OutdatedMember> {
        let (mut asked, mut calls) = (Vec::new(), Vec::new());
        for certificate in ordered {
            let port = self.port(certificate, members, now);
            for member in members {
                let Some(address) = port.due_address(member, now) else { continue };
                asked.push((certificate.port, member.uid.clone()));
                calls.push(ask(address));
            }
        }
        let answers = join_all(calls).await;
        for ((port, uid), served) in asked.into_iter().zip(answers) {
            if let Some(port) = self.0.get_mut(&port) {
                port.note(uid, served, now);
            }
        }
        let ports = ordered.iter().filter_map(|certificate| self.0.get(&certificate.port));
        ports.flat_map(|port| members.iter().filter_map(move |one| port.judge(one, now))).collect()
    }

    /// What is known of a port, brought up to date with the Secret and the pods.
    fn port(
        &mut self,
        ordered: &OrderedCertificate,
        members: &[MemberTrust],
        now: Timestamp,
    ) -> &Port {
        let new = || Port { ordered: ordered.clone(), since: now, handshakes: BTreeMap::new() };
        let port = self.0.entry(ordered.port).or_insert_with(new);
        if port.ordered.validity != ordered.validity {
            port.since = now;
        }
        port.ordered.clone_from(ordered);
        port.handshakes.retain(|uid, _| members.iter().any(|member| member.uid == *uid));
        // A certificate that expires earlier may reach the member at any time.
        for (served, _) in port.handshakes.values_mut().filter_map(|it| it.answer.as_mut()) {
            if served.until > ordered.validity.until {
                *served = ordered.validity;
            }
        }
        port
    }
}

impl Port {
    fn due_address(&self, member: &MemberTrust, now: Timestamp) -> Option<SocketAddr> {
        let is_plain = self.ordered.port == ports::PEER && member.has_plain_url;
        let ip = member.ip.filter(|_| member.started.is_some() && !is_plain)?;
        let is_due = self.handshakes.get(&member.uid).is_none_or(|last| {
            let elapsed = now.duration_since(last.tried);
            match last.answer {
                Some((served, _)) => self.is_outdated(served, now) && elapsed >= ASK_AGAIN,
                None => elapsed >= ASK_SILENT_AGAIN,
            }
        });
        is_due.then_some(SocketAddr::new(ip, self.ordered.port))
    }

    fn note(&mut self, uid: String, served: Option<ParsedCertificate>, now: Timestamp) {
        let before = self.handshakes.get(&uid).and_then(|last| last.answer);
        let answer = served.map(|served| (served, now)).or(before);
        self.handshakes.insert(uid, Handshake { tried: now, answer });
    }

    fn is_outdated(&self, served: ParsedCertificate, at: Timestamp) -> bool {
        served.until < self.ordered.validity.until && served.expires_soon(at)
    }

    fn judge(&self, member: &MemberTrust, now: Timestamp) -> Option<OutdatedMember> {
        let (served, answered) = self.handshakes.get(&member.uid)?.answer?;
        let has_expired = served.until < now;
        // If a pod from after the renewal has the old file too, the next one would as well.
        let is_older_pod = member.created.is_some_and(|created| created < self.since);
        let is_on_its_way = answered.duration_since(self.since) < KUBELET_DELAY;
        self.is_outdated(served, answered).then(|| OutdatedMember {
            name: member.name.clone(),
            uid: member.uid.clone(),
            secret: self.ordered.secret.clone(),
            renewed: Renewed::Leaf,
            until: Some(served.until),
            has_expired,
            is_isolated: has_expired && self.ordered.port == ports::PEER,
            needs_new_pod: is_older_pod && !is_on_its_way,
            is_on_its_way,
        })
    }
}
