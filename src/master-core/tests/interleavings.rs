//! Every short history of one task ID on one agent: calls, faults and deliveries in all orders.
//!
//! The master is real, and the harness checks its invariants after each event. The agent is a model that knows which launch
//! and which executor run it has. `HISTORY_LENGTH=5` tests longer histories; each step takes five times as long.

mod support;

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use master_core::state::{Framework, is_terminal};
use support::harness::Harness;

const PID: &str = "slave(1)@10.0.0.1:5051";
const SIZE: &str = "cpus:1;mem:64";

#[derive(Clone, Copy, Debug)]
enum Step {
    Launch,
    Kill,
    Shutdown,
    /// The agent reads all that the master has sent.
    AgentReads,
    MasterReads,
    Report,
    ExecutorCrashes,
    LinkBreaks,
    BecomesUnreachable,
}

use Step::*;

const STEPS: [Step; 9] = [
    Launch,
    Kill,
    Shutdown,
    AgentReads,
    MasterReads,
    Report,
    ExecutorCrashes,
    LinkBreaks,
    BecomesUnreachable,
];

#[derive(Clone, Copy, Debug)]
struct Variant {
    custom_executor: bool,
    checkpoint: bool,
}

/// Launches are numbered from 1. An executor run has the number of the launch that started it.
#[derive(Default)]
struct Agent {
    task: Option<usize>,
    run: Option<usize>,
    /// The UUID of a terminal update that is not acknowledged.
    end: Option<usize>,
    updates: usize,
    /// Commands of the harness.
    sent: VecDeque<String>,
}

impl Agent {
    fn send_update(&mut self, state: &str, uuid: usize) {
        self.sent.push_back(format!(
            "update {PID} M-S0 M-0000 t {state} uuid={uuid} time={uuid} latest={state}"
        ));
    }

    fn end_task(&mut self) {
        self.task = None;
        self.updates += 1;
        self.end = Some(self.updates);
        self.send_end();
    }

    /// The framework acknowledges it at once.
    fn send_end(&mut self) {
        if let Some(uuid) = self.end {
            self.send_update("LOST", uuid);
            self.sent
                .push_back(format!("call 1 M-0000 ack t uuid={uuid}"));
        }
    }

    fn end_executor(&mut self) {
        if self.task.is_some() {
            self.end_task();
        }
        if self.run.take().is_some() {
            self.sent
                .push_back(format!("exited-executor {PID} M-S0 M-0000 e"));
        }
    }

    fn launch(&mut self, number: usize, custom_executor: bool, new_executor: bool) {
        if self.task.is_some() || self.end.is_some() {
            return;
        }
        if custom_executor && self.run.is_none() {
            if !new_executor {
                return self.end_task();
            }
            self.run = Some(number);
        }
        self.task = Some(number);
        self.updates += 1;
        self.send_update("RUNNING", self.updates);
    }

    fn report(&mut self) {
        let mut report = format!("reregister {PID} M-S0 cpus:4;mem:1024 frameworks=M-0000");
        if let Some(uuid) = self.end {
            report += &format!(" tasks=M-0000/t/LOST/{SIZE}@{uuid}");
        } else if self.task.is_some() {
            let executor = if self.run.is_some() { "/e" } else { "" };
            report += &format!(" tasks=M-0000/t/RUNNING/{SIZE}{executor}");
        }
        if self.run.is_some() {
            report += &format!(" executors=M-0000/e/{SIZE}");
        }
        self.sent.push_back(report);
    }
}

struct History {
    variant: Variant,
    harness: Harness,
    agent: Agent,
    /// Lines of the trace, each with the latest launch at that time.
    to_agent: VecDeque<(String, usize)>,
    launch: usize,
    run: usize,
    killed: BTreeSet<usize>,
    shut_down: BTreeSet<usize>,
    /// The launches and runs up to this number may be killed as strays.
    given_up: usize,
    trace: String,
}

