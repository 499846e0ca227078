//! Fails a launch if `--docker` would lose one of its variables.
//!
//! Some variables travel in the environment of Docker's client, which silently leaves out one that
//! it lacks. `sudo` drops them all, and `dash` those with a dot in their name.

use std::collections::BTreeMap;
use std::sync::Arc;

use guards::Guard;

use super::user::Image;
use super::{Target, unstarted};
use crate::concurrency::queues::{self, Job};
use crate::container::LaunchRequest;
use crate::secrets::for_docker::task_variables_of_hooks;

/// Tries the variables on a container that never runs. A kill does not wait for that.
pub async fn check(
    target: &Target,
    request: &LaunchRequest,
    image: &Image,
    is_unprivileged: bool,
) -> Result<(), String> {
    let mut variables = variables(target, request);
    // `docker run` is refused for the others, which must not reach the client here either.
    variables.retain(|name, value| {
        docker::is_inherited(name, value)
            && docker::check_variable(name, value, is_unprivileged).is_ok()
    });
    // There the client runs in the executor's image.
    let is_elsewhere = target.facts.command_task && target.settings.mesos_image.is_some();
    if variables.is_empty() || is_elsewhere || !Guard::DockerEnvironment.is_on() {
        return Ok(());
    }

    let settings = Arc::clone(&target.settings);
    let work = unstarted::received_variables(settings, image.clone(), variables.clone());
    let work = tokio::spawn(Job::shared().run(work));
    let received = tokio::select! {
        received = queues::wait(work) => received.map_err(|error| error.to_string())??,
        () = queues::cancelled() => return Err("Container destroyed while checking its variables".to_owned()),
    };

    let is_lost =
        |(name, value): &(String, String)| !received.contains(&format!("{name}={value}\n"));
    variables.into_iter().find(is_lost).map_or(Ok(()), |(name, _)| {
        Err(format!(
            "The container would not get the variable '{}', because '{}' (--docker) does not pass \
             it on to the Docker client. In a wrapper, sudo needs -E, and dash drops a name with a \
             dot. To pass all variables as arguments, which every user can read, start the agent \
             with --disabled_guards=docker_environment",
            name.escape_debug(),
            target.settings.docker.path
        ))
    })
}

/// Those of the task's container, or of a custom executor's.
fn variables(target: &Target, request: &LaunchRequest) -> BTreeMap<String, String> {
    let own = request.config.command_info.environment.iter();
    let own = own.flat_map(|all| &all.variables);
    let mut all = BTreeMap::from_iter(own.map(|one| (one.name.clone(), one.value().to_owned())));

    let mut of_executor = request.environment.clone();
    if target.facts.command_task {
        all.extend(task_variables_of_hooks(target));
        all.extend(launch::secrets::take(&mut of_executor));
    } else {
        all.extend(of_executor);
    }
    all
}
