//! What the status says while TLS is being turned on or off. Pure.

use api::names::objects;
use planner::TlsMode;

use crate::spec::Effective;

/// That members with certificates also serve plain clients, and what comes next.
pub fn notice(cluster: &Effective) -> Option<String> {
    let progress = cluster.tls_progress;
    match (progress.wanted, progress.modes.least_secure) {
        (TlsMode::Plain, _) | (_, TlsMode::Secure) => None,
        (_, TlsMode::Plain) => {
            Some("not all members serve TLS yet, so do not move the clients".into())
        }
        (TlsMode::Secure, TlsMode::Both) => {
            Some("plain clients are allowed until all members have been replaced".into())
        }
        (TlsMode::Both, TlsMode::Both) if progress.modes.most_secure == TlsMode::Secure => Some(
            "clients without TLS are still refused by the members that have not been replaced"
                .into(),
        ),
        (TlsMode::Both, TlsMode::Both) => Some(format!(
            "plain clients are still allowed: move them to TLS with Secret {}, and then set spec.TLS.plainClients to \
             Refuse",
            objects::connection(&cluster.name.name)
        )),
    }
}
