//! The HTTP authenticators of the agent's realms.

use daemon::Proofs;
use libprocess::Node;
use libprocess::http::passwords::Passwords;
use plugins::Host;

use crate::flags::SecurityFlags;
use crate::http::{EXECUTOR, READONLY, READWRITE, RESOURCE_PROVIDER};

/// The realms whose requests have to authenticate.
pub(crate) struct Realms {
    realms: Vec<&'static str>,
    /// Of the authenticators.
    names: String,
    /// Never reloaded: running executors hold tokens that it has signed.
    key: Option<Vec<u8>>,
    plugins: Host,
}

impl Realms {
    pub(crate) fn new(flags: &SecurityFlags, key: Option<Vec<u8>>, plugins: &Host) -> Self {
        let all = [
            (flags.authenticate_http_executors, EXECUTOR),
            (
                flags.authenticate_http_executors || flags.authenticate_http_readwrite,
                RESOURCE_PROVIDER,
            ),
            (flags.authenticate_http_readonly, READONLY),
            (flags.authenticate_http_readwrite, READWRITE),
        ];
        let realms = all
            .into_iter()
            .filter(|(wanted, _)| *wanted)
            .map(|(_, realm)| realm)
            .collect();
        Self {
            realms,
            names: flags.authenticators().to_owned(),
            key,
            plugins: plugins.clone(),
        }
    }

    fn proofs<'a>(&'a self, credentials: Option<&'a Passwords>) -> Proofs<'a> {
        Proofs {
            names: &self.names,
            credentials,
            key: self.key.as_deref(),
            plugins: &self.plugins,
        }
    }

    /// Everything that [`Self::protect`] would refuse.
    pub(crate) fn errors(&self, credentials: Option<&Passwords>) -> Vec<String> {
        self.proofs(credentials).errors(&self.realms)
    }

    /// Installs the authenticators.
    pub(crate) fn protect(
        &self,
        node: &Node,
        credentials: Option<&Passwords>,
    ) -> Result<(), String> {
        for realm in &self.realms {
            let mut proofs = self.proofs(credentials);
            // The executor API trusts claims, and a plug-in may copy claims from what a client has sent.
            if *realm == EXECUTOR && proofs.has_plugins() {
                proofs.names = "jwt";
            }
            node.set_authenticator(realm, Some(proofs.for_realm(realm)?));
        }
        Ok(())
    }
}
