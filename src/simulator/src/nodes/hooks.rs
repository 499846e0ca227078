//! The model of the masters' hook plug-ins (`cluster hooks=N`): slow, hanging and wrong until the faults stop.

use std::collections::{BTreeMap, BTreeSet};

use master_core::hooks::{Decorator, HookAnswer, HookCall, LaunchHooks};
use master_core::ids::FrameworkId;
use master_core::{Event, IncomingMessage, Master, Now, OutgoingMessage};
use proto::mesos::scheduler::call;
use proto::mesos::{Label, Labels};

use crate::checks::causes::Subject;
use crate::checks::harm::launch_of;
use crate::checks::{Check, ensure};
use crate::test_worlds::build;
use crate::world::{MILLISECOND, Node, SECOND, World};

/// Longer than `--offer_timeout` if two modules hang.
const DEADLINE: u64 = 6 * SECOND;

/// What the invariants need to know about the hooks of one master, from its start or its last demotion.
#[derive(Default)]
pub struct HookHistory {
    /// The frameworks whose launch waits.
    waiting: BTreeSet<FrameworkId>,
    /// The last labels that a hook has returned, by framework and task name. Each launch has its own name.
    labels: BTreeMap<(FrameworkId, String), Labels>,
}

pub fn handled_calls(master: &Master, id: &FrameworkId) -> u64 {
    let counters = master.state().counters.frameworks.get(id);
    counters.map_or(0, |counters| counters.calls.values().sum())
}

fn framework_of(hooks: &LaunchHooks) -> FrameworkId {
    hooks.framework.id.as_ref().expect("a framework ID").into()
}

/// The framework and the type of a call that comes over the framework's current connection.
pub fn caller(master: &Master, event: &Event) -> Option<(FrameworkId, call::Type)> {
    let (call, from, stream_id) = match event {
        Event::SchedulerCall {
            call, stream_id, ..
        } => (call, None, stream_id.as_ref()),
        Event::Message {
            from,
            message: IncomingMessage::Call(call),
            ..
        } => (call, Some(from), None),
        _ => return None,
    };
    let framework = master
        .state()
        .frameworks
        .get(&FrameworkId::from(call.framework_id.as_ref()?))?;
    let is_current =
        framework.pid() == from && framework.http().map(|http| &http.stream_id) == stream_id;
    is_current.then(|| (framework.id.clone(), call.r#type()))
}

impl HookHistory {
    /// Passes an event to the core. If it is a call of a framework whose launch waits, the core must queue it.
    pub fn take(
        &self,
        core: &mut Master,
        now: Now,
        event: Event,
        counts: &mut BTreeMap<&'static str, u64>,
    ) -> Check {
        let caller = (!self.waiting.is_empty()).then(|| caller(core, &event));
        let Some((id, kind)) = caller.flatten().filter(|(id, _)| self.waiting.contains(id)) else {
            core.take(now, event);
            return Ok(());
        };
        let what = match kind {
            call::Type::Kill => "KILL behind a waiting launch",
            _ => "call behind a waiting launch",
        };
        *counts.entry(what).or_default() += 1;
        let before = handled_calls(core, &id);
        core.take(now, event);
        ensure(
            handled_calls(core, &id) <= before,
            "no call overtakes a launch",
            || format!("a call of {id} was handled"),
        )
    }
}

impl World {
    /// Carries out `Effect::Decorate`.
    pub fn decorate(&mut self, master: usize, hooks: Box<LaunchHooks>) {
        self.count("launch waits for hooks");
        let (id, host) = (framework_of(&hooks), &mut self.masters[master]);
        host.hooks
            .labels
            .retain(|(framework, _), _| *framework != id);
        if !host.hooks.waiting.insert(id.clone()) {
            return self.violate(
                "no call overtakes a launch",
                format!("two launches of {id} are in the hooks"),
            );
        }
        self.call_hook(master, self.masters[master].core_loop.demotions, hooks);
    }

    /// `asker` is the number of demotions before the launch. The hooks go on after a demotion, as they do in the daemon.
    fn call_hook(&mut self, master: usize, asker: u64, mut hooks: Box<LaunchHooks>) {
        let (node, id) = (Node::Master(master), framework_of(&hooks));
        let is_current = self.masters[master].core_loop.demotions == asker;
        let Some(call) = hooks.next_call() else {
            if is_current {
                self.masters[master].hooks.waiting.remove(&id);
            } else {
                self.count("hooks answer a demoted master");
            }
            return self.master_event(master, Event::Decorated(hooks));
        };
        let (delay, answer) = self.hook_answer(node, call);
        if let HookAnswer::Labels(labels) = &answer
            && is_current
        {
            self.masters[master]
                .hooks
                .labels
                .insert((id, call.task.name.clone()), labels.clone());
        }
        if !self.ending {
            self.calm_at = self.calm_at.max(self.now + delay);
        }
        self.after(node, delay, move |world| {
            if hooks.answer(answer).is_err() {
                world.count("wrong answer of a hook");
            }
            world.call_hook(master, asker, hooks);
        });
    }

    /// The delay and the answer of one call.
    fn hook_answer(&mut self, node: Node, call: HookCall<'_>) -> (u64, HookAnswer) {
        let with_more = |text| {
            HookAnswer::Resources([call.task.resources.clone(), build::resources(text)].concat())
        };
        let (luck, longest) = match self.ending {
            true => (0, MILLISECOND),
            false => (
                self.chance(node, 2, 16),
                [MILLISECOND, 200 * MILLISECOND, 3 * SECOND][self.chance(node, 3, 3) as usize - 1],
            ),
        };
        let answer = match (luck, call.decorator) {
            (1, _) => {
                self.count("hook timeout");
                return (DEADLINE, HookAnswer::TimedOut);
            }
            (2 | 3, _) => HookAnswer::Unchanged,
            (4, Decorator::Resources) => {
                self.add_cause(Subject::Oversized(launch_of(&call.task.name)), self.now);
                with_more("cpus:1000")
            }
            (5 | 6, Decorator::Resources) => {
                let mut negative = build::resources("cpus:1");
                negative[0].scalar = Some(proto::mesos::value::Scalar { value: -1.0 });
                HookAnswer::Resources(negative)
            }
            (_, Decorator::Resources) => with_more("mem:1"),
            (_, Decorator::Labels) => {
                let mut labels = call.task.labels.clone().unwrap_or_default();
                labels.labels.push(Label {
                    key: format!("hook{}", call.module),
                    value: Some(self.now.to_string()),
                });
                HookAnswer::Labels(labels)
            }
        };
        (self.chance(node, 4, longest), answer)
    }

    /// A task that is sent to an agent has the labels of its last hook.
    pub fn check_decorated(&mut self, master: usize, message: &OutgoingMessage) {
        let (framework, tasks) = match message {
            OutgoingMessage::RunTask(run) => (
                &run.message.framework,
                std::slice::from_ref(&run.message.task),
            ),
            OutgoingMessage::RunTaskGroup(run) => (
                &run.message.framework,
                run.message.task_group.tasks.as_slice(),
            ),
            _ => return,
        };
        let id = FrameworkId::from(framework.id.as_ref().expect("a framework ID"));
        for task in tasks {
            let expected = self.masters[master]
                .hooks
                .labels
                .remove(&(id.clone(), task.name.clone()));
            if expected != task.labels {
                self.violate(
                    "a task has the labels of its hooks",
                    format!(
                        "{}: {:?}, not {expected:?}",
                        task.task_id.value, task.labels
                    ),
                );
            } else if expected.is_some() {
                self.count("decorated task");
            }
        }
    }
}
