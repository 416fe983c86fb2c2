//! A member that serves both schemes forwards plain JSON requests to itself, with its server certificate as the client
//! certificate. Only a static one can be unfit for that. Pure.

use jiff::Timestamp;

use crate::certificates::check::{CertificateUse, accepted, common_name};
use crate::certificates::secrets::SecretContent;

/// The user's server certificate in that role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gateway {
    secret: String,
    /// The user whose rights a request without a login would have.
    pub common_name: Option<String>,
    /// Why members refuse the certificate from a client.
    refusal: Option<String>,
}

impl Gateway {
    /// Checks the certificate against the CAs that members trust.
    pub fn of(server: &SecretContent, now: Timestamp) -> Self {
        let refusal = accepted(server, server, CertificateUse::ByClient, now).err();
        Self {
            secret: server.secret.clone(),
            common_name: common_name(server),
            refusal: refusal.map(|it| it.message),
        }
    }

    /// Why members must not serve both schemes with this certificate.
    pub fn problem(&self, is_user: impl Fn(&str) -> bool) -> Option<String> {
        let user = self.common_name.as_deref().filter(|name| is_user(name));
        let grants_access = user.map(|name| {
            format!(
                "the one in Secret {} has the common name {name}, so they would have that etcd user's rights without \
                 a login; issue it with another common name",
                self.secret
            )
        });
        let why = grants_access.or_else(|| self.refusal.clone())?;
        Some(format!(
            "while plain clients are allowed, etcd forwards their JSON requests with the server certificate: {why}"
        ))
    }
}
