//! Asks whether an earlier etcd still runs, after a new etcd was backed up under the same name.
//!
//! A member that does not answer counts as stopped, because a disaster looks the same.

use std::slice;
use std::time::Duration;

use anyhow::{Context, Result};
use archive::formats::manifest::Manifest;
use etcd::{ClusterId, Error};
use futures::future::join_all;
use tokio::{net::TcpStream, time::timeout};

use crate::members::source::{ConnectOptions, ReachableMember, SourceError, find_members};
use crate::members::{EtcdConnection, TlsFiles};

/// The earlier members are usually gone, and may not even refuse a connection.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Whether a member in the `earlier` manifest still has a leader and at least that backup's revision, and is not a
/// member of the new etcd. Fails if that stays unknown: no such member answers, but an address that the new etcd does
/// not use refuses TLS or the login.
pub(super) async fn is_still_served(
    connection: &EtcdConnection,
    earlier: &Manifest,
    newcomer: &Manifest,
) -> Result<bool> {
    // The members of an imported file may be anywhere, and its cluster ID is unknown.
    if earlier.is_from_file() {
        return Ok(false);
    }
    let cluster = earlier.cluster.etcd_cluster_id;
    // A member that also belongs to the new etcd answers for that one, so it does not show that the earlier etcd runs.
    let has_stayed = |id: u64| {
        cluster == newcomer.cluster.etcd_cluster_id
            && newcomer.members.iter().any(|it| it.id.0 == id)
    };
    // Without a leader a member accepts no writes, and below the backup's revision it lacks the earlier data.
    let serves = |ReachableMember { status, .. }: &ReachableMember| {
        status.leader.is_some()
            && !has_stayed(status.member_id.0)
            && status.revision.unsigned_abs() >= earlier.revision
    };
    let tls = connection.tls.as_ref().map(TlsFiles::read).transpose()?;
    // Send the password only if the backup is encrypted, which authenticates its manifest. Otherwise anybody who can
    // write to the store could forge the addresses.
    let user = connection.user()?.filter(|_| earlier.is_encrypted());
    let options = ConnectOptions {
        tls: tls.as_ref(),
        user: user.as_ref(),
        // Do not wait for members other than the one at each URL.
        others: Some(Duration::ZERO),
        ..ConnectOptions::default()
    };
    let former_members = earlier.members.iter().filter(|member| !has_stayed(member.id.0));
    let urls: Vec<_> = former_members.flat_map(|member| &member.client_urls).collect();
    let asking: Vec<_> =
        urls.iter().map(|url| timeout(TIMEOUT, ask(url, &options, ClusterId(cluster.0)))).collect();
    let answers = join_all(asking).await;
    let newcomer_addresses = addresses_of_newcomer(connection, earlier, newcomer);
    let mut outcome = Ok(false);
    for (url, answer) in urls.into_iter().zip(answers) {
        match answer {
            Ok(Ok(found)) if found.iter().any(serves) => return Ok(true),
            Ok(Err(refusal)) if !newcomer_addresses.contains(&address(url)) => {
                outcome =
                    Err(refusal).context(format!("the earlier etcd may still be running at {url}"));
            }
            // A timeout, no serving member, or a refusal at an address that now belongs to the new etcd.
            _ => {}
        }
    }
    outcome
}

/// Returns the members of `cluster` that answer at `url`. Fails only if something listens there and refuses TLS or the
/// login.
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
            // If only one side uses TLS, the client does not even connect. So check whether anything listens.
            Some(Error::BadEndpoint { .. }) => TcpStream::connect(address(url)).await.is_ok(),
            _ => false,
        },
        _ => false,
    };
    if is_refused { found } else { Ok(found.unwrap_or_default()) }
}

/// Returns the client addresses of the new etcd. A member that had not started at the backup has only peer URLs, so it
/// is assumed to have the client URLs of the earlier member with the same peer URLs.
fn addresses_of_newcomer<'a>(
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
