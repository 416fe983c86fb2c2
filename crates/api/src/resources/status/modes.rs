//! `status.records.modes` and `status.records.defaults`.

use serde::{Deserialize, Serialize};

/// The TLS modes and the volumes that members may have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct MemberModes {
    /// The least secure mode that a member may have: Plain, Both or Secure.
    pub least_secure: TlsMode,
    /// The most secure mode that a member may have.
    pub most_secure: TlsMode,
    /// The mode that new members get.
    pub new_members: TlsMode,
    /// True if the members' certificates are those of spec.TLS.static.
    #[serde(default)]
    pub has_static_certificates: bool,
    /// True if a volume holds data.
    pub has_volumes: bool,
    /// True if such a volume was requested with a storageClassName.
    pub has_storage_class: bool,
}

/// What an omitted spec.TLS and spec.storage mean for a cluster that has no data yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct Defaults {
    /// The TLS mode of the data that the cluster starts with: Plain, Both or Secure.
    pub tls: TlsMode,
    /// Whether the members get volumes.
    pub storage: bool,
}

impl Defaults {
    /// Those of a cluster that starts empty.
    pub const SAFE: Self = Self { tls: TlsMode::Secure, storage: true };
}

/// What a member serves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub enum TlsMode {
    /// Only HTTP.
    #[default]
    Plain,
    /// HTTP and HTTPS to clients, and HTTP to other members.
    Both,
    /// HTTPS wherever spec.TLS has a certificate.
    Secure,
}
