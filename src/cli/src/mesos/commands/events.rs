//! `mesos events`: the past as the times in the master's state tell it, then the operator API's event stream.

mod agents;

use std::collections::HashMap;
use std::time::Duration;

use http_api::recordio::Decoder;
use proto::mesos::v1::master::Event;
use proto::mesos::v1::master::response::GetState;
use proto::mesos::v1::{AgentId, AgentInfo, FrameworkId, FrameworkInfo, TaskId, TimeInfo};
use serde::Serialize;

use super::task::history::Step;
use crate::mesos::client::{LARGEST_RESPONSE, Read};
use crate::mesos::cluster::Cluster;
use crate::mesos::cluster::names;
use crate::mesos::model::{name_and_id, name_or};
use crate::mesos::output::time;
use crate::mesos::output::{Format, print};
use crate::mesos::settings::options::Options;
use crate::mesos::{Failure, Kind};

/// Three of the master's heartbeats.
pub const LONGEST_SILENCE: Duration = Duration::from_secs(45);
const DEFAULT_TAIL: usize = 50;

#[derive(clap::Args)]
pub struct Query {
    /// Keep printing events, also after a change of leader
    #[arg(short, long)]
    follow: bool,
    /// Number of past events [default: 50, or all with --since]
    #[arg(short = 'n', long, value_name = "COUNT")]
    tail: Option<usize>,
    /// Only past events newer than this
    #[arg(long, value_name = "DURATION", value_parser = time::duration)]
    since: Option<Duration>,
    /// Only events of tasks with this ID prefix
    #[arg(long)]
    task: Option<String>,
    /// Only events of this framework and its tasks
    #[arg(long)]
    framework: Option<String>,
    /// Only events of this agent and its tasks
    #[arg(long)]
    agent: Option<String>,
}

#[derive(Default, Serialize)]
struct Entry {
    kind: &'static str,
    #[serde(flatten)]
    step: Step,
    task_id: String,
    framework_id: String,
    framework_name: String,
    agent_id: String,
    hostname: String,
}

/// Makes entries, and remembers the names that later events leave out.
#[derive(Default)]
struct Reader {
    frameworks: HashMap<String, String>,
    hostnames: HashMap<String, String>,
}

impl Reader {
    fn agent(&mut self, info: &AgentInfo, step: Step) -> Entry {
        let agent_id = info.id.clone().unwrap_or_default().value;
        self.hostnames
            .insert(agent_id.clone(), info.hostname.clone());
        Entry {
            kind: "agent",
            step,
            agent_id,
            hostname: info.hostname.clone(),
            ..Entry::default()
        }
    }

    fn framework(&mut self, info: &FrameworkInfo, step: Step) -> Entry {
        let framework_id = info.id.clone().unwrap_or_default().value;
        self.frameworks
            .insert(framework_id.clone(), info.name.clone());
        Entry {
            kind: "framework",
            step,
            framework_id,
            framework_name: info.name.clone(),
            ..Entry::default()
        }
    }

    fn task(&self, task: &TaskId, framework: &FrameworkId, agent: &AgentId, step: Step) -> Entry {
        Entry {
            kind: "task",
            step,
            task_id: task.value.clone(),
            framework_id: framework.value.clone(),
            framework_name: self
                .frameworks
                .get(&framework.value)
                .cloned()
                .unwrap_or_default(),
            agent_id: agent.value.clone(),
            hostname: self
                .hostnames
                .get(&agent.value)
                .cloned()
                .unwrap_or_default(),
        }
    }

    /// The oldest first.
    fn past(&mut self, state: GetState) -> Vec<Entry> {
        let step = |(time, what): (Option<TimeInfo>, &str)| {
            Step::new(time.map_or(0.0, |time| time.nanoseconds as f64 / 1e9), what)
        };
        let mut entries = Vec::new();
        for agent in state.get_agents.unwrap_or_default().agents {
            let times = [
                (agent.registered_time, "registered"),
                (agent.reregistered_time, "reregistered"),
                (agent.estimated_drain_start_time, "draining"),
            ];
            entries.extend(times.map(|time| self.agent(&agent.agent_info, step(time))));
        }
        let frameworks = state.get_frameworks.unwrap_or_default();
        for one in frameworks
            .frameworks
            .iter()
            .chain(&frameworks.completed_frameworks)
        {
            let again = one
                .reregistered_time
                .filter(|time| Some(*time) != one.registered_time);
            let times = [
                (one.registered_time, "registered"),
                (again, "reregistered"),
                (one.unregistered_time, "removed"),
            ];
            entries.extend(times.map(|time| self.framework(&one.framework_info, step(time))));
        }
        let tasks = state.get_tasks.unwrap_or_default();
        for task in tasks
            .tasks
            .iter()
            .chain(&tasks.unreachable_tasks)
            .chain(&tasks.completed_tasks)
        {
            entries.extend(task.statuses.iter().map(|status| {
                self.task(
                    &task.task_id,
                    &task.framework_id,
                    &task.agent_id,
                    status.into(),
                )
            }));
        }
        entries.retain(|entry| entry.step.timestamp > 0.0);
        entries.sort_by(|a, b| a.step.timestamp.total_cmp(&b.step.timestamp));
        entries
    }

