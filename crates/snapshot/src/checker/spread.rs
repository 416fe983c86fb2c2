//! Pages with overflow, which arrive in several parts.
//!
//! For a large leaf of the bucket `key`, only the keys and a few bytes of each value are read. Any other page is kept
//! completely until its last part arrives, within the limits below.

use super::{
    run::Run,
    scan::{LONGEST_STEP, Scan},
};
use crate::{
    error::Flaw,
    key_sample::{KeySample, RECORD_HEAD},
    layout::{Header, Kind, Slot},
    revision::Revision,
};

/// The longest page that is kept completely. Roles with thousands of permissions need less.
const MAX_PAGE_SIZE: usize = 2 << 20;
/// The limit for all pages that are kept completely, in bytes.
const MAX_MEMORY: usize = 3 << 20;
const MAX_PAGES: usize = 64;
/// Leaves up to this size are kept completely too, because a leaf of another bucket may look like one of `key`.
const MAX_SMALL_LEAF: usize = 64 << 10;
/// The longest key of a record, in bytes.
const KEY: usize = 18;
/// No step of a streamed leaf wants more bytes.
const TAIL: usize = KEY + RECORD_HEAD + LONGEST_STEP;

#[derive(Debug)]
pub(super) struct BufferedPage {
    pub(super) page: u32,
    pub(super) header: Header,
    pub(super) bytes: Vec<u8>,
    length: usize,
}

/// A leaf of the bucket `key` whose last page has not arrived.
#[derive(Debug)]
struct StreamedLeaf {
    page: u32,
    overflow: u32,
    slots: std::vec::IntoIter<Slot>,
    slot: Option<Slot>,
    scan: Option<Scan>,
    run: Run,
    /// The number of bytes before the next page.
    seen: usize,
    /// The end of the previous page. A step may use less than it has waited for, so several can begin there.
    tail: Vec<u8>,
    /// The first bytes and the size of each record that the sample has not seen yet.
    heads: Vec<(Vec<u8>, usize)>,
    result: Option<Result<(), Flaw>>,
}

/// All pages whose overflow has not arrived completely.
#[derive(Debug, Default)]
pub(super) struct OverflowPages {
    wholes: Vec<BufferedPage>,
    passing: Vec<StreamedLeaf>,
}

impl OverflowPages {
    pub(super) fn is_empty(&self) -> bool {
        self.wholes.is_empty() && self.passing.is_empty()
    }

    /// Begins a page of `length` bytes. False if the page would take too much memory.
    pub(super) fn begin(
        &mut self,
        page: u32,
        header: Header,
        kind: Kind,
        slots: Vec<Slot>,
        bytes: &[u8],
        length: usize,
    ) -> bool {
        if self.wholes.len() + self.passing.len() >= MAX_PAGES {
            return false;
        }
        let is_record = |slot: &Slot| {
            let key = bytes.get(slot.at..slot.at + slot.key);
            // The name of a role, such as `frontend_readonly`, may have the shape of a revision. But no transaction has that
            // many changes.
            let revision = key.and_then(Revision::of);
            !slot.is_bucket
                && revision.is_some_and(|(revision, _)| u32::try_from(revision.sub).is_ok())
        };
        let fits = length <= MAX_PAGE_SIZE && self.memory() + length <= MAX_MEMORY;
        let is_passing = kind == Kind::Leaf && slots.first().is_some_and(is_record);
        if is_passing && (length > MAX_SMALL_LEAF || !fits) {
            let mut passing = StreamedLeaf::new(page, header.overflow, slots);
            passing.take(bytes);
            self.passing.push(passing);
            return true;
        }
        if fits {
            let mut whole = Vec::with_capacity(length);
            whole.extend_from_slice(bytes);
            self.wholes.push(BufferedPage { page, header, bytes: whole, length });
        }
        fits
    }

    /// Takes the next page. Returns the completely kept pages whose last part has now arrived.
    pub(super) fn push(&mut self, bytes: &[u8], sample: &mut KeySample) -> Vec<BufferedPage> {
        for passing in &mut self.passing {
            passing.take(bytes);
            for (head, size) in passing.heads.drain(..) {
                sample.add_record(&head, size);
            }
        }
        for whole in &mut self.wholes {
            whole.bytes.extend_from_slice(bytes);
        }
        self.wholes.extract_if(.., |whole| whole.bytes.len() >= whole.length).collect()
    }

    /// Returns the complete leaves: page, overflow and records.
    pub(super) fn records(&mut self) -> Vec<(u32, u32, Result<Run, Flaw>)> {
        let over = self.passing.extract_if(.., |passing| passing.result.is_some());
        over.map(|passing| {
            let result = passing.result.unwrap_or(Ok(()));
            (passing.page, passing.overflow, result.map(|()| passing.run))
        })
        .collect()
    }

