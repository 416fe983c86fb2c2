//! The two readers of gzip: `Decoder`, and `Unpacker`, which splits a backup into its blocks.
//!
//! ```text
//! 'b' | piece size | limit | any bytes
//! 'm' | piece size | limit | place and bits of damage, 2 bytes | members: a byte for kind and length, then raw bytes
//! ```

use std::sync::LazyLock;

use archive::formats::gzip::{CHUNK, Decoder, Unpacker};
use bytes::Bytes;
use tokio::runtime::{Builder, Runtime};

pub(super) static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Builder::new_current_thread().build().unwrap());

pub(super) fn run(input: &[u8]) {
    let Some((&[kind, piece, limit], rest)) = input.split_first_chunk() else { return };
    let (piece, limit) = (usize::from(piece).pow(2) + 1, usize::from(limit).pow(3) / 4);
    match (kind, rest) {
        (b'b', bytes) => drop(decode(bytes, piece, limit)),
        (b'm', [place, bits, members @ ..]) => damage(members, [*place, *bits], piece, limit),
        _ => {}
    }
}

/// Valid members are read, and a damaged byte never gives other data of the same size.
fn damage(mut input: &[u8], [place, bits]: [u8; 2], piece: usize, limit: usize) {
    let (mut gzip, mut raw) = (Vec::new(), Vec::new());
    while let Some((&head, rest)) = input.split_first()
        && let Some((bytes, rest)) = rest.split_at_checked(usize::from(head & 0x7f))
    {
        gzip.extend(member(bytes, head & 0x80 == 0));
        raw.extend_from_slice(bytes);
        input = rest;
    }
    let is_valid = !gzip.is_empty() && raw.len() <= limit;
    assert_eq!(decode(&gzip, piece, limit).as_ref(), is_valid.then_some(&raw));
    if let Some(byte) = gzip.iter_mut().rev().nth(place.into()) {
        *byte ^= bits;
        // A damaged header can swallow the next members as its extra field. That is valid gzip, and only the size in
        // the manifest shows it.
        let is_safe = |read: Vec<u8>| read == raw || read.len() < raw.len();
        assert!(decode(&gzip, piece, limit).is_none_or(is_safe), "damage passes");
    }
}

/// Reads with both readers, which must agree.
fn decode(gzip: &[u8], piece: usize, limit: usize) -> Option<Vec<u8>> {
    let _runtime = RUNTIME.enter();
    let (mut serial, mut parallel) = (Vec::new(), Vec::new());
    let take = |raw: &mut Vec<u8>, chunk: Bytes| {
        raw.extend_from_slice(&chunk);
        assert!(chunk.len() <= CHUNK && raw.len() <= limit, "the limit is exceeded");
        Ok(())
    };
    let limit = limit.try_into().unwrap();
    let mut decoder = Decoder::new("it", limit, |chunk| take(&mut serial, chunk));
    let by_decoder = decoder.push(gzip).and_then(|()| decoder.finish());
    let mut unpacker = Unpacker::new("it", limit, |chunk| take(&mut parallel, chunk));
    let pushed = gzip.chunks(piece).try_for_each(|piece| unpacker.push(piece));
    let by_unpacker = pushed.and_then(|()| unpacker.finish());
    for error in [&by_decoder, &by_unpacker].into_iter().filter_map(|result| result.as_ref().err())
    {
        assert!(matches!(error, archive::Error::Damaged { .. }), "{error}");
    }
    // Only the unpacker reads the length in a member's header, so only it can refuse a wrong one.
    by_unpacker.ok()?;
    // libdeflate accepts a few invalid streams if their checksum is right; see the target `inflate`.
    assert!(by_decoder.is_err() || serial == parallel, "the readers disagree");
    Some(parallel)
}

/// A gzip member with one stored block (RFC 1951, section 3.2.4). The members of a backup have their length in the
/// header.
pub(super) fn member(raw: &[u8], has_length: bool) -> Vec<u8> {
    let length = u16::try_from(raw.len()).unwrap();
    let mut member = vec![0x1f, 0x8b, 8, if has_length { 4 } else { 0 }, 0, 0, 0, 0, 0, 255];
    if has_length {
        member.extend([8, 0, b'E', b'B', 4, 0]);
        member.extend((u32::from(length) + 33).to_le_bytes());
    }
    member.push(1);
    member.extend([length, !length].map(u16::to_le_bytes).as_flattened());
    member.extend_from_slice(raw);
    member.extend([crc32(raw), length.into()].map(u32::to_le_bytes).as_flattened());
    member
}

fn crc32(bytes: &[u8]) -> u32 {
    let bit = |crc: u32, _| crc >> 1 ^ (0xedb8_8320 * (crc & 1));
    !bytes.iter().fold(!0, |crc, &byte| (0..8).fold(crc ^ u32::from(byte), bit))
}
