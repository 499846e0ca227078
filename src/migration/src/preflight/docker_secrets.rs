//! The running Docker containers whose next launch would fail, because a secret or a variable
//! cannot reach them unseen.
//!
//! Only the checkpoints have a task's variables, so frameworks without `checkpoint` are not seen.

use std::fs::File;
use std::io::Read as _;

use agent::flags::AgentFlags;
use agent_core::recovered::RecoveredState;
use cli::mesos::output::escaped;
use guards::Guard;
use proto::mesos::ExecutorInfo;

use super::{Report, checkpoints};

pub fn check(flags: &AgentFlags, found: &RecoveredState, report: &Report) {
    let runs = found.slave.iter().flat_map(checkpoints::runs);
    for run in runs.filter(|run| run.containerizer() == Some("docker")) {
        let of_executor = run.executor().and_then(|info| obstacle(flags, info));
        let of_secrets = of_executor.or_else(|| obstacle_of_health_check(&run));
        if let Some(cause) = of_secrets.or_else(|| obstacle_of_variables(flags, &run)) {
            let (framework, id) = &run.key;
            report.warn(escaped(&format!(
                "the next launch of '{id}' of framework {framework} {cause}"
            )));
        }
    }
}

fn obstacle_of_variables(flags: &AgentFlags, run: &checkpoints::Run<'_>) -> Option<String> {
    let command = run.executor()?.command.as_ref()?;
    let user = command.user.as_deref().or(run.framework_user());
    let is_unprivileged = flags.docker.docker_unprivileged && user != Some("root");

    let disabled = flags.security.disabled_guards.as_deref();
    let disabled = guards::parse(disabled.unwrap_or_default()).unwrap_or_default();
    if disabled.contains(&Guard::DockerEnvironment) {
        return None;
    }

    let variables = || command.environment.iter().flat_map(|all| &all.variables);
    let mut checks =
        variables().map(|one| docker::check_variable(&one.name, one.value(), is_unprivileged));
    if let Some(cause) = checks.find_map(Result::err) {
        return Some(format!("fails: {cause}"));
    }

    let inherited = variables().find(|one| docker::is_inherited(&one.name, one.value()))?;
    let (name, program) = (&inherited.name, &flags.docker.docker);
    is_script(program).then(|| {
        format!(
            "fails if the script {program} drops the variable {name} from its environment, as \
             sudo does without -E"
        )
    })
}

fn is_script(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut files = std::env::split_paths(&path).map(|directory| directory.join(program));
    let file = files.find_map(|path| File::open(path).ok());
    let mut start = [0; 2];
    file.is_some_and(|mut file| file.read_exact(&mut start).is_ok()) && start == *b"#!"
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
