//! What keeps a master from starting with its flags: all of it, in the order in which Apache Mesos would come to it.
//!
//! Does not answer for what only shows when it is done: whether a port is free, whether ZooKeeper answers.

use std::path::Path;

use daemon::modules::Named;
use daemon::obstacles::cannot_make;
use stout::flags::FlagsError;

use crate::flags::{MasterFlags, Registry};
use crate::realms::Realms;
use crate::{program, settings};

/// Looks at flags, and at the files that they name.
pub fn find(flags: &MasterFlags) -> Vec<FlagsError> {
    let operation = &flags.operation;
    let modules = Named::read(
        operation.modules.as_deref(),
        operation.modules_dir.as_deref(),
    );
    let plugins = modules.host(plugins::Daemon::Master, None);
    let texts = [
        program::listen(&flags.address).errors(),
        module_errors(flags, &modules),
        work_dir(flags),
        election(flags),
        settings::errors(flags),
        Vec::from_iter(daemon::authorization::plugin(&flags.security.authorizers, &plugins).err()),
        authentication(flags, &plugins),
    ];
    let before = flags
        .logging
        .level()
        .err()
        .into_iter()
        .chain(flags.errors());
    before
        .chain(texts.into_iter().flatten().map(FlagsError::Invalid))
        .collect()
}

/// What is wrong with `--modules`, and with the flags that name hooks and an allocation policy.
pub(crate) fn module_errors(flags: &MasterFlags, modules: &Named) -> Vec<String> {
    let mut errors = modules.errors.clone();
    errors.extend(crate::hooks::errors(
        flags.operation.hooks.as_deref(),
        modules,
    ));
    errors.extend(crate::allocation_policy::error(&flags.allocation, modules));
    errors
}

fn work_dir(flags: &MasterFlags) -> Vec<String> {
    let Ok(Registry::ReplicatedLog { work_dir, .. }) =
        flags.registry.storage(flags.election.zk.is_some())
    else {
        return Vec::new();
    };
    let why = cannot_make(Path::new(&work_dir));
    why.map(|why| program::StartError::WorkDirectory(work_dir, why).to_string())
        .into_iter()
        .collect()
}

fn election(flags: &MasterFlags) -> Vec<String> {
    let wrong = flags
        .election
        .zk
        .as_ref()
        .and_then(|zk| zookeeper::Url::for_election(&zk.value).err());
    wrong
        .map(|error| program::StartError::ZooKeeper(error).to_string())
        .into_iter()
        .collect()
}

fn authentication(flags: &MasterFlags, plugins: &plugins::Host) -> Vec<String> {
    let security = &flags.security;
    let credentials = match security
        .credentials
        .as_ref()
        .map(|path| security::read_credentials(path.0.as_ref()))
        .transpose()
    {
        Ok(credentials) => credentials,
        Err(error) => return vec![program::StartError::Credentials(error).to_string()],
    };
    let mut found = Vec::new();
    if credentials.is_none() && (security.authenticate_frameworks || security.authenticate_agents) {
        found.push(program::NO_CREDENTIALS.to_owned());
    }
    found.extend(Realms::new(security, plugins).errors(credentials.as_ref()));
    found
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn found(arguments: &[&str]) -> Vec<String> {
        let argv: Vec<String> = ["mesos-master"]
            .iter()
            .chain(arguments)
            .map(|text| (*text).to_owned())
            .collect();
        MasterFlags::examine(&argv, &BTreeMap::new())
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
        let examined = MasterFlags::examine(&argv, &BTreeMap::new());
        assert_eq!(examined.errors, []);
        let warnings: Vec<String> = examined.warnings.iter().map(ToString::to_string).collect();
        assert_eq!(
            warnings,
            ["Flag 'memory_profiling' has no effect: memory profiling is not built in"]
        );
    }
}
