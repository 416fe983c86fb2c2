//! Reads backups from the API of a backup sidecar.

use std::{path::Path, time::Duration};

use api::sidecar::{ApiError, BackupList, StoredBackup};
use archive::{
    Error,
    catalogue::Committed,
    digest::Digest,
    download::{Origin, persist},
    layout::BackupId,
    log::UsersChanged,
    manifest::{EtcdId, Manifest},
    timeline::{Log, Moment, Snapshot, Timeline},
};
use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream::BoxStream};
use http_body_util::{BodyDataStream, BodyExt, Collected, Empty, Limited};
use hyper::{Method, Request, Response, StatusCode, body::Incoming, header};
use hyper_rustls::HttpsConnector;
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::TokioExecutor,
};
use jiff::{Timestamp, fmt::rfc2822::DateTimeParser};
use rustls::ClientConfig;
use tokio::time::timeout;
use url::Url;

use crate::certificates;
use crate::problem::Problem;

mod log;

pub(crate) use log::SidecarLog;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for the headers of a response.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for the next bytes of a body.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);
/// The largest list or manifest. A backup in a list has about 500 bytes.
const MAX_BODY_SIZE: usize = 8 << 20;
/// The number of backups in a page of the list.
const PAGE: &str = "limit=1000";

type Https = Client<HttpsConnector<HttpConnector>, Empty<Bytes>>;

#[derive(Debug, Clone)]
pub(crate) struct Sidecar {
    url: Url,
    client: Https,
}

impl Sidecar {
    /// Reads the certificates. Makes no call yet.
    pub(crate) fn new(url: Url, tls_dir: &Path) -> Result<Self, Problem> {
        let mut tcp = HttpConnector::new();
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        tcp.enforce_http(false);
        let https = hyper_rustls::HttpsConnectorBuilder::new()
            .with_tls_config(tls_config(tls_dir)?)
            .https_only()
            .enable_http1()
            .wrap_connector(tcp);
        Ok(Self { url, client: Client::builder(TokioExecutor::new()).build(https) })
    }

    /// The backup with this ID, or the newest one. Also gives the UID for later requests.
    pub(crate) async fn find(
        &self,
        id: Option<BackupId>,
        uid: Option<&str>,
    ) -> Result<(Committed, Option<String>), Problem> {
        let id = match id {
            Some(id) => id,
            None => self.newest(uid).await?,
        };
        let bytes = self.get_small(&self.backup(id, uid, "manifest")).await?;
        let manifest = Manifest::from_bytes(&format!("backup {id}"), &bytes)?;
        if manifest.id != id {
            let problem = format!("its manifest is of backup {}", manifest.id);
            return Err(Error::damaged(format!("backup {id}"), problem).into());
        }
        let digest = Digest::of(&bytes);
        Ok((Committed { manifest, digest }, uid.map(str::to_owned)))
    }

    /// The newest backup that is not known to be damaged. Prints the newer backups that are skipped. If all backups are
    /// damaged, returns the newest one, so that the restore reports its damage.
    async fn newest(&self, uid: Option<&str>) -> Result<BackupId, Problem> {
        // Without a UID the sidecar lists the backups of its own cluster only.
        let mut query = uid.map_or(PAGE.to_owned(), |_| format!("{PAGE}&all=true"));
        let mut damaged = Vec::new();
        loop {
            let list = self.list(&query).await?;
            let is_selected = |it: &StoredBackup| uid.is_none_or(|uid| it.cluster_uid == uid);
            for backup in list.backups.into_iter().filter(is_selected) {
                if backup.damaged.is_none() {
                    print_skipped(&damaged);
                    return Ok(backup.id.parse()?);
                }
                damaged.push(backup);
            }
            match (list.next, damaged.first()) {
                (Some(token), _) => query = format!("{PAGE}&page={token}"),
                (None, Some(newest)) => return Ok(newest.id.parse()?),
                (None, None) => {
                    let sentence = format!("{} has no such backup", self.url);
                    return Err(Problem::NoBackup(sentence));
                }
            }
        }
    }

