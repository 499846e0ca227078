//! Realms whose HTTP requests have to authenticate (upstream: src/common/http.cpp `initializeHttpAuthenticators`).

use std::sync::Arc;

use libprocess::http::authentication::{Authentication, AuthenticationFuture, Authenticator, BasicAuthenticator, RequestHead};
use libprocess::http::passwords::Passwords;
use plugins::{Host, Kind};
use security::{BearerAuthenticator, CombinedAuthenticator};

use crate::authenticator_plugin::PluginAuthenticator;

const BUILT_IN: [&str; 2] = ["basic", "jwt"];

/// With what requests can prove who sent them.
#[derive(Debug, Clone, Copy)]
pub struct Proofs<'a> {
    /// `basic`, `jwt` and plug-ins, with commas between them.
    pub names: &'a str,
    /// Names and secrets for `basic`.
    pub credentials: Option<&'a Passwords>,
    /// The key of `jwt`.
    pub key: Option<&'a [u8]>,
    /// Provides the other names.
    pub plugins: &'a Host,
}

impl Proofs<'_> {
    /// Everything that [`Self::for_realm`] would refuse.
    pub fn errors(&self, realms: &[&str]) -> Vec<String> {
        let all = realms.iter().flat_map(|realm| self.names.split(',').map(|name| self.authenticator(name, realm)));
        let mut errors: Vec<String> = Vec::new();
        for error in all.filter_map(Result::err) {
            if !errors.contains(&error) {
                errors.push(error);
            }
        }
        errors
    }

    /// Whether a plug-in is among the names.
    pub fn has_plugins(&self) -> bool {
        self.names.split(',').any(|name| !BUILT_IN.contains(&name))
    }

    /// The authenticator of one realm, which combines all that are named. The error is upstream's text.
    pub fn for_realm(&self, realm: &str) -> Result<Arc<dyn Authenticator>, String> {
        let found = self.names.split(',').map(|name| {
            let default = if BUILT_IN.contains(&name) { "default " } else { "" };
            tracing::info!("Creating {default}'{name}' HTTP authenticator for realm '{realm}'");
            self.authenticator(name, realm)
        });
        let mut found = found.collect::<Result<Vec<_>, String>>()?;
        let all = match found.len() {
            1 => found.remove(0).1,
            _ => Arc::new(CombinedAuthenticator(found)),
        };
        Ok(match self.key {
            Some(key) if self.has_plugins() => Arc::new(OwnTokensFirst { tokens: BearerAuthenticator::new(realm, key), others: all }),
            _ => all,
        })
    }

    fn authenticator(&self, name: &str, realm: &str) -> Result<(String, Arc<dyn Authenticator>), String> {
        let lacks = |what: &str| {
            format!(
                "Failed to create HTTP authenticator module '{name}': No {what} provided for the default '{name}' HTTP \
                 authenticator for realm '{realm}'"
            )
        };
        Ok(match name {
            "basic" => {
                let credentials = self.credentials.ok_or_else(|| lacks("credentials"))?;
                ("Basic".to_owned(), Arc::new(BasicAuthenticator::new(realm, credentials.clone())))
            }
            "jwt" => ("Bearer".to_owned(), Arc::new(BearerAuthenticator::new(realm, self.key.ok_or_else(|| lacks("secret key"))?))),
            module => {
                let unknown = || format!("HTTP authenticator '{module}' not found: it is neither built in nor a plug-in program in --modules");
                let plugin = self.plugins.plugin(module, Kind::HttpAuthenticator).ok_or_else(unknown)?;
                (module.to_owned(), Arc::new(PluginAuthenticator::new(plugin, realm)))
            }
        })
    }
}

/// Accepts the tokens that this daemon has signed before a plug-in is asked, so that executors never depend on one.
struct OwnTokensFirst {
    tokens: BearerAuthenticator,
    others: Arc<dyn Authenticator>,
}

impl Authenticator for OwnTokensFirst {
    fn authenticate(&self, request: RequestHead) -> AuthenticationFuture {
        let (own, others) = (self.tokens.authenticate(request.clone()), self.others.clone());
        Box::pin(async move {
            match own.await {
                Authentication::Refused(_) => others.authenticate(request).await,
                accepted => accepted,
            }
        })
    }
}
