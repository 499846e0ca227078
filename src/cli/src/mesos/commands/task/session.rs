//! `task exec` and `task attach`: standard streams of a container on another machine.
//!
//! One connection brings the output, another one takes the input (upstream: `TaskIO` in src/python/cli_new/lib/cli/mesos.py).

use std::io::{Read as _, Write as _};
use std::time::Duration;

use http_api::recordio::{Decoder, encode};
use http_api::{ContentType, serialize};
use libprocess::http::client::Answer;
use libprocess::http::{HeaderMap, HeaderValue};
use prost::Message as _;
use proto::mesos::v1::agent::call::{self, AttachContainerInput, attach_container_input};
use proto::mesos::v1::agent::process_io::{self, control, data};
use proto::mesos::v1::agent::{Call, ProcessIo, Response};
use proto::mesos::v1::{CommandInfo, ContainerId, ContainerInfo, DurationInfo, TtyInfo, container_info, tty_info};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use crate::mesos::client::{Read, Server};
use crate::mesos::cluster::Cluster;
use crate::mesos::cluster::names::Prefix;
use crate::mesos::output::print;
use crate::mesos::output::terminal::{self, Keys, Raw};
use crate::mesos::{Failure, Kind, model};

/// How often the agent hears from us when nothing is typed.
const HEARTBEAT: Duration = Duration::from_secs(30);
/// The largest record that an agent sends.
const LARGEST_RECORD: usize = 64 << 20;
/// What an agent says of a container whose streams are files.
const NOT_ATTACHABLE: &str = "I/O switchboard server was disabled for this container";
/// What an agent of Apache Mesos says to a session in a Docker container.
const NOT_NESTED: &str = "Nested containers are not supported";
const NO_DOCKER_EXEC: &str = "This agent cannot run commands in Docker containers. \
    That needs an agent of this release, started with --agent_subsystems=container_exec";

/// `mesos task attach`; gives the exit status.
pub async fn attach(cluster: &Cluster, task: &str, framework: Option<&str>, interactive: bool) -> Result<u8, Failure> {
    let (agent, container_id, _) = find(cluster, task, framework, &["MESOS"]).await?;
    if !terminal::present() {
        return Err(Failure::new("Must be running in a tty to attach to a task"));
    }
    let call = Call {
        r#type: Some(call::Type::AttachContainerOutput as i32),
        attach_container_output: Some(call::AttachContainerOutput { container_id: container_id.clone() }),
        ..Call::default()
    };
    let session = Session { agent, container_id, interactive, tty: true };
    let left = session.run(call).await?;
    // A command executor ends with its container, and so nobody can say how.
    if left || session.container_id.parent.is_none() { Ok(0) } else { session.status().await }
}

/// `mesos task exec`; gives the exit status of the command.
pub async fn exec(cluster: &Cluster, words: &[String], framework: Option<&str>, interactive: bool, tty: bool) -> Result<u8, Failure> {
    let [task, command @ ..] = words else { return Err(Failure::new("Expecting a task id and a command")) };
    let command = command.strip_prefix(&["--".to_owned()]).unwrap_or(command);
    let Some(program) = command.first() else { return Err(Failure::new("Expecting a command")) };
    if tty && !terminal::present() {
        return Err(Failure::new("Must be running in a tty to pass the '--tty' flag"));
    }
    let (agent, parent, task) = find(cluster, task, framework, &["MESOS", "DOCKER"]).await?;
    let container_id = ContainerId { value: uuid::Uuid::new_v4().to_string(), parent: Some(Box::new(parent)) };
    let container = tty.then(|| ContainerInfo {
        r#type: container_info::Type::Mesos as i32,
        tty_info: Some(TtyInfo { window_size: terminal::size().map(|(rows, columns)| tty_info::WindowSize { rows, columns }) }),
        ..ContainerInfo::default()
    });
    let command = CommandInfo {
        shell: Some(false),
        value: Some(program.clone()),
        arguments: command.to_vec(),
        ..CommandInfo::default()
    };
    let session = Session { agent, container_id, interactive, tty };
    let launch = |user| Call {
        r#type: Some(call::Type::LaunchNestedContainerSession as i32),
        launch_nested_container_session: Some(call::LaunchNestedContainerSession {
            container_id: session.container_id.clone(),
            command: Some(CommandInfo { user, ..command.clone() }),
            container: container.clone(),
        }),
        ..Call::default()
    };
    // A session without a user inherits its container's, but the ACLs allow that only to principals that may be any user.
    let left = match session.run(launch(None)).await {
        Err(denied) if denied.kind == Kind::Denied => {
            // If only the output was denied, the command has started and must not run again.
            if !session.status().await.is_err_and(|failure| failure.kind == Kind::NotFound) {
                return Err(denied);
            }
            let user = user_of(cluster, &task).await.ok_or(denied)?;
            session.run(launch(Some(user))).await?
        }
        result => result?,
    };
    if left { Ok(0) } else { session.status().await }
}

