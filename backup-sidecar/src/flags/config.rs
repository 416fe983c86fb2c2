//! The checked command line.

use std::path::Path;

use api::sidecar_protocol::{SidecarConfig, paths};
use archive::formats::layout::BackupId;
use archive::stores::{Timeouts, location::StoreUrl};
use archive_reader::input;
use credentials::TextFile;
use encryption::Keys;

use super::args::{EtcdArgs, KeyArgs, OwnerArgs};
use super::etcdctl::NEEDS_CA;
use crate::error::Usage;
use crate::lineage::Owner;
use crate::members::announcement_file::AnnouncementFile;
use crate::members::{EtcdConnection, TlsFiles};

/// The folder in which kubeadm puts the certificates of etcd.
const KUBEADM: &str = "/etc/kubernetes/pki/etcd";
/// The default URL of etcd, and those of kubeadm's etcd with IPv4 and IPv6.
const LOCAL: [&str; 1] = ["http://127.0.0.1:2379"];
const LOCAL_TLS: [&str; 2] = ["https://127.0.0.1:2379", "https://[::1]:2379"];

impl TryFrom<EtcdArgs> for EtcdConnection {
    type Error = Usage;

    fn try_from(args: EtcdArgs) -> Result<Self, Usage> {
        let Some(config) = own_cluster(&args)? else {
            // etcdctl would look up the members in DNS, and so may reach another etcd than this command would.
            let domain = std::env::var_os("ETCDCTL_DISCOVERY_SRV").unwrap_or_default();
            if args.endpoints.is_empty() && !domain.is_empty() {
                let domain = domain.display();
                return Err(Usage(format!(
                    "ETCDCTL_DISCOVERY_SRV is not supported; pass a member of {domain} as --endpoints"
                )));
            }
            return Self::with_defaults(args, Path::new(KUBEADM));
        };
        let own = Self::of_sidecar(&config, args.user.clone().try_into()?);
        let tls = own.tls.map(|tls| TlsFiles {
            ca_file: args.cacert.unwrap_or(tls.ca_file),
            own: args.cert.zip(args.key).or(tls.own),
        });
        Ok(Self { tls, announcement: Some(AnnouncementFile::of_pod()), ..own })
    }
}

/// The configuration of the sidecar in whose pod this command runs, unless the flags name another etcd.
pub(crate) fn own_cluster(args: &EtcdArgs) -> Result<Option<SidecarConfig>, Usage> {
    let path = Path::new(paths::CONFIG);
    if !args.endpoints.is_empty() || !path.exists() {
        return Ok(None);
    }
    let unreadable = |error: &dyn std::fmt::Display| {
        Usage(format!("cannot read {} ({error}); pass --endpoints", path.display()))
    };
    let text =
        TextFile::read(path).and_then(TextFile::into_text).map_err(|error| unreadable(&error))?;
    let config: SidecarConfig = serde_json::from_str(&text).map_err(|error| unreadable(&error))?;
    // A restore server has no etcd.
    Ok(Some(config).filter(|config| !config.endpoints.is_empty()))
}

impl EtcdConnection {
    /// Without flags the defaults are for the etcd of kubeadm if its certificates are in the folder `kubeadm`, and
    /// otherwise for an etcd with its own default settings.
    fn with_defaults(args: EtcdArgs, kubeadm: &Path) -> Result<Self, Usage> {
        let tls = certificates(&args, kubeadm);
        let is_tls = tls.is_some();
        let endpoints = if args.endpoints.is_empty() {
            let local = if is_tls { &LOCAL_TLS[..] } else { &LOCAL };
            local.iter().map(ToString::to_string).collect()
        } else {
            let urls = args.endpoints.iter().filter(|url| !url.trim().is_empty());
            let urls = urls.map(|url| client_url("--endpoints", url, is_tls));
            urls.collect::<Result<Vec<_>, _>>()?
        };
        if endpoints.is_empty() {
            return Err(Usage("--endpoints is empty; use the form http://HOST:2379".into()));
        }
        let user = args.user.try_into()?;
        Ok(Self {
            endpoints,
            tls,
            user,
            user_folder: None,
            server_name: None,
            known: None,
            announcement: None,
        })
    }
}

