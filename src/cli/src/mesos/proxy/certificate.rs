//! Reads a route's certificate and key. HAProxy gets a copy of both in one file, so a renewal takes
//! effect only at a reload, and never by halves.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use openssl::asn1::Asn1Time;
use openssl::error::ErrorStack;
use openssl::pkey::PKey;
use openssl::x509::{GeneralName, X509};
use proxy_core::routes::Host;

use super::file::read;
use crate::mesos::Failure;

#[derive(PartialEq)]
pub struct Certificate {
    pub path: PathBuf,
    /// The chain, and then the key.
    pub pem: Vec<u8>,
    leaf: X509,
}

impl Certificate {
    pub fn load(path: PathBuf, key_path: &Path) -> Result<Self, Failure> {
        let failure = |path: &Path, text: &str| Failure::new(format!("{}: {text}", path.display()));

        let chain = X509::stack_from_pem(read(&path)?.as_bytes()).unwrap_or_default();
        let Some(leaf) = chain.first().cloned() else {
            return Err(failure(&path, "it has no valid certificate in PEM format"));
        };

        // With an empty passphrase, OpenSSL does not ask for one at the terminal.
        let key = PKey::private_key_from_pem_passphrase(read(key_path)?.as_bytes(), b"");
        let key = key.map_err(|_| {
            let text = "it has no private key in PEM format without a passphrase. \
                        Name the key's file with 'private-key'";
            failure(key_path, text)
        })?;
        if !leaf.public_key().is_ok_and(|own| own.public_eq(&key)) {
            let text = format!(
                "the key is not that of the first certificate in {}",
                path.display()
            );
            return Err(failure(key_path, &text));
        }

        let parts = chain.iter().map(|one| one.to_pem());
        let parts: Result<Vec<_>, ErrorStack> =
            parts.chain([key.private_key_to_pem_pkcs8()]).collect();
        let parts = parts.map_err(|error| failure(&path, &error.to_string()))?;
        let pem = parts.concat();
        Ok(Self { path, pem, leaf })
    }

    /// Why clients will refuse it. That must not stop the other routes, or the site's own renewal.
    pub fn warning(&self, host: &Host) -> Option<String> {
        let (path, end) = (self.path.display(), self.leaf.not_after());
        if Asn1Time::days_from_now(0).is_ok_and(|now| end < now) {
            return Some(format!("Warning: {path} expired on {end}"));
        }

        let mut names = self.leaf.subject_alt_names().into_iter().flatten();
        let is_valid = *host == Host::Any || names.any(|name| covers(&name, &host.to_string()));
        (!is_valid).then(|| format!("Warning: {path} is not a certificate for {host}"))
    }
}

fn covers(name: &GeneralName, host: &str) -> bool {
    if let Ok(IpAddr::V4(ip)) = host.parse() {
        return name.ipaddress() == Some(&ip.octets());
    }
    let name = name.dnsname().unwrap_or_default().to_ascii_lowercase();
    let domain = host.split_once('.').map(|(_, domain)| domain);
    name == host || domain.is_some() && name.strip_prefix("*.") == domain
}
