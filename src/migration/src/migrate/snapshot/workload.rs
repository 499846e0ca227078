//! What the running tasks would need for another launch: permissions, containerizers and image providers.

use std::collections::BTreeSet;

use authorizer::{Action, Authorizer, Subject};
use client::model::{Flags, Framework, Task};
use client::{Failure, Server};
use proto::mesos::AcLs;
use serde::{Deserialize, Serialize};

use crate::migrate::plan::text_format;

#[derive(Default, Deserialize)]
pub struct Workload {
    frameworks: Vec<Framework<Task>>,
}

/// Something that a framework does now, and that the ACLs deny.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Refusal {
    pub framework_id: String,
    /// The name of a list in `--acls`.
    pub action: String,
    /// A user or a role.
    pub object: String,
}

fn live_tasks(framework: &Framework<Task>) -> impl Iterator<Item = &Task> {
    framework
        .tasks
        .iter()
        .filter(|task| !task.state.has_ended())
}

impl Workload {
    pub async fn read(leader: &Server) -> Result<Self, Failure> {
        leader.get("/master/frameworks").await
    }

    pub fn refusals(&self, acls: &Authorizer) -> BTreeSet<Refusal> {
        let mut refusals = BTreeSet::new();
        for framework in &self.frameworks {
            let principal = Some(framework.principal.as_str()).filter(|name| !name.is_empty());
            let mut check = |action: Action, list: &str, object: &str| {
                if !acls.approves(Subject::new(principal), action, Some(object)) {
                    refusals.insert(Refusal {
                        framework_id: framework.id.clone(),
                        action: list.to_owned(),
                        object: object.to_owned(),
                    });
                }
            };
            let users: BTreeSet<&String> = live_tasks(framework)
                .map(|task| task.user.as_ref().unwrap_or(&framework.user))
                .collect();
            for user in &users {
                check(Action::RunTask, "run_tasks", user);
            }
            // The leader has already accepted the roles of a connected framework.
            if !framework.connected && !users.is_empty() {
                for role in framework.roles.iter().chain(&framework.role) {
                    check(Action::RegisterFramework, "register_frameworks", role);
                }
            }
        }
        refusals
    }

    /// The entries of agent flags that any task uses, each with the flag's name. A task may move to any agent.
    pub fn runtimes(&self) -> BTreeSet<(&'static str, String)> {
        let mut runtimes = BTreeSet::new();
        for task in self.frameworks.iter().flat_map(live_tasks) {
            let container = task.container.value();
            // A custom executor may have a container that its tasks do not show.
            let default = task.executor_id.is_empty().then_some("mesos");
            if let Some(name) = container["type"].as_str().or(default) {
                runtimes.insert(("containerizers", name.to_lowercase()));
            }
            if let Some(name) = container["mesos"]["image"]["type"].as_str() {
                runtimes.insert(("image_providers", name.to_lowercase()));
            }
        }
        runtimes
    }
}

/// The ACLs of a master with these flags. Fails if its decisions cannot be predicted.
pub fn acls(flags: &Flags) -> Result<Authorizer, Failure> {
    if flags.get("authorizers").is_some_and(|name| name != "local") {
        return Err(Failure::new(
            "The leader does not use the local authorizer".to_owned(),
        ));
    }
    let Some(printed) = flags.get("acls") else {
        return Ok(Authorizer::default());
    };
    text_format::to_json(printed)
        .and_then(|json| proto::json::from_str::<AcLs>(json.to_string().as_bytes()).ok())
        .and_then(|lists| Authorizer::new(&lists).ok())
        .ok_or_else(|| Failure::new("The leader prints --acls in an unknown format".to_owned()))
}
