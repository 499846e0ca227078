//! What our master serves that Apache's does not, to whoever can reach its port.

use proto::mesos::internal::Firewall;

/// The routes that need `--agent_proxy`. Without it, `/task-command` omits only the command.
const OF_AGENT_PROXY: [&str; 2] = ["/agent-proxy", "/task-command"];

/// The routes below `/master` that Apache Mesos 1.11.0 lacks. A test compares them with `/help`.
/// The rule for `/metrics/snapshot` also closes `/metrics/prometheus`, and the masters need
/// `/replica/identity` for each other.
const ADDED: [&str; 10] = [
    "/agent-events",
    "/agent-proxy",
    "/doctor",
    "/explain-offers",
    "/kill-task",
    "/launching-tasks",
    "/prometheus-targets",
    "/removed-agents",
    "/silent-agents",
    "/task-command",
];

const AGENT_PROXY: &str = "with --agent_proxy, the master serves the agents' sandboxes through \
    /agent-proxy and the tasks' commands through /task-command, also to users whom a firewall \
    keeps away from the agents. To close both, set MESOS_AGENT_PROXY=false on all masters";

/// The arguments are the master's `--agent_proxy` and `--firewall_rules`.
pub fn warnings(has_agent_proxy: bool, rules: Option<&Firewall>) -> Vec<String> {
    let proxy = has_agent_proxy.then(|| AGENT_PROXY.to_owned());
    let firewall = rules.and_then(|rules| left_open(has_agent_proxy, rules));
    proxy.into_iter().chain(firewall).collect()
}

/// Whether the rules also keep a release without `--agent_proxy` from serving what it closes.
pub fn replace_the_flag(rules: &Firewall) -> bool {
    OF_AGENT_PROXY.iter().all(|route| is_closed(route, rules))
}

fn is_closed(route: &str, rules: &Firewall) -> bool {
    let mut disabled = rules.disabled_endpoints.iter().flat_map(|all| &all.paths);
    disabled.any(|rule| closes(rule, route))
}

fn left_open(has_agent_proxy: bool, rules: &Firewall) -> Option<String> {
    let served = ADDED
        .iter()
        .filter(|route| has_agent_proxy || !OF_AGENT_PROXY.contains(route));
    let open = served.filter(|route| !is_closed(route, rules));
    let open: Vec<String> = open.map(|route| format!("/master{route}")).collect();

    let kills = open.iter().any(|path| path.ends_with("/kill-task"));
    let effect = if kills {
        " (/kill-task ends tasks)"
    } else {
        ""
    };
    (!open.is_empty()).then(|| {
        format!(
            "--firewall_rules leaves these routes open, which Apache Mesos lacks: {}{effect}. Add \
             those that you want to close",
            open.join(", ")
        )
    })
}

/// As in the master, a rule can omit `/master`, and further slashes do not matter.
fn closes(rule: &str, route: &str) -> bool {
    let segments: Vec<&str> = rule.split('/').filter(|part| !part.is_empty()).collect();
    matches!(segments[..], [name] | ["master", name] if route.strip_prefix('/') == Some(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(paths: &[&str]) -> Firewall {
        let json = serde_json::json!({ "disabled_endpoints": { "paths": paths } });
        proto::json::from_str(json.to_string().as_bytes()).unwrap()
    }

    #[test]
    fn a_master_without_the_proxy_and_without_rules_gets_no_warning() {
        assert_eq!(warnings(false, None), [""; 0]);
        assert_eq!(warnings(true, None), [AGENT_PROXY]);
    }

    #[test]
    fn a_rule_closes_a_route_in_every_spelling_that_the_master_accepts() {
        let names_kill = |rule: &str| {
            let found = warnings(false, Some(&rules(&[rule])));
            found.concat().contains("/kill-task")
        };
        for rule in ["/master/kill-task", "kill-task", "//master//kill-task/"] {
            assert!(!names_kill(rule), "{rule}");
        }
        for rule in ["/master/teardown", "/master", "/files/kill-task", ""] {
            assert!(names_kill(rule), "{rule}");
        }
        assert_eq!(warnings(false, Some(&rules(&ADDED))), [""; 0]);
    }
}
