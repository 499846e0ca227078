//! One effect, carried out without waiting.

use std::path::PathBuf;

use agent_core::effect::{self, Effect, Launch, TaskVolumes};
use agent_core::event::Remains;
use agent_core::ids::{ContainerId, Pid, RequestId, TaskId, Ticket};
use agent_core::message::OutgoingMessage;
use agent_core::recovered::RecoverableContainer;
use agent_core::state::AgentState;
use agent_core::Event;
use authorizer::Action;
use daemon::Ended;
use daemon::authorization::readers;
use daemon::authorizer_plugin::Identity;
use containerizer::{Containerizer, Kind, LaunchRequest, Notice, Recoverable, User, detect};
use libprocess::http::Response;
use libprocess::{LinkMode, Upid};
use proto::mesos::{ContainerInfo, container_info};
use tokio::sync::mpsc::UnboundedSender;

use super::{PROCESS_ID, Shell, gateway};
use crate::recovery;

/// A disk or a Docker daemon that hangs delays the end of a task no longer.
const STRAY_DATA_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);

impl Shell {
    pub(super) fn carry_out(&mut self, effect: Effect) {
        match effect {
            Effect::Send { to, message } => self.send(&to, &message),
            Effect::Link { to, reconnect } => {
                let mode = if reconnect { LinkMode::Reconnect } else { LinkMode::Reuse };
                match upid_of(&to) {
                    Some(upid) if upid.id == "master" && !reconnect => self.node.link_to_leader(PROCESS_ID, &upid),
                    Some(upid) => self.node.link(PROCESS_ID, &upid, mode),
                    None => {}
                }
            }
            Effect::CloseAccepted { from } => {
                if let Some(upid) = upid_of(&from) {
                    self.node.close_accepted(upid.address);
                }
            }
            Effect::Respond { request, response } => self.respond(request, response),
            Effect::OpenStream { request, stream_id } => {
                if let Some((accept, answer)) = self.requests.remove(&request) {
                    let _ = answer.send(self.streams.open(request, stream_id, accept, &self.answered));
                }
            }
            Effect::StreamEvent { stream, event } => {
                if !self.streams.send(stream, &event) {
                    self.answer(Event::StreamClosed { stream });
                }
            }
            Effect::StreamClose { stream } => self.streams.close(stream),
            Effect::Store { ticket, writes } => self.storage.store(ticket, writes),
            Effect::LookUpUser { ticket, name, with_groups } => {
                let lookup = self.containerizer.look_up_user(name, with_groups);
                let answered = self.answered.clone();
                tokio::spawn(async move {
                    let result = lookup.await.unwrap_or_else(|error| Err(error.to_string()));
                    let result = result.map(|User { name, uid, gid, groups }| effect::User { name, uid, gid, groups });
                    let _ = answered.send(Event::UserLookedUp { ticket, result });
                });
            }
            Effect::RecoverContainers { containers, awaits_orphans } => self.recover_containers(containers, awaits_orphans),
            Effect::RecoverHistory { slave, frameworks } => {
                let (history, sandboxes) = (self.history.clone(), self.old_sandboxes.clone());
                self.elsewhere(move || Event::HistoryRecovered(history.read(&slave, frameworks, &sandboxes)));
            }
            Effect::Launch(launch) => {
                self.hidden_data.note_launch(launch.container.as_str());
                self.containerizer.launch(launch_request(*launch, self.executor_key.as_deref()));
            }
            Effect::Destroy { container } => self.containerizer.destroy(container.as_str()),
            Effect::RetireContainer { container } => self.containerizer.retire(container.as_str()),
            Effect::UpdateResources { ticket, container, resources, limits, ended_volumes } => {
                self.containerizer.set_ended_volumes(container.as_str(), ended_volumes);
                let update = self.containerizer.update(container.as_str(), resources, limits);
                self.containerizer.notify_when_updated(ticket.0, update);
            }
            Effect::CheckVolumes { ticket, container, tasks } => {
                let (containerizer, answered) = (self.containerizer.clone(), self.answered.clone());
                tokio::spawn(async move {
                    let refused = refused_tasks(&containerizer, &container, tasks).await;
                    let _ = answered.send(Event::VolumesChecked { ticket, container, refused });
                });
            }
            Effect::QueryContainerStatus { ticket, container, task_failed, failed_by_sigkill, ends_with_volumes } => {
                if task_failed {
                    self.containerizer.task_failed(container.as_str());
                }
                if let Some(limitation) = self.containerizer.exceeded(container.as_str(), failed_by_sigkill) {
                    self.answer(Event::LimitExceeded { ticket, limitation: Box::new(limitation) });
                }
                if self.containerizer.status_is_pending(container.as_str()) {
                    self.answer(Event::ContainerStatusIncomplete { ticket });
                }
                let status = self.containerizer.status(container.as_str()).map(Box::new);
                let answer = Event::ContainerStatus { ticket, status };
                if ends_with_volumes {
                    self.answer_after_stray_data(ticket, container, answer);
                } else {
                    self.answer(answer);
                }
            }
            Effect::Hook(call) => self.hooks.start(call, self.answered.clone()),
            Effect::AttachFile { path, virtual_path, user } => self.attach(path, virtual_path, user),
            Effect::FetchPermissions { framework, principal } => self.fetch_permissions(framework, principal),
            Effect::DetachFile { virtual_path } => {
                let files = self.files.clone();
                self.storage.then(move || files.detach(&virtual_path));
            }
            Effect::InspectPath { path } => {
                // Thousands come at once after a restart: not a thread for each.
                let answered = self.answered.clone();
                let of_stray = self.strays.unused_since(path.as_ref());
                self.storage.then(move || {
                    let modified = of_stray.or_else(|| recovery::modified(path.as_ref()));
                    let _ = answered.send(Event::PathInspected { path, modified });
                });
            }
            Effect::RemovePath { path } => self.remove_path(path),
            Effect::QueryDiskUsage => {
                let work_dir = PathBuf::from(&self.work_dir);
                self.elsewhere(move || Event::DiskUsage { used: detect::disk_usage(&work_dir) });
            }
            Effect::Authenticate { master, attempt, timeout } => self.authenticate(&master, attempt, timeout),
            Effect::Detect => {
                self.containerizer.agent_recovered();
                self.detection.restart(self.answered.clone());
            }
            Effect::Log(record) => record::Sink::put(&mut logging::Log, record),
            Effect::Exit { code, text } => self.ended = Some(Ended { code: u8::try_from(code).unwrap_or(1), text }),
        }
    }

