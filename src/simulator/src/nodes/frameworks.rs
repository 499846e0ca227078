//! How frameworks behave: they ask for offers while a step waits for one, and remember what they are told of tasks.

use std::collections::BTreeMap;

use master_core::Resources;
use master_core::state::is_terminal;
use proto::mesos::offer::Operation;
use proto::mesos::scheduler::{Call, call};
use proto::mesos::task_status::{Reason, Source};
use proto::mesos::{
    CommandInfo, ContainerInfo, Filters, FrameworkId, FrameworkInfo, Offer, SlaveId, TaskId,
    TaskInfo, TaskState, TaskStatus, container_info,
};

use crate::Tracing;
use crate::checks::causes::Subject;
use crate::network::agent_number;
use crate::nodes::authentication::sign;
use crate::nodes::schedulers::{Scheduler, of_type};
use crate::test_worlds::{Words, build};
use crate::world::{MILLISECOND, Node, SECOND, World};

/// How long a step waits for an offer.
const PATIENCE: u64 = 30 * SECOND;
const ANY_AGENT: &str = "any";

pub struct KnownTask {
    pub agent: SlaveId,
    pub state: TaskState,
    /// Whether a status has arrived since the last reconciliation was requested.
    pub answered: bool,
    /// Whether the framework has sent a RECONCILE or a KILL for it since its launch.
    asked: bool,
    /// The step that launches it again once it seems to be over.
    relaunch: Option<Words>,
}

pub struct Framework {
    pub node: Node,
    pub info: FrameworkInfo,
    pub http: bool,
    /// The longest time that it holds an offer.
    think: u64,
    /// It never suppresses, and declines with the default filter.
    pub polls: bool,
    /// The longest time that it takes to read an event.
    pub read: u64,
    /// When it reads the next event.
    pub reads_at: u64,
    /// The bytes that each event counts as in the master's queue.
    pub event_size: usize,
    pub scheduler: Scheduler,
    pub subscriptions: u64,
    /// When each subscription was confirmed.
    pub subscribed_at: Vec<u64>,
    pub connected: bool,
    /// It was torn down, and does not restart.
    pub gone: bool,
    /// The last of its drivers that a master has sent an error, which may have been lost.
    pub dropped_driver: Option<String>,
    pub offers: Vec<Offer>,
    /// The steps that wait for an offer, with their deadlines.
    pub wishes: Vec<(u64, Words)>,
    pub tasks: BTreeMap<String, KnownTask>,
    operations: u64,
}

impl Framework {
    /// From a `framework` line of a scenario.
    pub fn new(node: Node, words: &Words) -> Self {
        let aware = if words.has("aware") {
            "PARTITION_AWARE"
        } else {
            ""
        };
        let (role, failover) = (
            words.key("role").unwrap_or("a"),
            words.key("failover").unwrap_or("3600"),
        );
        let user = words.key("user").unwrap_or("u");
        let line = format!(
            "name={node} user={user} roles={role} failover={failover} caps=MULTI_ROLE,RESERVATION_REFINEMENT,{aware}"
        );
        Self {
            node,
            info: FrameworkInfo {
                checkpoint: Some(words.has("checkpoint")),
                ..build::framework_info(&Words::new(&line))
            },
            http: words.has("v1"),
            think: words.number("think").unwrap_or(1) * MILLISECOND,
            polls: words.has("polls"),
            read: words.number("read").unwrap_or(0) * MILLISECOND,
            reads_at: 0,
            event_size: (words.number("event-size").unwrap_or(0) as usize) << 20,
            scheduler: Scheduler::Stopped,
            subscriptions: 0,
            subscribed_at: Vec::new(),
            connected: false,
            gone: false,
            dropped_driver: None,
            offers: Vec::new(),
            wishes: Vec::new(),
            tasks: BTreeMap::new(),
            operations: 0,
        }
    }

    pub fn disconnected(&mut self) {
        self.connected = false;
        self.offers.clear();
    }

    fn suppresses(&self) -> bool {
        self.wishes.is_empty() && !self.polls
    }

    pub fn id(&self) -> &str {
        self.info.id.as_ref().map_or("", |id| &id.value)
    }

