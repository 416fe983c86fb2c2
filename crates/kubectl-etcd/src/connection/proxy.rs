//! Chooses the proxy by the rules of Go's `golang.org/x/net/http/httpproxy`.
//!
//! Behind another proxy, the same private address can be another cluster. kube's `Config` chooses differently from
//! kubectl: it lets `NO_PROXY` override `proxy-url`, uses a proxy for loopback, does not apply `example.com` to its
//! subdomains, and fails on a trailing comma. The matcher of hyper-util knows neither ports nor `*.example.com`.

use std::net::IpAddr;

use anyhow::{Context, Result, bail};
use http::Uri;
use ipnet::IpNet;

/// The kubeconfig's `proxy-url` always wins. `variable` reads the environment.
pub(super) fn choose(
    server: &Uri,
    configured: Option<&str>,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Option<Uri>> {
    if let Some(url) = configured {
        return parse(url).context("invalid proxy-url").map(Some);
    }
    let either_case = |name: &str| variable(name).or_else(|| variable(&name.to_lowercase()));
    let (name, default_port) = match server.scheme_str() {
        Some("https") => ("HTTPS_PROXY", 443),
        _ => ("HTTP_PROXY", 80),
    };
    let Some(url) = either_case(name) else { return Ok(None) };
    let host = server.host().unwrap_or_default().trim_matches(['[', ']']);
    let port = server.port_u16().unwrap_or(default_port).to_string();
    let is_local = host == "localhost" || address(host).is_some_and(|it| it.is_loopback());
    let exceptions = either_case("NO_PROXY").unwrap_or_default().to_lowercase();
    let host = host.to_lowercase();
    if is_local || exceptions.split(',').any(|rule| covers(rule.trim(), &host, &port)) {
        return Ok(None);
    }
    let url = if url.contains("://") { url } else { format!("http://{url}") };
    parse(&url).with_context(|| format!("invalid {name}")).map(Some)
}

/// No error repeats the URL, which may hold a password.
fn parse(url: &str) -> Result<Uri> {
    let url: Uri = url.parse()?;
    let authority = url.authority().context("it has no host")?;
    let port = if url.port().is_some() { "" } else { ":1080" };
    match url.scheme_str() {
        Some("http" | "https") => Ok(url),
        // Go lets the proxy resolve names with either scheme, and so does kube.
        Some("socks5" | "socks5h") => Ok(format!("socks5://{authority}{port}").parse()?),
        _ => bail!("it must begin with http://, https:// or socks5://"),
    }
}

/// Whether an entry of `NO_PROXY` applies to a server. Names are never resolved.
fn covers(rule: &str, host: &str, port: &str) -> bool {
    if rule == "*" {
        return true;
    }
    if let Ok(network) = rule.parse::<IpNet>() {
        return address(host).is_some_and(|host| network.contains(&host));
    }
    let (name, only_port) = match rule.strip_prefix('[') {
        Some(rest) => rest.split_once("]:").unwrap_or((rule, "")),
        None => rule.split_once(':').filter(|(_, port)| !port.contains(':')).unwrap_or((rule, "")),
    };
    if name.is_empty() || !only_port.is_empty() && only_port != port {
        return false;
    }
    if let Some(host) = address(host) {
        return address(name) == Some(host);
    }
    match name.strip_prefix("*.").or_else(|| name.strip_prefix('.')) {
        Some(domain) => host.ends_with(&format!(".{domain}")),
        None => host == name || host.ends_with(&format!(".{name}")),
    }
}

fn address(text: &str) -> Option<IpAddr> {
    text.parse().ok().map(|it: IpAddr| it.to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(server: &str, proxy: &str, exceptions: &str) -> Option<String> {
        let variable = |name: &str| match name {
            "https_proxy" => Some(proxy.to_owned()),
            "NO_PROXY" => Some(exceptions.to_owned()),
            _ => None,
        };
        choose(&server.parse().unwrap(), None, variable).unwrap().map(|it| it.to_string())
    }

    #[test]
    fn ipv6_addresses_and_default_ports_are_matched() {
        for (server, exceptions, is_direct) in [
            ("https://[::1]:6443", "", true),
            ("https://[fd00::5]:6443", "fd00::5", true),
            ("https://[fd00::5]:6443", "[fd00:0::5]:6443", true),
            ("https://[fd00::5]:6443", "[fd00::5]:443", false),
            ("https://[fd00::5]:6443", "fd00::/8", true),
            ("https://[fd00::5]:6443", "fd00::/126,0.0.0.0/0,fd00::5/129", false),
            ("https://192.0.2.1", "192.0.2.77/24", true),
            ("https://192.0.2.1", "192.0.2.2/31,192.0.2.1/33,192.0.2.1:1,::/0", false),
            ("https://api.test", "api.test:443", true),
            ("https://api.test", "api.test:80,:443", false),
        ] {
            assert_eq!(
                chosen(server, "p", exceptions).is_none(),
                is_direct,
                "{server} {exceptions}"
            );
        }
    }

    #[test]
    fn a_socks_proxy_gets_the_scheme_and_the_port_that_kube_needs() {
        assert_eq!(chosen("https://api.test", "socks5h://p", "").unwrap(), "socks5://p:1080/");
    }
}
