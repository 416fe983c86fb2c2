//! Separates gzip members by the lengths in their headers.

use bytes::{Buf, Bytes, BytesMut};

use super::header::{self, HEADER};
use super::inflation;
use crate::base::pool::Pool;

/// The longest member that is kept in memory. Our members have at most 1 MiB of raw bytes.
const LONGEST: usize = 5 << 20;
/// The most bytes of other gzip data in one piece. At most 4 MiB come out of them, as out of a member.
const STEP: usize = 4 << 10;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Piece {
    /// A complete member with its length in the header, which is small enough to be decompressed at once.
    Member(Bytes),
    /// Other gzip data. After the first such piece all others are of this kind.
    Other(Bytes),
}

/// Takes bytes in pieces of any size.
#[derive(Debug, Default)]
pub(super) struct Members {
    part: BytesMut,
    pool: Pool,
    /// Set at the first member of another kind, or at the end of the input.
    is_other: bool,
}

impl Members {
    pub(super) fn new(pool: Pool) -> Self {
        Self { pool, ..Self::default() }
    }

    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.part.extend_from_slice(bytes);
    }

    /// The next complete piece.
    pub(super) fn next(&mut self) -> Option<Piece> {
        if !self.is_other {
            if self.part.len() < HEADER {
                return None;
            }
            if let Some(length) = header::length(&self.part).filter(|length| *length <= LONGEST)
                && let bytes = self.part.get(..length)?
                && inflation::fits(bytes)
            {
                // Splitting it off would need new memory for the next bytes, which costs more than a copy.
                let mut member = self.pool.take();
                member.clear();
                member.extend_from_slice(bytes);
                self.part.advance(length);
                return Some(Piece::Member(self.pool.lend(member)));
            }
            self.is_other = true;
        }
        let step = self.part.split_to(self.part.len().min(STEP)).freeze();
        (!step.is_empty()).then_some(Piece::Other(step))
    }

    /// Ends the input, after all complete pieces were taken. Returns whether bytes are left for [`Self::next`].
    pub(super) fn end(&mut self) -> bool {
        self.is_other = true;
        !self.part.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(byte: u8, length: usize) -> Vec<u8> {
        let mut member = Vec::new();
        header::begin(&mut member);
        member.extend(vec![byte; length - 4]);
        member.extend([byte, 0, 0, 0]);
        header::set_length(&mut member);
        member
    }

    fn cut(bytes: &[u8], piece: usize) -> Vec<Piece> {
        let (mut members, mut pieces) = (Members::default(), Vec::new());
        for bytes in bytes.chunks(piece) {
            members.push(bytes);
            pieces.extend(std::iter::from_fn(|| members.next()));
        }
        members.end();
        pieces.extend(std::iter::from_fn(|| members.next()));
        pieces
    }

    #[test]
    fn members_are_cut_whatever_the_pieces_are() {
        let (one, other) = (member(1, 100), member(2, 3000));
        let expected = [one.clone(), other.clone()].map(|one| Piece::Member(one.into()));
        for piece in [1, 7, 19, 119, 120, 121, 5000] {
            assert_eq!(cut(&[&one[..], &other].concat(), piece), expected, "in pieces of {piece}");
        }
    }

    #[test]
    fn after_a_member_of_another_kind_nothing_is_cut() {
        let (one, foreign) = (member(1, 100), [0x1f, 0x8b, 8, 0].repeat(9));
        let bytes = [&one[..], &foreign, &one].concat();
        let expected = [Piece::Member(one.into()), Piece::Other(bytes[120..].to_vec().into())];
        assert_eq!(cut(&bytes, 5000), expected);
    }

    #[test]
    fn what_is_cut_short_or_too_long_is_left_to_a_reader_of_any_gzip() {
        let short = member(1, 100)[..119].to_vec();
        assert_eq!(cut(&short, 50), [Piece::Other(short.into())]);
        let mut inflating = member(1, 2 * STEP);
        *inflating.last_mut().unwrap() = 1;
        for bytes in [member(1, LONGEST), inflating] {
            let steps = bytes.chunks(STEP).map(|step| Piece::Other(step.to_vec().into()));
            assert!(steps.eq(cut(&bytes, bytes.len())));
        }
    }
}
