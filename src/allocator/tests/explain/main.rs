//! In random clusters, removing the named reason, and only that, brings the offer or the next reason. Whether an offer comes
//! is decided by the real allocator. `SEED` and `SEEDS` choose other clusters.

mod cluster;
#[path = "../script/mod.rs"]
mod script;

use std::collections::{BTreeMap, BTreeSet};

use allocator::explain::{Explainer, Mismatch, Reason, ResourceCapability};
use allocator::{AgentId, Allocation, FrameworkId, Quota};
use cluster::Cluster;
use resources::{Resource, Resources};
use script::{Random, resources};

const WANTED: [&str; 7] = [
    "",
    "",
    "cpus:1",
    "cpus:2;mem:256",
    "cpus:4;mem:512",
    "cpus:0.5;ports:[80-80]",
    "cpus:0.5;ports:1",
];
const MOST_STEPS: usize = 40;

struct Case {
    framework: FrameworkId,
    role: String,
    agent: AgentId,
    wanted: Resources,
}

fn pick<T: Clone>(random: &mut Random, items: impl Iterator<Item = T>) -> T {
    let items: Vec<_> = items.collect();
    items[random.below(items.len() as u64) as usize].clone()
}

impl Case {
    fn new(random: &mut Random, cluster: &Cluster) -> Self {
        let (framework, options) = pick(random, cluster.frameworks.iter());
        Self {
            framework: framework.clone(),
            role: pick(random, options.roles.iter()).clone(),
            agent: pick(random, cluster.agents.keys()).clone(),
            wanted: resources(random.pick(&WANTED)),
        }
    }

    fn reason(&self, cluster: &Cluster) -> Reason {
        let explainer = Explainer::new(cluster.allocator.extract(), cluster.offers.clone());
        let question = explainer
            .ask(&self.framework, &self.role, &self.wanted)
            .expect("a known role");
        question.reason(&self.agent).expect("a reason")
    }

    fn is_offered(&self, cluster: &Cluster) -> bool {
        let is_own = |offer: &&Allocation| {
            offer.framework == self.framework
                && *offer.role == self.role
                && offer.agent == self.agent
        };
        let held: Resources = cluster
            .offers
            .iter()
            .filter(is_own)
            .map(|offer| offer.resources.unallocated())
            .sum();
        let usable = held.non_shared().to_unreserved();
        let is_enough = match self.wanted.scalar("ports") {
            Some(_) => usable
                .non_revocable()
                .contains_quantities(&self.wanted.quantities()),
            None => usable.contains(&self.wanted),
        };
        !held.is_empty() && is_enough
    }

    /// Whether the offer comes with the next allocation, before any filter expires.
    fn is_offered_next(&self, cluster: &Cluster) -> bool {
        let mut next = cluster.clone();
        next.offers.extend(next.allocator.allocate_all(next.now));
        self.is_offered(&next)
    }

    /// The same without other frameworks, roles and offers.
    fn is_offered_alone(&self, cluster: &Cluster) -> bool {
        let mut alone = cluster.clone();
        let offers = std::mem::take(&mut alone.offers);
        alone.release(offers);
        for (id, options) in &cluster.frameworks {
            let is_other = |role: &&String| *id != self.framework || **role != self.role;
            for role in options.roles.iter().filter(is_other) {
                alone
                    .allocator
                    .suppress(id, &BTreeSet::from([role.clone()]));
            }
        }
        self.is_offered_next(&alone)
    }

    fn check(&self, cluster: &Cluster, reason: &Reason) {
        match reason {
            Reason::Offered { .. } => assert!(self.is_offered(cluster)),
            Reason::Due => assert!(!self.is_offered(cluster) && self.is_offered_next(cluster)),
            // These may be caused by other offers.
            Reason::QuotaLimit { .. }
            | Reason::Headroom { .. }
            | Reason::Behind(_)
            | Reason::Filtered { .. }
            | Reason::OfferedElsewhere { .. } => {
                assert!(!self.is_offered_next(cluster))
            }
            _ => assert!(!self.is_offered_next(cluster) && !self.is_offered_alone(cluster)),
        }
    }

