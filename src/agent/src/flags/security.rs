//! Who may do what.

use daemon::Acls;
use daemon::hardening::{Access, known_guards};
use proto::mesos::internal::Firewall;
use stout::flags::{FilePath, FlagsError, TextMessage, Warning};

stout::flags! {
    /// Who may do what on this agent, and how it is proved.
    pub struct SecurityFlags {
        /// Require authentication for read-only HTTP endpoints.
        authenticate_http_readonly: bool = false, Implemented;
        /// Require authentication for read-write HTTP endpoints, including `/api/v1`.
        authenticate_http_readwrite: bool = false, Implemented;
        /// Require HTTP executors to authenticate with a token. Requires
        /// `--jwt_secret_key`.
        authenticate_http_executors: bool = false, Implemented;
        /// File with the key that signs executor tokens.
        jwt_secret_key: Option<FilePath>, Implemented, deprecated "executor_secret_key", since Apache(5);
        /// Comma-separated authenticators for HTTP endpoints: `basic`, `jwt` (requires
        /// `--jwt_secret_key`), and plug-ins from `--modules`. The default is `basic`, or
        /// `basic,jwt` with `--authenticate_http_executors`. See
        /// docs/plugins/kinds.md#http-authenticators.
        http_authenticators: Option<String>, Implemented;
        /// File with the principals and secrets for HTTP authentication. Example:
        ///   {"credentials": [{"principal": "ops", "secret": "..."}]}
        http_credentials: Option<FilePath>, Implemented, extension daemon::extensions::text_file;
        /// Authorizer to use: `local`, which applies `--acls`, or a plug-in from `--modules`.
        /// See docs/plugins/kinds.md#authorizers.
        authorizer: String = "local", Implemented;
        /// Access control lists, as JSON or a JSON file. See docs/operate/acls.md.
        /// Example:
        ///   {"get_endpoints": [{"principals": {"values": ["a"]}, "paths": {"values": ["/containers"]}}]}
        acls: Option<Acls>, Implemented;
        /// HTTP endpoints that return 403 to everyone, as JSON or a JSON file. Example:
        ///   {"disabled_endpoints": {"paths": ["/files/browse"]}}
        firewall_rules: Option<TextMessage<Firewall>>, Implemented;
        /// Comma-separated list of guards to disable. A guard blocks something unsafe
        /// that Apache Mesos 1.11.0 allows, and is named in the error message. See
        /// docs/operate/security.md.
        disabled_guards: Option<String>, Implemented, check known_guards, since Own;
        /// If a master sends from an address other than its advertised one (NAT, a second
        /// address), accept its messages only after it has responded to a challenge sent
        /// to the advertised address. By default they are also accepted before that. Part
        /// of the guard `message_senders`.
        require_verified_master: bool = false, Implemented, since Own;
        /// File that receives one JSON line for each change and each rejected request,
        /// with the call, principal, address, object and outcome. To rotate the file,
        /// move it. See docs/operate/logs.md.
        audit_log: Option<FilePath>, Implemented, since Own;
        /// Also record read-only requests in `--audit_log`.
        audit_reads: bool = false, Implemented, since Own;
        /// Also serve the endpoint names that Mesos 1.8 removed, for older tools:
        /// `/state.json`, `/monitor/statistics.json` and
        /// `/files/NAME.json`. Each has the access rules of its current name.
        legacy_json_endpoints: bool = false, Implemented, since Own;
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

    /// What is taken and has no effect.
    pub(super) fn warnings(&self) -> Vec<Warning> {
        let met = self.authenticate_http_readonly || self.authenticate_http_readwrite || self.authenticate_http_executors;
        let unused = !met && self.authenticators().split(',').any(|name| !["basic", "jwt"].contains(&name));
        let text = "Flag 'http_authenticators' has no effect: HTTP authentication is not enabled";
        unused.then(|| Warning(text.to_owned())).into_iter().chain(daemon::authorization::unused_acls(&self.authorizer, self.acls.as_deref())).collect()
    }

    pub(crate) fn check(&self) -> Result<(), FlagsError> {
        if self.authenticate_http_executors && self.jwt_secret_key.is_none() {
            return Err(FlagsError::Invalid(
                "--jwt_secret_key must be specified when --authenticate_http_executors is set to true".to_owned(),
            ));
        }
        Ok(())
    }
}
