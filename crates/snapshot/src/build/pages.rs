//! Appends pages to a file, and writes the two meta pages when all others are there.

use std::{
    fs::File,
    io::{self, BufWriter, Read, Seek, SeekFrom, Write},
};

use crate::{
    layout::{ELEMENT, Element, HEADER, Kind, head},
    meta::Meta,
};

const BUFFER: usize = 1 << 20;

#[derive(Debug)]
pub(super) struct Pages {
    file: BufWriter<File>,
    size: u32,
    /// The number of pages so far.
    count: u64,
    /// The transaction ID in meta page 0. The ID is even, because bbolt writes the meta of transaction `n` into page
    /// `n % 2`. So the next transaction overwrites page 1, which is the older page.
    transaction: u64,
}

impl Pages {
    /// The file must be empty.
    pub(super) fn new(file: File, size: u32) -> io::Result<Self> {
        Self::at(file, size, 2, 2)
    }

    /// Continues behind the last page of the database in the file.
    pub(super) fn behind(file: File, meta: Meta) -> io::Result<Self> {
        Self::at(file, meta.page_size, meta.pages.into(), meta.transaction.wrapping_add(3) & !1)
    }

    fn at(file: File, size: u32, count: u64, transaction: u64) -> io::Result<Self> {
        let mut file = BufWriter::with_capacity(BUFFER, file);
        file.seek(SeekFrom::Start(count * u64::from(size)))?;
        Ok(Self { file, size, count, transaction })
    }

    /// The size of the database so far.
    pub(super) fn bytes(&self) -> u64 {
        self.count * u64::from(self.size)
    }

    pub(super) fn size(&self) -> usize {
        usize::try_from(self.size).unwrap_or(usize::MAX)
    }

    /// Writes a page with these elements, and returns its number. `data` has their keys and values.
    pub(super) fn write(
        &mut self,
        kind: Kind,
        elements: &[Element],
        data: &[u8],
    ) -> io::Result<u64> {
        let (id, size) = (self.count, u64::from(self.size));
        let used = HEADER + ELEMENT * elements.len() + data.len();
        let used = u64::try_from(used).map_err(io::Error::other)?;
        let pages = used.div_ceil(size);
        let head = head(id, kind, pages - 1, elements).ok_or_else(too_large)?;
        self.file.write_all(&head)?;
        self.file.write_all(data)?;
        io::copy(&mut io::repeat(0).take(pages * size - used), &mut self.file)?;
        self.count += pages;
        Ok(id)
    }

    /// Writes the meta pages and returns the file with the size of the database.
    pub(super) fn finish(mut self, root: u64) -> io::Result<(File, u64)> {
        let [root, pages] =
            [root, self.count].map(|page| u32::try_from(page).map_err(io::Error::other));
        let (root, pages, page_size) = (root?, pages?, self.size);
        self.file.seek(SeekFrom::Start(0))?;
        for id in 0..2 {
            // As in a snapshot of etcd: the first page is the newer one.
            let transaction = self.transaction.wrapping_sub(id);
            let meta = Meta { page_size, root, freelist: None, pages, transaction };
            let mut page = meta.to_bytes(id);
            page.resize(usize::try_from(page_size).map_err(io::Error::other)?, 0);
            self.file.write_all(&page)?;
        }
        let file = self.file.into_inner().map_err(io::IntoInnerError::into_error)?;
        Ok((file, u64::from(pages) * u64::from(page_size)))
    }
}

fn too_large() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, "a row is larger than the largest bbolt page")
}
