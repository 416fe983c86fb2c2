//! Asks the members of an earlier etcd whether they still run. Silence counts as stopped, because a disaster looks the same.

use std::slice;
use std::time::Duration;

use anyhow::{Context, Result};
use archive::{internal::Extensions, manifest::Manifest};
use etcd::{ClusterId, Error};
use futures::future::join_all;
use tokio::{net::TcpStream, time::timeout};

use crate::members::source::{ConnectOptions, ReachableMember, SourceError, find_members};
use crate::members::{EtcdConnection, TlsFiles};

/// The earlier members are usually gone, and may not even refuse a connection.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Whether an earlier member still has a leader, and is not a member of the new etcd. Fails if one refuses to say.
pub(super) async fn is_still_served(
    connection: &EtcdConnection,
    earlier: &Manifest,
    newcomer: &Manifest,
) -> Result<bool> {
    let extensions = Extensions::of(earlier);
    // The members of an imported file may be anywhere, and its cluster ID is unknown.
    if extensions.is_from_file() {
        return Ok(false);
    }
    let cluster = earlier.cluster.etcd_cluster_id;
    let has_stayed = |id: u64| {
        cluster == newcomer.cluster.etcd_cluster_id
            && newcomer.members.iter().any(|it| it.id.0 == id)
    };
    let serves = |ReachableMember { status, .. }: &ReachableMember| {
        status.leader.is_some()
            && !has_stayed(status.member_id.0)
            && status.revision.unsigned_abs() >= earlier.revision
    };
    let tls = connection.tls.as_ref().map(TlsFiles::read).transpose()?;
    // Anybody who can write to the store can forge the addresses in a manifest without a MAC.
    let user = connection.user()?.filter(|_| extensions.is_encrypted());
    let (tls, user, others) = (tls.as_ref(), user.as_ref(), Some(Duration::ZERO));
    let options = ConnectOptions { tls, user, others, ..ConnectOptions::default() };
    let left = earlier.members.iter().filter(|member| !has_stayed(member.id.0));
    let urls: Vec<_> = left.flat_map(|member| &member.client_urls).collect();
    let asking: Vec<_> =
        urls.iter().map(|url| timeout(TIMEOUT, ask(url, &options, ClusterId(cluster.0)))).collect();
    let answers = join_all(asking).await;
    let own = own_addresses(connection, earlier, newcomer);
    let mut outcome = Ok(false);
    for (url, answer) in urls.into_iter().zip(answers) {
        match answer {
            Ok(Ok(found)) if found.iter().any(serves) => return Ok(true),
            Ok(Err(refusal)) if !own.contains(&address(url)) => {
                outcome =
                    Err(refusal).context(format!("the earlier etcd may still be running at {url}"));
            }
            _ => {}
        }
    }
    outcome
}

/// Fails only if something listens there and refuses.
async fn ask(
    url: &String,
    options: &ConnectOptions<'_>,
    cluster: ClusterId,
) -> Result<Vec<ReachableMember>, SourceError> {
    let found = Box::pin(find_members(slice::from_ref(url), options, Some(cluster))).await;
    let is_refused = match &found {
        Err(SourceError::LoginRefused(_)) => true,
        Err(SourceError::Unreachable(errors)) => match errors.first() {
            Some(Error::Tls { .. } | Error::CertificateRequired { .. }) => true,
            // If only one side uses TLS, the client does not even connect.
            Some(Error::BadEndpoint { .. }) => TcpStream::connect(address(url)).await.is_ok(),
            _ => false,
        },
        _ => false,
    };
    if is_refused { found } else { Ok(found.unwrap_or_default()) }
}

/// A member that had not started at the backup has only its peer URLs. It takes over the earlier member that had them.
fn own_addresses<'a>(
    connection: &'a EtcdConnection,
    earlier: &'a Manifest,
    newcomer: &'a Manifest,
) -> Vec<&'a str> {
    let taken_over = earlier.members.iter().filter(|old| {
        newcomer
            .members
            .iter()
            .any(|new| new.client_urls.is_empty() && new.peer_urls == old.peer_urls)
    });
    let urls = newcomer.members.iter().chain(taken_over).flat_map(|member| &member.client_urls);
    urls.chain(&connection.endpoints).map(|url| address(url)).collect()
}

/// `HOST:PORT`.
fn address(url: &str) -> &str {
    url.split_once("://").map_or(url, |(_, rest)| rest).trim_end_matches('/')
}
