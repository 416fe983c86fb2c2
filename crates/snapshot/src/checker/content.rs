//! What is kept of a leaf outside the bucket `key`: the buckets that it names, and the entries that
//! [`Facts`](crate::facts::Facts) wants.
//!
//! Every commit writes a new leaf for the root, so a file may have hundreds of thousands of stale leaves. These leaves
//! differ almost only in numbers. The numbers go into the page's note. The rest is the shared part, which is kept once
//! for all pages that have it in common.

use std::collections::HashMap;

use protobuf_wire::Cursor;

use super::{records::records, run::Run};
use crate::{
    alarm::alarm,
    error::Flaw,
    facts::NAMES,
    key_sample::KeySample,
    layout::{Bucket, Slot, Slots, inline_slots},
    revision::Revision,
    varint::{put, put_size, put_text},
};

/// The limit for all shared parts, in bytes. Members, versions and auth change rarely.
const MAX_SHARED_SIZE: usize = 1 << 20;
/// The longest value that is kept: that of a member with very many URLs.
const MAX_VALUE_SIZE: usize = 16 << 10;

const TREE: u8 = 0;
const INLINE: u8 = 1;
const VALUE: u8 = 2;
const NUMBER: u8 = 3;
const REVISION: u8 = 4;
const RUN: u8 = 5;

/// The two parts of a page's content.
#[derive(Debug, Default)]
pub(super) struct Content {
    shared: Vec<u8>,
    numbers: Vec<u8>,
}

impl Content {
    pub(super) fn clear(&mut self) {
        self.shared.clear();
        self.numbers.clear();
    }

    pub(super) fn numbers(&self) -> &[u8] {
        &self.numbers
    }

    pub(super) fn is_empty(&self) -> bool {
        self.shared.is_empty()
    }

    /// Takes a bucket, with its entries if the bucket is inline.
    pub(super) fn bucket(
        &mut self,
        slot: Slot,
        name: &[u8],
        value: &[u8],
        sample: &mut KeySample,
    ) -> Result<(), Flaw> {
        let flawed = Flaw::Bucket(slot.index);
        match Bucket::of(value).ok_or(flawed)? {
            Bucket::Tree(root) => {
                self.shared.push(TREE);
                put_text(&mut self.shared, name);
                put(&mut self.numbers, root);
            }
            Bucket::Inline(page) => {
                let slots = inline_slots(page).ok_or(flawed)?;
                let run = if name == b"key" && slots.clone().next().is_some() {
                    Some(records(slots.clone(), page, sample).ok().flatten().ok_or(flawed)?)
                } else {
                    None
                };
                self.shared.push(if run.is_some() { RUN } else { INLINE });
                put_text(&mut self.shared, name);
                if let Some(run) = run {
                    run.put(&mut self.numbers);
                    return Ok(());
                }
                put_size(&mut self.numbers, slots.clone().count());
                self.inline(slots, page).ok_or(flawed)?;
            }
        }
        Ok(())
    }

    fn inline(&mut self, slots: Slots<'_>, page: &[u8]) -> Option<()> {
        let mut last: &[u8] = &[];
        for slot in slots {
            let slot = slot.ok().filter(|slot| !slot.is_bucket)?;
            let key = slot.key_in(page).ok().filter(|&key| key > last)?;
            self.entry(key, slot.value_in(page).ok()?);
            last = key;
        }
        Some(())
    }

    /// Keeps an entry if `Facts` may want it.
    pub(super) fn entry(&mut self, key: &[u8], value: &[u8]) {
        let is_named = NAMES.iter().any(|name| name.as_bytes() == key);
        let is_alarm = value.is_empty() && alarm(key).is_some();
        let is_wanted = is_named || is_alarm || is_member(key, value);
        if !is_wanted || value.len() > MAX_VALUE_SIZE {
            return;
        }
        let number = <[u8; 8]>::try_from(value).ok().map(u64::from_be_bytes);
        let revision = Revision::of(value).filter(|(_, is_deletion)| !is_deletion);
        self.shared.push(match (number, revision) {
            (Some(_), _) => NUMBER,
            (_, Some(_)) => REVISION,
            _ => VALUE,
        });
        put_text(&mut self.shared, key);
        match (number, revision) {
            (Some(number), _) => put(&mut self.numbers, number),
            (_, Some((revision, _))) => {
                put(&mut self.numbers, revision.main);
                put(&mut self.numbers, revision.sub);
            }
            _ => put_text(&mut self.shared, value),
        }
    }
}

