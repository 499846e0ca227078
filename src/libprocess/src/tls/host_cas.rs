//! The host's CA store, which is trusted when no CA is configured.
//!
//! The system's OpenSSL knows where that store is. A linked-in OpenSSL does not, because the location differs between
//! distributions, so the usual ones are tried. In both cases `SSL_CERT_FILE` replaces the host's bundle and
//! `SSL_CERT_DIR` its directory of hashed names.

use std::path::Path;

use openssl::error::ErrorStack;
use openssl::ssl::SslContextBuilder;

const BUNDLES: &[&str] = &[
    "/etc/ssl/certs/ca-certificates.crt", // Debian, Ubuntu
    "/etc/pki/tls/certs/ca-bundle.crt",   // CentOS, RHEL, Amazon Linux
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", // Fedora
    "/etc/ssl/ca-bundle.pem",             // SUSE
    "/etc/ssl/cert.pem",
];
const DIRECTORIES: &[&str] = &["/etc/pki/tls/certs", "/etc/ssl/certs"];

/// Adds the host's CAs to those that `context` trusts.
pub(super) fn trust(context: &mut SslContextBuilder) -> Result<(), ErrorStack> {
    context.set_default_verify_paths()?;
    if !cfg!(feature = "vendored-openssl") {
        return Ok(());
    }
    if let Some(bundle) = locations("SSL_CERT_FILE", BUNDLES).next() {
        // The system's OpenSSL also continues without a default bundle that it cannot read.
        if let Err(error) = context.load_verify_locations(Some(bundle), None) {
            tracing::warn!(
                "Ignoring the host's CA bundle '{}': {error}",
                bundle.display()
            );
        }
    }
    locations("SSL_CERT_DIR", DIRECTORIES)
        .try_for_each(|directory| context.load_verify_locations(None, Some(directory)))
}

/// The candidates that exist, or none if `variable` overrides them.
fn locations(variable: &str, candidates: &'static [&str]) -> impl Iterator<Item = &'static Path> {
    let overridden = std::env::var_os(variable).is_some();
    candidates
        .iter()
        .map(Path::new)
        .filter(move |path| !overridden && path.exists())
}
