//! Whether the master's picture of this agent may be wrong.
//!
//! Status updates are retried, but the master learns of executors and reservations only from the registration message and
//! from messages that are sent once. If that knowledge may be wrong, the agent repeats its re-registration while it stays
//! registered. It waits for the next ping to do so: that shows that the master is alive, and limits the rate.
//!
//! Reports are numbered, and a master of Mesos in Rust names the one that it has applied. With other masters, the
//! agent must guess which report an answer belongs to.
//!
//! # Numbered reports
//!
//! A partition can delay a report until it is outdated, or until the agent has restarted. If the
//! master's answer does not name the latest report of this process, the agent reports again at the
//! next ping. A retry with the same content keeps its number, until that number is answered. While
//! a report waits for the registry, the master keeps the newest report that differs from it, and
//! applies that next.
//!
//! A delayed report can even reach a later leader, and then lacks the tasks of the leaders in
//! between. So the agent counts itself as registered only once the answer names a report that it
//! has sent since it detected this master. Until then, a leader that has recovered the agent from
//! the registry adopts the further tasks of a newer report, instead of killing them as lost, also
//! after a broken link. It does not answer a KILL or a reconciliation for an unknown task that such
//! a report could list.
//!
//! The number travels in the header `Libprocess-Tag`, after a random ID of the agent's process.
//! Apache Mesos ignores the header. Under its master, the agent takes any answer for the answer to
//! its latest report. Our master cannot tell which of two reports without a number is newer. Until
//! the agent confirms an answer, the master adopts the further tasks of either, and asks the agent
//! whether they still run.
//!
//! A numbered answer also tells the agent that this master kills the tasks that it has given up.
//! When a ping says that the agent is disconnected, the agent then reregisters at once, and ends no
//! task itself.
//!
//! # Late launches
//!
//! A launch can arrive after its link has broken and the master has reported its task as lost. The
//! framework may have used that ID again, and a status update names only the ID. Each launch
//! therefore names the report that the master has applied, in the same header.
//!
//! | The launch arrives | The agent |
//! |---|---|
//! | Before the agent reregisters | Lists the task in its report |
//! | Before the answer | Reports again, unless the answer shows that the master lists the task |
//! | After the answer | Ignores the launch |
//!
//! The agent then confirms the answer. Until that confirmation, the master refuses the IDs of the
//! agent's lost tasks on that agent. It kills a lost task that the agent reports, and refuses its
//! ID until it has ended.
//!
//! The agent cannot recognize a late launch if the broken link also delivers the answer that
//! preceded that launch. The task then starts, and the master kills it at its first update, unless
//! the framework has used its ID again on that agent.
//!
//! A partition can also delay a launch until its master is elected again. An agent that uses
//! ZooKeeper ignores that launch, with the same exception.

use std::hash::{DefaultHasher, Hasher as _};

use prost::Message as _;
use proto::mesos::internal::ReregisterSlaveMessage;
use stout::Duration;
use validation::numbered::{Numbered, ReportId};

use crate::agent::Agent;
use crate::effect::Effect;
use crate::ids::{Pid, Uuid};
use crate::state::{AgentState, ExecutorState, FrameworkState};

/// When a partition ends, old pings and old answers arrive together. A second report at that moment would count as answered,
/// although the master ignores it while it stores the first.
const REPEAT_INTERVAL: Duration = Duration::from_secs(2);

/// The state of the registration message that describes this agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::agent) enum Report {
    /// None was sent since the master was detected, or since the connection to it broke.
    Due,
    Sent,
    /// Executors or reservations have changed since, or a shutdown was ignored. That matters only if the master has yet to read the report.
    Changed,
    /// The master has, or will have, a wrong picture.
    Outdated,
}

/// The numbers of this process's reports.
#[derive(Debug)]
pub(in crate::agent) struct Numbers {
    latest: ReportId,
    /// The digest of the latest report, until that is answered.
    content: Option<u64>,
    /// The number of the first report since the master was detected.
    first_to_master: Option<u64>,
    /// Since the latest report was sent, the master has named an earlier one, or one of an earlier process.
    master_is_behind: bool,
}

impl Numbers {
    pub(in crate::agent) fn new(Uuid(random): Uuid) -> Self {
        Self {
            latest: ReportId {
                process: u128::from_le_bytes(random) as u64,
                number: 0,
            },
            content: None,
            first_to_master: None,
            master_is_behind: false,
        }
    }

    /// A retry keeps its number, so that the answer to any copy counts, and a busy master gets no further reports.
    fn assign(&mut self, message: ReregisterSlaveMessage) -> Numbered<ReregisterSlaveMessage> {
        let mut hasher = DefaultHasher::new();
        hasher.write(&message.encode_to_vec());
        let content = Some(hasher.finish());
        if std::mem::replace(&mut self.content, content) != content {
            self.latest.number += 1;
        }

        self.first_to_master.get_or_insert(self.latest.number);
        self.master_is_behind = false;
        Numbered {
            message,
            report: Some(self.latest),
        }
    }

    pub(in crate::agent) fn latest(&self) -> ReportId {
        self.latest
    }

    pub(super) fn master_lost(&mut self) {
        self.first_to_master = None;
    }

    /// Such a report was delayed, and lacks whatever another leader has launched since.
    pub(super) fn predates_master(&self, report: ReportId) -> bool {
        report.process != self.latest.process
            || self
                .first_to_master
                .is_none_or(|first| report.number < first)
    }
}

impl Agent {
    pub(super) fn send_report(&mut self, master: &Pid) {
        let message = self.reregister_message();
        let numbered = self.report_numbers.assign(message);
        self.send(master, numbered);
        self.late_launches.all_reported();
    }

