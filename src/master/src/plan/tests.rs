//! Plans for this machine and for an unknown one.

use std::collections::BTreeMap;

use stout::flags::{Examined, FlagsError};

use super::*;

fn examined(arguments: &[&str]) -> Examined<MasterFlags> {
    let argv: Vec<String> = ["mesos-master"]
        .iter()
        .chain(arguments)
        .map(|text| (*text).to_owned())
        .collect();
    examine(&argv, &BTreeMap::new())
}

fn kinds(arguments: &[&str], machine: &Machine) -> Vec<ErrorKind> {
    let errors = Plan::new(&examined(arguments).flags, machine).err();
    errors.iter().flatten().map(PlanError::kind).collect()
}

#[test]
fn the_files_of_an_unknown_machine_are_not_checked_but_its_flags_are() {
    let mut arguments = vec![
        "--work_dir=/dev/null/work",
        "--log_dir=/dev/null/log",
        "--audit_log=/dev/null/audit",
        "--credentials=/dev/null/credentials",
        "--authenticate_agents",
        "--modules_dir=/dev/null/modules",
        "--allocator=org_policy",
    ];
    use ErrorKind::{File, Flag, Module};
    assert_eq!(
        kinds(&arguments, &Machine::local()),
        [Module, Module, File, File, File, File]
    );
    assert_eq!(kinds(&arguments, &Machine::unknown()), []);
    arguments.extend(["--weights=a=0", "--framework_principals=a"]);
    assert_eq!(kinds(&arguments, &Machine::unknown()), [Flag, Flag]);
}

#[test]
fn planning_creates_nothing() {
    let temporary = tempfile::tempdir().unwrap();
    let root = temporary.path().join("root");
    let flags = [
        "work_dir=ROOT/work",
        "log_dir=ROOT/log",
        "audit_log=ROOT/log/audit",
    ];
    let arguments =
        flags.map(|flag| format!("--{}", flag.replace("ROOT", &root.to_string_lossy())));
    assert_eq!(
        kinds(&arguments.each_ref().map(String::as_str), &Machine::local()),
        []
    );
    assert!(!root.exists());
}

fn found(arguments: &[&str]) -> Vec<String> {
    examined(arguments)
        .errors
        .iter()
        .map(FlagsError::to_string)
        .collect()
}

#[test]
fn everything_that_is_wrong_is_told_at_once() {
    let errors = found(&[
        "--registry=in_memory",
        "--foo",
        "--port=70000",
        "--hooks=org_hook",
        "--allocator=org_policy",
        "--weights=a=0",
        "--credentials=/nowhere",
        "--authenticate_http_readonly",
        "--logging_level=DEBUG",
        "--zk=zk://host:1/",
        "--offer_timeout=0secs",
        r#"--modules={"libraries":[{"modules":[{"name":"org_one"},{"name":"org_two"}]}]}"#,
    ]);
    let expected = [
        "Failed to load unknown flag 'foo'",
        "Failed to load flag 'port': ",
        "'DEBUG' is not a valid logging level",
        "Invalid value '0ns' for --offer_timeout",
        "Error loading modules: 'org_one'",
        "Error loading modules: 'org_two'",
        "Error installing hooks: No hook module named 'org_hook' available",
        "Failed to create allocator 'org_policy': Module 'org_policy' unknown",
        "Failed to create a master contender: Expecting a (chroot) path",
        "Invalid weight: 'a=0'",
        "Failed to read credentials file '/nowhere'",
    ];
    assert_eq!(errors.len(), expected.len(), "{errors:#?}");
    errors
        .iter()
        .zip(expected)
        .for_each(|(error, start)| assert!(error.starts_with(start), "{error} | {start}"));
}

#[test]
fn what_changes_nothing_is_taken_with_a_warning() {
    let argv = [
        "mesos-master",
        "--registry=in_memory",
        "--memory_profiling=true",
        "--modules={\"libraries\":[]}",
    ]
    .map(str::to_owned);
    let examined = examine(&argv, &BTreeMap::new());
    assert_eq!(examined.errors, []);
    let warnings: Vec<String> = examined.warnings.iter().map(ToString::to_string).collect();
    assert_eq!(
        warnings,
        ["Flag 'memory_profiling' has no effect: memory profiling is not built in"]
    );
}
