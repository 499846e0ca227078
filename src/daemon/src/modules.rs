//! `--modules` and `--modules_dir`: which modules they name. Each is either built in or a plug-in program.
//!
//! Libraries in C++ cannot be loaded; the error for one names its replacement.
//!
//! Upstream: `src/module/manager.cpp`.

mod replacements;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use libprocess::metrics::Metrics;
use plugins::{FileError, ModuleError};
use proto::mesos::Modules;
use proto::mesos::modules::Library;

/// Keeps the logs of containers within a size.
pub const LOGROTATE: &str = "org_apache_mesos_LogrotateContainerLogger";
/// Always the same resources can be oversubscribed.
pub const FIXED: &str = "org_apache_mesos_FixedResourceEstimator";
/// Ends executors with such resources when the machine is too busy.
pub const LOAD: &str = "org_apache_mesos_LoadQoSController";
/// Reads what disk profiles mean from a file or a web server.
pub const URI_PROFILES: &str = "org_apache_mesos_UriDiskProfileAdaptor";
/// Pipes the output of containers to a program.
pub const EXTERNAL_LOGGER: &str = "org_apache_mesos_ExternalContainerLogger";
/// Sends the output of containers to the journal, Fluent Bit or rotated files.
pub const JOURNALD_LOGGER: &str = "com_mesosphere_mesos_JournaldLogger";
/// Resolves secret references in a directory.
pub const FILE_SECRETS: &str = "mesos_FileSecretResolver";
/// Resolves secret references in Vault.
pub const VAULT_SECRETS: &str = "mesos_VaultSecretResolver";
/// Criteo's hook that runs scripts. See [`is_instance_of`].
pub const COMMAND_HOOK: &str = "com_criteo_mesos_CommandHook";
/// Criteo's isolator that runs scripts. See [`is_instance_of`].
pub const COMMAND_ISOLATOR: &str = "com_criteo_mesos_CommandIsolator";
/// The DC/OS hook that deletes `.dockercfg` from sandboxes.
pub const DOCKERCFG_REMOVER: &str = "com_mesosphere_dcos_RemoverHook";
/// The isolator for volumes that `DVDI_*` variables ask for.
pub const DVDI: &str = "com_emccode_mesos_DockerVolumeDriverIsolator";

/// These names win over whatever "file" says.
const BUILT_IN: &[&str] = &[
    // Shipped with Apache Mesos.
    LOGROTATE,
    FIXED,
    LOAD,
    URI_PROFILES,
    // Container loggers and secret resolvers.
    EXTERNAL_LOGGER,
    JOURNALD_LOGGER,
    FILE_SECRETS,
    VAULT_SECRETS,
    // Hooks and isolators of third parties.
    COMMAND_HOOK,
    COMMAND_ISOLATOR,
    DOCKERCFG_REMOVER,
    DVDI,
];

/// Whether `name` is `module`, or one of its further instances, which end in a number from 2 to 11.
pub fn is_instance_of(name: &str, module: &str) -> bool {
    name.strip_prefix(module)
        .is_some_and(|rest| rest.is_empty() || (2..=11).any(|number| rest == number.to_string()))
}

fn is_built_in(name: &str) -> bool {
    BUILT_IN.contains(&name)
        || is_instance_of(name, COMMAND_HOOK)
        || is_instance_of(name, COMMAND_ISOLATOR)
}

/// What to use in place of a C++ module. `None` if it is built in.
pub fn replacement(name: &str) -> Option<&'static str> {
    (!is_built_in(name)).then(|| replacements::advice(name))
}

/// Keys and values in the order given.
pub type Parameters = Vec<(String, String)>;

/// What the two flags name.
#[derive(Debug, Default)]
pub struct Named {
    /// The modules that are built in, by name.
    pub built_in: BTreeMap<String, Parameters>,
    /// The modules that are plug-in programs, by name.
    pub programs: BTreeMap<String, plugins::Module>,
    /// All that keeps a daemon from starting.
    pub errors: Vec<String>,
}

impl Named {
    /// Reads `--modules`, or the files of `--modules_dir`.
    pub fn read(modules: Option<&Modules>, directory: Option<&str>) -> Self {
        let mut named = Self::default();
        match (modules, directory) {
            (None, None) => {}
            (Some(_), Some(_)) => named
                .errors
                .push("Only one of --modules or --modules_dir should be specified".to_owned()),
            (Some(modules), None) => named.add(modules),
            (None, Some(directory)) => named.add_directory(directory),
        }
        named
    }

    /// The same, or `None` if that needs the files of another machine.
    pub fn read_on(
        is_local: bool,
        modules: Option<&Modules>,
        directory: Option<&str>,
    ) -> Option<Self> {
        // With neither flag or with both, no file is read.
        (is_local || modules.is_some() == directory.is_some())
            .then(|| Self::read(modules, directory))
    }

    fn add_directory(&mut self, directory: &str) {
        match files(directory) {
            Ok(files) => files.iter().for_each(|file| match manifest(file) {
                Ok(modules) => self.add(&modules),
                Err(error) => self.errors.push(format!(
                    "Error loading modules from '{directory}': {}: {error}",
                    file.display()
                )),
            }),
            Err(error) => self.errors.push(format!(
                "Error loading modules from '{directory}': {}",
                stout::strerror(&error)
            )),
        }
    }

