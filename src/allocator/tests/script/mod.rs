//! Runs scripts of commands against an allocator with a virtual clock.
//!
//! A script holds commands (lines that start with `> `) and, below each, the allocations that it causes, one per
//! line: `framework role agent resources`, or `framework leaves agent` for an inverse offer. [`check`] runs the commands and compares the whole text. After every
//! command the allocations that events ask for are made and all invariants are checked.
//!
//! Resources are written as they are printed: `cpus:2`, `cpus(a):2` (statically reserved), `cpus(a,a/b):2`
//! (refined), `cpus{REV}:2`, `disk(a)[id]:5` (persistent volume), `disk(a)[id]<SHARED>:5`; joined by `;`.

#![allow(dead_code)] // Not every test program uses all of it.

mod random;
mod text;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use allocator::{
    AgentId, AgentOptions, Allocation, Allocator, FrameworkCapabilities, FrameworkId,
    FrameworkOptions, OfferConstraints, Options, PatternLimits, Quota, SorterKind,
};
use resources::{Attributes, ResourceLimits, ResourceQuantities, Resources};

#[allow(unused_imports)]
pub use random::Random;
pub use text::resources;

/// An allocator, a clock and what happened.
pub struct Script {
    pub allocator: Allocator,
    pub now: Duration,
    trace: String,
}

/// Runs the commands of `script` and compares what happens with the whole of it.
#[track_caller]
pub fn check(script: &str) {
    let lines: Vec<&str> = script
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .collect();
    let mut run = Script::new();
    for command in lines.iter().filter_map(|line| line.strip_prefix("> ")) {
        run.command(command);
    }
    let expected = lines.join("\n") + "\n";
    assert!(
        run.trace == expected,
        "expected:\n{expected}\nhappened:\n{}",
        run.trace
    );
}

impl Script {
    pub fn new() -> Self {
        let options = Options {
            shuffle_agents: false,
            min_allocatable_resources: Vec::new(),
            ..Options::default()
        };
        Self {
            allocator: Allocator::new(options),
            now: Duration::ZERO,
            trace: String::new(),
        }
    }

    #[track_caller]
    pub fn command(&mut self, command: &str) {
        let _ = writeln!(self.trace, "> {command}");
        let words = Words::new(command);
        let made = self.execute(&words);
        self.print(&made);
        if self.allocator.is_allocation_due() {
            let made = self.allocator.allocate(self.now);
            self.print(&made);
        }
        for (framework, agents) in self.allocator.inverse_offers(self.now) {
            for agent in agents {
                let _ = writeln!(self.trace, "{framework} leaves {agent}");
            }
        }
        if let Err(problem) = self.allocator.check_invariants() {
            panic!("after '{command}': {problem}\n{}", self.trace);
        }
    }

    fn print(&mut self, made: &[Allocation]) {
        for allocation in made {
            let Allocation {
                framework,
                role,
                agent,
                resources,
            } = allocation;
            assert!(
                resources.iter().all(|r| r.allocation_role() == Some(role)),
                "{resources} is not all of {role}"
            );
            let _ = writeln!(
                self.trace,
                "{framework} {role} {agent} {}",
                resources.unallocated()
            );
        }
    }

