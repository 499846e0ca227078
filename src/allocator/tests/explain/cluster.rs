//! A random cluster with a short history of offers, launches and declines.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use allocator::{
    AgentId, AgentOptions, Allocation, Allocator, FrameworkCapabilities, FrameworkId,
    FrameworkOptions, Options, Quota, SorterKind,
};
use resources::{Attributes, ResourceLimits, ResourceQuantities};

use crate::script::{Random, constraints, resources};

const ROLES: [&str; 5] = ["*", "a", "a/b", "a/b", "d"];
const TOTALS: [&str; 8] = [
    "cpus:4;mem:1024;ports:[1-100]",
    "cpus:4;mem:1024;ports:[1-100]",
    "cpus:2;mem:256",
    "cpus:1;cpus(a):3;mem:10;mem(d):512",
    "cpus:2;mem:512;disk(a)[v]<SHARED>:10;cpus{REV}:1",
    "cpus:2;mem(a,a/b):512;gpus:1",
    "cpus{REV}:4;disk(a)[v]<SHARED>:10",
    "cpus:0.001;mem:1",
];
/// Guarantees and limits.
const QUOTAS: [(&str, &str); 6] = [
    ("cpus:1", ""),
    ("", "cpus:2;mem:0"),
    ("cpus:1;mem:16", "cpus:3"),
    ("", "cpus:0.5;mem:64"),
    ("cpus:100;mem:9000", ""),
    ("cpus:3", ""),
];

#[derive(Clone)]
pub struct Cluster {
    pub allocator: Allocator,
    pub agents: BTreeMap<AgentId, AgentOptions>,
    pub frameworks: BTreeMap<FrameworkId, FrameworkOptions>,
    /// Oldest first.
    pub offers: Vec<Allocation>,
    pub tasks: Vec<Allocation>,
    pub now: Duration,
}

fn agent_options(random: &mut Random, hostname: &str) -> AgentOptions {
    AgentOptions {
        hostname: hostname.to_owned(),
        region: (random.below(8) == 0).then(|| "away".to_owned()),
        zone: None,
        attributes: Attributes::parse(random.pick(&["rack:x", "rack:y"])).unwrap(),
        multi_role: random.below(12) > 0,
        hierarchical_role: random.below(8) > 0,
    }
}

fn framework_options(random: &mut Random) -> FrameworkOptions {
    let role = random.pick(&ROLES);
    let minimum =
        ResourceQuantities::parse(random.pick(&["cpus:2", "disk:1", "disk:1", "cpus:1;mem:128"]))
            .unwrap();
    FrameworkOptions {
        roles: BTreeSet::from([role.to_owned(), random.pick(&ROLES).to_owned()]),
        suppressed_roles: (random.below(8) == 0)
            .then(|| role.to_owned())
            .into_iter()
            .collect(),
        capabilities: FrameworkCapabilities {
            multi_role: true,
            region_aware: random.below(2) == 0,
            gpu_resources: random.below(2) == 0,
            shared_resources: random.below(2) == 0,
            revocable_resources: random.below(2) == 0,
            reservation_refinement: random.below(2) == 0,
        },
        min_allocatable_resources: (random.below(3) == 0)
            .then(|| (role.to_owned(), vec![minimum]))
            .into_iter()
            .collect(),
        offer_constraints: (random.below(6) == 0)
            .then(|| Arc::new(constraints(&format!("{role}@rack=x")))),
    }
}

impl Cluster {
    pub fn new(random: &mut Random) -> Self {
        let sorter = if random.below(6) == 0 {
            SorterKind::Random
        } else {
            SorterKind::Drf
        };
        let options = Options {
            role_sorter: sorter,
            framework_sorter: sorter,
            seed: random.below(1000),
            ..Options::default()
        };
        let mut cluster = Self {
            allocator: Allocator::new(options),
            agents: BTreeMap::new(),
            frameworks: BTreeMap::new(),
            offers: Vec::new(),
            tasks: Vec::new(),
            now: Duration::ZERO,
        };
        cluster.populate(random);
        for _ in 0..random.below(4) {
            cluster.allocate();
            cluster.answer_offers(random);
        }
        cluster.disturb(random);
        cluster
    }

