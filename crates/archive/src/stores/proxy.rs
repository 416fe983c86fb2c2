//! Which requests go through the proxy in the usual variables, and which failures are that proxy's.
//!
//! The clients of all stores read those variables themselves, with the same [`Matcher`] as here.

use std::error::Error as StdError;
use std::sync::{Arc, Once};

use http::Uri;
use hyper_util::client::proxy::matcher::Matcher;

use crate::error::{Error, chain};

const VARIABLES: [&str; 6] =
    ["HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy", "ALL_PROXY", "all_proxy"];
/// The headers in which S3, Azure and Google identify a request.
const REQUEST_IDS: [&str; 3] = ["x-amz-request-id", "x-ms-request-id", "x-guploader-uploadid"];

/// The proxies of this process, with their exceptions.
#[derive(Clone, Debug)]
pub(super) struct Proxies(Arc<Matcher>);

/// The proxy of one request.
#[derive(Debug)]
pub(super) struct Proxy {
    /// Without the port, because the start of a password with an unescaped `/` passes for one.
    host: String,
    /// With TLS, the proxy can refuse the connection but cannot answer a request.
    is_tunnel: bool,
}

/// A request through a proxy has failed.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub(super) struct ProxyError {
    text: String,
    needs_login: bool,
}

impl Proxies {
    /// `None` if no variable names a proxy.
    pub(super) fn from_env() -> Option<Self> {
        static WARNING: Once = Once::new();
        let value = |name: &str| std::env::var(name).ok().filter(|url| !url.is_empty());
        WARNING.call_once(|| {
            for name in VARIABLES {
                if value(name).is_some_and(|url| !is_proxy_url(&url)) {
                    tracing::warn!(
                        target: "archive::store::proxy",
                        "{name} is invalid and is ignored; set it to a URL such as http://proxy.example:3128"
                    );
                }
            }
        });
        let is_set = VARIABLES.into_iter().any(|name| value(name).is_some());
        is_set.then(|| Self(Arc::new(Matcher::from_env())))
    }

    /// `None` if requests for this URL go directly to its server.
    pub(super) fn for_url(&self, url: &Uri) -> Option<Proxy> {
        let host = self.0.intercept(url)?.uri().host()?.to_owned();
        Some(Proxy { host, is_tunnel: url.scheme_str() == Some("https") })
    }
}

fn is_proxy_url(url: &str) -> bool {
    Matcher::builder()
        .all(url)
        .build_lossy()
        .intercept(&Uri::from_static("https://store"))
        .is_some()
}

impl Proxy {
    /// The error of a request that got no answer.
    pub(super) fn failure(&self, error: &(dyn StdError + 'static)) -> ProxyError {
        let cause = chain(error);
        // hyper reports a refused tunnel only in these words.
        let needs_login = cause.contains("proxy authorization required");
        let text = format!("the request through the proxy {} failed: {cause}", self.host);
        ProxyError { text, needs_login }
    }

    /// The error for an answer that is not the store's. It would otherwise pass for a missing permission or throttling.
    pub(super) fn refusal<'a>(
        &self,
        status: u16,
        header: impl Fn(&'static str) -> Option<&'a str>,
    ) -> Option<ProxyError> {
        let content_type = header("content-type").unwrap_or_default();
        let is_from_store = REQUEST_IDS.into_iter().any(|name| header(name).is_some())
            || ["xml", "json"].into_iter().any(|format| content_type.contains(format));
        let problem = match status {
            _ if self.is_tunnel => return None,
            407 => "answers with status 407".to_owned(),
            403 | 502..=504 if !is_from_store => {
                format!("or a server behind it answers with status {status}")
            }
            _ => return None,
        };
        let text = format!("the proxy {} {problem}", self.host);
        Some(ProxyError { text, needs_login: status == 407 })
    }
}

impl ProxyError {
    /// The first `ProxyError` among this error and its causes.
    pub(super) fn among_causes<'a>(error: &'a (dyn StdError + 'static)) -> Option<&'a Self> {
        std::iter::successors(Some(error), |&error| error.source())
            .find_map(<dyn StdError>::downcast_ref)
    }

    /// The error of the call, which `detail` describes.
    pub(super) fn to_error(&self, detail: String) -> Error {
        Error::Proxy { detail, needs_login: self.needs_login }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxy(url: &str, store: &'static str) -> Proxy {
        let proxies = Proxies(Arc::new(Matcher::builder().all(url).build_lossy()));
        proxies.for_url(&Uri::from_static(store)).unwrap()
    }

    #[test]
    fn only_answers_that_are_not_the_stores_are_blamed_on_the_proxy() {
        let page = ("content-type", "text/html");
        for (store, status, (name, value), is_blamed) in [
            ("http://store", 407, page, true),
            ("http://store", 403, page, true),
            ("http://store", 503, ("server", "squid"), true),
            ("http://store", 404, page, false),
            ("http://store", 403, ("content-type", "application/xml"), false),
            ("http://store", 503, ("x-ms-request-id", "7"), false),
            ("https://store", 403, page, false),
        ] {
            let header = |wanted: &str| (wanted == name).then_some(value);
            let refusal = proxy("http://gate:3128", store).refusal(status, header);
            assert_eq!(refusal.is_some(), is_blamed, "{store} {status} {name}");
        }
    }

    #[test]
    fn no_error_shows_a_password() {
        for url in ["http://me:4711@gate:3128", "me:4711@gate:3128", "http://me:4711/x@gate"] {
            let error = proxy(url, "https://store").failure(&std::io::Error::other("refused"));
            assert!(!error.to_string().contains("4711"), "{error}");
        }
    }

    #[test]
    fn a_value_that_the_clients_ignore_is_recognized() {
        assert!(is_proxy_url("http://gate:3128") && is_proxy_url("gate:3128"));
        assert!(!is_proxy_url("htp://gate:3128") && !is_proxy_url("http://gate:3128\n"));
    }
}
