//! A tree that grows from its leaves up, while its entries come in order.
//!
//! Only the page being filled at each level is in memory. Every page below the root gets at least two elements, even
//! the last page of a level. The reason is that bbolt ends the whole process when it removes from a branch with a
//! single child (`node.rebalance`).

use std::io;

use super::pages::Pages;
use crate::layout::{ELEMENT, Element, HEADER, Kind, head};

/// Pages are filled up to this percentage, as etcd fills its pages.
const FILL_PERCENT: usize = 90;
/// The minimum number of elements in a page. The same number is always held back for the next page.
const MIN: usize = 2;

/// The leaves of a tree, or the branches of one height.
#[derive(Debug)]
pub(super) struct Level {
    kind: Kind,
    elements: Vec<Element>,
    /// The keys and values of the elements.
    data: Vec<u8>,
    above: Option<Box<Level>>,
}

impl Level {
    pub(super) fn leaves() -> Self {
        Self::new(Kind::Leaf)
    }

    fn new(kind: Kind) -> Self {
        Self { kind, elements: Vec::new(), data: Vec::new(), above: None }
    }

    /// The level that continues below the elements of `above`.
    pub(super) fn below(above: Option<Self>, kind: Kind) -> Self {
        Self { above: above.map(Box::new), ..Self::new(kind) }
    }

    /// Adds an element; `child` is as in [`Element`].
    pub(super) fn add(
        &mut self,
        pages: &mut Pages,
        key: &[u8],
        value: &[u8],
        child: u64,
    ) -> io::Result<()> {
        // Whether the elements before this one are more than a page should have.
        let is_full = self.size() * 100 > pages.size() * FILL_PERCENT;
        self.elements.push(Element { key: key.len(), value: value.len(), child });
        self.data.extend_from_slice(key);
        self.data.extend_from_slice(value);
        match self.elements.len().checked_sub(MIN) {
            Some(count) if is_full && count >= MIN => {
                let (key, page) = self.write(pages, count)?;
                let above = self.above.get_or_insert_with(|| Box::new(Self::new(Kind::Branch)));
                above.add(pages, &key, &[], page)
            }
            _ => Ok(()),
        }
    }

    fn size(&self) -> usize {
        HEADER + ELEMENT * self.elements.len() + self.data.len()
    }

    /// Writes the first `count` elements as a page. Returns its first key and its number.
    fn write(&mut self, pages: &mut Pages, count: usize) -> io::Result<(Vec<u8>, u64)> {
        let elements = self.elements.get(..count).unwrap_or_default();
        let length = elements.iter().map(|element| element.key + element.value).sum();
        let data = self.data.get(..length).unwrap_or_default();
        let page = pages.write(self.kind, elements, data)?;
        let first = elements.first().and_then(|first| data.get(..first.key));
        let first = first.unwrap_or_default().to_vec();
        self.elements.drain(..count);
        self.data.drain(..length);
        Ok((first, page))
    }

    /// Writes what is left, and returns the page of the root.
    pub(super) fn finish(mut self, pages: &mut Pages) -> io::Result<u64> {
        let (key, page) = self.write(pages, self.elements.len())?;
        let Some(mut above) = self.above else { return Ok(page) };
        above.add(pages, &key, &[], page)?;
        above.finish(pages)
    }

    /// Writes the remaining elements and returns the bucket's value. A small bucket is stored inline, as in bbolt.
    pub(super) fn finish_bucket(self, pages: &mut Pages) -> io::Result<Vec<u8>> {
        if self.above.is_none() && self.size() * 4 <= pages.size() {
            let head = head(0, Kind::Leaf, 0, &self.elements).unwrap_or_default();
            return Ok([&[0; 16][..], &head, &self.data].concat());
        }
        Ok([self.finish(pages)?, 0].map(u64::to_le_bytes).concat())
    }
}
