//! Reads and extends `/etc/ld.so.cache`, in which glibc's loader looks for a library first.
//!
//! The file comes from an image, so no number in it is trusted. `ldconfig` would do this job, but
//! the image's must not run as the agent, and the host's drops the directories of other systems.
//!
//! ```text
//! header    magic, number of entries, size of the strings, byte order, offset of the extension
//! entries   flags, offset of the name, offset of the path, conditions; in descending order
//! strings
//! extension sections, of which one names the `glibc-hwcaps` directories that conditions refer to
//! ```

use std::ffi::{CStr, OsStr};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// Where an image has the file.
pub const PATH: &str = "/etc/ld.so.cache";
/// A larger file is not read. That of a whole desktop has 200 KB.
pub const MAX_SIZE: u64 = 4 << 20;

/// Before glibc 2.32, a table in an older format precedes it.
const MAGIC: &[u8] = b"glibc-ld.so.cache1.1";
const HEADER_SIZE: usize = 48;
const ENTRY_SIZE: usize = 24;
const EXTENSION_MAGIC: u32 = 0xeaa4_2174;
const SECTION_SIZE: usize = 16;
const HWCAPS_SECTION: u32 = 1;

/// The flags of a library for this machine's own architecture.
const NATIVE: u32 = if cfg!(target_arch = "aarch64") {
    0x0a03
} else {
    0x0303
};

#[derive(Debug, Clone, PartialEq, Eq)]
struct Entry {
    flags: u32,
    name: Vec<u8>,
    path: Vec<u8>,
    /// The kernel and the processor that the library needs.
    conditions: [u8; 12],
}

/// The content of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LoaderCache {
    entries: Vec<Entry>,
    hwcaps: Vec<Vec<u8>>,
}

fn number(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_ne_bytes(*bytes.get(at..)?.first_chunk()?))
}

fn offset(bytes: &[u8], at: usize) -> Option<usize> {
    usize::try_from(number(bytes, at)?).ok()
}

struct Strings<'a> {
    table: &'a [u8],
    /// Strings may overlap, so a small file could describe gigabytes.
    budget: usize,
}

impl Strings<'_> {
    fn read(&mut self, at: usize) -> Option<Vec<u8>> {
        let text = CStr::from_bytes_until_nul(self.table.get(at..)?).ok()?;
        self.budget = self.budget.checked_sub(text.count_bytes())?;
        Some(text.to_bytes().to_vec())
    }
}

/// The offsets of the names in the section for `glibc-hwcaps`.
fn hwcaps_offsets(file: &[u8], extension: usize) -> Option<impl Iterator<Item = usize>> {
    let extension = file.get(extension..)?;
    number(extension, 0).filter(|magic| *magic == EXTENSION_MAGIC)?;

    let (sections, _) = extension.get(8..)?.as_chunks::<SECTION_SIZE>();
    let mut sections = sections.iter().take(offset(extension, 4)?);
    let section = sections.find(|section| number(*section, 0) == Some(HWCAPS_SECTION))?;
    let data = file.get(offset(section, 8)?..)?;
    let data = data.get(..offset(section, 12)?)?;
    Some(data.chunks(4).filter_map(|chunk| offset(chunk, 0)))
}

/// The loader compares runs of digits as numbers, and puts them after all other characters.
fn sort_key(name: &[u8]) -> Vec<(bool, u64)> {
    let parts = name.chunk_by(|a, b| a.is_ascii_digit() && b.is_ascii_digit());
    let key = |part: &[u8]| match str::from_utf8(part).map(str::parse) {
        Ok(Ok(number)) => (true, number),
        _ => (false, part[0].into()),
    };
    parts.map(key).collect()
}

fn put(bytes: &mut Vec<u8>, number: usize) {
    bytes.extend(u32::try_from(number).unwrap_or(u32::MAX).to_ne_bytes());
}

impl LoaderCache {
    /// `None` if the file is damaged.
    pub fn parse(file: &[u8]) -> Option<LoaderCache> {
        let start = file.windows(MAGIC.len()).position(|part| part == MAGIC)?;
        let table = &file[start..];
        let mut strings = Strings {
            table,
            budget: table.len() * 8,
        };

        let (rows, _) = table.get(HEADER_SIZE..)?.as_chunks::<ENTRY_SIZE>();
        let rows = rows.get(..offset(table, MAGIC.len())?)?;
        let entries = rows.iter().map(|row| {
            Some(Entry {
                flags: number(row, 0)?,
                name: strings.read(offset(row, 4)?)?,
                path: strings.read(offset(row, 8)?)?,
                conditions: *row.last_chunk()?,
            })
        });
        let entries = entries.collect::<Option<_>>()?;

        let hwcaps = hwcaps_offsets(file, offset(table, 32)?)
            .into_iter()
            .flatten();
        let hwcaps = hwcaps.map(|at| strings.read(at)).collect::<Option<_>>()?;
        Some(LoaderCache { entries, hwcaps })
    }

