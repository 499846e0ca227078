//! Whether a scheduler may act at all, and whether each of its kills has a cause.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use outcomes::fit;
use outcomes::update::STABLE_SECONDS;
use service_core::Definition;
use service_core::placement::Launch;
use service_core::scheduler::{Effect, Report, Scheduler, Task, Update};
use service_core::template::Template;

use crate::cluster::Replica;
use crate::files::hostname;
use crate::world::{Path, TERMINAL, World, seconds};

/// A scheduler confirms a kill with a list of the agents and a reconciliation. It cannot know of
/// a change after that list, or of one whose update is still queued at the agent.
const NEWS_DELAY: Duration = seconds(3);

/// What the checks remember about one scheduler.
pub struct Witness {
    machine: usize,
    pub definition: Definition,
    framework_id: String,
    hash: String,
    version: String,
    known_versions: Vec<String>,
    /// When the master produced its latest list of agents.
    pub listed_at: Duration,
    /// The tasks that it has decided to kill.
    condemned: BTreeSet<String>,
    pub has_seen_failure: bool,
    /// No agent will report that failure again, so a later scheduler must know of it.
    pub has_acknowledged_failure: bool,
    /// It has several replicas that it has not given up, and they are on the same agent.
    pub has_all_on_one_agent: bool,
}

impl Witness {
    pub fn new(machine: usize, template: &Template, history: &[Arc<Template>]) -> Self {
        Self {
            machine,
            definition: template.definition.clone(),
            framework_id: String::new(),
            hash: template.definition.hash(),
            version: template.version.clone(),
            known_versions: history.iter().map(|old| old.version.clone()).collect(),
            listed_at: Duration::ZERO,
            condemned: BTreeSet::new(),
            has_acknowledged_failure: false,
            has_seen_failure: false,
            has_all_on_one_agent: false,
        }
    }

    fn knows_as_serving(&self, replica: &Replica) -> bool {
        let is_old_news = |since| since + NEWS_DELAY < self.listed_at;
        replica.serving_since.is_some_and(is_old_news)
    }

    fn may_count(&self, replica: &Replica) -> bool {
        let is_recent = |time| time + NEWS_DELAY >= self.listed_at;
        replica.last_served.is_some_and(is_recent) && !self.condemned.contains(&replica.id)
    }
}

impl World {
    pub fn note_subscription(&mut self, witness: &mut Witness, framework_id: &str) {
        witness.framework_id = framework_id.to_owned();
        let Some(facts) = self.facts.get_mut(&*witness.definition.name) else {
            return;
        };
        facts.subscribed.insert(witness.hash.clone());
        facts.was_run_by_hand |= witness.machine == TERMINAL;
        facts.known_versions.clone_from(&witness.known_versions);
    }

    /// The scheduler is sending a launch or a kill.
    pub fn check_authority(&mut self, witness: &Witness) {
        self.check_lease(witness.machine);
        let name = &*witness.definition.name;
        let is_service = witness.machine != TERMINAL && !witness.definition.is_job();
        if is_service && !self.facts[name].permitted.contains(&witness.hash) {
            self.fail(format!("{name} runs a definition that nobody has applied"));
        }
    }

    pub fn check_effects(&mut self, witness: &mut Witness, core: &Scheduler, effects: &[Effect]) {
        let agents: BTreeSet<_> = core.live().map(|task| &task.agent).collect();
        witness.has_all_on_one_agent = agents.len() == 1 && core.live().count() > 1;

        let mut is_update = false;
        for effect in effects {
            match effect {
                Effect::Report(Report::UpdateFailed(..)) => witness.has_seen_failure = true,
                Effect::Report(Report::Replaced(_)) => is_update = true,
                Effect::Launch(launch) => self.check_launch_rules(witness, core, launch),
                // The master forgets the kill of an unreachable task, which may return.
                Effect::Report(Report::Ended(task, _)) => {
                    witness.condemned.remove(&task.id);
                    self.note_lost_machine(witness, task);
                }
                // A single task is killed when its user says so.
                Effect::Kill(task) if witness.definition.replicas.is_some() => {
                    self.check_kill(witness, core, task, is_update);
                }
                _ => {}
            }
        }
    }

    /// With a replica on each machine, lost machines can fail an update.
    fn note_lost_machine(&mut self, witness: &Witness, task: &Task) {
        let is_lost = self
            .replicas
            .iter()
            .any(|one| one.id == task.id && !self.is_connected(one.agent));
        let facts = self.facts.get_mut(&*witness.definition.name);
        if let Some(facts) = facts.filter(|_| is_lost && witness.definition.is_per_host()) {
            let version = outcomes::version::of_task(&task.id);
            facts.failed_versions.extend(version.map(str::to_owned));
        }
    }