/// Whether the entry belongs to the bucket `members`. For `members_removed`, only the number of entries is needed.
fn is_member(key: &[u8], value: &[u8]) -> bool {
    key.len() <= 16 && key.iter().all(u8::is_ascii_hexdigit) && value.starts_with(b"{")
}

#[derive(Debug, Default)]
pub(super) struct Shared {
    numbers: HashMap<Vec<u8>, u32>,
    size: usize,
}

impl Shared {
    /// The number of a content's shared part, from 1 on. `None` if a new part would exceed [`MAX_SHARED_SIZE`].
    pub(super) fn number(&mut self, content: &Content) -> Option<u32> {
        if let Some(&number) = self.numbers.get(&content.shared) {
            return Some(number);
        }
        self.size += content.shared.len() + 64;
        let number = u32::try_from(self.numbers.len() + 1).ok()?;
        (self.size <= MAX_SHARED_SIZE).then(|| {
            self.numbers.insert(content.shared.clone(), number);
            number
        })
    }

    /// The shared parts by number, for use at the end of the stream.
    pub(super) fn into_parts(self) -> HashMap<u32, Vec<u8>> {
        self.numbers.into_iter().map(|(part, number)| (number, part)).collect()
    }

    pub(super) fn memory(&self) -> usize {
        self.size
    }
}

/// An item of a page's content.
#[derive(Debug)]
pub(super) enum Item<'a> {
    /// A bucket with a tree of its own.
    Tree(&'a [u8], u64),
    /// A bucket with this number of entries; those that are kept follow.
    Inline(&'a [u8], u64),
    Entry(&'a [u8], Vec<u8>),
    /// The bucket `key`, if it is inline.
    Run(Run),
}

pub(super) fn items<'a>(shared: &'a [u8], numbers: &[u8]) -> Option<Vec<Item<'a>>> {
    let (mut shared, mut numbers) = (Cursor::new(shared), Cursor::new(numbers));
    let mut items = Vec::new();
    while !shared.is_empty() {
        let kind = shared.byte()?;
        let name = shared.text()?;
        items.push(match kind {
            TREE => Item::Tree(name, numbers.varint()?),
            INLINE => Item::Inline(name, numbers.varint()?),
            RUN => Item::Run(Run::read(&mut numbers)?),
            NUMBER => Item::Entry(name, numbers.varint()?.to_be_bytes().to_vec()),
            REVISION => {
                let (main, sub) = (numbers.varint()?, numbers.varint()?);
                Item::Entry(name, [&main.to_be_bytes()[..], b"_", &sub.to_be_bytes()].concat())
            }
            _ => Item::Entry(name, shared.text()?.to_vec()),
        });
    }
    Some(items)
}

#[cfg(test)]
mod tests {
    use crate::{build::Builder, revision::Revision};

    /// The builder ends with the checker.
    #[test]
    fn an_inline_bucket_key_must_hold_records() {
        let build = |key: &[u8]| {
            let mut builder = Builder::new(tempfile::tempfile()?, 4096)?;
            builder.bucket(b"key")?;
            builder.row(key, b"")?;
            builder.bucket(b"meta")?;
            builder.finish()
        };
        let mut key = Revision { main: 2, sub: 0 }.to_key(false);
        assert_eq!(build(&key).unwrap().contents.revision, 2);
        key[8] = b'-';
        let error = build(&key).unwrap_err().to_string();
        assert!(error.contains("the bucket in element 0"), "{error}");
    }
}
