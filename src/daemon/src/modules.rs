//! `--modules` and `--modules_dir`: which modules they name, and which of these are built in.
//!
//! Of the modules that Apache Mesos itself ships, agents have four. Others are libraries in C++, which cannot be loaded.
//!
//! Upstream: `src/module/manager.cpp`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use proto::mesos::Modules;

/// Keeps the logs of containers within a size.
pub const LOGROTATE: &str = "org_apache_mesos_LogrotateContainerLogger";
/// Always the same resources can be oversubscribed.
pub const FIXED: &str = "org_apache_mesos_FixedResourceEstimator";
/// Ends executors with such resources when the machine is too busy.
pub const LOAD: &str = "org_apache_mesos_LoadQoSController";
/// Reads what disk profiles mean from a file or a web server.
pub const URI_PROFILES: &str = "org_apache_mesos_UriDiskProfileAdaptor";

const BUILT_IN: [&str; 4] = [LOGROTATE, FIXED, LOAD, URI_PROFILES];

/// Keys and values in the order given.
pub type Parameters = Vec<(String, String)>;

/// What the two flags name.
#[derive(Debug, Default)]
pub struct Named {
    /// The modules that are built in, by name.
    pub built_in: BTreeMap<String, Parameters>,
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
        for module in manifest
            .libraries
            .iter()
            .flat_map(|library| &library.modules)
        {
            let name = module.name().to_owned();
            if !BUILT_IN.contains(&name.as_str()) {
                self.errors.push(format!(
                    "Error loading modules: '{name}' is not built in, and modules in C++ cannot be loaded. Leave it out, and out of the \
                     flags that name it. Built in: {}",
                    BUILT_IN.join(", ")
                ));
                continue;
            }
            let parameters: Parameters = module
                .parameters
                .iter()
                .map(|parameter| (parameter.key.clone(), parameter.value.clone()))
                .collect();
            match self.built_in.get(&name) {
                Some(known) if *known != parameters => self.errors.push(format!(
                    "Error loading modules: Error loading module '{name}'; this is potentially due to duplicate module names; A module \
                     with same name but different parameters already exists"
                )),
                _ => {
                    self.built_in.insert(name, parameters);
                }
            }
        }
    }
}

/// In the order of their names.
fn files(directory: &str) -> std::io::Result<Vec<PathBuf>> {
    let mut files = std::fs::read_dir(directory)?
        .map(|entry| Ok(entry?.path()))
        .collect::<std::io::Result<Vec<_>>>()?;
    files.sort();
    Ok(files)
}

fn manifest(file: &Path) -> Result<Modules, String> {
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
    fn a_directory_may_be_empty_but_must_be_there() {
        let directory = std::env::temp_dir().join(format!("daemon-modules-{}", std::process::id()));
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
        std::fs::remove_dir_all(&directory).unwrap();
    }
}
