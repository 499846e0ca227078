//! Applies the [table of isolators](crate::isolators): resolves `--isolation`, checks the result, and creates the isolators.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::config::config_error::{ConfigError, ConfigErrorKind as Kind};
use crate::host::launcher;
use crate::isolator::Isolators;
use crate::isolators::row::{
    Context, Controllers, Group, KernelFeature, Requirement, Row, Unnamed,
};
use crate::isolators::{MISSING, Missing, TABLE, gpu_nvidia};
use crate::provisioner::Provisioner;
use crate::{Config, LauncherKind, Machine};

/// The built-in isolators that an agent uses. The default is for an agent without the Mesos containerizer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Isolation {
    enabled: BTreeSet<&'static str>,
    /// Those that are enabled only because another implies them. That one has their requirements too.
    implied: BTreeSet<&'static str>,
}

/// What `--isolation` means.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resolved {
    /// The named and the implied isolators, without those that are refused.
    pub isolation: Isolation,
    /// The names that can only be those of modules, in order.
    pub modules: Vec<String>,
    /// Duplicates, conflicts, and names that are neither an isolator's nor a module's.
    pub errors: Vec<ConfigError>,
    /// Deprecated names, and names without effect.
    pub warnings: Vec<String>,
}

impl Default for Isolation {
    fn default() -> Isolation {
        let mut isolation = Isolation::resolve("").isolation;
        for row in TABLE.iter().filter(|row| row.group == Some(Group::Network)) {
            isolation.enabled.remove(row.name);
        }
        isolation
    }
}

/// The rows that a name in `--isolation` stands for.
pub(crate) fn rows_named(name: &str) -> impl Iterator<Item = &'static Row> {
    TABLE.iter().filter(move |row| {
        row.unnamed != Unnamed::Internal && (row.name == name || row.old_names.contains(&name))
    })
}

impl Resolved {
    /// Adds one name of the flag, and returns its group.
    fn add(&mut self, name: &str) -> Option<Group> {
        let names: Vec<&'static str> = rows_named(name).map(|row| row.name).collect();
        match MISSING.iter().find(|(missing, _)| *missing == name) {
            Some((_, Missing::WithoutEffect(reason))) => self.warnings.push(format!("Flag 'isolation' has no effect for '{name}': {reason}")),
            Some((_, Missing::Refused(group, remedy))) => {
                let error = stout::flags::FlagsError::UnsupportedValue { name: "isolation".to_owned(), value: name.to_owned(), remedy: (*remedy).to_owned() };
                self.errors.push(ConfigError::new(Kind::Unsupported, error.to_string()));
                return Some(*group);
            }
            None if names.is_empty() && name.contains('/') => self.errors.push(Isolation::unknown(name)),
            None if names.is_empty() => self.modules.push(name.to_owned()),
            None if names != [name] => self.warnings.push(format!(
                "The '{name}' isolation flag is deprecated, please update your flags to '--isolation={}'.",
                names.join(",")
            )),
            None => {}
        }
        self.isolation.enabled.extend(names);
        rows_named(name).find_map(|row| row.group)
    }
}

impl Isolation {
    /// Reads `--isolation`.
    pub fn resolve(flag: &str) -> Resolved {
        let isolation = Isolation {
            enabled: BTreeSet::new(),
            implied: BTreeSet::new(),
        };
        let mut resolved = Resolved {
            isolation,
            modules: Vec::new(),
            errors: Vec::new(),
            warnings: Vec::new(),
        };
        let names = stout::strings::tokenize(flag, ",");
        let mut seen = BTreeSet::new();
        let groups: Vec<Group> = names
            .iter()
            .filter(|name| seen.insert(**name))
            .filter_map(|name| resolved.add(name))
            .collect();

        let mut conflicts = Vec::new();
        if seen.len() != names.len() {
            conflicts.push(format!(
                "Duplicate entries found in --isolation flag '[ {} ]'",
                names.join(", ")
            ));
        }
        for (group, what) in [
            (Group::Filesystem, "filesystem"),
            (Group::Network, "network"),
        ] {
            if groups.iter().filter(|named| **named == group).count() > 1 {
                conflicts.push(format!(
                    "Using multiple {what} isolators simultaneously is disallowed"
                ));
            }
        }
        resolved.errors.splice(
            ..0,
            conflicts
                .iter()
                .map(|text| ConfigError::of_mesos(Kind::Flag, text)),
        );

        let Isolation { enabled, implied } = &mut resolved.isolation;
        let defaults = TABLE.iter().filter(|row| match row.unnamed {
            Unnamed::Never => false,
            Unnamed::GroupDefault => row.group.is_none_or(|group| !groups.contains(&group)),
            Unnamed::Always | Unnamed::Internal => true,
        });
        enabled.extend(defaults.map(|row| row.name));
        let implications = TABLE
            .iter()
            .filter(|row| enabled.contains(row.name))
            .flat_map(|row| row.implies);
        implied.extend(implications.filter(|name| !enabled.contains(*name)));
        enabled.extend(implied.iter());
        resolved
    }

