//! A byte buffer: appended to at the end, consumed from the front.

/// Memory that an empty buffer keeps for its next use, in bytes.
pub const KEEP_MAX_BYTES: usize = 256;

/// A queue of bytes in contiguous memory. Consuming costs nothing; the next append moves the rest
/// to the front.
#[derive(Debug, Default)]
pub struct Buffer {
    bytes: Vec<u8>,
    /// How many bytes at the front were consumed.
    consumed: usize,
}

impl Buffer {
    /// The bytes in the buffer.
    pub fn rest(&self) -> &[u8] {
        self.bytes.get(self.consumed..).unwrap_or_default()
    }

    /// The number of bytes.
    pub fn len(&self) -> usize {
        self.bytes.len() - self.consumed
    }

    /// Whether the buffer is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The bytes to append to.
    pub fn end(&mut self) -> &mut Vec<u8> {
        if self.consumed > 0 {
            self.bytes.drain(..self.consumed);
            self.consumed = 0;
        }
        &mut self.bytes
    }

    /// Appends `bytes`. If they are the larger part, the buffer takes over their memory.
    pub fn append(&mut self, mut bytes: Vec<u8>) {
        let old_length = self.len();
        let added = bytes.len();
        if added <= old_length.max(KEEP_MAX_BYTES) {
            self.end().extend_from_slice(&bytes);
            return;
        }
        // Make room for the old bytes in front of the new ones.
        bytes.resize(old_length + added, 0);
        bytes.copy_within(..added, old_length);
        bytes[..old_length].copy_from_slice(self.rest());
        *self = Self { bytes, consumed: 0 };
    }

    /// Removes `count` bytes from the front, which must be there. An empty buffer frees its memory.
    pub fn consume(&mut self, count: usize) {
        assert!(count <= self.len(), "only what is there can be used up");
        self.consumed += count;
        if self.is_empty() {
            self.clear();
        }
    }

    /// Drops everything.
    pub fn clear(&mut self) {
        self.consumed = 0;
        self.bytes.clear();
        if self.bytes.capacity() > KEEP_MAX_BYTES {
            self.bytes = Vec::new();
        }
    }

    /// Frees memory if little of it is used, before a wait of unknown length.
    pub fn shrink(&mut self) {
        if self.bytes.capacity() > KEEP_MAX_BYTES.max(4 * self.len()) {
            self.end().shrink_to_fit();
        }
    }

    /// Memory held, in bytes.
    pub fn capacity(&self) -> usize {
        self.bytes.capacity()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appended_bytes_follow_those_that_are_left() {
        for (before, used, added) in [(0, 0, 9), (9, 4, 900), (900, 1, 300), (300, 300, 301)] {
            let mut buffer = Buffer::default();
            buffer.append((0..before).map(|at| at as u8).collect());
            buffer.consume(used);
            let mut wanted = buffer.rest().to_vec();
            let more = vec![b'x'; added];
            wanted.extend_from_slice(&more);
            buffer.append(more);
            assert_eq!(buffer.rest(), wanted, "{before} {used} {added}");
            assert_eq!(buffer.len(), before - used + added);
        }
    }
}
