//! The commands of the scripts.
//!
//! `name word word key=value ...`; frameworks are `F` with options set by `framework`.

use std::collections::BTreeMap;

use agent_core::config::{ReconfigurationPolicy, Recover};
use agent_core::event::{Signal, Termination};
use agent_core::ids::{Pid, RequestId};
use agent_core::message::IncomingMessage;
use agent_core::{Config, Event};
use proto::mesos::internal as m;
use proto::mesos::{self, TaskState};
use stout::Duration;

use crate::world::{self, World};

pub struct Script {
    world: World,
    frameworks: BTreeMap<String, (mesos::FrameworkInfo, Option<String>)>,
    /// Every update of a v0 executor, including the lost ones.
    sent_updates: Vec<m::StatusUpdate>,
}

impl Default for Script {
    fn default() -> Self {
        Self { world: World::new(world::config()), frameworks: BTreeMap::new(), sent_updates: Vec::new() }
    }
}

/// The words and the options of a command.
struct Line<'a> {
    words: Vec<&'a str>,
    options: BTreeMap<&'a str, &'a str>,
}

impl<'a> Line<'a> {
    fn parse(text: &'a str) -> Self {
        let (options, words) = text.split_whitespace().partition::<Vec<_>, _>(|word| word.contains('='));
        Self { words, options: options.into_iter().filter_map(|option| option.split_once('=')).collect() }
    }

    fn word(&self, at: usize) -> Result<&'a str, String> {
        self.words.get(at).copied().ok_or_else(|| format!("word {at} is missing"))
    }

    fn has(&self, word: &str) -> bool {
        self.words.contains(&word)
    }

    fn option(&self, name: &str) -> Option<&'a str> {
        self.options.get(name).copied()
    }
}

impl Script {
    pub fn take_trace(&mut self) -> String {
        std::mem::take(&mut self.world.trace).join("\n")
    }

    pub fn run(&mut self, text: &str) -> Result<(), String> {
        let line = Line::parse(text);
        match line.word(0)? {
            "agent" => self.agent(&line)?,
            "framework" => self.framework(&line)?,
            "run" => self.run_task(&line)?,
            "run-group" => self.run_group(&line)?,
            "register" | "reregister" | "update" | "call" => self.executor(&line)?,
            "fail-launches" | "fail-sandboxes" | "fail-updates" | "out-of-memory" => self.fail(&line)?,
            "master" => self.master(&line)?,
            _ => self.surroundings(&line)?,
        }
        Ok(())
    }

    /// `agent [recover=cleanup] [policy=additive] [hostname=h] [resources=text] [settle=20ms] [launches=1] [hooks] [resource-provider]`
    fn agent(&mut self, line: &Line<'_>) -> Result<(), String> {
        let mut config: Config = world::config();
        if line.option("recover") == Some("cleanup") {
            config.recover = Recover::Cleanup;
        }
        if line.option("policy") == Some("additive") {
            config.reconfiguration_policy = ReconfigurationPolicy::Additive;
        }
        if let Some(hostname) = line.option("hostname") {
            config.info.hostname = hostname.to_owned();
        }
        if let Some(text) = line.option("resources") {
            config.info.resources = resources::Resources::parse(text, "*").map_err(|error| error.to_string())?;
        }
        if let Some(factor) = line.option("backoff") {
            config.registration_backoff_factor = Duration::parse(factor).map_err(|error| error.to_string())?;
        }
        if let Some(time) = line.option("settle") {
            config.time_to_settle = Duration::parse(time).map_err(|error| error.to_string())?;
        }
        if let Some(most) = line.option("launches") {
            config.max_concurrent_launches = most.parse().map_err(|_| "no number")?;
        }
        config.hooks = line.has("hooks");
        if line.has("credential") {
            config.authentication = Some(agent_core::config::Authentication {
                timeout_min: Duration::from_secs(5),
                timeout_max: Duration::from_mins(1),
                backoff_factor: Duration::from_secs(1),
            });
        }
        if let Some(interval) = line.option("retry") {
            config.executor_reregistration_retry_interval = Duration::parse(interval).ok();
        }
        let old = std::mem::replace(&mut self.world, World::new(config));
        if line.has("same-disk") {
            self.world.disk = old.disk;
            self.world.containers = old.containers;
            self.world.now = old.now;
            self.world.names = old.names;
        }
        Ok(())
    }

    /// `framework F [checkpoint] [aware] [pid=p] [user=u]`
    fn framework(&mut self, line: &Line<'_>) -> Result<(), String> {
        let name = line.word(1)?;
        let mut info = mesos::FrameworkInfo {
            user: line.option("user").unwrap_or("alice").to_owned(),
            name: name.to_owned(),
            id: Some(mesos::FrameworkId { value: name.to_owned() }),
            checkpoint: Some(line.has("checkpoint")),
            ..mesos::FrameworkInfo::default()
        };
        if line.has("aware") {
            info.capabilities.push(mesos::framework_info::Capability {
                r#type: Some(mesos::framework_info::capability::Type::PartitionAware as i32),
            });
        }
        self.frameworks.insert(name.to_owned(), (info, line.option("pid").map(str::to_owned)));
        Ok(())
    }

