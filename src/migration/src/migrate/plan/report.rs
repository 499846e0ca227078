//! Findings, each with all machines or tasks that have it, for people and as JSON.

use std::collections::BTreeMap;
use std::fmt::Display;

use cli::mesos::Failure;
use cli::mesos::output::{self, Format, counted, say};
use daemon::forks::Daemon;
use serde::Serialize;

use crate::migrate::fleet::Machine;

/// How many machines or tasks of a finding are listed without `-o wide`.
const MOST_LISTED: usize = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// A daemon would not start, or a task would certainly fail although its framework does not expect that.
    Problem,
    Warning,
    NotChecked,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Finding {
    pub severity: Severity,
    /// `cluster`, `master` or `agent`; for tasks `restart` or `next_launch`.
    pub scope: &'static str,
    /// Findings about tasks have a stable name.
    pub cause: Option<&'static str>,
    pub message: String,
}

impl Finding {
    pub fn new(severity: Severity, message: impl Display) -> Self {
        let message = stout::secrets::hide(&message.to_string());
        Self {
            severity,
            scope: "cluster",
            cause: None,
            message,
        }
    }

    pub fn problem(message: impl Display) -> Self {
        Self::new(Severity::Problem, message)
    }

    pub fn warning(message: impl Display) -> Self {
        Self::new(Severity::Warning, message)
    }

    pub fn not_checked(message: impl Display) -> Self {
        Self::new(Severity::NotChecked, message)
    }

    pub fn with_cause(self, scope: &'static str, cause: &'static str) -> Self {
        Self {
            scope,
            cause: Some(cause),
            ..self
        }
    }
}

#[derive(PartialEq, Serialize)]
struct MachineName<'a> {
    name: &'a str,
    address: Option<String>,
    agent_id: Option<&'a str>,
    /// Why its flags are unknown.
    error: Option<String>,
}

#[derive(Clone, Copy, Serialize)]
pub struct TaskName<'a> {
    pub id: &'a str,
    pub name: &'a str,
    pub framework_id: &'a str,
    pub framework_name: &'a str,
    pub agent_id: &'a str,
    pub hostname: Option<&'a str>,
    pub has_ended: bool,
}

#[derive(Default, Serialize)]
struct Affected<'a> {
    machines: Vec<MachineName<'a>>,
    tasks: Vec<TaskName<'a>>,
}

pub struct Report<'a> {
    machines: &'a [Machine],
    findings: BTreeMap<Finding, Affected<'a>>,
}

impl<'a> Report<'a> {
    pub fn new(machines: &'a [Machine]) -> Self {
        Self {
            machines,
            findings: BTreeMap::new(),
        }
    }

    pub fn add(&mut self, finding: Finding) {
        self.findings.entry(finding).or_default();
    }

    pub fn add_machine(&mut self, finding: Finding, machine: &'a Machine) {
        let scope = match machine.daemon() {
            Daemon::Master => "master",
            Daemon::Agent => "agent",
        };
        let name = MachineName {
            name: &machine.name,
            address: machine.address(),
            agent_id: machine.agent().map(|agent| agent.id.as_str()),
            error: machine.flags.as_ref().err().map(ToString::to_string),
        };
        let listed = &mut self
            .findings
            .entry(Finding { scope, ..finding })
            .or_default()
            .machines;
        // Several checks can make the same finding.
        if listed.last() != Some(&name) {
            listed.push(name);
        }
    }

    pub fn add_task(&mut self, finding: Finding, task: TaskName<'a>) {
        self.findings.entry(finding).or_default().tasks.push(task);
    }

    fn count(&self, severity: Severity) -> usize {
        self.findings
            .keys()
            .filter(|finding| finding.severity == severity)
            .count()
    }

    pub fn problems(&self) -> usize {
        self.count(Severity::Problem)
    }

    /// How many daemons of a kind were checked, and how many there are.
    fn coverage(&self, daemon: Daemon) -> (usize, usize) {
        let all = || {
            self.machines
                .iter()
                .filter(|machine| machine.daemon() == daemon)
        };
        (
            all().filter(|machine| machine.flags.is_ok()).count(),
            all().count(),
        )
    }

    pub fn print(&self, format: Format) -> Result<(), Failure> {
        if format == Format::Json {
            return self.print_json();
        }
        let [(masters, all_masters), (agents, all_agents)] =
            [Daemon::Master, Daemon::Agent].map(|daemon| self.coverage(daemon));
        say(&format!(
            "Checked the flags of {masters} of {} and {agents} of {}.",
            counted(all_masters, "master"),
            counted(all_agents, "agent")
        ))?;
        for (finding, affected) in &self.findings {
            print_finding(
                finding,
                affected,
                if format == Format::Wide {
                    usize::MAX
                } else {
                    MOST_LISTED
                },
            )?;
        }
        output::heading(&format!(
            "{}, {}, {} not checked.",
            counted(self.problems(), "problem"),
            counted(self.count(Severity::Warning), "warning"),
            self.count(Severity::NotChecked)
        ))
    }

    fn print_json(&self) -> Result<(), Failure> {
        #[derive(Serialize)]
        struct Entry<'a> {
            #[serde(flatten)]
            finding: &'a Finding,
            #[serde(flatten)]
            affected: &'a Affected<'a>,
        }
        let coverage = |daemon| {
            let (checked, total) = self.coverage(daemon);
            serde_json::json!({ "checked": checked, "total": total })
        };
        let findings: Vec<_> = self
            .findings
            .iter()
            .map(|(finding, affected)| Entry { finding, affected })
            .collect();
        output::json(&serde_json::json!({
            "masters": coverage(Daemon::Master),
            "agents": coverage(Daemon::Agent),
            "problems": self.problems(),
            "findings": findings,
        }))
    }
}

fn print_finding(finding: &Finding, affected: &Affected<'_>, most: usize) -> Result<(), Failure> {
    let label = match finding.severity {
        Severity::Problem => "PROBLEM",
        Severity::Warning => "WARNING",
        Severity::NotChecked => "NOT CHECKED",
    };
    let all = affected.machines.len() + affected.tasks.len();
    let noun = if affected.tasks.is_empty() {
        finding.scope
    } else {
        "task"
    };
    let extent = if all == 0 {
        String::new()
    } else {
        format!(" ({})", counted(all, noun))
    };
    let message = finding.message.trim_end_matches('.').replace('\n', " ");
    output::heading(&format!("{label}{extent}: {message}."))?;
    let machines = affected
        .machines
        .iter()
        .map(|machine| match &machine.error {
            Some(error) if finding.severity == Severity::NotChecked => {
                format!("{}: {error}", machine.name)
            }
            _ => machine.name.to_owned(),
        });
    let tasks = affected.tasks.iter().map(|task| {
        format!(
            "{} of framework '{}' on {}{}",
            task.id,
            task.framework_name,
            task.hostname.unwrap_or(task.agent_id),
            if task.has_ended { " (ended)" } else { "" }
        )
    });
    machines
        .chain(tasks)
        .take(most)
        .try_for_each(|line| say(&format!("  {line}")))?;
    if all > most {
        say(&format!("  and {} more; -o wide lists all", all - most))?;
    }
    Ok(())
}