    /// The next step in the life of a volume, given what is available: reserve, create, destroy or unreserve.
    pub fn conversion(&self, available: &Resources, undo: bool) -> (&'static str, String) {
        let role = &self.info.roles[0];
        let reserved = available.reserved(role);
        match (
            reserved.is_empty(),
            reserved.persistent_volumes().is_empty(),
            undo,
        ) {
            (true, ..) => ("reserve", format!("reserve=disk:64@{role}")),
            (false, true, false) => ("create volume", format!("create=disk:64@{role}@{role}")),
            (false, true, true) => ("unreserve", format!("unreserve=disk:64@{role}")),
            (false, false, _) => ("destroy volume", format!("destroy=disk:64@{role}@{role}")),
        }
    }

    /// `launch FRAMEWORK AGENT TASK command|pod|custom`. A task ID is used again only when the last task seems to be over.
    /// `first` is the index that the launch of its first task gets.
    fn launch(
        &mut self,
        wish: &Words,
        offer: &Offer,
        first: usize,
    ) -> Option<(&'static str, Vec<Operation>)> {
        let (id, executor) = (wish.at(3), wish.key("executor").unwrap_or("0"));
        let (ids, line) = match wish.at(4) {
            "pod" => (
                vec![id.to_owned(), format!("{id}b")],
                format!("group={id}@{TASK},{id}b@{TASK} executor=pod{executor}"),
            ),
            "custom" => (
                vec![id.to_owned()],
                format!("launch={id}@{TASK}@custom{executor}@{TASK}"),
            ),
            _ => (
                vec![id.to_owned()],
                format!("launch={id}@{}", command_size(wish)),
            ),
        };
        if ids
            .iter()
            .filter_map(|id| self.tasks.get(id))
            .any(|task| !seems_over(task.state))
        {
            return None;
        }
        let what = if self.tasks.contains_key(id) {
            "launch with a used task ID"
        } else {
            "launch"
        };
        let line = format!("accept {line} agent={}", offer.slave_id.value);
        let mut operations = build::call(self.id(), &Words::new(&line), 0)
            .accept?
            .operations;
        let mut volumes = if wish.has("volume") {
            Resources::from_proto(&offer.resources)
                .persistent_volumes()
                .to_proto()
        } else {
            Vec::new()
        };
        for (launch, task) in (first..).zip(operations.iter_mut().flat_map(tasks_of)) {
            let stubborn = if wish.has("stubborn") {
                " stubborn"
            } else {
                ""
            };
            let runs = wish
                .key("runs")
                .map(|runs| format!(" runs={runs}"))
                .unwrap_or_default();
            task.name = format!("{}{stubborn}{runs} launch={launch}", task.task_id.value);
            task.command = task.command.take().map(|_| CommandInfo {
                value: Some(task.name.clone()),
                ..CommandInfo::default()
            });
            task.resources.append(&mut volumes);
            if wish.has("docker") && wish.at(4) != "pod" {
                run_in_docker(task);
            }
            let relaunch = relaunch(wish).filter(|_| task.task_id.value == id);
            let known = KnownTask {
                agent: offer.slave_id.clone(),
                state: TaskState::TaskStaging,
                answered: false,
                asked: false,
                relaunch,
            };
            self.tasks.insert(task.task_id.value.clone(), known);
        }
        Some((what, operations))
    }

    fn convert(&mut self, wish: &Words, offer: &Offer) -> (&'static str, Vec<Operation>) {
        let mut available = Resources::from_proto(&offer.resources).unallocated();
        let (what, _) = self.conversion(&available, wish.has("undo"));
        let mut operations = Vec::new();
        for _ in 0..wish.number("times").unwrap_or(1) {
            let (_, mut line) = self.conversion(&available, wish.has("undo"));
            if self.http && wish.has("feedback") {
                self.operations += 1;
                line += &format!(" operation=o{}", self.operations);
            }
            for operation in build::conversions(&Words::new(&line)) {
                available = available.apply_operation(&operation).unwrap_or(available);
                operations.push(operation);
            }
        }
        if self.info.principal.is_some() {
            operations.iter_mut().for_each(sign);
        }
        (what, operations)
    }
}

/// The resources of each task and custom executor.
const TASK: &str = "cpus:0.5;mem:64";

/// Only the contest in `sharing` sets `cpus`.
fn command_size(wish: &Words) -> String {
    wish.key("cpus")
        .map_or(TASK.to_owned(), |cpus| format!("cpus:{cpus};mem:64"))
}