    fn execute(&mut self, words: &Words<'_>) -> Vec<Allocation> {
        let first = words.word(1);
        match words.word(0) {
            "options" => self.allocator = Allocator::new(words.options()),
            "agent" => {
                let used: Vec<_> = words
                    .used()
                    .map(|(id, used)| (FrameworkId::from(id), used))
                    .collect();
                self.allocator.add_agent(
                    first.into(),
                    words.agent_options(),
                    resources(words.word(2)),
                    used,
                );
            }
            "remove-agent" => self.allocator.remove_agent(&first.into()),
            "update-agent" => {
                let total = Some(words.word(2))
                    .filter(|text| *text != "same")
                    .map(resources);
                self.allocator
                    .update_agent(&first.into(), words.agent_options(), total);
            }
            "activate-agent" => self.allocator.activate_agent(&first.into()),
            "deactivate-agent" => self.allocator.deactivate_agent(&first.into()),
            "whitelist" => {
                let hosts = (first != "all").then(|| words.list(1));
                self.allocator.update_whitelist(hosts);
            }
            "framework" => {
                let used: BTreeMap<AgentId, Resources> =
                    words.used().map(|(id, used)| (id.into(), used)).collect();
                let active = !words.has("inactive");
                self.allocator.add_framework(
                    first.into(),
                    words.framework_options(),
                    &used,
                    active,
                );
            }
            "update-framework" => self
                .allocator
                .update_framework(&first.into(), words.framework_options()),
            "remove-framework" => self.allocator.remove_framework(&first.into()),
            "activate-framework" => self.allocator.activate_framework(&first.into()),
            "deactivate-framework" => self.allocator.deactivate_framework(&first.into()),
            "suppress" => self.allocator.suppress(&first.into(), &words.list(2)),
            "revive" => self.allocator.revive(&first.into(), &words.list(2)),
            "recover" => self.recover(words),
            "unavailable" => self.allocator.update_unavailability(&first.into(), true),
            "available" => self.allocator.update_unavailability(&first.into(), false),
            "answer" => {
                let refuse = words
                    .value("refuse")
                    .map(|seconds| Duration::from_secs(seconds.parse().expect("seconds")));
                self.allocator.inverse_offer_ended(
                    &first.into(),
                    &words.word(2).into(),
                    refuse,
                    self.now,
                );
            }
            "weight" => self
                .allocator
                .update_weights([(first, words.word(2).parse().expect("weight"))]),
            "quota" => {
                let limits = words
                    .value("limits")
                    .map(|text| ResourceLimits::parse(text).expect("limits"));
                let guarantees = words
                    .value("guarantees")
                    .map(|text| ResourceQuantities::parse(text).expect("guarantees"));
                let quota = Quota {
                    guarantees: guarantees.unwrap_or_default(),
                    limits: limits.unwrap_or_default(),
                };
                self.allocator.update_quotas([(first.to_owned(), quota)]);
            }
            "order" => self.allocator.set_order(&allocator::Order {
                roles: words.tiers("roles"),
                frameworks: words.tiers("frameworks"),
            }),
            "advance" => self.now += Duration::from_millis(first.parse().expect("milliseconds")),
            "interval" => return self.allocator.allocate_all(self.now),
            other => panic!("no command {other}"),
        }
        Vec::new()
    }

    /// `recover framework agent role resources|all [refuse=seconds]`
    fn recover(&mut self, words: &Words<'_>) {
        let (framework, agent, role) = (words.word(1).into(), words.word(2).into(), words.word(3));
        let recovered = match words.word(4) {
            "all" => {
                let held = self
                    .allocator
                    .agent_allocation(&agent)
                    .and_then(|all| all.get(&framework));
                held.and_then(|held| held.allocations().get(role).cloned())
                    .expect("something to recover")
            }
            text => resources(text).allocated(role),
        };
        let refuse = words
            .value("refuse")
            .map(|seconds| Duration::from_secs_f64(seconds.parse().expect("seconds")));
        self.allocator
            .recover_resources(&framework, &agent, &recovered, refuse, self.now);
    }
}

/// The words of a command; `key=value` words may stand anywhere after the fixed ones.
struct Words<'a>(Vec<&'a str>);

impl<'a> Words<'a> {
    /// `key=a,b>c`: `a` and `b` go before `c`.
    fn tiers<T: for<'b> From<&'b str>>(&self, key: &str) -> Vec<Vec<T>> {
        let tiers = self.value(key).into_iter().flat_map(|text| text.split('>'));
        tiers
            .map(|tier| tier.split(',').map(T::from).collect())
            .collect()
    }

    fn new(command: &'a str) -> Self {
        Self(command.split_whitespace().collect())
    }

