//! The decisions of `mesos-execute`: notices in, calls and lines out; no I/O, no clock.
//!
//! Upstream: `CommandScheduler` in `src/cli/execute.cpp`.

use std::time::Instant;

use proto::mesos::resource::{ReservationInfo, reservation_info};
use proto::mesos::v1::offer::{Operation, operation};
use proto::mesos::v1::scheduler::{Call, Event, call, event};
use proto::mesos::v1::{
    AgentId, CheckStatusInfo, ContainerInfo, ExecutorId, ExecutorInfo, FrameworkId, NetworkInfo, Offer, Resource,
    TaskGroupInfo, TaskId, TaskInfo, TaskState, TaskStatus, check_info, container_info, executor_info,
};
use resources::Resources;
use scheduler::v1::Notice;
use stout::Duration;

use super::task::{Plan, Target, to_v0, to_v1};

/// How often SUBSCRIBE is repeated until the master answers.
const SUBSCRIBE_INTERVAL: Duration = Duration::from_secs(1);

/// What to do.
#[derive(Debug, Clone, PartialEq)]
pub enum Output {
    /// A line for the user.
    Print(String),
    /// A call for the master.
    Send(Box<Call>),
    /// It is over, and well.
    Finish,
    /// It is over.
    Fail(String),
}

/// The state of the program.
#[derive(Debug)]
pub struct CommandScheduler {
    plan: Plan,
    kill_after: Option<Duration>,
    resubscribe: Option<Instant>,
    kills: Vec<(Instant, TaskId, AgentId)>,
    launched: bool,
    terminated: usize,
    output: Vec<Output>,
}

impl CommandScheduler {
    /// A program that heard nothing yet.
    pub fn new(plan: Plan, kill_after: Option<Duration>) -> CommandScheduler {
        let (resubscribe, kills, output) = (None, Vec::new(), Vec::new());
        CommandScheduler { plan, kill_after, resubscribe, kills, launched: false, terminated: 0, output }
    }

    /// When [`CommandScheduler::timed_out`] is due.
    pub fn next_timeout(&self) -> Option<Instant> {
        self.kills.iter().map(|(at, ..)| *at).chain(self.resubscribe).min()
    }

    /// Acts on what is due.
    pub fn timed_out(&mut self, now: Instant) -> Vec<Output> {
        if self.resubscribe.is_some_and(|at| at <= now) {
            self.subscribe(now);
        }
        let kills = std::mem::take(&mut self.kills);
        let (due, later) = kills.into_iter().partition(|(at, ..)| *at <= now);
        self.kills = later;
        let due: Vec<_> = due;
        for (_, task_id, agent_id) in due {
            self.print(format!("Asked to kill task '{}' on agent '{}'", task_id.value, agent_id.value));
            let kill = call::Kill { task_id, agent_id: Some(agent_id), kill_policy: None };
            self.send(Call { kill: Some(kill), ..self.call(call::Type::Kill) });
        }
        std::mem::take(&mut self.output)
    }

    /// Acts on a notice.
    pub fn hear(&mut self, now: Instant, notice: Notice) -> Vec<Output> {
        match notice {
            Notice::Connected => self.subscribe(now),
            Notice::Disconnected => self.resubscribe = None,
            Notice::Event(event) => self.receive(now, *event),
        }
        std::mem::take(&mut self.output)
    }

    fn print(&mut self, line: String) {
        self.output.push(Output::Print(line));
    }

    fn send(&mut self, call: Call) {
        self.output.push(Output::Send(Box::new(call)));
    }

