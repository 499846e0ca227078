//! TLS settings that work here and not in Apache Mesos.

use libprocess::tls::TlsConfig;
use stout::Release;

use crate::preflight::{Report, extensions};

/// Reports a level that `target` refuses, and returns the handshakes' settings.
/// `origin` says where the cipher list is set.
pub fn check(
    config: TlsConfig,
    origin: &str,
    target: Option<Release>,
    report: &mut Report,
) -> TlsConfig {
    if config.sets_security_level() {
        let text = "exits at @SECLEVEL if it uses OpenSSL 1.0.2; remove that word, \
                    and the variable if it has no cipher";
        extensions::tell(origin, &text.into(), target, report);
    }

    // The operator has had to remove the word for Apache Mesos, which does not need it.
    if target.is_some_and(|target| !target.is_own()) {
        return config.at_lowest_security_level();
    }
    config
}
