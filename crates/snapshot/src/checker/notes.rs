//! A note of a few bytes for each page. The notes are stored in chunks, so that adding a note never copies the earlier
//! notes.

/// A note never crosses the end of its chunk, so no note may be longer.
const CHUNK: usize = 256 << 10;
/// The number of entries in a chunk of the index.
const ENTRIES: usize = 16 << 10;

/// The position of a note. No note begins at 0.
pub(super) type Place = u32;

/// Notes by page number.
#[derive(Debug, Default)]
pub(super) struct Notes {
    chunks: Vec<Vec<u8>>,
    index: Vec<Vec<Place>>,
    pages: usize,
}

impl Notes {
    /// Begins the next page, without a note for now.
    pub(super) fn begin_page(&mut self) {
        if self.pages.is_multiple_of(ENTRIES) {
            self.index.push(Vec::with_capacity(ENTRIES));
        }
        self.pages += 1;
        if let Some(last) = self.index.last_mut() {
            last.push(0);
        }
    }

    /// Keeps the note of a page. `None` if no position is left for the note.
    pub(super) fn keep(&mut self, page: u32, note: &[u8]) -> Option<Place> {
        let place = self.append(note)?;
        let page = usize::try_from(page).ok()?;
        *self.index.get_mut(page / ENTRIES)?.get_mut(page % ENTRIES)? = place;
        Some(place)
    }

    fn append(&mut self, note: &[u8]) -> Option<Place> {
        if self.chunks.last().is_none_or(|chunk| chunk.len() + note.len() > CHUNK) {
            let mut chunk = Vec::with_capacity(CHUNK);
            // So that no note begins at 0.
            chunk.push(0);
            self.chunks.push(chunk);
        }
        let before = self.chunks.len() - 1;
        let chunk = self.chunks.last_mut()?;
        let place = before * CHUNK + chunk.len();
        let fits = chunk.len() + note.len() <= CHUNK;
        chunk.extend_from_slice(note.get(..note.len().min(CHUNK - chunk.len()))?);
        Place::try_from(place).ok().filter(|_| fits)
    }

    /// The note of a page, with the bytes after the note.
    pub(super) fn of(&self, page: u32) -> Option<&[u8]> {
        let page = usize::try_from(page).ok()?;
        let place = *self.index.get(page / ENTRIES)?.get(page % ENTRIES)?;
        self.at(place)
    }

    pub(super) fn at(&self, place: Place) -> Option<&[u8]> {
        let place = usize::try_from(place).ok().filter(|&place| place > 0)?;
        self.chunks.get(place / CHUNK)?.get(place % CHUNK..)
    }

    /// The memory that the notes use, in bytes.
    pub(super) fn memory(&self) -> usize {
        self.chunks.len() * CHUNK + self.index.len() * ENTRIES * size_of::<Place>()
    }
}
