//! Who may do what.

use std::collections::BTreeSet;

use daemon::Acls;
use daemon::hardening::{Access, known_guards};
use proto::mesos::internal::Firewall;
use proto::mesos::RateLimits;
use stout::Duration;
use stout::flags::{FilePath, FlagsError, TextMessage, Warning};

stout::flags! {
    /// Who may do what, how it is proved, and how often.
    pub struct SecurityFlags {
        /// Allow frameworks to register with the user root.
        root_submissions: bool = true, Implemented;
        /// Require authentication of frameworks that use the v0 scheduler driver. For the
        /// v1 API, see `--authenticate_http_frameworks`.
        authenticate_frameworks: bool = false, Implemented, deprecated "authenticate";
        /// Assigns principals to running frameworks, so that they keep their tasks when
        /// authentication is enabled: `FRAMEWORK_ID=PRINCIPAL,...`, or `file://PATH` with
        /// one entry per line. Names may be quoted, and `#` starts a comment. No other
        /// principal may subscribe with such an ID.
        framework_principals: Option<String>, Implemented, since Own;
        /// Require agents to authenticate with a principal from `--credentials`.
        authenticate_agents: bool = false, Implemented, deprecated "authenticate_slaves";
        /// Timeout for the authentication of an agent or a v0 scheduler driver.
        authentication_v0_timeout: Duration = Duration::from_secs(15), Implemented;
        /// Require authentication for read-only HTTP endpoints.
        authenticate_http_readonly: bool = false, Implemented;
        /// Require authentication for read-write HTTP endpoints, including `/api/v1`.
        authenticate_http_readwrite: bool = false, Implemented, deprecated "authenticate_http";
        /// Require authentication of frameworks that use the v1 HTTP API. Requires
        /// `--http_framework_authenticators`.
        authenticate_http_frameworks: bool = false, Implemented;
        /// Authenticator for agents and v0 scheduler drivers. Only `crammd5` is supported.
        authenticators: String = "crammd5", Implemented;
        /// Comma-separated authenticators for HTTP endpoints: `basic`, and plug-ins from
        /// `--modules`. See docs/plugins/kinds.md#http-authenticators.
        http_authenticators: String = "basic", Implemented;
        /// Comma-separated authenticators for frameworks that use the v1 HTTP API: `basic`,
        /// and plug-ins from `--modules`.
        http_framework_authenticators: Option<String>, Implemented;
        /// File with the principals and secrets that can authenticate. Example:
        ///   {"credentials": [{"principal": "ops", "secret": "..."}]}
        credentials: Option<FilePath>, Implemented, extension daemon::extensions::text_file;
        /// Authorizer to use: `local`, which applies `--acls`, or a plug-in from `--modules`.
        /// See docs/plugins/kinds.md#authorizers.
        authorizers: String = "local", Implemented;
        /// Access control lists, as JSON or a JSON file. See docs/operate/acls.md.
        /// Example:
        ///   {"run_tasks": [{"principals": {"values": ["a"]}, "users": {"values": ["b"]}}]}
        acls: Option<Acls>, Implemented;
        /// HTTP endpoints that return 403 to everyone, as JSON or a JSON file. Example:
        ///   {"disabled_endpoints": {"paths": ["/files/browse"]}}
        firewall_rules: Option<TextMessage<Firewall>>, Implemented;
        /// Comma-separated list of guards to disable. A guard blocks something unsafe
        /// that Apache Mesos 1.11.0 allows, and is named in the error message. See
        /// docs/operate/security.md.
        disabled_guards: Option<String>, Implemented, check known_guards, since Own;
        /// Forward reads of sandboxes and of agents' state through `/master/agent-proxy`,
        /// and show tasks' commands in `/master/task-command`. Apache Mesos has neither.
        /// If only a firewall protects the agents, this exposes their sandboxes. Give all
        /// masters the same value.
        agent_proxy: bool = false, Implemented, since Own;
        /// Which agents receive a caller's credentials from `/master/agent-proxy` when
        /// they request them: `authenticated` (agents that registered with
        /// `--credential`), `all` or `none`.
        agent_proxy_credentials: super::ProxyCredentials = super::ProxyCredentials::Authenticated, Implemented, since Own;
        /// File that receives one JSON line for each change and each rejected request,
        /// with the call, principal, address, object and outcome. To rotate the file,
        /// move it. See docs/operate/logs.md.
        audit_log: Option<FilePath>, Implemented, since Own;
        /// Also record read-only requests in `--audit_log`.
        audit_reads: bool = false, Implemented, since Own;
        /// Also serve the endpoint names that Mesos 1.8 removed, for older tools:
        /// `/state.json`, `/tasks.json`, `/roles.json` and
        /// `/files/NAME.json`. Each has the access rules of its current name.
        legacy_json_endpoints: bool = false, Implemented, since Own;
        /// Limits on framework messages per second, by principal, as JSON or a JSON file
        /// (protobuf message `RateLimits`). Example:
        ///   {"limits": [{"principal": "a", "qps": 55.5}], "aggregate_default_qps": 33.3}
        rate_limits: Option<TextMessage<RateLimits>>, Implemented;
    }
}

