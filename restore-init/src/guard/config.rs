//! The checked command line of `guard`.

use std::{net::SocketAddr, path::PathBuf};

use anyhow::{Context, bail};

use rustls::pki_types::ServerName;

use super::args::{CertificateArgs, GuardArgs, Role};
use super::tls::PeerTls;

#[derive(Debug)]
pub(crate) struct Config {
    pub data_dir: PathBuf,
    pub name: String,
    pub annotations: PathBuf,
    /// `None` for a seed, which has no other members to wait for.
    pub joining: Option<Joining>,
}

/// A member that is asked at its peer URL. Its certificate is for its own host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OtherMember {
    /// Host and port.
    pub address: String,
    /// `None` if its peer URL is plain.
    pub server_name: Option<ServerName<'static>>,
}

/// How a joiner finds the existing members. At least one of `ask`, `service` and `others` is set.
#[derive(Debug)]
pub(crate) struct Joining {
    pub peer_url: String,
    pub ask: Vec<SocketAddr>,
    /// Host and port.
    pub service: Option<String>,
    /// Members that this operator did not create, or whose peer URL has another scheme.
    pub others: Vec<OtherMember>,
    /// `None` without certificates. `ask` and `service` use them only if `peer_url` does.
    pub tls: Option<PeerTls>,
}

impl TryFrom<GuardArgs> for Config {
    type Error = anyhow::Error;

    fn try_from(args: GuardArgs) -> anyhow::Result<Self> {
        let joining = match args.role {
            Role::Seed => None,
            Role::Joiner => Some(joining(&args)?),
        };
        Ok(Self {
            data_dir: args.data_dir,
            name: args.name,
            annotations: args.annotations,
            joining,
        })
    }
}

fn joining(args: &GuardArgs) -> anyhow::Result<Joining> {
    let GuardArgs { peer_url, ask, ask_service: service, .. } = args;
    if ask.is_empty() && service.is_none() && args.ask_member.is_empty() {
        bail!(
            "a joining member needs the address of an existing member; pass --ask or --ask-service"
        );
    }
    if let Some(service) = service {
        check_service(service)?;
    }
    let tls = tls(peer_url, &args.certificates)?;
    let ask = ask
        .iter()
        .map(|url| address(url, tls.is_some() && is_secure(peer_url)))
        .collect::<anyhow::Result<_>>()?;
    let others = args.ask_member.iter().map(|url| other_member(url, tls.is_some()));
    let others = others.collect::<anyhow::Result<_>>()?;
    Ok(Joining { peer_url: peer_url.clone(), ask, service: service.clone(), others, tls })
}

/// While TLS is being turned on or off, members with certificates may have plain peer URLs.
pub(super) fn is_secure(peer_url: &str) -> bool {
    !peer_url.starts_with("http://")
}

/// The certificate of every member is for the host names of all members, so it is checked with the host of this member.
pub(crate) fn tls(peer_url: &str, args: &CertificateArgs) -> anyhow::Result<Option<PeerTls>> {
    let CertificateArgs { cacert, cert, key } = args;
    let (Some(authorities), Some(chain), Some(key)) = (cacert, cert, key) else { return Ok(None) };
    let bad = || format!("--peer-url {peer_url:?} is invalid; use the form https://HOST:PORT");
    let host = peer_url.strip_prefix("https://").or_else(|| peer_url.strip_prefix("http://"));
    let host = host.and_then(|rest| rest.rsplit_once(':'));
    let host = host.map(|(host, _)| host.to_owned()).with_context(bad)?;
    let server_name = ServerName::try_from(host).with_context(bad)?;
    let (authorities, chain) = (authorities.clone(), chain.clone());
    Ok(Some(PeerTls { authorities, chain, key: key.clone(), server_name }))
}

