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
        /// Whether frameworks may run as root.
        root_submissions: bool = true, Implemented;
        /// Whether frameworks of the scheduler driver have to authenticate.
        authenticate_frameworks: bool = false, Implemented, deprecated "authenticate";
        /// Assigns principals to running frameworks, so that they keep their tasks when
        /// authentication is turned on: `FRAMEWORK_ID=PRINCIPAL,...`, or `file://PATH`
        /// with one entry a line. No other principal may subscribe with such an ID.
        framework_principals: Option<String>, Implemented;
        /// Whether agents have to authenticate.
        authenticate_agents: bool = false, Implemented, deprecated "authenticate_slaves";
        /// How long an authentication of an agent or of a scheduler driver may
        /// take.
        authentication_v0_timeout: Duration = Duration::from_secs(15), Implemented;
        /// Whether HTTP requests that only read have to authenticate.
        authenticate_http_readonly: bool = false, Implemented;
        /// Whether HTTP requests that change something have to authenticate.
        authenticate_http_readwrite: bool = false, Implemented, deprecated "authenticate_http";
        /// Whether HTTP frameworks have to authenticate. Needs
        /// `--http_framework_authenticators`.
        authenticate_http_frameworks: bool = false, Implemented;
        /// How agents and scheduler drivers authenticate: `crammd5`, or the name
        /// of an authenticator in a module.
        authenticators: String = "crammd5", DefaultOnly;
        /// How HTTP requests authenticate: `basic`, or the name of an
        /// authenticator in a module.
        http_authenticators: String = "basic", Implemented;
        /// How HTTP frameworks authenticate: `basic`, or the name of an
        /// authenticator in a module.
        http_framework_authenticators: Option<String>, Implemented;
        /// A file with principals and secrets, for instance
        ///   {"credentials": [{"principal": "ops", "secret": "..."}]}
        credentials: Option<FilePath>, Implemented;
        /// Who decides whether an action is allowed: `local`, which goes by
        /// `--acls`, or the name of an authorizer in a module.
        authorizers: String = "local", DefaultOnly;
        /// The access control lists of the local authorizer, as JSON or as a file
        /// with JSON: see the message `ACLs`. For instance
        ///   {"run_tasks": [{"principals": {"values": ["a"]}, "users": {"values": ["b"]}}]}
        acls: Option<Acls>, Implemented;
        /// HTTP endpoints that answer 403 to everybody, as JSON or as a file with
        /// JSON. For instance
        ///   {"disabled_endpoints": {"paths": ["/files/browse"]}}
        firewall_rules: Option<TextMessage<Firewall>>, Implemented;
        /// Guards to switch off, with commas between them. Each forbids something
        /// that Apache Mesos 1.11.0 allows, and a refusal names its guard. See
        /// docs/operate/security.md.
        disabled_guards: Option<String>, Implemented, check known_guards, shown_when_given true;
        /// Which agents get a caller's credentials from `/master/agent-proxy` when
        /// they ask for them: `authenticated` (agents that registered with
        /// `--credential`), `all` or `none`.
        agent_proxy_credentials: super::ProxyCredentials = super::ProxyCredentials::Authenticated, Implemented, shown_when_given true;
        /// A file that gets one JSON line for each change and each refusal: call,
        /// principal, address, object, outcome. It is made anew when it was moved
        /// away. See docs/operate/logs.md.
        audit_log: Option<FilePath>, Implemented, shown_when_given true;
        /// Whether `--audit_log` also gets the requests that only read.
        audit_reads: bool = false, Implemented, shown_when_given true;
        /// How many messages per second frameworks may send, by principal, as
        /// JSON or as a file with JSON: see the message `RateLimits`. For instance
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

    /// HTTP authenticators that this build does not have: the flag, its value, and whether any request would meet it.
    fn unknown_authenticators(&self) -> Vec<(&'static str, &str, bool)> {
        let operators = self.authenticate_http_readonly || self.authenticate_http_readwrite;
        let frameworks = self.http_framework_authenticators.as_deref().unwrap_or("basic");
        let both = [
            ("http_authenticators", self.http_authenticators.as_str(), operators),
            ("http_framework_authenticators", frameworks, self.authenticate_http_frameworks),
        ];
        both.into_iter().filter(|(_, name, _)| *name != "basic").collect()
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
        let unused = self.unknown_authenticators().into_iter().filter(|(_, _, met)| !met);
        unused.map(|(flag, ..)| Warning(format!("Flag '{flag}' has no effect: no such request has to authenticate"))).collect()
    }

    pub(super) fn check(&self) -> Result<(), FlagsError> {
        if let Some((flag, value, _)) = self.unknown_authenticators().into_iter().find(|(_, _, met)| *met) {
            return Err(FlagsError::UnsupportedValue { name: flag.to_owned(), value: value.to_owned(), remedy: "use basic".to_owned() });
        }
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
