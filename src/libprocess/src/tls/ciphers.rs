//! The cipher list, and OpenSSL's security level, which is set in that list.

use openssl::error::ErrorStack;
use openssl::ssl::{Ssl, SslVersion};
use openssl::x509::X509KeyUsage;

use super::TlsConfig;

/// The word in a cipher list that sets the security level.
const LEVEL: &str = "@SECLEVEL=";

/// The defaults of Apache Mesos in which the server's key decrypts and does not sign.
const WITHOUT_SIGNATURE: &str = "AES128-SHA:AES256-SHA";

impl TlsConfig {
    /// Whether the cipher list sets the security level.
    pub fn sets_security_level(&self) -> bool {
        self.ciphers.contains(LEVEL)
    }

    /// Whether the list has a security level and no cipher. The default ciphers then apply.
    fn sets_only_security_level(&self) -> bool {
        let mut words = self.ciphers.split([':', ',', ' ']);
        self.sets_security_level() && words.all(|word| word.is_empty() || word.starts_with(LEVEL))
    }

    /// The same settings at level 0, which accepts what OpenSSL 1.0.2 does.
    pub fn at_lowest_security_level(&self) -> TlsConfig {
        TlsConfig {
            ciphers: format!("{}:{LEVEL}0", self.ciphers),
            ..self.clone()
        }
    }

    /// The list for OpenSSL.
    pub(super) fn cipher_list(&self, can_sign: bool) -> String {
        let defaults = TlsConfig::default().ciphers;
        let list = if self.sets_only_security_level() {
            format!("{defaults}:{}", self.ciphers)
        } else if self.ciphers == defaults {
            defaults
        } else {
            return self.ciphers.clone();
        };

        if can_sign {
            return list;
        }

        // The others stay in the list, for clients that demand them and ignore the key usage.
        format!("{WITHOUT_SIGNATURE}:{list}")
    }
}

/// Lets a server avoid ECDHE and TLS 1.3 if its certificate may not sign: Java would refuse them.
pub(super) fn respect_key_usage(server: &mut Ssl, config: &TlsConfig) -> Result<(), ErrorStack> {
    let usage = server.certificate().and_then(|own| own.key_usage());
    if usage.is_none_or(|usage| usage.contains(X509KeyUsage::DIGITAL_SIGNATURE)) {
        return Ok(());
    }

    if config.enable_tls_v1_2 {
        server.set_max_proto_version(Some(SslVersion::TLS1_2))?;
    }
    server.set_cipher_list(&config.cipher_list(false))
}
