//! Checks the user's certificates: each one, all together, and against the members that run.

use api::names::ports;
use jiff::Timestamp;
use planner::names::{ClusterName, UrlScheme};

use crate::certificates::check::{CertificateUse, RefusedCertificate, accepted, readable};
use crate::certificates::gateway::Gateway;
use crate::certificates::in_use::OutdatedMember;
use crate::certificates::member_trust::{self, MemberTrust};
use crate::certificates::problem::CertificateProblem;
use crate::certificates::renewed_cas;
use crate::certificates::secrets::SecretContent;
use crate::certificates::served::OrderedCertificate;
use crate::certificates::x509::chain;
use crate::spec::tls::{CertificateRole, TlsSecret, TlsSettings};
use crate::spec::{Effective, certificate_names};

/// The Secrets that `spec.TLS.static` names.
pub struct UserSecrets {
    pub peer: Option<SecretContent>,
    pub server: Option<SecretContent>,
    pub own: Option<SecretContent>,
    /// Why one of the members' Secrets could not be read.
    pub missing: Option<CertificateProblem>,
    /// Why `operatorSecret` could not be read.
    pub without_own: Option<CertificateProblem>,
    /// Whether the spec names a certificate for clients.
    pub serves_tls: bool,
}

pub struct CertificateCheck<'a> {
    pub cluster: &'a Effective,
    pub domain: &'a str,
    pub started: &'a [MemberTrust],
    pub now: Timestamp,
}

