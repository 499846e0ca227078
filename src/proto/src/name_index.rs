//! The layout of the hash table of message names. The build script fills the table, and `descriptor` reads it.

/// Several times the number of message types, so that a search ends after one or two slots.
pub(crate) const SLOTS: usize = 4096;

/// The content of a slot that holds no message type.
pub(crate) const EMPTY: u16 = u16::MAX;

/// The slots in which a name can be, in the order in which they are tried.
pub(crate) fn slots(name: &str) -> impl Iterator<Item = usize> + use<> {
    let name = name.as_bytes();
    let words = name.as_chunks().0.iter().chain(name.last_chunk());
    let hash = words.fold(name.len() as u64, |hash, word| {
        (hash.rotate_left(23) ^ u64::from_le_bytes(*word)).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    });
    let first = (hash >> 48) as usize;
    (first..first + SLOTS).map(|slot| slot % SLOTS)
}