fn is_masters_answer(status: &TaskStatus) -> bool {
    status.source() == Source::Master && status.reason() == Reason::Reconciliation
}

fn seems_over(state: TaskState) -> bool {
    is_terminal(state)
        || [
            TaskState::TaskUnreachable,
            TaskState::TaskUnknown,
            TaskState::TaskGoneByOperator,
        ]
        .contains(&state)
}

/// With `again=N`, a task is launched N more times under the same ID: on the same agent or, with `roam`, on any.
fn relaunch(wish: &Words) -> Option<Words> {
    let remaining = wish.number("again")?.checked_sub(1)?;
    let mut next = Words {
        plain: wish.plain.clone(),
        keys: wish.keys.clone(),
    };
    next.keys.insert("again".to_owned(), remaining.to_string());
    if wish.has("roam") {
        ANY_AGENT.clone_into(&mut next.plain[2]);
    }
    Some(next)
}

fn run_in_docker(task: &mut TaskInfo) {
    let docker = container_info::DockerInfo {
        image: "image".to_owned(),
        ..Default::default()
    };
    let container = Some(ContainerInfo {
        r#type: container_info::Type::Docker as i32,
        docker: Some(docker),
        ..ContainerInfo::default()
    });
    match &mut task.executor {
        Some(executor) => executor.container = container,
        None => task.container = container,
    }
}

fn tasks_of(operation: &mut Operation) -> impl Iterator<Item = &mut TaskInfo> {
    let single = operation
        .launch
        .iter_mut()
        .flat_map(|launch| &mut launch.task_infos);
    single.chain(
        operation
            .launch_group
            .iter_mut()
            .flat_map(|launch| &mut launch.task_group.tasks),
    )
}

/// Enough for any step.
pub fn room() -> Resources {
    Resources::from_proto(&build::resources("cpus:1.5;mem:256;disk:128"))
}

fn has_room(offer: &Offer, wish: &Words) -> bool {
    let offered = Resources::from_proto(&offer.resources).unallocated();
    let task = Resources::from_proto(&build::resources(&command_size(wish)));
    offered.contains(&room()) && offered.contains(&task)
}

impl World {
    pub fn framework(&mut self, node: Node) -> &mut Framework {
        let found = self
            .frameworks
            .iter_mut()
            .find(|framework| framework.node == node);
        found.unwrap_or_else(|| panic!("the scenario has no framework {node}"))
    }

    pub fn wish(&mut self, node: Node, step: Words) {
        if self.ending {
            return;
        }
        let deadline = self.now + PATIENCE;
        self.framework(node).wishes.push((deadline, step));
        self.after(node, 0, move |world| {
            world.call(node, of_type(call::Type::Revive))
        });
    }

    pub fn subscribed(&mut self, node: Node, id: Option<FrameworkId>) {
        let now = self.now;
        let framework = self.framework(node);
        framework.subscribed_at.push(now);
        framework.info.id = id.or(framework.info.id.take());
        framework.connected = true;
        let kind = if framework.suppresses() {
            call::Type::Suppress
        } else {
            call::Type::Revive
        };
        self.call(node, of_type(kind));
    }

    pub fn offered(&mut self, node: Node, offers: Vec<Offer>) {
        let framework = self.framework(node);
        framework.offers.extend(offers);
        let think = framework.think;
        self.after(node, self.chance(node, 0, think), move |world| {
            world.use_offers(node)
        });
    }

    fn use_offers(&mut self, node: Node) {
        let now = self.now;
        self.framework(node)
            .wishes
            .retain(|(deadline, _)| now < *deadline);
        let offers = std::mem::take(&mut self.framework(node).offers);
        let accepts: Vec<_> = offers
            .iter()
            .map(|offer| self.accept(node, offer))
            .collect();
        if !accepts.is_empty() && self.framework(node).suppresses() {
            self.call(node, of_type(call::Type::Suppress));
        }
        for accept in accepts {
            self.call(
                node,
                Call {
                    accept: Some(accept),
                    ..of_type(call::Type::Accept)
                },
            );
        }
    }

