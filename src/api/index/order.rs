//! Jobs in the order of their ranks, with access by position and cheap snapshots.
//!
//! The jobs are kept in sorted chunks. A snapshot shares the chunks, and a shared chunk is copied
//! when it changes. So taking a page, counting and freeing never visit all jobs in one turn.

use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;

use bellwether_base::ident::JobId;

/// A chunk is split when it has this many jobs.
const CHUNK_MAX: usize = 512;
/// A chunk with fewer jobs is merged with a neighbour.
const CHUNK_MIN: usize = CHUNK_MAX / 4;
/// An allocation of this size bypasses the caches that glibc keeps for small blocks.
const LARGE_BLOCK_BYTES: usize = 4_096;

/// The place of a job in a list: first the number counts, then the text.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Rank {
    pub(crate) number: i64,
    pub(crate) text: Rc<str>,
}

impl Rank {
    /// The number of jobs that come last in both directions.
    pub(crate) const LAST: i64 = i64::MAX;
}

/// A job in a list.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct RankedJob {
    /// The number of its [`Rank`]. What that means depends on the list.
    pub(crate) number: i64,
    pub(crate) id: JobId,
}

/// A set of jobs, sorted by rank and id.
#[derive(Debug, Default)]
pub(crate) struct JobOrder {
    /// None of them is empty.
    chunks: Vec<Chunk>,
    len: usize,
}

#[derive(Debug, Default)]
struct Chunk {
    entries: Rc<Vec<RankedJob>>,
    /// Snapshots do not share these, so dropping one frees no strings.
    texts: Vec<Rc<str>>,
}

/// A position in an [`JobOrder`].
struct Location {
    chunk_index: usize,
    /// The position in that chunk.
    at: usize,
}

impl JobOrder {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn first(&self) -> Option<RankedJob> {
        self.chunks.first().map(|chunk| chunk.entries[0])
    }

    /// How many jobs have a rank with a smaller number.
    pub(crate) fn count_before(&self, number: i64) -> usize {
        let begun = self.chunks.partition_point(|chunk| chunk.entries[0].number < number);
        let Some((last, whole)) = self.chunks[..begun].split_last() else { return 0 };
        let rest = last.entries.partition_point(|entry| entry.number < number);
        whole.iter().map(Chunk::len).sum::<usize>() + rest
    }

    /// [`JobOrder::count_before`] for each of the ascending `numbers`, in one pass.
    pub(crate) fn counts_before(&self, numbers: &[i64]) -> Vec<usize> {
        let mut chunks = self.chunks.iter().peekable();
        let mut passed = 0;
        let mut counts = Vec::with_capacity(numbers.len());
        for &number in numbers {
            while let Some(chunk) = chunks.next_if(|it| it.entries[it.len() - 1].number < number) {
                passed += chunk.len();
            }
            let entries = chunks.peek().map_or(&[][..], |chunk| &chunk.entries);
            counts.push(passed + entries.partition_point(|entry| entry.number < number));
        }
        counts
    }

    /// The jobs at these positions, as far as they exist.
    pub(crate) fn snapshot(&self, positions: Range<usize>) -> OrderSnapshot {
        let mut parts = VecDeque::new();
        let mut first = 0;
        for chunk in &self.chunks {
            let start = positions.start.saturating_sub(first).min(chunk.len());
            let end = positions.end.saturating_sub(first).min(chunk.len());
            let range = start..end;
            if !range.is_empty() {
                let entries = Rc::clone(&chunk.entries);
                parts.push_back(OrderChunk { entries, range, is_reversed: false });
            }
            first += chunk.len();
        }
        OrderSnapshot(parts)
    }

    /// Adds a job that is not in the set.
    pub(crate) fn insert(&mut self, rank: Rank, id: JobId) {
        if self.chunks.is_empty() {
            self.chunks.push(Chunk::default());
        }
        let Location { chunk_index, at } = self.locate(&rank, id);
        let chunk = &mut self.chunks[chunk_index];
        Rc::make_mut(&mut chunk.entries).insert(at, RankedJob { number: rank.number, id });
        chunk.texts.insert(at, rank.text);
        self.len += 1;
        self.split_if_full(chunk_index);
    }

    /// Removes a job that was inserted with `rank`.
    pub(crate) fn remove(&mut self, rank: &Rank, id: JobId) {
        let Location { chunk_index, at } = self.locate(rank, id);
        let chunk = &mut self.chunks[chunk_index];
        let removed = Rc::make_mut(&mut chunk.entries).remove(at);
        assert_eq!(removed.id, id, "the job has this rank");
        chunk.texts.remove(at);
        self.len -= 1;
        if self.len == 0 {
            self.chunks.clear();
        } else if chunk.len() < CHUNK_MIN && self.chunks.len() > 1 {
            let left = chunk_index.saturating_sub(1);
            let Chunk { entries, texts } = self.chunks.remove(left + 1);
            Rc::make_mut(&mut self.chunks[left].entries).extend_from_slice(&entries);
            self.chunks[left].texts.extend(texts);
            self.split_if_full(left);
        }
    }