    /// None for a heartbeat.
    fn live(&mut self, event: Event) -> Option<Entry> {
        let now = |what| Step::new(time::now(), what);
        Some(if let Some(added) = event.task_added {
            let task = added.task;
            self.task(
                &task.task_id,
                &task.framework_id,
                &task.agent_id,
                now(task.state().as_str_name()),
            )
        } else if let Some(updated) = event.task_updated {
            let status = &updated.status;
            self.task(
                &status.task_id,
                &updated.framework_id,
                &status.agent_id.clone().unwrap_or_default(),
                status.into(),
            )
        } else if let Some(added) = event.agent_added {
            self.agent(&added.agent.agent_info, now("registered"))
        } else if let Some(removed) = event.agent_removed {
            let agent_id = removed.agent_id.value;
            let hostname = self.hostnames.remove(&agent_id).unwrap_or_default();
            Entry {
                kind: "agent",
                step: now("removed"),
                agent_id,
                hostname,
                ..Entry::default()
            }
        } else if let Some(added) = event.framework_added {
            self.framework(&added.framework.framework_info, now("registered"))
        } else if let Some(updated) = event.framework_updated {
            let what = if updated.framework.connected {
                "updated"
            } else {
                "disconnected"
            };
            self.framework(&updated.framework.framework_info, now(what))
        } else {
            let entry = self.framework(&event.framework_removed?.framework_info, now("removed"));
            self.frameworks.remove(&entry.framework_id);
            entry
        })
    }
}

impl Entry {
    fn print(&self, format: Format) -> Result<(), Failure> {
        let label = |name: &str, id: &str| {
            if format == Format::Wide {
                name_and_id(name, id)
            } else {
                name_or(name, id).to_owned()
            }
        };
        if format == Format::Json {
            let line = serde_json::to_string(self).map_err(std::io::Error::from)?;
            return print((line + "\n").as_bytes());
        }
        let (framework, agent) = (
            label(&self.framework_name, &self.framework_id),
            label(&self.hostname, &self.agent_id),
        );
        self.step.print(&match self.kind {
            "task" => format!("task {} of {framework} on {agent}", self.task_id),
            kind => format!("{kind} {framework}{agent}"),
        })
    }
}

impl Query {
    pub async fn run(mut self, options: &Options) -> Result<(), Failure> {
        let mut cluster = Cluster::find(options).await?;
        if let Some(typed) = &self.framework {
            self.framework = Some(names::find(&cluster.frameworks().await?, typed)?.id.clone());
        }
        if let Some(typed) = &self.agent {
            self.agent = Some(cluster.find_agent(typed).await?.id);
        }
        if let Some(prefix) = &self.task {
            let tasks = cluster.tasks_like(prefix).await?;
            if !tasks.iter().any(|task| task.id.starts_with(prefix)) {
                crate::mesos::output::note(&format!(
                    "Warning: no task's ID begins with '{prefix}'"
                ));
            }
        }
        if !self.follow {
            let state = cluster
                .ask(Read::GetState)
                .await?
                .get_state
                .unwrap_or_default();
            let past = agents::merge(Reader::default().past(state), agents::read(&cluster).await?);
            return self.print_past(past, None, cluster.format);
        }
        let (mut heard, mut printed) = (None, 0.0);
        loop {
            let Err(failure) = async {
                let mut listed = agents::read(&cluster).await?;
                let after = listed.as_deref().map(agents::latest);
                if let Some(listed) = &mut listed {
                    listed.retain(|entry| entry.step.timestamp > printed);
                }
                tokio::select! {
                    ended = self.stream(&cluster, listed, &mut heard) => ended,
                    ended = agents::follow(&self, &cluster, after, &mut printed) => ended,
                }
            }
            .await;
            if heard.is_none() {
                return Err(failure);
            }
            cluster.recover(failure).await?;
        }
    }

    fn wants(&self, entry: &Entry) -> bool {
        self.task
            .as_ref()
            .is_none_or(|text| entry.task_id.starts_with(text))
            && self
                .framework
                .as_ref()
                .is_none_or(|id| entry.framework_id == *id)
            && self.agent.as_ref().is_none_or(|id| entry.agent_id == *id)
    }

    /// What was asked for, or after a lost stream all that is later than its last event.
    fn print_past(
        &self,
        mut entries: Vec<Entry>,
        heard: Option<f64>,
        format: Format,
    ) -> Result<(), Failure> {
        let after = heard.or(self.since.map(|age| time::now() - age.as_secs_f64()));
        entries.retain(|entry| {
            self.wants(entry) && after.is_none_or(|after| entry.step.timestamp > after)
        });
        let most = self
            .tail
            .filter(|_| heard.is_none())
            .unwrap_or(if after.is_some() {
                usize::MAX
            } else {
                DEFAULT_TAIL
            });
        entries[entries.len().saturating_sub(most)..]
            .iter()
            .try_for_each(|entry| entry.print(format))
    }

    /// Prints one subscription until it breaks. `heard` is when the last event came.
    async fn stream(
        &self,
        cluster: &Cluster,
        mut listed: Option<Vec<Entry>>,
        heard: &mut Option<f64>,
    ) -> Result<std::convert::Infallible, Failure> {
        let master = &cluster.master;
        let mut response = master.subscribe().await?;
        let (mut decoder, mut reader) = (Decoder::new(LARGEST_RESPONSE), Reader::default());
        while let Some(piece) = master
            .piece(
                &mut response,
                LONGEST_SILENCE.max(master.response_timeout()),
            )
            .await?
        {
            for record in decoder
                .decode(&piece)
                .map_err(|error| master.malformed(error))?
            {
                let mut event: Event = master.message(&record)?;
                let before = heard.replace(time::now());
                if let Some(subscribed) = event.subscribed.take() {
                    let past = reader.past(subscribed.get_state.unwrap_or_default());
                    self.print_past(agents::merge(past, listed.take()), before, cluster.format)?;
                } else if let Some(entry) = reader.live(event).filter(|entry| self.wants(entry)) {
                    entry.print(cluster.format)?;
                }
            }
        }
        Err(Kind::Unreachable.because(format!("{master} ended the event stream")))
    }
}