impl CertificateCheck<'_> {
    /// Says how pods use the certificates, and what is wrong with them.
    pub fn run(&self, found: UserSecrets) -> UserCertificates {
        let UserSecrets { peer, server, own, missing, without_own, serves_tls } = found;
        let mut tls = settings(peer.as_ref(), server.as_ref(), own.as_ref(), serves_tls);
        let peers = peer.as_ref().map(|peer| self.peers(peer)).transpose();
        let mut distrusted = None;
        let servers = server.as_ref().map(|server| {
            let (reach, problem) = self.servers(server, own.as_ref())?;
            distrusted = problem;
            Ok(reach)
        });
        let servers = servers.transpose();
        if let Ok(Some(reach)) = &peers {
            tls.peers.clone_from(reach);
        }
        if let Ok(Some(reach)) = &servers {
            tls.clients.clone_from(reach);
        }
        let unusable = |refused: RefusedCertificate| CertificateProblem::unusable(refused.message);
        let of_members = missing.or_else(|| peers.and(servers).err().map(unusable));
        let of_operator = || {
            let checked = self.operators(server.as_ref()?, own.as_ref()?);
            checked.err().map(|refused| unusable(refused).of_operator())
        };
        // Members may still start, since a new start solves this problem.
        let of_peers = || {
            let peer = peer.as_ref()?;
            let checked = self.is_trusted(peer, peer, CertificateRole::Peer);
            checked.err().map(|refused| unusable(refused).of_operator())
        };
        let of_operator = without_own.or(distrusted).or_else(of_operator).or_else(of_peers);
        let (problem, own_problem) = match of_members {
            Some(problem) => (Some(problem), of_operator),
            None => (of_operator, None),
        };
        let notice = self.ending(peer.as_ref(), server.as_ref(), own.as_ref());
        let gateway = server.as_ref().map(|server| Gateway::of(server, self.now));
        // While a Secret is wrong, a member that restarts might not rejoin.
        let (peer, server) =
            if problem.is_none() { (peer.as_ref(), server.as_ref()) } else { (None, None) };
        let outdated = self.with_previous_cas(peer, server, own.as_ref());
        let ordered = [(ports::PEER, peer), (ports::CLIENT, server)].map(|(port, content)| {
            content.and_then(|it| OrderedCertificate::new(port, &it.secret, &it.certificate))
        });
        let ordered = ordered.into_iter().flatten().collect();
        UserCertificates { tls, own, gateway, problem, own_problem, notice, outdated, ordered }
    }

    /// The members that have not loaded a renewed CA.
    fn with_previous_cas(
        &self,
        peer: Option<&SecretContent>,
        server: Option<&SecretContent>,
        own: Option<&SecretContent>,
    ) -> Vec<OutdatedMember> {
        let roles = [(CertificateRole::Peer, peer, peer), (CertificateRole::Server, own, server)];
        let each = roles.into_iter().flat_map(|(role, shown, by)| {
            let members = self.started.iter();
            members.filter_map(move |member| renewed_cas::find(member, role, shown, by?, self.now))
        });
        each.collect()
    }

    /// The URLs of members for each other. Running members know each other by the URLs of their start.
    fn peers(&self, peer: &SecretContent) -> Result<UrlScheme, RefusedCertificate> {
        readable(peer)?;
        let reach = self.reach(peer, peer)?;
        accepted(peer, peer, CertificateUse::ByClient, self.now)?;
        let secure = || self.started.iter().filter(|one| !one.has_plain_url);
        for one in secure() {
            let reach = UrlScheme { encrypted: true, domain: one.domain.clone() };
            self.covers(peer, peer, &reach).map_err(|why| {
                if why.is_name { lacks_old_names(peer, &self.cluster.name, &reach) } else { why }
            })?;
        }
        let domain = secure().next().map_or(reach.domain, |one| one.domain.clone());
        Ok(UrlScheme { encrypted: true, domain })
    }

    /// The URLs of members for clients, and what is wrong with the CAs that the operator trusts.
    fn servers(
        &self,
        server: &SecretContent,
        own: Option<&SecretContent>,
    ) -> Result<(UrlScheme, Option<CertificateProblem>), RefusedCertificate> {
        readable(server)?;
        // Without `operatorSecret`, the CAs that members trust have to do.
        match (self.reach(server, own.unwrap_or(server)), own) {
            (Err(why), Some(own)) if !why.is_name => {
                let reach = self.reach(server, server).map_err(|_| why)?;
                Ok((reach, Some(distrust(own, server))))
            }
            (checked, _) => Ok((checked?, None)),
        }
    }

    fn operators(
        &self,
        server: &SecretContent,
        own: &SecretContent,
    ) -> Result<(), RefusedCertificate> {
        readable(own)?;
        accepted(own, server, CertificateUse::ByClient, self.now)?;
        self.is_trusted(own, server, CertificateRole::Server)
    }

    /// Whether the members that run accept a certificate. They still trust the CAs of their start.
    fn is_trusted(
        &self,
        shown: &SecretContent,
        by: &SecretContent,
        role: CertificateRole,
    ) -> Result<(), RefusedCertificate> {
        let refuses = |one: &&MemberTrust| {
            let then = one.trusted(role, shown, by, None);
            accepted(shown, &then, CertificateUse::ByClient, self.now).is_err()
        };
        let all: Vec<&str> = self.started.iter().filter(refuses).map(|one| &*one.name).collect();
        if all.is_empty() {
            return Ok(());
        }
        let message = format!(
            "{} refuse the certificate {} in Secret {}, because they started before {} of Secret {} contained its CA: \
             put the previous certificate back, and rotate the CA as in docs/tls.md#your-own-certificates",
            all.join(", "),
            shown.keys.certificate,
            shown.secret,
            by.keys.ca_bundle,
            by.secret,
        );
        Err(RefusedCertificate { message, is_name: false })
    }

    /// The first form of the members' names that the certificate covers.
    fn reach(
        &self,
        shown: &SecretContent,
        to: &SecretContent,
    ) -> Result<UrlScheme, RefusedCertificate> {
        for domain in [None, Some(self.domain.to_owned())] {
            let reach = UrlScheme { encrypted: true, domain };
            match self.covers(shown, to, &reach) {
                Ok(()) => return Ok(reach),
                Err(why) if !why.is_name => return Err(why),
                Err(_) => {}
            }
        }
        let all = certificate_names::of_members(&self.cluster.name, self.domain).join(" or ");
        let message = format!(
            "the certificate {} in Secret {} does not cover the members' names: issue it for {all}",
            shown.keys.certificate, shown.secret
        );
        Err(RefusedCertificate { message, is_name: true })
    }

    fn covers(
        &self,
        shown: &SecretContent,
        to: &SecretContent,
        reach: &UrlScheme,
    ) -> Result<(), RefusedCertificate> {
        let needed = certificate_names::needed(&self.cluster.name, reach);
        needed.iter().try_for_each(|host| accepted(shown, to, CertificateUse::As(host), self.now))
    }

    /// A reminder of the certificate or CA that ends first, if it ends soon.
    fn ending(
        &self,
        peer: Option<&SecretContent>,
        server: Option<&SecretContent>,
        own: Option<&SecretContent>,
    ) -> Option<String> {
        let checked_by = [(peer, peer), (server, own.or(server)), (own, server.or(own))];
        let ends = checked_by.into_iter().filter_map(|(shown, by)| {
            let (shown, by) = shown.zip(by)?;
            Some((chain::ending(&shown.certificate, &by.ca_bundle, self.now)?, shown))
        });
        let (link, one) = ends.min_by_key(|(link, _)| link.until)?;
        let (whose, remedy) = if link.is_ca {
            ("the CA of ", "rotate the CA before then; see docs/tls.md")
        } else {
            ("", "put a new one into the same Secret before then")
        };
        Some(format!(
            "{whose}the certificate {} in Secret {} expires on {}: {remedy}",
            one.keys.certificate,
            one.secret,
            link.until.strftime("%Y-%m-%d at %H:%M UTC")
        ))
    }
}

