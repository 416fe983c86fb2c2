//! The HTTP client below `object_store`, with our rules for proxies.

use async_trait::async_trait;
use object_store::{
    ClientConfigKey, ClientOptions,
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
        HttpService, ReqwestConnector,
    },
};

use crate::stores::proxy::Proxies;

/// The metadata services of Google and Azure require these headers, at whichever address they listen.
const METADATA_HEADERS: [&str; 2] = ["metadata-flavor", "metadata"];

pub(super) fn client(options: &ClientOptions) -> object_store::Result<HttpClient> {
    let usual = ReqwestConnector::default().connect(options)?;
    // `GOOGLE_PROXY_URL` and `AZURE_PROXY_URL` replace the usual variables.
    let has_own_proxy = options.get_config_value(&ClientConfigKey::ProxyUrl).is_some();
    let Some(proxies) = Proxies::from_env().filter(|_| !has_own_proxy) else { return Ok(usual) };
    // The options cannot turn proxies off, except by naming one that applies to no host.
    let direct = options.clone().with_proxy_url("http://unused.invalid");
    let direct = direct.with_proxy_excludes("*,0.0.0.0/0,::/0");
    let local = ReqwestConnector::default().connect(&direct)?;
    Ok(HttpClient::new(Routed { proxies, usual, local }))
}

#[derive(Debug)]
struct Routed {
    proxies: Proxies,
    /// Uses the proxies.
    usual: HttpClient,
    /// For metadata services. A proxy would ask those of its own machine.
    local: HttpClient,
}

#[async_trait]
impl HttpService for Routed {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if METADATA_HEADERS.into_iter().any(|name| request.headers().contains_key(name)) {
            return self.local.execute(request).await;
        }
        let proxy = self.proxies.for_url(request.uri());
        let answer = self.usual.execute(request).await;
        let Some(proxy) = proxy else { return answer };
        let answer = answer.map_err(|error| HttpError::new(error.kind(), proxy.failure(&error)))?;
        let status = answer.status().as_u16();
        let refusal = proxy.refusal(status, |name| answer.headers().get(name)?.to_str().ok());
        match refusal {
            Some(refusal) => Err(HttpError::new(HttpErrorKind::Request, refusal)),
            None => Ok(answer),
        }
    }
}
