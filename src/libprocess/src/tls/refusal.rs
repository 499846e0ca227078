//! Why a handshake failed, in OpenSSL's words and as a kind that decides the remedy.

use std::{fmt, io};

use openssl::error::ErrorStack;
use openssl::x509::X509VerifyResult;

/// The remedy for [`RefusalKind::Weak`].
const LOWER_THE_LEVEL: &str = "Replace the weak certificate, or allow it: \
    append :@SECLEVEL=0 to LIBPROCESS_SSL_CIPHERS, which may be unset";

/// OpenSSL's reasons for one's own chain below the security level.
const WEAK_REASONS: [&str; 3] = ["ee key too small", "ca key too small", "ca md too weak"];

// OpenSSL's `X509_V_ERR_*` codes, which the `openssl` crate does not name.
const UNKNOWN_ISSUER: [i32; 5] = [2, 18, 19, 20, 21];
const INVALID_PURPOSE: i32 = 26;
const OTHER_NAME_OR_ADDRESS: [i32; 2] = [62, 64];
const WEAK_KEY_OR_DIGEST: [i32; 3] = [66, 67, 68];

/// The alerts `bad_certificate` to `certificate_unknown`, `unknown_ca`, `decrypt_error` and
/// `certificate_required`. OpenSSL's reason for a received alert is its number plus 1000.
const CERTIFICATE_ALERTS: [i32; 8] = [1042, 1043, 1044, 1045, 1046, 1048, 1051, 1116];

/// Whether a read failed because the peer refused our certificate, and so has read nothing. With
/// TLS 1.3, a client learns that only after its own handshake.
pub(crate) fn is_certificate_alert(error: &io::Error) -> bool {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
    let stack = cause.and_then(openssl::ssl::Error::ssl_error);
    let mut errors = stack.into_iter().flat_map(ErrorStack::errors);
    errors.any(|error| CERTIFICATE_ALERTS.contains(&error.reason_code()))
}

/// What was wrong in a handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalKind {
    /// A key or a signature is below the security level.
    Weak,
    /// No trusted CA has issued the certificate.
    UnknownIssuer,
    /// The certificate is for another machine.
    OtherName,
    /// The peer has no reverse DNS entry, and the certificate is not for its address.
    NoReverseDns,
    /// The client knows only the server's address, and its settings do not let it verify that.
    NothingToVerify,
    /// The certificate is only for servers and a client has presented it, or the reverse.
    OtherPurpose,
    /// The chain has another defect, such as an expired certificate.
    InvalidChain,
    /// Anything else, such as no shared cipher or an alert from the peer.
    Other,
}

/// A failed handshake. Connections report it inside an [`io::Error`].
#[derive(Clone, Debug, thiserror::Error)]
pub struct Refusal {
    pub kind: RefusalKind,
    pub reason: String,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            RefusalKind::Weak => write!(f, "{}. {LOWER_THE_LEVEL}", self.reason),
            _ => f.write_str(&self.reason),
        }
    }
}

impl From<X509VerifyResult> for Refusal {
    fn from(verdict: X509VerifyResult) -> Self {
        let kind = match verdict.as_raw() {
            code if UNKNOWN_ISSUER.contains(&code) => RefusalKind::UnknownIssuer,
            code if OTHER_NAME_OR_ADDRESS.contains(&code) => RefusalKind::OtherName,
            code if WEAK_KEY_OR_DIGEST.contains(&code) => RefusalKind::Weak,
            INVALID_PURPOSE => RefusalKind::OtherPurpose,
            _ => RefusalKind::InvalidChain,
        };

        let reason = format!("certificate verify failed: {verdict}");
        Refusal { kind, reason }
    }
}

impl From<&ErrorStack> for Refusal {
    fn from(stack: &ErrorStack) -> Self {
        let errors = stack.errors().iter();
        let reasons: Vec<_> = errors.filter_map(|error| error.reason()).collect();
        let kind = if reasons.iter().any(|reason| WEAK_REASONS.contains(reason)) {
            RefusalKind::Weak
        } else {
            RefusalKind::Other
        };

        let reason = if reasons.is_empty() {
            stack.to_string()
        } else {
            reasons.join(", ")
        };
        Refusal { kind, reason }
    }
}

impl From<io::Error> for Refusal {
    fn from(error: io::Error) -> Self {
        error.downcast().unwrap_or_else(|error| Refusal {
            kind: RefusalKind::Other,
            reason: error.to_string(),
        })
    }
}
