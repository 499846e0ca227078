//! Commands of the scripts: the master, the clock, the containers, the disk.

use agent_core::Event;
use agent_core::effect::User;
use agent_core::ids::Pid;
use proto::mesos;
use proto::mesos::internal as m;
use stout::Duration;

use super::{Line, Script, closed, signal, termination};

impl Script {
    /// `master registered|reregistered|kill|ack|shutdown|... `, from the leading master or `from=pid`.
    pub(super) fn master(&mut self, line: &Line<'_>) -> Result<(), String> {
        let word = |at: usize| line.word(at).map(str::to_owned);
        let framework_id = |at: usize| word(at).map(|value| mesos::FrameworkId { value });
        let slave_id = |at: usize| word(at).map(|value| mesos::SlaveId { value });
        let task_id = |at: usize| word(at).map(|value| mesos::TaskId { value });
        let message: agent_core::message::IncomingMessage = match line.word(1)? {
            "registered" => m::SlaveRegisteredMessage { slave_id: slave_id(2)?, connection: None }.into(),
            "reregistered" => {
                let mut reconciliations = Vec::new();
                if let (Ok(framework), Ok(task)) = (line.word(3), line.word(4)) {
                    reconciliations.push(m::ReconcileTasksMessage {
                        framework_id: framework_id(3)?,
                        statuses: vec![mesos::TaskStatus { task_id: task_id(4)?, ..Default::default() }],
                        framework: Some(self.info(framework)?.0),
                    });
                    let _ = task;
                }
                let answer = m::SlaveReregisteredMessage { slave_id: slave_id(2)?, reconciliations, connection: None };
                agent_core::message::IncomingMessage::from(answer).with_tag(self.named_report(line))
            }
            "ping" => m::PingSlaveMessage { connected: line.word(2)? == "connected" }.into(),
            "kill" => {
                m::KillTaskMessage { framework_id: framework_id(2)?, task_id: task_id(3)?, kill_policy: None }.into()
            }
            "ack" => m::StatusUpdateAcknowledgementMessage {
                slave_id: mesos::SlaveId { value: "S0".to_owned() },
                framework_id: framework_id(2)?,
                task_id: task_id(3)?,
                uuid: self.world.names.uuid_bytes(line.word(4)?).ok_or("no such uuid")?.into(),
            }
            .into(),
            "shutdown-framework" => m::ShutdownFrameworkMessage { framework_id: framework_id(2)? }.into(),
            "shutdown-executor" => m::ShutdownExecutorMessage {
                framework_id: Some(framework_id(2)?),
                executor_id: Some(mesos::ExecutorId { value: word(3)? }),
            }
            .into(),
            "destroy-executor" => {
                let target = validation::destroy_executor::Target { framework: word(2)?, executor: word(3)?, task: word(4)? };
                validation::destroy_executor::DestroyExecutor(target).into()
            }
            "gone" => m::ShutdownMessage { message: Some("Agent has been marked gone".into()) }.into(),
            "shutdown" => m::ShutdownMessage { message: None }.into(),
            "update-framework" => m::UpdateFrameworkMessage {
                framework_id: framework_id(2)?,
                pid: line.option("pid").map(str::to_owned),
                framework_info: Some(self.info(line.word(2)?)?.0),
            }
            .into(),
            "message" => m::FrameworkToExecutorMessage {
                slave_id: mesos::SlaveId { value: "S0".to_owned() },
                framework_id: framework_id(2)?,
                executor_id: mesos::ExecutorId { value: word(3)? },
                data: "hello".into(),
            }
            .into(),
            "drain" => {
                let seconds = line.option("grace").and_then(|g| g.parse::<i64>().ok());
                let max_grace_period = seconds.map(|s| mesos::DurationInfo { nanoseconds: s * 1_000_000_000 });
                let mark_gone = Some(line.has("gone"));
                m::DrainSlaveMessage { config: mesos::DrainConfig { max_grace_period, mark_gone } }.into()
            }
            "resources" => m::CheckpointResourcesMessage { resources: reserved(line.word(2)?) }.into(),
            "volume" => m::CheckpointResourcesMessage { resources: volume(line.word(2)?) }.into(),
            other => return Err(format!("the master does not say {other}")),
        };
        match line.option("from") {
            Some(from) => self.message(from, message),
            None => self.world.master_says(message),
        }
        Ok(())
    }

    /// `report=N` names the agent's report with this number, and with `earlier` that of another process.
    pub(super) fn named_report(&self, line: &Line<'_>) -> Option<[u64; 2]> {
        let number = line.option("report")?.parse().ok()?;
        let [process, _] = self.world.sent.iter().rev().find_map(|(_, message)| message.tag())?;
        Some([process ^ u64::from(line.has("earlier")), number])
    }

