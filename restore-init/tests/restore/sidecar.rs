//! The routes with which the fake sidecar serves one stored backup, and their faults.

use std::{
    collections::VecDeque,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

use axum::{
    Router,
    body::{Body, Bytes},
    extract::Request,
    http::{Method, StatusCode, header},
    response::{IntoResponse, Response},
};
use futures::{StreamExt, stream};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use serde_json::{Value, json};
use tempfile::TempDir;
use testbed::sidecar::{FakeSidecar, mutual_tls};
use tokio::sync::Notify;
use tokio_rustls::TlsAcceptor;

use crate::backup::{Stored, archive};

/// The newest backup in the list, which is marked as damaged.
pub(crate) const DAMAGED_ID: &str = "00000000000fffff-20261123T164906Z";

/// How the server answers a request for data.
#[derive(Debug, Clone)]
pub(crate) enum Answer {
    /// The connection breaks after this number of bytes.
    Broken(usize),
    /// The server waits after this number of bytes. It notifies the first `Notify`, and continues after the second.
    Waiting(usize, Arc<Notify>, Arc<Notify>),
    /// An error with this status.
    Refused(u16, &'static str),
}

/// A running sidecar with one backup.
pub(crate) struct Sidecar {
    pub(crate) url: String,
    /// The client's certificates.
    pub(crate) tls: TempDir,
    fake: FakeSidecar,
    served: Arc<Served>,
}

impl Sidecar {
    /// `answers` are for the first requests for data; later ones get all data.
    pub(crate) async fn start(backup: &Stored, answers: impl IntoIterator<Item = Answer>) -> Self {
        let served = Arc::new(Served {
            id: backup.id(),
            manifest: std::fs::read(backup.manifest_file()).unwrap(),
            data: std::fs::read(backup.data()).unwrap().into(),
            log: backup.folder.path().join(archive().folder().unwrap().as_str()).join("log"),
            answers: Mutex::new(answers.into_iter().collect()),
            refusals: Mutex::default(),
            written: Mutex::new("Sun, 22 Nov 2026 16:49:06 GMT".to_owned()),
            reservations: AtomicU64::default(),
        });
        let shared = Arc::clone(&served);
        let routes = Router::new().fallback(move |request: Request| async move {
            ([(header::CONNECTION, "close")], shared.respond(&request))
        });
        let (acceptor, tls) = certificates();
        let fake = FakeSidecar::start(acceptor, routes).await;
        Self { url: format!("https://localhost:{}", fake.address.port()), tls, fake, served }
    }

    /// Makes the next `times` requests fail. Requests for data are not affected.
    pub(crate) fn fail_next(&self, times: u32) {
        *self.served.refusals.lock().unwrap() = times;
    }

    /// Sets the time at which the data was last written.
    pub(crate) fn write_at(&self, time: &str) {
        time.clone_into(&mut self.served.written.lock().unwrap());
    }

    /// The paths of all requests, with `@` and the first byte if they have a range.
    pub(crate) fn asked(&self) -> Vec<String> {
        let describe = |request: &Request<Vec<u8>>| match first_byte(request) {
            Some(from) => format!("{}@{from}", request.uri()),
            None => request.uri().to_string(),
        };
        self.fake.requests().iter().map(describe).collect()
    }
}

struct Served {
    id: String,
    manifest: Vec<u8>,
    data: Bytes,
    /// The folder of the change log.
    log: PathBuf,
    answers: Mutex<VecDeque<Answer>>,
    refusals: Mutex<u32>,
    written: Mutex<String>,
    reservations: AtomicU64,
}

impl Served {
    fn respond(&self, request: &Request) -> Response {
        let uri = request.uri().to_string();
        let path = uri.trim_end_matches("?uid=0e1f-77");
        let backup = format!("/v1/backups/{}/", self.id);
        let what = path.strip_prefix(&backup);
        if what != Some("data") && self.ails() {
            return error(503, "the plums are not ripe");
        }
        match what {
            _ if path == "/v1/backups?limit=4000" => {
                r#"{"backups": [], "next": "1-7f"}"#.into_response()
            }
            _ if path == "/v1/backups?limit=4000&page=1-7f" => self.list().into_response(),
            _ if path == "/v1/backups?limit=4000&all=true" => {
                let mut list: Value = serde_json::from_slice(&self.list()).unwrap();
                list["backups"][0]["clusterUid"] = "next".into();
                list["backups"][0]["damaged"].take();
                list.to_string().into_response()
            }
            _ if path == "/v1/log" => runs(&self.log).into_response(),
            _ if path.starts_with("/v1/log/") => {
                let piece = self.log.join(path.trim_start_matches("/v1/log/"));
                std::fs::read(piece).unwrap().into_response()
            }
            Some(what) if what.starts_with("raised?by=") && request.method() == Method::PUT => {
                let jumps = self.reservations.fetch_add(1, Ordering::Relaxed) + 1;
                (jumps * 1_000_000_000 + 1).to_string().into_response()
            }
            Some("manifest") => self.manifest.clone().into_response(),
            Some("data") if request.method() == Method::HEAD => {
                [(header::LAST_MODIFIED, self.written.lock().unwrap().clone())].into_response()
            }
            Some("data") => self.data(first_byte(request).unwrap_or_default()),
            _ => error(404, "there is no such plum"),
        }
    }

    fn ails(&self) -> bool {
        let mut left = self.refusals.lock().unwrap();
        let ails = *left > 0;
        *left = left.saturating_sub(1);
        ails
    }

    /// The backup, and a newer one that is damaged.
    fn list(&self) -> Vec<u8> {
        let time = "2026-11-22T16:49:06Z";
        let backup = |id: &str, damaged: Option<&str>| {
            json!({
                "id": id, "damaged": damaged, "clusterUid": "0e1f-77", "reason": "on-demand", "etcdVersion": "3.6.16",
                "revision": 1, "compactRevision": 0, "rawSize": 1, "storedSize": 1, "manifestDigest": "",
                "startTime": time, "finishTime": time, "location": "s3://x", "etcdClusterId": "7",
            })
        };
        let newer = backup(DAMAGED_ID, Some("it has worms"));
        json!({ "backups": [newer, backup(&self.id, None)] }).to_string().into_bytes()
    }

    fn data(&self, from: usize) -> Response {
        let answer = self.answers.lock().unwrap().pop_front();
        let (size, mut rest) = (self.data.len(), self.data.slice(from..));
        let headers = [
            (header::CONTENT_LENGTH, rest.len().to_string()),
            (header::CONTENT_RANGE, format!("bytes {from}-{}/{size}", size - 1)),
        ];
        let body = match answer {
            None => Body::from(rest),
            Some(Answer::Refused(status, message)) => return error(status, message),
            Some(Answer::Broken(after)) => {
                in_two_parts(rest.split_to(after), async { Err(io::Error::other("broken")) })
            }
            Some(Answer::Waiting(after, waits, go_on)) => {
                in_two_parts(rest.split_to(after), async move {
                    waits.notify_one();
                    go_on.notified().await;
                    Ok(rest)
                })
            }
        };
        (StatusCode::PARTIAL_CONTENT, headers, body).into_response()
    }
}

/// A body whose second part is awaited only after the first was sent.
fn in_two_parts(
    first: Bytes,
    second: impl Future<Output = io::Result<Bytes>> + Send + 'static,
) -> Body {
    Body::from_stream(stream::iter([Ok(first)]).chain(stream::once(second)))
}

/// All runs with their pieces.
fn runs(log: &Path) -> Vec<u8> {
    let names = |folder: &Path| {
        let entries = std::fs::read_dir(folder).into_iter().flatten();
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect::<Vec<_>>()
    };
    let run = |run: &String| {
        let info = std::fs::read(log.join(run).join("run.json")).unwrap();
        let pieces = names(&log.join(run)).into_iter().filter(|name| name != "run.json");
        let pieces: Vec<_> = pieces.map(|name| json!({ "name": name, "size": 1 })).collect();
        json!({ "run": run, "info": serde_json::from_slice::<Value>(&info).unwrap(), "pieces": pieces })
    };
    json!({ "runs": names(log).iter().map(run).collect::<Vec<_>>() }).to_string().into_bytes()
}

/// The start of the request's range.
fn first_byte<B>(request: &Request<B>) -> Option<usize> {
    let range = request.headers().get(header::RANGE)?.to_str().ok()?;
    range.strip_prefix("bytes=")?.strip_suffix('-')?.parse().ok()
}

fn error(status: u16, message: &str) -> Response {
    let body = json!({ "reason": "NotFound", "message": message });
    (StatusCode::from_u16(status).unwrap(), body.to_string()).into_response()
}

/// The server's TLS and a folder with the client's certificate, both from a new CA.
fn certificates() -> (TlsAcceptor, TempDir) {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let issue = || {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        (params.signed_by(&key, &ca).unwrap().pem(), key.serialize_pem())
    };

    let folder = tempfile::tempdir().unwrap();
    let (certificate, key) = issue();
    for (name, pem) in [("ca.crt", ca.pem()), ("tls.crt", certificate), ("tls.key", key)] {
        std::fs::write(folder.path().join(name), pem).unwrap();
    }
    let (certificate, key) = issue();
    (mutual_tls(&ca.pem(), &certificate, &key), folder)
}
