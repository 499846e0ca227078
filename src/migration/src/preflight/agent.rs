//! An agent: what an earlier one left, and whether this one may take it over.

use std::path::Path;

use agent::flags::AgentFlags;
use agent::plan::{self, CorePlan};
use agent::{launcher_dir, recovery};
use agent_core::recovered::RecoveredState;
use agent_core::{Agent, Effect, Event, Time};
use containerizer::{Config, shared_mounts};
use daemon::forks::Daemon;
use libprocess::Address;
use stout::Release;

use super::executors::Executors;
use super::{
    Report, disks, extensions, fetcher, flags, forks, guard_notes, linked_work_dir, mounts, peers,
    required_mounts, rollback, tasks, tls, upgrade, volumes,
};
use crate::migrate::build::{self, Build};

/// Checks the flags `argv`, and what they point at.
pub async fn check(argv: Vec<String>, rollback_to: Option<Release>, report: &mut Report) {
    let (examined, core) = plan::examine(&argv, &flags::environment());
    let Some(flags) = flags::tell(examined, report) else {
        return;
    };
    extensions::check(&argv, &flags, rollback_to, report);
    let disabled_guards = flags.security.disabled_guards.as_deref();
    extensions::check_guards(disabled_guards, rollback_to, report);
    let machine = plan::Machine::local();
    let plan = plan::Plan::new(&flags, &machine).ok();
    for found in plan::isolator_extensions(
        &flags,
        plan.as_ref(),
        rollback_to.unwrap_or(Release::CURRENT),
    ) {
        extensions::tell("--isolation", &found, rollback_to, report);
    }
    let containers = plan.as_ref().map(|plan| &plan.containers);
    check_work_dir(&flags, containers, rollback_to, report);

    if let Some(plan) = &plan {
        plan.check_programs(&flags)
            .iter()
            .for_each(|error| report.problem(error));
        mounts::check(&plan.containers, rollback_to, report);
        let gpus = plan.containers.gpus.iter();
        gpus.flat_map(|gpus| gpus.expected_faults())
            .for_each(|fault| report.warn(fault));
    } else {
        report.not_checked("outside programs, mounts and volumes, because the flags have errors");
    }
    machine
        .kernel
        .iter()
        .for_each(|kernel| report.fine(plan::kernel::summary(kernel)));
    let launcher_dir = launcher_dir::find(&flags);
    let missing = launcher_dir::missing(&launcher_dir);
    match missing.as_slice() {
        [] => report.fine(format!(
            "the executors and helpers are in {}",
            launcher_dir.display()
        )),
        _ => report.problem(format!(
            "{} has no {} (see --launcher_dir)",
            launcher_dir.display(),
            missing.join(", ")
        )),
    }
    let place = match upgrade::Place::of(flags.address.listen()).await {
        Ok(place) => place,
        Err(text) => {
            report.problem(text);
            return report.not_checked("tasks, peers and checkpoints, which need that address");
        }
    };
    let address = place.advertised;
    let tls = tls::Check::new(&place, rollback_to, report);
    let running = upgrade::check_predecessor(&place, upgrade::OF_AGENT, report).await;
    if let Some((answered, _)) = &running {
        let daemon = Daemon::Agent;
        upgrade::check_own_release(daemon, answered, report).await;
        super::passwords::check_predecessor(daemon, answered, &argv, report).await;
        let docker_cni = flags.network.docker_cni;
        forks::check_predecessor(answered, daemon, flags::given(&argv), docker_cni, report).await;
    }
    forks::check_rollback(&flags, report);

    let answered = running.as_ref().map(|(address, _)| address.as_str());
    let build = match answered {
        Some(address) => build::identify(&peers::server(Daemon::Agent, address), None).await,
        None => Build::Unknown,
    };

    match rollback_to {
        None => check_effects(&flags, containers, &build, report),
        Some(target) => disks::check_rollback(&argv, &flags, target, report),
    }

    let work_dir = &flags.directories.work_dir;
    let has_state = Path::new(work_dir).join("meta").exists();
    let found = has_state.then(|| recovery::inspect(work_dir, &flags.directories.runtime_dir));
    let checkpoints = found.iter().flatten().find_map(|all| all.slave.as_ref());
    if let Some(config) = containers.filter(|_| rollback_to.is_none()) {
        let running = answered.map(|address| (address, &build));
        fetcher::check(config, running, checkpoints, report).await;
    }

    let predecessor = tasks::Predecessor {
        answered,
        local: &place.local,
        checkpoints,
    };
    let executors = tasks::check(&flags, predecessor, report).await;
    if let Some((answered, version)) = &running {
        let name = peers::build_name(Daemon::Agent, answered, version).await;
        let risk = risk_of_downtime(&build, &executors);
        report.warn(format!(
            "{name} serves {address}: replace that agent with one quick restart{risk}"
        ));
    }

    match flags.registration.master_address() {
        Ok(place) => {
            if let Err(error) = peers::check_place(place).await {
                report.problem(format!("Failed to create a master detector: {error}"));
            }
            let leader = peers::leader(place)
                .await
                .map_err(|text| report.not_checked(format!("the leader's version: {text}")))
                .ok();
            if let Some(leader) = &leader {
                report.fine(peers::describe_leader(leader).await);
            }
            upgrade::check_masters(place, leader, report).await;

            if let Some(tls) = &tls {
                tls.run(peers::masters(place).await, report).await;
                tls.new_executors(&flags, report).await;
            }
        }
        Err(error) => report.problem(error),
    }
    let Some(found) = found else {
        // If an agent runs, `tasks` has said what that means.
        if answered.is_none() {
            report.fine(format!(
                "{work_dir} holds no agent state: this agent will register with a new ID"
            ));
        }
        return;
    };
    match found {
        Ok(found) => {
            if let Some((tls, agent)) = tls.as_ref().zip(found.slave.as_ref()) {
                tls.running_executors(agent, report).await;
            }

            if let Some(config) = containers {
                let predecessor = volumes::Predecessor {
                    answered,
                    local: &place.local,
                    build: &build,
                    found: &found,
                    executors: &executors,
                    path_disks: core.iter().flat_map(CorePlan::path_disks).collect(),
                };
                volumes::check(&flags, config, predecessor, rollback_to, report).await;
            }

            if rollback_to.is_none() {
                super::docker_secrets::check(&flags, &found, report);
            }
            rollback::check_drain(&found, rollback_to, report);
            check_recovery(&flags, core, address, found, report);
        }
        Err(text) => report.problem(format!(
            "the agent's checkpoints in {work_dir} cannot be read: {text}"
        )),
    }
}

