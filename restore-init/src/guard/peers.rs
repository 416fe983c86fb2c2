//! Gets the member list from one existing member.
//!
//! Every etcd answers `GET /members` on its peer port with its member list, also as a learner, without quorum, and
//! without authentication (server/etcdserver/api/etcdhttp/peer.go).

use std::{net::SocketAddr, time::Duration};

use serde::Deserialize;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    time::timeout,
};

use super::tls::Connector;
use crate::http::{self, HttpError};

/// Timeout from connecting to the last byte.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The list of seven members has less than 3 KiB.
const MAX_ANSWER_SIZE: usize = 1024 * 1024;

/// An entry of the member list, without the fields that are not needed.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub(crate) struct Member {
    /// Empty until the member has started for the first time.
    #[serde(default)]
    pub name: String,
    #[serde(rename = "peerURLs")]
    pub peer_urls: Vec<String>,
    /// Also empty until then.
    #[serde(default, rename = "clientURLs")]
    pub client_urls: Vec<String>,
    #[serde(default, rename = "isLearner")]
    pub is_learner: bool,
}

impl Member {
    /// A member publishes its name only after it has a WAL and has joined.
    pub(crate) fn has_started(&self) -> bool {
        !self.name.is_empty()
    }

    pub(crate) fn has_url(&self, peer_url: &str) -> bool {
        let bare = |url: &str| url.trim_end_matches('/').to_owned();
        self.peer_urls.iter().any(|url| bare(url) == bare(peer_url))
    }
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum AskError {
    #[error("no answer within {TIMEOUT:?}")]
    Timeout(#[from] tokio::time::error::Elapsed),
    #[error("no connection: {0}")]
    Dial(#[from] std::io::Error),
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("its response is not a member list: {0}")]
    Json(#[from] serde_json::Error),
}

/// The member list of `peer`.
pub(crate) async fn members(
    peer: SocketAddr,
    tls: Option<&Connector>,
) -> Result<Vec<Member>, AskError> {
    timeout(TIMEOUT, dial(peer, tls)).await?
}

async fn dial(peer: SocketAddr, tls: Option<&Connector>) -> Result<Vec<Member>, AskError> {
    let stream = TcpStream::connect(peer).await?;
    match tls {
        None => ask(peer, stream).await,
        Some(Connector { connector, server_name }) => {
            ask(peer, connector.connect(server_name.clone(), stream).await?).await
        }
    }
}

async fn ask<S>(peer: SocketAddr, stream: S) -> Result<Vec<Member>, AskError>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let body = http::get(stream, &peer.to_string(), "/members", MAX_ANSWER_SIZE).await?;
    Ok(serde_json::from_slice(&body)?)
}
