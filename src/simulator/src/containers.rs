//! Containers and the task processes in them: what really runs, whatever the daemons believe.

use agent_core::Event;
use agent_core::effect::Launch;
use agent_core::event::Termination;
use agent_core::ids::{ContainerId, ExecutorId, FrameworkId};
use agent_core::recovered::RecoverableContainer;
use proto::mesos::{CommandInfo, executor_info};

use crate::Tracing;
use crate::custom_executor::CustomExecutor;
use crate::executors::HttpExecutor;
use crate::harm::launch_of;
use crate::test_worlds::Words;
use crate::world::{MILLISECOND, Node, World};

pub const SIGKILL: i32 = 9;
pub const SIGTERM: i32 = 15;

pub enum Program {
    /// The container exists, but its executor has not started.
    Starting,
    Http(Box<HttpExecutor>),
    Custom(Box<CustomExecutor>),
}

pub struct TaskProcess {
    pub task: String,
    /// How the executor names the process: by its task ID or, in a pod, by its nested container.
    pub handle: String,
    /// It ignores SIGTERM.
    stubborn: bool,
    launch: usize,
}

pub struct Container {
    pub agent: usize,
    pub id: ContainerId,
    pub framework: FrameworkId,
    pub executor: ExecutorId,
    pub checkpoint: bool,
    /// The agent made this executor for a command task.
    pub generated: bool,
    pub program: Program,
    pub tasks: Vec<TaskProcess>,
}

impl World {
    pub fn containers_on(&self, agent: usize) -> Vec<usize> {
        self.containers
            .iter()
            .filter(|(_, container)| container.agent == agent)
            .map(|(number, _)| *number)
            .collect()
    }