    fn info(&self, name: &str) -> Result<(mesos::FrameworkInfo, Option<String>), String> {
        self.frameworks.get(name).cloned().ok_or_else(|| format!("no framework {name}"))
    }

    fn task_info(&self, name: &str, line: &Line<'_>) -> Result<mesos::TaskInfo, String> {
        let text = line.option("resources").unwrap_or("cpus:1;mem:64");
        let mut task = mesos::TaskInfo {
            name: name.to_owned(),
            task_id: mesos::TaskId { value: name.to_owned() },
            slave_id: mesos::SlaveId { value: line.option("slave").unwrap_or("S0").to_owned() },
            resources: resources::Resources::parse(text, "*")?,
            ..mesos::TaskInfo::default()
        };
        if let Some(seconds) = line.option("grace").and_then(|g| g.parse::<i64>().ok()) {
            let period = mesos::DurationInfo { nanoseconds: seconds * 1_000_000_000 };
            task.kill_policy = Some(mesos::KillPolicy { grace_period: Some(period) });
        }
        if let Some(count) = line.option("replicas") {
            let label = mesos::Label { key: "mesos.service.replicas".to_owned(), value: Some(count.to_owned()) };
            task.labels = Some(mesos::Labels { labels: vec![label] });
        }
        if let Some(limit) = line.option("mem-limit").and_then(|l| l.parse::<f64>().ok()) {
            task.limits.insert("mem".to_owned(), mesos::value::Scalar { value: limit });
        }
        Ok(task)
    }

    /// `run F task [executor=e [executor-name=n] | command=c] [launch-executor=true|false] [version=stale] [report=N]`
    fn run_task(&mut self, line: &Line<'_>) -> Result<(), String> {
        let (framework, pid) = self.info(line.word(1)?)?;
        let mut task = self.task_info(line.word(2)?, line)?;
        match line.option("executor") {
            Some(id) => {
                let info = task.executor.insert(executor(id, &framework));
                if let Some(name) = line.option("executor-name") {
                    info.name = Some(name.to_owned());
                }
            }
            None => {
                let value = line.option("command").unwrap_or("true").to_owned();
                task.command = Some(mesos::CommandInfo { value: Some(value), ..Default::default() });
            }
        }
        let mut versions = Vec::new();
        if line.option("version") == Some("stale") {
            let uuid = mesos::Uuid { value: vec![9; 16].into() };
            versions.push(m::ResourceVersionUuid { resource_provider_id: None, uuid });
        }
        let message = m::RunTaskMessage {
            framework,
            task,
            resource_version_uuids: versions,
            pid,
            launch_executor: line.option("launch-executor").map(|v| v == "true"),
            ..m::RunTaskMessage::default()
        };
        let tag = self.named_report(line);
        self.world.master_says(IncomingMessage::from(message).with_tag(tag));
        Ok(())
    }

    /// `run-group F executor task task ...`
    fn run_group(&mut self, line: &Line<'_>) -> Result<(), String> {
        let (framework, _) = self.info(line.word(1)?)?;
        let mut info = executor(line.word(2)?, &framework);
        if line.has("default-executor") {
            info.r#type = Some(mesos::executor_info::Type::Default as i32);
            info.command = None;
        }
        let names = line.words.iter().skip(3).filter(|word| **word != "default-executor");
        let tasks: Result<Vec<_>, _> = names.map(|name| self.task_info(name, line)).collect();
        let message = m::RunTaskGroupMessage {
            framework,
            executor: info,
            task_group: mesos::TaskGroupInfo { tasks: tasks? },
            resource_version_uuids: Vec::new(),
            launch_executor: line.option("launch-executor").map(|v| v == "true"),
        };
        self.world.master_says(message);
        Ok(())
    }

