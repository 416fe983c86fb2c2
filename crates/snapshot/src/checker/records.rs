//! The records of a complete leaf.

use super::{
    run::Run,
    scan::{Change, Scan},
};
use crate::{
    error::Flaw,
    key_sample::KeySample,
    layout::{Slot, Slots},
    revision::Revision,
};

/// The records of a leaf; `None` if its first key is no revision.
pub(super) fn records(
    slots: Slots<'_>,
    bytes: &[u8],
    sample: &mut KeySample,
) -> Result<Option<Run>, Flaw> {
    let mut run = Run::new(bytes.len());
    for slot in slots {
        let slot = slot?;
        let Some((revision, is_deletion)) = record_key(slot, bytes)? else {
            return if slot.index == 0 { Ok(None) } else { Err(Flaw::Record(slot.index)) };
        };
        if run.records > 0 && revision <= run.last {
            return Err(Flaw::Order(slot.index));
        }
        let value = slot.value_in(bytes)?;
        let mut scan = Scan::new(revision, is_deletion, value.len());
        let change = scan_whole(&mut scan, value).ok_or(Flaw::Record(slot.index))?;
        run.add(revision, change);
        sample.add_record(value, value.len());
    }
    Ok((run.records > 0).then_some(run))
}

fn record_key(slot: Slot, bytes: &[u8]) -> Result<Option<(Revision, bool)>, Flaw> {
    Ok(Revision::of(slot.key_in(bytes)?).filter(|_| !slot.is_bucket))
}

fn scan_whole(scan: &mut Scan, value: &[u8]) -> Option<Change> {
    while let Some((at, length)) = scan.wants() {
        scan.take(value.get(at..at.checked_add(length)?)?)?;
    }
    Some(scan.found().1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::revision;

    /// Random damage hits these few bytes too rarely.
    #[test]
    fn what_the_reader_takes_for_a_record_the_checker_does_too() {
        let key = [&300u64.to_be_bytes()[..], b"_", &0u64.to_be_bytes()].concat();
        let (revision, _) = Revision::of(&key).unwrap();
        let agree = |value: &[u8]| {
            let is_read = revision::record(&key, value).is_some();
            let mut scan = Scan::new(revision, false, value.len());
            assert!(!is_read || scan_whole(&mut scan, value).is_some(), "{value:02x?}");
            is_read
        };
        for size in 0..20u8 {
            let mut value =
                vec![0x0a, 3, b'k', b'e', b'y', 0x10, 7, 0x18, 0xac, 2, 0x20, 5, 0x2a, size];
            value.extend(vec![b'v'; size.into()]);
            value.extend([0x30, 9]);
            assert!(agree(&value));
            for bit in 0..value.len() * 8 {
                value[bit / 8] ^= 1 << (bit % 8);
                agree(&value);
                value[bit / 8] ^= 1 << (bit % 8);
            }
        }
    }
}
