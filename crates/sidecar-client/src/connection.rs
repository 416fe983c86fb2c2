//! Sends requests and reads their answers.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use api::sidecar_protocol::ApiError;
use bytes::Bytes;
use futures::{StreamExt, stream, stream::BoxStream};
use reqwest::header::{CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, LAST_MODIFIED, RANGE};
use reqwest::{ClientBuilder, Method, RequestBuilder, Response, StatusCode, redirect};
use rustls::ClientConfig;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::error::SidecarError;

pub(crate) const CONNECT: Duration = Duration::from_secs(5);
/// Many times the size of one page of a list.
pub(crate) const LARGEST: usize = 32 << 20;
/// For the headers of a stored object, which the sidecar must first ask its store for.
const HEADERS: Duration = Duration::from_secs(30);
/// For the next bytes of a stored object.
const IDLE: Duration = Duration::from_mins(1);

/// The client of one sidecar.
#[derive(Clone, Debug)]
pub struct SidecarClient {
    http: reqwest::Client,
    url: String,
    /// Where to connect instead of resolving the URL's host.
    pub(crate) address: Option<SocketAddr>,
    pub(crate) tls: Arc<ClientConfig>,
    /// Query parameters of every call.
    parameters: Vec<String>,
}

/// A stored object whose bytes are still to be read.
#[derive(Debug)]
pub struct Body(Response);

impl SidecarClient {
    /// For the sidecar at `https://HOST:PORT`. Makes no call yet.
    pub fn new(url: &str, tls: ClientConfig) -> Result<Self, SidecarError> {
        Self::build(reqwest::Client::builder(), url.trim_end_matches('/').to_owned(), tls)
    }

    /// For the sidecar at this address, whose certificate must be for `host`. Each call has its own connection,
    /// because an idle one may lead to a pod that is gone.
    pub fn at(address: SocketAddr, host: &str, tls: ClientConfig) -> Result<Self, SidecarError> {
        let builder = reqwest::Client::builder().resolve(host, address).pool_max_idle_per_host(0);
        let client = Self::build(builder, format!("https://{host}:{}", address.port()), tls)?;
        Ok(Self { address: Some(address), ..client })
    }

    fn build(builder: ClientBuilder, url: String, tls: ClientConfig) -> Result<Self, SidecarError> {
        let http = builder
            .tls_backend_preconfigured(tls.clone())
            .connect_timeout(CONNECT)
            .https_only(true)
            .http1_only()
            .redirect(redirect::Policy::none())
            .no_proxy()
            .build()
            .map_err(|error| SidecarError::Certificate(error.to_string()))?;
        Ok(Self { http, url, address: None, tls: Arc::new(tls), parameters: Vec::new() })
    }

    /// A client whose calls concern only one of the sidecar's two stores, see [`api::init_protocol::drill::FIRST`].
    #[must_use]
    pub fn in_store(mut self, store: &str) -> Self {
        self.parameters.push(format!("store={store}"));
        self
    }

    /// A client whose reads do not keep backups from being pruned.
    #[must_use]
    pub fn without_pins(mut self) -> Self {
        self.parameters.push("pin=false".to_owned());
        self
    }

    fn request_to(&self, method: Method, path: &str) -> RequestBuilder {
        let mut url = format!("{}{path}", self.url);
        for parameter in &self.parameters {
            url.push(if url.contains('?') { '&' } else { '?' });
            url.push_str(parameter);
        }
        self.http.request(method, url)
    }

    /// The sidecar's URL, without a path.
    pub fn url(&self) -> &str {
        &self.url
    }

    pub(crate) async fn read<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<Vec<u8>>,
        limit: Duration,
    ) -> Result<T, SidecarError> {
        let answer = self.call(method, path, body, limit).await?;
        serde_json::from_slice(&answer).map_err(|error| SidecarError::Unreadable(error.to_string()))
    }

    pub(crate) async fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<Vec<u8>>,
        limit: Duration,
    ) -> Result<Vec<u8>, SidecarError> {
        let request = self.request_to(method, path);
        let request = match body {
            Some(body) => request.header(CONTENT_TYPE, "application/json").body(body),
            None => request,
        };
        within(limit, async { whole(send(request, path).await?).await }).await
    }

    pub(crate) async fn open(
        &self,
        method: Method,
        path: &str,
        from: Option<u64>,
    ) -> Result<Body, SidecarError> {
        let mut request = self.request_to(method, path);
        if let Some(from) = from {
            request = request.header(RANGE, format!("bytes={from}-"));
        }
        within(HEADERS, send(request, path)).await.map(Body)
    }
}

impl Body {
    /// The offset of the first byte, and the size of the whole object. `None` if the answer does not say.
    pub fn extent(&self) -> Option<(u64, u64)> {
        let header = |name| self.0.headers().get(name)?.to_str().ok();
        if self.0.status() != StatusCode::PARTIAL_CONTENT {
            return Some((0, header(CONTENT_LENGTH)?.parse().ok()?));
        }
        let (range, size) = header(CONTENT_RANGE)?.strip_prefix("bytes ")?.split_once('/')?;
        Some((range.split_once('-')?.0.parse().ok()?, size.parse().ok()?))
    }

    /// When the object was written, as an HTTP date.
    pub fn last_modified(&self) -> Option<&str> {
        self.0.headers().get(LAST_MODIFIED)?.to_str().ok()
    }

    /// The bytes, with an idle timeout.
    pub fn into_stream(self) -> BoxStream<'static, Result<Bytes, SidecarError>> {
        let next = |mut answer: Response| async {
            let chunk = async { answer.chunk().await.map_err(|error| unreachable(&error)) };
            Ok(within(IDLE, chunk).await?.map(|bytes| (bytes, answer)))
        };
        stream::try_unfold(self.0, next).boxed()
    }
}

pub(crate) async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, SidecarError>>,
) -> Result<T, SidecarError> {
    timeout(limit, call).await.map_err(|_| SidecarError::Timeout(limit))?
}

/// Fails unless the status is 2xx.
async fn send(request: RequestBuilder, path: &str) -> Result<Response, SidecarError> {
    let answer = request.send().await.map_err(|error| unreachable(&error))?;
    let status = answer.status();
    if status.is_success() {
        return Ok(answer);
    }
    Err(refusal(status, &whole(answer).await?, path))
}

pub(crate) fn refusal(status: StatusCode, body: &[u8], path: &str) -> SidecarError {
    let (reason, message) = match serde_json::from_slice::<ApiError>(body) {
        Ok(error) => (error.reason, error.message),
        Err(_) => ("Refused".into(), format!("the sidecar responded to {path} with {status}")),
    };
    SidecarError::Refused { status, reason, message }
}

pub(crate) fn no_connection() -> SidecarError {
    SidecarError::Unreachable(format!("no connection within {CONNECT:?}"))
}

fn unreachable(error: &reqwest::Error) -> SidecarError {
    if error.is_connect() && error.is_timeout() {
        return no_connection();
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
