//! What the modules that are built in make of their parameters.
//!
//! Upstream: `src/slave/container_loggers/lib_logrotate.cpp`,
//! `src/resource_provider/storage/uri_disk_profile_adaptor.cpp`, `src/slave/resource_estimators/fixed.cpp`, `src/slave/qos_controllers/load.cpp`.

use std::time::Duration;

use agent_core::Event;
use daemon::modules::{FIXED, LOAD, Named, Parameters, URI_PROFILES};
use proto::mesos;
use resources::Resources;

use crate::flags::AgentFlags;
use crate::local_providers::profiles;
use crate::shell::{Input, Inputs};
use crate::settings::{SettingsError, refuse};

/// How often the load is looked at: the kernel computes it that often.
const LOAD_INTERVAL: Duration = Duration::from_secs(5);

/// What `--modules` or `--modules_dir` name.
pub(crate) fn named(flags: &AgentFlags) -> Named {
    Named::read(flags.operation.modules.as_deref(), flags.operation.modules_dir.as_deref())
}

/// Everything about modules that keeps an agent from starting.
pub fn errors(flags: &AgentFlags) -> Vec<String> {
    let created = [
        oversubscribed_resources(flags).map(drop),
        disk_profiles(flags).map(drop),
        crate::hooks::create(flags, &plugins::Host::default()).map(drop),
        crate::isolator_modules::check(flags),
        load_limits(flags).map(drop),
    ];
    let created = crate::container_modules::check(flags).into_iter().chain(created).filter_map(Result::err).map(|error| error.to_string());
    named(flags).errors.into_iter().chain(created).collect()
}

/// What the flag's module makes of its parameters; `None` without the flag, which can only name the module `known`.
pub(crate) fn create<T>(
    flags: &AgentFlags,
    (what, given): (&str, Option<&String>),
    known: &str,
    make: impl FnOnce(Parameters) -> Result<T, String>,
) -> Result<Option<T>, SettingsError> {
    let Some(name) = given else { return Ok(None) };
    let failed = |error: &str| refuse(format!("Failed to create {what}: Failed to create {what} module '{name}': {error}"));
    let parameters = named(flags).built_in.remove(name);
    let parameters = parameters.ok_or_else(|| failed("Module is not built in, or not named by --modules or --modules_dir"))?;
    if name != known {
        return Err(failed(&format!("It is no {what}")));
    }
    make(parameters).map(Some).map_err(|error| failed(&error))
}

/// The module that a flag names, unless it is a plug-in program: see [`crate::oversubscription`].
fn unless_plugin<'a>(flags: &AgentFlags, name: &'a Option<String>) -> Option<&'a String> {
    name.as_ref().filter(|name| !named(flags).programs.contains_key(*name))
}

/// `--resource_estimator`: what can be oversubscribed.
pub fn oversubscribed_resources(flags: &AgentFlags) -> Result<Vec<mesos::Resource>, SettingsError> {
    let given = ("resource estimator", unless_plugin(flags, &flags.resources.resource_estimator));
    let resources = create(flags, given, FIXED, |parameters| {
        let text = parameters.into_iter().rev().find(|(key, _)| key == "resources");
        let (_, text) = text.ok_or("The parameter 'resources' is missing")?;
        let mut resources = Resources::parse(&text, "*")?;
        for resource in &mut resources {
            resource.revocable = Some(mesos::resource::RevocableInfo::default());
        }
        Ok(resources)
    })?;
    Ok(resources.unwrap_or_default())
}

/// `--disk_profile_adaptor`: where to read what disk profiles mean.
pub fn disk_profiles(flags: &AgentFlags) -> Result<Option<profiles::Source>, SettingsError> {
    let given = ("disk profile adaptor", flags.resources.disk_profile_adaptor.as_ref());
    create(flags, given, URI_PROFILES, profiles::Source::new)
}

/// `--qos_controller`: how busy this machine may be, by its average load of 5 and of 15 minutes.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct LoadLimits {
    five: Option<f64>,
    fifteen: Option<f64>,
    interval: Duration,
}

