//! The HTTP authenticators of the master's realms.

use std::sync::Arc;
use std::time::Duration;

use daemon::Proofs;
use libprocess::Node;
use libprocess::http::authentication::{
    Authentication, AuthenticationFuture, Authenticator, RequestHead,
};
use libprocess::http::passwords::Passwords;
use libprocess::http::{StatusCode, Turns};
use master_core::Event;
use plugins::Host;

use crate::flags::SecurityFlags;
use crate::http::{READONLY, READWRITE, SCHEDULER};
use crate::shell::{Input, Inputs};

/// How often the core is told that a subscription still waits for a plug-in.
const REPORT_INTERVAL: Duration = Duration::from_millis(200);

/// The realms whose requests have to authenticate.
pub(crate) struct Realms {
    /// Each with the names of its authenticators.
    realms: Vec<(&'static str, String)>,
    plugins: Host,
}

impl Realms {
    pub(crate) fn new(flags: &SecurityFlags, plugins: &Host) -> Self {
        let all = [
            (
                flags.authenticate_http_readonly,
                READONLY,
                flags.http_authenticators.as_str(),
            ),
            (
                flags.authenticate_http_readwrite,
                READWRITE,
                flags.http_authenticators.as_str(),
            ),
            (
                flags.authenticate_http_frameworks,
                SCHEDULER,
                flags
                    .http_framework_authenticators
                    .as_deref()
                    .unwrap_or("basic"),
            ),
        ];
        let realms = all
            .into_iter()
            .filter(|(wanted, ..)| *wanted)
            .map(|(_, realm, names)| (realm, names.to_owned()));
        Self {
            realms: realms.collect(),
            plugins: plugins.clone(),
        }
    }

    fn proofs<'a>(&'a self, names: &'a str, credentials: Option<&'a Passwords>) -> Proofs<'a> {
        Proofs {
            names,
            credentials,
            key: None,
            plugins: &self.plugins,
        }
    }

    /// Everything that [`Self::protect`] would refuse.
    pub(crate) fn errors(&self, credentials: Option<&Passwords>) -> Vec<String> {
        let mut errors: Vec<_> = self
            .realms
            .iter()
            .flat_map(|(realm, names)| self.proofs(names, credentials).errors(&[realm]))
            .collect();
        errors.dedup();
        errors
    }

    /// Installs the authenticators.
    pub(crate) fn protect(
        &self,
        node: &Node,
        credentials: Option<&Passwords>,
        inputs: &Inputs,
    ) -> Result<(), String> {
        for (realm, names) in &self.realms {
            let proofs = self.proofs(names, credentials);
            let mut authenticator = proofs.for_realm(realm)?;
            if *realm == SCHEDULER && proofs.has_plugins() {
                authenticator = Arc::new(SchedulerAuthenticator {
                    inner: authenticator,
                    turns: Turns::default(),
                    inputs: inputs.clone(),
                });
            }
            node.set_authenticator(realm, Some(authenticator));
        }
        Ok(())
    }
}

/// Adapts an authenticator that may be slow or unavailable to the scheduler API.
struct SchedulerAuthenticator {
    inner: Arc<dyn Authenticator>,
    turns: Turns,
    inputs: Inputs,
}

impl Authenticator for SchedulerAuthenticator {
    fn authenticate(&self, request: RequestHead) -> AuthenticationFuture {
        let stream = request
            .headers
            .get("Mesos-Stream-Id")
            .and_then(|id| id.to_str().ok())
            .map(str::to_owned);
        let (authentication, turns) = (self.inner.authenticate(request), self.turns.clone());
        let Some(stream) = stream else {
            return Box::pin(report_delays(authentication, self.inputs.clone()));
        };
        // The calls of one stream are authenticated concurrently and released in order, so a KILL cannot overtake a launch.
        Box::pin(async move { tokio::join!(turns.next(&stream), authentication).1 })
    }
}

/// Reports a failed subscription when dropped, which also covers a scheduler that gives up waiting.
struct Delay {
    inputs: Inputs,
    failed: bool,
}

impl Delay {
    fn report(&self, failed: bool) {
        let (inputs, event) = (self.inputs.clone(), Event::SubscriptionDelayed { failed });
        // There is no runtime if this is dropped while the master ends.
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move { inputs.send(Input::Event(event)).await.is_ok() });
        }
    }
}

impl Drop for Delay {
    fn drop(&mut self) {
        if self.failed {
            self.report(true);
        }
    }
}

/// Authenticates a subscription. The core must not remove a framework that is only absent because of the plug-in.
async fn report_delays(mut authentication: AuthenticationFuture, inputs: Inputs) -> Authentication {
    let mut delay = Delay {
        inputs,
        failed: false,
    };
    loop {
        if let Ok(result) = tokio::time::timeout(REPORT_INTERVAL, &mut authentication).await {
            delay.failed = matches!(&result, Authentication::Refused(response) if response.status == StatusCode::SERVICE_UNAVAILABLE);
            return result;
        }
        delay.failed = true;
        delay.report(false);
    }
}
