//! The HTTP client of a backup sidecar: JSON over mutual TLS, on port [`api::ports::SIDECAR`].
//!
//! The client connects to the address of the sidecar's Service and never resolves its name: DNS remembers for half a
//! minute that a name does not exist. Each call has a connection of its own, since an idle one may lead to a pod that is
//! gone. Every call has a timeout.

#[cfg(test)]
pub(crate) mod tests;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use api::sidecar::{
    ApiError, BackupList, BackupOrder, BackupRequest, RestorePoint, SidecarStatus, StoredBackup,
};
use reqwest::header::CONTENT_TYPE;
use reqwest::{Method, Response, StatusCode, redirect};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::certificates::x509::CertifiedKey;
use crate::error::SidecarError;

const CONNECT: Duration = Duration::from_secs(5);
/// For an answer that the sidecar has at once.
const ANSWER: Duration = Duration::from_secs(10);
/// How long the sidecar may wait for a new status.
const WAIT: Duration = Duration::from_secs(30);
/// How much longer than that a call may take.
const SLACK: Duration = Duration::from_secs(10);
/// A store that works takes a few MiB within this time. A restore does not wait longer for one that does not.
const FLUSH: Duration = Duration::from_secs(15);
/// The sidecar deletes many objects.
const REMOVAL: Duration = Duration::from_secs(30);
/// Many times the size of one page of a list.
const LARGEST: usize = 32 << 20;
/// Backups in one answer: some 3 MB.
const PAGE: usize = 4000;

/// The client of one sidecar.
pub struct SidecarClient {
    http: reqwest::Client,
    url: String,
}

impl SidecarClient {
    /// For the sidecar at this address, whose certificate must be for `host`.
    pub fn new(
        address: SocketAddr,
        host: &str,
        trusted: &str,
        own: &CertifiedKey,
    ) -> Result<Self, SidecarError> {
        let http = reqwest::Client::builder()
            .tls_backend_preconfigured(tls(trusted, own).map_err(SidecarError::Certificate)?)
            .resolve(host, address)
            .connect_timeout(CONNECT)
            .pool_max_idle_per_host(0)
            .http1_only()
            .redirect(redirect::Policy::none())
            .no_proxy()
            .build()
            .map_err(|error| SidecarError::Certificate(error.to_string()))?;
        Ok(Self { http, url: format!("https://{host}:{}", address.port()) })
    }

    /// The status: at once, or as soon as its number is no longer `after`.
    pub async fn status(&self, after: Option<u64>) -> Result<SidecarStatus, SidecarError> {
        match after {
            None => self.read(Method::GET, "/v1/status", None, ANSWER).await,
            Some(number) => {
                let path = format!("/v1/status?after={number}&wait={}s", WAIT.as_secs());
                self.read(Method::GET, &path, None, WAIT + SLACK).await
            }
        }
    }

    /// The stored backups of this cluster, newest first.
    pub async fn backups(&self) -> Result<Vec<StoredBackup>, SidecarError> {
        self.list().await.map(|list| list.backups)
    }

    /// The same, with the URL of the store.
    pub async fn list(&self) -> Result<BackupList, SidecarError> {
        self.pages("").await
    }

    /// The same for all clusters that have had this name.
    pub async fn all_backups(&self) -> Result<BackupList, SidecarError> {
        self.pages("&all=true").await
    }

    /// A whole list. With a backup each minute it has tens of thousands of entries after a month. A sidecar of an earlier
    /// release ignores the limit and sends everything at once.
    async fn pages(&self, which: &str) -> Result<BackupList, SidecarError> {
        let page = async |which: &str| {
            let path = format!("/v1/backups?limit={PAGE}{which}");
            self.read::<BackupList>(Method::GET, &path, None, ANSWER + SLACK).await
        };
        let mut list = page(which).await?;
        while let Some(mark) = list.next.take() {
            let more = page(&format!("&page={mark}")).await?;
            list.backups.extend(more.backups);
            list.next = more.next;
        }
        Ok(list)
    }

    /// The manifest of a stored backup of the cluster with this UID, byte for byte. After this call the backup is not
    /// pruned for a day.
    pub async fn manifest(&self, id: &str, uid: Option<&str>) -> Result<Vec<u8>, SidecarError> {
        let query = uid.map(|uid| format!("?uid={uid}")).unwrap_or_default();
        self.call(Method::GET, &format!("/v1/backups/{id}/manifest{query}"), None, ANSWER).await
    }

    /// Orders a backup under this ID, and waits up to `wait` for its end. A second call with the same ID returns the state
    /// of the same order.
    pub async fn order(
        &self,
        id: &str,
        order: &BackupOrder,
        wait: Duration,
    ) -> Result<BackupRequest, SidecarError> {
        let body = serde_json::to_vec(order)
            .map_err(|error| SidecarError::Unreadable(error.to_string()))?;
        let path = match wait.as_secs() {
            0 => format!("/v1/requests/{id}"),
            seconds => format!("/v1/requests/{id}?wait={seconds}s"),
        };
        self.read(Method::PUT, &path, Some(body), ANSWER + wait).await
    }