/// Reads them; `None` without the flag.
pub fn load_limits(flags: &AgentFlags) -> Result<Option<LoadLimits>, SettingsError> {
    let interval = flags.resources.qos_correction_interval_min.to_std().max(LOAD_INTERVAL);
    let given = ("QoS Controller", unless_plugin(flags, &flags.resources.qos_controller));
    create(flags, given, LOAD, |parameters| {
        let mut limits = LoadLimits { five: None, fifteen: None, interval };
        for (key, value) in parameters {
            let limit = match key.as_str() {
                "load_threshold_5min" => &mut limits.five,
                "load_threshold_15min" => &mut limits.fifteen,
                _ => continue,
            };
            *limit = Some(value.parse().map_err(|_| format!("'{value}' of '{key}' is no number"))?);
        }
        Ok(limits)
    })
}

impl LoadLimits {
    /// Whether what `/proc/loadavg` says is too much.
    fn exceeded(&self, load: &str) -> bool {
        let averages: Vec<f64> = load.split_whitespace().take(3).filter_map(|average| average.parse().ok()).collect();
        let above = |at: usize, limit: Option<f64>| averages.get(at).zip(limit).is_some_and(|(load, limit)| *load > limit);
        above(1, self.five) || above(2, self.fifteen)
    }

    /// Tells the agent whenever the machine is too busy, as long as there is one.
    pub async fn watch(self, agent: Inputs) {
        let mut interval = tokio::time::interval(self.interval);
        while !agent.is_closed() {
            interval.tick().await;
            match std::fs::read_to_string("/proc/loadavg") {
                Ok(load) if self.exceeded(&load) => {
                    tracing::info!("The load average {} exceeds a threshold of the QoS controller", load.trim());
                    let _ = agent.send(Input::Event(Event::Overloaded)).await;
                }
                Ok(_) => {}
                Err(error) => tracing::error!("Failed to fetch system load: {}", stout::strerror(&error)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use containerizer::Logger;

    use super::*;
    use crate::flags::tests::load as agent_flags;

    const MANIFEST: &str = r#"--modules={"libraries":[{"file":"/usr/lib/mesos/modules/liblogrotate_container_logger.so","modules":[
        {"name":"org_apache_mesos_LogrotateContainerLogger","parameters":[{"key":"max_stdout_size","value":"1MB"}]},
        {"name":"org_apache_mesos_FixedResourceEstimator","parameters":[{"key":"resources","value":"cpus:2"}]},
        {"name":"org_apache_mesos_LoadQoSController","parameters":[{"key":"load_threshold_5min","value":"3.5"}]}]}]}"#;

    fn logger(arguments: &[&str]) -> Result<Logger, String> {
        crate::container_modules::logger(&agent_flags(arguments), &plugins::Host::default()).map_err(|error| error.to_string())
    }

    #[test]
    fn the_modules_of_apache_mesos_are_built_in() {
        let named = "--container_logger=org_apache_mesos_LogrotateContainerLogger";
        assert!(matches!(logger(&[MANIFEST, named]), Ok(Logger::Logrotate(_))));
        assert!(matches!(logger(&[MANIFEST]), Ok(Logger::Sandbox)), "loaded, but not used");
        assert!(logger(&[named]).unwrap_err().ends_with("not named by --modules or --modules_dir"));
        assert!(logger(&[&MANIFEST.replace("1MB", "1B"), named]).unwrap_err().contains("at least 4096 bytes"));
        let other = agent_flags(&[&MANIFEST.replace("Logrotate", "Other"), named]);
        let errors = errors(&other);
        assert!(errors.len() == 2 && errors[0].contains("cannot be loaded") && errors[1].contains("container logger"), "{errors:?}");
        assert!(logger(&[MANIFEST, "--container_logger=org_apache_mesos_LoadQoSController"]).unwrap_err().ends_with("It is no container logger"));
    }

    #[test]
    fn what_can_be_oversubscribed_is_revocable() {
        let flags = agent_flags(&[MANIFEST, "--resource_estimator=org_apache_mesos_FixedResourceEstimator"]);
        let resources = oversubscribed_resources(&flags).unwrap();
        assert_eq!(Resources::from_proto(&resources).revocable().to_string(), "cpus{REV}:2");
        assert!(oversubscribed_resources(&agent_flags(&[MANIFEST])).unwrap().is_empty());
    }

    #[test]
    fn one_average_above_its_limit_is_too_much() {
        let flags = agent_flags(&[MANIFEST, "--qos_controller=org_apache_mesos_LoadQoSController"]);
        let limits = load_limits(&flags).unwrap().unwrap();
        assert!(limits.exceeded("0.00 3.51 0.00 1/234 5678"));
        assert!(!limits.exceeded("9.99 3.50 9.99 1/234 5678"));
        assert!(!limits.exceeded("nonsense"));
    }
}
