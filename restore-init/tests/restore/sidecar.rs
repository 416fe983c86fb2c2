//! A server with the API of the backup sidecar, and with faults.

use std::{
    collections::VecDeque,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::{
    RootCertStore, ServerConfig,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    server::WebPkiClientVerifier,
};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
    sync::Notify,
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};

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

/// A running sidecar with one backup. It ends with the test's runtime.
pub(crate) struct Sidecar {
    pub(crate) url: String,
    /// The client's certificates.
    pub(crate) tls: TempDir,
    asked: Arc<Mutex<Vec<String>>>,
    served: Arc<Served>,
}

impl Sidecar {
    /// `answers` are for the first requests for data; later ones get all data.
    pub(crate) async fn start(backup: &Stored, answers: impl IntoIterator<Item = Answer>) -> Self {
        let (authority, listener) =
            (Authority::new(), TcpListener::bind("127.0.0.1:0").await.unwrap());
        let url = format!("https://localhost:{}", listener.local_addr().unwrap().port());
        let tls = authority.client();
        let acceptor = TlsAcceptor::from(Arc::new(authority.server()));
        let asked = Arc::default();
        let served = Arc::new(Served {
            id: backup.id(),
            manifest: std::fs::read(backup.manifest_file()).unwrap(),
            data: std::fs::read(backup.data()).unwrap(),
            log: backup.folder.path().join(archive().folder().unwrap().as_str()).join("log"),
            answers: Mutex::new(answers.into_iter().collect()),
            asked: Arc::clone(&asked),
            refusals: Mutex::default(),
            written: Mutex::new("Sun, 22 Nov 2026 16:49:06 GMT".to_owned()),
        });
        let shown = served.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (acceptor, served) = (acceptor.clone(), served.clone());
                tokio::spawn(async move { served.serve(acceptor, stream).await });
            }
        });
        Self { url, tls, asked, served: shown }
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
        self.asked.lock().unwrap().clone()
    }
}

struct Served {
    id: String,
    manifest: Vec<u8>,
    data: Vec<u8>,
    /// The folder of the change log.
    log: PathBuf,
    answers: Mutex<VecDeque<Answer>>,
    asked: Arc<Mutex<Vec<String>>>,
    refusals: Mutex<u32>,
    written: Mutex<String>,
}

