//! Model schedulers and the master's part of the policy, on a virtual clock.

use std::time::Duration;

use allocator::{Allocation, HeldOffer, Response, Trigger, Work};
use resources::Resources;

use crate::script::{Random, Script, resources};

const TICK: Duration = Duration::from_millis(20);
pub const ENDLESS: usize = usize::MAX;

/// A framework that is named after its role.
#[derive(Clone, Copy)]
pub struct Team {
    /// Tasks that it has yet to launch.
    pub wants: usize,
    pub cpus: u64,
    /// The mean duration of a task.
    pub seconds: u64,
    /// Seconds until it responds to an offer.
    pub thinks: f64,
    /// It responds only when it has usable offers on this many agents.
    pub gathers: usize,
    /// It holds the offers that it cannot use yet.
    pub keeps: bool,
    /// It returns several offers of one agent, so that they merge.
    pub merges: bool,
    pub refuses: u64,
    pub suppresses: bool,
    pub launched: usize,
    pub offers: usize,
    pub rescinded: usize,
}

pub const POLITE: Team = Team {
    wants: 0,
    cpus: 1,
    seconds: 1 << 20,
    thinks: 0.0,
    gathers: 0,
    keeps: false,
    merges: false,
    refuses: 5,
    suppresses: true,
    launched: 0,
    offers: 0,
    rescinded: 0,
};
pub const DECLINER: Team = Team {
    suppresses: false,
    ..POLITE
};
pub const HOARDER: Team = Team {
    thinks: 1e9,
    ..DECLINER
};
pub const BATCH: Team = Team {
    wants: ENDLESS,
    seconds: 4,
    ..POLITE
};

pub struct Model {
    pub run: Script,
    teams: Vec<(String, Team)>,
    /// Each with the time at which it was made.
    pub offers: Vec<(Duration, Allocation)>,
    /// Each with the time at which it ends.
    pub tasks: Vec<(Duration, Allocation)>,
    random: Random,
}

fn task(team: &Team, role: &str) -> Resources {
    resources(&format!("cpus:{};mem:{}", team.cpus, 512 * team.cpus)).allocated(role)
}

impl Model {
    /// Each agent has four CPUs.
    pub fn new(policy: &str, agents: usize, commands: &[&str]) -> Self {
        Self::with_agents(policy, agents, "cpus:4;mem:4096", commands)
    }

    pub fn with_agents(policy: &str, agents: usize, size: &str, commands: &[&str]) -> Self {
        let mut run = Script::new();
        run.command(&format!("options shuffle min=cpus:0.01|mem:32 {policy}"));
        (0..agents).for_each(|number| run.command(&format!("agent {number} {size};ports:[1-100]")));
        commands.iter().for_each(|command| run.command(command));
        Self {
            run,
            teams: Vec::new(),
            offers: Vec::new(),
            tasks: Vec::new(),
            random: Random(1),
        }
    }

    pub fn add(&mut self, role: &str, team: Team) -> &mut Self {
        let options = allocator::FrameworkOptions {
            roles: [role.to_owned()].into(),
            ..Default::default()
        };
        self.run
            .allocator
            .add_framework(role.into(), options, &Default::default(), true);
        self.teams.push((role.to_owned(), team));
        self
    }

    pub fn add_many(&mut self, count: usize, team: Team) -> &mut Self {
        (0..count).fold(self, |model, number| {
            model.add(&format!("team{number}"), team)
        })
    }

    pub fn team(&mut self, role: &str) -> &mut Team {
        &mut self
            .teams
            .iter_mut()
            .find(|(name, _)| name == role)
            .unwrap()
            .1
    }

    pub fn want(&mut self, role: &str, tasks: usize) -> &mut Self {
        self.team(role).wants += tasks;
        self.run.allocator.revive(&role.into(), &Default::default());
        self
    }

    pub fn running(&self, role: &str) -> usize {
        self.tasks
            .iter()
            .filter(|(_, task)| &*task.role == role)
            .count()
    }