    /// Uses an offer for the first step that waits for its agent. Without operations, this declines the offer.
    fn accept(&mut self, node: Node, offer: &Offer) -> call::Accept {
        let first = self.launches.len();
        let framework = self.framework(node);
        let for_agent =
            |(_, wish): &(u64, Words)| [ANY_AGENT, &offer.hostname].contains(&wish.at(2));
        let wish = framework
            .wishes
            .iter()
            .position(for_agent)
            .filter(|place| has_room(offer, &framework.wishes[*place].1));
        let wish = wish.map(|place| framework.wishes.remove(place).1);
        let chosen = wish.as_ref().and_then(|wish| match wish.at(0) {
            "launch" => framework.launch(wish, offer, first),
            _ => Some(framework.convert(wish, offer)),
        });
        let refuse_seconds = Some(if framework.polls {
            5.0
        } else if framework.wishes.iter().any(for_agent) {
            0.0
        } else {
            3600.0
        });
        if let Some(step) = wish.filter(|wish| wish.at(0) == "launch" && chosen.is_some()) {
            let agent = agent_number(&offer.hostname);
            self.record_launches(node, &step, agent, offer);
        }
        let operations = chosen.map(|(what, operations)| {
            self.count(what);
            self.note(Tracing::Summary, node, || {
                format!("accepts an offer of {}: {what}", offer.hostname)
            });
            operations
        });
        call::Accept {
            offer_ids: vec![offer.id.clone()],
            operations: operations.unwrap_or_default(),
            filters: Some(Filters { refuse_seconds }),
        }
    }

    pub fn status_update(&mut self, node: Node, status: &TaskStatus) {
        let (task, state) = (&status.task_id.value, status.state());
        self.count(state.as_str_name());
        self.note(Tracing::Summary, node, || {
            format!(
                "receives {} for {task} {}",
                state.as_str_name(),
                status.message()
            )
        });
        self.check_status(node, status);
        let Some(known) = self.framework(node).tasks.get_mut(task) else {
            return;
        };
        // The question preceded the launch, so the answer is about an earlier task with this ID.
        if !known.asked && is_masters_answer(status) {
            return;
        }
        // The refusal of a duplicate ID does not end the task that has reported under it.
        let is_live = known.state != TaskState::TaskStaging && !seems_over(known.state);
        if is_live && status.message().contains("duplicate ID") {
            return;
        }
        (known.state, known.answered) = (state, true);
        if let Some(step) = known.relaunch.take_if(|_| seems_over(state)) {
            if step.has("prompt") {
                self.count("prompt relaunch");
                return self.wish(node, step);
            }
            let longest = [MILLISECOND, SECOND, 15 * SECOND][self.chance(node, 1, 3) as usize - 1];
            self.after(node, self.chance(node, 0, longest), move |world| {
                world.wish(node, step)
            });
        }
    }

    /// A scheduler that gets an error exits. It restarts with its framework ID unless that was removed.
    pub fn framework_error(&mut self, node: Node, message: &str) {
        self.note(Tracing::Summary, node, || {
            format!("receives ERROR: {message}")
        });
        self.framework(node).gone |= message.contains("removed");
        self.stop(node, SECOND, false);
    }

    /// Asks for the state of every task that the framework ever launched.
    pub fn reconcile(&mut self, node: Node) {
        let ask = |(id, known): (&String, &mut KnownTask)| {
            (known.asked, known.answered) = (true, false);
            call::reconcile::Task {
                task_id: TaskId { value: id.clone() },
                slave_id: Some(known.agent.clone()),
            }
        };
        let tasks = self.framework(node).tasks.iter_mut().map(ask).collect();
        self.call(
            node,
            Call {
                reconcile: Some(call::Reconcile { tasks }),
                ..of_type(call::Type::Reconcile)
            },
        );
    }

    pub fn kill(&mut self, node: Node, task: &str) {
        let kill = Subject::Kill(self.framework(node).id().to_owned(), task.to_owned());
        self.add_cause(kill, self.now);
        if let Some(known) = self.framework(node).tasks.get_mut(task) {
            known.asked = true;
        }
        self.call(
            node,
            build::call("", &Words::new(&format!("kill {task}")), 0),
        );
    }

    pub fn tear_down(&mut self, node: Node) {
        let teardown = Subject::Teardown(self.framework(node).id().to_owned());
        self.add_cause(teardown, self.now);
        if !self.cluster.has("teardowns-are-lost") {
            self.call(node, of_type(call::Type::Teardown));
        }
        self.framework(node).gone = true;
        self.stop(node, 0, false);
    }
}
