//! Writes the content of a `data:` URI to its file.

use std::fs::Permissions;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

/// It writes in place, because the agent may already have chosen the file for a mount. Everybody
/// may read it, because an image can run as another user than the sandbox's owner.
pub fn write(encoded: &str, to: &str) -> Result<(), String> {
    let content = BASE64_STANDARD.decode(encoded);
    let content = content.map_err(|_| "The content is not in Base64".to_owned())?;

    let written = super::download::create(to.as_ref()).and_then(|mut file| {
        file.write_all(&content)?;
        file.set_permissions(Permissions::from_mode(0o644))
    });
    written.map_err(|error| format!("Failed to write '{to}': {}", stout::strerror(&error)))
}
