//! Hosts the agent's core.

use std::collections::BTreeMap;

use agent_core::config::Authentication;
use agent_core::effect::{Response, StreamEvent};
use agent_core::event::DetectedMaster;
use agent_core::ids::{ContainerId, Pid};
use agent_core::message::{IncomingMessage, OutgoingMessage};
use agent_core::state::AgentState;
use agent_core::{Agent, Config, Effect, Event, Time};
use prost::Message as _;
use proto::mesos::{ContainerStatus, MasterInfo, SlaveInfo};

use crate::Tracing;
use crate::checks::causes::Subject;
use crate::checks::disk_waits::SentUpdates;
use crate::network::{Link, Message, address, node_of};
use crate::nodes::containerizer::{Containerizer, Machine};
use crate::nodes::disk::{Disk, WORK_DIR};
use crate::test_worlds::build;
use crate::world::{EPOCH, Node, SECOND, World};

/// `--gc_delay` in a cluster with the option `gc`.
const GC_DELAY: stout::Duration = stout::Duration::from_secs(6);

/// The defaults of the agent's flags.
const AUTHENTICATION: Authentication = Authentication {
    timeout_min: stout::Duration::from_secs(5),
    timeout_max: stout::Duration::from_mins(1),
    backoff_factor: stout::Duration::from_secs(1),
};

#[derive(Default)]
pub struct AgentHost {
    pub core: Option<Agent>,
    pub disk: Disk,
    /// Every ID that a master has made for this agent, and when.
    pub admissions: BTreeMap<String, u64>,
    pub containerizer: Containerizer,
    pub machine: Machine,
    pub sent_updates: SentUpdates,
    pub lookup_outages: super::users::Outages,
    /// The runs that it has ended for lack of tasks.
    pub idle_executors: std::collections::BTreeSet<agent_core::ids::ContainerId>,
    /// The agent was told that it is gone for good, so the operator empties its work directory.
    retired: bool,
}

pub fn agent_pid(agent: usize) -> String {
    format!("slave(1)@{}", address(Node::Agent(agent)))
}

/// An update about a nested container names it already.
fn container_status(container: &ContainerId) -> Option<Box<ContainerStatus>> {
    let status = ContainerStatus {
        container_id: Some(container.to_proto()),
        ..ContainerStatus::default()
    };
    (!container.as_str().contains('.')).then(|| Box::new(status))
}

impl World {
    pub fn agent_now(&self) -> Time {
        Time(EPOCH + self.now)
    }

    fn agent_config(&mut self, agent: usize) -> Config {
        let node = Node::Agent(agent);
        let resources = build::resources("cpus:8;mem:4096;disk:4096");
        let info = SlaveInfo {
            hostname: node.to_string(),
            port: Some(5051),
            resources,
            checkpoint: Some(true),
            ..SlaveInfo::default()
        };
        let mut seed = [0; 32];
        seed[..8].copy_from_slice(&self.identity(node).to_le_bytes());
        let config = Config::new(Pid::new(agent_pid(agent)), info, WORK_DIR, seed);
        Config {
            capabilities: agent_core::config::default_capabilities(),
            default_executor: Ok("mesos-default-executor".to_owned()),
            http_command_executor: true,
            hooks: self.cluster.has("agent-hooks"),
            authentication: self.cluster.has("auth").then_some(AUTHENTICATION),
            time_to_settle: agent_core::config::TIME_TO_SETTLE,
            gc_delay: if self.cluster.has("gc") {
                GC_DELAY
            } else {
                config.gc_delay
            },
            ..config
        }
    }

    pub fn start_agent(&mut self, agent: usize) {
        let mut core = Agent::new(self.agent_config(agent));
        core.set_detail(self.detail());
        let host = &mut self.agents[agent];
        if std::mem::take(&mut host.retired) {
            host.disk.erase();
        }
        host.core = Some(core);
        let recovered = host.disk.recover();
        self.agent_event(agent, Event::Recovered(Box::new(recovered)));
    }

    /// Whether the agent runs and has finished its recovery.
    pub fn serves_calls(&self, agent: usize) -> bool {
        let core = self.agents[agent].core.as_ref();
        core.is_some_and(|core| core.snapshot().state != AgentState::Recovering)
    }

    pub fn agent_detects(&mut self, agent: usize, leader: Option<MasterInfo>) {
        let leader = leader.map(|info| {
            Box::new(DetectedMaster {
                pid: Pid::new(info.pid()),
                info,
            })
        });
        self.agent_event(agent, Event::MasterDetected(leader));
    }

    pub fn agent_receives(&mut self, agent: usize, message: &Message) {
        let Some(Ok(decoded)) = IncomingMessage::decode(&message.name, &message.body) else {
            return self.violate(
                "messages decode",
                format!("{} from {}", message.name, message.from),
            );
        };
        let (from, core) = (Pid::new(&message.from), self.agents[agent].core.as_ref());
        // The guard `message_senders`.
        if core.is_some_and(|core| core.impersonated(&from, &decoded).is_some()) {
            return;
        }
        self.record_arrival(&message.from, &decoded);
        self.watch_held_volumes(agent, &decoded);
        self.watch_disk_waits(agent, &from, &decoded);
        let is_gone = matches!(&decoded, IncomingMessage::Shutdown(shutdown) if shutdown.message().contains("gone"));
        self.agent_event(
            agent,
            Event::Message {
                from,
                message: decoded.with_tag(message.tag),
            },
        );
        // It ignores a shutdown that may be meant for its predecessor.
        let host = &mut self.agents[agent];
        host.retired |= is_gone
            && host
                .core
                .as_ref()
                .is_none_or(|core| core.snapshot().state == AgentState::Terminating);
    }

