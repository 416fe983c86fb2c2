//! Hashes of single keys, with which two etcd clusters are compared without moving their values.
//!
//! etcd's `HashKV` cannot compare a restored cluster with its source: it covers the history since the last compaction,
//! which differs, and it blocks the member's writes.

use std::time::Duration;

use aws_lc_rs::digest::{Context, SHA256};
use base64::{Engine, prelude::BASE64_STANDARD};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tokio::time::{Instant, sleep};

use crate::{client::MemberClient, error::Error, kv::KeyValue};

/// One call reads about this many bytes, or this many keys.
const MAX_BYTES: usize = 4 << 20;
const MAX_KEYS: usize = 20_000;
/// After each page etcd is left alone for as long as the page took. A page that took longer than this was mostly
/// waiting for the network or a disk.
const LONGEST_PAUSE: Duration = Duration::from_millis(4);

/// Stands for a key with all that etcd stores about it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Fingerprint {
    /// The key's name.
    #[serde(serialize_with = "to_base64", deserialize_with = "from_base64")]
    pub key: Vec<u8>,
    /// The revision that last changed it.
    pub mod_revision: i64,
    /// The SHA-256 of its create revision, version, lease and value.
    #[serde(serialize_with = "to_base64", deserialize_with = "from_base64")]
    pub hash: Vec<u8>,
}

impl From<KeyValue> for Fingerprint {
    fn from(one: KeyValue) -> Self {
        let numbers = [one.create_revision, one.version, one.lease].map(i64::to_be_bytes);
        // Without SHA instructions, aws-lc is twice as fast as sha2.
        let mut hash = Context::new(&SHA256);
        hash.update(numbers.as_flattened());
        hash.update(&one.value);
        Self { key: one.key, mod_revision: one.mod_revision, hash: hash.finish().as_ref().to_vec() }
    }
}

/// The fingerprints of consecutive keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Fingerprints {
    /// The ID of the etcd cluster, in hexadecimal.
    pub cluster_id: String,
    /// True if etcd has compacted the requested revision, so that these are the present keys.
    pub is_present: bool,
    /// In the order of their names.
    pub keys: Vec<Fingerprint>,
    /// Whether more keys may follow in the requested range.
    pub more: bool,
    /// The bytes of the keys and values that were read.
    pub bytes: usize,
}

impl MemberClient {
    /// Reads the first keys from `from` on at a revision, or in the present if that revision is compacted.
    ///
    /// With `until`, reads only keys before it. etcd counts all keys in the range of each request, and applies no write
    /// meanwhile. So a caller that can tell where the page ends should say so.
    pub async fn fingerprints(
        &self,
        from: &[u8],
        until: Option<&[u8]>,
        revision: i64,
    ) -> Result<Fingerprints, Error> {
        let cluster_id = format!("{:016x}", self.status().await?.cluster_id.0);
        let (read, is_present) = match self.read_fingerprints(from, until, revision).await {
            Err(Error::Compacted) => (self.read_fingerprints(from, until, 0).await?, true),
            read => (read?, false),
        };
        Ok(Fingerprints { cluster_id, is_present, ..read })
    }

    async fn read_fingerprints(
        &self,
        from: &[u8],
        until: Option<&[u8]>,
        revision: i64,
    ) -> Result<Fingerprints, Error> {
        let mut pages = self.pages(b"", revision).starting_at(from).in_small_pages(until);
        let mut read = Fingerprints::default();
        while !read.more {
            let asked = Instant::now();
            let page = match pages.next().await {
                Ok(Some(page)) => page,
                Ok(None) => break,
                // The present can be compacted between two pages as well. The caller's next call continues from here.
                Err(Error::Compacted) if !read.keys.is_empty() => {
                    return Ok(Fingerprints { more: true, ..read });
                }
                Err(error) => return Err(error),
            };
            sleep(asked.elapsed().min(LONGEST_PAUSE)).await;
            read.bytes += page.iter().map(|one| one.key.len() + one.value.len()).sum::<usize>();
            read.keys.extend(page.into_iter().map(Fingerprint::from));
            read.more = read.bytes >= MAX_BYTES || read.keys.len() >= MAX_KEYS;
        }
        Ok(read)
    }
}

fn to_base64<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&BASE64_STANDARD.encode(bytes))
}

fn from_base64<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    BASE64_STANDARD.decode(String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
}

#[cfg(test)]
mod tests {
    use sha2::{Digest, Sha256};

    use super::*;

    /// A drill compares its own fingerprints with those of a sidecar, which may be of another release.
    #[test]
    fn the_hash_is_the_one_that_earlier_releases_compute() {
        let (key, value) = (b"fruit".to_vec(), b"pear".to_vec());
        let stored =
            KeyValue { key, value, create_revision: 2, mod_revision: 9, version: 3, lease: 4 };
        let hashed = b"\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x04pear";
        assert_eq!(Fingerprint::from(stored).hash, Sha256::digest(hashed).as_slice());
    }
}
