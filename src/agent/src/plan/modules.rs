//! Creates the modules that the flags name, from their parameters. No plug-in program is started.
//!
//! Upstream: `src/slave/container_loggers/lib_logrotate.cpp`, `src/resource_provider/storage/uri_disk_profile_adaptor.cpp`,
//! `src/slave/resource_estimators/fixed.cpp`.

use containerizer::{Logger, Modules, SecretResolver};
use daemon::modules::{FIXED, LOAD, Named, URI_PROFILES};
use proto::mesos;
use resources::Resources;
use stout::flags::Warning;

use super::container_modules::{self, create};
use super::error::{ErrorKind, Errors, Origin as _, PlanError};
use super::selection::Selection;
use super::unknown_parameters;
use crate::flags::AgentFlags;
use crate::load_limits::LoadLimits;
use crate::local_providers::profiles;
use crate::{hooks, isolator_modules};

/// The modules that the agent runs itself.
#[derive(Default)]
pub(crate) struct ModulePlan {
    /// The plug-in programs.
    pub host: plugins::Host,
    /// The result of the built-in resource estimator.
    pub oversubscribed: Vec<mesos::Resource>,
    pub disk_profiles: Option<profiles::Source>,
    pub load_limits: Option<LoadLimits>,
    /// Parameters that are ignored.
    pub warnings: Vec<Warning>,
}

/// The modules that the containerizer runs.
#[derive(Default)]
pub(super) struct ContainerModules {
    pub logger: Logger,
    pub secret_resolver: Option<SecretResolver>,
    pub modules: Modules,
}

/// A module that has an error is left out.
pub(super) fn plan(
    flags: &AgentFlags,
    named: Option<&Named>,
    selection: &Selection,
    errors: &mut Errors,
) -> (ModulePlan, ContainerModules) {
    let Some(named) = named else {
        return Default::default();
    };
    errors.add(ErrorKind::Module, named.errors.iter().cloned());
    let host = named.host(plugins::Daemon::Agent, Some(&flags.directories.work_dir));
    let logger = errors
        .keep(container_modules::logger(flags, named, &host))
        .unwrap_or_default();
    let secret_resolver = errors
        .keep(container_modules::secret_resolver(flags, named, &host))
        .flatten();
    let oversubscribed = errors
        .keep(oversubscribed(flags, named))
        .unwrap_or_default();
    let adaptor = (
        "disk profile adaptor",
        flags.resources.disk_profile_adaptor.as_ref(),
    );
    let disk_profiles = errors
        .keep(create(named, adaptor, URI_PROFILES, profiles::Source::new))
        .flatten();
    let hooks = hooks::create(
        flags.operation.hooks.as_deref().unwrap_or_default(),
        named,
        &host,
    );
    let hooks = errors
        .keep(hooks.map_err(PlanError::module))
        .unwrap_or_default();
    let isolators = selection.isolator_modules.iter().filter_map(|name| {
        let created =
            isolator_modules::create(name, named, &host, flags.directories.runtime_dir.as_ref());
        errors
            .keep(created.map_err(|error| PlanError::module(error).of_isolator(name)))
            .flatten()
    });
    let modules = Modules {
        hooks,
        isolators: isolators.collect(),
    };
    let controller = (
        "QoS Controller",
        unless_plugin(named, &flags.resources.qos_controller),
    );
    let interval = flags.resources.qos_correction_interval_min.to_std();
    let load_limits = errors
        .keep(create(named, controller, LOAD, |parameters| {
            LoadLimits::new(parameters, interval)
        }))
        .flatten();
    let warnings = unknown_parameters::warnings(named)
        .into_iter()
        .map(Warning)
        .collect();
    (
        ModulePlan {
            host,
            oversubscribed,
            disk_profiles,
            load_limits,
            warnings,
        },
        ContainerModules {
            logger,
            secret_resolver,
            modules,
        },
    )
}