/// `containers` is `None` if the flags have errors.
fn check_work_dir(
    flags: &AgentFlags,
    containers: Option<&Config>,
    rollback_to: Option<Release>,
    report: &mut Report,
) {
    let work_dir = &flags.directories.work_dir;
    required_mounts::check(Daemon::Agent, Some(work_dir), rollback_to, report);
    if let Some(target) = rollback_to {
        let mounts_volumes = containers
            .is_none_or(|config| shared_mounts::mounts_volumes(config) || config.docker.is_some());
        linked_work_dir::check(Path::new(work_dir), mounts_volumes, target, report);
    }
}

/// What this agent would do to sandboxes, images and later launches. `running` is its predecessor.
fn check_effects(
    flags: &AgentFlags,
    containers: Option<&Config>,
    running: &Build,
    report: &Report,
) {
    // An agent of ours already counts inodes.
    if !matches!(running, Build::Ours { .. }) {
        disks::check_inodes(flags, report);
    }
    disks::check_image_store(flags, report);
    if let Some(config) = containers {
        guard_notes::check(flags, config, report);
    }
}

/// A further sentence, if Apache's command executors run or the running agent may start them.
fn risk_of_downtime(build: &Build, executors: &Executors) -> &'static str {
    let has_apaches = executors
        .values()
        .any(|executor| executor.is_apaches_command_executor);

    if has_apaches || !matches!(build, Build::Ours { .. }) {
        ". A job under Apache's command executor fails if it ends while no agent runs"
    } else {
        ""
    }
}

/// Lets an agent decide about what was found, without doing what it decides.
fn check_recovery(
    flags: &AgentFlags,
    core: Option<CorePlan>,
    address: Address,
    found: RecoveredState,
    report: &mut Report,
) {
    let work_dir = &flags.directories.work_dir;
    if let Some(agent) = &found.slave {
        let executors = || {
            agent
                .frameworks
                .iter()
                .flat_map(|framework| &framework.executors)
        };
        let running = executors()
            .flat_map(|executor| &executor.runs)
            .filter(|run| !run.completed);
        let (runs, tasks) = running.fold((0, 0), |(runs, tasks), run| {
            (runs + 1, tasks + run.tasks.len())
        });
        report.fine(format!(
            "{work_dir} holds agent {}: {} frameworks, {runs} running executors with {tasks} tasks",
            agent.id,
            agent.frameworks.len()
        ));
    }
    if found.errors > 0 {
        report.warn(format!(
            "{} checkpoints in {work_dir} are damaged: the agent logs their paths when it starts",
            found.errors
        ));
    }
    if found.rebooted {
        report.warn(
            "the machine has rebooted since the agent last ran, so none of its tasks are running",
        );
    }
    // Without it, the errors that have been reported keep the agent from getting this far.
    let Some(core) = core else {
        return report.not_checked("the recovery of that state, because the flags have errors");
    };
    let config = match core.config(flags, address) {
        Ok(config) => config,
        Err(error) => return report.problem(error),
    };
    let effects = Agent::new(config).handle(Time::default(), Event::Recovered(Box::new(found)));
    match effects.into_iter().find_map(|effect| {
        if let Effect::Exit { text, .. } = effect {
            Some(text)
        } else {
            None
        }
    }) {
        Some(text) => report.problem(text),
        None => report.fine("the agent would recover its checkpointed state"),
    }
}
