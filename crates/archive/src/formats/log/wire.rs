//! Protobuf, written and read field by field.

use bytes::{Buf, Bytes};
use prost::encoding::encode_varint;
use protobuf_wire::{Cursor, Header, Overflow, Wire};

/// What is wrong with the bytes, for a sentence that begins with "it is damaged:".
pub(super) type Problem = &'static str;

const VARINT: u64 = 0;
const FIXED64: u64 = 1;
const LENGTH: u64 = 2;

/// The value of a field.
#[derive(Debug)]
pub(super) enum Value {
    Number(u64),
    Fixed(u64),
    Bytes(Bytes),
    /// No known field has such a value.
    Other,
}

/// Takes the next field off a message; `None` at its end. The bytes share the memory of the message.
pub(super) fn next(message: &mut Bytes) -> Result<Option<(u64, Value)>, Problem> {
    if message.is_empty() {
        return Ok(None);
    }
    let mut cursor = Cursor::new(message);
    let (field, content) = cursor.field(Overflow::Refuse).map_err(problem)?;
    let value = match content {
        Wire::Varint(number) => Value::Number(number),
        Wire::Bytes(body) => Value::Bytes(message.slice_ref(body)),
        Wire::Fixed(mut body) if body.len() == size_of::<u64>() => Value::Fixed(body.get_u64_le()),
        Wire::Fixed(_) => Value::Other,
    };
    let size = message.len().saturating_sub(cursor.rest().len());
    message.advance(size);
    Ok(Some((field, value)))
}

/// The header at the start of `bytes`, and its size.
pub(super) fn header(bytes: &[u8]) -> Result<(Header, usize), Problem> {
    let mut cursor = Cursor::new(bytes);
    let header = cursor.header(Overflow::Refuse).map_err(problem)?;
    Ok((header, bytes.len().saturating_sub(cursor.rest().len())))
}

fn problem(error: protobuf_wire::Error) -> Problem {
    match error {
        protobuf_wire::Error::Truncated => "it is truncated",
        _ => "it is not valid protobuf",
    }
}

/// Zero is left out, as protobuf does.
pub(super) fn put_number(into: &mut Vec<u8>, field: u64, number: u64) {
    if number > 0 {
        encode_varint(field << 3 | VARINT, into);
        encode_varint(number, into);
    }
}

pub(super) fn put_fixed(into: &mut Vec<u8>, field: u64, number: u64) {
    encode_varint(field << 3 | FIXED64, into);
    into.extend_from_slice(&number.to_le_bytes());
}

pub(super) fn put_bytes(into: &mut Vec<u8>, field: u64, bytes: &[u8]) {
    encode_varint(field << 3 | LENGTH, into);
    encode_varint(u64::try_from(bytes.len()).unwrap_or(u64::MAX), into);
    into.extend_from_slice(bytes);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn fields_survive_in_their_order() {
        let mut raw = Vec::new();
        put_number(&mut raw, 1, 0);
        put_number(&mut raw, 2, u64::MAX);
        put_fixed(&mut raw, 3, 7);
        put_bytes(&mut raw, 4, b"plum");
        let mut message = Bytes::from(raw);
        assert!(matches!(next(&mut message), Ok(Some((2, Value::Number(u64::MAX))))));
        assert!(matches!(next(&mut message), Ok(Some((3, Value::Fixed(7))))));
        assert!(matches!(next(&mut message), Ok(Some((4, Value::Bytes(text)))) if text == "plum"));
        assert!(matches!(next(&mut message), Ok(None)));
    }

    proptest! {
        #[test]
        fn any_bytes_are_read_to_an_end(raw in proptest::collection::vec(any::<u8>(), 0..40)) {
            let mut message = Bytes::from(raw);
            let mut left = message.len();
            while let Ok(Some(_)) = next(&mut message) {
                prop_assert!(message.len() < left);
                left = message.len();
            }
        }
    }
}
