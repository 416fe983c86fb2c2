//! Which key a value names in its first bytes.

use std::fmt;

pub(super) const ENCRYPTED: &str = "k8s:enc:";

/// Keeps a damaged value out of messages.
const LONGEST_PROVIDER: usize = 16;
const LONGEST_NAME: usize = 256;

/// The provider and key with which a value is encrypted at rest.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyLabel {
    /// Such as `aescbc` or `kms`.
    pub provider: String,
    /// The name of the key, or of the KMS plugin.
    pub name: String,
}

impl KeyLabel {
    /// `None` if the value is not encrypted. Only a configuration says where a name with colons ends, so the name is
    /// cut at its first colon, except inside a time: k3s puts the time of a rotation into the names of its keys.
    pub fn of(value: &[u8]) -> Option<Self> {
        let mut parts = value.strip_prefix(ENCRYPTED.as_bytes())?.split(|byte| *byte == b':');
        let provider = parts.next().unwrap_or_default().iter().take(LONGEST_PROVIDER);
        let provider = provider.take_while(|byte| byte.is_ascii_alphanumeric());
        let first = parts.nth(1).unwrap_or_default();
        let time = parts.take_while(|part| continues_a_time(part));
        let time = time.flat_map(|part| b":".iter().chain(part));
        let name: Vec<u8> = first.iter().chain(time).take(LONGEST_NAME).copied().collect();
        Some(Self {
            provider: provider.copied().map(char::from).collect(),
            name: String::from_utf8_lossy(&name).into_owned(),
        })
    }
}

/// The minutes or seconds of `03:04:05Z` or `03:04:05+01:00`.
fn continues_a_time(part: &[u8]) -> bool {
    matches!(
        part,
        [b'0'..=b'5', b'0'..=b'9']
            | [b'0'..=b'5', b'0'..=b'9', b'Z']
            | [b'0'..=b'5', b'0'..=b'9', b'+' | b'-', b'0'..=b'2', b'0'..=b'9']
    )
}

impl fmt::Display for KeyLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} key {:?}", self.provider, self.name)
    }
}
