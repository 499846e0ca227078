//! Thousands of events in an order that a seed decides, sensible and senseless ones, with the
//! invariants checked after each (by the harness). A failure prints its seed: it is the bug report.

mod support;

use std::fmt::Write as _;

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng};
use support::harness::Harness;

struct Chance(SplitMix64);

impl Chance {
    fn next(&mut self) -> u64 {
        self.0.next_u64()
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.next() % bound
    }

    fn one_of<'a>(&mut self, items: &'a [String], otherwise: &'a str) -> &'a str {
        if items.is_empty() || self.below(20) == 0 {
            return otherwise;
        }
        let at = self.below(items.len() as u64) as usize;
        items.get(at).map_or(otherwise, String::as_str)
    }
}

const STATES: [&str; 10] =
    ["STAGING", "STARTING", "RUNNING", "KILLING", "FINISHED", "FAILED", "KILLED", "LOST", "UNREACHABLE", "ERROR"];

/// What the world outside may name: mostly what exists.
struct View {
    agents: Vec<String>,
    gone: Vec<String>,
    frameworks: Vec<String>,
    completed: Vec<String>,
    offers: Vec<String>,
    tasks: Vec<String>,
}

fn view(harness: &Harness) -> View {
    let state = harness.master.state();
    let text = |id: &dyn std::fmt::Display| id.to_string();
    View {
        agents: state.agents.keys().map(|id| text(id)).collect(),
        gone: state.unreachable_agents.keys().chain(state.recovered_agents.keys()).map(|id| text(id)).collect(),
        frameworks: state.frameworks.keys().map(|id| text(id)).collect(),
        completed: state.completed_frameworks.iter().map(|(id, _)| text(id)).collect(),
        offers: state.offers.keys().map(|id| text(id)).collect(),
        tasks: state.frameworks.values().flat_map(|framework| framework.tasks.keys()).map(|id| text(id)).collect(),
    }
}

/// How the framework is reached, as a command needs it.
fn address(harness: &Harness, framework: &str) -> String {
    let state = harness.master.state();
    let Some(entry) = state.frameworks.get(framework) else { return "nobody@10.0.0.9:1".into() };
    match (entry.http(), entry.pid()) {
        (Some(http), _) => http.connection.0.to_string(),
        (None, Some(pid)) => pid.to_string(),
        (None, None) => "12345".into(),
    }
}

fn agent_address(harness: &Harness, agent: &str) -> String {
    let state = harness.master.state();
    state.agents.get(agent).map_or("slave(1)@10.0.0.77:5051".into(), |agent| agent.pid.to_string())
}

/// The framework and role of an offer, and its agent.
fn offer_of(harness: &Harness, offer: &str) -> Option<(String, String)> {
    let state = harness.master.state();
    let id = state.offers.keys().find(|id| id.as_str() == offer)?;
    let offer = state.offers.get(id)?;
    Some((offer.framework_id.to_string(), offer.agent_id.to_string()))
}

/// The size of a resource provider's disk in an offer.
fn disk_in(harness: &Harness, offer: &str) -> Option<f64> {
    let offer = harness.master.state().offers.get(offer)?;
    let disk = offer.resources.iter().find(|resource| resource.provider_id().is_some())?;
    disk.as_scalar().map(|size| size.value())
}

/// How an operation ends that an agent works on.
fn operation_event(harness: &Harness, chance: &mut Chance) -> Option<String> {
    let agent = harness.master.state().agents.values().find(|agent| !agent.operations.is_empty())?;
    let at = chance.below(agent.operations.len() as u64) as usize;
    let uuid = agent.operations.keys().nth(at)?.to_string();
    let number = u64::from_str_radix(uuid.get(16..)?, 16).ok()?;
    let outcome = ["FAILED", "FINISHED", "FINISHED made=10", "PENDING"][chance.below(4) as usize];
    let uuid = if chance.below(2) == 0 { " uuid=1" } else { "" };
    Some(format!("operation {} {} {number} {outcome}{uuid}", agent.pid, agent.id))
}