impl History {
    fn new(variant: Variant, steps: &[Step]) -> Self {
        let mut history = Self {
            variant,
            harness: Harness::new(),
            agent: Agent::default(),
            to_agent: VecDeque::new(),
            launch: 0,
            run: 0,
            killed: BTreeSet::new(),
            shut_down: BTreeSet::new(),
            given_up: 0,
            trace: format!("{variant:?} {steps:?}\n"),
        };
        let register = format!("register {PID} cpus:4;mem:1024");
        let subscribe = if variant.checkpoint {
            "subscribe 1 checkpoint caps=PARTITION_AWARE"
        } else {
            "subscribe 1"
        };
        for line in [
            "config allocation_interval=9999",
            "start",
            &register,
            "store",
            subscribe,
        ] {
            history.harness.run(line);
        }
        steps.iter().for_each(|step| history.take(*step));
        history
    }

    fn command(&mut self, line: &str) -> String {
        let output = self.harness.run(line) + &self.harness.run("store");
        self.trace += &format!("> {line}\n{output}");
        let messages = output
            .lines()
            .filter_map(|line| line.strip_prefix("-> ")?.strip_prefix(PID));
        self.to_agent
            .extend(messages.map(|message| (message.trim().to_owned(), self.launch)));
        output
    }

    fn framework(&self) -> &Framework {
        &self.harness.master.state().frameworks["M-0000"]
    }

    fn knows_task(&self) -> bool {
        !self.framework().tasks.is_empty() || !self.framework().unreachable_tasks.is_empty()
    }

    fn allows(&self, step: Step) -> bool {
        let agent = self.harness.master.state().agents.get("M-S0");
        let is_connected = agent.is_some_and(|agent| agent.connected);
        match step {
            Launch => is_connected && !self.knows_task(),
            Kill => self.knows_task() && !self.killed.contains(&self.launch),
            Shutdown => {
                (self.knows_task() || !self.framework().executors.is_empty())
                    && !self.shut_down.contains(&self.run)
            }
            AgentReads => !self.to_agent.is_empty(),
            MasterReads => !self.agent.sent.is_empty(),
            Report => self
                .agent
                .sent
                .back()
                .is_none_or(|last| !last.starts_with("reregister")),
            ExecutorCrashes => self.agent.task.or(self.agent.run).is_some(),
            LinkBreaks => is_connected,
            BecomesUnreachable => agent.is_some(),
        }
    }

    fn take(&mut self, step: Step) {
        match step {
            Launch => self.launch(),
            Kill => {
                self.killed.insert(self.launch);
                self.command("call 1 M-0000 kill t grace=7");
            }
            Shutdown => {
                self.shut_down.insert(self.run);
                let executor = if self.variant.custom_executor {
                    "e"
                } else {
                    "t"
                };
                self.command(&format!("call 1 M-0000 shutdown {executor}"));
            }
            AgentReads => {
                while let Some((message, launch)) = self.to_agent.pop_front() {
                    self.deliver(&message, launch);
                }
            }
            MasterReads => {
                while let Some(line) = self.agent.sent.pop_front() {
                    self.command(&line);
                }
            }
            Report => self.agent.report(),
            ExecutorCrashes => self.agent.end_executor(),
            LinkBreaks => {
                if !self.variant.checkpoint {
                    self.given_up = self.launch;
                }
                self.command(&format!("exited {PID}"));
                self.to_agent.clear();
            }
            BecomesUnreachable => {
                // The agent returns with a report that is older than its task.
                if self
                    .agent
                    .sent
                    .iter()
                    .any(|line| line.starts_with("reregister") && !line.contains("RUNNING"))
                {
                    self.given_up = self.launch;
                }
                self.harness.advance(Duration::from_secs(91), &[]);
                self.command("store");
                assert!(self.harness.master.state().agents.is_empty());
                self.to_agent.clear();
            }
        }
    }