/// Accepts IP addresses only: after a DNS lookup that comes too early, DNS caches "no such host" for half a minute.
fn address(url: &str, is_tls: bool) -> anyhow::Result<SocketAddr> {
    let scheme = if is_tls { "https" } else { "http" };
    let rest = url.strip_prefix(scheme).and_then(|rest| rest.strip_prefix("://"));
    let address = rest.map(|rest| rest.strip_suffix('/').unwrap_or(rest));
    address
        .and_then(|address| address.parse().ok())
        .with_context(|| format!("--ask {url:?} is invalid; use the form {scheme}://IP:PORT"))
}

pub(super) fn other_member(url: &str, has_certificates: bool) -> anyhow::Result<OtherMember> {
    let is_tls = has_certificates && is_secure(url);
    let scheme = if is_tls { "https" } else { "http" };
    let bad = || format!("--ask-member {url:?} is invalid; use the form {scheme}://HOST:PORT");
    let address = url.strip_prefix(scheme).and_then(|rest| rest.strip_prefix("://"));
    let address = address.map(|it| it.trim_end_matches('/')).with_context(bad)?;
    let (host, port) = address.rsplit_once(':').with_context(bad)?;
    port.parse::<u16>().with_context(bad)?;
    let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
    let server_name = ServerName::try_from(host).with_context(bad)?;
    Ok(OtherMember { address: address.to_owned(), server_name: is_tls.then_some(server_name) })
}

fn check_service(service: &str) -> anyhow::Result<()> {
    let port = service.rsplit_once(':').filter(|(host, _)| !host.is_empty()).map(|(_, port)| port);
    if port.and_then(|port| port.parse::<u16>().ok()).is_none() {
        bail!("--ask-service {service:?} is invalid; use the form HOST:PORT");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_asked_by_address_and_never_by_name() {
        assert_eq!(
            address("http://10.244.1.5:2380", false).unwrap(),
            ([10, 244, 1, 5], 2380).into()
        );
        assert_eq!(address("http://[fd00::5]:2380/", false).unwrap().port(), 2380);
        for url in ["http://quince-0.quince.orchard.svc:2380", "10.244.1.5:2380", "http://10.1.2.3"]
        {
            let error = address(url, false).unwrap_err().to_string();
            assert!(error.contains("use the form http://IP:PORT"), "{url}: {error}");
        }
    }

    #[test]
    fn addresses_have_the_scheme_of_the_own_peer_url() {
        assert_eq!(address("https://10.244.1.5:2380", true).unwrap().port(), 2380);
        for (url, is_tls) in [("http://10.244.1.5:2380", true), ("https://10.244.1.5:2380", false)]
        {
            assert!(address(url, is_tls).is_err(), "{url}");
        }
    }

    #[test]
    fn an_old_member_is_asked_by_name_and_checked_for_that_name() {
        let of = |url, is_tls| other_member(url, is_tls).map(|it| (it.address, it.server_name));
        let name = |host: &str| Some(ServerName::try_from(host.to_owned()).unwrap());
        let address = "etcd-0.etcd.shop.svc:2380".to_owned();
        let expected = (address, name("etcd-0.etcd.shop.svc"));
        assert_eq!(of("https://etcd-0.etcd.shop.svc:2380/", true).unwrap(), expected);
        assert_eq!(of("https://[fd00::5]:2380", true).unwrap().1, name("fd00::5"));
        assert_eq!(of("http://etcd-0:2380", true).unwrap().1, None);
        for url in ["etcd-0:2380", "https://etcd-0", "https://:2380", "https://a b:2380"] {
            let error = of(url, true).unwrap_err().to_string();
            assert!(error.contains("use the form https://HOST:PORT"), "{url}: {error}");
        }
    }

    #[test]
    fn a_service_is_a_host_and_a_port() {
        check_service("quince.orchard.svc:2380").unwrap();
        for service in ["quince.orchard.svc", ":2380", "quince:peer"] {
            assert!(check_service(service).is_err(), "{service}");
        }
    }
}
