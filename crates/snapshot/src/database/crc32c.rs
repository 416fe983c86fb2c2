//! CRC-32C (Castagnoli), the hash in `etcdutl snapshot status` and the checksum of raft's files.

use crc_fast::{CrcAlgorithm, Digest};

#[derive(Debug, Clone)]
pub(crate) struct Crc32c(Digest);

impl Default for Crc32c {
    fn default() -> Self {
        Self(Digest::new(CrcAlgorithm::Crc32Iscsi))
    }
}

impl Crc32c {
    pub(crate) fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    #[expect(clippy::cast_possible_truncation, reason = "this algorithm has 32 bits")]
    pub(crate) fn finish(&self) -> u32 {
        self.0.finalize() as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// From RFC 3720, appendix B.4, and the check value of the CRC catalogues.
    #[test]
    fn the_hash_is_crc32c_in_any_pieces() {
        for (bytes, expected) in [(&[0; 32][..], 0x8a91_36aa), (b"123456789", 0xe306_9283)] {
            for split in 0..bytes.len() {
                let mut crc = Crc32c::default();
                crc.update(&bytes[..split]);
                crc.update(&bytes[split..]);
                assert_eq!(crc.finish(), expected);
            }
        }
    }
}
