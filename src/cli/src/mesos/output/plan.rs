//! What a change touches, and the question before one that cannot be undone.

use std::collections::HashSet;

use serde::Serialize;

use super::table::Table;
use super::terminal;
use super::{Format, counted, note, say};
use crate::mesos::cluster::Snapshot;
use crate::mesos::cluster::names::{Named, Prefix};
use crate::mesos::cluster::reserved::{self, Reserved};
use crate::mesos::commands::reservation;
use crate::mesos::commands::{framework, task};
use crate::mesos::model::{Agent, Framework, Task};
use crate::mesos::output::{self};
use crate::mesos::{Failure, Kind};

/// Rows of each list above a question, and in `show`.
pub const BRIEF: usize = 15;

#[derive(Clone, Copy, clap::Args)]
pub struct Preview {
    /// Show what would be affected, and change nothing
    #[arg(long)]
    pub plan: bool,
    /// Skip confirmation; requires the full name or ID
    #[arg(short, long)]
    pub yes: bool,
}

impl Preview {
    /// Finds the target of a change.
    pub fn find<'a, T: Named>(self, items: &'a [T], typed: &str) -> Result<&'a T, Failure> {
        let prefix = match self {
            Self { yes: true, .. } => Prefix::Refuse,
            Self { plan: true, .. } => Prefix::Accept,
            _ => Prefix::Confirm,
        };
        prefix.find(items, typed)
    }

    /// Whether to make a change that can be undone.
    pub fn allows(
        self,
        change: &str,
        touched: &Touched<'_>,
        format: Format,
    ) -> Result<bool, Failure> {
        if self.plan && format == Format::Json {
            touched.print_json(&serde_json::json!({ "change": change }))?;
        } else if self.plan {
            say(change)?;
            touched.print(usize::MAX, format)?;
            output::heading(&format!("{}Nothing was changed.", touched.summary()))?;
            touched.warning_lines().try_for_each(|line| say(&line))?;
        } else {
            touched.warning_lines().for_each(|line| note(&line));
        }
        Ok(!self.plan)
    }

    /// Whether to make a change that cannot be undone.
    pub fn confirms(
        self,
        change: &str,
        touched: &Touched<'_>,
        format: Format,
    ) -> Result<bool, Failure> {
        if self.plan || self.yes {
            return self.allows(change, touched, format);
        }
        if terminal::present() && format != Format::Json {
            touched.print(BRIEF, format)?;
            say("")?;
        }
        note(&output::escaped(change));
        touched.warning_lines().for_each(|line| note(&line));
        let warning = format!("{}This cannot be undone.", touched.summary());
        if !terminal::present() {
            return Err(Kind::NotConfirmed
                .because(warning)
                .and("There is no terminal for the confirmation prompt: confirm with --yes"));
        }
        terminal::confirm(&format!("{warning} Continue?")).map(|()| true)
    }
}

/// The part of a cluster that belongs to some agents, a framework or a role.
#[derive(Default, Serialize)]
pub struct Touched<'a> {
    /// Only if the change is not to a single named agent.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub agents: Vec<&'a Agent>,
    pub tasks: Vec<&'a Task>,
    pub frameworks: Vec<&'a Framework>,
    pub reservations: Vec<Reserved>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl<'a> Touched<'a> {
    /// The chosen tasks that have not ended, and their frameworks.
    pub fn tasks(snapshot: &'a Snapshot, chosen: impl Fn(&Task) -> bool) -> Self {
        let tasks: Vec<_> = snapshot
            .tasks
            .iter()
            .filter(|task| task.is_current() && chosen(task))
            .collect();
        let owners: HashSet<_> = tasks.iter().map(|task| &task.framework_id).collect();
        let frameworks = snapshot
            .frameworks
            .iter()
            .filter(|framework| owners.contains(&framework.id))
            .collect();
        Self {
            tasks,
            frameworks,
            ..Self::default()
        }
    }

    pub fn agents(snapshot: &'a Snapshot, agents: &[&Agent]) -> Self {
        let ids: HashSet<_> = agents.iter().map(|agent| &agent.id).collect();
        Self {
            reservations: agents.iter().copied().flat_map(reserved::of).collect(),
            ..Self::tasks(snapshot, |task| ids.contains(&task.slave_id))
        }
    }

    /// A role with those below it.
    pub fn role(snapshot: &'a Snapshot, role: &str) -> Self {
        let within =
            |other: &String| other == role || resources::roles::is_strict_subrole_of(other, role);
        Self {
            frameworks: snapshot
                .frameworks
                .iter()
                .filter(|framework| framework.is_current() && framework.roles.iter().any(within))
                .collect(),
            reservations: snapshot
                .agents
                .iter()
                .flat_map(reserved::of)
                .filter(|reserved| within(&reserved.role))
                .collect(),
            ..Self::tasks(snapshot, |task| within(&task.role))
        }
    }

    fn warning_lines(&self) -> impl Iterator<Item = String> {
        self.warnings
            .iter()
            .map(|text| format!("Warning: {}", output::escaped(text)))
    }

    fn summary(&self) -> String {
        let counts = [
            (self.tasks.len(), "task"),
            (self.frameworks.len(), "framework"),
            (self.reservations.len(), "reservation"),
        ];
        let parts: Vec<_> = counts
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, noun)| counted(*count, noun))
            .collect();
        if parts.is_empty() {
            String::new()
        } else {
            format!("Touches {}. ", parts.join(", "))
        }
    }

    pub fn print(&self, most: usize, format: Format) -> Result<(), Failure> {
        let mut agents = Table::new(&["Agent ID", "Hostname", "State", "Attributes"], &[]);
        for agent in &self.agents {
            agents.row(&[
                &agent.id,
                &agent.hostname,
                &agent.state,
                &agent.attributes_text(),
            ]);
        }
        // Nobody should confirm a change to agents that are not shown.
        agents.section("Agents", usize::MAX, format)?;
        task::table(self.tasks.iter().copied()).section("Tasks", most, format)?;
        framework::table(self.frameworks.iter().copied()).section("Frameworks", most, format)?;
        reservation::table(&self.reservations).section("Reservations", most, format)
    }

    /// Prints one object with the keys of `subject` and these lists.
    pub fn print_json(&self, subject: &impl Serialize) -> Result<(), Failure> {
        #[derive(Serialize)]
        struct Joined<A, B> {
            #[serde(flatten)]
            subject: A,
            #[serde(flatten)]
            lists: B,
        }
        output::json(&Joined {
            subject,
            lists: self,
        })
    }
}
