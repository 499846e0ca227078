//! Agents on which tasks fail, although they work elsewhere or worked before the agent restarted.
//!
//! The failed launches must belong to a service that has since started elsewhere, or to several
//! different services.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use proto::mesos::task_status::Reason;

use super::{CHANCE, FEWEST};
use crate::index::Index;
use crate::streak::{Streak, Tally};
use crate::{Agent, Baseline, Cause, Check, Condition, Question, Task, Verdict};

/// The failed launches in a row that are reported, unless the agent was just changed.
const LAUNCH_STREAK: usize = 5;
/// If this many services cannot start, the services are not the cause.
const SERVICES: usize = 3;
/// A changed agent is a suspect already, and is examined only once.
const CHANCE_AFTER_CHANGE: f64 = 0.005;
/// For this long after it registers, a restarted agent may report the launches that its restart interrupted.
const INTERRUPTED_SECONDS: f64 = 3.0;

type ByAgent<'a> = BTreeMap<&'a str, Vec<&'a Task<'a>>>;

struct Inquiry<'a, 'b> {
    index: &'b Index<'a>,
    before: Option<&'b Baseline>,
    checks: BTreeMap<&'a str, Check>,
}

pub(super) fn assess(index: &Index<'_>, before: Option<&Baseline>) -> Vec<Check> {
    let mut inquiry = Inquiry {
        index,
        before,
        checks: BTreeMap::new(),
    };
    inquiry.failed_launches();
    for ((framework, name), tasks) in &index.services {
        if tasks
            .iter()
            .any(|task| task.condition() == Condition::Crashed)
        {
            inquiry.failed_runs(framework, name, tasks);
        }
    }
    if before.is_some() {
        inquiry.other_changed_agents();
    }
    inquiry.checks.into_values().collect()
}

/// The number of services that these failed launches belong to. A mistyped image or URI also fails
/// several single commands, whose frameworks end with them, so such failures do not count.
fn unrelated(index: &Index<'_>, failures: &[&Task<'_>]) -> usize {
    let counted = failures.iter().filter(|task| {
        !task.declared_job
            || !index.is_completed(&task.framework_id)
            || task.reason != Some(Reason::ContainerLaunchFailed)
    });
    let services: BTreeSet<_> = counted
        .map(|task| (&task.framework_id, task.service()))
        .collect();
    services.len()
}

