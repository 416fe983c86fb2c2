//! libdeflate, which is C: any compressed bytes in a member of ours, with a trailer that lets them pass if they can.
//!
//! ```text
//! error of the announced length | deflate stream
//! ```

use archive::formats::gzip::Unpacker;
use bytes::Bytes;
use flate2::{Crc, Decompress, FlushDecompress, Status};

use super::gzip::RUNTIME;

const LONGEST: usize = 1 << 20;

pub(super) fn run(input: &[u8]) {
    let Some((&error, deflated @ [_, ..])) = input.split_first() else { return };
    // zlib-rs is the oracle. It also keeps what it has decoded before an error.
    let (mut oracle, mut raw) = (Decompress::new(false), Vec::with_capacity(LONGEST));
    let status = oracle.decompress_vec(deflated, &mut raw, FlushDecompress::Finish);
    let has_ended = status.is_ok_and(|status| status == Status::StreamEnd);
    let has_rest = usize::try_from(oracle.total_in()).unwrap() < deflated.len();
    let length = raw.len().saturating_add_signed(error.cast_signed().into());
    let mut crc = Crc::new();
    crc.update(&raw);

    let mut member = vec![0x1f, 0x8b, 8, 4, 0, 0, 0, 0, 0, 255, 8, 0, b'E', b'B', 4, 0];
    member.extend(u32::try_from(deflated.len() + 28).unwrap().to_le_bytes());
    member.extend_from_slice(deflated);
    member.extend([crc.sum(), length.try_into().unwrap()].map(u32::to_le_bytes).as_flattened());
    let read = unpack(&member);

    if has_ended {
        let is_valid = !has_rest && length == raw.len();
        assert_eq!(read, is_valid.then_some(raw));
    } else {
        // libdeflate accepts a few invalid streams. The checksum must still hold for what it returns.
        let has_checksum = |read: Vec<u8>| {
            let mut own = Crc::new();
            own.update(&read);
            (own.sum(), read.len()) == (crc.sum(), length)
        };
        assert!(read.is_none_or(has_checksum), "other bytes pass");
    }
}

fn unpack(member: &[u8]) -> Option<Vec<u8>> {
    let (_runtime, mut read) = (RUNTIME.enter(), Vec::new());
    let mut unpacker = Unpacker::new("it", u64::MAX, |chunk: Bytes| {
        read.extend_from_slice(&chunk);
        Ok(())
    });
    unpacker.push(member).and_then(|()| unpacker.finish()).ok()?;
    Some(read)
}
