//! Adoption policy: a running etcd that a new cluster takes over.

use serde::{Deserialize, Serialize};

use crate::resources::duration::Duration;
#[cfg(feature = "crd")]
use crate::resources::rules;

/// A running etcd whose data, leases and users a new cluster takes over. The operator checks that etcd before any
/// change, and the status lists the problems. The field is ignored once the cluster has served.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::ADOPT)))]
pub struct AdoptPolicy {
    /// Client URLs of the running etcd's members, such as http://etcd-0.etcd.shop.svc:2379. One URL is enough if the
    /// operator can also reach the client URLs that the members advertise.
    #[cfg_attr(
        feature = "crd",
        schemars(
            length(min = 1, max = 32),
            inner(length(max = 2048)),
            extend("x-kubernetes-validations" = rules::ENDPOINTS)
        )
    )]
    pub endpoints: Vec<String>,

    /// Join: new members join the running etcd while it serves clients. The old members stay until you confirm. Copy:
    /// the new cluster starts from a snapshot. Use Copy if old and new members cannot reach each other in both
    /// directions.
    #[serde(default)]
    pub mode: AdoptMode,

    /// With mode Join: true removes the old members as soon as all new ones are voting. Otherwise they stay until you
    /// confirm with kubectl etcd resolve that the clients have moved. Until then you can go back: deleting the Cluster
    /// removes the new members again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remove_old_members: Option<bool>,

    /// With mode Copy: make the running etcd refuse writes before the snapshot, so that the copy has every write. It
    /// stays frozen once the new cluster is serving. Deleting the Cluster before then ends the freeze. If unset, the
    /// Cluster waits until you choose with kubectl etcd resolve.
    ///
    /// A frozen etcd still accepts changes to users and roles, so do not make any. On etcd 3.5, do not raise or clear
    /// a NOSPACE alarm meanwhile: etcd would accept writes again, although it still lists the freeze.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub freeze: Option<bool>,

    /// With freeze: if the new cluster is not serving after this time, the copy fails and the running etcd accepts
    /// writes again. Default: 15m.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub freeze_timeout: Option<Duration>,

    /// With mode Copy: the client certificate for the running etcd. Default: no TLS. Mode Join uses spec.TLS.static.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<AdoptTls>,

    /// With mode Copy: the root user of the running etcd, if its authentication is on. Mode Join uses spec.auth.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth: Option<AdoptAuth>,
}

impl AdoptPolicy {
    /// The fields on which a copy depends. A change of the timeout does not restart the copy. The status has a
    /// hash of the result, so omitted fields are written as release 0.1.2 wrote them.
    #[must_use]
    pub fn without_timeout(&self) -> Self {
        let remove_old_members = self.remove_old_members.or(Some(true));
        let freeze = self.freeze.filter(|freezes| *freezes);
        Self { remove_old_members, freeze, freeze_timeout: None, ..self.clone() }
    }

    /// New members join the etcd with these endpoints.
    pub fn join(endpoints: Vec<String>) -> Self {
        Self {
            endpoints,
            mode: AdoptMode::Join,
            remove_old_members: None,
            freeze: None,
            freeze_timeout: None,
            tls: None,
            auth: None,
        }
    }
}

/// How the data of a running etcd comes into a new cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub enum AdoptMode {
    /// New members join it.
    #[default]
    Join,
    /// The new cluster starts from a snapshot of it.
    Copy,
}

/// The certificate for a running etcd.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct AdoptTls {
    /// Secret with a client certificate and the members' CA, as in spec.TLS.static.operatorSecret.
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 253), extend("x-kubernetes-validations" = rules::SECRET_NAME))
    )]
    pub operator_secret: String,
}

/// The user for a running etcd.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct AdoptAuth {
    /// Secret of type kubernetes.io/basic-auth with the username and the password of its user root.
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 253), extend("x-kubernetes-validations" = rules::SECRET_NAME))
    )]
    pub root_secret: String,
}