    fn call(&self, kind: call::Type) -> Call {
        Call { r#type: Some(kind as i32), framework_id: self.plan.framework.id.clone(), ..Call::default() }
    }

    fn subscribe(&mut self, now: Instant) {
        let subscribe =
            call::Subscribe { framework_info: self.plan.framework.clone(), ..call::Subscribe::default() };
        self.send(Call { subscribe: Some(subscribe), ..self.call(call::Type::Subscribe) });
        self.resubscribe = Some(now + SUBSCRIBE_INTERVAL.to_std());
    }

    fn receive(&mut self, now: Instant, event: Event) {
        match event.r#type() {
            event::Type::Subscribed => {
                let Some(subscribed) = event.subscribed else { return };
                self.resubscribe = None;
                self.print(format!("Subscribed with ID {}", subscribed.framework_id.value));
                self.plan.framework.id = Some(subscribed.framework_id);
            }
            event::Type::Offers => {
                for offer in event.offers.map(|offers| offers.offers).unwrap_or_default() {
                    self.offered(&offer);
                }
            }
            event::Type::Update => {
                if let Some(update) = event.update {
                    self.updated(now, update.status);
                }
            }
            event::Type::Error => {
                let message = event.error.map(|error| error.message).unwrap_or_default();
                self.output.push(Output::Fail(format!("Received an ERROR event: {message}")));
            }
            event::Type::Unknown => tracing::warn!("Received an UNKNOWN event and ignored"),
            event::Type::Heartbeat
            | event::Type::InverseOffers
            | event::Type::Failure
            | event::Type::Rescind
            | event::Type::RescindInverseOffer
            | event::Type::UpdateOperationStatus
            | event::Type::Message => {}
        }
    }

    fn offered(&mut self, offer: &Offer) {
        let mut offered = Resources::from_proto(&to_v0(&offer.resources));
        offered.unallocate();
        let enough = !self.launched && offered.to_unreserved().contains(&self.plan.required());
        match (enough, self.plan.framework.id.clone()) {
            (true, Some(framework_id)) => match self.accept(offer, &offered, framework_id) {
                Ok(()) => self.launched = true,
                Err(why) => self.output.push(Output::Fail(why)),
            },
            _ => {
                let decline = call::Decline { offer_ids: vec![offer.id.clone()], filters: None };
                self.send(Call { decline: Some(decline), ..self.call(call::Type::Decline) });
                // Not before: a larger offer could never come.
                if self.launched {
                    self.send(self.call(call::Type::Suppress));
                }
            }
        }
    }