    pub fn launch_container(&mut self, agent: usize, launch: &Launch) {
        let (number, id) = (self.launched_containers, launch.container.clone());
        self.launched_containers += 1;
        let (checkpoint, generated) = (
            launch.forked_pid_path.is_some(),
            launch.config.task_info.is_some(),
        );
        let pod = launch
            .config
            .executor_info
            .as_ref()
            .is_some_and(|info| info.r#type() == executor_info::Type::Default);
        let (framework, executor) = (launch.framework.clone(), launch.executor.clone());
        let container = Container {
            agent,
            id: id.clone(),
            framework,
            executor,
            checkpoint,
            generated,
            program: Program::Starting,
            tasks: Vec::new(),
        };
        self.containers.insert(number, container);
        self.agents[agent].watched.insert(id.clone());
        self.agents[agent].disk.record_fork(&id);
        let node = Node::Agent(agent);
        self.after(
            node,
            self.chance(node, number, 10 * self.disk_latency),
            move |world| {
                if !world.containers.contains_key(&number) {
                    return;
                }
                world.set_up(Node::Executor(number), true);
                if generated || pod {
                    world.start_http_executor(number, pod);
                } else {
                    world.start_custom_executor(number);
                }
                world.agent_event(
                    agent,
                    Event::ContainerLaunched {
                        container: id,
                        result: Ok(()),
                    },
                );
            },
        );
    }

    pub fn destroy_container(&mut self, agent: usize, id: ContainerId) {
        let node = Node::Agent(agent);
        self.after(
            node,
            self.chance(node, 0, 10 * self.disk_latency),
            move |world| match world
                .containers
                .iter()
                .find(|(_, container)| container.id == id)
            {
                Some((number, _)) => world.end_container(*number, SIGKILL),
                None => world.answer_agent(
                    agent,
                    2 * MILLISECOND + world.cleanup,
                    Event::ContainerExited {
                        container: id,
                        termination: None,
                    },
                ),
            },
        );
    }

    /// The executor has exited or was killed, and its tasks go with it.
    pub fn end_container(&mut self, number: usize, status: i32) {
        let Some(container) = self.containers.remove(&number) else {
            return;
        };
        let (node, agent) = (Node::Executor(number), container.agent);
        self.set_up(node, false);
        self.note(Tracing::Summary, Node::Agent(agent), || {
            let tasks: Vec<_> = container
                .tasks
                .iter()
                .map(|process| &process.task)
                .collect();
            format!(
                "executor {} ({node}) exits with {status}, ending {tasks:?}",
                container.executor
            )
        });
        for process in &container.tasks {
            self.check_kill(process.launch);
        }
        if self.agents[agent].watched.remove(&container.id) {
            let mut delay = 2 * MILLISECOND;
            if self.cleanup > 0 && !self.ending {
                delay += self.chance(node, 0, self.cleanup);
                self.calm_at = self.calm_at.max(self.now + delay);
            }
            let termination = Some(Box::new(Termination {
                status: Some(status),
                ..Termination::default()
            }));
            self.answer_agent(
                agent,
                delay,
                Event::ContainerExited {
                    container: container.id,
                    termination,
                },
            );
        }
    }

    /// Takes over the listed containers, destroys the others, and reports those that are gone.
    pub fn recover_containers(&mut self, agent: usize, listed: Vec<RecoverableContainer>) {
        for number in self.containers_on(agent) {
            let id = self.containers[&number].id.clone();
            if listed
                .iter()
                .any(|known| known.container == id && known.forked_pid.is_some())
            {
                self.agents[agent].watched.insert(id);
            } else {
                self.end_container(number, SIGKILL);
            }
        }
        self.answer_agent(
            agent,
            MILLISECOND,
            Event::ContainersRecovered { result: Ok(()) },
        );
        for RecoverableContainer { container, .. } in listed {
            if !self.agents[agent].watched.contains(&container) {
                self.answer_agent(
                    agent,
                    MILLISECOND,
                    Event::ContainerExited {
                        container,
                        termination: Some(Box::default()),
                    },
                );
            }
        }
    }

    /// The agent's process has ended.
    pub fn orphan_containers(&mut self, agent: usize, power_cut: bool) {
        self.agents[agent].watched.clear();
        for number in self.containers_on(agent) {
            let node = Node::Executor(number);
            match self.containers[&number].program {
                Program::Http(_) if !power_cut => self.after(node, MILLISECOND, move |world| {
                    world.http_executor_loses_agent(number)
                }),
                Program::Custom(_) if !power_cut => self.after(node, MILLISECOND, move |world| {
                    world.custom_executor_loses_agent(number)
                }),
                _ => self.end_container(number, SIGKILL),
            }
        }
    }

    /// The task's command is the step that launched it, so it says how the process behaves.
    pub fn start_task(&mut self, number: usize, handle: String, command: &CommandInfo) {
        let Some(container) = self.containers.get_mut(&number) else {
            return;
        };
        let (words, agent) = (Words::new(command.value()), container.agent);
        let (task, launch) = (words.at(0).to_owned(), launch_of(command.value()));
        container.tasks.push(TaskProcess {
            task: task.clone(),
            handle: handle.clone(),
            stubborn: words.has("stubborn"),
            launch,
        });
        self.record_start(launch);
        self.note(Tracing::Summary, Node::Agent(agent), || {
            format!("task {task} starts in x{number}")
        });
        if let Some(runs) = words.number("runs") {
            self.calm_at = self.calm_at.max(self.now + runs * MILLISECOND);
            self.after(Node::Executor(number), runs * MILLISECOND, move |world| {
                world.end_task(number, &handle, 0)
            });
        }
    }

    pub fn signal_task(&mut self, number: usize, handle: &str, signal: i32) {
        let mut processes = self
            .containers
            .get(&number)
            .into_iter()
            .flat_map(|container| &container.tasks);
        let Some(&TaskProcess {
            stubborn, launch, ..
        }) = processes.find(|process| process.handle == handle)
        else {
            return;
        };
        self.check_kill(launch);
        if signal == SIGKILL || !stubborn {
            let (node, handle) = (Node::Executor(number), handle.to_owned());
            self.after(node, self.chance(node, 0, 50 * MILLISECOND), move |world| {
                world.end_task(number, &handle, signal)
            });
        }
    }

    /// `status` is a wait status.
    pub fn end_task(&mut self, number: usize, handle: &str, status: i32) {
        let Some(container) = self.containers.get_mut(&number) else {
            return;
        };
        let Some(place) = container
            .tasks
            .iter()
            .position(|process| process.handle == handle)
        else {
            return;
        };
        let (process, agent) = (container.tasks.remove(place), container.agent);
        let custom = matches!(container.program, Program::Custom(_));
        self.note(Tracing::Summary, Node::Agent(agent), || {
            format!("task {} exits with {status}", process.task)
        });
        if custom {
            self.custom_task_ended(number, handle, status);
        } else {
            self.http_task_ended(number, handle, status);
        }
    }
}