    fn launch(&mut self) {
        self.command("call 1 M-0000 revive");
        let offers: Vec<_> = self
            .framework()
            .offers
            .iter()
            .map(|offer| offer.as_str())
            .collect();
        let mut call = format!(
            "call 1 M-0000 accept offers={} launch=t@{SIZE}",
            offers.join(",")
        );
        if self.variant.custom_executor {
            call += &format!("@e@{SIZE}");
        }
        self.launch += 1;
        let output = self.command(&call);
        if !output.contains("RunTask") {
            assert!(output.contains("TASK_ERROR"), "{}", self.trace);
            self.launch -= 1;
        } else if output.contains("launch_executor=true") {
            self.run = self.launch;
        }
    }

    fn deliver(&mut self, message: &str, launch: usize) {
        let agent = &mut self.agent;
        match message.split(' ').next().unwrap() {
            "RunTask" => agent.launch(
                launch,
                self.variant.custom_executor,
                message.ends_with("true"),
            ),
            "KillTask" => {
                let Some(task) = agent.task else { return };
                let is_ordered = self.killed.contains(&task) && message.ends_with("grace 7s");
                assert!(
                    is_ordered || task <= self.given_up,
                    "wrong kill: {}",
                    self.trace
                );
                agent.end_task();
            }
            "ShutdownExecutor" => {
                let Some(run) = agent.run.or(agent.task) else {
                    return;
                };
                assert!(
                    self.shut_down.contains(&run) || run <= self.given_up,
                    "wrong shutdown: {}",
                    self.trace
                );
                agent.end_executor();
            }
            "StatusUpdateAcknowledgement" => agent.end = None,
            "SlaveReregistered" => {
                agent.send_end();
                agent.sent.push_back(format!("update-agent {PID} M-S0"));
                if message.ends_with("[t]") && agent.task.is_none() && agent.end.is_none() {
                    agent.end_task();
                }
            }
            _ => {}
        }
    }

    fn drain(&mut self) {
        while self.allows(AgentReads) || self.allows(MasterReads) {
            self.take(AgentReads);
            self.take(MasterReads);
        }
    }

    /// The agent returns.
    fn check_outcome(mut self) {
        self.drain();
        self.take(Report);
        self.drain();
        let Agent { task, run, .. } = self.agent;
        let trace = &self.trace;
        assert!(
            task.is_none_or(|task| !self.killed.contains(&task)),
            "lost kill: {trace}"
        );
        assert!(
            run.or(task)
                .is_none_or(|run| !self.shut_down.contains(&run)),
            "lost shutdown: {trace}"
        );
        let lists_task = self
            .framework()
            .tasks
            .values()
            .any(|task| !is_terminal(task.state));
        assert_eq!(lists_task, task.is_some(), "tasks differ: {trace}");
        assert_eq!(
            self.framework().executors.is_empty(),
            run.is_none(),
            "executors differ: {trace}"
        );
    }
}

/// Returns the number of histories.
fn explore(variant: Variant, steps: &[Step], remaining: usize) -> usize {
    let history = History::new(variant, steps);
    let next: Vec<_> = STEPS
        .into_iter()
        .filter(|step| remaining > 0 && history.allows(*step))
        .collect();
    history.check_outcome();
    let longer = next
        .into_iter()
        .map(|step| explore(variant, &[steps, &[step]].concat(), remaining - 1));
    1 + longer.sum::<usize>()
}

fn explore_from(start: &[Step]) {
    let length = std::env::var("HISTORY_LENGTH").map_or(3, |length| length.parse().unwrap());
    for (custom_executor, checkpoint) in [(false, true), (true, true), (true, false)] {
        let variant = Variant {
            custom_executor,
            checkpoint,
        };
        println!("{variant:?}: {} histories", explore(variant, start, length));
    }
}

#[test]
fn calls_end_exactly_what_they_addressed_while_a_launch_is_on_its_way() {
    explore_from(&[Launch]);
}

#[test]
fn calls_end_exactly_what_they_addressed_once_a_task_runs() {
    explore_from(&[Launch, AgentReads, MasterReads]);
}

#[test]
fn calls_for_an_ended_task_and_executor_spare_their_successors() {
    explore_from(&[Launch, AgentReads, Kill, Shutdown, AgentReads, MasterReads]);
}