    /// The state of an order; `None` if the sidecar does not know it. A sidecar forgets an order if it ends before it has
    /// begun the backup.
    pub async fn request(&self, id: &str) -> Result<Option<BackupRequest>, SidecarError> {
        match self.read(Method::GET, &format!("/v1/requests/{id}"), None, ANSWER).await {
            Ok(request) => Ok(Some(request)),
            Err(SidecarError::Refused { status: StatusCode::NOT_FOUND, .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The backup that leads exactly to a revision or a time. `None` if there is none, or the sidecar is of an earlier release.
    pub async fn restore_point(
        &self,
        to: &str,
        uid: &str,
    ) -> Result<Option<RestorePoint>, SidecarError> {
        let path = format!("/v1/moments/{to}?uid={uid}");
        match self.read(Method::GET, &path, None, ANSWER + SLACK).await {
            Ok(point) => Ok(Some(point)),
            Err(SidecarError::Refused { status: StatusCode::NOT_FOUND, message, .. }) => {
                tracing::info!(to, message, "that moment cannot be restored exactly");
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Stores the changes of etcd that the sidecar has received. Succeeds if it writes no change log.
    pub async fn flush_log(&self) -> Result<(), SidecarError> {
        let none = [StatusCode::NOT_FOUND, StatusCode::CONFLICT];
        match self.call(Method::POST, "/v1/log/flush", None, FLUSH).await {
            Err(SidecarError::Refused { status, .. }) if none.contains(&status) => Ok(()),
            answer => answer.map(drop),
        }
    }

    /// Removes one stored backup, if it exists.
    pub async fn remove(&self, id: &str) -> Result<(), SidecarError> {
        self.delete(&format!("/v1/backups/{id}"), ANSWER).await
    }

    /// Keeps a stored backup of the cluster with this UID for good, or leaves it to retention again.
    pub async fn set_kept(
        &self,
        id: &str,
        uid: Option<&str>,
        is_kept: bool,
    ) -> Result<(), SidecarError> {
        let method = if is_kept { Method::PUT } else { Method::DELETE };
        let query = uid.map(|uid| format!("?uid={uid}")).unwrap_or_default();
        let path = format!("/v1/backups/{id}/keep{query}");
        self.call(method, &path, None, ANSWER).await.map(drop)
    }

    /// Removes all stored backups of this cluster.
    pub async fn remove_archive(&self) -> Result<(), SidecarError> {
        self.delete("/v1/archive", REMOVAL).await
    }

    async fn delete(&self, path: &str, limit: Duration) -> Result<(), SidecarError> {
        match self.call(Method::DELETE, path, None, limit).await {
            Ok(_) | Err(SidecarError::Refused { status: StatusCode::NOT_FOUND, .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn read<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<Vec<u8>>,
        limit: Duration,
    ) -> Result<T, SidecarError> {
        let answer = self.call(method, path, body, limit).await?;
        serde_json::from_slice(&answer).map_err(|error| SidecarError::Unreadable(error.to_string()))
    }

    async fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<Vec<u8>>,
        limit: Duration,
    ) -> Result<Vec<u8>, SidecarError> {
        let request = self.http.request(method, format!("{}{path}", self.url));
        let request = match body {
            Some(body) => request.header(CONTENT_TYPE, "application/json").body(body),
            None => request,
        };
        let exchange = async {
            let answer = request.send().await.map_err(|error| unreachable(&error))?;
            Ok((answer.status(), whole(answer).await?))
        };
        let (status, body) =
            timeout(limit, exchange).await.map_err(|_| SidecarError::Timeout(limit))??;
        if status.is_success() {
            return Ok(body);
        }
        let (reason, message) = match serde_json::from_slice::<ApiError>(&body) {
            Ok(error) => (error.reason, error.message),
            Err(_) => ("Refused".into(), format!("the sidecar answers {status} to {path}")),
        };
        Err(SidecarError::Refused { status, reason, message })
    }
}

fn unreachable(error: &reqwest::Error) -> SidecarError {
    if error.is_connect() && error.is_timeout() {
        return SidecarError::Unreachable(format!("no connection within {CONNECT:?}"));
    }
    SidecarError::unreachable(error)
}

async fn whole(mut answer: Response) -> Result<Vec<u8>, SidecarError> {
    let mut body = Vec::new();
    while let Some(part) = answer.chunk().await.map_err(|error| unreachable(&error))? {
        body.extend_from_slice(&part);
        if body.len() > LARGEST {
            return Err(SidecarError::Unreadable(format!("it has more than {LARGEST} bytes")));
        }
    }
    Ok(body)
}

fn tls(trusted: &str, own: &CertifiedKey) -> Result<ClientConfig, String> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(trusted)? {
        roots.add(certificate).map_err(|error| error.to_string())?;
    }
    let key = PrivateKeyDer::from_pem_slice(own.key.expose().as_bytes())
        .map_err(|error| error.to_string())?;
    ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_root_certificates(roots)
        .with_client_auth_cert(certificates(&own.certificate)?, key)
        .map_err(|error| error.to_string())
}

fn certificates(pem: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let read = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>();
    let certificates = read.map_err(|error| error.to_string())?;
    if certificates.is_empty() {
        Err("there is no certificate in the Secret".into())
    } else {
        Ok(certificates)
    }
}