    pub(super) fn memory(&self) -> usize {
        let wholes: usize = self.wholes.iter().map(|whole| whole.length).sum();
        let slots: usize = self.passing.iter().map(|passing| passing.slots.len()).sum();
        wholes + slots * size_of::<Slot>() + self.passing.len() * size_of::<StreamedLeaf>()
    }
}

impl StreamedLeaf {
    fn new(page: u32, overflow: u32, slots: Vec<Slot>) -> Self {
        let mut slots = slots.into_iter();
        let slot = slots.next();
        let (run, tail, heads) = (Run::new(0), Vec::new(), Vec::new());
        Self { page, overflow, slots, slot, scan: None, run, seen: 0, tail, heads, result: None }
    }

    fn take(&mut self, bytes: &[u8]) {
        while let (Some(slot), None) = (self.slot, self.result) {
            let (at, length) = self.wants(slot);
            let Some(wanted) = self.read(at, length, bytes) else { break };
            if let Err(flaw) = self.step(slot, &wanted) {
                self.result = Some(Err(flaw));
            }
        }
        if self.slot.is_none() && self.result.is_none() {
            self.result = Some(Ok(()));
        }
        self.seen += bytes.len();
        self.tail.clear();
        self.tail.extend(bytes.rchunks(TAIL).next().unwrap_or_default());
    }

    /// `None` if this part of the leaf ends after `page`.
    fn read(&self, at: usize, length: usize, page: &[u8]) -> Option<Vec<u8>> {
        if at + length > self.seen + page.len() {
            return None;
        }
        let start = (at + self.tail.len()).saturating_sub(self.seen);
        Some(self.tail.iter().chain(page).skip(start).take(length).copied().collect())
    }

    /// The beginning and length of the next wanted bytes in the page.
    fn wants(&self, slot: Slot) -> (usize, usize) {
        match self.scan.and_then(|scan| scan.wants()) {
            Some((at, length)) => (slot.at + slot.key + at, length),
            None => (slot.at, slot.key.min(KEY + 1) + slot.value.min(RECORD_HEAD)),
        }
    }

    fn step(&mut self, slot: Slot, bytes: &[u8]) -> Result<(), Flaw> {
        let flaw = Flaw::Record(slot.index);
        let Some(mut scan) = self.scan else {
            let (key, head) = bytes.split_at_checked(slot.key).ok_or(flaw)?;
            let (revision, is_deletion) =
                Revision::of(key).filter(|_| !slot.is_bucket).ok_or(flaw)?;
            if self.run.records > 0 && revision <= self.run.last {
                return Err(Flaw::Order(slot.index));
            }
            self.heads.push((head.to_vec(), slot.value));
            self.scan = Some(Scan::new(revision, is_deletion, slot.value));
            return Ok(());
        };
        scan.take(bytes).ok_or(flaw)?;
        self.scan = Some(scan);
        if scan.wants().is_none() {
            let (revision, change) = scan.found();
            self.run.add(revision, change);
            self.scan = None;
            self.slot = self.slots.next();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::varint::put_text;

    #[test]
    fn a_large_role_whose_name_looks_like_a_revision_is_kept_whole() {
        let record = Revision { main: 1 << 62, sub: 0 }.to_key(false);
        for (key, wholes) in [(&b"frontend_readonly"[..], 1), (&record, 0)] {
            let slot =
                Slot { index: 0, at: 0, key: key.len(), value: 80_000, is_bucket: false, child: 0 };
            let header = Header { id: 2, flags: 2, count: 1, overflow: 19 };
            let mut pages = OverflowPages::default();
            assert!(pages.begin(2, header, Kind::Leaf, vec![slot], key, 80 << 10));
            assert_eq!(pages.wholes.len(), wholes);
        }
    }

    #[test]
    fn a_short_record_beside_a_large_one_is_read_wherever_a_page_ends() {
        for size in 2000..3100 {
            let (mut bytes, mut slots) = (Vec::new(), Vec::new());
            for (index, size) in [(0, size), (1, 2), (2, 2000)] {
                let key = Revision { main: 7, sub: index.into() }.to_key(false);
                let mut value = vec![0x0a, 1, b'k', 0x10, 7, 0x18, 7, 0x20, 1, 0x2a];
                put_text(&mut value, &vec![0; size]);
                value.extend([0x30, 0x81, 0x82, 3]);
                slots.push(Slot {
                    index,
                    at: bytes.len(),
                    key: key.len(),
                    value: value.len(),
                    is_bucket: false,
                    child: 0,
                });
                bytes.extend([key, value].concat());
            }
            let mut leaf = StreamedLeaf::new(2, 5, slots);
            bytes.chunks(1024).for_each(|page| leaf.take(page));
            assert_eq!((leaf.result, leaf.run.records), (Some(Ok(())), 3), "{size}");
        }
    }
}