    /// A retry does not replace a report that has changed, because the master may ignore the retry.
    pub(super) fn report_sent(&mut self) {
        self.report_unanswered = self.id.is_some();
        for kept in self.operations.values_mut() {
            kept.overtaken |= !kept.durable;
        }
        // A framework that is shutting down can subscribe to a new master, and its launches are ignored here.
        let terminating = self
            .frameworks
            .values()
            .any(|framework| framework.state == FrameworkState::Terminating);
        // Only a registered agent sends the statuses of operations, so this report overtakes any that were lost.
        let overtakes = self.state != AgentState::Running && !self.operations.is_empty();
        if terminating || overtakes {
            self.report = Report::Outdated;
        } else if self.report == Report::Due {
            self.report = Report::Sent;
        }
    }

    /// The next report starts afresh, unless the master may still read an outdated one in its place, or it is a first
    /// registration, which does not list tasks.
    pub(super) fn report_lost(&mut self) {
        self.report = match self.report {
            Report::Changed | Report::Outdated if self.report_unanswered => Report::Outdated,
            Report::Outdated if self.id.is_none() => Report::Outdated,
            _ => Report::Due,
        };
    }

    /// The launches that follow an ignored answer are ignored too.
    pub(super) fn registration_ignored(&mut self) {
        if self.id.is_none() && self.master.is_none() {
            self.report = Report::Outdated;
        }
    }

    pub(in crate::agent) fn report_changed(&mut self) {
        if self.report == Report::Sent {
            self.report = Report::Changed;
        } else if self.report == Report::Due && self.report_unanswered {
            self.report = Report::Outdated;
        }
    }

    /// The master keeps its own reservations while it waits for the status of an operation. A report that overtook
    /// that status has to be repeated after it.
    pub(in crate::agent) fn report_overtook_operation(&mut self) {
        self.report = Report::Outdated;
    }

    /// The master applied this operation when it sent it, and does not undo it.
    pub(in crate::agent) fn report_dropped_operation(&mut self) {
        self.report = Report::Outdated;
    }

    /// The master takes a launch that has ended here for one that is on its way. It keeps that executor until another report.
    pub(super) fn report_overtook_update(&mut self) {
        self.report = Report::Outdated;
    }

    /// The master does not list an executor that runs.
    pub(in crate::agent) fn report_forgotten_executor(&mut self) {
        self.report = Report::Outdated;
    }

    /// The master does not list a task that is here, and would free its ID at the confirmation.
    pub(super) fn report_late_launch(&mut self, master: &Pid) {
        self.report = Report::Outdated;
        self.next_repeat = self.now;
        self.report_again_if_needed(master);
    }

    /// A leader answers a report before it launches. An earlier launch from its address belongs to a previous term, and
    /// the leader would kill that task if the report lacks it.
    pub(in crate::agent) fn awaits_new_leader(&self) -> bool {
        let terms = self.answered_by.as_ref().zip(self.master.as_ref());
        terms.is_some_and(|(answered_by, master)| *answered_by != master.info.id)
    }

    pub(super) fn leader_answered(&mut self) {
        self.answered_by = self.master.as_ref().map(|master| master.info.id.clone());
    }

    /// `named` is the report that the master has applied, if it says so.
    pub(super) fn report_answered(&mut self, named: Option<ReportId>) {
        self.leader_answered();

        // The answer to the latest report usually follows before the next ping, which would repeat it.
        let numbers = &mut self.report_numbers;
        numbers.master_is_behind = named.is_some_and(|named| named != numbers.latest);
        if numbers.master_is_behind {
            return;
        }

        // The launches that follow name this report. The next answer must make them recognizable.
        numbers.content = None;
        self.report_unanswered = false;
        if self.report == Report::Changed {
            self.report = Report::Outdated;
        }
    }

    /// The terminal updates of an exited executor's tasks can be in progress. The master rejects a report until then.
    fn has_live_task_without_executor(&self) -> bool {
        let frameworks = self.frameworks.values();
        frameworks
            .flat_map(|framework| framework.executors.values())
            .any(|executor| {
                executor.state == ExecutorState::Terminated && !executor.launched_tasks.is_empty()
            })
    }

    /// Called for each ping.
    pub(super) fn report_again_if_needed(&mut self, from: &Pid) {
        let needed = self.state == AgentState::Running
            && (matches!(self.report, Report::Due | Report::Outdated)
                || self.report_numbers.master_is_behind)
            && self.now >= self.next_repeat
            && !self.has_live_task_without_executor();
        let Some(master) = self
            .master
            .clone()
            .filter(|master| needed && master.pid.address() == from.address())
        else {
            return;
        };
        if self.disputing_master.is_some() {
            return self.disconnect_if_harmless(&master.pid);
        }
        // An old answer can make the agent registered before it has authenticated. The master would refuse the report.
        if !self.is_authenticated() {
            return;
        }
        self.note("Re-registering because the master may have missed a change of this agent");
        self.next_repeat = self.now + REPEAT_INTERVAL;
        self.effects.push(Effect::Link {
            to: master.pid.clone(),
            reconnect: false,
        });
        // The master ignores the reported reservations while it waits for a status, and that status may have been lost.
        self.report_operations();
        self.send_report(&master.pid);
        // The master may still read an outdated report that it has not answered, and then ignores this one.
        self.report = match self.report {
            Report::Outdated if self.report_unanswered => Report::Changed,
            _ => Report::Due,
        };
        self.report_sent();
    }
}
