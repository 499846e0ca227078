//! A scenario and its text form. The same text always gives the same run.
//!
//! ```text
//! cluster seed=7 agents=2 latency=5
//! framework f0 v0 checkpoint
//! 2000 launch f0 a1 t0 command
//! 3000 reset leader a1
//! ```

use std::fmt;
use std::str::FromStr;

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
pub struct ScenarioError(String);

impl fmt::Display for ScenarioError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "'{}' does not start with 'cluster', 'framework' or a time in milliseconds",
            self.0
        )
    }
}

impl std::error::Error for ScenarioError {}

impl FromStr for Scenario {
    type Err = ScenarioError;

    fn from_str(text: &str) -> Result<Self, ScenarioError> {
        let mut scenario = Self {
            cluster: "cluster".to_owned(),
            frameworks: Vec::new(),
            steps: Vec::new(),
        };
        let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
        for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let (first, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
            match (first, first.parse()) {
                ("cluster", _) => line.clone_into(&mut scenario.cluster),
                ("framework", _) => scenario.frameworks.push(line.to_owned()),
                (_, Ok(at)) => scenario.steps.push((at, rest.trim().to_owned())),
                (_, Err(_)) => return Err(ScenarioError(line.to_owned())),
            }
        }
        scenario.steps.sort_by_key(|(at, _)| *at);
        Ok(scenario)
    }
}