fn offer_role(harness: &Harness, offer: &str) -> String {
    harness.master.state().offers.get(offer).map_or("a".into(), |offer| offer.role.clone())
}

/// What operators do, and how agents answer.
fn operator_event(harness: &Harness, chance: &mut Chance, view: &View, step: u64) -> String {
    let agent = chance.one_of(&view.agents, "M-S99").to_owned();
    let from = agent_address(harness, &agent);
    let machine = harness.master.state().agents.get(agent.as_str()).map_or("h1/10.0.2.1".into(), |agent| {
        format!("{}/{}", agent.info.hostname(), agent.pid.address.ip())
    });
    let uuid = if chance.below(2) == 0 { " uuid=1" } else { "" };
    match chance.below(19) {
        16 => format!("operator quota a limits=cpus:{} force", 1 + chance.below(3)),
        17 => format!("operator quota b guarantees=cpus:{}", 1 + chance.below(3)),
        18 => format!("operator quota {}", ["a", "b"][chance.below(2) as usize]),
        0 => format!("operator weights a={} b=1", 1 + chance.below(3)),
        1 => format!("operator schedule {machine}"),
        2 => "operator schedule".into(),
        3 => format!("operator down {machine}"),
        4 => format!("operator up {machine}"),
        5 => format!("operator drain {agent}"),
        6 => format!("operator drain {agent} gone"),
        7 => format!("operator deactivate {agent}"),
        8 | 9 => format!("operator reactivate {agent}"),
        10 => format!("operator gone {}", chance.one_of(&view.gone, &agent)),
        11 => format!("operator convert {agent} reserve=cpus:0.1@ops"),
        12 => format!("operator convert {agent} unreserve=cpus:0.1@ops"),
        _ => format!("operation {from} {agent} {} FINISHED{uuid}", 1 + chance.below(step.max(1))),
    }
}

fn framework_event(harness: &Harness, chance: &mut Chance, view: &View, step: u64) -> String {
    let framework = chance.one_of(&view.frameworks, "nobody").to_owned();
    let caps = ["", "caps=PARTITION_AWARE", "caps=MULTI_ROLE,PARTITION_AWARE roles=a,b"];
    let caps = caps[chance.below(3) as usize];
    let checkpoint = if chance.below(2) == 0 { "checkpoint" } else { "" };
    match chance.below(10) {
        0 | 1 => format!("subscribe {} {caps} {checkpoint} failover={}", 1000 + step, chance.below(100)),
        2 => format!("subscribe s-{step}@10.0.1.1:{} {caps} {checkpoint} failover=30", 2000 + step % 1000),
        3 => format!("subscribe {} id={framework} {caps} failover=20", 1000 + step),
        4 => {
            let force = if chance.below(2) == 0 { "force" } else { "" };
            format!("subscribe s-{step}@10.0.1.2:{} id={framework} {caps} {force}", 3000 + step % 1000)
        }
        5 => format!("subscribe {} id={}", 1000 + step, chance.one_of(&view.completed, "M-0099")),
        6 => match address(harness, &framework).parse::<u64>() {
            Ok(connection) => format!("close {connection}"),
            Err(_) => format!("exited {}", address(harness, &framework)),
        },
        7 => format!("call {} {framework} suppress", address(harness, &framework)),
        8 => format!("call {} {framework} revive", address(harness, &framework)),
        _ if chance.below(4) == 0 => format!("teardown {framework}"),
        _ => format!("call {} {framework} update-framework {caps} name=n{step}", address(harness, &framework)),
    }
}