    fn authenticate(&self, master: &Pid, attempt: u64, timeout: stout::Duration) {
        let (Some(credential), Some(master)) = (self.credential.clone(), upid_of(master)) else { return };
        let (node, answered) = (self.node.clone(), self.answered.clone());
        tokio::spawn(async move {
            let agent = node.upid(PROCESS_ID);
            let credential = credential.borrow().clone();
            let attempted = security::authenticate(&node, &master, &agent, &credential);
            let result = match tokio::time::timeout(timeout.to_std(), attempted).await {
                Ok(result) => result.map_err(|error| error.to_string()),
                Err(_) => Err("Authentication timed out".to_owned()),
            };
            // The loop may have ended.
            let _ = answered.send(Event::Authenticated { attempt, result });
        });
    }

    fn answer(&self, event: Event) {
        // This loop reads the other end.
        let _ = self.answered.send(event);
    }

    fn answer_after_stray_data(&self, ticket: Ticket, container: ContainerId, answer: Event) {
        let (containerizer, answered) = (self.containerizer.clone(), self.answered.clone());
        tokio::spawn(async move {
            let notes = tokio::time::timeout(STRAY_DATA_TIMEOUT, containerizer.stray_data(container.as_str())).await;
            // The loop may have ended.
            if let Some(notes) = notes.ok().filter(|notes| !notes.is_empty()) {
                let _ = answered.send(Event::StrayData { ticket, notes });
            }
            let _ = answered.send(answer);
        });
    }

    /// Runs what blocks on another thread; its result is the answer.
    fn elsewhere(&self, work: impl FnOnce() -> Event + Send + 'static) {
        let answered = self.answered.clone();
        tokio::task::spawn_blocking(move || answered.send(work()));
    }

