//! A bounded text form of resources, for the refusals that one call can cause thousands of.

use std::fmt;

use crate::{Resource, Resources};

const SHOWN: usize = Abridged::SHOWN;

/// Prints like [`Resources`], but ends with `; ...` after 64 entries.
pub struct Abridged<'a>(pub &'a Resources);

impl Abridged<'_> {
    /// The number of entries that are shown.
    pub const SHOWN: usize = 64;
}

impl Resources {
    /// The first entries that satisfy `keep`: enough of them for [`Abridged`] to print the same as for all.
    pub fn excerpt(&self, keep: impl Fn(&Resource) -> bool) -> Resources {
        let mut excerpt = Resources::new();
        let kept = self.iter_copies().filter(|(resource, _)| keep(resource));
        for (resource, copies) in kept.take(SHOWN + 1) {
            (0..copies).for_each(|_| excerpt += resource);
        }
        excerpt
    }
}

impl fmt::Display for Abridged<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.len() <= SHOWN {
            return self.0.fmt(f);
        }
        for (resource, copies) in self.0.iter_copies().take(SHOWN) {
            if resource.is_shared() {
                write!(f, "{resource}<{copies}>; ")?;
            } else {
                write!(f, "{resource}; ")?;
            }
        }
        f.write_str("...")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resources(count: usize) -> Resources {
        let names: Vec<String> = (0..count).map(|number| format!("r{number}:1")).collect();
        Resources::from_proto(&Resources::parse(&names.join(";"), "*").unwrap())
    }

    #[test]
    fn only_a_long_list_is_cut() {
        let whole = resources(SHOWN).to_string();
        assert_eq!(Abridged(&resources(SHOWN)).to_string(), whole);
        let long = resources(10 * SHOWN);
        for list in [&long, &long.excerpt(|_| true)] {
            assert_eq!(Abridged(list).to_string(), format!("{whole}; ..."));
        }
    }
}
