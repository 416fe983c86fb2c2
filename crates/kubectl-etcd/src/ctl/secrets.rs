//! Reads the credentials with which the operator itself connects to etcd.

use anyhow::{Context, Result, ensure};
use api::names::objects;
use api::resources::Cluster;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;

use crate::kubernetes::Kubernetes;

/// The possible keys of a certificate and its private key in `operatorSecret`, in the operator's order.
const PAIRS: [[&str; 2]; 3] = [
    ["etcd-client.crt", "etcd-client.key"],
    ["etcd-crt.pem", "etcd-key.pem"],
    ["tls.crt", "tls.key"],
];

pub(super) struct Certificate {
    pub chain: String,
    pub key: String,
    /// Only with `TLS.auto`. The user's own server certificate need not name the address of a forwarded port.
    pub ca: Option<String>,
}

pub(super) struct User {
    pub name: String,
    pub password: String,
}

pub(super) fn certificate_name(cluster: &Cluster) -> Option<String> {
    let tls = cluster.tls()?;
    if tls.auto.is_some() {
        return Some(objects::operator_tls(&cluster.name_any()));
    }
    tls.static_tls?.operator_secret
}

impl Certificate {
    pub async fn read(kubernetes: &Kubernetes, cluster: &Cluster) -> Result<Self> {
        let name = certificate_name(cluster).context(
            "the member requires a certificate, but spec.TLS names none; revert spec.TLS",
        )?;
        let secret = find(kubernetes, &name).await?;
        let pair = secret.as_ref().and_then(|secret| {
            PAIRS.into_iter().find_map(|[chain, key]| text(secret, chain).zip(text(secret, key)))
        });
        let (chain, key) = pair.with_context(|| {
            format!(
                "the Secret {name} is missing or has no client certificate; see `{} status {}`",
                kubernetes.command(),
                cluster.name_any()
            )
        })?;
        let is_generated = cluster.tls().is_some_and(|tls| tls.auto.is_some());
        let ca = secret.filter(|_| is_generated).and_then(|secret| text(&secret, "ca.crt"));
        Ok(Self { chain, key, ca })
    }

    /// etcd takes the common name for the user.
    pub fn is_root(&self) -> bool {
        common_name(&self.chain).is_some_and(|name| name == "root")
    }
}

pub(super) async fn root(
    kubernetes: &Kubernetes,
    cluster: &Cluster,
    is_required: bool,
) -> Result<Option<User>> {
    let chosen = cluster.spec.auth.as_ref().and_then(|auth| auth.root_secret.clone());
    let source = chosen.unwrap_or_else(|| objects::root_secret(&cluster.name_any()));
    let user = find(kubernetes, &source).await?.and_then(|secret| {
        Some(User { name: text(&secret, "username")?, password: text(&secret, "password")? })
    });
    ensure!(
        user.is_some() || !is_required,
        "etcd requires a login, but the Secret {source} is missing or lacks the username or the password; add \
         --user=root after `--`, and etcdctl asks for the password"
    );
    Ok(user)
}

async fn find(kubernetes: &Kubernetes, name: &str) -> Result<Option<Secret>> {
    let secrets = kubernetes.api::<Secret>().await?;
    Box::pin(kubernetes.call(&format!("get the Secret {name}"), secrets.get_opt(name))).await
}

fn text(secret: &Secret, key: &str) -> Option<String> {
    let value = secret.data.as_ref()?.get(key)?;
    String::from_utf8(value.0.clone()).ok().filter(|text| !text.is_empty())
}

fn common_name(chain: &str) -> Option<String> {
    let (_, pem) = x509_parser::pem::parse_x509_pem(chain.trim().as_bytes()).ok()?;
    let certificate = pem.parse_x509().ok()?;
    let name = certificate.subject().iter_common_name().last()?;
    name.as_str().ok().map(str::to_owned)
}