impl<'a> Inquiry<'a, '_> {
    fn is_changed(&self, agent: &Agent<'_>) -> bool {
        self.before
            .is_some_and(|before| agent.registered > before.time)
    }

    fn earlier(&self, framework: &str, name: &str) -> Tally {
        let recorded = self
            .before
            .and_then(|before| before.service(framework, name));
        recorded.map(|one| one.launches).unwrap_or_default()
    }

    /// Whether a failure is due to the restart itself, or to a service that failed before the change.
    fn is_excused(&self, agent: &Agent<'_>, task: &'a Task<'a>) -> bool {
        let is_interrupted = !task.ran()
            && task.reason == Some(Reason::ExecutorTerminated)
            && task.started < agent.registered + INTERRUPTED_SECONDS;
        let service = || self.index.subject(&task.framework_id, &task.service());
        task.condition() == Condition::Crashed
            && self
                .before
                .is_some_and(|before| is_interrupted || before.had_failed_launches(service()))
    }

    /// For each agent, a launch that has failed or is pending, of a service that used to work.
    fn doubtful_launches(&self, launched: &ByAgent<'a>) -> HashMap<&'a str, &'a Task<'a>> {
        // In a large batch, some agent's first launch is always pending.
        let has_success = launched.iter().any(|(id, tasks)| {
            self.is_changed(self.index.agents[id]) && tasks.iter().any(|task| task.ran())
        });
        let pending = (self.index.now.tasks.iter())
            .filter(|task| !has_success && task.is_live() && !task.ran());
        let failed = launched
            .values()
            .flatten()
            .copied()
            .filter(|task| task.failed_to_launch());
        let doubtful = pending.chain(failed).filter(|task| {
            let earlier = self.earlier(&task.framework_id, &task.service());
            earlier.succeeded > 0 && (earlier.failed == 0 || task.is_live())
        });
        doubtful.map(|task| (&*task.agent_id, task)).collect()
    }

    /// The recent tasks that active agents have started since they registered.
    fn by_agent(&self, tasks: impl Iterator<Item = &'a Task<'a>>) -> ByAgent<'a> {
        let mut agents = ByAgent::new();
        for task in tasks.filter(|task| self.index.is_recent(task)) {
            let agent = self.index.agents.get(&*task.agent_id);
            if agent.is_some_and(|agent| {
                agent.active && task.started > agent.registered && !self.is_excused(agent, task)
            }) {
                agents.entry(&task.agent_id).or_default().push(task);
            }
        }
        agents
    }

    /// Records the streak with its commonest ending, unless the agent has failed already.
    fn record(
        &mut self,
        agent: &'a Agent<'a>,
        verdict: Verdict,
        what: &str,
        failures: &[&Task<'_>],
    ) {
        let mut alike = BTreeMap::<_, Vec<_>>::new();
        for task in failures {
            let words = task.message.split(' ').filter(|word| {
                !word.contains(|letter: char| letter.is_ascii_digit() || letter == '/')
            });
            alike
                .entry((task.reason, words.collect::<String>()))
                .or_default()
                .push(*task);
        }
        let commonest = alike.into_values().max_by_key(Vec::len).unwrap_or_default();
        let Some(task) = commonest.last() else { return };
        let detail = format!(
            "its last {} {what} failed, {} of them like task {} with {}",
            failures.len(),
            commonest.len(),
            task.id,
            task.ending()
        );
        let check = match verdict {
            Verdict::Failed => Check::failed(agent.subject(), Cause::AgentFails, detail),
            _ => Check::new(Question::Launches, agent.subject(), verdict, detail),
        };
        if self
            .checks
            .get(&*agent.id)
            .is_none_or(|known| known.verdict < verdict)
        {
            self.checks
                .insert(&agent.id, check.shown_by(task, failures[0].started));
        }
    }

    /// Agents on which no task reaches TASK_RUNNING.
    fn failed_launches(&mut self) {
        let (index, tasks) = (self.index, &self.index.now.tasks);
        let mut streaks = self.by_agent(tasks.iter().filter(|task| task.failed_to_launch()));
        for task in tasks.iter().filter(|task| task.ran()) {
            if let Some(failures) = streaks.get_mut(&*task.agent_id) {
                failures.retain(|failure| failure.updated > task.started);
            }
        }
        streaks.retain(|id, failures| {
            failures.len()
                >= if self.is_changed(index.agents[id]) {
                    FEWEST
                } else {
                    LAUNCH_STREAK
                }
        });
        if streaks.is_empty() {
            return;
        }
        let (mut frameworks, mut last_starts) =
            (HashMap::<_, Tally>::new(), HashMap::<_, f64>::new());
        for (key, tasks) in &index.services {
            let (tally, latest) = (
                frameworks.entry(key.0).or_default(),
                last_starts.entry(key).or_default(),
            );
            for task in tasks.iter().filter(|task| task.started >= index.horizon) {
                if task.ran() {
                    tally.succeeded += 1;
                    *latest = latest.max(task.started);
                } else if task.failed_to_launch() && !streaks.contains_key(&*task.agent_id) {
                    tally.failed += 1;
                }
            }
        }
        for (id, mut failures) in streaks {
            failures.sort_by(|a, b| a.started.total_cmp(&b.started));
            let agent = index.agents[id];
            let services: BTreeSet<_> = failures
                .iter()
                .map(|task| (&*task.framework_id, task.service()))
                .collect();
            // An earlier success may be of another version, which says nothing against this agent.
            let can_start = services.iter().any(|key| {
                last_starts[key] > failures[0].started
                    || self.is_changed(agent) && self.earlier(key.0, &key.1).succeeded > 0
            });
            let rates = failures.iter().map(|task| {
                let Tally { succeeded, failed } = frameworks[&*task.framework_id];
                failed as f64 / (failed + succeeded).max(1) as f64
            });
            if (can_start || unrelated(index, &failures) >= SERVICES)
                && rates.product::<f64>() * (index.agents.len() as f64) < CHANCE
            {
                self.record(agent, Verdict::Failed, "launches", &failures);
            }
        }
    }

    /// Agents on which the tasks of one service fail, at whatever step.
    fn failed_runs(&mut self, framework: &str, name: &str, tasks: &[&'a Task<'a>]) {
        let index = self.index;
        let agents = self.by_agent(tasks.iter().copied()).into_iter();
        let streaks: Vec<_> = agents
            .map(|(id, tasks)| (index.agents[id], Streak::of(&tasks, index.now.time)))
            .collect();
        let last_success = streaks
            .iter()
            .map(|(_, streak)| streak.last_success)
            .fold(0.0, f64::max);
        let suspects = streaks
            .iter()
            .filter(|(_, streak)| streak.length() >= FEWEST);
        let (mut usual, earlier) = (Tally::of(tasks), self.earlier(framework, name));
        // Short streaks on unchanged agents are ordinary failures, except for the one in question.
        let stands_out =
            |agent, streak: &Streak<'_>| self.is_changed(agent) || streak.length() >= 2 * FEWEST;
        let suspects: Vec<_> = suspects
            .map(|(agent, streak)| (*agent, streak, stands_out(agent, streak)))
            .collect();
        usual.failed -= suspects
            .iter()
            .filter(|(.., stands_out)| *stands_out)
            .map(|(_, streak, _)| streak.failures.len())
            .sum::<usize>();
        // A new leader has forgotten most completed tasks.
        if earlier.succeeded > usual.succeeded {
            usual = Tally {
                failed: usual.failed.max(earlier.failed),
                ..earlier
            };
        }
        for (agent, streak, stands_out) in suspects {
            let own = if stands_out { 0 } else { streak.failures.len() };
            let usual = Tally {
                failed: usual.failed - own,
                ..usual
            };
            let chance = usual.chance_of(streak.length());
            let works_elsewhere = last_success > streak.failures[1].started;
            let worked = self.is_changed(agent) && earlier.succeeded > 0;
            let verdict =
                if works_elsewhere && chance < CHANCE || worked && chance < CHANCE_AFTER_CHANGE {
                    Verdict::Failed
                } else if worked && usual.failed == 0 {
                    Verdict::Unknown
                } else {
                    continue;
                };
            self.record(
                agent,
                verdict,
                &format!("tasks of service {name}"),
                &streak.failures,
            );
        }
    }

    fn other_changed_agents(&mut self) {
        let now = self.index.now;
        let launched = self.by_agent(now.tasks.iter());
        let doubtful = self.doubtful_launches(&launched);
        for agent in &now.agents {
            if !self.is_changed(agent) {
                continue;
            }
            let Tally { succeeded, failed } = launched
                .get(&*agent.id)
                .map(|tasks| Tally::of(tasks))
                .unwrap_or_default();
            let (verdict, detail) = match (succeeded, failed, doubtful.get(&*agent.id)) {
                (0, _, Some(task)) => (
                    Verdict::Unknown,
                    format!(
                        "no task has succeeded since it registered; task {} has {}",
                        task.id,
                        task.ending()
                    ),
                ),
                (0, 0, _) => (
                    Verdict::NotTested,
                    "no task has started since it registered".to_owned(),
                ),
                (0, ..) => (
                    Verdict::NotTested,
                    format!(
                        "no task has succeeded since it registered, and {failed} failed, which the tasks may explain"
                    ),
                ),
                _ => (
                    Verdict::Passed,
                    format!(
                        "{succeeded} of {} launches have succeeded since it registered",
                        succeeded + failed
                    ),
                ),
            };
            self.checks.entry(&agent.id).or_insert_with(|| {
                Check::new(Question::Launches, agent.subject(), verdict, detail)
            });
        }
    }
}
