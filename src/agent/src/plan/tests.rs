//! Plans for this machine and for an unknown one.

use std::collections::BTreeMap;

use super::*;
use crate::flags::tests::load;

fn examined(arguments: &[&str]) -> stout::flags::Examined<AgentFlags> {
    let work_dir = format!("--work_dir={}", std::env::temp_dir().display());
    let common = ["mesos-agent", &work_dir, "--launcher=posix"];
    let argv: Vec<String> = common
        .iter()
        .chain(arguments)
        .map(|text| (*text).to_owned())
        .collect();
    examine(&argv, &BTreeMap::new()).0
}

fn found(arguments: &[&str]) -> Vec<String> {
    examined(arguments)
        .errors
        .iter()
        .map(ToString::to_string)
        .collect()
}

fn kinds(arguments: &[&str], machine: &Machine) -> Vec<ErrorKind> {
    let mut flags = load(&[&["--master=10.0.0.1:5050", "--launcher=posix"], arguments].concat());
    flags.directories.work_dir = std::env::temp_dir().display().to_string();
    Plan::new(&flags, machine)
        .err()
        .iter()
        .flatten()
        .map(PlanError::kind)
        .collect()
}

#[test]
fn all_errors_are_reported_at_once() {
    let errors = found(&[
        "--foo",
        "--secret_resolver=org_resolver",
        "--isolation=network/port_mapping,org_isolator",
        "--gc_disk_headroom=2",
        "--master=zk://host",
        "--resources=cpus:x",
        "--http_credentials=/nowhere",
        "--container_logger=org_logger",
        r#"--modules={"libraries":[{"modules":[{"name":"org_logger"}]}]}"#,
    ]);
    let expected = [
        "Failed to load unknown flag 'foo'",
        "Flag 'isolation' does not support 'network/port_mapping'",
        "Failed to create a containerizer: Could not create MesosContainerizer: Unknown or unsupported isolator 'org_isolator': modules",
        "Invalid value '2' for --gc_disk_headroom",
        "Error loading modules: 'org_logger'",
        "Failed to create container logger",
        "Failed to create secret resolver",
        "Failed to determine agent resources",
        "Failed to read credentials file '/nowhere'",
        "Failed to create a master detector",
    ];
    assert_eq!(errors.len(), expected.len(), "{errors:#?}");
    errors
        .iter()
        .zip(expected)
        .for_each(|(error, start)| assert!(error.starts_with(start), "{error} | {start}"));
}

#[test]
fn a_flag_that_cannot_be_loaded_is_one_error() {
    let errors = found(&["--master=file:///nowhere"]);
    assert!(
        errors.len() == 1 && errors[0].contains("Error reading file '/nowhere'"),
        "{errors:?}"
    );
    let argv = ["mesos-agent", "--master=10.0.0.1:5050", "--launcher=posix"].map(str::to_owned);
    let errors = examine(&argv, &BTreeMap::new()).0.errors;
    assert_eq!(
        errors,
        [stout::flags::FlagsError::Required {
            name: "work_dir".to_owned()
        }]
    );
}

#[test]
fn flags_without_effect_are_accepted_with_a_warning() {
    let flags = [
        "--memory_profiling",
        "--appc_store_dir=/x",
        "--isolation=posix/cpu,appc/runtime",
        "--eth0_name=eth1",
    ];
    let examined = examined(
        &[
            &["--master=127.0.0.1:5050", "--resources=gpus:4"],
            &flags[..],
        ]
        .concat(),
    );
    assert_eq!(examined.errors, []);
    let warnings: Vec<String> = examined.warnings.iter().map(ToString::to_string).collect();
    for name in [
        "appc_store_dir",
        "eth0_name",
        "isolation",
        "memory_profiling",
    ] {
        assert!(
            warnings
                .iter()
                .any(|warning| warning.starts_with(&format!("Flag '{name}' has no effect"))),
            "{name}: {warnings:?}"
        );
    }
}

