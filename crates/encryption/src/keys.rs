//! Key files, and what is derived from their keys.

use std::fmt;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use age::secrecy::ExposeSecret;
use age::x25519;
use credentials::TextFile;
use hkdf::Hkdf;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use crate::error::{ForeignError, KeyError};
use crate::escrow::{self, Escrow, MAX_ESCROW};
use crate::id::KeyId;

/// Enough for 300 keys with the comments of `age-keygen`. A reader may have to try each key.
const MAX_FILE_SIZE: usize = 64 << 10;
/// How private and public SSH keys begin. The age program accepts them, so people try them here.
const SSH_KEYS: [&str; 4] = ["-----BEGIN OPENSSH", "PuTTY-User-Key-File", "ssh-", "ecdsa-sha2-"];
const SALT: &[u8] = b"etcd-operator/backup-key/v1";

/// The keys of a key file, and the escrow recipients. The default has no key. Clones are cheap.
#[derive(Clone, Default)]
pub struct Keys {
    keys: Arc<[Key]>,
    escrow: Arc<[Escrow]>,
}

pub(crate) struct Key {
    pub(crate) id: KeyId,
    pub(crate) identity: x25519::Identity,
    mac: Hmac<Sha256>,
}

impl Key {
    fn derive(identity: x25519::Identity) -> Option<Self> {
        let text = identity.to_string();
        let hkdf = Hkdf::<Sha256>::new(Some(SALT), text.expose_secret().as_bytes());
        let (mut id, mut mac) = ([0; 8], [0; 32]);
        hkdf.expand(b"id", &mut id).ok()?;
        hkdf.expand(b"mac", &mut mac).ok()?;
        Some(Self { id: KeyId::new(id), identity, mac: Hmac::new_from_slice(&mac).ok()? })
    }

    fn hmac(&self, path: &str, bytes: &[u8]) -> Hmac<Sha256> {
        self.mac.clone().chain_update(path).chain_update([0]).chain_update(bytes)
    }

    pub(crate) fn sign(&self, path: &str, bytes: &[u8]) -> [u8; 32] {
        self.hmac(path, bytes).finalize().into_bytes().into()
    }

    /// Compares in constant time.
    pub(crate) fn has_signed(&self, path: &str, bytes: &[u8], mac: &[u8]) -> bool {
        self.hmac(path, bytes).verify_slice(mac).is_ok()
    }
}

impl Keys {
    /// The text of a key file with one new key.
    #[expect(deprecated, reason = "the age of current distributions cannot read post-quantum keys")]
    pub fn generate() -> String {
        format!("{}\n", x25519::Identity::generate().to_string().expose_secret())
    }

    /// Reads a key file. The error names the file.
    pub fn read(file: &Path) -> Result<Self, KeyError> {
        let name = file.display().to_string();
        if name.to_ascii_uppercase().contains("AGE-SECRET-KEY-") {
            return Err(KeyError::new(
                "the key was passed in place of a file; write it into a file, and pass that file's path",
            ));
        }
        let bytes = TextFile::read(file)
            .map(TextFile::into_bytes)
            .map_err(|error| KeyError::new(format!("cannot read the key file {name}: {error}")))?;
        Self::parse(&format!("the key file {name}"), &bytes)
    }

