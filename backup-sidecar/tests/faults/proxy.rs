//! A proxy between the program and the S3 server, with faults that a test chooses.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use testbed::{s3::Server, within};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, Take},
    net::{TcpSocket, TcpStream},
};
use tokio_util::sync::CancellationToken;

/// What the proxy does with a request.
#[derive(Clone, Copy, Debug)]
pub enum Deed {
    /// Passes on the request and the response.
    Pass,
    /// Answers with this status and S3 error code. The server does not get the request.
    Refuse(u16, &'static str),
    /// Answers with a success. The server does not get the request.
    Lie,
    /// Passes on half of the request's body, then closes both connections.
    CutRequest,
    /// Passes on half of the response's body, rounded up, then closes both connections.
    CutAnswer,
    /// Drops the response's body. Drops the whole response if it has no body.
    DropAnswer,
    /// Changes one bit of the response's body.
    FlipAnswer,
    /// Makes the response's `Content-Length` one byte smaller than the object.
    Shorten,
    /// Passes on the bodies of the request and the response at this number of bytes a second.
    Slow(u64),
    /// Like [`Self::Slow`], but all requests share the rate. So a transfer takes at least its size divided by the rate.
    SlowLine(u64),
    /// Passes on half of the request's body, and the rest after [`Proxy::release`].
    Hold,
}

/// The proxy runs as long as the test's runtime. Each connection carries one request.
pub struct Proxy {
    address: SocketAddr,
    shared: Arc<Shared>,
}

/// The state of all connections.
#[derive(Default)]
struct Shared {
    heads: Mutex<Vec<String>>,
    /// Locked while a piece occupies the slow line.
    line: tokio::sync::Mutex<()>,
    holding: CancellationToken,
    released: CancellationToken,
}

type Say = dyn Fn(&str) -> Deed + Send + Sync;

impl Proxy {
    /// `say` is given the head of each request in lower case.
    pub fn start(server: &Server, say: impl Fn(&str) -> Deed + Send + Sync + 'static) -> Self {
        let upstream = server.endpoint().trim_start_matches("http://").parse().unwrap();
        let socket = TcpSocket::new_v4().unwrap();
        // The buffer is small, because bytes in the kernel's buffer look sent but are not yet on their way to the
        // server.
        socket.set_recv_buffer_size(16 << 10).unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let listener = socket.listen(64).unwrap();
        let address = listener.local_addr().unwrap();
        let (shared, say): (Arc<Shared>, Arc<Say>) = (Arc::default(), Arc::new(say));
        let state = shared.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (state, say) = (state.clone(), say.clone());
                tokio::spawn(async move { serve(stream, upstream, &state, &*say).await });
            }
        });
        Self { address, shared }
    }

    /// The URL of a store in this bucket, for `--store`.
    pub fn url(&self, bucket: &str) -> String {
        format!("s3://{bucket}/backups?endpoint=http://{}", self.address)
    }

    /// Whether the proxy has received a request for which `is_meant` is true.
    pub fn has_seen(&self, is_meant: impl Fn(&str) -> bool) -> bool {
        self.shared.heads.lock().unwrap().iter().any(|head| is_meant(head))
    }

    /// Waits until a request is held by [`Deed::Hold`].
    pub async fn holds(&self) {
        within("a request is held", self.shared.holding.cancelled()).await;
    }

    /// Lets the held requests and all later ones pass.
    pub fn release(&self) {
        self.shared.released.cancel();
    }
}

/// Whether the request uploads a part of a multipart upload.
pub fn is_part(head: &str) -> bool {
    head.starts_with("put") && head.contains("partnumber=")
}

/// Whether the request has this method and is for an object whose name begins with `object`.
pub fn is(head: &str, method: &str, object: &str) -> bool {
    let path = head.split(' ').nth(1).unwrap_or_default();
    head.starts_with(method) && path.contains(&format!("/{object}"))
}

async fn serve(
    mut client: TcpStream,
    upstream: SocketAddr,
    shared: &Shared,
    say: &Say,
) -> std::io::Result<()> {
    let (head, begun) = head_of(&mut client).await?;
    let lower = head.to_lowercase();
    shared.heads.lock().unwrap().push(lower.clone());
    let deed = say(&lower);
    let body = length(&lower).unwrap_or_default();
    match deed {
        Deed::Refuse(status, code) => {
            let text =
                format!("<Error><Code>{code}</Code><Message>said by a test</Message></Error>");
            answer(client, &begun, body, status, &text).await
        }
        Deed::Lie => answer(client, &begun, body, 200, "").await,
        _ => {
            let mut server = TcpStream::connect(upstream).await?;
            // This header makes the server close the connection at the end of the response.
            let head = format!("{head}\r\nConnection: close\r\n\r\n");
            server.write_all(head.as_bytes()).await?;
            let most = if matches!(deed, Deed::CutRequest) { body / 2 } else { body };
            let mut request = begun.as_slice().chain(&mut client).take(most);
            if matches!(deed, Deed::Hold) {
                tokio::io::copy(&mut (&mut request).take(body / 2), &mut server).await?;
                shared.holding.cancel();
                shared.released.cancelled().await;
            }
            hand_on(request, &mut server, deed, shared).await?;
            if most < body {
                return Ok(());
            }
            hand_back(&mut server, &mut client, &lower, deed, shared).await
        }
    }
}

