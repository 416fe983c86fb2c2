//! An HTTP proxy that is the only way to a server. It connects to no other server, whatever a client asks for.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use base64::{Engine, prelude::BASE64_STANDARD};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

/// The proxy. It runs as long as the test's runtime.
pub struct ForwardProxy {
    /// Its URL, with the login that it requires.
    pub url: String,
    /// The server's URL for clients of the proxy. Nothing listens there.
    pub endpoint: String,
    refused: Arc<Mutex<Vec<String>>>,
    _reserved_port: TcpSocket,
}

impl ForwardProxy {
    /// Starts a proxy for the server with this URL, on another port of the same address.
    pub async fn before(endpoint: &str) -> Self {
        let (scheme, server) = endpoint.split_once("://").unwrap();
        let server: SocketAddr = server.parse().unwrap();
        let any_port = SocketAddr::new(server.ip(), 0);
        let reserved = if server.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() };
        let reserved = reserved.unwrap();
        reserved.bind(any_port).unwrap();
        let alias = reserved.local_addr().unwrap();
        let listener = TcpListener::bind(any_port).await.unwrap();
        let url = format!("http://etcd:plum%2Ffig@{}", listener.local_addr().unwrap());
        let refused: Arc<Mutex<Vec<String>>> = Arc::default();
        let shared = Arc::clone(&refused);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let refused = Arc::clone(&shared);
                tokio::spawn(async move { serve(client, alias, server, &refused).await });
            }
        });
        Self { url, endpoint: format!("{scheme}://{alias}"), refused, _reserved_port: reserved }
    }

    /// The first lines of the requests that were for another server, or lacked the login.
    pub fn refused(&self) -> Vec<String> {
        self.refused.lock().unwrap().clone()
    }
}

/// Checks only the first request, because our clients use a connection for one server.
async fn serve(
    mut client: TcpStream,
    alias: SocketAddr,
    server: SocketAddr,
    refused: &Mutex<Vec<String>>,
) -> Option<()> {
    let mut bytes = Vec::new();
    while !bytes.windows(4).any(|window| window == b"\r\n\r\n") {
        client.read_buf(&mut bytes).await.ok().filter(|count| *count > 0)?;
    }
    let head = String::from_utf8_lossy(&bytes).into_owned();
    let line = head.lines().next()?;
    let is_tunnel = line.starts_with(&format!("CONNECT {alias} "));
    let is_for_server = is_tunnel || line.contains(&format!(" http://{alias}/"));
    if !is_for_server || !head.contains(&BASE64_STANDARD.encode("etcd:plum/fig")) {
        refused.lock().unwrap().push(line.to_owned());
        return client.write_all(b"HTTP/1.1 403 No\r\nContent-Length: 0\r\n\r\n").await.ok();
    }
    let mut server = TcpStream::connect(server).await.ok()?;
    if is_tunnel {
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.ok()?;
    } else {
        // Servers must accept a whole URL in the first line (RFC 9112, section 3.2.2).
        server.write_all(&bytes).await.ok()?;
    }
    copy_bidirectional(&mut client, &mut server).await.ok().map(drop)
}
