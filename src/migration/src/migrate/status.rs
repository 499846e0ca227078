//! `mesos migrate status`: the build of each machine, and the next safe step.

use std::collections::BTreeMap;

use cli::mesos::Failure;
use cli::mesos::options::Options;
use cli::mesos::output::{self, Format, say};
use cli::mesos::table::Table;
use logging::version::RELEASE;
use serde::Serialize;

use super::build::Build;
use super::fleet::{self, Machine, Role};
use super::next_step::{self, Step};
use super::survey;

#[derive(Serialize)]
struct Row<'a> {
    name: &'a str,
    daemon: &'static str,
    state: &'a str,
    address: Option<String>,
    agent_id: Option<&'a str>,
    build: &'static str,
    description: String,
    /// Of other builds than this one.
    version: Option<&'a str>,
    release: Option<&'a str>,
    /// Why the build is not known exactly.
    error: Option<String>,
}

impl<'a> Row<'a> {
    fn of(machine: &'a Machine) -> Self {
        let (daemon, state) = match &machine.role {
            Role::Master {
                is_leader: true, ..
            } => ("master", "leader"),
            Role::Master { .. } if machine.build == Build::Unknown => ("master", "unknown"),
            Role::Master {
                has_joined: Some(false),
                ..
            } => ("master", "recovering"),
            Role::Master { .. } => ("master", "follower"),
            Role::Agent(agent) => ("agent", agent.state.as_str()),
        };
        let (release, error) = match (&machine.build, &machine.flags) {
            (Build::Ours { release, .. }, _) => (release.as_deref(), None),
            (_, Err(failure)) => (None, Some(failure.to_string())),
            (Build::Unknown, Ok(_)) => {
                (None, Some("It does not serve /version or /help".to_owned()))
            }
            _ => (None, None),
        };
        Self {
            name: &machine.name,
            daemon,
            state,
            address: machine.address(),
            agent_id: machine.agent().map(|agent| agent.id.as_str()),
            build: machine.build.id(),
            description: machine.build.to_string(),
            version: machine.build.other_version(),
            release,
            error,
        }
    }
}

pub async fn run(options: &Options) -> Result<u8, Failure> {
    let mut machines = fleet::examine(&fleet::connect(options).await?).await?;
    fleet::add_releases(&mut machines).await;
    add_votes(&mut machines).await;
    let step = next_step::of(&machines);
    let rows: Vec<_> = machines.iter().map(Row::of).collect();
    if options.output == Format::Json {
        return output::json(&serde_json::json!({ "machines": rows, "next_step": step }))
            .map(|()| 0);
    }
    let mut table = Table::new(
        &["Machine", "Daemon", "State", "Build"],
        &["Address", "ID", "Error"],
    );
    let mut totals = BTreeMap::new();
    for row in &rows {
        let [address, id, error] = [row.address.as_deref(), row.agent_id, row.error.as_deref()]
            .map(Option::unwrap_or_default);
        table.row(&[
            &row.name,
            &row.daemon,
            &row.state,
            &row.description,
            &address,
            &id,
            &error,
        ]);
        *totals
            .entry((row.daemon == "agent", &row.description))
            .or_insert(0) += 1;
    }
    table.print(options.output)?;
    say("")?;
    for ((is_agent, build), count) in totals {
        say(&format!(
            "{}: {build}",
            output::counted(count, if is_agent { "agent" } else { "master" })
        ))?;
    }
    print_steps(&machines, &step).map(|()| 0)
}

fn print_steps(machines: &[Machine], step: &Step<'_>) -> Result<(), Failure> {
    // The migration is done, but an upgrade between our releases may not be.
    if step.id == "done" && !machines.iter().all(runs_this_release) {
        return Ok(());
    }

    output::heading(&format!("Next: {}.", step.text))?;
    match next_step::of_rollback(machines, step) {
        Some(back) => say(&format!("To roll back instead: {}.", back.text)),
        None => Ok(()),
    }
}

fn runs_this_release(machine: &Machine) -> bool {
    matches!(&machine.build, Build::Ours { release: Some(release), .. } if release == RELEASE)
}

/// A follower that cannot hear a quorum has not joined, whatever its metrics say.
async fn add_votes(machines: &mut [Machine]) {
    let (mut servers, mut joined) = (Vec::new(), Vec::new());
    for machine in machines {
        if let (
            Some(server),
            Role::Master {
                is_leader: false,
                has_joined: Some(has_joined),
            },
        ) = (&machine.server, &mut machine.role)
        {
            servers.push(server.clone());
            joined.push(has_joined);
        }
    }
    let ask = |server: client::Server| async move { server.quorum().await };
    let answers = survey::ask_all("Probing replicas", servers, ask).await;
    for (has_joined, answer) in joined.into_iter().zip(answers) {
        *has_joined &= !matches!(answer, Ok(Some(quorum)) if quorum.voting < quorum.size);
    }
}
