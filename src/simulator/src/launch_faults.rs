//! Adds steps that aim at the launches of a generated scenario. Independent steps would rarely meet them.

use crate::Scenario;
use crate::random::Random;
use crate::test_worlds::Words;

pub fn add_launch_faults(scenario: &mut Scenario, random: &mut Random) {
    let mut launches = scenario.steps.clone();
    launches.retain(|(_, step)| step.starts_with("launch ") && !step.contains("runs="));
    if launches.is_empty() {
        return;
    }
    let (launched, line) = &launches[random.below(launches.len() as u64) as usize];
    let launch = Words::new(line);
    let [framework, agent, task, kind] = [1, 2, 3, 4].map(|index| launch.at(index));
    let at = launched + random.below(8000);
    match random.below(10) {
        // A call before or after the agent becomes unreachable.
        0 => {
            let lasts = 20_000 + random.below(20_000);
            let reset = random.maybe(3, " reset");
            scenario
                .steps
                .push((at, format!("isolate {agent} for={lasts}{reset}")));
            let call = match random.below(6) {
                0 => format!("teardown {framework}"),
                1 | 2 => format!("shutdown-executor {framework} {agent}"),
                _ => format!("kill {framework} {task}"),
            };
            scenario.steps.push((at + random.below(lasts), call));
        }
        // A second task for an executor that the master has forgotten.
        1 if kind != "command" => {
            scenario.steps.push((at, format!("repeat-exit {agent}")));
            let second = line.replacen(&format!(" {task} "), " second ", 1);
            scenario.steps.push((at + random.below(3000), second));
        }
        _ => {}
    }
}
