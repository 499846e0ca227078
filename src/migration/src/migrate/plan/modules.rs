//! The modules of another machine. The daemons' plans skip them, because they would look for files here.

use std::collections::BTreeSet;

use containerizer::Isolation;
use proto::mesos::Modules;

use super::report::Finding;
use super::text_format;
use crate::migrate::build::Build;
use crate::migrate::fleet::Flags;

/// Flags that select modules, with their values that are none.
const SELECTORS: [(&str, &[&str]); 11] = [
    ("allocator", &["hierarchical", "HierarchicalDRF"]),
    ("authorizer", &["local"]),
    ("authorizers", &["local"]),
    ("container_logger", &[]),
    ("disk_profile_adaptor", &[]),
    ("hooks", &[]),
    ("http_authenticators", &["basic", "jwt"]),
    ("http_framework_authenticators", &["basic"]),
    ("qos_controller", &[]),
    ("resource_estimator", &[]),
    ("secret_resolver", &[]),
];

pub fn check(flags: &Flags, build: &Build) -> Vec<Finding> {
    let mut findings = Vec::new();
    if flags.contains_key("modules_dir") {
        findings.push(Finding::not_checked(
            "--modules_dir: the manifests in this directory. Only the modules that other flags select are checked",
        ));
    } else if flags.contains_key("modules") {
        findings.push(Finding::not_checked(
            "--modules: the parameters and files of the modules",
        ));
    } else {
        return findings;
    }
    // This build's modules are plug-in programs. Those of other builds are C++ libraries.
    if build.other_version().is_some() {
        findings.extend(names(flags).iter().filter_map(|name| {
            let advice = daemon::modules::replacement(name)?;
            Some(Finding::problem(format!(
                "The module '{name}' is not built in, and modules in C++ cannot be loaded. {advice}"
            )))
        }));
    }
    findings
}

/// Those that `--modules` lists, and those that other flags select.
fn names(flags: &Flags) -> BTreeSet<String> {
    let json = flags
        .get("modules")
        .and_then(|text| text_format::to_json(text));
    let manifest =
        json.and_then(|json| proto::json::from_str::<Modules>(json.to_string().as_bytes()).ok());
    let listed = manifest
        .iter()
        .flat_map(|manifest| &manifest.libraries)
        .flat_map(|library| &library.modules);
    let mut names: BTreeSet<_> = listed.map(|module| module.name().to_owned()).collect();
    for (flag, plain) in SELECTORS {
        let selected = flags
            .get(flag)
            .into_iter()
            .flat_map(|value| value.split(','))
            .map(str::trim);
        names.extend(
            selected
                .filter(|name| !name.is_empty() && !plain.contains(name))
                .map(str::to_owned),
        );
    }
    names.extend(
        flags
            .get("isolation")
            .into_iter()
            .flat_map(|value| Isolation::resolve(value).modules),
    );
    names
}

#[cfg(test)]
mod tests {
    use super::super::report::Severity;
    use super::*;

    fn problems(given: &[(&str, &str)], build: &Build) -> Vec<String> {
        let flags = given
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect();
        let problems = check(&flags, build)
            .into_iter()
            .filter(|finding| finding.severity == Severity::Problem);
        problems
            .map(|finding| finding.message.split('\'').nth(1).unwrap().to_owned())
            .collect()
    }

    #[test]
    fn a_listed_module_that_is_not_built_in_is_a_problem_unless_this_build_runs_it() {
        let module = |name| format!("  modules {{\n    name: \"{name}\"\n  }}\n");
        let manifest = format!(
            "libraries {{\n  file: \"/x.so\"\n{}{}}}\n",
            module(daemon::modules::LOGROTATE),
            module("org_own")
        );
        assert_eq!(
            problems(&[("modules", &manifest)], &Build::Apache("1.9.0".into())),
            ["org_own"]
        );
        assert_eq!(
            problems(
                &[("modules", &manifest)],
                &Build::Ours {
                    release: None,
                    commit: None
                }
            ),
            [""; 0]
        );
    }

    #[test]
    fn the_modules_of_a_directory_are_known_from_the_flags_that_select_them() {
        let given = [
            ("modules_dir", "/etc/modules"),
            (
                "isolation",
                "cgroups/cpu,com_mesosphere_MetricsIsolatorModule",
            ),
            ("container_logger", daemon::modules::JOURNALD_LOGGER),
            ("http_authenticators", "basic,org_sso"),
        ];
        assert_eq!(
            problems(&given, &Build::Apache("1.9.0".into())),
            ["com_mesosphere_MetricsIsolatorModule", "org_sso"]
        );
    }
}
