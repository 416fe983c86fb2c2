//! Reads a field of any type.

use prost::encoding::WireType;

use crate::cursor::Cursor;

const LONGEST_VARINT: usize = 10;

/// Why a field cannot be read. The text is about the message that contains it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The bytes end within the field.
    #[error("it is truncated")]
    Truncated,
    /// A varint is too long.
    #[error("a number has more than 64 bits")]
    Overflow,
    /// The wire type is undefined, or that of a group.
    #[error("a field has an invalid wire type")]
    WireType,
}

/// What to do if the tenth byte of a varint sets bits beyond the 64th. An eleventh byte is always an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overflow {
    /// Fail with [`Error::Overflow`].
    Refuse,
    /// Drop those bits, as Kubernetes' decoders do.
    Ignore,
}

/// The content of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wire<'a> {
    /// An integer, a boolean or an enum.
    Varint(u64),
    /// A string, bytes or a message.
    Bytes(&'a [u8]),
    /// A little-endian number of four or eight bytes.
    Fixed(&'a [u8]),
}

impl<'a> Wire<'a> {
    /// The bytes after the field's [`Header`]. A varint has none.
    #[inline]
    pub fn body(self) -> &'a [u8] {
        match self {
            Self::Varint(_) => &[],
            Self::Bytes(body) | Self::Fixed(body) => body,
        }
    }
}

/// The start of a field: its tag, and its varint or length.
#[derive(Clone, Copy, Debug)]
pub struct Header {
    /// The number of the field.
    pub field: u64,
    wire_type: WireType,
    /// The value of a varint field, or else the length of the body.
    number: u64,
}

impl Header {
    /// The most bytes that a header can have.
    pub const MAX_SIZE: usize = 2 * LONGEST_VARINT;

    /// The number of bytes between the header and the next field.
    #[inline]
    pub fn body_size(&self) -> u64 {
        if matches!(self.wire_type, WireType::Varint) { 0 } else { self.number }
    }

    /// Whether the content is [`Wire::Bytes`].
    #[inline]
    pub fn has_bytes(&self) -> bool {
        matches!(self.wire_type, WireType::LengthDelimited)
    }
}

impl<'a> Cursor<'a> {
    /// Reads a field, and returns its number and content.
    #[inline]
    pub fn field(&mut self, overflow: Overflow) -> Result<(u64, Wire<'a>), Error> {
        let header = self.header(overflow)?;
        let size = usize::try_from(header.body_size()).map_err(|_| Error::Truncated)?;
        let body = self.take(size).ok_or(Error::Truncated)?;
        let content = match header.wire_type {
            WireType::Varint => Wire::Varint(header.number),
            WireType::LengthDelimited => Wire::Bytes(body),
            _ => Wire::Fixed(body),
        };
        Ok((header.field, content))
    }

    /// Reads the header of a field. Its body may be missing.
    #[inline]
    pub fn header(&mut self, overflow: Overflow) -> Result<Header, Error> {
        // prost's `decode_key` would refuse field 0 and very large field numbers, which callers treat as unknown.
        let tag = self.checked_varint(overflow)?;
        let wire_type = WireType::try_from(tag & 7).map_err(|_| Error::WireType)?;
        let number = match wire_type {
            WireType::Varint | WireType::LengthDelimited => self.checked_varint(overflow)?,
            WireType::SixtyFourBit => 8,
            WireType::ThirtyTwoBit => 4,
            WireType::StartGroup | WireType::EndGroup => return Err(Error::WireType),
        };
        Ok(Header { field: tag >> 3, wire_type, number })
    }

    /// Tells a truncated varint from one that is too long. prost has one error for both.
    #[inline]
    fn checked_varint(&mut self, overflow: Overflow) -> Result<u64, Error> {
        let start = self.rest();
        if let Some(number) = self.varint() {
            return Ok(number);
        }
        let (bytes, rest) = start.split_first_chunk().ok_or(Error::Truncated)?;
        *self = Self::new(rest);
        match overflow {
            Overflow::Refuse => Err(Error::Overflow),
            Overflow::Ignore => lowest_64_bits(*bytes).ok_or(Error::Overflow),
        }
    }
}

#[cold]
fn lowest_64_bits(mut varint: [u8; LONGEST_VARINT]) -> Option<u64> {
    // Keeps the continuation bit and the number's 64th bit.
    *varint.last_mut()? &= 0x81;
    Cursor::new(&varint).varint()
}