    fn check_kill(
        &mut self,
        witness: &mut Witness,
        core: &Scheduler,
        task: &Task,
        is_update: bool,
    ) {
        let is_repeated = !witness.condemned.insert(task.id.clone());
        let may_lack_one = is_update || is_repeated && core.update_state() == Update::Rolling;
        let is_needed = match witness.definition.replicas().count() {
            Some(count) => self.others(witness).count() + usize::from(may_lack_one) < count,
            None => self.unserved_hosts(witness) > usize::from(may_lack_one),
        };
        if is_update && witness.definition.is_per_host() {
            self.took(Path::ReplacedOnHost);
        }

        let victim = self.replicas.iter().find(|one| one.id == task.id);
        // A replica that was last seen healthy may return from a partition.
        let seems_healthy = |one: &Replica| task.healthy.unwrap_or(!one.has_check());
        let is_serving = |one: &Replica| !is_repeated && witness.knows_as_serving(one);
        let healthy = victim.filter(|one| seems_healthy(one) || is_serving(one));
        let fault = healthy.and_then(|victim| match is_update {
            _ if is_needed => Some("although it is needed"),
            _ if !is_serving(victim) => None,
            true => self.fault_of_replacement(witness, core, victim),
            false => fault_of_surplus(&witness.definition, victim),
        });
        if let Some(fault) = fault {
            let name = &witness.definition.name;
            self.fail(format!("a healthy replica of {name} is killed {fault}"));
        }
    }

    /// Each replica that the scheduler has not given up counts, whether it knows its host or not.
    fn check_launch_rules(&mut self, witness: &Witness, core: &Scheduler, launch: &Launch) {
        let (definition, agent) = (&witness.definition, &launch.tasks[0].0.agent_id.value);
        let beside = core.live().filter(|task| task.agent == *agent).count();
        let extra = core.live().count().saturating_sub(core.wanted_count());
        let is_unique = !definition.unique.is_empty() || definition.is_per_host();
        let fault = if definition.is_stopped() {
            "although it is stopped"
        } else if is_unique && beside > 1 {
            "beside another replica"
        } else if !is_unique && !definition.is_pinned() && extra > definition.surge() {
            "beyond its surge"
        } else {
            return;
        };
        self.fail(format!("{} launches {fault}", definition.name));
    }

    /// The replicas that still serve, for all that the scheduler can know.
    fn others<'a>(&'a self, witness: &'a Witness) -> impl Iterator<Item = &'a Replica> {
        let own = self.tasks_of(&witness.framework_id);
        own.filter(|replica| witness.may_count(replica))
    }

    /// Whether the agent has been active for so long that the scheduler must know it.
    fn is_known_as_active(&self, witness: &Witness, agent: usize) -> bool {
        let since = self.agents[agent].active_since;
        since.is_some_and(|since| since + NEWS_DELAY * 2 < witness.listed_at)
    }

    /// For a service that has a replica on each machine.
    fn unserved_hosts(&self, witness: &Witness) -> usize {
        let hosts = (0..self.agents.len()).filter(|agent| {
            self.is_known_as_active(witness, *agent)
                && fit::allow(
                    &witness.definition.on,
                    &hostname(*agent),
                    &self.attributes(*agent),
                )
                && !self.others(witness).any(|replica| replica.agent == *agent)
        });
        hosts.count()
    }

    fn fault_of_replacement(
        &self,
        witness: &Witness,
        core: &Scheduler,
        victim: &Replica,
    ) -> Option<&'static str> {
        let is_proven = |replica: &Replica| {
            let is_stable = |since| since + seconds(STABLE_SECONDS) <= self.now;
            witness.may_count(replica) && replica.first_healthy.is_some_and(is_stable)
        };
        let mut new = self.replicas.iter().filter(|replica| {
            let is_absent = witness.definition.is_per_host()
                && !self.is_known_as_active(witness, replica.agent);
            let is_live = core.live().any(|task| task.id == replica.id);
            replica.version() == witness.version && is_live && !is_absent
        });

        if victim.version() == witness.version {
            Some("for an update to its own version")
        } else if witness.has_seen_failure {
            Some("for an update that has failed")
        } else if !new.all(is_proven) {
            Some("before the new replicas have proven themselves")
        } else {
            None
        }
    }
}

fn fault_of_surplus(definition: &Definition, victim: &Replica) -> Option<&'static str> {
    let is_named =
        !definition.is_stopped() && definition.hosts().contains(&*hostname(victim.agent));
    (is_named && victim.volume().is_some()).then_some("as a surplus on a named host")
}
