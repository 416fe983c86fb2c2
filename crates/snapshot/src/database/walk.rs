//! Every entry of every bucket, in the order of their keys.

use super::Database;
use crate::{
    error::{Error, Flaw, Result},
    layout::{BUCKET_HEADER, Bucket, Header, Kind, Slots, inline_slots},
    source::ReadAt,
};

/// bbolt's trees have at most a handful of levels, so a deeper tree is damaged.
pub(super) const MAX_DEPTH: usize = 64;
/// The longest page. etcd limits a request to 1.5 MiB by default, and some clusters allow hundreds of MiB.
const MAX_PAGE_SIZE: u64 = 1 << 30;

/// Receives each bucket's name and then its entries.
pub(crate) trait Visit {
    /// Why the visitor ends the walk.
    type Error: From<Error>;
    /// A bucket begins.
    fn bucket(&mut self, name: &[u8]) -> Result<(), Self::Error>;
    /// The root's value for the bucket that has just begun.
    fn bucket_value(&mut self, _name: &[u8], _value: &[u8]) {}
    /// Whether the visitor needs the entries of this bucket.
    fn is_wanted(&self, _name: &[u8]) -> bool {
        true
    }
    /// A page of a tree was read. `size` includes its overflow.
    fn page(&mut self, _size: usize, _in_root: bool) {}
    /// The next entries are in the page that begins at this byte.
    fn leaf(&mut self, _offset: u64) {}
    /// An entry of the last bucket.
    fn entry(&mut self, key: &[u8], value: &[u8]) -> Result<(), Reason<Self::Error>>;
}

/// Why a visitor refuses an entry.
pub(crate) enum Reason<E = Error> {
    /// The entry is not a valid record. The walk reports its page as damaged.
    Record,
    /// The entry is damaged, or the visitor cannot go on.
    Entry(E),
}

impl<E> From<E> for Reason<E> {
    fn from(error: E) -> Self {
        Self::Entry(error)
    }
}

pub(super) struct Walk<'a, S, V> {
    pub(super) database: &'a Database<S>,
    pub(super) visitor: V,
    /// A bit for each page.
    seen: Vec<u64>,
    /// Pages before this one are skipped.
    first: u64,
}

#[derive(Clone, Copy)]
struct PagePosition {
    page: u64,
    parent: u64,
    depth: usize,
    in_root: bool,
}

impl<'a, S: ReadAt, V: Visit> Walk<'a, S, V> {
    pub(super) fn new(database: &'a Database<S>, visitor: V) -> Self {
        let words = usize::try_from(database.meta.pages.div_ceil(64)).unwrap_or(0);
        Self { database, visitor, seen: vec![0; words], first: 0 }
    }

    pub(super) fn starting_at(self, first: u64) -> Self {
        Self { first, ..self }
    }

    pub(super) fn run(mut self) -> Result<V, V::Error> {
        let page = u64::from(self.database.meta.root);
        self.tree(PagePosition { page, parent: 0, depth: 0, in_root: true }, &mut Vec::new())?;
        Ok(self.visitor)
    }

    /// `last` is the key before this page's, in the same bucket.
    fn tree(&mut self, place: PagePosition, last: &mut Vec<u8>) -> Result<(), V::Error> {
        if (2..self.first).contains(&place.page) {
            return Ok(());
        }
        let (header, bytes) = self.load(place)?;
        self.visitor.page(bytes.len(), place.in_root);
        let flawed = |flaw| self.database.flawed(place.page, flaw);
        let kind = header.kind().map_err(flawed)?;
        let slots = Slots::new(&bytes, kind, header.count, bytes.len()).map_err(flawed)?;
        let offset = place.page * u64::from(self.database.meta.page_size);
        if kind == Kind::Leaf && !place.in_root {
            self.visitor.leaf(offset);
        }
        let mut end = 0;
        for slot in slots {
            let slot = slot.map_err(flawed)?;
            end = slot.end();
            let key = slot.key_in(&bytes).map_err(flawed)?;
            // Only a page's first key may repeat a key: the one in its parent. bbolt has no empty keys.
            let may_repeat = slot.index == 0 && !key.is_empty();
            if last.as_slice() > key || (last.as_slice() == key && !may_repeat) {
                return Err(self.database.flawed(place.page, Flaw::Order(slot.index)).into());
            }
            key.clone_into(last);
            if kind == Kind::Branch {
                let below = PagePosition {
                    page: slot.child,
                    parent: place.page,
                    depth: place.depth + 1,
                    ..place
                };
                self.tree(below, last)?;
                continue;
            }
            let value = slot.value_in(&bytes).map_err(flawed)?;
            if slot.is_bucket != place.in_root {
                return Err(self.database.flawed(place.page, Flaw::Misfit(slot.index)).into());
            }
            if place.in_root {
                self.visitor.bucket(key)?;
                self.visitor.bucket_value(key, value);
                if self.visitor.is_wanted(key) {
                    let at = u64::try_from(slot.end() - value.len()).unwrap_or(u64::MAX);
                    self.bucket(place, slot.index, value, offset.saturating_add(at))?;
                }
            } else {
                self.entry(place.page, slot.index, key, value)?;
            }
        }
        // bbolt gives a page no more room than it needs.
        let page_size = usize::try_from(self.database.meta.page_size).unwrap_or(usize::MAX);
        if header.overflow > 0 && end < bytes.len().saturating_sub(page_size) {
            return Err(self.database.flawed(place.page, Flaw::Overflow).into());
        }
        Ok(())
    }