    fn word(&self, at: usize) -> &'a str {
        self.0.get(at).copied().unwrap_or("")
    }

    fn has(&self, word: &str) -> bool {
        self.0.contains(&word)
    }

    fn values(&self, key: &'a str) -> impl Iterator<Item = &'a str> + '_ {
        self.0
            .iter()
            .filter_map(move |word| word.strip_prefix(key)?.strip_prefix('='))
    }

    fn value(&self, key: &'a str) -> Option<&'a str> {
        self.values(key).next()
    }

    fn list(&self, at: usize) -> BTreeSet<String> {
        split(self.word(at))
    }

    /// `used=id@role@resources`
    fn used(&self) -> impl Iterator<Item = (&'a str, Resources)> + '_ {
        self.values("used").map(|text| {
            let mut parts = text.splitn(3, '@');
            let mut part = || parts.next().expect("used=id@role@resources");
            let (id, role, used) = (part(), part(), part());
            (id, resources(used).allocated(role))
        })
    }

    fn options(&self) -> Options {
        let sorter = |key| {
            if self.value(key) == Some("random") {
                SorterKind::Random
            } else {
                SorterKind::Drf
            }
        };
        Options {
            adaptive: self.has("adaptive"),
            shuffle_agents: self.has("shuffle"),
            seed: self
                .value("seed")
                .map_or(0, |seed| seed.parse().expect("seed")),
            min_allocatable_resources: self.value("min").map(minima).unwrap_or_default(),
            fair_sharing_excluded_resource_names: self
                .value("exclude")
                .map(split)
                .unwrap_or_default(),
            filter_gpu_resources: !self.has("offer-gpus"),
            region: self.value("region").map(str::to_owned),
            role_sorter: sorter("roles"),
            framework_sorter: sorter("frameworks"),
            ..Options::default()
        }
    }

    fn agent_options(&self) -> AgentOptions {
        AgentOptions {
            hostname: self.value("host").unwrap_or(self.word(1)).to_owned(),
            region: self.value("region").map(str::to_owned),
            zone: self.value("zone").map(str::to_owned),
            attributes: Attributes::parse(self.value("attributes").unwrap_or(""))
                .expect("attributes"),
            multi_role: !self.has("old"),
            hierarchical_role: !self.has("old"),
        }
    }

    /// `framework id roles [suppressed=roles] [caps=...] [min=role@quantities|...] [wants=role@attribute=text]`
    fn framework_options(&self) -> FrameworkOptions {
        let caps = self.value("caps").map(split).unwrap_or_default();
        let min = self.values("min").filter_map(|text| text.split_once('@'));
        FrameworkOptions {
            roles: self.list(2),
            suppressed_roles: self.value("suppressed").map(split).unwrap_or_default(),
            capabilities: FrameworkCapabilities {
                multi_role: caps.contains("multi"),
                region_aware: caps.contains("region"),
                gpu_resources: caps.contains("gpu"),
                shared_resources: caps.contains("shared"),
                revocable_resources: caps.contains("revocable"),
                reservation_refinement: caps.contains("refinement"),
            },
            min_allocatable_resources: min
                .map(|(role, text)| (role.to_owned(), minima(text)))
                .collect(),
            offer_constraints: self.value("wants").map(|text| Arc::new(constraints(text))),
        }
    }
}

fn split(text: &str) -> BTreeSet<String> {
    text.split(',')
        .filter(|word| !word.is_empty())
        .map(str::to_owned)
        .collect()
}

fn minima(text: &str) -> Vec<ResourceQuantities> {
    text.split('|')
        .filter(|text| !text.is_empty())
        .map(|text| ResourceQuantities::parse(text).expect(text))
        .collect()
}

/// `role@attribute=text`: only agents where the attribute is that text.
pub fn constraints(text: &str) -> OfferConstraints {
    let (role, (name, value)) = text
        .split_once('@')
        .and_then(|(role, rest)| Some((role, rest.split_once('=')?)))
        .expect("role@name=text");
    let json = format!(
        r#"{{"role_constraints": {{"{role}": {{"groups": [{{"attribute_constraints": [
            {{"selector": {{"attribute_name": "{name}"}}, "predicate": {{"text_equals": {{"value": "{value}"}}}}}}]}}]}}}}}}"#
    );
    let stated = proto::json::from_str(json.as_bytes()).expect("constraints");
    OfferConstraints::new(stated, PatternLimits::default()).expect("valid constraints")
}
