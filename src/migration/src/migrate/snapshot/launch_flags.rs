//! The names in an agent's flags that launches rely on. Values may be secret, and are dropped.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cli::mesos::cluster::Cluster;
use client::model::{Agent, Flags};
use client::{Kind, Server};
use serde::de::IgnoredAny;
use tokio::time::{Instant, timeout_at};

use crate::migrate::survey;

/// The names in each flag. A flag that is printed in an unknown format has no entry.
pub type LaunchFlags = BTreeMap<String, BTreeSet<String>>;

const VARIABLES: &str = "executor_environment_variables";
const RUNTIMES: [&str; 2] = ["containerizers", "image_providers"];
/// For all agents together, since a firewall may drop the requests to thousands.
const TIME_LIMIT: Duration = Duration::from_secs(20);

fn names<'a>(items: impl Iterator<Item = &'a str>) -> BTreeSet<String> {
    items
        .map(str::trim)
        .filter(|name| !name.is_empty())
        .map(str::to_owned)
        .collect()
}

fn of(flags: &Flags) -> LaunchFlags {
    let printed = |flag: &str| flags.get(flag).map_or("", String::as_str);
    let mut found = LaunchFlags::new();
    for flag in RUNTIMES {
        found.insert(
            flag.to_owned(),
            names(printed(flag).to_lowercase().split(',')),
        );
    }
    let attributes = printed("attributes")
        .split([';', '\n'])
        .filter_map(|pair| Some(pair.split_once(':')?.0));
    found.insert("attributes".to_owned(), names(attributes));
    let variables = flags.get(VARIABLES).map_or("{}", String::as_str);
    if let Ok(variables) = serde_json::from_str::<BTreeMap<String, IgnoredAny>>(variables) {
        found.insert(VARIABLES.to_owned(), variables.into_keys().collect());
    }
    found
}

/// Drops the containerizers and image providers that no task uses.
pub fn retain_used(flags: &mut LaunchFlags, used: &BTreeSet<(&'static str, String)>) {
    for flag in RUNTIMES {
        if let Some(names) = flags.get_mut(flag) {
            names.retain(|name| used.contains(&(flag, name.clone())));
        }
    }
    flags.retain(|_, names| !names.is_empty());
}

/// By agent ID, without the agents whose flags cannot be read.
pub async fn read(cluster: &Cluster, mut agents: Vec<&Agent>) -> BTreeMap<String, LaunchFlags> {
    agents.retain(|agent| !agent.pid.is_empty() && !agent.state.is_away());
    let servers = agents.iter().map(|agent| cluster.agent(agent)).collect();
    let deadline = Instant::now() + TIME_LIMIT;
    let ask = |server: Server| async move {
        match timeout_at(deadline, server.flags()).await {
            Ok(answer) => answer.map(|flags| of(&flags)),
            Err(_) => Err(Kind::Unreachable.because("No reply in time")),
        }
    };
    let answers = survey::ask_all("Reading flags", servers, ask).await;
    agents
        .iter()
        .zip(answers)
        .filter_map(|(agent, answer)| Some((agent.id.clone(), answer.ok()?)))
        .collect()
}
