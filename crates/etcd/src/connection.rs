//! Opens the connection to a member.

use std::{error::Error as StdError, io, time::Duration};

use hyper_util::{client::legacy::connect::HttpConnector, rt::TokioIo};
use rustls::pki_types::ServerName;
use tokio::{net::TcpStream, time::timeout};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tonic::transport::{Channel, Uri};
use tower::{ServiceExt, service_fn};

use crate::{
    endpoint::{Endpoint, Timeouts},
    error::{Error, unreachable},
    tls::Tls,
};

/// How long sent bytes may stay unacknowledged before the kernel closes the connection. Without this limit all calls
/// would use the dead connection to a deleted pod for a quarter of an hour. The limit does not detect a stopped
/// process, because its kernel still acknowledges the bytes.
#[cfg(target_os = "linux")]
const UNACKNOWLEDGED: Duration = Duration::from_secs(5);

/// The HTTP/2 flow-control window: how many bytes a member sends before they are read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Window {
    /// 2 MiB, for the highest speed on any network.
    #[default]
    Large,
    /// 128 KiB, for a snapshot with a rate limit: the member then works steadily and not in bursts. Enough for 100
    /// MB/s with a round trip of one millisecond.
    Small,
}

impl Window {
    /// `None` means the default of hyper.
    fn bytes(self) -> Option<u32> {
        (self == Self::Small).then_some(128 << 10)
    }
}

/// Opens the connection within `timeouts.connect`. After an interruption it reconnects automatically.
pub(crate) async fn open(
    endpoint: &Endpoint,
    tls: Option<&Tls>,
    window: Window,
    timeouts: &Timeouts,
) -> Result<Channel, Error> {
    let limit = timeouts.connect;
    let (target, secure) = target(endpoint, tls)?;
    let target = target.connect_timeout(limit).initial_stream_window_size(window.bytes());
    let connected = if let Some(secure) = secure {
        let dial = service_fn(move |_: Uri| Box::pin(secure.clone().connect(limit)));
        timeout(limit, Box::pin(target.connect_with_connector(dial))).await
    } else {
        timeout(limit, Box::pin(target.connect_with_connector(connector(limit)))).await
    };
    match connected {
        Ok(Ok(channel)) => Ok(channel),
        Ok(Err(error)) if is_timeout(&error) => Err(too_slow(endpoint, timeouts)),
        Ok(Err(error)) => Err(unreachable(&endpoint.url, &error)),
        Err(_) => Err(too_slow(endpoint, timeouts)),
    }
}

/// Opens TLS connections to one member. The TLS of tonic refuses client certificates of X.509 version 1.
#[derive(Clone)]
struct Secure {
    uri: Uri,
    /// The member's certificate must be for this name.
    name: ServerName<'static>,
    tls: TlsConnector,
}

impl Secure {
    async fn connect(self, limit: Duration) -> io::Result<TokioIo<TlsStream<TcpStream>>> {
        let tcp = connector(limit).oneshot(self.uri).await.map_err(io::Error::other)?;
        let stream = self.tls.connect(self.name, tcp.into_inner()).await?;
        if stream.get_ref().1.alpn_protocol().is_none() {
            return Err(io::Error::other("HTTP/2 was not negotiated"));
        }
        Ok(TokioIo::new(stream))
    }
}

/// Checks the URL: http without certificates, https with them. Uses the server name if there is one.
fn target(
    endpoint: &Endpoint,
    tls: Option<&Tls>,
) -> Result<(tonic::transport::Endpoint, Option<Secure>), Error> {
    let bad = |detail: String| Error::BadEndpoint { endpoint: endpoint.url.clone(), detail };
    let uri: Uri = endpoint.url.parse().map_err(|e| bad(format!("{e}")))?;
    let scheme = match (uri.scheme_str(), tls) {
        _ if uri.host().is_none() => return Err(bad("it has no host".into())),
        (Some("http"), None) => "http",
        (Some("https"), Some(_)) => "https",
        (Some("http"), Some(_)) => {
            return Err(bad("it must be https, because certificates are set".into()));
        }
        (Some("https"), None) => return Err(bad("https needs certificates".into())),
        _ => return Err(bad("it is not a plain HTTP URL".into())),
    };
    let origin: Uri = match &endpoint.server_name {
        Some(name) => {
            format!("{scheme}://{name}").parse().map_err(|e| bad(format!("{name}: {e}")))?
        }
        None => uri.clone(),
    };
    let Some(tls) = tls else {
        return Ok((tonic::transport::Endpoint::from(uri).origin(origin), None));
    };
    let host = origin.host().unwrap_or_default().trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned()).map_err(|e| bad(format!("{host}: {e}")))?;
    // For an https URL tonic would add its own TLS. This one is never dialled, and requests name the origin.
    let target = tonic::transport::Endpoint::from(Uri::from_static("http://unused.invalid"));
    Ok((target.origin(origin), Some(Secure { uri, name, tls: TlsConnector::from(tls.config()) })))
}

/// Removes the port, because certificates are for hosts.
pub(crate) fn without_port(name: &str) -> &str {
    match name.rsplit_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() => host,
        _ => name,
    }
}

fn connector(limit: Duration) -> HttpConnector {
    let mut http = HttpConnector::new();
    // This connector only opens TCP connections, also for https URLs.
    http.enforce_http(false);
    http.set_connect_timeout(Some(limit));
    http.set_nodelay(true);
    // macOS and Windows do not have this socket option.
    #[cfg(target_os = "linux")]
    http.set_tcp_user_timeout(Some(UNACKNOWLEDGED));
    http
}

fn too_slow(endpoint: &Endpoint, timeouts: &Timeouts) -> Error {
    Error::Timeout(format!(
        "the connection to {} timed out after {:?}",
        endpoint.url, timeouts.connect
    ))
}

fn is_timeout(error: &(dyn StdError + 'static)) -> bool {
    let mut cause = Some(error);
    while let Some(error) = cause {
        if let Some(io) = error.downcast_ref::<io::Error>()
            && io.kind() == io::ErrorKind::TimedOut
        {
            return true;
        }
        cause = error.source();
    }
    false
}
