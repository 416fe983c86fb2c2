//! Reads the keys with a prefix, page by page.
//!
//! etcd counts all keys in the requested range, whatever the limit. Pages that always reach to the end of the prefix
//! would take quadratic time. So the range is narrowed to what the keys of the last page have in common, and widened
//! again when it is exhausted.

use etcd_client::GetOptions;

use crate::client::MemberClient;
use crate::error::Error;
use crate::kv::{KeyValue, MAX_ANSWER_SIZE, take_keys};

/// Keys in the first page. Their size is unknown then.
const FIRST_LIMIT: i64 = 64;
const MAX_LIMIT: i64 = 1000;
/// The limit grows while pages are smaller than this, and shrinks if they are twice as large.
const PAGE_SIZE: usize = 2 << 20;
/// The same for [`Pages::in_small_pages`].
const SMALL_PAGE_SIZE: usize = 128 << 10;
/// A larger page is dropped unread, and asked for again with fewer keys.
const MAX_PAGE_SIZE: usize = 16 << 20;
/// The same for [`Pages::between`], where several pages are in memory at once.
const MAX_PART_SIZE: usize = 2 * PAGE_SIZE;
/// The longest end of a range that is sent. A key may fill a whole request, and etcd reads only 512 KiB more.
const LONGEST_END: usize = 64 << 10;

/// The keys with a prefix, in order and at one revision.
pub struct Pages<'a> {
    member: &'a MemberClient,
    prefix_length: usize,
    /// The range ends after the keys that begin with this.
    bound: Vec<u8>,
    /// The next key to read; `None` after the last page.
    from: Option<Vec<u8>>,
    /// The first key that is not read.
    until: Option<Vec<u8>>,
    revision: i64,
    /// etcd's revision when it sent the last page.
    current_revision: Option<i64>,
    limit: i64,
    page_size: usize,
    largest: usize,
}

impl MemberClient {
    /// Reads the keys that begin with `prefix`, at a revision that is not compacted. 0 means the current revision.
    pub fn pages(&self, prefix: &[u8], revision: i64) -> Pages<'_> {
        // etcd refuses an empty key; a single zero byte is the first possible key.
        let from = Some(if prefix.is_empty() { vec![0] } else { prefix.to_vec() });
        let (prefix_length, bound) = (prefix.len(), prefix.to_vec());
        Pages {
            member: self,
            prefix_length,
            bound,
            from,
            until: None,
            revision,
            current_revision: None,
            limit: FIRST_LIMIT,
            page_size: PAGE_SIZE,
            largest: MAX_PAGE_SIZE,
        }
    }

    /// Reads all keys that begin with `prefix` into memory, in order, at one revision, and in pages.
    pub async fn get_prefix(&self, prefix: &[u8]) -> Result<Vec<KeyValue>, Error> {
        self.get_prefix_at(prefix, 0).await
    }

    /// Like [`Self::get_prefix`], at an earlier revision that is not compacted. 0 means the current revision.
    pub async fn get_prefix_at(
        &self,
        prefix: &[u8],
        revision: i64,
    ) -> Result<Vec<KeyValue>, Error> {
        let mut all = Vec::new();
        self.visit_prefix_at(prefix, revision, |key| all.push(key)).await?;
        Ok(all)
    }

    /// Like [`Self::get_prefix_at`], but calls `visit` for each key and keeps at most one page in memory.
    pub async fn visit_prefix_at(
        &self,
        prefix: &[u8],
        revision: i64,
        mut visit: impl FnMut(KeyValue),
    ) -> Result<(), Error> {
        let mut pages = self.pages(prefix, revision);
        while let Some(page) = pages.next().await? {
            page.into_iter().for_each(&mut visit);
        }
        Ok(())
    }
}

