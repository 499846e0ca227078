//! A scenario and its text form. The same text always gives the same run. [`grammar`] has the words.
//!
//! ```text
//! cluster seed=7 agents=2 latency=5
//! framework f0 v0 checkpoint
//! 2000 launch f0 a1 t0 command
//! 3000 reset leader a1
//! ```
//!
//! `generate` decides the scenario of a seed, `steps` plays it, and `shrink` shortens one that
//! fails. Start with `steps`.

pub(crate) mod generate;
mod grammar;
pub(crate) mod shrink;
pub(crate) mod steps;

use std::fmt;
use std::str::FromStr;

use crate::test_worlds::Words;
use grammar::{LARGEST, Nodes};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// The `cluster` line.
    pub(crate) cluster: String,
    /// The `framework` lines.
    pub(crate) frameworks: Vec<String>,
    /// The time in milliseconds and the command of each step, in order.
    pub(crate) steps: Vec<(u64, String)>,
}

impl Scenario {
    /// The number of steps.
    pub fn step_count(&self) -> usize {
        self.steps.len()
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.cluster)?;
        self.frameworks
            .iter()
            .try_for_each(|line| writeln!(f, "{line}"))?;
        self.steps
            .iter()
            .try_for_each(|(at, command)| writeln!(f, "{at} {command}"))
    }
}

/// A line that is not part of a scenario.
#[derive(Debug)]
pub struct ScenarioError {
    line: usize,
    cause: String,
}

impl fmt::Display for ScenarioError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.cause)
    }
}

impl std::error::Error for ScenarioError {}

impl FromStr for Scenario {
    type Err = ScenarioError;

    fn from_str(text: &str) -> Result<Self, ScenarioError> {
        let mut scenario = Self {
            cluster: String::new(),
            frameworks: Vec::new(),
            steps: Vec::new(),
        };
        let mut nodes = Nodes {
            agents: 1,
            frameworks: Vec::new(),
        };
        let text = text.replace("\r\n", "\n");
        for (line, text) in (1..).zip(text.split(['\n', '\r'])) {
            let text = text.split('#').next().unwrap_or_default().trim();
            let added = scenario.add(text, &mut nodes);
            added.map_err(|cause| ScenarioError { line, cause })?;
        }
        if scenario.cluster.is_empty() {
            scenario.cluster.push_str("cluster");
        }
        scenario.steps.sort_by_key(|(at, _)| *at);
        Ok(scenario)
    }
}

impl Scenario {
    fn add(&mut self, line: &str, nodes: &mut Nodes) -> Result<(), String> {
        let (first, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        let second = rest.split_whitespace().next().unwrap_or_default();
        match (first, first.parse()) {
            ("", _) => {}
            ("cluster", _) if !self.cluster.is_empty() => {
                return Err("this is a second 'cluster' line".to_owned());
            }
            ("cluster", _) => {
                nodes.check(line)?;
                nodes.agents = Words::new(line).number("agents").unwrap_or(1);
                line.clone_into(&mut self.cluster);
            }
            ("framework", _) if nodes.frameworks.iter().any(|name| name == second) => {
                return Err(format!("{second} is declared twice"));
            }
            ("framework", _) => {
                // f9 is the framework that `ending` adds.
                if let [b'f', b'0'..=b'8'] = second.as_bytes() {
                    nodes.frameworks.push(second.to_owned());
                }
                nodes.check(line)?;
                self.frameworks.push(line.to_owned());
            }
            (_, Ok(_)) if ["cluster", "framework"].contains(&second) => {
                return Err(format!("a '{second}' line has no time"));
            }
            (_, Ok(at @ ..=LARGEST)) => {
                nodes.check(rest)?;
                self.steps.push((at, rest.trim().to_owned()));
            }
            _ => {
                return Err(format!(
                    "'{line}' does not start with 'cluster', 'framework' or a time of up to {LARGEST} milliseconds"
                ));
            }
        }
        Ok(())
    }
}
