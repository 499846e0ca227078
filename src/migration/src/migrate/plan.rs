//! `mesos migrate plan`: what stands in the way of a migration, as far as the HTTP APIs show it.
//!
//! [`printed`] turns a daemon's `/flags` back into arguments, and [`flags`] checks those with the daemons' own rules.
//! [`modules`] names the C++ modules. [`tasks`] applies the rule for restarts and those of [`launches`]. [`report`] groups it all.
//! [`inventory`] reads ended tasks and executors, and [`volumes`] checks their volumes.

mod flags;
mod inventory;
mod launches;
mod modules;
mod printed;
mod report;
mod tasks;
pub mod text_format;
mod volumes;

use cli::mesos::migrate::FOUND;
use cli::mesos::options::Options;
use cli::mesos::{Failure, Kind};
use daemon::forks::{self, Daemon};
use proto::mesos::internal::Firewall;

use self::inventory::Inventory;
use self::report::{Finding, Report};
use super::build::{self, Build};
use super::fleet::{self, Machine};
use super::survey::Progress;
use crate::exposure;
use crate::preflight::upgrade;

const ONLY_PREFLIGHT: &str = "Only mesos-preflight can check a machine's files, environment, kernel, checkpoints and service manager, \
                              and the misspelled ACL names that Apache Mesos ignores. Run it on each machine";

pub async fn run(options: &Options, docker_cni_chosen: bool) -> Result<u8, Failure> {
    let cluster = fleet::connect(options).await?;
    let frameworks = cluster.master.frameworks().await?;
    let mut machines = fleet::examine(&cluster).await?;
    fleet::add_releases(&mut machines).await;
    let inventory = Inventory::read(&cluster.master, &machines).await;
    let mut report = Report::new(&machines);
    let mut checker = flags::Checker::new();
    let mut progress = Progress::new("Checking flags", machines.len());
    for (done, machine) in machines.iter().enumerate() {
        progress.show(done);
        of_machine(machine, &mut checker, docker_cni_chosen)
            .into_iter()
            .for_each(|finding| report.add_machine(finding, machine));
    }
    drop(progress);
    let volumes = volumes::check(&machines, &inventory, &mut report);
    tasks::check(&frameworks, &machines, &inventory, &volumes, &mut report);
    inventory.tell_of_unseen(&mut report);
    report.add(Finding::not_checked(ONLY_PREFLIGHT));
    if let Some(text) = fleet::missing_masters(&machines) {
        report.add(Finding::not_checked(text));
    }
    match report.print(options.output) {
        Err(failure) if failure.kind != Kind::OutputClosed => Err(failure),
        _ => Ok(if report.problems() > 0 { FOUND } else { 0 }),
    }
}

fn of_machine(
    machine: &Machine,
    checker: &mut flags::Checker,
    docker_cni_chosen: bool,
) -> Vec<Finding> {
    let mut findings = changes_since(machine);
    findings.extend(own_release(machine));
    if machine.daemon() == Daemon::Master {
        findings.extend(added_routes(machine));
    }

    let given = match &machine.flags {
        Ok(given) => given,
        Err(failure) => {
            findings.push(Finding::not_checked(match failure.kind {
                Kind::Unreachable => "The daemon does not answer",
                Kind::Denied => missing_access(machine, failure),
                _ => "The daemon's /flags cannot be read",
            }));
            return findings;
        }
    };
    findings.extend(checker.check(machine.daemon(), given));
    findings.extend(modules::check(given, &machine.build));
    if let Build::Fork(fork, _) = machine.build {
        if !docker_cni_chosen && forks::attaches_docker_tasks(fork, given) {
            let choose = forks::CHOOSE_DOCKER_CNI;
            findings.push(Finding::problem(format!(
                "{choose}, then add --docker-cni-chosen to this command"
            )));
        }
        findings.extend(
            forks::notes(fork, machine.daemon(), given)
                .iter()
                .map(Finding::warning),
        );
    }
    findings
}

/// Only the plan has a password, so only it sees the release of a daemon that requires one.
fn own_release(machine: &Machine) -> Option<Finding> {
    let Build::Ours { release, .. } = &machine.build else {
        return None;
    };
    match release {
        Some(release) => build::refusal_of(release).map(Finding::problem),
        // The missing access to its flags is reported, and has the same remedy.
        None if machine.flags.is_err() => None,
        None => Some(Finding::not_checked(
            "/metrics/prometheus does not show the daemon's release, which must be 0.10.0 or later",
        )),
    }
}

fn added_routes(master: &Machine) -> impl Iterator<Item = Finding> {
    let rules = master.flag("firewall_rules").map(|printed| {
        let rules = text_format::to_json(printed).unwrap_or_default();
        let rules: Firewall =
            proto::json::from_str(rules.to_string().as_bytes()).unwrap_or_default();
        rules
    });

    let has_agent_proxy = master.flag("agent_proxy") == Some("true");
    let warnings = exposure::warnings(has_agent_proxy, rules.as_ref());
    warnings.into_iter().map(Finding::warning)
}

/// What the user lacks to read a daemon's flags.
fn missing_access(machine: &Machine, failure: &Failure) -> &'static str {
    let status = failure.refusal.as_ref().map(|refusal| refusal.status);
    let server = machine.server.as_ref();
    let has_password = server.is_some_and(|server| server.access.credential.is_some());

    match (status, machine.daemon()) {
        (Some(401), Daemon::Agent) if !has_password => {
            "The agent requires a password: put an account of its --http_credentials under \
             [agent] in the settings file"
        }
        (Some(401), _) if !has_password => {
            "The daemon requires a password: use --principal, or the settings file"
        }
        (Some(401), Daemon::Agent) => {
            "The agent rejects the password: put an account of its --http_credentials under \
             [agent] in the settings file, and omit --principal"
        }
        (Some(401), Daemon::Master) => "The master rejects the password: check its --credentials",
        _ => "The daemon does not show /flags to this principal: allow it in the ACL view_flags",
    }
}

/// The changes between a machine's release and 1.11.0 that users notice.
fn changes_since(machine: &Machine) -> Vec<Finding> {
    let Some(running) = machine.build.other_release() else {
        return Vec::new();
    };
    let changes = match machine.daemon() {
        Daemon::Master => upgrade::OF_MASTER,
        Daemon::Agent => upgrade::OF_AGENT,
    };
    upgrade::changes_since(running, changes)
        .iter()
        .map(Finding::warning)
        .collect()
}
