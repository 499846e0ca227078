//! Whether a file is what its name in a registry, `sha256:<hex>`, says. (Apache Mesos believes the registry.)

use std::fs::File;
use std::io::{self, BufReader, Write};
use std::path::Path;

use sha2::{Digest, Sha256, Sha512};

/// Computes a digest of what is written to it.
#[derive(Clone)]
pub enum Hasher {
    Sha256(Sha256),
    Sha512(Sha512),
}

impl Hasher {
    /// With the algorithm of `digest`.
    pub fn new(digest: &str) -> Result<Hasher, String> {
        match digest.split_once(':') {
            Some(("sha256", _)) => Ok(Hasher::Sha256(Sha256::new())),
            Some(("sha512", _)) => Ok(Hasher::Sha512(Sha512::new())),
            _ => Err(format!("Incorrect 'digest' format: {digest}")),
        }
    }

    pub fn sha256() -> Hasher {
        Hasher::Sha256(Sha256::new())
    }

    /// The digest, with its algorithm.
    pub fn finish(self) -> String {
        match self {
            Hasher::Sha256(hasher) => format!("sha256:{}", hex::encode(hasher.finalize())),
            Hasher::Sha512(hasher) => format!("sha512:{}", hex::encode(hasher.finalize())),
        }
    }

    /// The digest of a whole file. Blocks.
    pub fn read(mut self, path: &Path) -> io::Result<String> {
        io::copy(&mut BufReader::with_capacity(1 << 16, File::open(path)?), &mut self)?;
        Ok(self.finish())
    }

    pub fn verify(self, digest: &str) -> Result<(), String> {
        compare(&self.finish(), digest)
    }

    fn update(&mut self, bytes: &[u8]) {
        match self {
            Hasher::Sha256(hasher) => hasher.update(bytes),
            Hasher::Sha512(hasher) => hasher.update(bytes),
        }
    }
}

impl Write for Hasher {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn compare(found: &str, digest: &str) -> Result<(), String> {
    let hex = found.split_once(':').map(|(_, hex)| hex).unwrap_or_default();
    if found == digest { Ok(()) } else { Err(format!("What was received for '{digest}' has another digest: {hex}")) }
}

/// Reads the whole file. Blocks.
pub fn verify(path: &Path, digest: &str) -> Result<(), String> {
    let found = Hasher::new(digest)?.read(path);
    compare(&found.map_err(|error| format!("Failed to read blob '{digest}': {}", stout::strerror(&error)))?, digest)
}

pub fn verify_bytes(bytes: &[u8], digest: &str) -> Result<(), String> {
    let mut hasher = Hasher::new(digest)?;
    hasher.update(bytes);
    hasher.verify(digest)
}

/// SHA-256, in hexadecimal digits.
pub fn of(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_content_is_noticed() {
        let temporary = tempfile::tempdir().unwrap();
        let path = temporary.path().join("file");
        std::fs::write(&path, "abc").unwrap();
        let digest = "sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(verify(&path, digest), Ok(()));
        std::fs::write(&path, "abd").unwrap();
        assert!(verify(&path, digest).is_err() && verify(&path, "md5:1").is_err());
    }
}
