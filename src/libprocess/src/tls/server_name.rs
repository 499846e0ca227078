//! What a server's certificate must name under the "openssl" scheme.

use std::io;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};

use openssl::ssl::{Ssl, SslVerifyMode};
use openssl::x509::X509VerifyResult;

use super::{Refusal, RefusalKind};

/// The name by which a client knows a server.
#[derive(Clone, Copy, Debug)]
pub(super) enum ServerName<'a> {
    None,
    /// The client resolved this name.
    Requested(&'a str),
    /// The client was given the address, and this name with it. Either identifies the server.
    Advertised(&'a str),
}

impl<'a> ServerName<'a> {
    pub(super) fn text(self) -> Option<&'a str> {
        match self {
            Self::None => None,
            Self::Requested(name) | Self::Advertised(name) => Some(name),
        }
    }

    /// Lets OpenSSL check it. `ip` is the server's address, if a certificate may name that.
    pub(super) fn require(self, ssl: &mut Ssl, ip: Option<IpAddr>) -> io::Result<()> {
        match (self, ip) {
            (Self::Advertised(name), Some(ip)) => {
                ssl.param_mut().set_ip(ip)?;

                // OpenSSL 4 refuses some names, such as one that ends with a dot.
                if ssl.param_mut().set_host(name).is_ok() {
                    allow_one_mismatch(ssl);
                }
            }
            (Self::Requested(name) | Self::Advertised(name), _) => {
                ssl.param_mut().set_host(name)?
            }
            (Self::None, Some(ip)) => ssl.param_mut().set_ip(ip)?,
            (Self::None, None) => {
                let refusal = Refusal {
                    kind: RefusalKind::NothingToVerify,
                    reason: "No DNS name given and IP address verification is disabled".to_owned(),
                };
                return Err(io::Error::new(io::ErrorKind::InvalidInput, refusal));
            }
        }
        Ok(())
    }
}

/// OpenSSL demands both the name and the address, and reports each mismatch separately.
fn allow_one_mismatch(ssl: &mut Ssl) {
    let has_mismatch = AtomicBool::new(false);
    ssl.set_verify_callback(SslVerifyMode::PEER, move |is_valid, store| {
        if is_valid || Refusal::from(store.error()).kind != RefusalKind::OtherName {
            return is_valid;
        }

        let is_first = !has_mismatch.swap(true, Ordering::Relaxed);
        if is_first {
            store.set_error(X509VerifyResult::OK);
        }
        is_first
    });
}
