//! Checks a large leaf of the bucket `key` while its parts arrive. Reads only the keys and a few bytes of each value.

use super::{
    run::Run,
    scan::{LONGEST_STEP, Scan},
};
use crate::{
    error::Flaw,
    key_sample::{KeySample, RECORD_HEAD},
    layout::Slot,
    revision::Revision,
};

/// The longest key of a record, in bytes.
const LONGEST_KEY: usize = 18;
/// No step wants more bytes.
const TAIL: usize = LONGEST_KEY + RECORD_HEAD + LONGEST_STEP;

/// A leaf whose last part has not arrived.
#[derive(Debug)]
pub(super) struct StreamedLeaf {
    page: u32,
    overflow: u32,
    later_slots: std::vec::IntoIter<Slot>,
    /// `None` after the last record.
    current_slot: Option<Slot>,
    /// `None` until the current record's key has been read.
    value_scan: Option<Scan>,
    summary: Run,
    /// The number of bytes before the next part.
    received: usize,
    /// The end of the previous part. A step may use less than it has waited for, so several can begin there.
    tail: Vec<u8>,
    /// The first bytes and the size of each record that the sample has not seen yet.
    unsampled: Vec<(Vec<u8>, usize)>,
    result: Option<Result<(), Flaw>>,
}

/// A leaf that was read up to its last record or its first flaw.
pub(super) struct FinishedLeaf {
    pub(super) page: u32,
    pub(super) overflow: u32,
    pub(super) summary: Result<Run, Flaw>,
}

impl StreamedLeaf {
    pub(super) fn new(page: u32, overflow: u32, slots: Vec<Slot>) -> Self {
        let mut later_slots = slots.into_iter();
        let current_slot = later_slots.next();
        Self {
            page,
            overflow,
            later_slots,
            current_slot,
            value_scan: None,
            summary: Run::new(0),
            received: 0,
            tail: Vec::new(),
            unsampled: Vec::new(),
            result: None,
        }
    }

    /// Reads as many records as the leaf's next part allows.
    pub(super) fn push(&mut self, part: &[u8]) {
        while let (Some(slot), None) = (self.current_slot, self.result) {
            let (at, length) = self.next_range(slot);
            let Some(bytes) = self.bytes_at(at, length, part) else { break };
            let step = match self.value_scan {
                None => self.read_key(slot, &bytes),
                Some(scan) => self.read_value(slot, scan, &bytes),
            };
            if let Err(flaw) = step {
                self.result = Some(Err(flaw));
            }
        }
        if self.current_slot.is_none() && self.result.is_none() {
            self.result = Some(Ok(()));
        }
        self.received += part.len();
        self.tail.clear();
        self.tail.extend(part.rchunks(TAIL).next().unwrap_or_default());
    }

    pub(super) fn add_records_to(&mut self, sample: &mut KeySample) {
        for (head, size) in self.unsampled.drain(..) {
            sample.add_record(&head, size);
        }
    }

    pub(super) fn is_finished(&self) -> bool {
        self.result.is_some()
    }

    pub(super) fn finish(self) -> FinishedLeaf {
        let summary = match self.result {
            Some(Err(flaw)) => Err(flaw),
            Some(Ok(())) | None => Ok(self.summary),
        };
        FinishedLeaf { page: self.page, overflow: self.overflow, summary }
    }

    pub(super) fn memory(&self) -> usize {
        self.later_slots.len() * size_of::<Slot>() + size_of::<Self>()
    }

    /// The offset in the leaf and the length of the bytes that the next step needs.
    fn next_range(&self, slot: Slot) -> (usize, usize) {
        match self.value_scan.and_then(|scan| scan.wants()) {
            Some((at, length)) => (slot.at + slot.key + at, length),
            None => (slot.at, slot.key.min(LONGEST_KEY + 1) + slot.value.min(RECORD_HEAD)),
        }
    }

    /// `None` if the range ends after `part`.
    fn bytes_at(&self, at: usize, length: usize, part: &[u8]) -> Option<Vec<u8>> {
        if at + length > self.received + part.len() {
            return None;
        }
        let start = (at + self.tail.len()).saturating_sub(self.received);
        Some(self.tail.iter().chain(part).skip(start).take(length).copied().collect())
    }

    /// `bytes` has the key and the beginning of the value.
    fn read_key(&mut self, slot: Slot, bytes: &[u8]) -> Result<(), Flaw> {
        let flaw = Flaw::Record(slot.index);
        let (key, head) = bytes.split_at_checked(slot.key).ok_or(flaw)?;
        let (revision, is_deletion) = Revision::of(key).filter(|_| !slot.is_bucket).ok_or(flaw)?;
        if self.summary.records > 0 && revision <= self.summary.last {
            return Err(Flaw::Order(slot.index));
        }
        self.unsampled.push((head.to_vec(), slot.value));
        self.value_scan = Some(Scan::new(revision, is_deletion, slot.value));
        Ok(())
    }

    /// Goes on to the next record once the scan has seen enough of the value.
    fn read_value(&mut self, slot: Slot, mut scan: Scan, bytes: &[u8]) -> Result<(), Flaw> {
        scan.take(bytes).ok_or(Flaw::Record(slot.index))?;
        if scan.wants().is_some() {
            self.value_scan = Some(scan);
            return Ok(());
        }
        let (revision, change) = scan.found();
        self.summary.add(revision, change);
        self.value_scan = None;
        self.current_slot = self.later_slots.next();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::varint::put_text;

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
            bytes.chunks(1024).for_each(|page| leaf.push(page));
            assert_eq!((leaf.result, leaf.summary.records), (Some(Ok(())), 3), "{size}");
        }
    }
}