impl SecurityFlags {
    /// What authentication keeps from strangers.
    pub fn accesses(&self) -> [Access; 5] {
        [
            (self.authenticate_frameworks, "run tasks with a scheduler driver", "authenticate_frameworks"),
            (self.authenticate_http_frameworks, "run tasks through the scheduler API", "authenticate_http_frameworks"),
            (self.authenticate_agents, "register an agent and receive tasks", "authenticate_agents"),
            (self.authenticate_http_readwrite, "tear down frameworks and destroy volumes", "authenticate_http_readwrite"),
            (self.authenticate_http_readonly, "read the state and the log", "authenticate_http_readonly"),
        ]
    }

    /// The flags that name other HTTP authenticators than `basic` for realms that do not authenticate.
    fn unused_authenticators(&self) -> impl Iterator<Item = &'static str> {
        let operators = self.authenticate_http_readonly || self.authenticate_http_readwrite;
        let frameworks = self.http_framework_authenticators.as_deref().unwrap_or("basic");
        let both = [
            ("http_authenticators", self.http_authenticators.as_str(), operators),
            ("http_framework_authenticators", frameworks, self.authenticate_http_frameworks),
        ];
        both.into_iter().filter(|(_, name, met)| *name != "basic" && !met).map(|(flag, ..)| flag)
    }

    /// Who is let in without a proof of who they are, in upstream's words.
    pub fn admission(&self) -> [&'static str; 3] {
        let one = |proved: bool, only: &'static str, all: &'static str| if proved { only } else { all };
        [
            one(
                self.authenticate_frameworks,
                "Master only allowing authenticated frameworks to register",
                "Master allowing unauthenticated frameworks to register",
            ),
            one(
                self.authenticate_agents,
                "Master only allowing authenticated agents to register",
                "Master allowing unauthenticated agents to register",
            ),
            one(
                self.authenticate_http_frameworks,
                "Master only allowing authenticated HTTP frameworks to register",
                "Master allowing HTTP frameworks to register without authentication",
            ),
        ]
    }

    /// What is taken and has no effect.
    pub fn warnings(&self) -> Vec<Warning> {
        let unused = self.unused_authenticators().map(|flag| Warning(format!("Flag '{flag}' has no effect: authentication is not enabled for these requests")));
        unused.chain(daemon::authorization::unused_acls(&self.authorizers, self.acls.as_deref())).collect()
    }

    pub(crate) fn check(&self) -> Result<(), FlagsError> {
        if self.authenticate_http_frameworks && self.http_framework_authenticators.is_none() {
            return Err(FlagsError::Invalid(
                "Missing `--http_framework_authenticators` flag. This must be used in conjunction with \
                 `--authenticate_http_frameworks`"
                    .to_owned(),
            ));
        }
        self.rate_limits.as_deref().map_or(Ok(()), check_rates).map_err(FlagsError::Invalid)
    }
}

pub(crate) fn check_rates(limits: &RateLimits) -> Result<(), String> {
    let mut principals = BTreeSet::new();
    for limit in &limits.limits {
        if !principals.insert(&limit.principal) {
            return Err(format!("Duplicate principal {} found in RateLimits configuration", limit.principal));
        }
        if let Some(qps) = limit.qps.filter(|qps| *qps <= 0.0) {
            return Err(format!("Invalid qps: {qps}. It must be a positive number"));
        }
    }
    match limits.aggregate_default_qps.filter(|qps| *qps <= 0.0) {
        Some(qps) => Err(format!("Invalid aggregate_default_qps: {qps}. It must be a positive number")),
        None => Ok(()),
    }
}
