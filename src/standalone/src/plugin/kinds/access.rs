//! HTTP authenticators and authorizers.

use authorizer::Action;
use cli::mesos::plugin::Daemon;
use daemon::authenticator_plugin::PluginAuthenticator;
use daemon::authorizer_plugin::{AuthorizerPlugin, Identity};
use libprocess::http::authentication::{Authentication, Authenticator as _, RequestHead};
use libprocess::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use plugins::Plugin;
use plugins::v1::{authorizer::GET_PERMISSIONS, http_authenticator::AUTHENTICATE};

use super::list;
use crate::plugin::sample::{Case, ROLE, Sample};
use crate::plugin::verdict::Outcome;

/// The decisions that the report shows.
const QUESTIONS: [(Action, Option<&str>, &str); 4] = [
    (Action::ViewFlags, None, "view_flags"),
    (
        Action::RegisterFramework,
        Some(ROLE),
        "register_frameworks in shop",
    ),
    (Action::RunTask, Some("nobody"), "run_tasks as nobody"),
    (Action::RunTask, Some("root"), "run_tasks as root"),
];

pub(super) async fn authenticate(
    plugin: &Plugin,
    daemon: Daemon,
    sample: &Sample,
    case: Case,
) -> Outcome {
    let (realm, path) = match daemon {
        Daemon::Agent => ("mesos-agent-readonly", "/slave(1)/state"),
        Daemon::Master => ("mesos-master-readonly", "/master/state"),
    };
    let mut headers = if case == Case::Minimal {
        HeaderMap::new()
    } else {
        sample.headers.clone()
    };
    headers
        .entry(header::HOST)
        .or_insert(HeaderValue::from_static("mesos.example.org"));
    let head = RequestHead {
        method: Method::GET,
        full_path: path.to_owned(),
        headers,
    };
    let method = AUTHENTICATE.name();
    match PluginAuthenticator::new(plugin.clone(), realm)
        .authenticate(head)
        .await
    {
        Authentication::Authenticated(principal) if case == Case::Minimal => Outcome::warning(
            method,
            format!("A request without credentials is accepted as {principal}"),
        ),
        Authentication::Authenticated(principal) => {
            Outcome::ok(method, format!("Accepted as {principal}"))
        }
        Authentication::Refused(response) if response.status == StatusCode::SERVICE_UNAVAILABLE => {
            Outcome::failed(method, "The response contains no decision")
        }
        Authentication::Refused(response) => {
            Outcome::ok(method, format!("The client gets {}", response.status))
        }
    }
}

pub(super) async fn permissions(plugin: &Plugin, sample: &Sample, case: Case) -> Outcome {
    let identity = Identity::named((case != Case::Minimal).then(|| sample.principal.clone()));
    let answer = AuthorizerPlugin::new(plugin.clone()).fetch(&identity).await;
    Outcome::of(
        GET_PERMISSIONS.name(),
        answer.ok_or("The response contains no decision"),
        |method, answer| {
            let decided = |allowed: bool| {
                let matching = QUESTIONS.iter().filter(|(action, object, _)| {
                    answer.permissions.approver(*action).approves(*object) == allowed
                });
                list(matching.map(|(_, _, text)| text))
            };
            let name = identity.name.as_deref().unwrap_or("anonymous clients");
            let seconds = answer.lifetime().as_secs_f64().ceil();
            Outcome::ok(
                method,
                format!(
                    "For {name}, for {seconds} s. Allowed: {}. Denied: {}",
                    decided(true),
                    decided(false)
                ),
            )
        },
    )
}