    /// The error for a name that is neither an isolator nor a loaded module.
    pub fn unknown(name: &str) -> ConfigError {
        let remedy = if name.contains('_') && !name.contains('/') {
            ": modules must be listed in --modules or --modules_dir"
        } else {
            ""
        };
        ConfigError::of_mesos(
            Kind::Flag,
            &format!("Unknown or unsupported isolator '{name}'{remedy}"),
        )
    }

    /// All names of built-in isolators that `--isolation` accepts, without the deprecated ones.
    pub fn known_names() -> impl Iterator<Item = &'static str> {
        TABLE
            .iter()
            .filter(|row| row.unnamed != Unnamed::Internal)
            .map(|row| row.name)
    }

    /// Whether this built-in isolator is enabled.
    pub fn has(&self, name: &str) -> bool {
        debug_assert!(
            TABLE.iter().any(|row| row.name == name),
            "there is no isolator '{name}'"
        );
        self.enabled.contains(name)
    }

    /// The names of the enabled isolators, in the order in which they prepare a container.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        Isolation::known_names().filter(|name| self.enabled.contains(name))
    }

    fn rows(&self) -> impl Iterator<Item = &'static Row> {
        TABLE.iter().filter(|row| self.enabled.contains(row.name))
    }

    /// The enabled rows, with only the first of those that share the cgroups isolator.
    fn distinct_rows(&self) -> impl Iterator<Item = &'static Row> {
        let first = self
            .rows()
            .find(|row| row.controllers.is_some())
            .map(|row| row.name);
        self.rows()
            .filter(move |row| row.controllers.is_none() || Some(row.name) == first)
    }

    /// The cgroup controllers that are named, and those that `cgroups/all` adds if the kernel has them.
    pub(crate) fn controllers(&self) -> (BTreeSet<&'static str>, BTreeSet<&'static str>) {
        let listed = |row: &Row| match row.controllers {
            Some(Controllers::These(controllers)) => controllers.iter().copied(),
            _ => [].iter().copied(),
        };
        let all = self
            .rows()
            .any(|row| row.controllers == Some(Controllers::Available));
        (
            self.rows().flat_map(listed).collect(),
            TABLE.iter().filter(|_| all).flat_map(listed).collect(),
        )
    }

    /// What each isolator needs of the kernel.
    pub fn kernel_needs(&self) -> impl Iterator<Item = (&'static str, KernelFeature)> {
        self.rows()
            .flat_map(|row| row.kernel.iter().map(|feature| (row.name, *feature)))
    }

    fn unmet(&self, row: &Row, launcher: LauncherKind, machine: &Machine) -> Option<ConfigError> {
        row.requires.iter().find_map(|(requirement, message)| {
            let (is_met, kind) = match requirement {
                Requirement::Root => (machine.is_root != Some(false), Kind::Machine),
                Requirement::LinuxLauncher => (launcher == LauncherKind::Linux, Kind::Flag),
                Requirement::AnyOf(names) => (names.iter().any(|name| self.has(name)), Kind::Flag),
            };
            let message = match requirement {
                Requirement::LinuxLauncher => machine.explain_launcher(message),
                Requirement::Root | Requirement::AnyOf(_) => (*message).to_owned(),
            };
            (!is_met).then(|| ConfigError::of_isolator(kind, row.name, &message))
        })
    }

    /// For each isolator, the first requirement that the other flags or the agent's user do not meet.
    pub fn unmet_requirements(
        &self,
        launcher: LauncherKind,
        machine: &Machine,
    ) -> Vec<ConfigError> {
        let named = self.rows().filter(|row| !self.implied.contains(row.name));
        named
            .filter_map(|row| self.unmet(row, launcher, machine))
            .collect()
    }
}

/// What keeps a containerizer from being created with `config`, besides [`Isolation::unmet_requirements`]. Changes nothing and
/// runs no program.
pub fn check(config: &Config, machine: &Machine) -> Vec<ConfigError> {
    let mut errors = Vec::new();
    let docker = config
        .docker
        .as_ref()
        .and_then(|docker| docker.check().err());
    errors.extend(docker.map(|error| {
        ConfigError::new(
            Kind::Flag,
            format!("Could not create DockerContainerizer: {error}"),
        )
    }));
    errors.extend(crate::isolators::network_cni::docker::check(config, machine).err());
    errors.extend(
        config
            .images
            .check()
            .err()
            .map(|error| ConfigError::new(Kind::Flag, error)),
    );
    if machine.is_local() {
        if config.launcher == LauncherKind::Linux
            && !launcher::available_at(&config.cgroups.hierarchy)
        {
            errors.push(ConfigError::new(
                Kind::Machine,
                machine.explain_launcher("the Linux launcher needs root and the cgroup freezer"),
            ));
        }
        errors.extend(
            gpu_nvidia::check(config)
                .err()
                .map(|error| ConfigError::new(Kind::Machine, error)),
        );
    }
    let isolation = &config.isolation;
    for row in isolation
        .distinct_rows()
        .filter(|row| isolation.unmet(row, config.launcher, machine).is_none())
    {
        let checked = match (row.check_flags)(config) {
            Ok(()) if machine.is_local() => {
                (row.check_machine)(config).map_err(|error| (Kind::Machine, error))
            }
            checked => checked.map_err(|error| (Kind::Flag, error)),
        };
        errors.extend(
            checked
                .err()
                .map(|(kind, error)| ConfigError::of_isolator(kind, row.name, &error)),
        );
    }
    errors
}

