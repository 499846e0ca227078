//! Finds parameters that a built-in module ignores. A misspelled one can disable the whole module.
//!
//! The modules that are not listed here reject unknown parameters, or have none.

use daemon::modules::{COMMAND_HOOK, COMMAND_ISOLATOR, FIXED, LOAD, Named, is_instance_of};

const HOOK_SCRIPTS: [&str; 3] = [
    "hook_slave_run_task_label_decorator",
    "hook_slave_executor_environment_decorator",
    "hook_slave_remove_executor_hook",
];
const ISOLATOR_SCRIPTS: [&str; 5] = [
    "isolator_prepare",
    "isolator_isolate",
    "isolator_watch",
    "isolator_usage",
    "isolator_cleanup",
];

fn known(module: &str) -> Option<Vec<String>> {
    let (scripts, others): (&[&str], &[&str]) = match module {
        FIXED => (&[], &["resources"]),
        LOAD => (&[], &["load_threshold_5min", "load_threshold_15min"]),
        _ if is_instance_of(module, COMMAND_HOOK) => (&HOOK_SCRIPTS, &["debug", "module_name"]),
        _ if is_instance_of(module, COMMAND_ISOLATOR) => (
            &ISOLATOR_SCRIPTS,
            &["debug", "module_name", "isolator_watch_frequence"],
        ),
        _ => return None,
    };
    let of_scripts = scripts
        .iter()
        .flat_map(|script| ["_command", "_timeout", ""].map(|suffix| format!("{script}{suffix}")));
    Some(
        of_scripts
            .chain(others.iter().map(|&other| other.to_owned()))
            .collect(),
    )
}

/// One warning for each ignored parameter.
pub(super) fn warnings(named: &Named) -> Vec<String> {
    let mut warnings = Vec::new();
    for (module, parameters) in &named.built_in {
        let Some(known) = known(module) else { continue };
        for (key, _) in parameters.iter().filter(|(key, _)| !known.contains(key)) {
            let hint = stout::names::hint(key, known.iter().map(String::as_str));
            warnings.push(format!(
                "Module '{module}' ignores the unknown parameter '{key}'{hint}"
            ));
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warnings_for(module: &str, keys: &[&str]) -> Vec<String> {
        let parameters = keys
            .iter()
            .map(|&key| (key.to_owned(), "1".to_owned()))
            .collect();
        warnings(&Named {
            built_in: [(module.to_owned(), parameters)].into(),
            ..Named::default()
        })
    }

    #[test]
    fn a_misspelled_parameter_is_named_with_the_nearest_one() {
        let load = warnings_for(LOAD, &["load_threshold_5m", "load_threshold_15min"]);
        assert_eq!(load.len(), 1);
        assert!(load[0].ends_with("'load_threshold_5m'; did you mean 'load_threshold_5min'?"));
        let keys = [
            "isolator_usage",
            "isolator_usage_timeout",
            "debug",
            "isolator_prepare_comand",
        ];
        let isolator = warnings_for(&format!("{COMMAND_ISOLATOR}2"), &keys);
        assert_eq!(isolator.len(), 1);
        assert!(isolator[0].ends_with("'isolator_prepare_command'?"));
    }
}
