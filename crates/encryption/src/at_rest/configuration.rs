//! Reads the keys of an `EncryptionConfiguration`.
//!
//! A value names its key, so the resources that a provider is listed for do not matter. No error quotes the file,
//! because a mistake can put a secret into any field.

use base64::Engine;
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use credentials::YamlError;
use serde::Deserialize;

use super::key::Key;
use super::provider::Provider;

/// Go's decoder ignores the unused bits of the last character, and people type secrets by hand.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true),
);
pub(super) const MAX_FILE_SIZE: usize = 1 << 20;
const ADVICE: &str = "pass the file of the API server's --encryption-provider-config";

#[derive(Deserialize)]
struct Configuration {
    resources: Vec<Resources>,
}

#[derive(Deserialize)]
struct Resources {
    providers: Vec<Providers>,
}

/// `identity` and `kms` have no keys.
#[derive(Deserialize)]
struct Providers {
    aescbc: Option<Entries>,
    aesgcm: Option<Entries>,
    secretbox: Option<Entries>,
}

#[derive(Deserialize)]
struct Entries {
    keys: Vec<Entry>,
}

#[derive(Deserialize)]
struct Entry {
    name: String,
    secret: String,
}

/// An error continues a sentence that begins with the file's name.
pub(super) fn keys(bytes: &[u8]) -> Result<Vec<Key>, String> {
    if bytes.len() > MAX_FILE_SIZE {
        return Err(format!("is larger than 1 MiB; {ADVICE}"));
    }
    let text = credentials::decode(bytes).map_err(|why| format!("cannot be read: {why}"))?;
    let documents: Vec<Configuration> =
        credentials::parse_yaml(&text).map_err(|error| match error {
            YamlError::Invalid { line, .. } => {
                let line = line.map_or_default(|line| format!(" (see line {line})"));
                format!("is not a valid EncryptionConfiguration{line}; {ADVICE}")
            }
            limit @ YamlError::Aliases => format!("is too large: {limit}"),
        })?;
    if documents.is_empty() {
        return Err(format!("is empty; {ADVICE}"));
    }
    let resources = documents.into_iter().flat_map(|document| document.resources);
    let mut keys = Vec::new();
    for Providers { aescbc, aesgcm, secretbox } in resources.flat_map(|it| it.providers) {
        for (provider, entries) in [
            (Provider::AesCbc, aescbc),
            (Provider::AesGcm, aesgcm),
            (Provider::Secretbox, secretbox),
        ] {
            for Entry { name, secret } in entries.into_iter().flat_map(|it| it.keys) {
                let secret = decode(provider, &secret).map_err(|problem| {
                    let (number, provider) = (keys.len() + 1, provider.name());
                    format!("has an invalid secret in key number {number} ({provider}): {problem}")
                })?;
                keys.push(Key { provider, name, secret });
            }
        }
    }
    Ok(keys)
}

fn decode(provider: Provider, secret: &str) -> Result<Vec<u8>, String> {
    let decoded = BASE64.decode(secret.replace(['\r', '\n'], ""));
    let secret = decoded.map_err(|_| "it is not Base64".to_owned())?;
    let (lengths, in_words) = provider.lengths();
    if !lengths.contains(&secret.len()) {
        return Err(format!("it has {} bytes instead of {in_words}", secret.len()));
    }
    Ok(secret)
}