/// Creates the built-in isolators in the order of the table, and then the modules.
pub(crate) fn create(config: &Config, provisioner: &Arc<Provisioner>) -> Result<Isolators, String> {
    if config.has_mesos() {
        tracing::info!(
            "Using isolation {{ {} }}",
            Vec::from_iter(config.isolation.names()).join(", ")
        );
    }
    let mut context = Context {
        config,
        provisioner,
        docker_volumes: None,
    };
    let mut isolators = Vec::new();
    for row in config.isolation.distinct_rows() {
        isolators.extend(
            (row.create)(&mut context).map_err(|error| match row.unnamed {
                Unnamed::Internal => error,
                _ => format!("Failed to create isolator '{}': {error}", row.name),
            })?,
        );
    }
    let modules = crate::config::modules::isolators(config, context.docker_volumes.as_ref())?;
    Ok(Isolators::new(isolators, config.runtime_dir.clone()).with_modules(modules))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(flag: &str) -> String {
        Isolation::resolve(flag)
            .isolation
            .names()
            .collect::<Vec<_>>()
            .join(" ")
    }

    fn unmet(flag: &str, launcher: LauncherKind, machine: &Machine) -> Vec<Kind> {
        let errors = Isolation::resolve(flag)
            .isolation
            .unmet_requirements(launcher, machine);
        errors.iter().map(|error| error.kind).collect()
    }

    #[test]
    fn rows_have_distinct_names_and_refer_only_to_rows() {
        let names: BTreeSet<&str> = TABLE.iter().map(|row| row.name).collect();
        assert_eq!(names.len(), TABLE.len());
        for row in TABLE {
            let required = row
                .requires
                .iter()
                .flat_map(|(requirement, _)| match requirement {
                    Requirement::AnyOf(names) => *names,
                    _ => &[],
                });
            assert!(
                required.chain(row.implies).all(|name| names.contains(name)),
                "{}",
                row.name
            );
            // Implications are followed one step.
            assert!(
                row.implies
                    .iter()
                    .flat_map(|name| rows_named(name))
                    .all(|implied| implied.implies.is_empty()),
                "{}",
                row.name
            );
        }
    }

    #[test]
    fn defaults_and_implied_isolators_are_added_in_the_order_of_the_table() {
        assert_eq!(names(""), "filesystem/posix network/cni environment_secret");
        assert_eq!(
            names("network/ports,filesystem/linux"),
            "filesystem/linux volume/image volume/host_path volume/sandbox_path network/cni network/ports environment_secret"
        );
        assert_eq!(
            Isolation::default().names().collect::<Vec<_>>(),
            ["filesystem/posix", "environment_secret"]
        );
    }

    #[test]
    fn an_old_name_is_replaced_with_a_warning() {
        assert_eq!(
            names("process,posix/cpu"),
            "filesystem/posix posix/cpu posix/mem network/cni environment_secret"
        );
        assert_eq!(
            Isolation::resolve("process").warnings,
            [
                "The 'process' isolation flag is deprecated, please update your flags to '--isolation=posix/cpu,posix/mem'."
            ]
        );
    }

    #[test]
    fn other_names_are_modules_unless_they_have_a_slash() {
        let resolved = Isolation::resolve("org_b,cgroups/x,volume_gid_range,org_a");
        assert_eq!(resolved.modules, ["org_b", "volume_gid_range", "org_a"]);
        assert_eq!(resolved.errors, [Isolation::unknown("cgroups/x")]);
    }

    #[test]
    fn root_is_required_only_of_a_user_who_is_known() {
        let mut machine = Machine::unknown();
        assert_eq!(unmet("filesystem/linux", LauncherKind::Linux, &machine), []);
        assert_eq!(
            unmet("filesystem/linux", LauncherKind::Posix, &machine),
            [Kind::Flag]
        );
        machine.is_root = Some(false);
        assert_eq!(
            unmet("filesystem/linux", LauncherKind::Linux, &machine),
            [Kind::Machine]
        );
    }
}