#[test]
fn files_are_checked_only_on_this_machine() {
    let mount = r#"--resources=[{"name":"disk","type":"SCALAR","scalar":{"value":1},"disk":{"source":{"type":"MOUNT","mount":{"root":"/nowhere"}}}}]"#;
    let cases: [(&[&str], ErrorKind); 7] = [
        (&["--credential=/nowhere"], ErrorKind::File),
        (
            &[
                "--authenticate_http_readonly",
                "--http_credentials=/nowhere",
            ],
            ErrorKind::File,
        ),
        (
            &[
                "--authenticate_http_executors",
                "--jwt_secret_key=/nowhere",
                "--http_authenticators=jwt",
            ],
            ErrorKind::File,
        ),
        (
            &["--resource_provider_config_dir=/nowhere"],
            ErrorKind::File,
        ),
        (&[mount], ErrorKind::File),
        (&["--modules_dir=/nowhere"], ErrorKind::Module),
        (
            &[
                "--network_cni_plugins_dir=/nowhere",
                "--network_cni_config_dir=/nowhere",
            ],
            ErrorKind::Machine,
        ),
    ];
    for (arguments, kind) in cases {
        assert_eq!(kinds(arguments, &Machine::local()), [kind], "{arguments:?}");
        assert_eq!(kinds(arguments, &Machine::unknown()), [], "{arguments:?}");
    }
}

#[test]
fn contradictions_are_found_on_an_unknown_machine() {
    let cases: [(&[&str], ErrorKind); 8] = [
        (&["--isolation=namespaces/pid"], ErrorKind::Flag),
        (&["--isolation=linux/seccomp"], ErrorKind::Flag),
        (
            &[
                "--isolation=cgroups/net_cls",
                "--cgroups_net_cls_primary_handle=x",
            ],
            ErrorKind::Flag,
        ),
        (
            &[
                "--containerizers=docker",
                "--isolation=gpu/nvidia",
                "--resources=gpus:1",
            ],
            ErrorKind::Flag,
        ),
        (&["--authenticate_http_readonly"], ErrorKind::Flag),
        (&["--network_cni_plugins_dir=/nowhere"], ErrorKind::Flag),
        (&["--hooks=org_hook"], ErrorKind::Module),
        (
            &["--isolation=network/port_mapping"],
            ErrorKind::Unsupported,
        ),
    ];
    for (arguments, kind) in cases {
        assert_eq!(
            kinds(arguments, &Machine::unknown()),
            [kind],
            "{arguments:?}"
        );
    }
}

#[test]
fn the_facts_of_the_machine_are_an_input() {
    let mut machine = Machine::unknown();
    machine.cpus = Some(7);
    let plan = Plan::new(&load(&["--master=10.0.0.1:5050"]), &machine)
        .ok()
        .unwrap();
    assert_eq!(
        ::resources::Resources::from_proto(&plan.core.resources)
            .cpus()
            .unwrap()
            .value(),
        7.0
    );
    assert_eq!(kinds(&["--volume_gid_range=[1-2]"], &machine), []);
    machine.is_root = Some(false);
    assert_eq!(
        kinds(&["--volume_gid_range=[1-2]"], &machine),
        [ErrorKind::Machine]
    );
}

#[test]
fn planning_creates_no_directory_and_sizes_the_disk_of_one_that_is_missing() {
    let temporary = tempfile::tempdir().unwrap();
    let root = temporary.path().join("root");
    let mut flags = load(&["--master=10.0.0.1:5050", "--launcher=posix"]);
    let mut disk = |work_dir: &std::path::Path| {
        flags.directories.work_dir = work_dir.display().to_string();
        flags.directories.runtime_dir = root.join("run").display().to_string();
        let plan = Plan::new(&flags, &Machine::local()).ok().unwrap();
        ::resources::Resources::from_proto(&plan.core.resources).disk()
    };
    assert_eq!(disk(&root.join("work")), disk(&std::env::temp_dir()));
    assert!(!root.exists());
}

#[test]
fn the_help_text_names_every_isolator() {
    let usage = load(&[]).usage(None);
    let has_wildcard = |name: &str| {
        name.split_once('/')
            .is_some_and(|(group, _)| usage.contains(&format!("`{group}/*`")))
    };
    let mut names =
        containerizer::Isolation::known_names().filter(|name| *name != "environment_secret");
    assert_eq!(
        names.find(|name| !usage.contains(&format!("`{name}`")) && !has_wildcard(name)),
        None
    );
}
