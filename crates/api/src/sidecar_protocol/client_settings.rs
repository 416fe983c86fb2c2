//! What the spec that is attached to a backup demanded of clients. The sidecar sends this with the selected backup.

#![allow(missing_docs, reason = "a comment would repeat the name")]

use serde::{Deserialize, Serialize};

use crate::resources::cluster::ClusterSpec;
use crate::resources::spec::tls::PlainClients;

/// How a cluster serves its clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientSettings {
    pub requires_tls: bool,
    /// Whether they may choose between TLS and plain HTTP.
    pub serves_both: bool,
    /// Whether the operator maintains a user and a password for them.
    pub has_password: bool,
}

impl ClientSettings {
    pub fn of(spec: &ClusterSpec) -> Self {
        let plain_clients = spec.enabled_tls().and_then(|tls| tls.plain_clients);
        Self {
            requires_tls: serves_tls(spec) && plain_clients != Some(PlainClients::Allow),
            serves_both: serves_tls(spec) && plain_clients == Some(PlainClients::Allow),
            has_password: spec.auth.as_ref().is_some_and(|auth| auth.enabled == Some(true)),
        }
    }

    /// The settings of an etcd whose members advertise these client URLs. `None` without any.
    pub fn of_urls<'a>(urls: impl Iterator<Item = &'a String>) -> Option<Self> {
        let (secure, plain): (Vec<_>, Vec<_>) = urls.partition(|url| url.starts_with("https:"));
        let (has_secure, has_plain) = (!secure.is_empty(), !plain.is_empty());
        (has_secure || has_plain).then_some(Self {
            requires_tls: !has_plain,
            serves_both: has_secure && has_plain,
            has_password: false,
        })
    }
}

/// `TLS.static` may have certificates only for peers.
pub(crate) fn serves_tls(spec: &ClusterSpec) -> bool {
    spec.enabled_tls().is_some_and(|tls| {
        let server = tls.static_tls.as_ref().and_then(|given| given.member.as_ref()?.server());
        tls.auto.is_some() || server.is_some()
    })
}
