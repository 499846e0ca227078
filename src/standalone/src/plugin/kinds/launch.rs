//! Container loggers and secret resolvers, which the agent asks before a launch.

use containerizer::SecretResolver;
use launch::relay::{Destination, Plan};
use plugins::Plugin;
use plugins::v1::{container_logger::PREPARE_LOGS, secret_resolver::RESOLVE_SECRET};
use serde_json::json;

use super::list;
use crate::plugin::sample::{Case, ROLE, Sample, message};
use crate::plugin::verdict::Outcome;

pub(super) async fn logs(plugin: &Plugin, sample: &Sample, case: Case) -> Outcome {
    let launch = sample.launch(case);
    let mut config = launch.config();
    if case == Case::Minimal {
        // A standalone container.
        (config.executor_info, config.task_info, config.user) = (None, None, None);
    }
    let result = containerizer::ask_logger(plugin, &launch.container, &config).await;
    Outcome::of(PREPARE_LOGS.name(), result, |method, plans| {
        let [stdout, stderr] = plans.map(destinations);
        Outcome::ok(method, format!("stdout: {stdout}. stderr: {stderr}"))
    })
}

fn destinations(plan: Option<Plan>) -> String {
    let Some(plan) = plan else {
        return "sandbox".to_owned();
    };
    let file = plan.file.map(|_| match plan.rotation {
        Some(rotation) => format!("sandbox (rotated at {} bytes)", rotation.max_size),
        None => "sandbox".to_owned(),
    });
    let command = match plan.destination {
        Some(Destination::Command(program)) => program.words.into_iter().next(),
        _ => None,
    };
    list(file.into_iter().chain(command))
}

pub(super) async fn secret(plugin: &Plugin, sample: &Sample, case: Case) -> Outcome {
    let launch = sample.launch(case);
    let reference = match sample.reference.split_once('#') {
        Some((name, key)) => json!({"name": name, "key": key}),
        None => json!({"name": sample.reference}),
    };
    let variable = json!({"name": "SECRET", "type": "SECRET", "secret": {"type": "REFERENCE", "reference": reference}});
    let mut config = launch.config();
    config.container_info = None;
    config.command_info.environment = Some(message(json!({"variables": [variable]})));
    let mut role = Some(ROLE.to_owned());
    if case == Case::Minimal {
        // A standalone container.
        (config.executor_info, config.task_info, config.user, role) = (None, None, None, None);
    }
    let result = SecretResolver::Plugin(plugin.clone())
        .resolved(&launch.container, &config, role)
        .await;
    Outcome::of(RESOLVE_SECRET.name(), result, |method, config| {
        let variables = config
            .command_info
            .environment
            .unwrap_or_default()
            .variables;
        let bytes: usize = variables
            .into_iter()
            .filter_map(|one| Some(one.secret?.value?.data.len()))
            .sum();
        Outcome::ok(
            method,
            format!("{} has a value of {bytes} bytes", sample.reference),
        )
    })
}
