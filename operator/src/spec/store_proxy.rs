//! The proxy through which the operator's pods reach buckets.

use std::fmt;
use std::net::IpAddr;

use rustls::pki_types::{CertificateDer, pem::PemObject};
use url::Url;

/// The checked values of `--store-proxy` and the flags that go with it.
#[derive(Clone, PartialEq, Eq)]
pub struct StoreProxy {
    /// It may contain a password. Empty for a transparent proxy.
    pub url: String,
    /// Domains, IP addresses and CIDR ranges that are reached directly.
    pub exceptions: Vec<String>,
    /// Its CA certificates in PEM. Empty unless it inspects TLS.
    pub ca: String,
}

impl StoreProxy {
    /// `None` without a URL and a CA. No error quotes a value, which may contain a password.
    pub fn parse(url: &str, exceptions: &str, ca: &str) -> Result<Option<Self>, String> {
        let url = url.trim();
        if url.is_empty() && ca.is_empty() {
            return Ok(None);
        }
        let certificates = CertificateDer::pem_slice_iter(ca.as_bytes()).flatten().collect();
        if !ca.is_empty() && trust::Bundle::new(certificates).is_err() || ca.contains("PRIVATE KEY")
        {
            return Err("invalid --store-proxy-ca; set it to PEM text, without a key".into());
        }
        if !url.is_empty() && !is_url(url) {
            return Err("invalid --store-proxy; set it to http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, and \
                        percent-encode special characters in the user and the password"
                .into());
        }
        let exceptions = exceptions.split(',').map(str::trim).filter(|it| !it.is_empty());
        let exceptions: Vec<_> = exceptions.map(str::to_owned).collect();
        if let Some(index) = exceptions.iter().position(|it| !is_exception(it)) {
            return Err(format!(
                "invalid entry {} in --store-proxy-exceptions; list domains, IP addresses and CIDR ranges, without \
                 ports or wildcards",
                index + 1
            ));
        }
        Ok(Some(Self { url: url.to_owned(), exceptions, ca: ca.to_owned() }))
    }

    /// Whether the URL belongs in a Secret.
    pub fn has_login(&self) -> bool {
        self.url.contains('@')
    }
}

impl fmt::Debug for StoreProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreProxy").field("exceptions", &self.exceptions).finish_non_exhaustive()
    }
}

/// Stricter than [`Url`]: the pods' clients ignore a URL that they cannot parse, and Kubernetes expands `$`.
fn is_url(url: &str) -> bool {
    let Some(("http" | "https", rest)) = url.split_once("://") else { return false };
    let rest = rest.strip_suffix('/').unwrap_or(rest);
    let (login, address) = rest.split_once('@').unwrap_or(("", rest));
    consists_of(login, "-._~%:!*+,;=")
        && consists_of(address, "-._:[]")
        && !address.ends_with(':')
        && Url::parse(url).is_ok_and(|url| url.port() != Some(0))
}

/// The pods' clients would never match any other form.
fn is_exception(text: &str) -> bool {
    match text.split_once('/') {
        Some((address, bits)) => match (address.parse::<IpAddr>(), bits.parse::<u8>()) {
            (Ok(address), Ok(bits)) => bits <= if address.is_ipv4() { 32 } else { 128 },
            _ => false,
        },
        None => text.parse::<IpAddr>().is_ok() || consists_of(text, "-._"),
    }
}

fn consists_of(text: &str, punctuation: &str) -> bool {
    text.chars().all(|it| it.is_ascii_alphanumeric() || punctuation.contains(it))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_kept_as_it_is_and_its_password_is_never_shown() {
        for url in
            ["http://gate", "https://gate:3128/", "http://[fd00::1]:3128", "http://me:plum%2F@gate"]
        {
            let proxy = StoreProxy::parse(url, "", "").unwrap().unwrap();
            assert_eq!(proxy.url, url);
            assert!(!format!("{proxy:?}").contains("plum"));
        }
        for url in [
            "me:plum@gate:3128",
            "socks5://me:plum@gate",
            "http://me:plum@",
            "http://me:plum@gate:",
            "http://me:plum@gate:70000",
            "http://me:plum@gate/proxy.pac",
            "http://me:plum/x@gate",
            "http://me:plum@x@gate",
            "http://me:plum$(X)@gate",
            "http://me:plum x@gate",
            "http://me:plum",
        ] {
            let error = StoreProxy::parse(url, "", "").unwrap_err();
            assert!(
                error.starts_with("invalid --store-proxy;") && !error.contains("plum"),
                "{url}"
            );
        }
    }

    #[test]
    fn an_exception_that_would_never_match_is_refused() {
        let proxy = StoreProxy::parse("http://gate", " .svc, minio,10.0.0.0/8,,fd00::/8,::1,", "");
        let expected = [".svc", "minio", "10.0.0.0/8", "fd00::/8", "::1"];
        assert_eq!(proxy.unwrap().unwrap().exceptions, expected);
        for entry in ["*", "*.example", "minio:9000", "http://minio", "10.0.0.0/33", "a b", "[::1]"]
        {
            let error = StoreProxy::parse("http://gate", &format!(".svc,{entry}"), "").unwrap_err();
            assert!(error.starts_with("invalid entry 2 "), "{entry}: {error}");
        }
    }
}