    pub fn pass(&mut self, seconds: f64) -> &mut Self {
        let end = self.run.now + Duration::from_secs_f64(seconds);
        while self.run.now < end {
            self.run.now += TICK;
            let (now, allocator) = (self.run.now, &mut self.run.allocator);
            for (_, task) in self.tasks.extract_if(.., |(end, _)| *end <= now) {
                allocator.recover_resources(
                    &task.framework,
                    &task.agent,
                    &task.resources,
                    None,
                    now,
                );
                allocator.record_freed(&task.agent);
            }
            (0..self.teams.len()).for_each(|team| self.respond(team));
            self.allocate();
        }
        self.run.allocator.check_invariants().unwrap();
        self
    }

    fn respond(&mut self, team: usize) {
        let ((role, team), now, allocator) =
            (&mut self.teams[team], self.run.now, &mut self.run.allocator);
        let thinks = team.thinks;
        let is_due = |(made, offer): &(Duration, Allocation)| {
            *offer.role == **role && (now - *made).as_secs_f64() >= thinks
        };
        let usable = self
            .offers
            .iter()
            .filter(|entry| is_due(entry) && entry.1.resources.contains(&task(team, role)));
        if team.wants > 0
            && team.gathers > 0
            && usable
                .map(|(_, offer)| &offer.agent)
                .collect::<std::collections::BTreeSet<_>>()
                .len()
                < team.gathers
        {
            return;
        }
        let own = self
            .offers
            .iter()
            .filter(|entry| team.merges && is_due(entry));
        let agents: Vec<_> = own.map(|(_, offer)| offer.agent.clone()).collect();
        let is_split =
            |offer: &Allocation| agents.iter().filter(|agent| **agent == offer.agent).count() > 1;
        let before = *team;
        let needed = std::cell::LazyCell::new(|| task(&before, role));
        let is_answered = |offer: &Allocation| {
            !before.keeps
                || is_split(offer)
                || (before.wants > 0 && offer.resources.contains(&needed))
        };
        for (made, offer) in self
            .offers
            .extract_if(.., |entry| is_due(entry) && is_answered(&entry.1))
        {
            let (mut left, mut response) = (
                offer.resources.clone(),
                Response::Unused(&offer.resources, now - made),
            );
            while team.wants > 0
                && !is_split(&offer)
                && let Some(rest) = left.checked_sub(&task(team, role))
            {
                let time = Duration::from_millis(team.seconds * (500 + self.random.below(1000)));
                self.tasks.push((
                    now + time,
                    Allocation {
                        resources: task(team, role),
                        ..offer.clone()
                    },
                ));
                (left, response, team.wants, team.launched) =
                    (rest, Response::Used, team.wants - 1, team.launched + 1);
            }
            allocator.record_response(&offer.framework, role, &offer.agent, response, now);
            let refuse = (team.refuses > 0).then(|| Duration::from_secs(team.refuses));
            allocator.recover_resources(&offer.framework, &offer.agent, &left, refuse, now);
        }
        if team.suppresses && team.wants == 0 {
            allocator.suppress(&role.as_str().into(), &Default::default());
        }
    }

    fn allocate(&mut self) {
        let now = self.run.now;
        if now.subsec_nanos() == 0 {
            self.run.allocator.interval_elapsed();
        }
        while self.run.allocator.is_allocation_due() {
            let slice = self.run.allocator.allocate_slice(now, Work::SLICE);
            for offer in slice.allocations {
                self.team(&offer.role).offers += 1;
                self.offers.push((now, offer));
            }
            if slice.completed == Some(Trigger::Interval) {
                self.rescind(now);
            }
        }
    }

    fn rescind(&mut self, now: Duration) {
        let held = self.offers.iter().map(
            |(
                made,
                Allocation {
                    framework,
                    role,
                    agent,
                    resources,
                },
            )| HeldOffer {
                framework,
                role,
                agent,
                resources,
                age: now - *made,
            },
        );
        let Some((_, mut positions)) = self
            .run
            .allocator
            .offers_to_rescind(&held.collect::<Vec<_>>(), now)
        else {
            return;
        };
        positions.sort_unstable();
        for position in positions.into_iter().rev() {
            let (
                _,
                Allocation {
                    framework,
                    role,
                    agent,
                    resources,
                },
            ) = self.offers.remove(position);
            self.run
                .allocator
                .recover_resources(&framework, &agent, &resources, None, now);
            self.team(&role).rescinded += 1;
        }
    }
}
