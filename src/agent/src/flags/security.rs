//! Who may do what.

use daemon::Acls;
use daemon::hardening::{Access, known_guards};
use proto::mesos::internal::Firewall;
use stout::flags::{FilePath, FlagsError, TextMessage, Warning};

stout::flags! {
    /// Who may do what on this agent, and how it is proved.
    pub struct SecurityFlags {
        /// Whether HTTP requests that only read have to authenticate.
        authenticate_http_readonly: bool = false, Implemented;
        /// Whether HTTP requests that change something have to authenticate.
        authenticate_http_readwrite: bool = false, Implemented;
        /// Whether executors have to authenticate. Needs `--jwt_secret_key`.
        authenticate_http_executors: bool = false, Implemented;
        /// A file with the key that signs the tokens of executors.
        jwt_secret_key: Option<FilePath>, Implemented, deprecated "executor_secret_key";
        /// How HTTP requests authenticate: `basic`, `jwt` (with
        /// `--jwt_secret_key`), both with a comma between them, or the name of an
        /// authenticator in a module. The default is `basic`, and `basic,jwt` with
        /// `--authenticate_http_executors`.
        http_authenticators: Option<String>, Implemented;
        /// A file with principals and secrets for HTTP requests, for instance
        ///   {"credentials": [{"principal": "ops", "secret": "..."}]}
        http_credentials: Option<FilePath>, Implemented;
        /// Who decides whether an action is allowed: `local`, which goes by
        /// `--acls`, or the name of an authorizer in a module.
        authorizer: String = "local", DefaultOnly;
        /// The access control lists of the local authorizer, as JSON or as a file
        /// with JSON: see the message `ACLs`. For instance
        ///   {"get_endpoints": [{"principals": {"values": ["a"]}, "paths": {"values": ["/flags"]}}]}
        acls: Option<Acls>, Implemented;
        /// HTTP endpoints that answer 403 to everybody, as JSON or as a file with
        /// JSON. For instance
        ///   {"disabled_endpoints": {"paths": ["/files/browse"]}}
        firewall_rules: Option<TextMessage<Firewall>>, Implemented;
        /// Guards to switch off, with commas between them. Each forbids something
        /// that Apache Mesos 1.11.0 allows, and a refusal names its guard. See
        /// docs/operate/security.md.
        disabled_guards: Option<String>, Implemented, check known_guards, shown_when_given true;
        /// Obey a master that sends from another address than it advertises (NAT,
        /// a second address) only after it has answered a challenge sent to the
        /// advertised address. Without this flag such a master is also obeyed
        /// before it answers. Part of the guard `message_senders`.
        require_verified_master: bool = false, Implemented, shown_when_given true;
        /// A file that gets one JSON line for each change and each refusal: call,
        /// principal, address, object, outcome. It is made anew when it was moved
        /// away. See docs/operate/logs.md.
        audit_log: Option<FilePath>, Implemented, shown_when_given true;
        /// Whether `--audit_log` also gets the requests that only read.
        audit_reads: bool = false, Implemented, shown_when_given true;
    }
}

impl SecurityFlags {
    /// What authentication keeps from strangers.
    pub fn accesses(&self) -> [Access; 3] {
        [
            (self.authenticate_http_readwrite, "run commands as any user", "authenticate_http_readwrite"),
            (self.authenticate_http_executors, "subscribe as an executor", "authenticate_http_executors"),
            (self.authenticate_http_readonly, "read sandboxes and the state", "authenticate_http_readonly"),
        ]
    }

    /// The names of the HTTP authenticators.
    pub fn authenticators(&self) -> &str {
        match &self.http_authenticators {
            Some(names) => names,
            None if self.authenticate_http_executors => "basic,jwt",
            None => "basic",
        }
    }

    /// The first HTTP authenticator that this build does not have, and whether any request would meet it.
    fn unknown_authenticator(&self) -> Option<(&str, bool)> {
        let met = self.authenticate_http_readonly || self.authenticate_http_readwrite || self.authenticate_http_executors;
        self.authenticators().split(',').find(|name| !["basic", "jwt"].contains(name)).map(|name| (name, met))
    }

    /// What is taken and has no effect.
    pub(super) fn warnings(&self) -> Vec<Warning> {
        let unused = matches!(self.unknown_authenticator(), Some((_, false)));
        let text = "Flag 'http_authenticators' has no effect: no HTTP request has to authenticate";
        unused.then(|| Warning(text.to_owned())).into_iter().collect()
    }

    pub(super) fn check(&self) -> Result<(), FlagsError> {
        if let Some((name, true)) = self.unknown_authenticator() {
            return Err(FlagsError::UnsupportedValue {
                name: "http_authenticators".to_owned(),
                value: name.to_owned(),
                remedy: "use basic or jwt".to_owned(),
            });
        }
        if self.authenticate_http_executors && self.jwt_secret_key.is_none() {
            return Err(FlagsError::Invalid(
                "--jwt_secret_key must be specified when --authenticate_http_executors is set to true".to_owned(),
            ));
        }
        Ok(())
    }
}
