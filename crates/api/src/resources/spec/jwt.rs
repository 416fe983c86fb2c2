//! JSON Web Tokens (JWT) for clients that log in with a password.

use serde::{Deserialize, Serialize};

use crate::resources::duration::Duration;
#[cfg(feature = "crd")]
use crate::resources::rules;

/// Members issue JSON Web Tokens (JWT) to clients that log in with a password. Required to join an etcd that uses JWT.
/// Cannot be added or removed once the cluster has members. Default: etcd's simple tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct JwtPolicy {
    /// Secret with the private key that signs the tokens. Every member mounts it, so it must exist as long as the
    /// cluster does.
    ///
    /// To change the key, name another Secret. The members then restart one at a time, and clients have to log in
    /// again.
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 253), extend("x-kubernetes-validations" = rules::SECRET_NAME))
    )]
    pub key_secret: String,

    /// The entry of that Secret that holds the private key, in PEM format. Default: jwt-token.pem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(min = 1, max = 253)))]
    pub key: Option<String>,

    /// The signature algorithm.
    #[serde(default)]
    pub sign_method: SignMethod,

    /// How long a token is valid, such as 10m. Default: 5m.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Duration>,
}

impl JwtPolicy {
    /// The entry of the Secret that holds the private key. The default is the one that Bitnami's chart uses.
    pub fn key(&self) -> &str {
        self.key.as_deref().unwrap_or("jwt-token.pem")
    }
}

/// The signature algorithm of the tokens, as in sign-method of etcd's flag --auth-token.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub enum SignMethod {
    /// RSA PKCS #1 with SHA-256.
    #[default]
    Rs256,
    /// RSA PKCS #1 with SHA-384.
    Rs384,
    /// RSA PKCS #1 with SHA-512.
    Rs512,
    /// RSA-PSS with SHA-256.
    Ps256,
    /// RSA-PSS with SHA-384.
    Ps384,
    /// RSA-PSS with SHA-512.
    Ps512,
    /// ECDSA on the curve P-256.
    Es256,
    /// ECDSA on the curve P-384.
    Es384,
    /// ECDSA on the curve P-521.
    Es512,
    /// HMAC with SHA-256.
    Hs256,
    /// HMAC with SHA-384.
    Hs384,
    /// HMAC with SHA-512.
    Hs512,
}

impl SignMethod {
    /// The name that etcd and the header of a token use.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Rs256 => "RS256",
            Self::Rs384 => "RS384",
            Self::Rs512 => "RS512",
            Self::Ps256 => "PS256",
            Self::Ps384 => "PS384",
            Self::Ps512 => "PS512",
            Self::Es256 => "ES256",
            Self::Es384 => "ES384",
            Self::Es512 => "ES512",
            Self::Hs256 => "HS256",
            Self::Hs384 => "HS384",
            Self::Hs512 => "HS512",
        }
    }
}