    fn add(&mut self, manifest: &Modules) {
        for library in &manifest.libraries {
            for module in &library.modules {
                let parameters = module
                    .parameters
                    .iter()
                    .map(|parameter| (parameter.key.clone(), parameter.value.clone()));
                let added = if is_built_in(module.name()) {
                    insert(&mut self.built_in, module.name(), parameters.collect())
                } else {
                    program(library, module.name(), parameters.collect())
                        .and_then(|program| insert(&mut self.programs, module.name(), program))
                };
                self.errors.extend(
                    added
                        .err()
                        .map(|error| format!("Error loading modules: {error}")),
                );
            }
        }
    }

    /// The host for the programs. It executes nothing until it is started.
    pub fn host(&self, daemon: plugins::Daemon, work_dir: Option<&str>) -> plugins::Host {
        plugins::Host::new(self.programs.values().cloned(), daemon, work_dir)
    }
}

/// Adds the metrics of the plug-ins, if there are any.
pub fn measure(metrics: &Metrics, host: &plugins::Host) {
    if !host.is_empty() {
        let host = host.clone();
        // Fails only if the name is taken.
        let _ = metrics.source("plugins", move || {
            Box::pin(std::future::ready(host.metrics()))
        });
    }
}

/// A module may be repeated only with the same configuration.
fn insert<T: PartialEq>(
    modules: &mut BTreeMap<String, T>,
    name: &str,
    module: T,
) -> Result<(), String> {
    if modules.get(name).is_some_and(|known| *known != module) {
        return Err(format!(
            "Error loading module '{name}'; this is potentially due to duplicate module names; A module with same name but different \
             parameters already exists"
        ));
    }
    modules.insert(name.to_owned(), module);
    Ok(())
}

/// The plug-in for a module that is not built in.
fn program(
    library: &Library,
    name: &str,
    parameters: Parameters,
) -> Result<plugins::Module, String> {
    let advice = replacements::advice(name);
    let Some(file) = library.file.as_deref().filter(|file| !file.is_empty()) else {
        return Err(format!(
            "'{name}' is not built in, and has no \"file\" that names a program (modules in C++ cannot be loaded). {advice}"
        ));
    };
    plugins::Module::new(name, file, parameters).map_err(|error| match error {
        ModuleError::File {
            source: FileError::SharedLibrary,
            ..
        } => format!("'{name}' is not built in, and {error}. {advice}"),
        ModuleError::File { .. } => format!("'{name}' is not built in, and {error}"),
        _ => format!("'{name}': {error}"),
    })
}

/// In the order of their names.
fn files(directory: &str) -> std::io::Result<Vec<PathBuf>> {
    let mut files = std::fs::read_dir(directory)?
        .map(|entry| Ok(entry?.path()))
        .collect::<std::io::Result<Vec<_>>>()?;
    files.sort();
    Ok(files)
}

pub(crate) fn manifest(file: &Path) -> Result<Modules, String> {
    let bytes = std::fs::read(file).map_err(|error| stout::strerror(&error))?;
    stout::flags::json::message(&bytes, |remark| {
        tracing::warn!("In '{}': {remark}", file.display())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(json: &str) -> Named {
        Named::read(Some(&proto::json::from_str(json.as_bytes()).unwrap()), None)
    }

    #[test]
    fn a_module_may_be_named_twice_with_the_same_parameters() {
        let one = format!(
            r#"{{"name": "{FIXED}", "parameters": {{"key": "resources", "value": "cpus:3"}}}}"#
        );
        let twice = |other: &str| {
            read(&format!(
                r#"{{"libraries": {{"file": "x.so", "modules": [{one}, {other}]}}}}"#
            ))
        };
        let same = twice(&one);
        assert_eq!((same.errors.len(), same.built_in.len()), (0, 1));
        assert_eq!(twice(&one.replace("cpus:3", "cpus:4")).errors.len(), 1);
    }

    #[test]
    fn each_module_that_is_not_built_in_is_named() {
        let found = read(r#"{"libraries": [{"modules": [{"name": "org_a"}, {"name": "org_b"}]}]}"#);
        assert_eq!(found.errors.len(), 2);
        assert!(
            found.errors[1].starts_with("Error loading modules: 'org_b' is not built in"),
            "{found:?}"
        );
        assert!(read("{}").errors.is_empty() && read(r#"{"libraries": []}"#).errors.is_empty());
    }

    #[test]
    fn a_built_in_name_wins_over_a_program() {
        let found = read(&format!(
            r#"{{"libraries": {{"file": "/bin/sh", "modules": [{{"name": "{LOAD}"}}, {{"name": "org_a"}}]}}}}"#
        ));
        assert_eq!(found.errors, [""; 0]);
        assert_eq!(Vec::from_iter(found.built_in.keys()), [LOAD]);
        assert_eq!(Vec::from_iter(found.programs.keys()), ["org_a"]);
    }

    #[test]
    fn a_directory_may_be_empty_but_must_be_there() {
        let temporary = tempfile::tempdir().unwrap();
        let directory = temporary.path().join("directory");
        let text = directory.to_string_lossy().into_owned();
        assert_eq!(
            Named::read(None, Some(&text)).errors,
            [format!(
                "Error loading modules from '{text}': No such file or directory"
            )]
        );
        std::fs::create_dir_all(&directory).unwrap();
        assert!(Named::read(None, Some(&text)).errors.is_empty());
        std::fs::write(directory.join("a.json"), "{\"libraries\": [\n  # none\n]}").unwrap();
        let errors = Named::read(None, Some(&text)).errors;
        assert!(
            errors[0].ends_with("line 2, column 3: JSON has no comments"),
            "{errors:?}"
        );
    }
}
