//! `--hooks`: creates the modules that it names. `calls` runs them for the core, and `startup` for the agent's info.

mod calls;
mod dockercfg;
mod plugin;
mod startup;

use containerizer::hooks::{Hook, Hooks};
use daemon::modules::{COMMAND_HOOK, DOCKERCFG_REMOVER, Named, is_instance_of};
use plugins::{Host, Kind};

pub(crate) use self::calls::HookCalls;
pub(crate) use self::startup::decorate_agent;
pub use self::startup::{checked_attributes, checked_resources};
use crate::command_modules::CommandHook;

fn hook(name: &str, named: &Named, host: &Host) -> Result<Box<dyn Hook>, String> {
    match (named.built_in.get(name), host.plugin(name, Kind::Hook)) {
        (Some(_), _) if name == DOCKERCFG_REMOVER => Ok(Box::new(dockercfg::Remover)),
        (Some(parameters), _) if is_instance_of(name, COMMAND_HOOK) => {
            match CommandHook::new(name, parameters) {
                Ok(hook) => Ok(Box::new(hook)),
                Err(error) => Err(format!(
                    "Failed to instantiate hook module '{name}': {error}"
                )),
            }
        }
        (None, Some(plugin)) => Ok(Box::new(plugin::PluginHook::new(plugin))),
        _ => Err(format!("No hook module named '{name}' available")),
    }
}

/// The hooks, in the order of the flag.
pub fn create(flag: &str, named: &Named, host: &Host) -> Result<Hooks, String> {
    let names: Vec<&str> = flag
        .split(',')
        .map(str::trim)
        .filter(|name| !name.is_empty())
        .collect();
    if names.is_empty() {
        return Ok(Hooks::default());
    }
    let hooks = names.iter().enumerate().map(|(at, name)| {
        if names[..at].contains(name) {
            return Err(format!("Hook module '{name}' already loaded"));
        }
        hook(name, named, host)
    });
    let hooks: Result<Hooks, String> = hooks.collect();
    hooks.map_err(|error| format!("Error installing hooks: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MODULES: &str = r#"--modules={"libraries": [{"file": "/usr/lib/a.so", "modules": [
        {"name": "com_mesosphere_dcos_RemoverHook"}, {"name": "com_criteo_mesos_CommandIsolator"},
        {"name": "com_criteo_mesos_CommandHook11"},
        {"name": "com_criteo_mesos_CommandHook", "parameters": [
            {"key": "hook_slave_remove_executor_hook", "value": "/bin/true"},
            {"key": "hook_slave_remove_executor_hook_timeout", "value": "soon"}]}]}]}"#;

    fn names(hooks: &str) -> Result<Vec<String>, String> {
        let flags = crate::flags::tests::load(&[MODULES]);
        let hooks = create(
            hooks,
            &Named::read(flags.operation.modules.as_deref(), None),
            &Host::default(),
        )?;
        Ok(hooks.iter().map(|hook| hook.name().to_owned()).collect())
    }

    #[test]
    fn hooks_keep_the_order_of_the_flag() {
        let both = [DOCKERCFG_REMOVER, "com_criteo_mesos_CommandHook11"];
        assert_eq!(names(&both.join(",")).unwrap(), both);
    }

    #[test]
    fn a_name_must_be_a_loaded_hook_with_valid_parameters() {
        let twice = format!("{DOCKERCFG_REMOVER},{DOCKERCFG_REMOVER}");
        for (hooks, end) in [
            (twice.as_str(), "already loaded"),
            ("com_criteo_mesos_CommandHook2", "available"),
            ("com_criteo_mesos_CommandIsolator", "available"),
            (
                COMMAND_HOOK,
                "must be a whole number of seconds, not 'soon'",
            ),
        ] {
            let error = names(hooks).unwrap_err();
            assert!(
                error.starts_with("Error installing hooks: ") && error.ends_with(end),
                "{error}"
            );
        }
    }
}
