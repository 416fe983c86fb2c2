//! Compresses a block into a gzip member, at the faster of two levels if that costs little space.
//!
//! For Kubernetes objects as protobuf, level 1 of libdeflate needs two thirds of the time of level 6, and the result is
//! 8 % larger. For JSON it is almost a quarter larger. So from time to time a block is compressed at both levels, and
//! the result decides about the next blocks.
//!
//! After a block that has hardly shrunk, a few excerpts show whether the next one is worth compressing at all.

use std::fmt;
use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, Ordering},
};

use bytes::Bytes;
use flate2::{Compress, Compression, Crc, FlushCompress, Status};
use libdeflater::{CompressionLvl, Compressor};

use super::header::{self, HEADER, TRAILER};
use super::sparse;
use crate::{
    base::pool::Pool,
    error::{Error, Result},
};

/// The raw bytes of one member. Members are compressed independently of each other; with 1 MiB that costs less than one
/// percent of the size.
pub const BLOCK: usize = 1 << 20;
/// The levels of libdeflate.
const QUICK: i32 = 1;
const SMALL: i32 = 6;
/// Room for a block that cannot be compressed: at worst nine bits for each byte, and the headers.
const LONGEST_DEFLATED: usize = BLOCK + BLOCK / 4;
/// One block in this many is compressed twice, which costs a few percent of the time.
const SAMPLE_INTERVAL: u64 = 128;
/// Shorter blocks always go to flate2. It takes them about a millisecond, so a sample would not pay.
const SHORTEST_QUICK: usize = 64 << 10;
/// The result of the faster level may be a sixth larger. Processor time beside an etcd is more expensive than space
/// in a store, and no block of Kubernetes objects needed more in the measurements.
const MAX_LOSS: usize = 6;

/// The excerpts are this many bytes from each of sixteen parts of a block.
const EXCERPT: usize = 2 << 10;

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

/// The compressor and the buffers of one thread.
pub(super) struct Packer {
    levels: Arc<Levels>,
    /// Created when it is first needed.
    quick: Option<Compressor>,
    /// Freeing so large a buffer would make glibc keep later ones in the arena of each thread.
    output: Option<Vec<u8>>,
    members: Pool,
    /// Whether the last block kept more than half of its size.
    was_dense: bool,
    sparse: Vec<u8>,
}

impl Packer {
    pub(super) fn new(levels: Arc<Levels>) -> Self {
        Self {
            levels,
            quick: None,
            output: None,
            members: Pool::default(),
            was_dense: false,
            sparse: Vec::new(),
        }
    }

    /// Compresses at most one block.
    pub(super) fn pack(&mut self, raw: &[u8]) -> Result<Bytes> {
        if raw.len() < SHORTEST_QUICK {
            return self.with_flate2(raw);
        }
        let is_sample =
            self.levels.blocks.fetch_add(1, Ordering::Relaxed).is_multiple_of(SAMPLE_INTERVAL);
        let member = if !is_sample && self.was_dense && self.is_random(raw)? {
            sparse::deflate(raw, &mut self.sparse);
            member(&self.sparse, raw, &self.members)
        } else {
            self.compress(raw, is_sample)?
        };
        self.was_dense = member.len() > raw.len() / 2;
        Ok(member)
    }

    /// Whether compression saves less than a sixteenth of the excerpts, apart from their runs of zeros.
    fn is_random(&mut self, raw: &[u8]) -> Result<bool> {
        // The odd length moves the excerpts across the database's pages.
        let parts = raw.chunks(raw.len() / 16 + 257).filter_map(|part| part.get(..EXCERPT));
        let excerpts = parts.collect::<Vec<_>>().concat();
        sparse::deflate(&excerpts, &mut self.sparse);
        Ok(self.quick(&excerpts)?.len() >= self.sparse.len() - self.sparse.len() / 16)
    }

    fn compress(&mut self, raw: &[u8], is_sample: bool) -> Result<Bytes> {
        if is_sample {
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
        let mut quick = self.quick.take().map_or_else(|| compressor(QUICK), Ok)?;
        let member = self.with_libdeflate(&mut quick, raw);
        self.quick = Some(quick);
        member
    }

    /// Does not keep its compressor, which has 650 kB and is rarely needed.
    fn small(&mut self, raw: &[u8]) -> Result<Bytes> {
        self.with_libdeflate(&mut compressor(SMALL)?, raw)
    }

    fn with_libdeflate(&mut self, compressor: &mut Compressor, raw: &[u8]) -> Result<Bytes> {
        let output = self.output.get_or_insert_with(|| vec![0; LONGEST_DEFLATED]);
        let length = compressor.deflate_compress(raw, output).map_err(|error| failed(&error))?;
        Ok(member(output.get(..length).unwrap_or_default(), raw, &self.members))
    }

    fn with_flate2(&mut self, raw: &[u8]) -> Result<Bytes> {
        let mut encoder = Compress::new(Compression::default(), false);
        let output = self.output.get_or_insert_with(|| vec![0; LONGEST_DEFLATED]);
        let status = encoder.compress(raw, output, FlushCompress::Finish);
        if status.map_err(|error| failed(&error))? != Status::StreamEnd {
            return Err(failed(&"a block does not fit its buffer; please report this as a bug"));
        }
        let length = usize::try_from(encoder.total_out()).map_err(|error| failed(&error))?;
        Ok(member(output.get(..length).unwrap_or_default(), raw, &self.members))
    }
}

fn compressor(level: i32) -> Result<Compressor> {
    CompressionLvl::new(level).map(Compressor::new).map_err(|error| failed(&format!("{error:?}")))
}

fn member(deflated: &[u8], raw: &[u8], pool: &Pool) -> Bytes {
    let mut member = pool.take();
    member.clear();
    // Allocates no more than needed: members may have to wait for the store.
    member.reserve_exact(deflated.len().saturating_add(HEADER + TRAILER));
    header::begin(&mut member);
    member.extend_from_slice(deflated);
    let mut crc = Crc::new();
    crc.update(raw);
    header::end(&mut member, crc.sum(), u32::try_from(raw.len()).unwrap_or(u32::MAX));
    pool.lend(member)
}

impl fmt::Debug for Packer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Packer({:?})", self.levels)
    }
}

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
        (levels.clone(), Packer::new(levels))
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
    fn random_values_are_stored_without_the_zeros_between_them() {
        let mut pages = noise(BLOCK);
        pages.chunks_mut(4096).for_each(|page| page[3000..].fill(0));
        let (_, mut packer) = packer();
        let compressed = packer.pack(&pages).unwrap();
        let stored = packer.pack(&pages).unwrap();
        assert!(stored != compressed && stored.len() < compressed.len() * 103 / 100);
        assert!(packer.pack(&text(BLOCK)).unwrap().len() < BLOCK / 3);
    }

    #[test]
    fn a_short_block_goes_to_flate2() {
        let mut packer = Packer::new(Arc::new(Levels::quick()));
        let raw = text(1000);
        assert_eq!(packer.pack(&raw).unwrap(), packer.with_flate2(&raw).unwrap());
    }

    #[test]
    fn a_change_of_the_data_is_noticed() {
        let (levels, mut packer) = packer();
        let (noise, text) = (noise(SHORTEST_QUICK), text(SHORTEST_QUICK));
        for _ in 0..SAMPLE_INTERVAL {
            packer.pack(&noise).unwrap();
        }
        assert!(levels.is_quick_enough.load(Ordering::Relaxed));
        packer.pack(&text).unwrap();
        assert!(!levels.is_quick_enough.load(Ordering::Relaxed));
    }
}
