//! Random commands by seed: the invariants hold after each, nothing is allocated twice, no role gets more than its quota
//! allows, and looking only at what changed finds the same as looking at everything.

mod script;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use allocator::{AgentId, AgentOptions, Allocation, Allocator, FrameworkId, FrameworkOptions, Options, Quota, Work};
use resources::{Resource, ResourceLimits, ResourceQuantities, Resources};
use script::{Random, resources};

const ROLES: [&str; 5] = ["*", "a", "a/b", "a/c", "d"];
const TOTALS: [&str; 5] = [
    "cpus:4;mem:1024;ports:[1-100]",
    "cpus:1;cpus(a):1;mem:10",
    "cpus:2;disk(a)[v]<SHARED>:10;cpus{REV}:1",
    "cpus:2;mem(a,a/b):64;gpus:1",
    "cpus:0.001;mem:1",
];

/// Guarantees and limits, of which the first are within the second.
const QUOTAS: [(&str, &str); 6] =
    [("", ""), ("cpus:1", ""), ("", "cpus:2;mem:0"), ("cpus:1;mem:16", "cpus:3"), ("cpus:0.5", "cpus:0.5"), ("cpus:100", "mem:64")];

struct World {
    random: Random,
    allocator: Allocator,
    has_quota: bool,
    /// With short slices, commands come in the middle of a round.
    slice: Work,
    now: Duration,
    log: Vec<String>,
}

impl World {
    fn new(seed: u64, has_quota: bool) -> Self {
        let options = Options { shuffle_agents: false, adaptive: seed.is_multiple_of(3), ..Options::default() };
        let slice = if seed.is_multiple_of(2) { Work::VISIT } else { Work::UNLIMITED };
        Self { random: Random(seed), allocator: Allocator::new(options), has_quota, slice, now: Duration::ZERO, log: Vec::new() }
    }

    fn agent(&mut self) -> AgentId {
        AgentId::from(format!("a{}", self.random.below(6)))
    }

    fn framework(&mut self) -> FrameworkId {
        FrameworkId::from(format!("f{}", self.random.below(5)))
    }

    fn framework_options(&mut self) -> FrameworkOptions {
        let mut options = FrameworkOptions { roles: self.random.subset(&ROLES), ..Default::default() };
        options.capabilities.multi_role = true;
        options.capabilities.shared_resources = self.random.below(2) == 0;
        options.capabilities.revocable_resources = self.random.below(2) == 0;
        options.capabilities.reservation_refinement = self.random.below(2) == 0;
        options.capabilities.gpu_resources = self.random.below(2) == 0;
        let suppressed = self.random.subset(&ROLES);
        options.suppressed_roles = options.roles.intersection(&suppressed).cloned().collect();
        options
    }

    fn agent_options(&mut self) -> AgentOptions {
        AgentOptions {
            hostname: format!("h{}", self.random.below(3)),
            multi_role: self.random.below(8) > 0,
            hierarchical_role: self.random.below(4) > 0,
            ..Default::default()
        }
    }

    fn change_quota(&mut self) {
        let role = self.random.pick(&ROLES);
        let (guarantees, limits) = QUOTAS[self.random.below(QUOTAS.len() as u64) as usize];
        self.log.push(format!("{:?} quota {role} guarantees={guarantees} limits={limits}", self.now));
        let guarantees = ResourceQuantities::parse(guarantees).expect("guarantees");
        let quota = Quota { guarantees, limits: ResourceLimits::parse(limits).expect("limits") };
        self.allocator.update_quotas([(role.to_owned(), quota)]);
    }

    fn step(&mut self) {
        if self.has_quota && self.random.below(10) == 0 {
            self.change_quota();
        }
        let (agent, framework) = (self.agent(), self.framework());
        let roles = self.random.subset(&ROLES);
        let action = self.random.below(20);
        self.log.push(format!("{:?} {action} {agent} {framework} {roles:?}", self.now));
        match action {
            0 | 1 => {
                let options = self.agent_options();
                let total = resources(self.random.pick(&TOTALS));
                self.allocator.add_agent(agent, options, total, BTreeMap::new());
            }
            2 if self.random.below(3) == 0 => self.allocator.remove_agent(&agent),
            3 | 4 => {
                let (options, used) = (self.framework_options(), self.used(&framework));
                let active = self.random.below(3) > 0;
                self.allocator.add_framework(framework, options, &used, active);
            }
            5 if self.random.below(3) == 0 => self.allocator.remove_framework(&framework),
            6 => self.allocator.deactivate_framework(&framework),
            7 => self.allocator.activate_framework(&framework),
            8 => {
                let options = self.framework_options();
                self.allocator.update_framework(&framework, options);
            }
            9 => self.allocator.suppress(&framework, &roles),
            10 => {
                let known = self.allocator.contains_framework(&framework);
                let roles = if known { roles } else { BTreeSet::new() };
                self.allocator.revive(&framework, &roles);
            }
            11 => self.allocator.deactivate_agent(&agent),
            12 => self.allocator.activate_agent(&agent),
            13 => {
                let (options, total) = (self.agent_options(), resources(self.random.pick(&TOTALS)));
                self.allocator.update_agent(&agent, options, Some(total));
            }
            14 if self.random.below(4) == 0 => {
                let hosts = (self.random.below(3) > 0).then(|| self.random.subset(&["h0", "h1", "h2"]));
                self.allocator.update_whitelist(hosts);
            }
            15..=18 => self.recover(&agent, &framework),
            _ => self.interval(),
        }
        if self.random.below(3) > 0 {
            let before = (self.available(), self.allowed());
            let made = self.allocator.allocate_slice(self.now, self.slice).allocations;
            self.check(before, &made);
        }
        if let Err(problem) = self.allocator.check_invariants() {
            panic!("{problem}\n{}", self.log.join("\n"));
        }
    }

