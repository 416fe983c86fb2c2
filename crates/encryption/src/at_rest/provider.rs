//! The ciphers of the providers whose keys are in the configuration.

use aws_lc_rs::aead::{self, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::cipher::{self, DecryptionContext, PaddedBlockDecryptingKey, UnboundCipherKey};
use crypto_secretbox::aead::Aead;
use crypto_secretbox::{KeyInit, XSalsa20Poly1305};

const BLOCK: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Provider {
    AesCbc,
    AesGcm,
    Secretbox,
}

impl Provider {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::AesCbc => "aescbc",
            Self::AesGcm => "aesgcm",
            Self::Secretbox => "secretbox",
        }
    }

    /// The lengths of a secret that the API server accepts, and the same in words.
    pub(super) fn lengths(self) -> (&'static [usize], &'static str) {
        match self {
            Self::AesCbc | Self::AesGcm => (&[16, 24, 32], "16, 24 or 32"),
            Self::Secretbox => (&[32], "32"),
        }
    }

    /// `sealed` is what follows the key's name. `None` if the secret is wrong or the value is damaged.
    pub(super) fn open(self, secret: &[u8], etcd_key: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
        match self {
            Self::AesCbc => aes_cbc(secret, sealed).filter(|plain| has_a_storage_format(plain)),
            Self::AesGcm => aes_gcm(secret, etcd_key, sealed),
            Self::Secretbox => secretbox(secret, sealed),
        }
    }
}

fn aes_cbc(secret: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
    let algorithm = match secret.len() {
        16 => &cipher::AES_128,
        24 => &cipher::AES_192,
        _ => &cipher::AES_256,
    };
    let key = UnboundCipherKey::new(algorithm, secret).ok()?;
    let key = PaddedBlockDecryptingKey::cbc_pkcs7(key).ok()?;
    let (iv, blocks) = sealed.split_first_chunk::<BLOCK>()?;
    if blocks.is_empty() || !blocks.len().is_multiple_of(BLOCK) {
        return None;
    }
    let mut plain = blocks.to_vec();
    let length = key.decrypt(&mut plain, DecryptionContext::Iv128(iv.into())).ok()?.len();
    plain.truncate(length);
    Some(plain)
}

/// CBC has no authentication, and one wrong key in 256 yields valid padding. The API server stores protobuf, JSON or
/// CBOR.
fn has_a_storage_format(plain: &[u8]) -> bool {
    let is_json = |text: &str| text.starts_with("{\"") && text.trim_end().ends_with('}');
    plain.starts_with(b"k8s\0")
        || plain.starts_with(b"\xd9\xd9\xf7")
        || str::from_utf8(plain).is_ok_and(is_json)
}

fn aes_gcm(secret: &[u8], etcd_key: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
    let algorithm = match secret.len() {
        16 => &aead::AES_128_GCM,
        24 => &aead::AES_192_GCM,
        _ => &aead::AES_256_GCM,
    };
    let key = LessSafeKey::new(UnboundKey::new(algorithm, secret).ok()?);
    let (nonce, rest) = sealed.split_first_chunk::<{ aead::NONCE_LEN }>()?;
    let nonce = Nonce::assume_unique_for_key(*nonce);
    let mut plain = rest.to_vec();
    let length = key.open_in_place(nonce, Aad::from(etcd_key), &mut plain).ok()?.len();
    plain.truncate(length);
    Some(plain)
}

fn secretbox(secret: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
    let (nonce, rest) = sealed.split_first_chunk::<24>()?;
    XSalsa20Poly1305::new_from_slice(secret).ok()?.decrypt(&(*nonce).into(), rest).ok()
}
