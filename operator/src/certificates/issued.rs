//! Certificates that the operator makes: `TLS: {auto: {}}`.
//!
//! Each cluster has two CAs, since etcd accepts every certificate that a trusted CA has signed. One
//! signs for the traffic between members, so that no client can pass for a member. The other signs for the traffic
//! between members and clients. All members share a certificate: a new member needs no new one, and a renewal is one
//! write.
//!
//! ```text
//! <cluster>-peer-ca   ──> <cluster>-peer-tls       members, to each other
//! <cluster>-client-ca ──> <cluster>-server-tls     members, to clients
//!                    └──> <cluster>-operator-tls   operator and sidecar: CN=root
//!                    └──> <cluster>-client-tls     for the user
//! ```

use api::names::{objects, ports};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Secret;
use planner::names::UrlScheme;

use crate::certificates::secrets::{
    CURRENT, GATEWAY, PairKeys, SecretContent, SecretStore, TRUSTED, pair, text,
};
use crate::certificates::served::OrderedCertificate;
use crate::certificates::x509::ca::{CaOptions, CertificateAuthority, TrustedBy};
use crate::certificates::x509::leaf::{CertificateRequest, Purpose};
use crate::certificates::x509::{CertifiedKey, chain};
use crate::certificates::{ca_secrets, x509};
use crate::error::Error;
use crate::k8s::is_refused;
use crate::spec::tls::{CLIENT_PAIR, STANDARD_KEYS, TlsSecret, TlsSettings};
use crate::spec::{Effective, certificate_names};

/// etcd takes the common name of a client's certificate for its user.
const ROOT: &str = "root";

#[derive(Clone, Copy, Debug)]
pub struct Validity {
    /// Certificates of members and clients.
    pub leaf: SignedDuration,
    pub ca: SignedDuration,
}

pub struct CertificateIssuer<'a> {
    pub store: SecretStore<'a>,
    pub cluster: &'a Effective,
    pub domain: &'a str,
    pub validity: Validity,
    /// The annotation [`TRUSTS`](api::names::annotations::TRUSTS) of each member's pod.
    pub trusts: &'a [String],
    /// Whether there is a member, or the volume of one.
    pub has_members: bool,
}

pub struct IssuedCertificates {
    pub tls: TlsSettings,
    /// The operator's own.
    pub own: SecretContent,
    /// Those of clients, if they could be written.
    pub clients: Option<Secret>,
    pub notice: Option<String>,
    /// Successors that have to sign now, and that some members do not trust yet.
    pub next_cas: Vec<String>,
    /// While a leaked CA is being replaced: the CAs that members must forget now.
    pub retired_cas: Option<Vec<String>>,
    /// Why members refuse what a CA signs.
    pub problem: Option<String>,
    /// What the members should serve.
    pub ordered: Vec<OrderedCertificate>,
}

/// A CA, and the certificate that it has signed for a port of the members.
type Signed = (CertificateAuthority, Option<OrderedCertificate>);

/// What pods are made with. It depends on names alone, not on the Secrets' content.
pub fn settings(cluster: &Effective) -> TlsSettings {
    let name = &cluster.name.name;
    let encrypted = UrlScheme { encrypted: true, domain: None };
    TlsSettings {
        peer: Some(TlsSecret::made(objects::peer_tls(name), true)),
        server: Some(TlsSecret::made(objects::server_tls(name), true)),
        client: Some(TlsSecret::made(objects::operator_tls(name), false)),
        peers: encrypted.clone(),
        clients: encrypted,
        ..TlsSettings::default()
    }
}

