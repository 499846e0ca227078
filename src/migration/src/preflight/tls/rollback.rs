//! TLS settings that work here and not in the release to which a daemon rolls back.

use libprocess::tls::{Tls, TlsConfig, TlsError};
use openssl::nid::Nid;
use openssl::x509::{X509, X509VerifyResult};
use stout::Release;

use crate::preflight::{Report, extensions};

const OPENSSL_4: i64 = 0x4000_0000;

/// Whether this is a release of this build that loads its certificate before it lowers the
/// security level, and that checks no name without reverse DNS.
pub fn has_old_tls_rules(release: Release) -> bool {
    release.is_own() && release <= Release::Own(6)
}

/// Reports a level or certificate that `target` refuses, and returns the handshakes' settings.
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

    if let Some(target) = target.filter(|target| has_old_tls_rules(*target))
        && let Some(text) = obstacle_in_earlier_build(&config)
    {
        report.problem(format!("rollback: {origin}: {} {text}", target.name()));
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
    let is_refused = matches!(Tls::new(&at_default_level), Err(TlsError::Weak(..)));
    if is_refused || has_unchecked_weak_signature(config) {
        return Some("refuses this weak certificate at any @SECLEVEL; replace the certificate");
    }

    let text = "needs ciphers before @SECLEVEL, as in DEFAULT:@SECLEVEL=0";
    config.sets_only_security_level().then_some(text)
}

/// OpenSSL 4 loads its own chain whatever has signed it. The earlier packages' OpenSSL does not.
fn has_unchecked_weak_signature(config: &TlsConfig) -> bool {
    if openssl::version::number() < OPENSSL_4 {
        return false;
    }

    // `Tls::new` reports a file that cannot be read.
    let path = config.cert_file.as_deref().unwrap_or_default();
    let chain = X509::stack_from_pem(&std::fs::read(path).unwrap_or_default());
    chain.unwrap_or_default().iter().any(is_weakly_signed)
}

fn is_weakly_signed(certificate: &X509) -> bool {
    let algorithm = certificate.signature_algorithm().object().nid();
    let digest = algorithm.signature_algorithms().map(|both| both.digest);

    let is_self_signed = certificate.issued(certificate) == X509VerifyResult::OK;
    !is_self_signed && matches!(digest, Some(Nid::MD5 | Nid::SHA1))
}
