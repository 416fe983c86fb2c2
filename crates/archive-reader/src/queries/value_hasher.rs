//! Tells equal values from different ones within one process, several times as fast as SHA-256.
//!
//! The digest is a GMAC (NIST SP 800-38D) with a random key. Two different values of up to 1 GiB have the same one with
//! a probability below 2^-100. That also holds for values that an attacker has chosen, but only while the digests stay
//! secret, because the nonce is fixed. So never print them, or put them into a store.

use aws_lc_rs::aead::{AES_128_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::error::Unspecified;
use snapshot::Record;

use crate::base::error::{Error, Result};
use crate::base::key::Selection;
use crate::queries::keyspace::{Keyspace, Rows};

/// Computes digests that can only be compared with others of the same hasher.
#[derive(Debug)]
pub struct ValueHasher(LessSafeKey);

impl ValueHasher {
    /// A hasher with a new key.
    pub fn new() -> Result<Self> {
        let mut key = [0; 16];
        aws_lc_rs::rand::fill(&mut key).map_err(failed)?;
        Ok(Self(LessSafeKey::new(UnboundKey::new(&AES_128_GCM, &key).map_err(failed)?)))
    }

    /// The digest of a value, padded with zeros to the length that a row has room for.
    pub fn digest(&self, value: &[u8]) -> Result<[u8; 32]> {
        let nonce = Nonce::assume_unique_for_key([0; NONCE_LEN]);
        let tag =
            self.0.seal_in_place_separate_tag(nonce, Aad::from(value), &mut []).map_err(failed)?;
        let mut digest = [0; 32];
        for (target, byte) in digest.iter_mut().zip(tag.as_ref()) {
            *target = *byte;
        }
        Ok(digest)
    }

    /// Like [`Keyspace::rows_seeing`], but the rows have this hasher's digests.
    pub fn rows(
        &self,
        keyspace: &Keyspace,
        selection: &Selection,
        mut see: impl FnMut(&Record),
    ) -> Result<Rows> {
        keyspace.rows_by(selection, |record| {
            see(record);
            self.digest(&record.value).map(Some)
        })
    }
}

fn failed(_: Unspecified) -> Error {
    Error::Stopped("cannot compare values, because the cryptographic library has failed".to_owned())
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn every_bit_and_the_length_change_the_digest() {
        let mut values: Vec<Vec<u8>> = (0..=300).map(|length| vec![0; length]).collect();
        for bit in 0..300 * 8 {
            let mut value = vec![0; 300];
            value[bit / 8] = 1 << (bit % 8);
            values.push(value);
        }
        let hasher = ValueHasher::new().unwrap();
        let digests: HashSet<_> =
            values.iter().map(|value| hasher.digest(value).unwrap()).collect();
        assert_eq!(digests.len(), values.len());
    }

    #[test]
    fn a_digest_repeats_only_with_the_same_hasher() {
        let [one, other] = [(); 2].map(|()| ValueHasher::new().unwrap());
        assert_eq!(one.digest(b"pear").unwrap(), one.digest(b"pear").unwrap());
        assert_ne!(one.digest(b"pear").unwrap(), other.digest(b"pear").unwrap());
    }
}