    /// Delivers the answer to an effect as a later event.
    pub fn answer_agent(&mut self, agent: usize, delay: u64, event: Event) {
        self.after(Node::Agent(agent), delay, move |world| {
            world.agent_event(agent, event)
        });
    }

    pub fn agent_event(&mut self, agent: usize, event: Event) {
        let (node, now) = (Node::Agent(agent), self.agent_now());
        let Some(core) = &mut self.agents[agent].core else {
            return;
        };
        let effects = core.handle(now, event);
        let due = core.next_timeout().map(|at| at.0.saturating_sub(EPOCH));
        if let Err(detail) = agent_core::invariants::check(core) {
            self.violate(
                "the agent's state is consistent",
                format!("{node}: {detail}"),
            );
        }
        self.record_idle_executors(agent);
        self.set_timer(node, due, move |world| {
            world.agent_event(agent, Event::Timeout)
        });
        for effect in effects {
            let invisible = matches!(
                effect,
                Effect::Log(_) | Effect::AttachFile { .. } | Effect::DetachFile { .. }
            );
            if !self.process(node).up || (!invisible && self.crashes_now(node)) {
                return;
            }
            self.agent_effect(agent, effect);
        }
    }

    /// As in 1.11.0, an agent exits if a retried registration earns it a second ID. That is only
    /// harmless if its tasks had been given up anyway: it was unreachable, or they do not survive
    /// a disconnection.
    fn exits_at_second_id(&self, agent: usize, text: &str) -> bool {
        let own_ids = &self.agents[agent].admissions;
        let was_unreachable = self.has_cause(
            0,
            self.now,
            |cause| matches!(&cause.subject, Subject::Unreachable(id) if own_ids.contains_key(id)),
        );
        let mut containers = self.containers.values();
        let has_lasting_tasks = containers.any(|one| one.agent == agent && one.checkpoint);

        text.starts_with("Registered but got wrong id") && (was_unreachable || !has_lasting_tasks)
    }

    fn agent_effect(&mut self, agent: usize, effect: Effect) {
        let node = Node::Agent(agent);
        match effect {
            Effect::Send { to, message } => {
                if let OutgoingMessage::UpdateOperationStatus(update) = &message
                    && update.status.uuid.is_some()
                    && !self.agents[agent]
                        .disk
                        .has_operation(update.operation_uuid.as_ref())
                {
                    self.violate(
                        "nothing is acknowledged before it is durable",
                        format!("{node} reports an operation as finished"),
                    );
                }
                if let OutgoingMessage::StatusUpdate(message) = &message {
                    self.record_sent_update(agent, &message.update);
                    self.check_outcome(agent, &message.update.status);
                }
                let (name, body) = (message.name().to_owned(), message.encode_to_vec().into());
                self.send(
                    node,
                    Message {
                        from: agent_pid(agent),
                        to: to.to_string(),
                        name,
                        body,
                        tag: message.tag(),
                    },
                );
            }
            Effect::Link { to, .. } => {
                self.link(node, node_of(to.as_str()), Link::Process(to.to_string()))
            }
            Effect::Respond {
                response: Response::Accepted,
                ..
            } => {}
            Effect::Respond { request, .. } => self.refuse_call(request),
            Effect::OpenStream { request, .. } => self.open_stream(request),
            Effect::StreamEvent {
                stream,
                event: StreamEvent::Executor(event),
            } => self.write_stream(stream, event.encode_to_vec().into()),
            Effect::StreamClose { stream } => self.close_stream(stream),
            Effect::Store { ticket, writes } => self.store(agent, ticket, writes),
            Effect::LookUpUser { ticket, name, .. } => self.look_up_user(agent, ticket, &name),
            Effect::InspectPath { path } => self.inspect_path(agent, path),
            Effect::RemovePath { path } => self.remove_path(agent, path),
            Effect::QueryDiskUsage => {
                let used = if self.now < self.agents[agent].disk.full_until {
                    1.0
                } else {
                    0.0
                };
                self.answer_agent(agent, 0, Event::DiskUsage { used: Some(used) });
            }
            Effect::RecoverContainers { containers, .. } => {
                self.recover_containers(agent, containers)
            }
            Effect::Launch(launch) => self.launch_container(agent, &launch),
            Effect::Destroy { container } => self.destroy_container(agent, &container),
            Effect::UpdateResources {
                ticket,
                container,
                resources,
                ..
            } => self.update_container(agent, &container, ticket, &resources),
            Effect::CheckVolumes {
                ticket, container, ..
            } => {
                // The model's containers get all their volumes.
                let checked = Event::VolumesChecked {
                    ticket,
                    container,
                    refused: Vec::new(),
                };
                self.answer_agent(agent, 0, checked);
            }
            Effect::QueryContainerStatus {
                ticket, container, ..
            } => self.answer_agent(
                agent,
                0,
                Event::ContainerStatus {
                    ticket,
                    status: container_status(&container),
                },
            ),
            Effect::Authenticate {
                master,
                attempt,
                timeout,
            } => self.authenticate(agent_pid(agent), master.to_string(), attempt, timeout),
            Effect::Hook(call) => self.call_agent_hooks(agent, call),
            Effect::Detect => {
                // An agent that has had a leader gives it up.
                if self.zookeeper.known_to(node).is_some() {
                    self.record_loss(node, 0);
                }
                self.watch(node);
            }
            Effect::Log(record) => self.note(Tracing::Everything, node, || record.text),
            Effect::Exit { code, text } if code == 0 || self.exits_at_second_id(agent, &text) => {
                self.flush_disk(agent);
                self.stop(node, 5 * SECOND, false);
            }
            Effect::Exit { text, .. } => {
                self.violate("no daemon gives up", format!("{node}: {text}"))
            }
            _ => {}
        }
    }
}
