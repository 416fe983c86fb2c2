//! A fake backup sidecar: it serves a test's routes with mutual TLS, and records the requests.
//!
//! It writes HTTP/1.1 itself, because hyper discards buffered bytes when a body fails. Here an error in a body breaks
//! the connection after exactly the bytes before it. A streamed body must come with a `Content-Length`.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex},
};

use axum::{
    Router,
    body::{Body, HttpBody},
    http::{Request, StatusCode, header::CONTENT_LENGTH},
    response::Response,
};
use futures::StreamExt;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
    task::JoinHandle,
};
use tokio_rustls::{
    Accept, TlsAcceptor,
    rustls::{
        RootCertStore, ServerConfig,
        crypto::aws_lc_rs,
        pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
        server::WebPkiClientVerifier,
    },
    server::TlsStream,
};
use tower::ServiceExt;

type Connection = BufReader<TlsStream<TcpStream>>;
type Requests = Arc<Mutex<Vec<Request<Vec<u8>>>>>;

/// Accepts connections until it is dropped.
pub struct FakeSidecar {
    pub address: SocketAddr,
    requests: Requests,
    accepting: JoinHandle<()>,
}

impl FakeSidecar {
    /// Listens on a free port of 127.0.0.1.
    pub async fn start(tls: TlsAcceptor, routes: Router) -> Self {
        Self::start_at(([127, 0, 0, 1], 0).into(), tls, routes).await
    }

    pub async fn start_at(address: SocketAddr, tls: TlsAcceptor, routes: Router) -> Self {
        let listener = TcpListener::bind(address).await.unwrap();
        let address = listener.local_addr().unwrap();
        let requests = Requests::default();
        let recorded = Arc::clone(&requests);
        let accepting = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(tls.accept(stream), routes.clone(), Arc::clone(&recorded)));
            }
        });
        Self { address, requests, accepting }
    }

    /// All requests so far, oldest first.
    pub fn requests(&self) -> Vec<Request<Vec<u8>>> {
        self.requests.lock().unwrap().clone()
    }
}

impl Drop for FakeSidecar {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

/// Presents `certificate`, and accepts only clients that a `trusted` CA has signed. All arguments are PEM.
pub fn mutual_tls(trusted: &str, certificate: &str, key: &str) -> TlsAcceptor {
    let mut roots = RootCertStore::empty();
    for root in certificates(trusted) {
        roots.add(root).unwrap();
    }
    let provider = Arc::new(aws_lc_rs::default_provider());
    let clients = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone());
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap();
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(clients.build().unwrap())
        .with_single_cert(certificates(certificate), key)
        .unwrap();
    TlsAcceptor::from(Arc::new(config))
}

fn certificates(pem: &str) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).map(Result::unwrap).collect()
}

/// Serves one connection until the client disconnects, or the handshake or a body fails.
async fn serve(handshake: Accept<TcpStream>, routes: Router, requests: Requests) -> Option<()> {
    handshake.get_ref()?.set_nodelay(true).ok()?;
    let mut connection = BufReader::new(handshake.await.ok()?);
    loop {
        let request = read_request(&mut connection).await?;
        requests.lock().unwrap().push(request.clone());
        let Ok(response) = routes.clone().oneshot(request.map(Body::from)).await;
        write_response(&mut connection, response).await?;
    }
}

async fn read_request(connection: &mut Connection) -> Option<Request<Vec<u8>>> {
    let first_line = read_line(connection).await?;
    let mut words = first_line.split(' ');
    let mut request = Request::builder().method(words.next()?).uri(words.next()?);
    let mut body = Vec::new();
    while let Some((name, value)) = read_line(connection).await?.split_once(": ") {
        if CONTENT_LENGTH == name {
            body.resize(value.parse().unwrap(), 0);
        }
        request = request.header(name, value);
    }
    connection.read_exact(&mut body).await.ok()?;
    Some(request.body(body).unwrap())
}

async fn read_line(connection: &mut Connection) -> Option<String> {
    connection.lines().next_line().await.ok()?
}

async fn write_response(connection: &mut Connection, response: Response) -> Option<()> {
    let (mut head, mut body) = response.into_parts();
    if head.status == StatusCode::NO_CONTENT {
        body = Body::empty();
    }
    if let Some(length) = body.size_hint().exact() {
        head.headers.entry(CONTENT_LENGTH).or_insert(length.into());
    }
    let mut lines = vec![format!("HTTP/1.1 {}", head.status)];
    for (name, value) in &head.headers {
        lines.push(format!("{name}: {}", value.to_str().unwrap()));
    }
    let text = lines.join("\r\n") + "\r\n\r\n";
    send(connection, text.as_bytes()).await?;

    let mut chunks = body.into_data_stream();
    while let Some(chunk) = chunks.next().await {
        send(connection, &chunk.ok()?).await?;
    }
    Some(())
}

async fn send(connection: &mut Connection, bytes: &[u8]) -> Option<()> {
    connection.write_all(bytes).await.ok()?;
    connection.flush().await.ok()
}
