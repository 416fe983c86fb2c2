//! The exhaustive `spec.TLS`, which lacks `plainClients`.

use serde::{Deserialize, Serialize};

#[cfg(feature = "crd")]
use crate::resources::rules;
use crate::resources::spec::tls::{self as today, AutoTls, StaticTls};

/// Where certificates come from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::TLS)))]
pub struct TlsPolicy {
    /// Certificates that you issue and renew, in Secrets.
    #[serde(rename = "static", default, skip_serializing_if = "Option::is_none")]
    pub static_tls: Option<StaticTls>,

    /// Certificates that the operator generates and renews: set auto: {}.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto: Option<AutoTls>,
}

impl today::TlsPolicy {
    /// The exhaustive type of the same name, which lacks the newer fields.
    pub fn released(&self) -> TlsPolicy {
        TlsPolicy { static_tls: self.static_tls.clone(), auto: self.auto.clone() }
    }
}