impl Pages<'_> {
    /// Skips the keys before this one.
    pub(crate) fn starting_at(mut self, key: &[u8]) -> Self {
        self.from = self.from.max(Some(key.to_vec()));
        self
    }

    /// Reads only the keys before `until`, in pages that keep etcd busy for about a millisecond.
    pub(crate) fn in_small_pages(self, until: Option<&[u8]>) -> Self {
        Self { until: until.map(<[u8]>::to_vec), page_size: SMALL_PAGE_SIZE, ..self }
    }

    /// Reads only the keys from `from` on and before `until`, of which the caller expects up to `count`. Callers can
    /// read several such parts at once.
    #[must_use]
    pub fn between(self, from: &[u8], until: Option<&[u8]>, count: u16) -> Self {
        let until = until.map(<[u8]>::to_vec);
        let limit = i64::from(count).clamp(1, MAX_LIMIT);
        Self { until, limit, largest: MAX_PART_SIZE, ..self.starting_at(from) }
    }

    /// The next keys, at least one; `None` after the last.
    pub async fn next(&mut self) -> Result<Option<Vec<KeyValue>>, Error> {
        self.next_with_hint(None).await
    }

    /// Like [`Self::next`], for a caller that can guess where the page ends. A good guess spares etcd the counting. A
    /// bad one does not change the keys that are read.
    pub async fn next_with_hint(
        &mut self,
        hint: Option<&[u8]>,
    ) -> Result<Option<Vec<KeyValue>>, Error> {
        let mut widening = 1;
        while let Some(from) = &self.from
            && self.until.as_ref().is_none_or(|until| from < until)
        {
            let hint = hint.filter(|hint| *hint > &from[..] && hint.starts_with(&self.bound));
            let end = hint.map_or_else(|| end_of_prefix(&self.bound), <[u8]>::to_vec);
            let end = self.until.clone().filter(|until| end == [0] || *until < end).unwrap_or(end);
            let sent_end = end.get(..LONGEST_END).map_or_else(|| end.clone(), end_of_prefix);
            let options = GetOptions::new().with_range(sent_end).with_revision(self.revision);
            let largest = if self.limit > 1 { self.largest } else { MAX_ANSWER_SIZE };
            let mut answer =
                match self.member.read_keys(from, options.with_limit(self.limit), largest).await {
                    Err(Error::Other { code, .. }) if code == "OutOfRange" && self.limit > 1 => {
                        self.limit = (self.limit / 8).max(1);
                        continue;
                    }
                    answer => answer?,
                };
            self.current_revision = answer.header().map(etcd_client::ResponseHeader::revision);
            if self.revision == 0 {
                self.revision = self.current_revision.unwrap_or_default();
            }
            let mut keys = take_keys(&mut answer);
            let beyond = keys.extract_if(.., |it| end != [0] && it.key >= end).count();
            match keys.first().zip(keys.last()).filter(|_| answer.more() && beyond == 0) {
                Some((first, last)) => {
                    self.from = Some([&last.key[..], &[0]].concat());
                    if hint.is_none() && answer.count() > 8 * self.limit {
                        let common = first.key.iter().zip(&last.key).take_while(|(a, b)| a == b);
                        self.bound = common.map(|(byte, _)| *byte).collect();
                    }
                    self.adapt_limit(&keys);
                }
                None if hint.is_some() => self.from = Some(end),
                None if self.bound.len() <= self.prefix_length || end == [0] => self.from = None,
                None => {
                    self.from = Some(end);
                    self.bound.truncate(
                        self.bound.len().saturating_sub(widening).max(self.prefix_length),
                    );
                    // Keys may have thousands of bytes in common.
                    widening = widening.saturating_mul(2);
                }
            }
            if !keys.is_empty() {
                return Ok(Some(keys));
            }
        }
        Ok(None)
    }

    fn adapt_limit(&mut self, page: &[KeyValue]) {
        let size: usize = page.iter().map(|it| it.key.len() + it.value.len()).sum();
        if size < self.page_size {
            self.limit = (self.limit * 2).min(MAX_LIMIT);
        } else if size > 2 * self.page_size {
            self.limit = (self.limit / 2).max(1);
        }
    }
}

/// etcd's revision when it last answered, even if the pages are read at an earlier one.
pub fn current_revision(pages: &Pages<'_>) -> Option<u64> {
    pages.current_revision.map(i64::unsigned_abs)
}

/// The first key after all that begin with `prefix`; a zero byte means "no end" to etcd.
fn end_of_prefix(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return end;
        }
    }
    vec![0]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_ends_before_the_next_key_that_does_not_have_it() {
        assert_eq!(end_of_prefix(b"/a"), b"/b");
        assert_eq!(end_of_prefix(b"a\xff\xff"), b"b");
        assert_eq!(end_of_prefix(b"\xff"), [0]);
        assert_eq!(end_of_prefix(b""), [0]);
    }
}
