//! Compresses a block into a gzip member, with the faster of two levels if that costs little space.
//!
//! For Kubernetes objects level 1 of libdeflate needs half the time of level 6, and the result is a tenth larger.
//! For some other data it is half as large again. So from time to time a block is compressed with both levels, and
//! the result decides about the next blocks.
//!
//! Size left, and processor time for each GB, of objects of a real API server:
//!
//! | | protobuf | JSON |
//! |---|---|---|
//! | level 1 | 20.1 %, 6.4 s | 21.0 %, 7.1 s |
//! | level 6 | 18.7 %, 11.7 s | 18.8 %, 11.1 s |
//! | `gzip -6` | 18.9 %, 24 s | 18.9 %, 30 s |

use std::fmt;
use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, Ordering},
};

use bytes::Bytes;
use flate2::Crc;
use libdeflater::{CompressionLvl, Compressor};

use super::header::{self, HEADER, TRAILER};
use crate::error::{Error, Result};

/// The raw bytes of one member. Members are compressed independently of each other; with 1 MiB that costs less than one
/// percent of the size.
pub const BLOCK: usize = 1 << 20;
/// Measured with the database of a control plane: 354 MB/s, 24.8 % of the size, where zlib-rs at 6 has
/// 181 MB/s and 24.5 %, and `gzip -6` 24.7 %.
const QUICK: i32 = 1;
/// For most data two percent smaller than `gzip -6`, with about the speed of zlib-rs.
const SMALL: i32 = 6;
/// One block in this many is compressed twice, which costs a few percent of the time.
const SAMPLE_INTERVAL: u64 = 64;
/// The result of the faster level may be a sixth larger. Processor time beside an etcd is more expensive than space
/// in a store, and no block of Kubernetes objects needed more in the measurements.
const MAX_LOSS: usize = 6;

/// The result of the last sample, shared by all threads of a backup.
#[derive(Debug, Default)]
pub(super) struct Levels {
    blocks: AtomicU64,
    is_quick_enough: AtomicBool,
}

impl Levels {
    /// Begins with the faster level, as if a sample had chosen it.
    pub(super) fn quick() -> Self {
        Self { blocks: AtomicU64::new(1), is_quick_enough: AtomicBool::new(true) }
    }
}

/// The compressors and the buffer of one thread.
pub(super) struct Packer {
    levels: Arc<Levels>,
    quick: Compressor,
    /// Created when it is first needed.
    small: Option<Compressor>,
    packed: Vec<u8>,
}

impl Packer {
    pub(super) fn new(levels: Arc<Levels>) -> Result<Self> {
        Ok(Self { levels, quick: compressor(QUICK)?, small: None, packed: Vec::new() })
    }

    /// Compresses at most one block.
    pub(super) fn pack(&mut self, raw: &[u8]) -> Result<Bytes> {
        let number = self.levels.blocks.fetch_add(1, Ordering::Relaxed);
        if number.is_multiple_of(SAMPLE_INTERVAL) {
            let quick = self.quick(raw)?;
            let small = self.small(raw)?;
            let tolerable = small.len().saturating_add(small.len() / MAX_LOSS);
            self.levels.is_quick_enough.store(quick.len() <= tolerable, Ordering::Relaxed);
            return Ok(if quick.len() < small.len() { quick } else { small });
        }
        if self.levels.is_quick_enough.load(Ordering::Relaxed) {
            self.quick(raw)
        } else {
            self.small(raw)
        }
    }

    fn quick(&mut self, raw: &[u8]) -> Result<Bytes> {
        member(&mut self.quick, &mut self.packed, raw)
    }

    fn small(&mut self, raw: &[u8]) -> Result<Bytes> {
        let small = match &mut self.small {
            Some(small) => small,
            none => none.insert(compressor(SMALL)?),
        };
        member(small, &mut self.packed, raw)
    }
}

fn compressor(level: i32) -> Result<Compressor> {
    let level = CompressionLvl::new(level).map_err(|error| failed(&format!("{error:?}")))?;
    Ok(Compressor::new(level))
}

fn member(deflate: &mut Compressor, packed: &mut Vec<u8>, raw: &[u8]) -> Result<Bytes> {
    packed.resize(deflate.deflate_compress_bound(raw.len().max(BLOCK)), 0);
    let length = deflate.deflate_compress(raw, packed).map_err(|error| failed(&error))?;
    let packed = packed.get(..length).unwrap_or_default();
    // Allocates the exact size: members may have to wait for the store.
    let mut member = Vec::with_capacity(HEADER.saturating_add(length).saturating_add(TRAILER));
    header::begin(&mut member);
    member.extend_from_slice(packed);
    let mut crc = Crc::new();
    crc.update(raw);
    header::end(&mut member, crc.sum(), crc.amount());
    Ok(member.into())
}

impl fmt::Debug for Packer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Packer({:?})", self.levels)
    }
}

/// The error for a failed compression.
pub(super) fn failed(error: &dyn ToString) -> Error {
    Error::Other { what: "compressing".to_owned(), detail: error.to_string() }
}

#[cfg(test)]
mod tests {
    use super::super::tests::text;
    use super::*;

    /// Random bytes, which cannot be compressed.
    fn noise(length: usize) -> Vec<u8> {
        let mut random = fastrand::Rng::with_seed(7);
        (0..length).map(|_| random.u8(..)).collect()
    }

    fn packer() -> (Arc<Levels>, Packer) {
        let levels = Arc::new(Levels::default());
        (levels.clone(), Packer::new(levels).unwrap())
    }

    #[test]
    fn what_the_quick_level_makes_nearly_as_small_is_left_to_it() {
        let (levels, mut packer) = packer();
        packer.pack(&noise(BLOCK)).unwrap();
        assert!(levels.is_quick_enough.load(Ordering::Relaxed));
        let raw = text(BLOCK);
        assert_eq!(packer.pack(&raw).unwrap(), packer.quick(&raw).unwrap());
    }

    #[test]
    fn what_the_quick_level_makes_much_larger_is_not_left_to_it() {
        let (levels, mut packer) = packer();
        let raw = text(BLOCK);
        for _ in 0..2 {
            assert_eq!(packer.pack(&raw).unwrap(), packer.small(&raw).unwrap());
            assert!(!levels.is_quick_enough.load(Ordering::Relaxed));
        }
    }

    #[test]
    fn a_change_of_the_data_is_noticed() {
        let (levels, mut packer) = packer();
        let (noise, text) = (noise(10_000), text(10_000));
        for _ in 0..SAMPLE_INTERVAL {
            packer.pack(&noise).unwrap();
        }
        assert!(levels.is_quick_enough.load(Ordering::Relaxed));
        packer.pack(&text).unwrap();
        assert!(!levels.is_quick_enough.load(Ordering::Relaxed));
    }
}