    /// What executors say: `register F e pid`, `reregister F e pid task... [replay=all]`, `update F task state uuid pid|lost`,
    /// `call subscribe|update|message|heartbeat F e [task state uuid]`.
    fn executor(&mut self, line: &Line<'_>) -> Result<(), String> {
        let id = |at: usize| line.word(at).map(str::to_owned);
        let framework_id = |at: usize| id(at).map(|value| mesos::FrameworkId { value });
        let executor_id = |at: usize| id(at).map(|value| mesos::ExecutorId { value });
        match line.word(0)? {
            "register" => {
                let message =
                    m::RegisterExecutorMessage { framework_id: framework_id(1)?, executor_id: executor_id(2)? };
                self.message(line.word(3)?, message);
            }
            "reregister" => {
                let tasks: Result<Vec<_>, _> =
                    line.words.iter().skip(4).map(|task| self.task_info(task, line)).collect();
                let message = m::ReregisterExecutorMessage {
                    framework_id: framework_id(1)?,
                    executor_id: executor_id(2)?,
                    tasks: tasks?,
                    updates: if line.option("replay").is_some() { self.sent_updates.clone() } else { Vec::new() },
                };
                self.message(line.word(3)?, message);
            }
            "update" => {
                let status = self.status(line, 2)?;
                let update = m::StatusUpdate {
                    framework_id: framework_id(1)?,
                    slave_id: status.slave_id.clone(),
                    uuid: status.uuid.clone(),
                    status,
                    ..m::StatusUpdate::default()
                };
                self.sent_updates.push(update.clone());
                if line.has("lost") {
                    return Ok(());
                }
                let pid = line.word(5)?;
                self.message(pid, m::StatusUpdateMessage { update, pid: Some(pid.to_owned()) });
            }
            _ => {
                use mesos::executor::call;
                let mut call = mesos::executor::Call {
                    framework_id: framework_id(2)?,
                    executor_id: executor_id(3)?,
                    ..Default::default()
                };
                match line.word(1)? {
                    "subscribe" => {
                        let tasks: Result<Vec<_>, _> =
                            line.words.iter().skip(4).map(|task| self.task_info(task, line)).collect();
                        call.r#type = Some(call::Type::Subscribe as i32);
                        call.subscribe = Some(call::Subscribe {
                            unacknowledged_tasks: tasks?,
                            unacknowledged_updates: Vec::new(),
                        });
                    }
                    "update" => {
                        let mut status = self.status(line, 4)?;
                        status.source = Some(mesos::task_status::Source::Executor as i32);
                        call.r#type = Some(call::Type::Update as i32);
                        call.update = Some(call::Update { status });
                    }
                    "message" => {
                        call.r#type = Some(call::Type::Message as i32);
                        call.message = Some(call::Message { data: "hello".into() });
                    }
                    "heartbeat" => call.r#type = Some(call::Type::Heartbeat as i32),
                    other => return Err(format!("no call {other}")),
                }
                let request = self.world.request();
                self.world.event(Event::ExecutorCall { request, call: Box::new(call), principal: None });
            }
        }
        Ok(())
    }

    /// `task state uuid` from word `at` on.
    fn status(&self, line: &Line<'_>, at: usize) -> Result<mesos::TaskStatus, String> {
        let state = line.word(at + 1)?;
        let state = TaskState::from_str_name(state).ok_or_else(|| format!("no state {state}"))?;
        let uuid = line.word(at + 2)?;
        Ok(mesos::TaskStatus {
            task_id: mesos::TaskId { value: line.word(at)?.to_owned() },
            state: state as i32,
            slave_id: Some(mesos::SlaveId { value: line.option("slave").unwrap_or("S0").to_owned() }),
            uuid: self.world.names.uuid_bytes(uuid).map(Into::into),
            ..mesos::TaskStatus::default()
        })
    }

    fn message(&mut self, from: &str, message: impl Into<IncomingMessage>) {
        self.world.event(Event::Message { from: Pid::new(from), message: message.into() });
    }

    /// `fail-... [text=some_words]`; without a text nothing fails any more.
    fn fail(&mut self, line: &Line<'_>) -> Result<(), String> {
        let text = line.option("text").map(|text| text.replace('_', " "));
        match line.word(0)? {
            "fail-launches" => self.world.fail_launches = text,
            "fail-sandboxes" => self.world.fail_sandboxes = text,
            "out-of-memory" => self.world.out_of_memory = text,
            _ => self.world.fail_updates = text,
        }
        Ok(())
    }
}

fn executor(id: &str, framework: &mesos::FrameworkInfo) -> mesos::ExecutorInfo {
    mesos::ExecutorInfo {
        executor_id: mesos::ExecutorId { value: id.to_owned() },
        framework_id: framework.id.clone(),
        command: Some(mesos::CommandInfo { value: Some("./my-executor".to_owned()), ..Default::default() }),
        resources: resources::Resources::parse("cpus:0.5;mem:32", "*").unwrap_or_default(),
        ..mesos::ExecutorInfo::default()
    }
}

mod surroundings;

fn termination(line: &Line<'_>) -> Termination {
    Termination {
        status: line.option("status").and_then(|s| s.parse().ok()),
        message: line.option("message").map(|text| text.replace('_', " ")),
        ..Termination::default()
    }
}

fn signal() -> Event {
    Event::Signal(Signal::Usr1)
}

fn closed(line: &Line<'_>) -> Result<Event, String> {
    let number = line.word(1)?.trim_start_matches('r').parse().map_err(|_| "no stream".to_owned())?;
    Ok(Event::StreamClosed { stream: RequestId(number) })
}