async fn hand_back(
    server: &mut TcpStream,
    client: &mut TcpStream,
    request: &str,
    deed: Deed,
    shared: &Shared,
) -> std::io::Result<()> {
    let (mut head, begun) = head_of(server).await?;
    let body = length(&head.to_lowercase());
    if let (Deed::Shorten, Some(body)) = (deed, body) {
        let line = |length: u64| format!("Content-Length: {length}\r\n");
        head = format!("{head}\r\n").replace(&line(body), &line(body.saturating_sub(1)));
        head.truncate(head.trim_end().len());
    }
    if matches!((deed, body), (Deed::DropAnswer, None | Some(0))) {
        return Ok(());
    }
    client.write_all(format!("{head}\r\n\r\n").as_bytes()).await?;
    let body = if request.starts_with("head") { 0 } else { body.unwrap_or(u64::MAX) };
    let most = match deed {
        Deed::CutAnswer => body.div_ceil(2),
        Deed::DropAnswer => 0,
        _ => body,
    };
    hand_on(begun.as_slice().chain(server).take(most), client, deed, shared).await?;
    client.shutdown().await
}

/// Reads an HTTP head. Returns the head without its empty line, and the bytes that were read after the head.
async fn head_of(stream: &mut TcpStream) -> std::io::Result<(String, Vec<u8>)> {
    let mut bytes = Vec::new();
    loop {
        if let Some(end) = bytes.windows(4).position(|window| window == b"\r\n\r\n") {
            let head = String::from_utf8_lossy(&bytes[..end]).into_owned();
            return Ok((head, bytes.split_off(end + 4)));
        }
        if stream.read_buf(&mut bytes).await? == 0 {
            return Err(std::io::ErrorKind::UnexpectedEof.into());
        }
    }
}

fn length(head: &str) -> Option<u64> {
    head.lines()
        .find_map(|line| line.strip_prefix("content-length: "))
        .map(|length| length.parse().unwrap())
}

/// Forwards a body.
async fn hand_on(
    mut from: Take<impl AsyncRead + Unpin>,
    to: &mut (impl AsyncWrite + Unpin),
    deed: Deed,
    shared: &Shared,
) -> std::io::Result<()> {
    let pace = if let Deed::Slow(pace) | Deed::SlowLine(pace) = deed { Some(pace) } else { None };
    let size = pace.map_or(64 << 10, |pace| (pace / 16).clamp(256, 64 << 10));
    let mut piece = vec![0; usize::try_from(size).unwrap()];
    loop {
        let count = from.read(&mut piece).await?;
        if count == 0 {
            return Ok(());
        }
        if let Some(pace) = pace {
            let _line = if matches!(deed, Deed::SlowLine(_)) {
                Some(shared.line.lock().await)
            } else {
                None
            };
            let micros = 1_000_000 * u64::try_from(count).unwrap() / pace;
            tokio::time::sleep(Duration::from_micros(micros)).await;
        }
        if matches!(deed, Deed::FlipAnswer) && from.limit() == 0 {
            piece[count - 1] ^= 1;
        }
        to.write_all(&piece[..count]).await?;
    }
}

/// Reads the rest of the request and answers it.
async fn answer(
    mut client: TcpStream,
    begun: &[u8],
    body: u64,
    status: u16,
    text: &str,
) -> std::io::Result<()> {
    tokio::io::copy(&mut begun.chain(&mut client).take(body), &mut tokio::io::sink()).await?;
    let headers = "Connection: close\r\nETag: \"00\"\r\nContent-Type: application/xml";
    // With this header, the SDK retries after a millisecond.
    let pause = if status == 500 { "x-amz-retry-after: 1\r\n" } else { "" };
    let length = text.len();
    let said = format!(
        "HTTP/1.1 {status} Said\r\n{pause}{headers}\r\nContent-Length: {length}\r\n\r\n{text}"
    );
    client.write_all(said.as_bytes()).await?;
    client.shutdown().await
}
