//! UUIDs for status updates.

use bytes::Bytes;

/// Makes UUIDs from one random start and a counter, so that whoever has the start can tell all of them.
#[derive(Debug, Clone)]
pub struct UuidSource {
    random: u128,
    count: u64,
}

impl UuidSource {
    /// A source whose UUIDs follow from `random`.
    pub fn new(random: [u8; 16]) -> UuidSource {
        UuidSource { random: u128::from_be_bytes(random), count: 0 }
    }

    /// A source that nobody else has: reads the system's random numbers.
    pub fn random() -> std::io::Result<UuidSource> {
        use std::io::Read as _;
        let mut bytes = [0; 16];
        std::fs::File::open("/dev/urandom")?.read_exact(&mut bytes)?;
        Ok(UuidSource::new(bytes))
    }

    /// The next one: 16 bytes, marked as version 4.
    pub fn next_uuid(&mut self) -> Bytes {
        self.count += 1;
        let bytes = self.random.wrapping_add(u128::from(self.count)).to_be_bytes();
        Bytes::copy_from_slice(uuid::Builder::from_random_bytes(bytes).as_uuid().as_bytes())
    }
}

/// `01234567-89ab-...` for log lines; anything that is not 16 bytes long is shown as plain hexadecimal.
pub(crate) fn show(uuid: &[u8]) -> String {
    uuid::Uuid::from_slice(uuid).map_or_else(|_| hex::encode(uuid), |uuid| uuid.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_uuid_comes_twice_and_all_say_version_4() {
        let mut source = UuidSource::new([0xff; 16]);
        let uuids: std::collections::BTreeSet<Bytes> = (0..1000).map(|_| source.next_uuid()).collect();
        assert_eq!(uuids.len(), 1000);
        assert!(uuids.iter().all(|uuid| uuid[6] >> 4 == 4 && uuid[8] >> 6 == 2));
    }

    #[test]
    fn a_uuid_is_shown_with_dashes() {
        assert_eq!(show(&[0xab; 16]), "abababab-abab-abab-abab-abababababab");
        assert_eq!(show(&[1, 2]), "0102");
    }
}
