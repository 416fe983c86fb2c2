//! The HTTP clients below the SDK, with our CA bundle and our rules for proxies.

use aws_sdk_s3::{
    config::{
        HttpClient, RuntimeComponents, SharedHttpClient,
        http::{HttpRequest, HttpResponse},
    },
    error::ConnectorError,
};
use aws_smithy_http_client::{
    Builder as HttpClientBuilder, ConnectorBuilder,
    proxy::ProxyConfig,
    tls::{Provider, TlsContext, TrustStore, rustls_provider::CryptoMode},
};
use aws_smithy_runtime_api::client::http::{
    HttpConnector, HttpConnectorFuture, SharedHttpConnector, http_client_fn,
};
use http::Uri;
use url::{Host, Url};

use crate::stores::{
    ca_bundle::CaBundle,
    proxy::{Proxies, Proxy},
};

/// `None` stands for the SDK's default client.
pub(super) struct Transport {
    pub(super) store: Option<SharedHttpClient>,
    pub(super) credentials: Option<SharedHttpClient>,
}

impl Transport {
    pub(super) fn new(ca_bundle: Option<&CaBundle>) -> Self {
        let direct = client(ca_bundle, ProxyConfig::disabled());
        let Some(proxies) = Proxies::from_env() else {
            let client = ca_bundle.is_some().then_some(direct);
            return Self { store: client.clone(), credentials: client };
        };
        let usual = client(ca_bundle, ProxyConfig::from_env());
        let routed = |local: Option<SharedHttpClient>| {
            let (proxies, usual) = (proxies.clone(), usual.clone());
            http_client_fn(move |settings, components| {
                SharedHttpConnector::new(Routed {
                    proxies: proxies.clone(),
                    usual: usual.http_connector(settings, components),
                    local: local.as_ref().map(|it| it.http_connector(settings, components)),
                })
            })
        };
        Self { store: Some(routed(None)), credentials: Some(routed(Some(direct))) }
    }
}

/// The default client of the SDK, but with this CA bundle and proxy.
fn client(ca_bundle: Option<&CaBundle>, proxy: ProxyConfig) -> SharedHttpClient {
    let store = ca_bundle.map_or_else(TrustStore::default, |ca_bundle| {
        let system = TrustStore::empty().with_native_roots(!ca_bundle.replaces_system);
        ca_bundle.iter().fold(system, TrustStore::with_pem_certificate)
    });
    HttpClientBuilder::new().build_with_connector_fn(move |settings, components| {
        let mut connector =
            ConnectorBuilder::default().tls_provider(Provider::Rustls(CryptoMode::AwsLc));
        if let Ok(context) = TlsContext::builder().with_trust_store(store.clone()).build() {
            connector.set_tls_context(context);
        }
        connector.set_connector_settings(settings.cloned());
        connector.set_sleep_impl(components.and_then(RuntimeComponents::sleep_impl));
        connector.set_proxy_config(Some(proxy.clone()));
        connector.build()
    })
}

#[derive(Debug)]
struct Routed {
    proxies: Proxies,
    /// Uses the proxies.
    usual: SharedHttpConnector,
    /// For local credential endpoints. A proxy would ask those of its own machine.
    local: Option<SharedHttpConnector>,
}

impl HttpConnector for Routed {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        if let Some(local) = self.local.as_ref().filter(|_| is_local(request.uri())) {
            return local.call(request);
        }
        let url = request.uri().parse::<Uri>().ok();
        let proxy = url.and_then(|url| self.proxies.for_url(&url));
        let answer = self.usual.call(request);
        match proxy {
            Some(proxy) => HttpConnectorFuture::new(async move { checked(&proxy, answer.await) }),
            None => answer,
        }
    }
}

/// Timeouts become I/O errors too, which the SDK retries alike, because only those are reported with their cause.
fn checked(
    proxy: &Proxy,
    answer: Result<HttpResponse, ConnectorError>,
) -> Result<HttpResponse, ConnectorError> {
    let error = match answer {
        Ok(answer) => {
            let status = answer.status().as_u16();
            let refusal = proxy.refusal(status, |name| answer.headers().get(name));
            let Some(refusal) = refusal else { return Ok(answer) };
            refusal
        }
        // The request's own body has failed.
        Err(error) if error.is_user() => return Err(error),
        Err(error) => proxy.failure(&*error.into_source()),
    };
    Err(ConnectorError::io(Box::new(error)))
}

/// Loopback and link-local addresses, and `fd00:ec2::/32`, where IMDS and EKS Pod Identity listen with IPv6.
fn is_local(url: &str) -> bool {
    let Ok(url) = Url::parse(url) else { return false };
    match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => address.is_loopback() || address.is_link_local(),
        Some(Host::Ipv6(address)) => {
            address.is_loopback()
                || address.is_unicast_link_local()
                || matches!(address.segments(), [0xfd00, 0xec2, ..])
        }
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::is_local;

    #[test]
    fn the_endpoints_of_imds_ecs_and_pod_identity_are_local_and_sts_is_not() {
        for (host, expected) in [
            ("169.254.169.254", true),
            ("169.254.170.2", true),
            ("169.254.170.23", true),
            ("[fd00:ec2::254]", true),
            ("[fd00:ec2::23]", true),
            ("127.0.0.2:8080", true),
            ("[::1]:8080", true),
            ("LocalHost:8080", true),
            ("sts.eu-west-1.amazonaws.com", false),
            ("localhost.example", false),
            ("10.0.0.1", false),
            ("[fd00:1::254]", false),
        ] {
            assert_eq!(is_local(&format!("http://{host}/keys")), expected, "{host}");
        }
    }
}