    pub(super) fn surroundings(&mut self, line: &Line<'_>) -> Result<(), String> {
        let world = &mut self.world;
        match line.word(0)? {
            "start" => world.recover(line.has("rebooted")),
            "restart" => world.restart(),
            "registered-agent" => {
                let config = world.config.clone();
                *world = crate::world::World::registered(config);
            }
            "detect" => {
                let master = line.word(1)?;
                world.detect((master != "none").then_some(master));
            }
            "authenticated" => {
                let result = match line.word(1)? {
                    "yes" => Ok(true),
                    "no" => Ok(false),
                    why => Err(why.to_owned()),
                };
                world.event(Event::Authenticated { attempt: world.authentication_attempt, result });
            }
            "advance" => {
                let span = Duration::parse(line.word(1)?).map_err(|error| error.to_string())?;
                world.advance(span);
            }
            // The agent stands still, and then handles its timeout before anything that has arrived.
            "pause" => {
                world.now = world.now + Duration::parse(line.word(1)?).map_err(|error| error.to_string())?;
                world.event(Event::Timeout);
            }
            "container-queued" => {
                let container = world.container_of(line.word(1)?, line.word(2)?).ok_or("no such container")?;
                world.event(Event::ContainerQueued { container, queued: true });
            }
            "container-pulls" => {
                let container = world.container_of(line.word(1)?, line.word(2)?);
                let container = container.ok_or("no such container")?;
                let download = Some(agent_core::state::Download::Image);
                world.event(Event::ContainerDownloads { container, download });
            }
            "hold-launches" => world.hold_launches = true,
            "omit-trace" => world.trace.clear(),
            "hold-updates" => world.hold_updates = true,
            "exit" => {
                let container = world.container_of(line.word(1)?, line.word(2)?).ok_or("no such container")?;
                world.containers.remove(&container);
                let termination = Some(Box::new(termination(line)));
                world.event(Event::ContainerExited { container, termination });
            }
            "sandbox-left" => world.event(Event::SandboxLeft { path: line.word(1)?.to_owned() }),
            "sandbox-taken" => world.event(Event::SandboxTaken { path: line.word(1)?.to_owned() }),
            "newest-hook-answers" => world.answer_hook(world.hook_answers.len() - 1),
            "oldest-label-hook-fails" => world.fail_label_hook(),
            "isolator-address" => world.isolator_address = Some(line.word(1)?.to_owned()),
            "hooks-answer" => world.answer_hooks(),
            "hold-stores" => {
                world.hold_stores = true;
                world.store_error = line.option("error").map(|text| text.replace('_', " "));
            }
            "finish-store" => {
                let ticket = world.held.remove(0);
                world.event(Event::Stored { ticket, result: Ok(()) });
            }
            "release-stores" => world.release_stores(),
            "hold-lookups" => world.slow_user = Some(line.word(1)?.to_owned()),
            // `answer-lookup oldest|newest [error=text]`
            "answer-lookup" => {
                let ticket = if line.has("newest") { world.held_lookups.pop() } else { Some(world.held_lookups.remove(0)) };
                let name = world.slow_user.clone().unwrap_or_default();
                let user = User { name, uid: 1001, gid: 1001, groups: None };
                let result = line.option("error").map_or(Ok(user), |text| Err(text.replace('_', " ")));
                world.event(Event::UserLookedUp { ticket: ticket.ok_or("no lookup is held")?, result });
            }
            "hold-destroys" => world.hold_destroys = true,
            "hold-removals" => world.hold_removals = true,
            "finish-removal" => world.finish_removal(),
            "release-removals" => world.release_removals(),
            "disk-used" => world.disk_used = line.word(1)?.parse().map_err(|_| "no number")?,
            "reload-acls" => {
                let acls = mesos::AcLs { permissive: Some(line.has("permissive")), ..Default::default() };
                world.event(Event::Acls(authorizer::Authorizer::new(&acls).map_err(|error| error.to_string())?));
            }
            "delegate-authorization" => world.event(Event::Acls(authorizer::Authorizer::delegated())),
            "permissions" => {
                let rule = authorizer::PermissionRule { allow: line.has("allow"), actions: vec!["run_tasks".to_owned()], objects: None };
                let permissions = authorizer::Permissions::new(&[rule]).ok().filter(|_| !line.has("unavailable"));
                world.event(Event::PermissionsFetched { framework: line.word(1)?.into(), principal: None, permissions });
            }
            "usr1" => world.event(signal()),
            "exited" => world.event(Event::Exited { pid: Pid::new(line.word(1)?) }),
            "executor-closed" => world.event(Event::ExecutorClosed { pid: Pid::new(line.word(1)?) }),
            "unreached" => world.event(Event::ExecutorUnreached { pid: Pid::new(line.word(1)?), reason: line.word(2)?.to_owned() }),
            "closed" => {
                let event = closed(line)?;
                world.event(event);
            }
            "executor-message" => {
                let id = |at: usize| line.word(at).map(str::to_owned);
                let message = m::ExecutorToFrameworkMessage {
                    slave_id: mesos::SlaveId { value: "S0".to_owned() },
                    framework_id: mesos::FrameworkId { value: id(1)? },
                    executor_id: mesos::ExecutorId { value: id(2)? },
                    data: "hello".into(),
                };
                let event = Event::Message { from: Pid::new("executor(1)@10.0.0.1:9"), message: message.into() };
                world.event(event);
            }
            "show-log" => world.show_log = true,
            other => return Err(format!("no command {other}")),
        }
        Ok(())
    }
}

/// A persistent volume on a dynamically reserved disk.
fn volume(id: &str) -> Vec<mesos::Resource> {
    let text = format!(
        r#"{{"name":"disk","type":"SCALAR","scalar":{{"value":10}},
            "reservations":[{{"type":"DYNAMIC","role":"db"}}],
            "disk":{{"persistence":{{"id":"{id}"}},"volume":{{"mode":"RW","container_path":"data"}}}}}}"#
    );
    vec![proto::json::from_str(text.as_bytes()).unwrap()]
}

/// One cpu, dynamically reserved.
fn reserved(role: &str) -> Vec<mesos::Resource> {
    let mut resources = resources::Resources::parse("cpus:1", "*").unwrap_or_default();
    for resource in &mut resources {
        resource.reservations.push(mesos::resource::ReservationInfo {
            r#type: Some(mesos::resource::reservation_info::Type::Dynamic as i32),
            role: Some(role.to_owned()),
            ..Default::default()
        });
    }
    resources
}
