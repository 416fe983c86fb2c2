//! Collects pages with overflow, which arrive in several parts, in bounded memory.
//!
//! A large leaf of the bucket `key` is read as it arrives, by a [`StreamedLeaf`]. Any other page is buffered until its
//! last part arrives, within the limits below.

use super::streamed_leaf::{FinishedLeaf, StreamedLeaf};
use crate::{
    key_sample::KeySample,
    layout::{Header, Kind, Slot},
    revision::Revision,
};

/// The longest page that is buffered. Roles with thousands of permissions need less.
const MAX_PAGE_SIZE: usize = 2 << 20;
/// The limit for all buffered pages, in bytes.
const MAX_MEMORY: usize = 3 << 20;
const MAX_PAGES: usize = 64;
/// Leaves up to this size are buffered too, because a leaf of another bucket may look like one of `key`.
const MAX_SMALL_LEAF: usize = 64 << 10;

#[derive(Debug)]
pub(super) struct BufferedPage {
    pub(super) page: u32,
    pub(super) header: Header,
    pub(super) bytes: Vec<u8>,
    length: usize,
}

/// All pages whose overflow has not arrived completely.
#[derive(Debug, Default)]
pub(super) struct OverflowPages {
    buffered: Vec<BufferedPage>,
    streamed: Vec<StreamedLeaf>,
}

enum Handling {
    Buffer,
    Stream,
    /// The page would take too much memory.
    Skip,
}

impl OverflowPages {
    pub(super) fn is_empty(&self) -> bool {
        self.buffered.is_empty() && self.streamed.is_empty()
    }

    /// Begins a page of `length` bytes. False if the page would take too much memory.
    pub(super) fn begin(
        &mut self,
        page: u32,
        header: Header,
        kind: Kind,
        slots: Vec<Slot>,
        first_part: &[u8],
        length: usize,
    ) -> bool {
        let is_key_leaf =
            kind == Kind::Leaf && slots.first().is_some_and(|slot| is_record(slot, first_part));
        match self.handling(is_key_leaf, length) {
            Handling::Buffer => {
                let mut bytes = Vec::with_capacity(length);
                bytes.extend_from_slice(first_part);
                self.buffered.push(BufferedPage { page, header, bytes, length });
                true
            }
            Handling::Stream => {
                let mut leaf = StreamedLeaf::new(page, header.overflow, slots);
                leaf.push(first_part);
                self.streamed.push(leaf);
                true
            }
            Handling::Skip => false,
        }
    }

    fn handling(&self, is_key_leaf: bool, length: usize) -> Handling {
        if self.buffered.len() + self.streamed.len() >= MAX_PAGES {
            return Handling::Skip;
        }
        let fits = length <= MAX_PAGE_SIZE && self.memory() + length <= MAX_MEMORY;
        if is_key_leaf && (length > MAX_SMALL_LEAF || !fits) {
            Handling::Stream
        } else if fits {
            Handling::Buffer
        } else {
            Handling::Skip
        }
    }

    /// Adds the file's next page to every unfinished page.
    pub(super) fn push(&mut self, part: &[u8], sample: &mut KeySample) {
        for leaf in &mut self.streamed {
            leaf.push(part);
            leaf.add_records_to(sample);
        }
        for page in &mut self.buffered {
            page.bytes.extend_from_slice(part);
        }
    }

    pub(super) fn take_complete_pages(&mut self) -> Vec<BufferedPage> {
        self.buffered.extract_if(.., |page| page.bytes.len() >= page.length).collect()
    }

    pub(super) fn take_finished_leaves(&mut self) -> Vec<FinishedLeaf> {
        self.streamed.extract_if(.., |leaf| leaf.is_finished()).map(StreamedLeaf::finish).collect()
    }

    pub(super) fn memory(&self) -> usize {
        let buffered: usize = self.buffered.iter().map(|page| page.length).sum();
        let streamed: usize = self.streamed.iter().map(StreamedLeaf::memory).sum();
        buffered + streamed
    }
}

/// Whether the entry looks like one of the bucket `key`.
fn is_record(slot: &Slot, page: &[u8]) -> bool {
    let key = page.get(slot.at..slot.at + slot.key);
    // The name of a role, such as `frontend_readonly`, may have the shape of a revision. But no transaction has that
    // many changes.
    let revision = key.and_then(Revision::of);
    !slot.is_bucket && revision.is_some_and(|(revision, _)| u32::try_from(revision.sub).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_role_whose_name_looks_like_a_revision_is_kept_whole() {
        let record = Revision { main: 1 << 62, sub: 0 }.to_key(false);
        for (key, buffered) in [(&b"frontend_readonly"[..], 1), (&record, 0)] {
            let slot =
                Slot { index: 0, at: 0, key: key.len(), value: 80_000, is_bucket: false, child: 0 };
            let header = Header { id: 2, flags: 2, count: 1, overflow: 19 };
            let mut pages = OverflowPages::default();
            assert!(pages.begin(2, header, Kind::Leaf, vec![slot], key, 80 << 10));
            assert_eq!(pages.buffered.len(), buffered);
        }
    }
}