fn offer_event(harness: &Harness, chance: &mut Chance, view: &View, step: u64) -> String {
    let offer = chance.one_of(&view.offers, "M-O99999").to_owned();
    let known = offer_of(harness, &offer);
    let (mut framework, agent) = known.unwrap_or(("nobody".into(), "M-S0".into()));
    if chance.below(20) == 0 {
        framework = chance.one_of(&view.frameworks, "nobody").to_owned();
    }
    let address = address(harness, &framework);
    let refuse = chance.below(3);
    let mut command = format!("call {address} {framework} accept offers={offer} agent={agent} refuse={refuse}");
    let role = offer_role(harness, &offer);
    if let Some((id, inverse)) = harness.master.state().inverse_offers.iter().next().filter(|_| chance.below(10) == 0) {
        let answer = ["accept", "decline"][chance.below(2) as usize];
        let framework = &inverse.framework_id;
        let address = self::address(harness, framework.as_str());
        return format!("call {address} {framework} {answer}-inverse offers={id} refuse={refuse}");
    }
    match chance.below(8) {
        0 => return format!("call {address} {framework} decline offers={offer} refuse={refuse}"),
        5 => write!(command, " reserve=cpus:0.1;disk:10@{role} create=disk:10@{role}@v{step}"),
        6 => write!(command, " unreserve=cpus:0.1@{role} launch=t{step}@cpus:0.1;mem:8"),
        7 => write!(command, " reserve=disk:5@{role} operation=o{step}"),
        4 => write!(command, " make-disk={}", disk_in(harness, &offer).unwrap_or(10.0)),
        1 => write!(command, " group=g{step}@cpus:0.1;mem:8,h{step}@cpus:0.1;mem:8 executor=d{}", chance.below(3)),
        2 => write!(command, " launch=e{step}@cpus:0.1;mem:8@x{}@cpus:0.1;mem:32", chance.below(3)),
        3 => write!(command, " launch=t{step}@cpus:0.{};mem:8,u{step}@cpus:0.2;mem:9", chance.below(9) + 1),
        _ => write!(command, " launch={}@cpus:0.1;mem:8", chance.one_of(&view.tasks, "again")),
    }
    .unwrap();
    command
}

fn task_event(harness: &Harness, chance: &mut Chance, view: &View, step: u64) -> String {
    if chance.below(5) == 0
        && let Some(event) = operation_event(harness, chance)
    {
        return event;
    }
    let state = harness.master.state();
    let task = chance.one_of(&view.tasks, "nothing").to_owned();
    let entry = state.frameworks.values().find_map(|framework| {
        framework.tasks.iter().find(|(id, _)| id.as_str() == task).map(|(_, entry)| entry.clone())
    });
    let (framework, agent) = entry
        .as_ref()
        .map_or(("nobody".into(), "M-S0".into()), |task| (task.framework_id.to_string(), task.agent_id.to_string()));
    let to = address(harness, &framework);
    let from = agent_address(harness, &agent);
    let uuid = 1 + chance.below(5);
    let state = STATES[chance.below(10) as usize];
    match chance.below(8) {
        0..=2 => format!("update {from} {agent} {framework} {task} {state} uuid={uuid}"),
        3 => {
            let latest = STATES[chance.below(10) as usize];
            format!("update {from} {agent} {framework} {task} {state} uuid={uuid} latest={latest}")
        }
        4 | 5 => format!("call {to} {framework} ack {task} uuid={uuid} agent={agent}"),
        6 => format!("call {to} {framework} kill {task}"),
        _ if chance.below(2) == 0 => format!("call {to} {framework} reconcile"),
        _ => format!("exited-executor {from} {agent} {framework} x{}", step % 3),
    }
}

