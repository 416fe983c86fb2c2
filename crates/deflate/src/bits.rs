//! Packs bits into bytes, the lowest bit first.

/// A value and its number of bits. That is at most 56, because up to seven other bits may be pending.
pub(crate) type Field = (u64, usize);

/// Overwrites a buffer from its start.
pub(crate) struct Bits<'a> {
    buffer: &'a mut Vec<u8>,
    /// The number of complete bytes.
    length: usize,
    /// The incomplete byte.
    pending: Field,
}

impl<'a> Bits<'a> {
    pub(crate) fn new(buffer: &'a mut Vec<u8>) -> Self {
        Self { buffer, length: 0, pending: (0, 0) }
    }

    /// Makes room for this many more bytes.
    pub(crate) fn reserve(&mut self, bytes: usize) {
        // After the incomplete byte. Every write stores a whole word.
        let needed = self.length + 1 + bytes + size_of::<u64>();
        if self.buffer.len() < needed {
            self.buffer.resize(needed, 0);
        }
    }

    /// Appends fields. Their room must be reserved.
    pub(crate) fn write(&mut self, fields: impl IntoIterator<Item = Field>) -> Option<()> {
        // Local copies stay in registers.
        let buffer = self.buffer.as_mut_slice();
        let mut length = self.length;
        let (mut word, mut used) = self.pending;
        for (value, bits) in fields {
            word |= value << used;
            used += bits;
            buffer.get_mut(length..length + size_of::<u64>())?.copy_from_slice(&word.to_le_bytes());
            length += used / 8;
            word >>= used / 8 * 8;
            used %= 8;
        }
        self.length = length;
        self.pending = (word, used);
        Some(())
    }

    /// Pads the incomplete byte with zeros, and appends whole bytes. Their room must be reserved.
    pub(crate) fn write_bytes(&mut self, bytes: &[u8]) -> Option<()> {
        let start = self.padded_length();
        self.length = start + bytes.len();
        self.pending = (0, 0);
        self.buffer.get_mut(start..self.length)?.copy_from_slice(bytes);
        Some(())
    }

    /// All bytes, the last one padded with zeros.
    pub(crate) fn finish(self) -> Option<&'a [u8]> {
        let length = self.padded_length();
        self.buffer.get(..length)
    }

    fn padded_length(&self) -> usize {
        self.length + self.pending.1.div_ceil(8)
    }
}
