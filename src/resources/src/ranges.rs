//! Sets of integers as coalesced inclusive ranges (upstream: src/common/values.cpp).

use std::fmt;

use proto::mesos::value;

/// `begin..=end`; never inverted inside [`Ranges`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Range {
    pub begin: u64,
    pub end: u64,
}

/// Sorted ranges that neither overlap nor touch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Ranges(Vec<Range>);

impl Ranges {
    /// Coalesces; inverted ranges are dropped (validation refuses them before).
    pub fn new(ranges: impl IntoIterator<Item = Range>) -> Self {
        let mut all: Vec<Range> = ranges.into_iter().collect();
        all.retain(|r| r.begin <= r.end);
        // The stable sort merges two sorted runs in linear time.
        all.sort();
        all.dedup_by(|next, last| {
            let joins = next.begin <= last.end.saturating_add(1);
            if joins {
                last.end = last.end.max(next.end);
            }
            joins
        });
        Self(all)
    }

    pub fn from_proto(ranges: &value::Ranges) -> Self {
        Self::new(ranges.range.iter().map(|r| Range { begin: r.begin, end: r.end }))
    }

    pub fn to_proto(&self) -> value::Ranges {
        let range = self.0.iter().map(|r| value::Range { begin: r.begin, end: r.end }).collect();
        value::Ranges { range }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = Range> + '_ {
        self.0.iter().copied()
    }

    /// How many integers are covered.
    pub fn count(&self) -> u64 {
        self.0.iter().fold(0, |sum: u64, r| sum.saturating_add((r.end - r.begin).saturating_add(1)))
    }

    /// Whether every integer of `other` is covered.
    pub fn contains(&self, other: &Self) -> bool {
        other.0.iter().all(|range| {
            let after = self.0.partition_point(|mine| mine.begin <= range.begin);
            after > 0 && self.0.get(after - 1).is_some_and(|mine| mine.end >= range.end)
        })
    }

    pub fn add(&mut self, other: &Self) {
        if self.0.is_empty() {
            self.0.clone_from(&other.0);
        } else if self.is_cheaper_in_place(other) {
            other.iter().for_each(|range| self.insert(range));
        } else {
            *self = Self::new(self.iter().chain(other.iter()));
        }
    }

    /// A task has a few ports, and a framework's sum has hundreds of ranges. Each change in place may move all of those.
    fn is_cheaper_in_place(&self, other: &Self) -> bool {
        other.0.len() <= self.0.len().min(16)
    }

    fn insert(&mut self, mut new: Range) {
        let from = self.0.partition_point(|mine| mine.end.saturating_add(1) < new.begin);
        let joined = self.0[from..].iter().take_while(|mine| mine.begin <= new.end.saturating_add(1)).count();
        if joined == 0 {
            return self.0.insert(from, new);
        }
        new.begin = new.begin.min(self.0[from].begin);
        new.end = new.end.max(self.0[from + joined - 1].end);
        self.0[from] = new;
        self.0.drain(from + 1..from + joined);
    }

    fn remove(&mut self, cut: Range) {
        let from = self.0.partition_point(|mine| mine.end < cut.begin);
        let to = from + self.0[from..].iter().take_while(|mine| mine.begin <= cut.end).count();
        if from == to {
            return;
        }
        let (begin, end) = (self.0[from].begin, self.0[to - 1].end);
        let before = (begin < cut.begin).then(|| Range { begin, end: cut.begin - 1 });
        let after = (cut.end < end).then(|| Range { begin: cut.end + 1, end });
        self.0.splice(from..to, before.into_iter().chain(after));
    }

    pub fn subtract(&mut self, other: &Self) {
        if self.is_cheaper_in_place(other) {
            return other.iter().for_each(|cut| self.remove(cut));
        }
        let mut rest = Vec::with_capacity(self.0.len());
        let mut cuts = other.0.iter().peekable();
        for range in &self.0 {
            let mut begin = range.begin;
            let mut used_up = false;
            while let Some(cut) = cuts.peek() {
                if cut.end < begin {
                    cuts.next();
                    continue;
                }
                if cut.begin > range.end {
                    break;
                }
                if cut.begin > begin {
                    rest.push(Range { begin, end: cut.begin - 1 });
                }
                if cut.end >= range.end {
                    used_up = true;
                    break;
                }
                begin = cut.end + 1;
            }
            if !used_up {
                rest.push(Range { begin, end: range.end });
            }
        }
        self.0 = rest;
    }
}

impl fmt::Display for Ranges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[")?;
        for (at, range) in self.0.iter().enumerate() {
            let comma = if at == 0 { "" } else { ", " };
            let (mut begin, mut end) = (itoa::Buffer::new(), itoa::Buffer::new());
            [comma, begin.format(range.begin), "-", end.format(range.end)].iter().try_for_each(|text| f.write_str(text))?;
        }
        f.write_str("]")
    }
}

#[cfg(test)]
mod tests {
    use super::{Range, Ranges};

    fn ranges(pairs: &[(u64, u64)]) -> Ranges {
        Ranges::new(pairs.iter().map(|&(begin, end)| Range { begin, end }))
    }

    #[test]
    fn overlapping_and_touching_ranges_become_one() {
        // upstream: ResourcesTest.RangesAddition
        assert_eq!(ranges(&[(1, 5), (5, 10), (11, 12), (20, 30)]).to_string(), "[1-12, 20-30]");
        assert_eq!(ranges(&[(u64::MAX, u64::MAX), (0, u64::MAX - 1)]), ranges(&[(0, u64::MAX)]));
    }

    #[test]
    fn subtraction_cuts_holes_and_ignores_what_is_not_there() {
        // upstream: ResourcesTest.RangesSubtraction
        let mut left = ranges(&[(20000, 40000)]);
        left.subtract(&ranges(&[(10000, 20000), (30000, 50000)]));
        assert_eq!(left.to_string(), "[20001-29999]");
        left.subtract(&ranges(&[(20001, 20001), (25000, 25000), (29999, 29999)]));
        assert_eq!(left.to_string(), "[20002-24999, 25001-29998]");
        left.subtract(&ranges(&[(0, u64::MAX)]));
        assert!(left.is_empty());
    }

    #[test]
    fn sums_and_differences_are_those_of_sets_of_bits() {
        for base in [0, u64::MAX - 6] {
            let of = |bits: u64| Ranges::new((0..7).filter(|bit| bits >> bit & 1 == 1).map(|bit| Range { begin: base + bit, end: base + bit }));
            for (left, right) in (0..128).flat_map(|left| (0..128).map(move |right| (left, right))) {
                let (mut sum, mut difference) = (of(left), of(left));
                sum.add(&of(right));
                difference.subtract(&of(right));
                assert_eq!((sum, difference), (of(left | right), of(left & !right)));
            }
        }
    }

    #[test]
    fn one_cut_may_cover_several_ranges() {
        let mut left = ranges(&[(1, 2), (4, 5), (7, 8), (10, 11)]);
        left.subtract(&ranges(&[(2, 7)]));
        assert_eq!(left.to_string(), "[1-1, 8-8, 10-11]");
    }

    #[test]
    fn a_range_is_contained_only_as_a_whole() {
        // upstream: ResourcesTest.RangesSubset
        let outer = ranges(&[(1, 10), (20, 30)]);
        assert!(outer.contains(&ranges(&[(2, 3), (20, 30)])));
        assert!(!outer.contains(&ranges(&[(10, 20)])));
        assert!(!outer.contains(&ranges(&[(0, 1)])));
        assert!(outer.contains(&ranges(&[])));
    }
}
