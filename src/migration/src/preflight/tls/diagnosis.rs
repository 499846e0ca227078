//! Finds the remedy for a failed handshake, where possible by repeating it with that remedy.

use cli::mesos::output::escaped;
use libprocess::tls::trial::{Trial, TrialError};
use libprocess::tls::{Refusal, RefusalKind, TlsConfig, TlsError};

const LOWER_LEVEL: &str = "A certificate or the TLS version is below OpenSSL's security level. \
    Replace it, or append :@SECLEVEL=0 to LIBPROCESS_SSL_CIPHERS, which may be unset";
const VERIFY_ADDRESS: &str = "Set LIBPROCESS_SSL_VERIFY_IPADD=true for the side that verifies";
const ADD_REVERSE_ENTRY: &str = "Map that address to the certificate's name in reverse DNS or \
    /etc/hosts, or issue a certificate whose common name is the address";
const ISSUE_FOR_ADDRESS: &str = "Set LIBPROCESS_SSL_VERIFY_IPADD=true for the client and add the \
    server's IP address to its certificate, or set \
    LIBPROCESS_SSL_HOSTNAME_VALIDATION_SCHEME=legacy";
const ISSUE_FOR_BOTH_SIDES: &str =
    "Issue a certificate whose extended key usage has serverAuth and clientAuth";
const ISSUE_FOR_NAME: &str = "Issue a certificate with that machine's name and address";
const TRUST_ISSUER: &str = "Add the certificate's CAs to LIBPROCESS_SSL_CA_FILE";
const ISSUE_AGAIN: &str = "Issue the certificate or CA again without that defect";
const MATCH_SETTINGS: &str = "Enable TLS 1.2, a common cipher such as AES128-SHA and the same CAs \
    on both sides. The peer's log may name the cause";

pub enum Outcome {
    Works,
    Unreachable,
    Fails(Failure),
}

pub struct Failure {
    pub kind: RefusalKind,
    /// OpenSSL's.
    pub reason: String,
    pub remedy: &'static str,
    /// The two sides would talk in plain text, as they do today.
    pub falls_back: bool,
}

impl Failure {
    pub fn describe(&self, peer: &str) -> String {
        let effect = if self.falls_back {
            ", so they use plain text"
        } else {
            ""
        };

        // The reason can quote a name from the peer's certificate.
        let reason = escaped(&self.reason);
        let remedy = self.remedy;
        format!("a TLS handshake with {peer} fails{effect}: {reason}. {remedy}")
    }
}

pub async fn diagnose(trial: Trial) -> Outcome {
    let Refusal { mut kind, reason } = match trial.run().await {
        Ok(()) => return Outcome::Works,
        Err(TrialError::Unreachable(_)) => return Outcome::Unreachable,
        Err(TrialError::Refused(refusal)) => refusal,
        Err(TrialError::Settings(TlsError::Weak(_, refusal))) => refusal,
        Err(TrialError::Settings(error)) => Refusal {
            kind: RefusalKind::Other,
            reason: error.to_string(),
        },
    };

    // OpenSSL's reasons for an old version, curve or cipher do not mention the level.
    if kind == RefusalKind::Other {
        // The peer may have been restarting, which the next attempts would take for their success.
        if trial.run().await.is_ok() {
            return Outcome::Works;
        }
        if works_with(&trial, TlsConfig::at_lowest_security_level).await {
            kind = RefusalKind::Weak;
        }
    }

    let remedy = match kind {
        RefusalKind::Weak => LOWER_LEVEL,
        RefusalKind::UnknownIssuer => TRUST_ISSUER,
        RefusalKind::InvalidChain => ISSUE_AGAIN,
        RefusalKind::OtherPurpose => ISSUE_FOR_BOTH_SIDES,
        _ if works_with(&trial, verifying_addresses).await => VERIFY_ADDRESS,
        RefusalKind::NoReverseDns => ADD_REVERSE_ENTRY,
        RefusalKind::NothingToVerify => ISSUE_FOR_ADDRESS,
        RefusalKind::OtherName => ISSUE_FOR_NAME,
        RefusalKind::Other => MATCH_SETTINGS,
    };

    // With these kinds, a connection that is encrypted today would silently stop being so.
    let is_new = matches!(kind, RefusalKind::Weak | RefusalKind::NoReverseDns);
    let falls_back =
        !is_new && trial.client.support_downgrade && trial.server_accepts_plain_text().await;

    Outcome::Fails(Failure {
        kind,
        reason,
        remedy,
        falls_back,
    })
}

async fn works_with(trial: &Trial, change: fn(&TlsConfig) -> TlsConfig) -> bool {
    trial.with(change).run().await.is_ok()
}

fn verifying_addresses(config: &TlsConfig) -> TlsConfig {
    TlsConfig {
        verify_ipadd: true,
        ..config.clone()
    }
}