/// The certificates in the flags, or those of kubeadm if TLS is wanted without flags. kubeadm made that client
/// certificate for the liveness probe of etcd.
fn certificates(args: &EtcdArgs, kubeadm: &Path) -> Option<TlsFiles> {
    let [ca, chain, key] = ["ca.crt", "healthcheck-client.crt", "healthcheck-client.key"]
        .map(|name| kubeadm.join(name));
    let wants_tls = args.endpoints.is_empty()
        || args.endpoints.iter().any(|url| url.trim().starts_with("https:"));
    let is_kubeadm = wants_tls && [&ca, &chain, &key].iter().all(|file| file.exists());
    let ca_file = args.cacert.clone().or_else(|| is_kubeadm.then(|| ca.clone()))?;
    let own = args.cert.clone().zip(args.key.clone());
    let kubeadms = is_kubeadm && ca_file == ca;
    Some(TlsFiles { own: own.or_else(|| kubeadms.then_some((chain, key))), ca_file })
}

/// Checks the client URL of a member. As with etcdctl, `HOST:PORT` is enough.
pub(crate) fn client_url(flag: &str, url: &str, is_tls: bool) -> Result<String, Usage> {
    let url = url.trim();
    let url = match url.contains("://") {
        true => url.to_owned(),
        false if is_tls => format!("https://{url}"),
        false => format!("http://{url}"),
    };
    let bad = |what: &str| Err(Usage(format!("{flag} {url}: {what}")));
    let parsed = url::Url::parse(&url).ok().filter(url::Url::has_host);
    match parsed.as_ref().map(url::Url::scheme) {
        Some("https") if !is_tls => bad(NEEDS_CA),
        Some("http") if is_tls => bad("with --cacert it must begin with https://"),
        Some("http" | "https") => Ok(url),
        _ => bad("invalid endpoint; use the form http://HOST:PORT or https://HOST:PORT"),
    }
}

impl TryFrom<OwnerArgs> for Owner {
    type Error = Usage;

    fn try_from(args: OwnerArgs) -> Result<Self, Usage> {
        Self::new(&args.namespace, &args.cluster, args.uid.as_deref())
    }
}

/// Parses `--store`. The error does not repeat the URL, because it may contain a secret.
pub(crate) fn location(url: &str) -> Result<StoreUrl, Usage> {
    input::store(url).map_err(|error| Usage(format!("--store: {error}")))
}

/// Reads the key file, if one is passed.
pub(crate) fn keys(args: &KeyArgs, escrow: &[String]) -> Result<Keys, Usage> {
    let Some(file) = &args.key_file else { return Ok(Keys::default()) };
    let escrow = escrow.iter().map(|text| text.parse()).collect::<Result<_, _>>();
    escrow
        .and_then(|escrow| Keys::read(file)?.with_escrow(escrow))
        .map_err(|error| Usage(error.to_string()))
}

pub(crate) fn store_timeouts() -> Result<Timeouts, Usage> {
    input::store_timeouts().map_err(|error| usage(&error))
}

pub(crate) fn id(text: &str) -> Result<BackupId, Usage> {
    text.parse().map_err(|error| usage(&error))
}