    fn entry(&mut self, page: u64, index: u16, key: &[u8], value: &[u8]) -> Result<(), V::Error> {
        self.visitor.entry(key, value).map_err(|reason| match reason {
            Reason::Record => self.database.flawed(page, Flaw::Record(index)).into(),
            Reason::Entry(error) => error,
        })
    }

    /// `offset` is the position of the value in the file.
    fn bucket(
        &mut self,
        place: PagePosition,
        index: u16,
        value: &[u8],
        offset: u64,
    ) -> Result<(), V::Error> {
        let flawed = || self.database.flawed(place.page, Flaw::Bucket(index));
        match Bucket::of(value).ok_or_else(flawed)? {
            Bucket::Tree(page) => {
                let below = PagePosition {
                    page,
                    parent: place.page,
                    depth: place.depth + 1,
                    in_root: false,
                };
                self.tree(below, &mut Vec::new())
            }
            Bucket::Inline(page) => {
                self.visitor.leaf(offset.saturating_add(BUCKET_HEADER));
                let mut last: &[u8] = &[];
                for slot in inline_slots(page).ok_or_else(flawed)? {
                    let slot = slot.ok().filter(|slot| !slot.is_bucket).ok_or_else(flawed)?;
                    let key =
                        slot.key_in(page).ok().filter(|&key| key > last).ok_or_else(flawed)?;
                    last = key;
                    let value = slot.value_in(page).map_err(|_| flawed())?;
                    self.entry(place.page, index, key, value)?;
                }
                Ok(())
            }
        }
    }

    fn load(&mut self, place: PagePosition) -> Result<(Header, Vec<u8>)> {
        let PagePosition { page, parent, depth, .. } = place;
        if depth > MAX_DEPTH {
            return Err(Error::TooDeep { page });
        }
        self.database.page(page, parent, |page| {
            let word = usize::try_from(page / 64).ok().and_then(|word| self.seen.get_mut(word));
            let bit = 1 << (page % 64);
            word.is_some_and(|word| std::mem::replace(word, *word | bit) & bit == 0)
        })
    }
}

impl<S: ReadAt> Database<S> {
    /// Reads a page with its overflow. `claim` returns false for a page that is already in use.
    pub(super) fn page(
        &self,
        page: u64,
        parent: u64,
        mut claim: impl FnMut(u64) -> bool,
    ) -> Result<(Header, Vec<u8>)> {
        let size = u64::from(self.meta.page_size);
        if !(2..u64::from(self.meta.pages)).contains(&page) {
            return Err(Error::Outside { page, parent });
        }
        let mut bytes = self.read(page * size, self.meta.page_size.try_into().unwrap_or(0))?;
        let header = Header::of(&bytes).filter(|header| header.id == page);
        let header = header.ok_or_else(|| self.flawed(page, Flaw::Absent))?;
        let pages = u64::from(header.overflow) + 1;
        let length = pages * size;
        if page + pages > u64::from(self.meta.pages) || length > MAX_PAGE_SIZE {
            return Err(self.flawed(page, Flaw::Overflow));
        }
        // Claim the pages before reading them, because each damaged page may claim the whole file as its overflow.
        if let Some(page) = (page..page + pages).find(|page| !claim(*page)) {
            return Err(Error::Shared { page, parent });
        }
        if pages > 1 {
            bytes = self.read(page * size, length.try_into().unwrap_or(usize::MAX))?;
        }
        Ok((header, bytes))
    }

    /// Shows the visitor every entry of every bucket, in the order of their keys.
    pub(crate) fn walk<V: Visit>(&self, visitor: V) -> Result<V, V::Error> {
        Walk::new(self, visitor).run()
    }

    /// Like [`Self::walk`], but leaves out the pages before `first`, and all that is below them.
    pub(crate) fn walk_from<V: Visit>(&self, first: u64, visitor: V) -> Result<V, V::Error> {
        Walk::new(self, visitor).starting_at(first).run()
    }
}

#[cfg(test)]
mod tests {
    use crate::{Database, Error, Flaw, ReadAt, build::Builder};

    /// bbolt would look for that key in the wrong leaf.
    #[test]
    fn a_branch_must_not_repeat_the_last_key_of_the_leaf_before() {
        let file = tempfile::tempfile().unwrap();
        let mut builder = Builder::new(file.try_clone().unwrap(), 1024).unwrap();
        builder.bucket(b"key").unwrap();
        builder.bucket(b"lease").unwrap();
        (b'a'..=b'h').for_each(|name| builder.row(&[b'#', b'#', name], &[0; 400]).unwrap());
        builder.bucket(b"meta").unwrap();
        let size = builder.finish().unwrap().size;
        let mut bytes = vec![0; size.try_into().unwrap()];
        file.read_at(0, &mut bytes).unwrap();
        Database::open(&bytes, size).unwrap().contents().unwrap();

        // The branch is written after its leaves.
        let last_in_branch = bytes.windows(2).take(bytes.len() - 32).rposition(|it| it == b"##");
        bytes[last_in_branch.unwrap() + 2] -= 1;
        let error = Database::open(&bytes, size).unwrap().contents().unwrap_err();
        assert!(matches!(error, Error::Page { flaw: Flaw::Order(_), .. }), "{error}");
    }
}
