//! Whether a file is what its name in a registry, `sha256:<hex>`, says. (Apache Mesos believes the registry.)

use std::fs::File;
use std::io::Read;
use std::path::Path;

use sha2::{Digest, Sha256, Sha512};

/// Reads the whole file. Blocks.
pub fn verify(path: &Path, digest: &str) -> Result<(), String> {
    let found = match digest.split_once(':') {
        Some(("sha256", _)) => hash::<Sha256>(path),
        Some(("sha512", _)) => hash::<Sha512>(path),
        _ => return Err(format!("Incorrect 'digest' format: {digest}")),
    };
    let found = found.map_err(|error| format!("Failed to read blob '{digest}': {}", stout::strerror(&error)))?;
    let expected = digest.split_once(':').map(|(_, hex)| hex).unwrap_or_default();
    if found == expected { Ok(()) } else { Err(format!("What was received for '{digest}' has another digest: {found}")) }
}

fn hash<D: Digest>(path: &Path) -> std::io::Result<String> {
    let mut file = File::open(path)?;
    let mut hasher = D::new();
    let mut buffer = vec![0; 1 << 16];
    loop {
        match file.read(&mut buffer)? {
            0 => break,
            length => hasher.update(buffer.get(..length).unwrap_or_default()),
        }
    }
    Ok(hex(&hasher.finalize()))
}

/// SHA-256, in hexadecimal digits.
pub fn of(bytes: &[u8]) -> String {
    hex(&Sha256::digest(bytes))
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_content_is_noticed() {
        let path = std::env::temp_dir().join(format!("mesos-digest-{}", std::process::id()));
        std::fs::write(&path, "abc").unwrap();
        let digest = "sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(verify(&path, digest), Ok(()));
        std::fs::write(&path, "abd").unwrap();
        assert!(verify(&path, digest).is_err() && verify(&path, "md5:1").is_err());
        std::fs::remove_file(path).unwrap();
    }
}
