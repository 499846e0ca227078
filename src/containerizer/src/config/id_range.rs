//! The numbers that an operator sets aside for the agent: XFS project IDs, or group IDs for volumes.

use resources::{Ranges, Resources};

/// Why a text is not a usable range.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum IdRangeError {
    /// It is not written like `[5000-10000]`, or it is empty.
    #[error("expected ranges such as [5000-10000]")]
    Syntax,
    /// 0 means root's group or no project, and 2^32 - 1 means no ID.
    #[error("IDs must be between 1 and 4294967294")]
    Bounds,
}

/// A set of IDs that is not empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdRange(Ranges);

impl IdRange {
    /// Parses the syntax of range resources, such as `[5000-5999,7000-7999]`.
    pub fn parse(text: &str) -> Result<IdRange, IdRangeError> {
        let parsed = Resources::parse_combined(&format!("ports:{text}"), "*");
        let ranges = parsed.ok().and_then(|parsed| parsed.ports());
        let ranges = ranges.filter(|ranges| !ranges.is_empty() && !text.contains(';'));
        let ranges = ranges.ok_or(IdRangeError::Syntax)?;
        if ranges
            .iter()
            .any(|range| range.begin == 0 || range.end >= u64::from(u32::MAX))
        {
            return Err(IdRangeError::Bounds);
        }
        Ok(IdRange(ranges))
    }

    pub(crate) fn contains(&self, id: u32) -> bool {
        self.0
            .iter()
            .any(|range| (range.begin..=range.end).contains(&u64::from(id)))
    }

    /// In ascending order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = u32> + '_ {
        let ids = self.0.iter().flat_map(|range| range.begin..=range.end);
        ids.filter_map(|id| u32::try_from(id).ok())
    }

    pub(crate) fn total(&self) -> u64 {
        self.0.count()
    }

    /// How many are left. `used` has no duplicates, but can have IDs of an earlier range.
    pub(crate) fn free(&self, used: impl Iterator<Item = u32>) -> u64 {
        self.total()
            .saturating_sub(used.filter(|id| self.contains(*id)).count() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_of_an_earlier_range_do_not_count() {
        let range = IdRange::parse("[7-8, 2-3]").unwrap();
        assert_eq!(Vec::from_iter(range.iter()), [2, 3, 7, 8]);
        assert_eq!((range.total(), range.free([3, 5].into_iter())), (4, 3));
    }

    #[test]
    fn only_ranges_of_valid_ids_are_accepted() {
        for text in [
            "",
            "[]",
            "5000",
            "5000-6000",
            "[6-5]",
            "{a}",
            "[1-2];cpus:1",
        ] {
            assert_eq!(IdRange::parse(text), Err(IdRangeError::Syntax), "{text}");
        }
        for text in ["[0-5]", "[1-4294967295]"] {
            assert_eq!(IdRange::parse(text), Err(IdRangeError::Bounds), "{text}");
        }
    }
}
