//! A stable sort that is compiled only once.
//!
//! The standard library's is compiled again for each type and each closure, to about 10 kB. This
//! one sorts positions, and then moves the items. It costs an indirect call for each comparison, so
//! a list of all jobs is better sorted with `sort_unstable`.

use std::cmp::Ordering;

/// The stable sorts of a slice.
pub trait StableSort<T> {
    /// Like [`slice::sort_by`].
    fn stable_sort_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// Like [`slice::sort_by_key`].
    fn stable_sort_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.stable_sort_by(|a, b| key(a).cmp(&key(b)));
    }

    /// Like [`slice::sort_by_cached_key`].
    fn stable_sort_by_cached_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K);

    /// Like [`slice::sort`].
    fn stable_sort(&mut self)
    where
        T: Ord,
    {
        self.stable_sort_by(T::cmp);
    }
}

impl<T> StableSort<T> for [T] {
    fn stable_sort_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let swaps = sorting_swaps(self.len(), &mut |a, b| compare(&self[a], &self[b]));
        for (a, b) in swaps {
            self.swap(a, b);
        }
    }

    fn stable_sort_by_cached_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K) {
        if self.len() < 2 {
            return;
        }
        let keys: Vec<K> = self.iter().map(key).collect();
        for (a, b) in sorting_swaps(keys.len(), &mut |a, b| keys[a].cmp(&keys[b])) {
            self.swap(a, b);
        }
    }
}

/// The swaps that sort `len` items. `compare` gets the positions of two of them.
#[inline(never)]
fn sorting_swaps(
    len: usize,
    compare: &mut dyn FnMut(usize, usize) -> Ordering,
) -> Vec<(usize, usize)> {
    let mut swaps = Vec::new();
    // Most lists are in order already, and then nothing is allocated.
    if (1..len).all(|at| compare(at - 1, at).is_le()) {
        return swaps;
    }
    let mut sources: Vec<usize> = (0..len).collect();
    sources.sort_by(|&a, &b| compare(a, b));
    // Follows each cycle of the permutation. A position that is done becomes its own source.
    for start in 0..len {
        let mut at = start;
        while sources[at] != start {
            let source = sources[at];
            swaps.push((at, source));
            sources[at] = at;
            at = source;
        }
        sources[at] = at;
    }
    swaps
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::Rng;

    #[test]
    fn each_sort_gives_the_order_of_the_standard_library() {
        for seed in 0..1_000 {
            let mut rng = Rng::new(seed);
            let distinct = 1 + rng.below(50);
            let items: Vec<(u64, u64)> =
                (0..seed % 100).map(|position| (rng.below(distinct), position)).collect();
            let mut wanted = items.clone();
            wanted.sort_by_key(|item| item.0);
            let check = |sort: fn(&mut [(u64, u64)])| {
                let mut sorted = items.clone();
                sort(&mut sorted);
                assert_eq!(sorted, wanted, "seed {seed}");
            };
            check(|items| items.stable_sort());
            check(|items| items.stable_sort_by(|a, b| a.0.cmp(&b.0)));
            check(|items| items.stable_sort_by_key(|item| item.0));
            check(|items| items.stable_sort_by_cached_key(|item| item.0));
        }
    }
}