    fn populate(&mut self, random: &mut Random) {
        for number in 0..=random.below(4) {
            let id = AgentId::from(format!("a{number}"));
            let options = agent_options(random, id.as_str());
            self.allocator.add_agent(
                id.clone(),
                options.clone(),
                resources(random.pick(&TOTALS)),
                [],
            );
            self.agents.insert(id, options);
        }
        for number in 0..=random.below(4) {
            let (id, options) = (
                FrameworkId::from(format!("f{number}")),
                framework_options(random),
            );
            self.allocator.add_framework(
                id.clone(),
                options.clone(),
                &BTreeMap::new(),
                random.below(12) > 0,
            );
            self.frameworks.insert(id, options);
        }
        for _ in 0..random.below(3) {
            let (guarantees, limits) = QUOTAS[random.below(QUOTAS.len() as u64) as usize];
            let quota = Quota {
                guarantees: ResourceQuantities::parse(guarantees).unwrap(),
                limits: ResourceLimits::parse(limits).unwrap(),
            };
            self.allocator
                .update_quotas([(random.pick(&ROLES).to_owned(), quota)]);
        }
        self.allocator.update_weights([(random.pick(&ROLES), 2.5)]);
    }

    /// Keeps, declines or uses each offer.
    fn answer_offers(&mut self, random: &mut Random) {
        for mut offer in std::mem::take(&mut self.offers) {
            let used = resources(random.pick(&["cpus:1;mem:128", "cpus:2", "mem:1000"]))
                .allocated(&offer.role);
            match random.below(4) {
                0 => {
                    self.offers.push(offer);
                    continue;
                }
                1 => {}
                _ if offer.resources.contains(&used) => {
                    offer.resources -= &used;
                    self.tasks.push(Allocation {
                        resources: used,
                        ..offer.clone()
                    });
                }
                _ => {}
            }
            let refuse = [
                None,
                Some(Duration::from_secs(2)),
                Some(Duration::from_secs(60)),
            ][random.below(3) as usize];
            self.allocator.recover_resources(
                &offer.framework,
                &offer.agent,
                &offer.resources,
                refuse,
                self.now,
            );
        }
    }

    fn disturb(&mut self, random: &mut Random) {
        for id in self.agents.keys().filter(|_| random.below(12) == 0) {
            self.allocator.deactivate_agent(id);
        }
        if random.below(8) == 0 {
            self.allocator
                .update_whitelist(Some(random.subset(&["a0", "a1", "a2", "a3"])));
        }
    }

    /// Runs the next periodic allocation, and lets the filters expire that end within its interval.
    pub fn allocate(&mut self) {
        self.now += Duration::from_secs(1);
        self.offers.extend(self.allocator.allocate_all(self.now));
    }

    /// Gives back without a filter.
    pub fn release(&mut self, all: impl IntoIterator<Item = Allocation>) {
        for one in all {
            self.allocator.recover_resources(
                &one.framework,
                &one.agent,
                &one.resources,
                None,
                self.now,
            );
        }
    }

    pub fn change_framework(
        &mut self,
        id: &FrameworkId,
        change: impl FnOnce(&mut FrameworkOptions),
    ) {
        let options = self.frameworks.get_mut(id).unwrap();
        options.suppressed_roles = self.allocator.suppressed_roles(id).unwrap().clone();
        change(options);
        self.allocator.update_framework(id, options.clone());
    }

    pub fn change_agent(&mut self, id: &AgentId, change: impl FnOnce(&mut AgentOptions)) {
        let options = self.agents.get_mut(id).unwrap();
        change(options);
        self.allocator.update_agent(id, options.clone(), None);
    }

    pub fn change_quota(&mut self, role: &str, change: impl FnOnce(&mut Quota)) {
        let mut quota = self.allocator.quotas()[role].clone();
        change(&mut quota);
        self.allocator.update_quotas([(role.to_owned(), quota)]);
    }
}