    /// Finds the backup from which this moment can be restored.
    pub(crate) async fn at(&self, to: Moment, uid: Option<&str>) -> Result<BackupId, Problem> {
        let mut query = uid.map_or(PAGE.to_owned(), |_| format!("{PAGE}&all=true"));
        let mut timeline = Timeline::default();
        loop {
            let list = self.list(&query).await?;
            let is_selected = |it: &StoredBackup| uid.is_none_or(|uid| it.cluster_uid == uid);
            let selected = list.backups.iter().filter(|it| is_selected(it));
            timeline.snapshots.extend(selected.filter_map(snapshot));
            match list.next {
                Some(token) => query = format!("{PAGE}&page={token}"),
                None => break,
            }
        }
        if let Some(of) = timeline.snapshots.first().map(|newest| newest.uid.clone()) {
            let log = SidecarLog { sidecar: self.clone(), uid: uid.map(str::to_owned) };
            timeline.logs.push(Log::read(&log, of, to).await?);
        }
        let choice = timeline.choose(to).map(|choice| choice.snapshot.id);
        choice.map_err(|refusal| Problem::NoBackup(format!("{}: {refusal}", self.url)))
    }

    /// A page of the list.
    async fn list(&self, query: &str) -> Result<BackupList, Problem> {
        let mut url = self.url("/v1/backups");
        url.set_query(Some(query));
        let bytes = self.get_small(&url).await?;
        let list = serde_json::from_slice(&bytes);
        Ok(list.map_err(|error| other(&url, format!("the list cannot be read: {error}")))?)
    }

    /// When the data was written, by the clock of the store. An older sidecar does not send it.
    pub(crate) async fn written(
        &self,
        manifest: &Manifest,
        uid: Option<&str>,
    ) -> Option<Timestamp> {
        let url = self.backup(manifest.id, uid, "data");
        let answer = persist(async || self.request(Method::HEAD, &url, None).await).await.ok()?;
        let time = answer.headers().get(header::LAST_MODIFIED)?.to_str().ok()?;
        DateTimeParser::new().parse_timestamp(time).ok()
    }

    /// The source of the stored bytes.
    pub(crate) fn data(&self, manifest: &Manifest, uid: Option<&str>) -> Data {
        let url = self.backup(manifest.id, uid, "data");
        Data { sidecar: self.clone(), url, size: manifest.stored.size }
    }

    fn backup(&self, id: BackupId, uid: Option<&str>, what: &str) -> Url {
        let mut url = self.url(&format!("/v1/backups/{id}/{what}"));
        if let Some(uid) = uid {
            url.query_pairs_mut().append_pair("uid", uid);
        }
        url
    }

    fn url(&self, path: &str) -> Url {
        let mut url = self.url.clone();
        url.set_path(path);
        url
    }

    /// Gets a small body, with retries.
    async fn get_small(&self, url: &Url) -> Result<Bytes, Error> {
        persist(async || read_body(url, self.request(Method::GET, url, None).await?).await).await
    }

    async fn request(
        &self,
        method: Method,
        url: &Url,
        range: Option<u64>,
    ) -> Result<Response<Incoming>, Error> {
        let mut request = Request::builder().method(method).uri(url.as_str());
        if let Some(from) = range {
            request = request.header(header::RANGE, format!("bytes={from}-"));
        }
        let request = request.body(Empty::new()).map_err(|error| other(url, error))?;
        let answer = timeout(ANSWER_TIMEOUT, self.client.request(request)).await;
        let answer = answer.map_err(|_| Error::Timeout(format!("asking {url}")))?;
        let answer = answer.map_err(|error| unavailable(url, &error))?;
        if answer.status().is_success() {
            Ok(answer)
        } else {
            Err(translate_error(url, answer).await)
        }
    }
}

/// Converts a listed backup for the timeline. `None` if the sidecar cannot read the manifest.
fn snapshot(backup: &StoredBackup) -> Option<Snapshot> {
    Some(Snapshot {
        id: backup.id.parse().ok()?,
        uid: backup.cluster_uid.clone(),
        etcd_cluster: backup.etcd_cluster_id.clone().and_then(|id| EtcdId::try_from(id).ok()),
        compact_revision: u64::try_from(backup.compact_revision).ok()?,
        // The pieces are chosen later, by the manifest.
        run: None,
        position: None,
        users_changed: backup.request.as_deref().and_then(UsersChanged::of_order),
        auth_enabled: backup.auth_enabled,
        is_sound: backup.damaged.is_none(),
    })
}

/// The source of the stored bytes of a backup.
#[derive(Debug)]
pub(crate) struct Data {
    sidecar: Sidecar,
    url: Url,
    /// The size in the manifest.
    size: u64,
}

