//! The authentication mechanism of agents and v0 scheduler drivers, which no module can replace.

use stout::flags::FlagsError;

/// Checks the value of `--authenticators` or `--authenticatee`.
pub fn cram_md5_only(flag: &str, value: &str) -> Result<(), FlagsError> {
    if value == "crammd5" {
        return Ok(());
    }
    Err(FlagsError::Invalid(format!(
        "Flag '{flag}' does not support '{value}': such a module defines its own message exchange, and its client half would \
         have to run inside every scheduler driver. Use 'crammd5' for agents and drivers. HTTP clients can use an HTTP \
         authenticator plug-in (docs/plugins/kinds.md#http-authenticators)"
    )))
}