impl CertificateIssuer<'_> {
    /// Reads the operator's certificate, and changes nothing.
    pub async fn read(&self) -> Result<Option<SecretContent>, Error> {
        let name = objects::operator_tls(&self.cluster.name.name);
        let secret = self.store.owned(&name).await?;
        Ok(secret.and_then(|secret| content(&name, &secret)))
    }

    /// Whether a member that starts now finds certificates that do not end soon.
    pub async fn has_member_certificates(&self, now: Timestamp) -> bool {
        let name = &self.cluster.name.name;
        let is_valid = async |secret: String| {
            let there = self.store.owned(&secret).await.ok().flatten();
            let certificate = there.and_then(|there| text(&there, CURRENT.0));
            certificate.is_some_and(|it| x509::ends_soon(&it, now).is_none())
        };
        is_valid(objects::peer_tls(name)).await && is_valid(objects::server_tls(name)).await
    }

    pub async fn ensure(&self, now: Timestamp) -> Result<IssuedCertificates, Error> {
        // Both, before one fails: a missing CA does not keep the other from renewing certificates.
        let (peers, clients) = (self.for_peers(now).await, self.for_clients(now).await);
        let ((peers, peer), ((clients, server), own, issued)) = (peers?, clients?);
        let (of_clients, not_issued) =
            issued.map_or_else(|why| (None, Some(why)), |it| (Some(it), None));
        let trusts = format!("{},{}", peers.annotation(), clients.annotation());
        let tls = TlsSettings { trusts: Some(trusts), ..settings(self.cluster) };
        let awaited = [peers.awaited(now)?, clients.awaited(now)?];
        let name = &self.cluster.name.name;
        let cas = [(&peers, objects::peer_ca(name)), (&clients, objects::client_ca(name))];
        let expired = cas.iter().find_map(|(ca, secret)| expired(ca, secret, now));
        // With an expired CA, a member that restarts alone could not rejoin.
        let next_cas: Vec<String> =
            if expired.is_some() { Vec::new() } else { awaited.into_iter().flatten().collect() };
        let problem = expired.or_else(|| cas.iter().find_map(|(ca, it)| self.distrusted(ca, it)));
        let retired_cas = (!clients.retired.is_empty()).then(|| clients.unwanted());
        let notice = (!next_cas.is_empty() && retired_cas.is_none()).then(|| {
            "a new CA has to start signing soon, and members that started before it was created do not trust it yet: \
             they are recreated one at a time, as long as all members are healthy and no upgrade has failed"
                .to_owned()
        });
        let notice = notice.or(not_issued);
        // A leak gives all members new pods anyway.
        let ordered = peer.into_iter().chain(server.filter(|_| retired_cas.is_none())).collect();
        Ok(IssuedCertificates {
            tls,
            own,
            clients: of_clients,
            notice,
            next_cas,
            retired_cas,
            problem,
            ordered,
        })
    }

    /// Why members refuse a CA that somebody else has put into its Secret.
    fn distrusted(&self, ca: &CertificateAuthority, secret: &str) -> Option<String> {
        let signer = x509::fingerprint(&ca.current.certificate);
        let lacks_it = |pod: &String| !pod.is_empty() && pod.split(',').all(|one| one != signer);
        self.trusts.iter().any(lacks_it).then(|| {
            format!(
                "members started with another CA than the one in Secret {secret}: restore the previous Secret, or \
                 see docs/tls.md#your-own-certificates if it is lost"
            )
        })
    }

    /// The traffic between members.
    async fn for_peers(&self, now: Timestamp) -> Result<Signed, Error> {
        let name = &self.cluster.name;
        // Only running members trust this CA. It is deleted with its Cluster, although the volumes may stay.
        let is_trusted = self.has_members && !self.trusts.is_empty();
        let ca = self.ca(&objects::peer_ca(&name.name), "peers", is_trusted, now).await?;
        let requests = self.of_member(certificate_names::of_members(name, self.domain), &name.name);
        let peer_tls = objects::peer_tls(&name.name);
        let secret = self.certificates(&peer_tls, &ca, &requests, now).await?;
        Ok((ca, ordered(ports::PEER, &peer_tls, &secret)))
    }

    /// The traffic between members and clients: the CA, the operator's certificate, and the clients' or why it
    /// could not be written.
    async fn for_clients(
        &self,
        now: Timestamp,
    ) -> Result<(Signed, SecretContent, Result<Secret, String>), Error> {
        let name = &self.cluster.name;
        let ca = self.ca(&objects::client_ca(&name.name), "clients", self.has_members, now).await?;
        let others = &self.cluster.service.names;
        // etcd's JSON API forwards requests with the member's client certificate. If that named a user, a request
        // without a token would have that user's rights.
        let server = self.of_member(certificate_names::of_servers(name, self.domain, others), "");
        let server_tls = objects::server_tls(&name.name);
        let of_server = CertificateAuthority { trusted: ca.accepted(), ..ca.clone() };
        let server = self.certificates(&server_tls, &of_server, &server, now).await?;
        let server = ordered(ports::CLIENT, &server_tls, &server);
        let root = [(CURRENT, request(ROOT, Vec::new(), Purpose::Client))];
        let operator_tls = objects::operator_tls(&name.name);
        let secret = self.certificates(&operator_tls, &ca, &root, now).await?;
        let own = content(&operator_tls, &secret).ok_or(Error::Conflict { what: "a Secret" })?;
        let user = of_client(&objects::client_user(&name.name));
        let client_tls = objects::client_tls(&name.name);
        let of_clients = match self.certificates(&client_tls, &ca, &user, now).await {
            // Members start without it.
            Err(error) if matches!(error, Error::Clash { .. }) || is_refused(&error) => {
                Err(error.message())
            }
            issued => Ok(issued?),
        };
        Ok(((ca, server), own, of_clients))
    }

    /// A member's two certificates: for its listeners, and for its own connections. The second has no names, since etcd
    /// looks up the names of a client in DNS.
    fn of_member(&self, names: Vec<String>, user: &str) -> [(PairKeys, CertificateRequest); 2] {
        let [certificate, key] = CLIENT_PAIR;
        let server = request(&self.cluster.name.name, names, Purpose::Server);
        [(CURRENT, server), ((certificate, key), request(user, Vec::new(), Purpose::Client))]
    }

    async fn ca(
        &self,
        secret: &str,
        of: &str,
        is_trusted: bool,
        now: Timestamp,
    ) -> Result<CertificateAuthority, Error> {
        let options = CaOptions {
            name: &common_name(self.cluster, of),
            life: self.validity.ca,
            trusted_by: TrustedBy::Members(self.trusts),
        };
        ca_secrets::of_cluster(&self.store, secret, &options, is_trusted, now).await
    }

    async fn certificates(
        &self,
        secret: &str,
        ca: &CertificateAuthority,
        requests: &[(PairKeys, CertificateRequest)],
        now: Timestamp,
    ) -> Result<Secret, Error> {
        let life = self.validity.leaf;
        ca_secrets::certificates(&self.store, secret, ca, requests, life, now).await
    }
}