    /// The file that the loader opens for `name`.
    pub fn find(&self, name: &str) -> Option<&Path> {
        let is_match = |entry: &&Entry| entry.flags == NATIVE && entry.name == name.as_bytes();
        let entry = self.entries.iter().find(is_match)?;
        Some(Path::new(OsStr::from_bytes(&entry.path)))
    }

    /// Makes the loader open `path` for `name`.
    pub fn set(&mut self, name: &str, path: &Path) {
        let name = name.as_bytes().to_vec();
        let is_other = |entry: &Entry| entry.flags != NATIVE || entry.name != name;
        self.entries.retain(is_other);

        let key = sort_key(&name);
        let place = self
            .entries
            .partition_point(|one| sort_key(&one.name) > key);
        let entry = Entry {
            flags: NATIVE,
            name,
            path: path.as_os_str().as_bytes().to_vec(),
            conditions: [0; 12],
        };
        self.entries.insert(place, entry);
    }

    /// The file, in the format that every glibc since 2.2 reads.
    pub fn to_bytes(&self) -> Vec<u8> {
        let strings_start = HEADER_SIZE + ENTRY_SIZE * self.entries.len();
        let mut strings = Vec::new();
        let mut put_string = |bytes: &mut Vec<u8>, text: &[u8]| {
            put(bytes, strings_start + strings.len());
            strings.extend(text.iter().chain(b"\0"));
        };

        let (mut rows, mut hwcaps) = (Vec::new(), Vec::new());
        for entry in &self.entries {
            rows.extend(entry.flags.to_ne_bytes());
            put_string(&mut rows, &entry.name);
            put_string(&mut rows, &entry.path);
            rows.extend(entry.conditions);
        }
        for name in &self.hwcaps {
            put_string(&mut hwcaps, name);
        }
        strings.resize(strings.len().next_multiple_of(4), 0);

        let extension = strings_start + strings.len();
        let mut file = MAGIC.to_vec();
        for field in [self.entries.len(), strings.len(), 0, extension, 0, 0, 0] {
            put(&mut file, field);
        }
        file.extend(rows);
        file.extend(strings);

        file.extend(
            [EXTENSION_MAGIC, 1, HWCAPS_SECTION, 0]
                .map(u32::to_ne_bytes)
                .as_flattened(),
        );
        put(&mut file, extension + 8 + SECTION_SIZE);
        put(&mut file, hwcaps.len());
        file.extend(hwcaps);
        file
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMES: [&str; 5] = [
        "libz.so.1",
        "libcuda.so.10",
        "libcuda.so.9",
        "libcuda.so",
        "libc.so.6",
    ];

    fn sample() -> LoaderCache {
        let mut cache = LoaderCache {
            hwcaps: vec![b"x86-64-v3".to_vec()],
            ..LoaderCache::default()
        };
        for index in [2, 4, 0, 3, 1, 2] {
            cache.set(NAMES[index], &Path::new("/lib").join(NAMES[index]));
        }
        cache
    }

    #[test]
    fn entries_are_in_the_order_of_the_loaders_binary_search() {
        let names = sample().entries.into_iter().map(|entry| entry.name);
        assert_eq!(Vec::from_iter(names), NAMES.map(str::as_bytes));
    }

    #[test]
    fn a_written_cache_is_read_back_whole() {
        assert_eq!(LoaderCache::parse(&sample().to_bytes()), Some(sample()));
        let found = sample().find("libc.so.6").map(Path::to_owned);
        assert_eq!(found, Some("/lib/libc.so.6".into()));
    }

    #[test]
    fn a_library_of_another_architecture_stays_and_is_not_found() {
        let mut cache = sample();
        cache.entries[0].flags = 3;
        assert_eq!(cache.find(NAMES[0]), None);
        cache.set(NAMES[0], Path::new("/other"));
        assert_eq!(cache.entries.len(), NAMES.len() + 1);
    }

    #[test]
    fn every_damaged_file_is_refused_or_can_be_written_again() {
        let good = sample().to_bytes();
        for at in 0..good.len() {
            LoaderCache::parse(&good[..at]);
            for byte in [0, 1, b'9', 0x7f, 0xff] {
                let mut file = good.clone();
                file[at] = byte;
                if let Some(mut cache) = LoaderCache::parse(&file) {
                    cache.set("libnew.so", Path::new("/new"));
                    assert_eq!(LoaderCache::parse(&cache.to_bytes()), Some(cache));
                }
            }
        }
    }
}