fn settings(
    peer: Option<&SecretContent>,
    server: Option<&SecretContent>,
    own: Option<&SecretContent>,
    serves_tls: bool,
) -> TlsSettings {
    let secret = |content: &SecretContent| TlsSecret {
        secret: content.secret.clone(),
        keys: content.keys,
        has_client_pair: false,
    };
    let reach = |encrypted| UrlScheme { encrypted, domain: None };
    TlsSettings {
        peers: reach(peer.is_some()),
        clients: reach(serves_tls),
        peer: peer.map(secret),
        server: server.map(secret),
        client: own.map(secret),
        trusts: Some(member_trust::annotation(peer, server)),
        ..TlsSettings::default()
    }
}

/// The members' certificate is right, and the operator does not trust its CA.
fn distrust(own: &SecretContent, server: &SecretContent) -> CertificateProblem {
    let message = format!(
        "the operator does not trust the members' certificate in Secret {}: {} of Secret {} lacks its CA; add it",
        server.secret, own.keys.ca_bundle, own.secret
    );
    CertificateProblem::unusable(message).of_operator()
}

/// The certificate would be right if all members were new.
fn lacks_old_names(
    peer: &SecretContent,
    cluster: &ClusterName,
    reach: &UrlScheme,
) -> RefusedCertificate {
    let domain = reach.domain.as_ref().map_or_default(|domain| format!(".{domain}"));
    let message = format!(
        "the certificate {} in Secret {} does not cover the names that the running members use for each other: issue \
         it for *.{}.{}.svc{domain} as well",
        peer.keys.certificate, peer.secret, cluster.name, cluster.namespace
    );
    RefusedCertificate { message, is_name: true }
}

#[derive(Default)]
pub struct UserCertificates {
    pub tls: TlsSettings,
    pub own: Option<SecretContent>,
    /// How etcd would forward plain JSON requests with the server certificate.
    pub gateway: Option<Gateway>,
    /// The first problem. Those with members' certificates come before those with the operator's.
    pub problem: Option<CertificateProblem>,
    /// A problem with the operator's certificate beside one with the members'.
    pub own_problem: Option<CertificateProblem>,
    /// A reminder of a certificate that ends soon.
    pub notice: Option<String>,
    /// Members that have not loaded a renewed CA.
    pub outdated: Vec<OutdatedMember>,
    /// What the members should serve.
    pub ordered: Vec<OrderedCertificate>,
}