    fn fetch_permissions(&self, framework: agent_core::ids::FrameworkId, principal: Option<String>) {
        let (plugin, answered) = (self.authorizer.plugin().cloned(), self.answered.clone());
        tokio::spawn(async move {
            let permissions = match plugin {
                Some(plugin) => plugin.permissions(&Identity::named(principal.clone())).await.map(|answer| answer.permissions),
                None => None,
            };
            answered.send(Event::PermissionsFetched { framework, principal, permissions }).is_ok()
        });
    }

    /// The directory may be among the writes that are still under way.
    fn attach(&self, path: String, virtual_path: String, user: Option<String>) {
        let files = self.files.clone();
        let readers = readers(&self.authorizer, Action::AccessSandbox, user);
        self.storage.then(move || {
            if let Err(error) = files.attach(&path, &virtual_path, readers) {
                tracing::error!("Failed to attach '{path}' to virtual path '{virtual_path}': {error}");
            }
        });
    }

    fn send(&self, to: &Pid, message: &OutgoingMessage) {
        match upid_of(to) {
            Some(upid) if self.needs_open_gateway(message) => gateway::send_if_open(&self.node, upid, message),
            Some(upid) => self.node.send_tagged(PROCESS_ID, &upid, message.name(), message.tag(), message.encode_to_vec().into()),
            None => tracing::warn!("Cannot send '{}' to '{to}'", message.name()),
        }
    }

    /// After a restart, the request cannot wait: an executor that does not answer in time is destroyed.
    fn needs_open_gateway(&self, message: &OutgoingMessage) -> bool {
        matches!(message, OutgoingMessage::ReconnectExecutor(_))
            && self.agent.snapshot().state != AgentState::Recovering
    }

    fn respond(&mut self, request: RequestId, response: effect::Response) {
        let Some((_, answer)) = self.requests.remove(&request) else { return };
        let response = match response {
            effect::Response::Ok => Response::ok(),
            effect::Response::Accepted => Response::accepted(),
            effect::Response::BadRequest(text) => Response::bad_request(text),
            effect::Response::Forbidden(text) => Response::text(libprocess::http::StatusCode::FORBIDDEN, text),
            effect::Response::InternalServerError(text) => Response::internal_server_error(text),
            effect::Response::NotImplemented => Response::not_implemented(),
            effect::Response::ServiceUnavailable(text) => Response::service_unavailable(text),
        };
        // The client may have gone.
        let _ = answer.send(response);
    }

    fn recover_containers(&mut self, containers: Vec<RecoverableContainer>, awaits_orphans: bool) {
        let containers = containers.into_iter().map(|container| Recoverable {
            container: container.container.as_str().to_owned(),
            forked_pid: container.forked_pid.and_then(|pid| i32::try_from(pid).ok()),
            kind: kind(&container),
            info: container.executor_info.container.unwrap_or_default(),
            directory: PathBuf::from(container.directory),
        });
        let containers: Vec<Recoverable> = containers.collect();
        let containerizer = self.containerizer.clone();
        let answered = self.answered.clone();
        let notices = self.notices.take();
        tokio::spawn(async move {
            let result = containerizer.recover(containers).await;
            if awaits_orphans && result.is_ok() {
                containerizer.await_orphans().await;
            }
            let _ = answered.send(Event::ContainersRecovered { result });
            if let Some(mut notices) = notices {
                while let Some(notice) = notices.recv().await {
                    forward(notice, &answered);
                }
            }
        });
    }

    fn remove_path(&self, path: String) {
        self.old_sandboxes.remove(&path);
        let (work_dir, containerizer) = (PathBuf::from(&self.work_dir), self.containerizer.clone());
        let hidden_data = self.hidden_data.clone();
        let strays = self.strays.clone();
        let owner = self.owner.clone();
        self.elsewhere(move || {
            // The directory of a former ID can have the same name as the live one on the disk that is mounted now.
            if let Err(replaced) = owner.check() {
                return Event::PathRemoved { path, result: Err(replaced.to_string()) };
            }

            if let Err(spared) = strays.check_removal(path.as_ref()) {
                return Event::PathRemoved { path, result: Err(spared.to_string()) };
            }

            let result = match PathBuf::from(&path).strip_prefix(&work_dir) {
                Ok(relative) if !path.split('/').any(|part| part == "..") => hidden_data
                    .check_removal(relative)
                    .map_err(|kept| kept.to_string())
                    .and_then(|()| containerizer::remove_sandbox(path.as_ref()).map_err(|error| stout::strerror(&error))),
                Ok(_) | Err(_) => Err("not under the work directory".to_owned()),
            };
            if result.is_ok() {
                strays.removed(path.as_ref());
                containerizer.sandbox_collected(PathBuf::from(&path));
            }
            Event::PathRemoved { path, result }
        });
    }
}

