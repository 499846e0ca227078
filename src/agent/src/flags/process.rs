//! The defaults of flags that depend on the machine of this process.

use super::Host;
use nix::unistd::{AccessFlags, access};

impl Host {
    /// The machine that this process runs on.
    pub fn detect() -> Self {
        Self {
            temp_dir: std::env::var("TMPDIR").unwrap_or_else(|_| "/tmp".to_owned()),
            var_run_accessible: access("/var/run", AccessFlags::R_OK | AccessFlags::W_OK).is_ok(),
            linux_launcher_available: containerizer::launcher::available(),
        }
    }
}