/// `None` for a Docker container, whose user the agent looks up and authorizes itself.
async fn user_of(cluster: &Cluster, task: &model::Task) -> Option<String> {
    if task.container_type().as_deref() == Some("DOCKER") {
        return None;
    }
    if task.user.is_some() {
        return task.user.clone();
    }
    let frameworks = cluster.master.brief_frameworks(Some(&task.framework_id)).await.ok()?;
    frameworks.into_iter().find(|framework| framework.id == task.framework_id).map(|framework| framework.user)
}

/// The agent and the container of a running task, which must be of one of these `types`.
async fn find(cluster: &Cluster, task: &str, framework: Option<&str>, types: &[&str]) -> Result<(Server, ContainerId, model::Task), Failure> {
    let absent = || Failure::new(format!("Unable to find running task '{task}' from leading master '{}'", cluster.master.address()));
    let task = match cluster.find_task(task, framework, Prefix::Confirm).await {
        Ok(task) if task.state != model::TaskState::Running => return Err(absent().and(&format!("Its state is {}", task.state))),
        Err(failure) if matches!(failure.kind, Kind::NotFound | Kind::NotConfirmed) => {
            let advice = super::choose_replica(cluster, task, framework).await;
            return Err(advice.unwrap_or_else(|| absent().and(&failure.to_string())));
        }
        found => found?,
    };
    if task.container_type().as_deref().is_some_and(|kind| !types.contains(&kind)) {
        return Err(Failure::new("This command is only supported for tasks launched by the Universal Container Runtime (UCR)"));
    }
    let unknown = || Failure::new("No container found for the specified task. It might still be spinning up. Please try again");
    let container = task.container_id().ok_or_else(unknown)?.into();
    Ok((cluster.agent_of(&task.slave_id).await?, container, task))
}

struct Session {
    agent: Server,
    container_id: ContainerId,
    interactive: bool,
    tty: bool,
}

