//! When a daemon's certificate chain expires.

use std::path::PathBuf;

use openssl::asn1::Asn1Time;
use openssl::x509::{X509, X509Ref, X509VerifyResult};

use super::TlsConfig;
use crate::Node;
use crate::metrics::exposition::{Kind, Labels};
use crate::metrics::{Metrics, lock};

fn expiry(certificate: &X509Ref) -> Option<i64> {
    let since = Asn1Time::from_unix(0)
        .ok()?
        .diff(certificate.not_after())
        .ok()?;
    Some(i64::from(since.days) * 86_400 + i64::from(since.secs))
}

/// The earliest date in the chain of `own`, as far as the certificate file and the configured CAs have that chain.
pub(super) fn of_chain(own: &X509Ref, config: &TlsConfig) -> Option<i64> {
    let entries = config
        .ca_dir
        .iter()
        .flat_map(std::fs::read_dir)
        .flatten()
        .flatten();
    // OpenSSL uses only the hashed names in that directory, such as 5ed36f99.0.
    let hashed = entries.map(|entry| entry.path()).filter(|path| {
        path.extension()
            .is_some_and(|end| end.to_string_lossy().parse::<u32>().is_ok())
    });
    let files = config
        .cert_file
        .iter()
        .chain(&config.ca_file)
        .map(PathBuf::from)
        .chain(hashed);
    let contents = files.filter(|path| path.is_file()).flat_map(std::fs::read);
    let known: Vec<X509> = contents
        .flat_map(|pem| X509::stack_from_pem(&pem))
        .flatten()
        .collect();
    valid_until(own, &known)
}

/// A renewed or cross-signed CA gives several chains, of which the longest-lived counts.
fn valid_until(certificate: &X509Ref, known: &[X509]) -> Option<i64> {
    let is_issuer = |ca: &X509Ref| {
        ca.issued(certificate) == X509VerifyResult::OK
            && ca
                .public_key()
                .and_then(|key| certificate.verify(&key))
                .unwrap_or(false)
    };
    let (issuers, others): (Vec<X509>, Vec<X509>) =
        known.iter().cloned().partition(|ca| is_issuer(ca));
    let above = issuers
        .iter()
        .filter_map(|ca| valid_until(ca, &others))
        .max();
    expiry(certificate).into_iter().chain(above).min()
}

impl TlsConfig {
    /// The earliest expiry in the chain that the files have now, in seconds since 1970. Blocks.
    pub fn certificate_expiry(&self) -> Option<i64> {
        let path = PathBuf::from(self.cert_file.as_ref()?);
        // Reading a pipe could block for good.
        let pem = path.is_file().then(|| std::fs::read(path))?.ok()?;

        let own = X509::from_pem(&pem).ok()?;
        of_chain(&own, self)
    }
}

impl Node {
    /// The earliest expiry in the certificate chain that a daemon uses, in seconds since 1970.
    pub fn certificate_expiry(&self) -> Option<i64> {
        lock(&self.inner.tls.as_ref()?.loaded).expiry
    }

    /// Exports [`Node::certificate_expiry`] to Prometheus.
    pub(crate) fn measure_certificates(&self, metrics: &Metrics) {
        let Some(loaded) = self.inner.tls.as_ref().map(|tls| tls.loaded.clone()) else {
            return;
        };
        metrics.collector(None, move |_, all| {
            if let Some(expiry) = lock(&loaded).expiry {
                let help =
                    "Earliest expiry in the TLS certificate chain in use, in seconds since 1970.";
                all.family(
                    "mesos_tls_certificate_expiry_time_seconds",
                    Kind::Gauge,
                    help,
                )
                .set(Labels::default(), expiry as f64);
            }
        });
    }
}