    /// Reads the content of a key file, also as Windows editors and PowerShell save it. `what` names it in errors.
    pub fn parse(what: &str, bytes: &[u8]) -> Result<Self, KeyError> {
        let bad = |problem: &str| KeyError::new(format!("{what} {problem}"));
        if bytes.len() > MAX_FILE_SIZE {
            return Err(bad("is larger than 64 KiB; use a file that `age-keygen` wrote"));
        }
        let text =
            credentials::decode(bytes).map_err(|why| bad(&format!("cannot be read: {why}")))?;
        let mut keys = Vec::<Key>::new();
        for (line, number) in text.lines().map(str::trim).zip(1..) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let key = line.parse().ok().and_then(Key::derive);
            let key = key.ok_or_else(|| bad(&why_not_a_key(line, number)))?;
            keys.retain(|other| other.id != key.id);
            keys.push(key);
        }
        if keys.is_empty() {
            return Err(bad("contains no key; `age-keygen` creates one"));
        }
        Ok(Self { keys: keys.into(), escrow: Arc::default() })
    }

    /// These keys with escrow recipients.
    pub fn with_escrow(self, escrow: Vec<Escrow>) -> Result<Self, KeyError> {
        if escrow.len() > MAX_ESCROW {
            let problem =
                format!("there are more than {MAX_ESCROW} escrow recipients; remove some");
            return Err(KeyError::new(problem));
        }
        Ok(Self { escrow: escrow.into(), ..self })
    }

    /// Whether there is no key, so that nothing is encrypted.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// The key that writes.
    pub fn current(&self) -> Option<KeyId> {
        self.ids().last()
    }

    /// All keys, in the order of the file.
    pub fn ids(&self) -> impl Iterator<Item = KeyId> {
        self.keys.iter().map(|key| key.id)
    }

    /// Whether this key is among them.
    pub fn contains(&self, id: KeyId) -> bool {
        self.key(id).is_some()
    }

    /// The escrow recipients.
    pub fn escrow(&self) -> &[Escrow] {
        &self.escrow
    }

    /// The key file, encrypted to the escrow recipients.
    pub fn escrowed(&self) -> std::io::Result<Vec<u8>> {
        escrow::encrypt(&self.escrow, self.to_key_file().as_bytes())
    }

    /// Decrypts the result of [`Self::escrowed`] with these escrow keys. Anybody who knows an escrow recipient can write
    /// such a file, so the caller must check that it contains a key whose ID is known from elsewhere.
    pub fn recover(&self, escrowed: &[u8]) -> Result<Self, KeyError> {
        let damaged = || KeyError::new("it is damaged");
        let mut plain = self.foreign_decryptor(escrowed).map_err(|error| match error {
            ForeignError::OtherKey => KeyError::new("it is encrypted to another escrow key"),
            _ => damaged(),
        })?;
        let mut bytes = Vec::new();
        plain.read_to_end(&mut bytes).map_err(|_| damaged())?;
        Self::parse("it", &bytes)
    }

    /// The text of a key file with these keys. It is secret.
    pub fn to_key_file(&self) -> String {
        let line = |key: &Key| {
            format!("# key ID: {}\n{}\n", key.id, key.identity.to_string().expose_secret())
        };
        self.keys.iter().map(line).collect()
    }

    /// The MAC of an object's bytes at this path. `None` without that key.
    pub fn sign(&self, id: KeyId, path: &str, bytes: &[u8]) -> Option<[u8; 32]> {
        Some(self.key(id)?.sign(path, bytes))
    }

    /// Whether `mac` is the result of [`Self::sign`].
    pub fn has_signed(&self, id: KeyId, path: &str, bytes: &[u8], mac: &[u8]) -> bool {
        self.key(id).is_some_and(|key| key.has_signed(path, bytes, mac))
    }

    pub(crate) fn key(&self, id: KeyId) -> Option<&Key> {
        self.keys.iter().find(|key| key.id == id)
    }

    pub(crate) fn all(&self) -> &[Key] {
        &self.keys
    }
}

fn why_not_a_key(line: &str, number: u32) -> String {
    if line.starts_with("age1") || line.starts_with("Public key:") {
        format!(
            "has a public key in line {number}; use the secret key, which begins with AGE-SECRET-KEY-1"
        )
    } else if line.starts_with("age-encryption.org/") || line.starts_with("-----BEGIN AGE") {
        "is encrypted; decrypt it first with `age -d`".to_owned()
    } else if line.starts_with("AGE-SECRET-KEY-PQ") || line.starts_with("AGE-PLUGIN-") {
        format!(
            "has a post-quantum or plugin key in line {number}; use a key from `age-keygen` without options"
        )
    } else if SSH_KEYS.iter().any(|start| line.starts_with(start)) {
        format!(
            "has an SSH key in line {number}, which is not supported; use a key from `age-keygen`"
        )
    } else if line.starts_with("-----BEGIN ") {
        format!(
            "has an SSH, TLS or PGP key or a certificate in line {number}; use a key from `age-keygen`"
        )
    } else {
        format!("has no valid key in line {number}; use a file that `age-keygen` wrote, unchanged")
    }
}

/// Shows only the IDs.
impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.ids().map(String::from)).finish()
    }
}