    fn accept(&mut self, offer: &Offer, offered: &Resources, framework_id: FrameworkId) -> Result<(), String> {
        let (operation, line) = match self.plan.target.clone() {
            Target::Task(task) => {
                let line = format!("Submitted task '{}' to agent '{}'", task.name, offer.agent_id.value);
                let launch = operation::Launch { task_infos: vec![self.placed(*task, offer, offered)?] };
                let kind = Some(operation::Type::Launch as i32);
                (Operation { r#type: kind, launch: Some(launch), ..Operation::default() }, line)
            }
            Target::Group(group) => {
                let ids: Vec<&str> = group.tasks.iter().map(|task| task.task_id.value.as_str()).collect();
                let ids = ids.join(", ");
                let line = format!("Submitted task group with tasks [ {ids} ] to agent '{}'", offer.agent_id.value);
                let tasks = group.tasks.into_iter().map(|task| self.placed(task, offer, offered));
                let task_group = TaskGroupInfo { tasks: tasks.collect::<Result<_, _>>()? };
                let executor = default_executor(framework_id, &self.plan.networks)?;
                let launch = operation::LaunchGroup { executor, task_group };
                let kind = Some(operation::Type::LaunchGroup as i32);
                (Operation { r#type: kind, launch_group: Some(launch), ..Operation::default() }, line)
            }
        };
        let accept =
            call::Accept { offer_ids: vec![offer.id.clone()], operations: vec![operation], ..call::Accept::default() };
        self.send(Call { accept: Some(accept), ..self.call(call::Type::Accept) });
        self.print(line);
        Ok(())
    }

    /// The task with its agent and those of the offered resources that it gets.
    fn placed(&self, task: TaskInfo, offer: &Offer, offered: &Resources) -> Result<TaskInfo, String> {
        let mut wanted = Resources::from_proto(&to_v0(&task.resources));
        #[allow(deprecated, reason = "the role is in the old field, see `Plan::new`")]
        let role = self.plan.framework.role();
        if role != "*" {
            wanted = wanted.push_reservation(&ReservationInfo {
                r#type: Some(reservation_info::Type::Static as i32),
                role: Some(role.to_owned()),
                ..ReservationInfo::default()
            });
        }
        let found = offered.find(&wanted).ok_or_else(|| format!("Failed to find the resources of task '{}'", task.name))?;
        Ok(TaskInfo { agent_id: offer.agent_id.clone(), resources: to_v1(&found.to_proto()), ..task })
    }

    fn updated(&mut self, now: Instant, status: TaskStatus) {
        let state = status.state();
        for line in describe(&status) {
            self.print(line);
        }
        let agent_id = status.agent_id.clone().unwrap_or_default();
        if let Some(uuid) = status.uuid {
            let task_id = status.task_id.clone();
            let acknowledge = call::Acknowledge { agent_id: agent_id.clone(), task_id, uuid };
            self.send(Call { acknowledge: Some(acknowledge), ..self.call(call::Type::Acknowledge) });
        }
        if let Some(after) = self.kill_after.filter(|_| state == TaskState::TaskRunning) {
            self.kills.push((now + after.to_std(), status.task_id, agent_id));
        }
        if state.is_terminal() {
            self.terminated += 1;
            let all = match &self.plan.target {
                Target::Task(_) => 1,
                Target::Group(group) => group.tasks.len(),
            };
            if self.terminated == all {
                self.output.push(Output::Finish);
            }
        }
    }
}

fn default_executor(framework_id: FrameworkId, networks: &[String]) -> Result<ExecutorInfo, String> {
    let resources = Resources::parse_combined("cpus:0.1;mem:32;disk:32", "*")?;
    let network = |name: &String| NetworkInfo { name: Some(name.clone()), ..NetworkInfo::default() };
    let container = ContainerInfo {
        r#type: container_info::Type::Mesos as i32,
        network_infos: networks.iter().map(network).collect(),
        ..ContainerInfo::default()
    };
    Ok(ExecutorInfo {
        r#type: Some(executor_info::Type::Default as i32),
        executor_id: ExecutorId { value: "default-executor".to_owned() },
        framework_id: Some(framework_id),
        resources: to_v1(&resources.to_proto()),
        container: (!networks.is_empty()).then_some(container),
        ..ExecutorInfo::default()
    })
}

fn describe(status: &TaskStatus) -> Vec<String> {
    let (state, task) = (status.state().as_str_name(), &status.task_id.value);
    let mut lines = vec![format!("Received status update {state} for task '{task}'")];
    lines.extend(status.message.as_ref().map(|message| format!("  message: '{message}'")));
    lines.extend(status.source.map(|_| format!("  source: {}", status.source().as_str_name())));
    lines.extend(status.reason.map(|_| format!("  reason: {}", status.reason().as_str_name())));
    lines.extend(status.healthy.map(|healthy| format!("  healthy?: {}", i32::from(healthy))));
    lines.extend(status.check_status.as_ref().map(|check| format!("  check status: {}", describe_check(check))));
    let limited = status.limitation.as_ref().map(|limitation| &limitation.resources);
    if let Some(resources) = limited.filter(|resources| !resources.is_empty()) {
        lines.push(format!("  resource limit violation: {}", json(resources)));
    }
    lines
}

fn json(resources: &[Resource]) -> String {
    proto::json::array(|array| resources.iter().for_each(|resource| array.element(&proto::json::Protobuf(resource))))
}

fn describe_check(status: &CheckStatusInfo) -> String {
    let exit_code = status.command.as_ref().and_then(|command| command.exit_code);
    let status_code = status.http.as_ref().and_then(|http| http.status_code);
    let succeeded = status.tcp.as_ref().and_then(|tcp| tcp.succeeded);
    match status.r#type() {
        check_info::Type::Command => exit_code.map_or("COMMAND".to_owned(), |code| format!("COMMAND exit code {code}")),
        check_info::Type::Http => status_code.map_or("HTTP".to_owned(), |code| format!("HTTP status code {code}")),
        check_info::Type::Tcp => match succeeded {
            Some(true) => "TCP connection success".to_owned(),
            Some(false) => "TCP connection failure".to_owned(),
            None => "TCP".to_owned(),
        },
        check_info::Type::Unknown => "UNKNOWN".to_owned(),
    }
}

#[cfg(test)]
mod tests;
