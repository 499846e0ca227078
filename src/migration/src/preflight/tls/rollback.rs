//! TLS settings that work here and not in the release to which a daemon rolls back.

use libprocess::tls::{Tls, TlsConfig, TlsError};
use stout::Release;

use crate::preflight::{Report, extensions};

/// Whether this is a release of this build that loads its certificate before it lowers the
/// security level, and that checks no name without reverse DNS.
pub fn has_old_tls_rules(release: Release) -> bool {
    release.is_own() && release <= Release::Own(6)
}

/// Reports a security level that `target` refuses, and returns the settings for the handshakes.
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

        if let Some(target) = target.filter(|target| has_old_tls_rules(*target))
            && let Some(text) = obstacle_in_earlier_build(&config)
        {
            report.problem(format!("rollback: {origin}: {} {text}", target.name()));
        }
    }

    // The operator has had to remove the word for Apache Mesos, which does not need it.
    if target.is_some_and(|target| !target.is_own()) {
        return config.at_lowest_security_level();
    }
    config
}

fn obstacle_in_earlier_build(config: &TlsConfig) -> Option<&'static str> {
    let at_default_level = TlsConfig {
        ciphers: TlsConfig::default().ciphers,
        ..config.clone()
    };
    if matches!(Tls::new(&at_default_level), Err(TlsError::Weak(..))) {
        return Some("refuses this weak certificate at any @SECLEVEL; replace the certificate");
    }

    let text = "needs ciphers before @SECLEVEL, as in DEFAULT:@SECLEVEL=0";
    config.sets_only_security_level().then_some(text)
}
