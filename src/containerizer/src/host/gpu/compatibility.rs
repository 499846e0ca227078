//! Decides whether an image's own CUDA driver library replaces the host's.
//!
//! CUDA images bring libraries for *forward compatibility*, with which they run on an older
//! driver. Those work only with the driver branches and the brands of card that an ELF note in
//! `libcuda.so` lists. Anywhere else, CUDA fails with error 803 or 804.

use std::path::PathBuf;

use proto::json::{self, Number, Value};

/// Where images have these libraries.
pub const DIRECTORY: &str = "/usr/local/cuda/compat";
/// How much of the library is searched. Linkers put notes right after the headers.
pub const SEARCHED_BYTES: u64 = 1 << 20;

/// The owner of the note, with its padding, and the start of its JSON text.
const NOTE_START: &[u8] = b"NVIDIA Corporation\0\0{";
/// NVML's numbers for GeForce and Titan, with and without RTX.
const CONSUMER_BRANDS: [u32; 4] = [5, 6, 15, 16];

/// An image's `libcuda.so.VERSION`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Library {
    /// The real path of its directory.
    pub directory: PathBuf,
    /// Such as `590.44.01`.
    pub version: String,
    /// `None` for a library without a readable note.
    pub note: Option<Note>,
}

/// What a library says that it works with.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Note {
    branches: Vec<u32>,
    /// NVML's numbers.
    brands: Vec<u32>,
}

/// Where the image's libraries go in the search path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// They are newer than the driver, and work with it.
    First,
    /// They are newer, but may not work. An order that the image has chosen stays.
    Unknown,
    /// They are missing, needless, or known not to work.
    Last,
}

fn numbers(version: &str) -> Vec<u32> {
    let parts = version.split('.');
    parts.map_while(|part| part.parse().ok()).collect()
}

impl Note {
    /// Finds the note `.note.cuda.fwd_compatibility` at the start of a library.
    pub fn find(library: &[u8]) -> Option<Note> {
        let mut parts = library.windows(NOTE_START.len());
        let start = parts.position(|part| part == NOTE_START)? + NOTE_START.len() - 1;
        let text = library[start..].split(|byte| *byte == 0).next()?;
        let Value::Object(fields) = json::parse_value(text).ok()? else {
            return None;
        };

        let list = |name: &str| {
            let mut all = fields.iter();
            match all.find(|(key, _)| key.eq_ignore_ascii_case(name))? {
                (_, Value::Array(items)) => items.iter().map(whole_number).collect(),
                _ => None,
            }
        };
        Some(Note {
            branches: list("driver")?,
            brands: list("device").unwrap_or_default(),
        })
    }
}

fn whole_number(value: &Value) -> Option<u32> {
    match value {
        Value::Number(Number::Signed(number)) => u32::try_from(*number).ok(),
        Value::Number(Number::Unsigned(number)) => u32::try_from(*number).ok(),
        _ => None,
    }
}

impl Library {
    /// `None` if that cannot be told.
    fn supports(&self, brand: Option<u32>) -> Option<bool> {
        let brand = brand?;
        match self.note.as_ref().filter(|note| !note.brands.is_empty()) {
            Some(note) => Some(note.brands.contains(&brand)),
            None => Some(!CONSUMER_BRANDS.contains(&brand)),
        }
    }

    /// `brands` has an entry for each GPU of the container.
    pub fn order(&self, driver_version: &str, brands: &[Option<u32>]) -> Order {
        let (own, host) = (numbers(&self.version), numbers(driver_version));
        let is_listed = |note: &Note| host.first().is_some_and(|one| note.branches.contains(one));
        let branch = self.note.as_ref().map(is_listed);
        let cards = brands.iter().map(|brand| self.supports(*brand));
        let answers: Vec<Option<bool>> = cards.chain([branch]).collect();

        if own <= host || answers.contains(&Some(false)) {
            Order::Last
        } else if !brands.is_empty() && !answers.contains(&None) {
            Order::First
        } else if own.first() > host.first() {
            Order::Unknown
        } else {
            Order::Last
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Order::{First, Last, Unknown};
    use super::*;

    const TESLA: Option<u32> = Some(2);
    const GEFORCE: Option<u32> = Some(5);
    const FILE: &[u8] = b"\x7fELF NVIDIA Corporation\0\0{\"driver\":[535,590],\"device\":[2]}\0";

    fn library(file: &[u8]) -> Library {
        Library {
            version: "590.44.01".to_owned(),
            note: Note::find(file),
            ..Library::default()
        }
    }

    #[test]
    fn a_library_comes_first_only_on_a_listed_older_driver() {
        let drivers = ["535.216.01", "590.9", "545.1", "590.44.01", "1000.1"];
        let orders = drivers.map(|driver| library(FILE).order(driver, &[TESLA]));
        assert_eq!(orders, [First, First, Last, Last, Last]);
    }

    #[test]
    fn every_card_of_the_container_must_support_it() {
        let cards: [&[_]; 4] = [&[TESLA, GEFORCE], &[Some(3)], &[TESLA, None], &[]];
        let orders = cards.map(|brands| library(FILE).order("535.1", brands));
        assert_eq!(orders, [Last, Last, Unknown, Unknown]);
    }

    #[test]
    fn without_a_note_only_the_branch_and_a_consumer_card_count() {
        let cases = [("535.1", TESLA), ("590.9", TESLA), ("535.1", GEFORCE)];
        let orders = cases.map(|(driver, brand)| library(b"").order(driver, &[brand]));
        assert_eq!(orders, [Unknown, Last, Last]);
    }

    #[test]
    fn a_note_that_is_cut_off_is_no_note() {
        for end in 0..FILE.len() - 1 {
            assert_eq!(Note::find(&FILE[..end]), None);
        }
    }
}
