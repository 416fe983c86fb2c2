//! Collects the parts of an upload in small buffers.
//!
//! Reused buffers stay in memory. With one buffer for each part that would be up to three whole parts, although the next
//! part is usually far from full when the last one has been sent.

use bytes::Bytes;

use super::parts::Parts;

const BUFFER: usize = 256 << 10;

/// Like [`Parts`], but each part consists of several buffers.
#[derive(Debug, Default)]
pub(super) struct ScatteredParts {
    buffers: Parts,
    full: Vec<Bytes>,
}

impl ScatteredParts {
    /// Moves some of the bytes into the part, and gives the part once it has `size` bytes.
    pub(super) fn fill(&mut self, bytes: &mut Bytes, size: usize) -> Option<Vec<Bytes>> {
        let room = size.saturating_sub(length(&self.full));
        self.full.push(self.buffers.fill(bytes, BUFFER.min(room))?);
        (room <= BUFFER).then(|| std::mem::take(&mut self.full))
    }

    /// The incomplete part. None of its buffers is empty.
    pub(super) fn rest(&mut self) -> Vec<Bytes> {
        self.full.extend(Some(self.buffers.rest()).filter(|rest| !rest.is_empty()));
        std::mem::take(&mut self.full)
    }
}

pub(super) fn length(part: &[Bytes]) -> usize {
    part.iter().map(Bytes::len).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_full_and_in_order_and_nothing_is_lost() {
        let whole = testbed::noise(6 * BUFFER);
        for size in [1000, BUFFER, 2 * BUFFER, 2 * BUFFER + 1, 7 * BUFFER] {
            let mut parts = ScatteredParts::default();
            let mut got = Vec::new();
            for chunk in whole.chunks(BUFFER + 77) {
                let mut bytes = Bytes::copy_from_slice(chunk);
                while !bytes.is_empty() {
                    got.extend(parts.fill(&mut bytes, size));
                }
            }
            assert!(got.iter().all(|part| length(part) == size), "in parts of {size}");
            let rest = parts.rest();
            assert_eq!(rest.is_empty(), whole.len().is_multiple_of(size));
            got.push(rest);
            assert!(got.concat().concat() == whole, "in parts of {size}");
        }
    }
}