    fn remove(&self, cluster: &mut Cluster, reason: &Reason) {
        let Self {
            framework,
            role,
            agent,
            ..
        } = self;
        match reason {
            Reason::Inactive => cluster.allocator.activate_framework(framework),
            Reason::Suppressed => cluster
                .allocator
                .revive(framework, &BTreeSet::from([role.clone()])),
            Reason::AgentDeactivated => cluster.allocator.activate_agent(agent),
            Reason::NotWhitelisted => {
                let mut hosts = cluster.allocator.whitelist().unwrap().clone();
                hosts.insert(agent.to_string());
                cluster.allocator.update_whitelist(Some(hosts));
            }
            Reason::Mismatch(Mismatch::MultiRole) => {
                cluster.change_agent(agent, |options| options.multi_role = true)
            }
            Reason::Mismatch(Mismatch::HierarchicalRole) => {
                cluster.change_agent(agent, |options| options.hierarchical_role = true)
            }
            Reason::Mismatch(_) | Reason::Capability(_) => {
                cluster.change_framework(framework, |options| match reason {
                    Reason::Mismatch(Mismatch::Gpus) => options.capabilities.gpu_resources = true,
                    Reason::Mismatch(Mismatch::Region) => options.capabilities.region_aware = true,
                    Reason::Capability(ResourceCapability::Shared) => {
                        options.capabilities.shared_resources = true
                    }
                    Reason::Capability(ResourceCapability::Revocable) => {
                        options.capabilities.revocable_resources = true
                    }
                    Reason::Capability(ResourceCapability::Refinement) => {
                        options.capabilities.reservation_refinement = true
                    }
                    _ => options.offer_constraints = None,
                })
            }
            Reason::TooSmall { total, .. } => {
                let total = total + &resources("cpus:4;mem:512;disk:1;ports:[1-100]");
                cluster.allocator.update_agent_total(agent, total);
            }
            Reason::InUse { .. } => {
                let tasks: Vec<_> = cluster
                    .tasks
                    .extract_if(.., |task| task.agent == *agent)
                    .collect();
                cluster.release(tasks);
            }
            Reason::Reserved { roles } => self.unreserve(cluster, |resource| {
                resource
                    .reservation_role()
                    .is_some_and(|role| roles.contains(role))
            }),
            Reason::QuotaLimit { .. } => {
                cluster.change_quota(role, |quota| quota.limits = Quota::default().limits)
            }
            Reason::Headroom { withheld, unmet } => {
                let is_named = |(_, lacking): &&(_, resources::ResourceQuantities)| {
                    withheld
                        .iter()
                        .any(|(name, _)| !lacking.get(name.as_str()).is_zero())
                };
                for (role, _) in unmet.iter().filter(is_named) {
                    cluster
                        .change_quota(role, |quota| quota.guarantees = Quota::default().guarantees);
                }
            }
            Reason::Filtered { until } => {
                cluster.now = *until;
                cluster
                    .offers
                    .extend(cluster.allocator.allocate_all(*until));
            }
            Reason::OfferedElsewhere { offer } => {
                let offer = cluster.offers.remove(*offer);
                assert_eq!(offer.agent, *agent);
                cluster.release([offer]);
            }
            Reason::Behind(rival) => cluster
                .allocator
                .suppress(&rival.framework, &BTreeSet::from([rival.role.to_string()])),
            Reason::Due => cluster
                .offers
                .extend(cluster.allocator.allocate_all(cluster.now)),
            Reason::Offered { .. } => {}
        }
    }

    /// Offers of the reserved resources are rescinded, as the master does.
    fn unreserve(&self, cluster: &mut Cluster, is_named: impl Fn(&Resource) -> bool) {
        let holds = |offer: &mut Allocation| {
            offer.agent == self.agent && offer.resources.iter().any(&is_named)
        };
        let offers: Vec<_> = cluster.offers.extract_if(.., holds).collect();
        cluster.release(offers);
        let unreserved = |resource: &Resource| match is_named(resource) {
            true => resource.strip_persistent_volume().to_unreserved(),
            false => resource.clone(),
        };
        let total = cluster
            .allocator
            .agent_total(&self.agent)
            .unwrap()
            .map(unreserved);
        cluster.allocator.update_agent_total(&self.agent, total);
    }
}

/// The variant's name, with that of a mismatch or capability.
fn kind(reason: &Reason) -> String {
    let text = format!("{reason:?}");
    match reason {
        Reason::Mismatch(_) | Reason::Capability(_) => text,
        _ => text.chars().take_while(char::is_ascii_alphabetic).collect(),
    }
}

/// Removes reasons until the framework has its offer; returns them.
fn reasons_until_the_offer(seed: u64) -> Vec<Reason> {
    let mut random = Random(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1);
    let mut cluster = Cluster::new(&mut random);
    let case = Case::new(&mut random, &cluster);
    println!(
        "SEED={seed}: {} in role {} wants {} of {}",
        case.framework, case.role, case.wanted, case.agent
    );
    let mut reasons: Vec<Reason> = Vec::new();
    while !matches!(reasons.last(), Some(Reason::Offered { .. })) {
        let reason = case.reason(&cluster);
        println!("  {}", kind(&reason));
        // Positions of offers are reused.
        let is_repeated =
            !matches!(reason, Reason::OfferedElsewhere { .. }) && reasons.last() == Some(&reason);
        assert!(
            !is_repeated && reasons.len() < MOST_STEPS,
            "{reason:?} was removed without effect"
        );
        case.check(&cluster, &reason);
        case.remove(&mut cluster, &reason);
        assert_eq!(cluster.allocator.check_invariants(), Ok(()));
        reasons.push(reason);
    }
    reasons
}

#[test]
fn removing_the_named_reason_brings_the_offer_or_the_next_reason() {
    let number = |name: &str| {
        std::env::var(name)
            .ok()
            .and_then(|text| text.parse::<u64>().ok())
    };
    let (first, count) = (number("SEED").unwrap_or(1), number("SEEDS").unwrap_or(1000));
    let mut seen: BTreeMap<_, usize> = BTreeMap::new();
    for reason in (first..first + count).flat_map(reasons_until_the_offer) {
        *seen.entry(kind(&reason)).or_default() += 1;
    }
    println!("{seen:?}");
    assert!(
        count < 1000 || seen.len() == 22,
        "some reason never occurred: {seen:?}"
    );
}

#[test]
fn an_extract_keeps_its_state_while_the_allocator_goes_on() {
    let mut script = script::Script::new();
    for command in [
        "agent a cpus:1",
        "framework f r",
        "recover f a r all refuse=60",
    ] {
        script.command(command);
    }
    let extract = script.allocator.extract();
    script.command("revive f");
    let explainer = Explainer::new(extract, Vec::new());
    let reason = explainer
        .ask(&"f".into(), "r", &Resources::new())
        .and_then(|question| question.reason(&"a".into()));
    assert_eq!(
        reason,
        Some(Reason::Filtered {
            until: std::time::Duration::from_secs(60)
        })
    );
}
