//! `POST /kill-task`: an operator kills one task. Apache Mesos has no such endpoint.

use std::sync::Arc;

use libprocess::http::{Endpoint, Query, Request, Response, Router};
use libprocess::processes::HelpText;
use master_core::{Force, KillTask, OperatorCall};
use proto::mesos::{DurationInfo, KillPolicy};
use stout::Duration;

use super::{Context, READWRITE, after_recovery, changes, posted};

const PARAMETERS: &str = "POST a form with 'framework_id' and 'task_id'. With 'agent_id', only the task on that agent is killed. \
    'grace_period', such as 10secs, overrides the task's kill policy. \
    'force=true' destroys the container of the task's executor, with all its tasks. That returns 409 if the agent is not connected, \
    or if more tasks than 'max_tasks' would end. \
    Returns 202 if the kill is sent or waits for the agent, 200 if the task has already ended, and 400 if it is unknown.";

pub fn routes(router: Router, context: &Arc<Context>) -> Router {
    let context = context.clone();
    let help = HelpText::new("Kills one task.")
        .description(PARAMETERS)
        .authenticated()
        .authorization("The principal must be allowed to tear down the task's framework.");
    let endpoint = Endpoint::new(move |request| kill(context.clone(), request));
    router.route("/kill-task", endpoint.realm(READWRITE).help(help))
}

async fn kill(context: Arc<Context>, request: Request) -> Response {
    if let Err(response) = after_recovery(&context, &request).await {
        return response;
    }
    if let Err(response) = posted(&request) {
        return response;
    }
    let form = match Query::parse(&String::from_utf8_lossy(&request.body)) {
        Ok(form) => form,
        Err(error) => {
            return Response::bad_request(format!("Unable to decode query string: {error}"));
        }
    };
    match call(&form) {
        Ok(call) => changes::perform(&context, &request, OperatorCall::KillTask(call)).await,
        Err(error) => Response::bad_request(error.to_string()),
    }
}

#[derive(Debug, thiserror::Error)]
enum FormError {
    #[error("Missing '{0}' query parameter in the request body")]
    Missing(&'static str),
    #[error("'grace_period' must be a duration such as 10secs, and not negative")]
    GracePeriod,
    #[error("'force' must be true or false")]
    Force,
    #[error("A forced kill has no 'grace_period'")]
    ForceWithGracePeriod,
    #[error("'max_tasks' must be a number, and requires 'force=true'")]
    MaxTasks,
}

fn call(form: &Query) -> Result<KillTask, FormError> {
    let required = |name| form.get(name).ok_or(FormError::Missing(name));
    Ok(KillTask {
        framework: required("framework_id")?.into(),
        task: required("task_id")?.into(),
        agent: form.get("agent_id").map(Into::into),
        policy: form.get("grace_period").map(policy).transpose()?,
        force: force(form)?,
    })
}

fn force(form: &Query) -> Result<Option<Force>, FormError> {
    let max_tasks = form.get("max_tasks").map(str::parse).transpose();
    let max_tasks = max_tasks.map_err(|_| FormError::MaxTasks)?;
    match form.get("force") {
        Some("true") if form.get("grace_period").is_some() => Err(FormError::ForceWithGracePeriod),
        Some("true") => Ok(Some(Force { max_tasks })),
        None | Some("false") if max_tasks.is_some() => Err(FormError::MaxTasks),
        None | Some("false") => Ok(None),
        Some(_) => Err(FormError::Force),
    }
}

fn policy(grace_period: &str) -> Result<KillPolicy, FormError> {
    let nanoseconds = Duration::parse(grace_period).ok().map(Duration::as_nanos);
    let nanoseconds = nanoseconds
        .filter(|nanoseconds| *nanoseconds >= 0)
        .ok_or(FormError::GracePeriod)?;
    Ok(KillPolicy {
        grace_period: Some(DurationInfo { nanoseconds }),
    })
}