impl Session {
    /// Streams until the container's output ends; true if the user left before.
    async fn run(&self, call: Call) -> Result<bool, Failure> {
        let mut headers = self.agent.headers()?;
        headers.insert("Accept", HeaderValue::from_static(ContentType::RecordIo.as_str()));
        headers.insert("Message-Accept", HeaderValue::from_static(ContentType::Protobuf.as_str()));
        headers.insert("Content-Type", HeaderValue::from_static(ContentType::Protobuf.as_str()));
        let answer = self.agent.post_once(&self.agent.api(), headers, serialize(ContentType::Protobuf, &call)).await?;
        let mut answer = self.agent.accepted(call.r#type().as_str_name(), answer).await.map_err(|failure| match failure {
            _ if failure.is_refusal(NOT_ATTACHABLE) => Failure::new("Unable to attach to a task launched without a TTY"),
            _ if failure.is_refusal(NOT_NESTED) => Failure::new(NO_DOCKER_EXEC),
            _ => failure,
        })?;
        let _raw = if self.interactive && self.tty { Some(Raw::enter()?) } else { None };
        let input = async {
            if self.interactive { self.input().await } else { std::future::pending().await }
        };
        tokio::select! {
            ended = output(&mut answer) => ended.map(|()| false),
            left = input => left.map(|()| {
                logging::errln!("\r");
                true
            }),
        }
    }

    /// Sends what is typed; ends when the user leaves.
    async fn input(&self) -> Result<(), Failure> {
        let (records, body) = mpsc::channel(16);
        let mut headers: HeaderMap = self.agent.headers()?;
        headers.insert("Content-Type", HeaderValue::from_static(ContentType::RecordIo.as_str()));
        headers.insert("Message-Content-Type", HeaderValue::from_static(ContentType::Protobuf.as_str()));
        headers.insert("Accept", HeaderValue::from_static(ContentType::Json.as_str()));
        let connection = self.agent.connect().await?;
        let sending = async {
            // What became of the container is told by its output; one that has ended already takes no input.
            let _ = connection.post_stream(&self.agent.api(), headers, body).await;
            std::future::pending().await
        };
        tokio::select! {
            left = self.typed(records) => left,
            never = sending => never,
        }
    }

    async fn typed(&self, records: mpsc::Sender<bytes::Bytes>) -> Result<(), Failure> {
        let send = async |attach: AttachContainerInput| {
            let attach_container_input = Some(attach);
            let call = Call { r#type: Some(call::Type::AttachContainerInput as i32), attach_container_input, ..Call::default() };
            // Nobody reads it when the container has ended.
            let _ = records.send(encode(&call.encode_to_vec())).await;
        };
        let named = attach_container_input::Type::ContainerId as i32;
        send(AttachContainerInput { r#type: Some(named), container_id: Some(self.container_id.clone()), process_io: None }).await;
        let mut resized = signal(SignalKind::window_change())?;
        if self.tty {
            // The remote program draws itself anew when the size changes, which it does for sure like this.
            send(window((0, 0))).await;
            send(window(terminal::size().unwrap_or((24, 80)))).await;
        }
        let mut keyboard = keyboard();
        let mut keys = Keys::default();
        let mut heartbeat = tokio::time::interval(HEARTBEAT);
        let mut open = true;
        loop {
            tokio::select! {
                typed = keyboard.recv(), if open => {
                    // No bytes are the end of the input.
                    let typed = typed.unwrap_or_default();
                    open = !typed.is_empty();
                    let typed = if self.tty && open { keys.pressed(&typed) } else { Some(typed) };
                    let Some(typed) = typed else { return Ok(()) };
                    if !open || !typed.is_empty() {
                        send(stdin(typed)).await;
                    }
                }
                _ = resized.recv(), if self.tty => {
                    if let Some(size) = terminal::size() {
                        send(window(size)).await;
                    }
                }
                _ = heartbeat.tick() => send(alive()).await,
            }
        }
    }

    /// How the container ended, as a shell tells it.
    async fn status(&self) -> Result<u8, Failure> {
        let wait = Read::WaitContainer(&self.container_id);
        // A command may run on long after it has closed its output.
        let mut agent = self.agent.clone();
        agent.access.timeout = Some(crate::mesos::output::time::LONGEST);
        let status = agent.call::<Response>(wait).await?.wait_container.and_then(|waited| waited.exit_status);
        let status = status.ok_or_else(|| Failure::new("The agent does not know how the command ended"))?;
        // What waitpid() gives: a signal in the low seven bits, or else the status above them.
        let (signal, status) = (status & 0x7f, status >> 8 & 0xff);
        Ok(u8::try_from(if signal == 0 { status } else { 128 + signal }).unwrap_or(u8::MAX))
    }
}

/// Writes what the container writes, until that ends.
async fn output(answer: &mut Answer) -> Result<(), Failure> {
    let mut decoder = Decoder::new(LARGEST_RECORD);
    while let Some(piece) = answer.body.read().await {
        let piece = piece.map_err(|error| Failure::new(error.to_string()))?;
        for record in decoder.decode(&piece).map_err(|error| Failure::new(error.to_string()))? {
            let record = ProcessIo::decode(record).map_err(|error| Failure::new(error.to_string()))?;
            let Some(written) = record.data else { continue };
            if written.r#type == Some(data::Type::Stderr as i32) {
                std::io::stderr().write_all(written.data())?;
            } else {
                print(written.data())?;
            }
        }
    }
    Ok(())
}

/// What comes in, read by a thread of its own; at last nothing.
fn keyboard() -> mpsc::Receiver<Vec<u8>> {
    let (sender, receiver) = mpsc::channel(1);
    std::thread::spawn(move || {
        let mut buffer = [0; 4096];
        while let Ok(read @ 1..) = std::io::stdin().read(&mut buffer) {
            if sender.blocking_send(buffer[..read].to_vec()).is_err() {
                break;
            }
        }
    });
    receiver
}

fn record(process_io: ProcessIo) -> AttachContainerInput {
    let kind = attach_container_input::Type::ProcessIo as i32;
    AttachContainerInput { r#type: Some(kind), container_id: None, process_io: Some(process_io) }
}

fn stdin(bytes: Vec<u8>) -> AttachContainerInput {
    let data = process_io::Data { r#type: Some(data::Type::Stdin as i32), data: Some(bytes.into()) };
    record(ProcessIo { r#type: Some(process_io::Type::Data as i32), data: Some(data), control: None })
}

fn control(control: process_io::Control) -> AttachContainerInput {
    record(ProcessIo { r#type: Some(process_io::Type::Control as i32), data: None, control: Some(control) })
}

fn window((rows, columns): (u32, u32)) -> AttachContainerInput {
    let tty_info = TtyInfo { window_size: Some(tty_info::WindowSize { rows, columns }) };
    control(process_io::Control { r#type: Some(control::Type::TtyInfo as i32), tty_info: Some(tty_info), heartbeat: None })
}

fn alive() -> AttachContainerInput {
    let interval = Some(DurationInfo { nanoseconds: HEARTBEAT.as_nanos() as i64 });
    let heartbeat = Some(control::Heartbeat { interval });
    control(process_io::Control { r#type: Some(control::Type::Heartbeat as i32), tty_info: None, heartbeat })
}