/// The module that a flag names, unless it is a plug-in program: see [`crate::oversubscription`].
fn unless_plugin<'a>(named: &Named, name: &'a Option<String>) -> Option<&'a String> {
    name.as_ref()
        .filter(|name| !named.programs.contains_key(*name))
}

/// `--resource_estimator`: what can be oversubscribed.
fn oversubscribed(flags: &AgentFlags, named: &Named) -> Result<Vec<mesos::Resource>, PlanError> {
    let given = (
        "resource estimator",
        unless_plugin(named, &flags.resources.resource_estimator),
    );
    let resources = create(named, given, FIXED, |parameters| {
        let text = parameters
            .into_iter()
            .rev()
            .find(|(key, _)| key == "resources");
        let (_, text) = text.ok_or("The parameter 'resources' is missing")?;
        let mut resources = Resources::parse(&text, "*")?;
        for resource in &mut resources {
            resource.revocable = Some(mesos::resource::RevocableInfo::default());
        }
        Ok(resources)
    })?;
    Ok(resources.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use containerizer::Machine;

    use super::*;
    use crate::flags::tests::load;

    const MANIFEST: &str = r#"--modules={"libraries":[{"file":"/usr/lib/mesos/modules/liblogrotate_container_logger.so","modules":[
        {"name":"org_apache_mesos_LogrotateContainerLogger","parameters":[{"key":"max_stdout_size","value":"1MB"}]},
        {"name":"org_apache_mesos_FixedResourceEstimator","parameters":[{"key":"resources","value":"cpus:2"}]},
        {"name":"org_apache_mesos_LoadQoSController","parameters":[{"key":"load_threshold_5min","value":"3.5"}]}]}]}"#;

    fn planned(arguments: &[&str]) -> (ModulePlan, Logger, Vec<String>) {
        let (flags, machine, mut errors) = (load(arguments), Machine::local(), Errors::default());
        let selection = Selection::new(&flags, None, &machine, &mut errors);
        let (own, of_containers) = plan(
            &flags,
            Some(&Named::read(flags.operation.modules.as_deref(), None)),
            &selection,
            &mut errors,
        );
        (
            own,
            of_containers.logger,
            errors.take().iter().map(ToString::to_string).collect(),
        )
    }

    #[test]
    fn the_modules_of_apache_mesos_are_built_in() {
        let named = "--container_logger=org_apache_mesos_LogrotateContainerLogger";
        assert!(matches!(
            planned(&[MANIFEST, named]).1,
            Logger::Logrotate(_)
        ));
        assert!(
            matches!(planned(&[MANIFEST]).1, Logger::Sandbox),
            "loaded, but not used"
        );
        assert!(planned(&[named]).2[0].ends_with("not named by --modules or --modules_dir"));
        assert!(
            planned(&[&MANIFEST.replace("1MB", "1B"), named]).2[0].contains("at least 4096 bytes")
        );
        let errors = planned(&[&MANIFEST.replace("Logrotate", "Other"), named]).2;
        assert!(
            errors.len() == 2
                && errors[0].contains("cannot be loaded")
                && errors[1].contains("container logger"),
            "{errors:?}"
        );
        assert!(
            planned(&[
                MANIFEST,
                "--container_logger=org_apache_mesos_LoadQoSController"
            ])
            .2[0]
                .ends_with("It is not a container logger")
        );
        assert!(
            planned(&[
                MANIFEST,
                "--qos_controller=org_apache_mesos_LoadQoSController"
            ])
            .0
            .load_limits
            .is_some()
        );
    }

    #[test]
    fn what_can_be_oversubscribed_is_revocable() {
        let resources = planned(&[
            MANIFEST,
            "--resource_estimator=org_apache_mesos_FixedResourceEstimator",
        ])
        .0
        .oversubscribed;
        assert_eq!(
            Resources::from_proto(&resources).revocable().to_string(),
            "cpus{REV}:2"
        );
        assert!(planned(&[MANIFEST]).0.oversubscribed.is_empty());
    }
}