impl Served {
    /// Answers one request for each connection. An error means that the client has disconnected or has no certificate.
    async fn serve(&self, acceptor: TlsAcceptor, stream: TcpStream) -> Option<()> {
        let mut stream = BufReader::new(acceptor.accept(stream).await.ok()?);
        let Head { bodiless, path, from } = head(&mut stream).await?;
        let at = from.map_or(String::new(), |from| format!("@{from}"));
        self.asked.lock().unwrap().push(format!("{path}{at}"));
        let path = path.trim_end_matches("?uid=0e1f-77");
        let stream = stream.get_mut();
        let backup = format!("/v1/backups/{}/", self.id);
        let what = path.strip_prefix(&backup);
        if what != Some("data") && self.ails() {
            return answer(stream, "503 No", &error("the plums are not ripe")).await;
        }
        match what {
            _ if path == "/v1/backups?limit=4000" => {
                answer(stream, "200 OK", br#"{"backups": [], "next": "1-7f"}"#).await
            }
            _ if path == "/v1/backups?limit=4000&page=1-7f" => {
                answer(stream, "200 OK", &self.list()).await
            }
            _ if path == "/v1/backups?limit=4000&all=true" => {
                let mut list: Value = serde_json::from_slice(&self.list()).unwrap();
                list["backups"][0]["clusterUid"] = "next".into();
                list["backups"][0]["damaged"].take();
                answer(stream, "200 OK", list.to_string().as_bytes()).await
            }
            _ if path == "/v1/log" => answer(stream, "200 OK", &runs(&self.log)).await,
            _ if path.starts_with("/v1/log/") => {
                let piece = self.log.join(path.strip_prefix("/v1/log/")?);
                answer(stream, "200 OK", &std::fs::read(piece).unwrap()).await
            }
            Some("manifest") => answer(stream, "200 OK", &self.manifest).await,
            Some("data") if bodiless => self.written(stream).await,
            Some("data") => self.data(stream, from.unwrap_or_default()).await,
            _ => answer(stream, "404 Not Found", &error("there is no such plum")).await,
        }
    }

    fn ails(&self) -> bool {
        let mut left = self.refusals.lock().unwrap();
        let ails = *left > 0;
        *left = left.saturating_sub(1);
        ails
    }

    async fn written(&self, stream: &mut TlsStream<TcpStream>) -> Option<()> {
        let written = self.written.lock().unwrap().clone();
        let head =
            format!("HTTP/1.1 200 OK\r\nconnection: close\r\nlast-modified: {written}\r\n\r\n");
        stream.write_all(head.as_bytes()).await.ok()?;
        stream.shutdown().await.ok()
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

    async fn data(&self, stream: &mut TlsStream<TcpStream>, from: usize) -> Option<()> {
        let next = self.answers.lock().unwrap().pop_front();
        if let Some(Answer::Refused(status, words)) = next {
            return answer(stream, &format!("{status} No"), &error(words)).await;
        }
        let (size, rest) = (self.data.len(), &self.data[from..]);
        let head = format!(
            "HTTP/1.1 206 Partial Content\r\nconnection: close\r\ncontent-length: {}\r\n\
             content-range: bytes {from}-{}/{size}\r\n\r\n",
            rest.len(),
            size - 1
        );
        stream.write_all(head.as_bytes()).await.ok()?;
        let rest = match next {
            Some(Answer::Broken(after)) => {
                stream.write_all(&rest[..after]).await.ok()?;
                return stream.flush().await.ok();
            }
            Some(Answer::Waiting(after, waits, go_on)) => {
                stream.write_all(&rest[..after]).await.ok()?;
                stream.flush().await.ok()?;
                waits.notify_one();
                go_on.notified().await;
                &rest[after..]
            }
            _ => rest,
        };
        stream.write_all(rest).await.ok()?;
        stream.shutdown().await.ok()
    }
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

/// A request.
#[derive(Default)]
struct Head {
    bodiless: bool,
    path: String,
    from: Option<usize>,
}

async fn head(stream: &mut BufReader<TlsStream<TcpStream>>) -> Option<Head> {
    let mut head = Head::default();
    loop {
        let mut line = String::new();
        stream.read_line(&mut line).await.ok()?;
        match line.trim_end().to_lowercase() {
            line if line.is_empty() => return Some(head),
            line => {
                if let Some(range) = line.strip_prefix("range: bytes=") {
                    head.from = range.strip_suffix('-')?.parse().ok();
                }
            }
        }
        head.bodiless |= line.starts_with("HEAD ");
        if let Some(rest) = line.strip_prefix("GET ").or_else(|| line.strip_prefix("HEAD ")) {
            head.path = rest.split(' ').next()?.to_owned();
        }
    }
}

async fn answer(stream: &mut TlsStream<TcpStream>, status: &str, body: &[u8]) -> Option<()> {
    let length = body.len();
    let head =
        format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n");
    stream.write_all(&[head.as_bytes(), body].concat()).await.ok()?;
    stream.shutdown().await.ok()
}

fn error(message: &str) -> Vec<u8> {
    json!({ "reason": "NotFound", "message": message }).to_string().into_bytes()
}

/// A certificate authority (CA) for one test.
struct Authority {
    issuer: Issuer<'static, KeyPair>,
    folder: TempDir,
}

impl Authority {
    fn new() -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let pem = params.self_signed(&key).unwrap().pem();
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("ca.crt"), pem).unwrap();
        Self { issuer: Issuer::new(params, key), folder }
    }

    fn sign(&self, folder: &Path) -> [PathBuf; 2] {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        let signed = params.signed_by(&key, &self.issuer).unwrap();
        let files = ["tls.crt", "tls.key"].map(|name| folder.join(name));
        std::fs::write(&files[0], signed.pem()).unwrap();
        std::fs::write(&files[1], key.serialize_pem()).unwrap();
        files
    }

    fn client(&self) -> TempDir {
        let folder = tempfile::tempdir().unwrap();
        self.sign(folder.path());
        std::fs::copy(self.folder.path().join("ca.crt"), folder.path().join("ca.crt")).unwrap();
        folder
    }

    fn server(&self) -> ServerConfig {
        let [own, key] = self.sign(self.folder.path());
        let mut roots = RootCertStore::empty();
        roots
            .add(CertificateDer::from_pem_file(self.folder.path().join("ca.crt")).unwrap())
            .unwrap();
        let provider = Arc::new(aws_lc_rs::default_provider());
        let clients = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone())
            .build()
            .unwrap();
        ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_client_cert_verifier(clients)
            .with_single_cert(
                vec![CertificateDer::from_pem_file(own).unwrap()],
                PrivateKeyDer::from_pem_file(key).unwrap(),
            )
            .unwrap()
    }
}