    /// Frees the last chunk. Returns the number of its jobs; `None` if the set is empty.
    pub(super) fn pop_chunk(&mut self) -> Option<usize> {
        let count = self.chunks.pop()?.len();
        self.len -= count;
        // glibc merges and sorts freed blocks only at a later large allocation. Without one here,
        // that work adds up to a quarter of a second for a million jobs, all in one turn.
        drop(std::hint::black_box(Vec::<u8>::with_capacity(LARGE_BLOCK_BYTES)));
        Some(count)
    }

    /// Where a job is, or belongs.
    fn locate(&self, rank: &Rank, id: JobId) -> Location {
        let key = (rank.number, &*rank.text, id);
        let chunk_index = self.chunks[1..].partition_point(|chunk| chunk.key(0) <= key);
        let chunk = &self.chunks[chunk_index];
        let mut low = 0;
        let mut high = chunk.len();
        while low < high {
            let middle = low.midpoint(high);
            if chunk.key(middle) < key {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Location { chunk_index, at: low }
    }

    fn split_if_full(&mut self, chunk_index: usize) {
        let chunk = &mut self.chunks[chunk_index];
        if chunk.len() >= CHUNK_MAX {
            let half = chunk.len() / 2;
            let entries = Rc::new(Rc::make_mut(&mut chunk.entries).split_off(half));
            let texts = chunk.texts.split_off(half);
            self.chunks.insert(chunk_index + 1, Chunk { entries, texts });
        }
    }
}

impl Chunk {
    fn len(&self) -> usize {
        self.texts.len()
    }

    /// What the job at this position is sorted by.
    fn key(&self, at: usize) -> (i64, &str, JobId) {
        let RankedJob { number, id } = self.entries[at];
        (number, &self.texts[at], id)
    }
}

/// Jobs in the order that they had at one moment.
#[derive(Clone, Debug, Default)]
pub(crate) struct OrderSnapshot(VecDeque<OrderChunk>);

#[derive(Clone, Debug)]
struct OrderChunk {
    entries: Rc<Vec<RankedJob>>,
    range: Range<usize>,
    is_reversed: bool,
}

impl OrderSnapshot {
    /// The number of jobs that are left.
    pub(crate) fn len(&self) -> usize {
        self.0.iter().map(|part| part.range.len()).sum()
    }

    pub(crate) fn reversed(self) -> Self {
        let flipped = |part: OrderChunk| OrderChunk { is_reversed: !part.is_reversed, ..part };
        Self(self.0.into_iter().rev().map(flipped).collect())
    }

    pub(crate) fn append(&mut self, other: Self) {
        self.0.extend(other.0);
    }
}

impl From<Vec<RankedJob>> for OrderSnapshot {
    fn from(entries: Vec<RankedJob>) -> Self {
        let range = 0..entries.len();
        Self([OrderChunk { entries: Rc::new(entries), range, is_reversed: false }].into())
    }
}

impl Iterator for OrderSnapshot {
    type Item = RankedJob;

    fn next(&mut self) -> Option<RankedJob> {
        loop {
            let OrderChunk { entries, range, is_reversed } = self.0.front_mut()?;
            let next = if *is_reversed { range.next_back() } else { range.next() };
            if let Some(at) = next {
                return Some(entries[at]);
            }
            self.0.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use bellwether_base::rng::Rng;

    use super::*;

    #[test]
    fn an_order_agrees_with_a_sorted_set_and_its_snapshots_never_change() {
        let mut order = JobOrder::default();
        let mut model = BTreeSet::new();
        let mut rng = Rng::new(7);
        let mut snapshots = Vec::new();
        // Each pass visits all jobs in another order, and adds or removes them.
        let passes = [1, 1_237, 2_999, 7].map(|stride| (0..3_000).map(move |n| n * stride % 3_000));
        for number in passes.into_iter().flatten() {
            let rank = Rank { number: number % 5, text: (number % 97).to_string().into() };
            let id = JobId(number.unsigned_abs());
            if model.remove(&(rank.clone(), id)) {
                order.remove(&rank, id);
            } else {
                order.insert(rank.clone(), id);
                model.insert((rank, id));
            }
            assert!(order.chunks.len() <= 1 + order.len() / CHUNK_MIN);
            assert!(order.chunks.iter().all(|chunk| chunk.len() < CHUNK_MAX));
            if rng.chance(1, 50) {
                let all = model.iter().map(|(rank, id)| RankedJob { number: rank.number, id: *id });
                assert_eq!(
                    order.count_before(3),
                    all.clone().filter(|entry| entry.number < 3).count()
                );
                let bounds = [0, 1, 3, 3, 4, 9];
                assert_eq!(order.counts_before(&bounds), bounds.map(|it| order.count_before(it)));
                let start = rng.below(2_000) as usize;
                let wanted: Vec<RankedJob> = all.skip(start).take(900).collect();
                snapshots.push((order.snapshot(start..start + 900), wanted));
            }
        }
        assert_eq!((order.len(), order.first()), (0, None));
        for (snapshot, wanted) in snapshots {
            assert_eq!(snapshot.clone().collect::<Vec<_>>(), wanted);
            assert!(snapshot.reversed().eq(wanted.into_iter().rev()));
        }
    }
}