#[async_trait]
impl Origin for Data {
    async fn read(&self, from: u64) -> Result<BoxStream<'static, Result<Bytes, Error>>, Error> {
        let answer = self.sidecar.request(Method::GET, &self.url, Some(from)).await?;
        let unclear = || other(&self.url, "the answer does not say which bytes it holds");
        let (start, size) = extent(&answer).ok_or_else(unclear)?;
        if start != from {
            return Err(other(
                &self.url,
                format!("bytes from {from} on were asked for, not {start}"),
            ));
        }
        if size != self.size {
            let problem = format!("it has {size} bytes where its manifest says {}", self.size);
            return Err(Error::damaged(&self.url, problem));
        }
        Ok(pieces(self.url.clone(), answer.into_body()))
    }
}

fn print_skipped(damaged: &[StoredBackup]) {
    for backup in damaged {
        let flaw = backup.damaged.as_deref().unwrap_or_default();
        eprintln!("the newer backup {} is passed over: {flaw}", backup.id);
    }
}

/// Returns the offset of the response's first byte, and the size of the whole object.
fn extent(answer: &Response<Incoming>) -> Option<(u64, u64)> {
    let header = |name| answer.headers().get(name)?.to_str().ok();
    if answer.status() != StatusCode::PARTIAL_CONTENT {
        return Some((0, header(header::CONTENT_LENGTH)?.parse().ok()?));
    }
    let (range, size) = header(header::CONTENT_RANGE)?.strip_prefix("bytes ")?.split_once('/')?;
    let (start, _) = range.split_once('-')?;
    Some((start.parse().ok()?, size.parse().ok()?))
}

/// The body as a stream with an idle timeout.
fn pieces(url: Url, body: Incoming) -> BoxStream<'static, Result<Bytes, Error>> {
    let stream = BodyDataStream::new(body);
    futures::stream::try_unfold((stream, url), |(mut stream, url)| async move {
        let next = timeout(IDLE_TIMEOUT, stream.try_next()).await;
        let next = next.map_err(|_| Error::Timeout(format!("reading {url}")))?;
        let next = next.map_err(|error| unavailable(&url, &error))?;
        Ok(next.map(|bytes| (bytes, (stream, url))))
    })
    .boxed()
}

async fn read_body(url: &Url, answer: Response<Incoming>) -> Result<Bytes, Error> {
    let body =
        timeout(IDLE_TIMEOUT, Limited::new(answer.into_body(), MAX_BODY_SIZE).collect()).await;
    let body = body.map_err(|_| Error::Timeout(format!("reading {url}")))?;
    body.map(Collected::to_bytes).map_err(|error| unavailable(url, &*error))
}

/// Converts an error response of the API into a store error.
async fn translate_error(url: &Url, answer: Response<Incoming>) -> Error {
    let status = answer.status();
    let said = match read_body(url, answer).await {
        Ok(bytes) => serde_json::from_slice::<ApiError>(&bytes).ok(),
        Err(error) => return error,
    };
    let reason = said.as_ref().map(|said| said.reason.clone()).unwrap_or_default();
    let words = said.map_or_else(|| format!("{url} answered {status}"), |said| said.message);
    match (reason.as_str(), status) {
        ("Damaged", _) | (_, StatusCode::RANGE_NOT_SATISFIABLE) => Error::damaged(url, words),
        (_, StatusCode::NOT_FOUND) => Error::NotFound(words),
        (_, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) => Error::Credentials(words),
        _ if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS => {
            Error::Unavailable(words)
        }
        _ => other(url, words),
    }
}

fn unavailable(url: &Url, error: &(dyn std::error::Error + 'static)) -> Error {
    let causes = std::iter::successors(error.source(), |cause| cause.source());
    let words: Vec<_> = [url.to_string(), error.to_string()]
        .into_iter()
        .chain(causes.map(ToString::to_string))
        .collect();
    Error::Unavailable(words.join(": "))
}

/// Reads `ca.crt`, `tls.crt` and `tls.key`.
fn tls_config(folder: &Path) -> Result<ClientConfig, Problem> {
    let [authorities, chain, key] = ["ca.crt", "tls.crt", "tls.key"].map(|name| folder.join(name));
    certificates::config(&authorities, &chain, &key)
        .map_err(|error| Problem::Usage(format!("the certificates for the sidecar: {error}")))
}

#[allow(clippy::needless_pass_by_value, reason = "map_err passes it by value")]
fn other(url: &Url, detail: impl ToString) -> Error {
    Error::Other { what: format!("asking {url}"), detail: detail.to_string() }
}
