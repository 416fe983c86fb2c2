//! Whether new members can talk to the old ones, and have room for their data.

use std::time::Duration;

use api::resources::spec::TlsPolicy;
use etcd::{Endpoint, Member, Tls};
use kube::Client;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::health::AnsweringCluster;
use crate::certificates::check::readable;
use crate::certificates::secrets::{SecretContent, read as read_secret};
use crate::observe::etcd::short_names;
use crate::observe::old_cluster::obstacle::Obstacle;
use crate::observe::state::ClusterState;
use crate::spec::Effective;
use crate::spec::tls::CertificateRole;

const CONNECT: Duration = Duration::from_secs(2);

/// Checks that new members can talk to these, and have room for their data.
pub(super) fn fits(
    found: &AnsweringCluster<'_>,
    cluster: &Effective,
    tls: Option<&TlsPolicy>,
) -> Result<(), String> {
    for (member, _) in &found.members {
        for url in &member.peer_urls {
            let (is_encrypted, name) = (url.starts_with("https:"), &member.name);
            let by_hand = "set TLS.static with certificates from the CA that its members trust";
            if is_encrypted && tls.is_none_or(|tls| tls.static_tls.is_none()) {
                return Err(format!("its member {name} uses TLS between peers: {by_hand}"));
            }
            if !is_encrypted && cluster.tls.peers.encrypted {
                return Err(format!(
                    "its member {name} does not use TLS between peers, and all members of an etcd cluster must match: \
                     remove spec.TLS"
                ));
            }
            if is_loopback(url) {
                return Err(format!(
                    "its member {name} advertises the peer URL {url}, which other machines cannot reach: first set \
                     its real address with `etcdctl member update {} --peer-urls=`",
                    member.id
                ));
            }
        }
    }
    has_room(found.size, cluster)
}

pub(super) fn has_room(size: u64, cluster: &Effective) -> Result<(), String> {
    let quota = cluster.etcd.settings().quota_backend_bytes;
    if size >= quota {
        return Err(format!(
            "its database has {} MiB, and spec.etcd.quotaBackendBytes allows {}: raise the quota, or the new members \
             would make the whole cluster refuse writes",
            size >> 20,
            quota >> 20
        ));
    }
    Ok(())
}

fn is_loopback(url: &str) -> bool {
    let host = url.split_once("://").and_then(|(_, rest)| rest.rsplit_once(':')).map(|it| it.0);
    host.is_some_and(|host| {
        matches!(host, "localhost" | "0.0.0.0" | "[::]" | "[::1]") || host.starts_with("127.")
    })
}

/// The certificate with which new members call the old ones.
pub(super) async fn peer_certificate(
    client: &Client,
    current: &ClusterState,
    cluster: &Effective,
) -> Result<Option<Tls>, Obstacle> {
    let of_user = current.cluster.spec.enabled_tls().and_then(|tls| tls.static_tls.as_ref());
    let Some(name) = of_user.and_then(|it| it.member.as_ref()?.peer_secret.as_ref()) else {
        return Ok(None);
    };
    let secret = read_secret(client, &cluster.name.namespace, name).await?;
    let secret = secret.ok_or_else(|| {
        Obstacle::Unavailable(format!("Secret {name}, which spec.TLS names, is missing: create it"))
    })?;
    let content =
        SecretContent::find(name, &secret, CertificateRole::Peer).map_err(Obstacle::Unavailable)?;
    readable(&content).map(Some).map_err(|refused| Obstacle::Unavailable(refused.message))
}

/// Checks that a new member could call this old one.
pub(super) async fn is_reached(
    member: &Member,
    url: &str,
    namespace: &str,
    tls: Option<&Tls>,
) -> Result<(), Obstacle> {
    let Member { name, id, .. } = member;
    let announced = address(url);
    let completed = short_names::complete(announced, namespace).await;
    connect(&completed).await.map_err(|why| {
        Obstacle::Unavailable(format!(
            "new members must reach {name} at {url}, which is unreachable from here ({why}): correct its peer URL \
             with `etcdctl member update {id} --peer-urls=`, or allow the connection"
        ))
    })?;
    let Some(tls) = tls else { return Ok(()) };
    let endpoint = Endpoint {
        url: url.replace(announced, &completed),
        server_name: announced
            .rsplit_once(':')
            .filter(|_| completed != announced)
            .map(|it| it.0.to_owned()),
    };
    match etcd::refusal(&endpoint, Some(tls), CONNECT).await {
        Some(etcd::Error::Tls { detail, .. }) => Err(format!(
            "its member {name} and the certificate of TLS.static.member.peerSecret do not trust each other \
             ({detail}): sign that certificate with the CA in --peer-trusted-ca-file"
        ).into()),
        _ => Ok(()),
    }
}

fn address(url: &str) -> &str {
    url.split_once("://").map_or(url, |(_, rest)| rest).trim_end_matches('/')
}

pub(super) async fn connect(url: &str) -> Result<(), String> {
    match timeout(CONNECT, TcpStream::connect(address(url))).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err(format!("no connection within {CONNECT:?}")),
    }
}