fn kind(container: &RecoverableContainer) -> Kind {
    let info = container.executor_info.container.as_ref();
    match info.map(ContainerInfo::r#type) {
        Some(container_info::Type::Docker) if container.generated_for_command_task => Kind::DockerTask,
        Some(container_info::Type::Docker) => Kind::DockerExecutor,
        Some(container_info::Type::Mesos) | None => Kind::Mesos,
    }
}

async fn refused_tasks(
    containerizer: &Containerizer,
    container: &ContainerId,
    tasks: Vec<TaskVolumes>,
) -> Vec<(TaskId, String)> {
    let split = |TaskVolumes { task, volumes, executor_volumes, in_group, declared, user, adds_gpus }| {
        (task, containerizer::TaskRequest { volumes, executor_volumes, in_group, declared, user, adds_gpus })
    };
    let (ids, requests): (Vec<_>, Vec<_>) = tasks.into_iter().map(split).unzip();

    let results = containerizer.admit_tasks(container.as_str(), requests).await;
    let each = ids.into_iter().zip(results);
    each.filter_map(|(task, result)| Some((task, result.err()?.to_string()))).collect()
}

fn forward(notice: Notice, answered: &UnboundedSender<Event>) {
    let _ = answered.send(match notice {
        Notice::Queued { container, queued } => Event::ContainerQueued { container: ContainerId::new(container), queued },
        Notice::Downloads { container, phase } => Event::ContainerDownloads {
            container: ContainerId::new(container),
            download: crate::launch_phase::download_in(phase),
        },
        Notice::VolumeBusy { container, volume, writer } => {
            Event::VolumeBusy { container: ContainerId::new(container), volume, writer }
        }
        Notice::Launched { container, result } => {
            Event::ContainerLaunched { container: ContainerId::new(container), result }
        }
        Notice::Exited { container, termination } => {
            Event::ContainerExited { container: ContainerId::new(container), termination }
        }
        Notice::Updated { ticket, result } => Event::ResourcesUpdated { ticket: Ticket(ticket), result },
        Notice::Lingers { container, volumes, gpus, ports, isolator, awaits_docker } => {
            let remains = Box::new(Remains { resources: volumes, gpus, ports, isolator, awaits_docker });
            Event::ContainerLingers { container: ContainerId::new(container), remains }
        }
        Notice::CleanedUp { container, keeps_ports } => Event::ContainerCleanedUp { container: ContainerId::new(container), keeps_ports },
        Notice::SandboxLeft { directory } => Event::SandboxLeft { path: directory.to_string_lossy().into_owned() },
        Notice::SandboxTaken { directory } => Event::SandboxTaken { path: directory.to_string_lossy().into_owned() },
    });
}

/// With a key, the executor is given a token that says which one it is.
fn launch_request(mut launch: Launch, key: Option<&[u8]>) -> LaunchRequest {
    if let Some(key) = key {
        let claims = [("fid", launch.framework.as_str()), ("eid", launch.executor.as_str()), ("cid", launch.container.as_str())];
        let claims = claims.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        launch.environment.insert("MESOS_EXECUTOR_AUTHENTICATION_TOKEN".to_owned(), security::jwt::sign(&claims, key));
    }
    LaunchRequest {
        container: launch.container.as_str().to_owned(),
        config: launch.config.into(),
        user: launch.user.map(|effect::User { name, uid, gid, groups }| User { name, uid, gid, groups }),
        environment: launch.environment,
        forked_pid_path: launch.forked_pid_path.map(PathBuf::from),
        task_volumes: launch.task_volumes,
    }
}

fn upid_of(pid: &Pid) -> Option<Upid> {
    pid.as_str().parse::<Upid>().ok().filter(|upid| !upid.is_empty())
}
