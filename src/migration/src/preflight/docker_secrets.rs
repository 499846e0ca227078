//! The running Docker containers whose next launch would fail, because a secret cannot reach them.
//!
//! Only the checkpoints have a task's variables, so frameworks without `checkpoint` are not seen.

use agent::flags::AgentFlags;
use agent_core::recovered::RecoveredState;
use cli::mesos::output::escaped;
use proto::mesos::ExecutorInfo;

use super::{Report, checkpoints};

pub fn check(flags: &AgentFlags, found: &RecoveredState, report: &Report) {
    let runs = found.slave.iter().flat_map(checkpoints::runs);
    for run in runs.filter(|run| run.containerizer() == Some("docker")) {
        let of_executor = run.executor().and_then(|info| obstacle(flags, info));
        if let Some(cause) = of_executor.or_else(|| obstacle_of_health_check(&run)) {
            let (framework, id) = &run.key;
            report.warn(escaped(&format!(
                "the next launch of '{id}' of framework {framework} {cause}"
            )));
        }
    }
}

/// The checkpoint of a task omits its general check.
fn obstacle_of_health_check(run: &checkpoints::Run<'_>) -> Option<String> {
    let task = run.tasks().find(|_| run.own_executor().is_none())?;
    let check = task
        .info
        .as_ref()?
        .health_check
        .as_ref()?
        .command
        .as_ref()?;
    let cause = containerizer::check_docker_check(check, run.executor()?.command.as_ref()).err()?;
    Some(format!(
        "fails unless a hook supplies its secret variables: {cause}"
    ))
}

fn obstacle(flags: &AgentFlags, executor: &ExecutorInfo) -> Option<String> {
    if let Err(cause) = containerizer::check_docker_volumes(executor.container.as_ref()?) {
        return Some(format!("fails: {cause}"));
    }
    // With a resolver, such a container has never started.
    if flags.containerizer.secret_resolver.is_some() {
        return None;
    }

    let cause = containerizer::docker_variables(executor.command.as_ref()?).err()?;
    Some(format!(
        "fails unless a hook supplies its secret variables: {cause}. \
         References need a --secret_resolver; see docs/plugins/secrets.md"
    ))
}
