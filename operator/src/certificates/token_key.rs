//! The private key with which members sign JSON Web Tokens (`spec.etcd.jwt`).

use api::resources::spec::{JwtPolicy, SignMethod};
use aws_lc_rs::hmac;
use aws_lc_rs::signature::{
    self, EcdsaKeyPair, EcdsaSigningAlgorithm, KeyPair, RsaKeyPair, RsaParameters,
    UnparsedPublicKey, VerificationAlgorithm,
};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kube::Client;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;

use crate::certificates::secrets;
use crate::error::Error;

/// What is needed to recognize the tokens that the key has signed.
pub enum TokenKey {
    Public(UnparsedPublicKey<Vec<u8>>),
    Shared(Box<hmac::Key>),
}

impl TokenKey {
    /// Reads the key from its Secret. The inner error says what the user has to correct.
    pub async fn read(
        client: &Client,
        namespace: &str,
        policy: &JwtPolicy,
    ) -> Result<Result<Self, String>, Error> {
        let (name, key, method) = (&policy.key_secret, policy.key(), policy.sign_method.as_str());
        let Some(secret) = secrets::read(client, namespace, name).await? else {
            return Ok(Err(format!(
                "Secret {name}, which spec.etcd.jwt.keySecret names, is missing, and no member can start without it: \
                 create it in the namespace {namespace}"
            )));
        };
        let Some(bytes) = secret.data.as_ref().and_then(|data| data.get(key)) else {
            return Ok(Err(format!(
                "Secret {name} has no entry {key}: set spec.etcd.jwt.key to the entry that holds the signing key"
            )));
        };
        Ok(Self::parse(&bytes.0, policy.sign_method).ok_or_else(|| {
            format!(
                "{key} in Secret {name} is not a private key for {method} in PEM format (RSA needs 2048 bits or \
                 more): correct the Secret or spec.etcd.jwt.signMethod"
            )
        }))
    }

    fn parse(bytes: &[u8], method: SignMethod) -> Option<Self> {
        let shared = |algorithm| {
            (!bytes.is_empty()).then(|| Self::Shared(Box::new(hmac::Key::new(algorithm, bytes))))
        };
        match method {
            SignMethod::Rs256 => rsa(bytes, &signature::RSA_PKCS1_2048_8192_SHA256),
            SignMethod::Rs384 => rsa(bytes, &signature::RSA_PKCS1_2048_8192_SHA384),
            SignMethod::Rs512 => rsa(bytes, &signature::RSA_PKCS1_2048_8192_SHA512),
            SignMethod::Ps256 => rsa(bytes, &signature::RSA_PSS_2048_8192_SHA256),
            SignMethod::Ps384 => rsa(bytes, &signature::RSA_PSS_2048_8192_SHA384),
            SignMethod::Ps512 => rsa(bytes, &signature::RSA_PSS_2048_8192_SHA512),
            SignMethod::Es256 => ecdsa(bytes, &signature::ECDSA_P256_SHA256_FIXED_SIGNING),
            SignMethod::Es384 => ecdsa(bytes, &signature::ECDSA_P384_SHA384_FIXED_SIGNING),
            SignMethod::Es512 => ecdsa(bytes, &signature::ECDSA_P521_SHA512_FIXED_SIGNING),
            SignMethod::Hs256 => shared(hmac::HMAC_SHA256),
            SignMethod::Hs384 => shared(hmac::HMAC_SHA384),
            SignMethod::Hs512 => shared(hmac::HMAC_SHA512),
        }
    }

    pub fn has_signed(&self, token: &str) -> bool {
        let Some((text, signed)) = token.rsplit_once('.') else { return false };
        let Ok(signed) = URL_SAFE_NO_PAD.decode(signed) else { return false };
        match self {
            Self::Public(key) => key.verify(text.as_bytes(), &signed).is_ok(),
            Self::Shared(key) => hmac::verify(key, text.as_bytes(), &signed).is_ok(),
        }
    }
}

fn rsa(pem: &[u8], algorithm: &'static RsaParameters) -> Option<TokenKey> {
    let pair = match PrivateKeyDer::from_pem_slice(pem).ok()? {
        PrivateKeyDer::Pkcs1(key) => RsaKeyPair::from_der(key.secret_pkcs1_der()),
        other => RsaKeyPair::from_pkcs8(other.secret_der()),
    };
    Some(public(&pair.ok()?, algorithm))
}

fn ecdsa(pem: &[u8], algorithm: &'static EcdsaSigningAlgorithm) -> Option<TokenKey> {
    let key = PrivateKeyDer::from_pem_slice(pem).ok()?;
    let pair = EcdsaKeyPair::from_private_key_der(algorithm, key.secret_der()).ok()?;
    Some(public(&pair, &**algorithm))
}

fn public(pair: &impl KeyPair, algorithm: &'static dyn VerificationAlgorithm) -> TokenKey {
    TokenKey::Public(UnparsedPublicKey::new(algorithm, pair.public_key().as_ref().to_vec()))
}

#[cfg(test)]
#[allow(clippy::large_futures, reason = "a test has a stack of its own")]
mod tests {
    use etcd::{ROOT, Token, User};
    use testbed::cluster::Cluster;
    use testbed::member::Place;
    use testbed::programs::Version;

    use super::*;

    fn new_key(method: SignMethod) -> String {
        let algorithm = match method {
            SignMethod::Es256 => &rcgen::PKCS_ECDSA_P256_SHA256,
            SignMethod::Es512 => &rcgen::PKCS_ECDSA_P521_SHA512,
            _ => &rcgen::PKCS_RSA_SHA256,
        };
        rcgen::KeyPair::generate_for(algorithm).unwrap().serialize_pem()
    }

    #[tokio::test]
    #[ignore = "needs etcd"]
    async fn a_key_recognizes_the_tokens_that_it_has_signed_on_real_etcd() {
        let folder = tempfile::tempdir().unwrap();
        let methods = [
            SignMethod::Rs256,
            SignMethod::Ps384,
            SignMethod::Es256,
            SignMethod::Es512,
            SignMethod::Hs256,
        ];
        let checks = methods.map(async |method| {
            let (key, file) = (new_key(method), folder.path().join(method.as_str()));
            std::fs::write(&file, &key).unwrap();
            let flag = format!(
                "--auth-token=jwt,priv-key={},sign-method={}",
                file.display(),
                method.as_str()
            );
            let etcd = Cluster::start_at(Version::V3_6, &[Place::new("quince-0")], &[&flag]).await;
            let (member, root) = (etcd.client(0).await, User::new(ROOT, "plum"));
            member.set_user(&root).await.unwrap();
            member.grant_role(ROOT, ROOT).await.unwrap();
            member.enable_authentication().await.unwrap();
            let Token::Jwt(token) = member.token(&root).await.unwrap() else { panic!("no JWT") };

            let has_signed =
                |key: &str| TokenKey::parse(key.as_bytes(), method).unwrap().has_signed(&token);
            assert!(has_signed(&key), "{method:?}");
            assert!(!has_signed(&new_key(method)), "{method:?} with another key");
        });
        futures::future::join_all(checks).await;
    }

    #[test]
    fn a_key_for_another_method_is_refused() {
        assert!(
            TokenKey::parse(new_key(SignMethod::Es256).as_bytes(), SignMethod::Rs256).is_none()
        );
        assert!(
            TokenKey::parse(new_key(SignMethod::Es256).as_bytes(), SignMethod::Es384).is_none()
        );
        assert!(TokenKey::parse(b"no PEM", SignMethod::Rs256).is_none());
        assert!(TokenKey::parse(b"", SignMethod::Hs256).is_none());
    }
}