    fn used(&self, framework: &FrameworkId) -> BTreeMap<AgentId, Resources> {
        (0..6)
            .map(|n| AgentId::from(format!("a{n}")))
            .filter_map(|id| Some((id.clone(), self.allocator.agent_allocation(&id)?.get(framework)?.clone())))
            .collect()
    }

    fn recover(&mut self, agent: &AgentId, framework: &FrameworkId) {
        let held = self.allocator.agent_allocation(agent).and_then(|all| all.get(framework)).cloned();
        let Some((role, held)) = held.and_then(|held| held.allocations().into_iter().next()) else { return };
        let part = match self.random.below(3) {
            0 => resources("cpus:0.5").allocated(&role),
            _ => held,
        };
        let refuse = [None, Some(0), Some(2), Some(10)][self.random.below(4) as usize];
        let refuse = refuse.map(Duration::from_secs);
        self.allocator.recover_resources(framework, agent, &part, refuse, self.now);
    }

    fn interval(&mut self) {
        if self.slice != Work::UNLIMITED {
            self.allocator.allocate(self.now);
        }
        self.now += Duration::from_millis(500 + self.random.below(1000));
        let before = (self.available(), self.allowed());
        let mut thorough = self.allocator.clone();
        thorough.look_at_everything_again();
        let expected = thorough.allocate_all(self.now);
        let made = self.allocator.allocate_all(self.now);
        assert_eq!(made, expected, "{}", self.log.join("\n"));
        self.check(before, &made);
    }

    fn available(&self) -> BTreeMap<AgentId, Resources> {
        (0..6)
            .map(|n| AgentId::from(format!("a{n}")))
            .filter_map(|id| Some((id.clone(), self.allocator.agent_available(&id)?)))
            .collect()
    }

    /// What roles with limits may still be offered.
    fn allowed(&self) -> BTreeMap<Arc<str>, ResourceLimits> {
        let agents: Vec<_> = (0..6).map(|n| AgentId::from(format!("a{n}"))).collect();
        let limited = self.allocator.quotas().iter().map(|(role, quota)| {
            let mut left = quota.limits.clone();
            for agent in &agents {
                let reserved = self.allocator.agent_total(agent).map(|total| total.reserved_to_role_subtree(role));
                reserved.into_iter().for_each(|reserved| left -= &reserved.scalar_quantities());
                for held in self.allocator.agent_allocation(agent).into_iter().flat_map(|all| all.values()) {
                    left -= &counted(&held.allocated_to_role_subtree(role));
                }
            }
            (role.clone(), left)
        });
        limited.collect()
    }

    /// Nothing was offered that was not free, nothing but shared resources twice, and nothing beyond a limit.
    fn check(&self, before: (BTreeMap<AgentId, Resources>, BTreeMap<Arc<str>, ResourceLimits>), made: &[Allocation]) {
        let (mut left, mut allowed) = before;
        for allocation in made {
            let amount = counted(&allocation.resources);
            if let Some(allowed) = allowed.get_mut(&allocation.role) {
                assert!(allowed.contains_quantities(&amount), "{allocation:?} of {allowed}\n{}", self.log.join("\n"));
                *allowed -= &amount;
            }
            let available = left.get_mut(&allocation.agent).expect("a known agent");
            let offered = allocation.resources.unallocated();
            assert!(available.contains(&offered), "{available} does not contain {offered}");
            *available -= &offered;
        }
    }
}

/// What quota counts of offered resources.
fn counted(offered: &Resources) -> ResourceQuantities {
    offered.filter(|resource: &Resource| !resource.is_reserved() && !resource.is_revocable()).scalar_quantities()
}

#[test]
fn random_histories_keep_the_invariants() {
    run_histories(false, 40);
}

#[test]
fn random_histories_with_quota_keep_the_invariants() {
    run_histories(true, 15);
}

fn run_histories(has_quota: bool, count: u64) {
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let first = number("SEED").unwrap_or(1).max(1);
    for seed in first..first + number("SEEDS").unwrap_or(count) {
        println!("SEED={seed}"); // shown when the test fails
        let mut world = World::new(seed, has_quota);
        for _ in 0..400 {
            world.step();
        }
    }
}
