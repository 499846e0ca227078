//! When the certificates of a node expire.

use openssl::asn1::Asn1Time;
use openssl::x509::{X509, X509Ref};

use crate::Node;
use crate::metrics::lock;

fn expiry(certificate: &X509Ref) -> Option<i64> {
    let since = Asn1Time::from_unix(0)
        .ok()?
        .diff(certificate.not_after())
        .ok()?;
    Some(i64::from(since.days) * 86_400 + i64::from(since.secs))
}

impl Node {
    /// When the certificate in use expires, or its issuer in the CA file if that is earlier; in seconds since 1970. Reads that file.
    pub fn certificate_expiry(&self) -> Option<i64> {
        let tls = self.inner.tls.as_ref()?;
        let context = lock(&tls.context).clone();
        let own = context.certificate()?;
        let pem = tls
            .config
            .ca_file
            .as_ref()
            .and_then(|path| std::fs::read(path).ok());
        let trusted = pem
            .and_then(|pem| X509::stack_from_pem(&pem).ok())
            .unwrap_or_default();
        let issuers = trusted.iter().filter(|ca| {
            ca.public_key()
                .and_then(|key| own.verify(&key))
                .unwrap_or(false)
        });
        expiry(own)
            .into_iter()
            .chain(issuers.filter_map(|ca| expiry(ca)).max())
            .min()
    }
}