fn usage(error: &archive::Error) -> Usage {
    Usage(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flags::user::UserArgs;

    fn members(endpoints: &[&str], cacert: Option<&str>) -> Result<EtcdConnection, Usage> {
        members_on(Path::new("/nowhere"), endpoints, cacert)
    }

    fn members_on(
        kubeadm: &Path,
        endpoints: &[&str],
        cacert: Option<&str>,
    ) -> Result<EtcdConnection, Usage> {
        let endpoints = endpoints.iter().map(ToString::to_string).collect();
        let cacert = cacert.map(Into::into);
        let user = UserArgs::default();
        EtcdConnection::with_defaults(
            EtcdArgs { endpoints, cacert, cert: None, key: None, user },
            kubeadm,
        )
    }

    #[test]
    fn without_endpoints_the_local_etcd_is_meant_with_or_without_tls() {
        assert_eq!(members(&[], None).unwrap().endpoints, LOCAL);
        assert_eq!(members(&[], Some("ca.crt")).unwrap().endpoints, LOCAL_TLS);
    }

    #[test]
    fn on_a_control_plane_node_kubeadms_certificates_are_taken_where_tls_is_meant() {
        let folder = tempfile::tempdir().unwrap();
        let kubeadm = folder.path();
        // An etcd elsewhere leaves its CA there and no client certificate of its own.
        std::fs::write(kubeadm.join("ca.crt"), "").unwrap();
        assert!(members_on(kubeadm, &[], None).unwrap().tls.is_none());
        for file in ["healthcheck-client.crt", "healthcheck-client.key"] {
            std::fs::write(kubeadm.join(file), "").unwrap();
        }
        let ca = kubeadm.join("ca.crt");
        let own = ["crt", "key"].map(|kind| kubeadm.join(format!("healthcheck-client.{kind}")));
        for (endpoints, cacert) in
            [(&[][..], None), (&["https://10.0.0.1:2379"], None), (&[], Some(ca.to_str().unwrap()))]
        {
            let tls = members_on(kubeadm, endpoints, cacert).unwrap().tls.unwrap();
            assert_eq!((tls.ca_file, tls.own), (ca.clone(), Some(own.clone().into())));
        }
        assert_eq!(members_on(kubeadm, &[], None).unwrap().endpoints, LOCAL_TLS);
        // Another etcd, without TLS or with an authority of its own.
        assert!(members_on(kubeadm, &["10.0.0.1:2379"], None).unwrap().tls.is_none());
        assert!(members_on(kubeadm, &[], Some("ca.crt")).unwrap().tls.unwrap().own.is_none());
    }

    #[test]
    fn endpoints_are_written_as_etcdctl_takes_them() {
        let plain = members(&["127.0.0.1:2379", " http://kv:2379"], None).unwrap();
        assert_eq!(plain.endpoints, ["http://127.0.0.1:2379", "http://kv:2379"]);
        let tls = members(&["10.0.0.1:2379"], Some("ca.crt")).unwrap();
        assert_eq!(tls.endpoints, ["https://10.0.0.1:2379"]);
    }

    #[test]
    fn an_endpoint_that_cannot_be_used_is_named_with_what_to_do() {
        for (url, cacert, advice) in [
            ("https://kv:2379", None, "pass --cacert FILE"),
            ("http://kv:2379", Some("ca.crt"), "it must begin with https://"),
            ("ftp://kv", None, "use the form http://HOST:PORT"),
            ("http://", None, "use the form http://HOST:PORT"),
        ] {
            let error = members(&[url], cacert).unwrap_err().to_string();
            assert!(error.contains(url) && error.contains(advice), "{error}");
        }
        assert!(members(&[""], None).unwrap_err().to_string().contains("--endpoints is empty"));
    }

    #[test]
    fn a_cluster_of_kubernetes_needs_its_uid() {
        let id = etcd::ClusterId(0xcdf8);
        let outside = Owner::new("_", "kv", None).unwrap().archive(id).unwrap();
        assert_eq!(outside.to_string(), "_/kv/etcd-000000000000cdf8");
        let inside = Owner::new("shop", "kv", Some("0e1f")).unwrap().archive(id).unwrap();
        assert_eq!(inside.to_string(), "shop/kv/0e1f");
        assert!(Owner::new("shop", "kv", None).unwrap_err().to_string().contains("--uid"));
        assert!(Owner::new("_", "../kv", None).unwrap_err().to_string().contains("cluster"));
    }
}
