//! The Event for a renewal of the clients' certificate with `TLS.auto`. Pure.
//!
//! Pods get the new files from the kubelet. Clients with a copy, such as those outside Kubernetes, do not.

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;

use crate::certificates::secrets::{CURRENT, TRUSTED, text};
use crate::certificates::x509::chain;
use crate::k8s::events::ClusterEvent;
use crate::spec::store_access::Data;

/// The Event, if writing `certificates` replaces the one in the Secret for clients.
pub fn event(connection: &Secret, certificates: &Data) -> Option<ClusterEvent> {
    let previous = text(connection, CURRENT.0)?;
    if certificates.get(CURRENT.0)?.0 == previous.as_bytes() {
        return None;
    }
    let links = chain::links(&previous, &text(connection, TRUSTED).unwrap_or_default());
    let until = links.iter().map(|link| link.until).min()?;
    let note = format!(
        "the clients' certificate in Secret {} was renewed, and the previous one expires on {}: if a client has a \
         copy of these files, update it before then",
        connection.name_any(),
        until.strftime("%Y-%m-%d at %H:%M UTC")
    );
    Some(ClusterEvent::normal("CertificateRenewed", note))
}