/// The certificates of one of etcd's users. With authentication on, the JSON API refuses every certificate that has a
/// common name.
pub fn of_client(user: &str) -> [(PairKeys, CertificateRequest); 2] {
    [(CURRENT, user), (GATEWAY, "")]
        .map(|(keys, name)| (keys, request(name, Vec::new(), Purpose::Client)))
}

/// Why a CA cannot be used, if it has expired before all members trusted its successor.
fn expired(ca: &CertificateAuthority, secret: &str, now: Timestamp) -> Option<String> {
    let until = chain::validity(&ca.current.certificate)?.until;
    (until < now).then(|| {
        format!(
            "the CA in Secret {secret} expired on {}, before all members trusted its successor: see \
             docs/rare.md#members-use-an-expired-certificate",
            until.strftime("%Y-%m-%d at %H:%M UTC")
        )
    })
}

fn ordered(port: u16, name: &str, secret: &Secret) -> Option<OrderedCertificate> {
    OrderedCertificate::new(port, name, &text(secret, CURRENT.0)?)
}

fn request(common_name: &str, names: Vec<String>, purpose: Purpose) -> CertificateRequest {
    CertificateRequest { common_name: common_name.to_owned(), names, purpose }
}

/// The common name of a cluster's CA. It may have 64 characters.
fn common_name(cluster: &Effective, of: &str) -> String {
    let name = &cluster.name;
    format!("etcd {of} of {}/{}", name.namespace, name.name).chars().take(64).collect()
}

fn content(name: &str, secret: &Secret) -> Option<SecretContent> {
    let CertifiedKey { certificate, key } = pair(secret, CURRENT)?;
    let ca_bundle = text(secret, TRUSTED)?;
    Some(SecretContent {
        secret: name.to_owned(),
        keys: STANDARD_KEYS,
        ca_bundle,
        certificate,
        key,
    })
}