fn agent_event(harness: &Harness, chance: &mut Chance, view: &View, step: u64) -> String {
    let agent = chance.one_of(&view.agents, "M-S99").to_owned();
    let from = agent_address(harness, &agent);
    match chance.below(11) {
        9 => format!("update-agent {from} {agent} raw={}", ["10", "20", "gone"][chance.below(3) as usize]),
        10 => format!("update-agent {from} {agent} raw=10@{}", chance.one_of(&view.frameworks, "nobody")),
        0 | 1 => format!("register slave(1)@10.0.2.{}:5051 cpus:2;mem:256;disk:100 host=h{step}", chance.below(8)),
        2 | 3 => format!("exited {from}"),
        4 => reregister(harness, chance, &agent, &from),
        5 => {
            let away = chance.one_of(&view.gone, "ghost").to_owned();
            let framework = chance.one_of(&view.frameworks, "M-0500").to_owned();
            format!(
                "reregister slave(1)@10.0.3.{}:5051 {away} cpus:2;mem:256;disk:100 host=r{step} frameworks={framework} \
                 tasks={framework}/r{step}/{}/cpus:0.1;mem:8/x1 executors={framework}/x1/cpus:0.1;mem:8",
                chance.below(8),
                STATES[chance.below(10) as usize]
            )
        }
        6 => format!("unregister {from} {agent}"),
        7 => format!("update-agent {from} {agent} oversubscribed=cpus:{}", 1 + chance.below(2)),
        _ => format!("pong {}", 1 + chance.below(step.max(1))),
    }
}

/// A registered agent returns with some of its tasks.
fn reregister(harness: &Harness, chance: &mut Chance, agent: &str, from: &str) -> String {
    let state = harness.master.state();
    let Some(entry) = state.agents.get(agent) else { return "pong 1".into() };
    let mut frameworks = Vec::new();
    let mut tasks = Vec::new();
    for (framework, ids) in &entry.tasks {
        frameworks.push(framework.to_string());
        for task in ids.iter().filter(|_| chance.below(3) > 0) {
            tasks.push(format!("{framework}/{task}/STAGING/cpus:0.1;mem:8"));
        }
    }
    let host = entry.info.hostname();
    format!(
        "reregister {from} {agent} cpus:2;mem:256;disk:100 host={host} frameworks={} tasks={}",
        frameworks.join(","),
        tasks.join(",")
    )
}

fn run(seed: u64, steps: u64) -> String {
    let mut chance = Chance(SplitMix64::seed_from_u64(seed));
    let mut harness = Harness::new();
    if chance.below(2) == 0 {
        harness.run("config removal_seconds=20 offer_timeout=40 max_completed_frameworks=3");
    } else {
        harness.run("config max_completed_tasks=5 max_unreachable_tasks=5 registry_max_agent_count=3");
    }
    harness.run("start");
    let mut trace = String::new();
    let together = if seed % 2 == 0 { 1 } else { 4 };
    for step in 0..steps {
        harness.together = together;
        let view = view(&harness);
        let command = match chance.below(20) {
            0..=2 => framework_event(&harness, &mut chance, &view, step),
            3..=7 => offer_event(&harness, &mut chance, &view, step),
            8..=12 => task_event(&harness, &mut chance, &view, step),
            13 => agent_event(&harness, &mut chance, &view, step),
            14 if chance.below(2) == 0 => operator_event(&harness, &mut chance, &view, step),
            14 => agent_event(&harness, &mut chance, &view, step),
            15 | 16 => "store".into(),
            17 if chance.below(100) == 0 => "restart".into(),
            17 | 18 => format!("advance {}", 1 + chance.below(4)),
            _ => format!("advance {} answer=1,2,3,4,5,6,7,8,9", 1 + chance.below(10)),
        };
        writeln!(trace, "{command}").unwrap();
        let mut output = harness.run(&command);
        if command == "restart" {
            harness.together = 1;
            output += &harness.run("start");
        }
        trace += &output;
    }
    trace
}

#[test]
fn the_books_agree_after_any_sequence_of_events() {
    let seeds = std::env::var("SEEDS").ok().and_then(|seeds| seeds.parse().ok()).unwrap_or(8);
    let first = std::env::var("SEED").ok().and_then(|seed| seed.parse().ok()).unwrap_or(1);
    for seed in first..first + seeds {
        if let Err(panic) = std::panic::catch_unwind(|| run(seed, 1500)) {
            eprintln!("SEED={seed} SEEDS=1 reproduces this");
            std::panic::resume_unwind(panic);
        }
    }
}

#[test]
fn the_same_events_have_the_same_effects() {
    assert_eq!(run(7, 600), run(7, 600));
}
