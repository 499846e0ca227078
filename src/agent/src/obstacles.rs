//! What keeps an agent from starting with its flags: all of it, in the order in which Apache Mesos would come to it.
//!
//! Does not answer for what only shows when it is done: whether a port is free, whether the master answers, whether what an
//! earlier agent left can be taken over.

use stout::flags::FlagsError;

use crate::flags::AgentFlags;
use crate::kernel::{self, Kernel};
use crate::realms::Realms;
use crate::{modules, program, settings};

/// Looks at flags, at the files that they name, and at the machine.
pub fn find(flags: &AgentFlags) -> Vec<FlagsError> {
    let host = modules::named(flags).host(plugins::Daemon::Agent, None);
    let texts = [
        program::listen(&flags.address).errors(),
        modules::errors(flags),
        kernel::errors(flags, &Kernel::probe()),
        settings::errors(flags),
        authentication(flags, &host),
        authorization(flags, &host),
        election(flags),
        plugins(flags),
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

fn authorization(flags: &AgentFlags, host: &plugins::Host) -> Vec<String> {
    let (name, acls) = (&flags.security.authorizer, flags.security.acls.as_deref());
    let created = daemon::authorization::create(name, acls);
    let plugin = daemon::authorization::plugin(name, host);
    created.err().into_iter().chain(plugin.err()).collect()
}

fn authentication(flags: &AgentFlags, host: &plugins::Host) -> Vec<String> {
    let mut found = Vec::new();
    if let Some(path) = &flags.registration.credential {
        let read = security::read_credential(path.0.as_ref());
        found.extend(
            read.err()
                .map(|error| program::StartError::Credentials(error, "credential").to_string()),
        );
    }
    let security = &flags.security;
    let credentials = security
        .http_credentials
        .as_ref()
        .map(|path| security::read_credentials(path.0.as_ref()))
        .transpose();
    let key = security
        .jwt_secret_key
        .as_ref()
        .map(|path| program::read_key(&path.0))
        .transpose();
    match (credentials, key) {
        (Ok(credentials), Ok(key)) => {
            found.extend(Realms::new(security, key, host).errors(credentials.as_ref()));
        }
        (credentials, key) => {
            found.extend(credentials.err().map(|error| {
                program::StartError::Credentials(error, "http_credentials").to_string()
            }));
            found.extend(key.err().map(|error| error.to_string()));
        }
    }
    found
}

fn election(flags: &AgentFlags) -> Vec<String> {
    let master = flags
        .registration
        .master_address()
        .ok()
        .filter(|master| master.starts_with("zk://"));
    let wrong = master.and_then(|master| zookeeper::Url::for_election(master).err());
    wrong
        .map(|error| format!("Failed to create a master detector: {error}"))
        .into_iter()
        .collect()
}

fn plugins(flags: &AgentFlags) -> Vec<String> {
    let Ok(isolation) = flags.containerizer.isolation() else {
        return Vec::new();
    };
    let isolators: Vec<String> = isolation.isolators.into_iter().collect();
    let wrong = program::plugin_directory(flags, &isolators).err();
    wrong
        .map(|error| program::StartError::PluginVolumes(error).to_string())
        .into_iter()
        .collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn found(arguments: &[&str]) -> Vec<String> {
        let work_dir = format!("--work_dir={}", std::env::temp_dir().display());
        let common = ["mesos-agent", &work_dir, "--launcher=posix"];
        let argv: Vec<String> = common
            .iter()
            .chain(arguments)
            .map(|text| (*text).to_owned())
            .collect();
        AgentFlags::examine(&argv, &BTreeMap::new())
            .errors
            .iter()
            .map(FlagsError::to_string)
            .collect()
    }

    #[test]
    fn everything_that_is_wrong_is_told_at_once() {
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
    fn a_master_that_cannot_be_read_is_not_missing_too() {
        let errors = found(&["--master=file:///nowhere"]);
        assert!(
            errors.len() == 1 && errors[0].contains("Error reading file '/nowhere'"),
            "{errors:?}"
        );
    }

    #[test]
    fn what_changes_nothing_is_taken_with_a_warning() {
        let argv = [
            "mesos-agent",
            "--work_dir=/tmp",
            "--master=127.0.0.1:5050",
            "--launcher=posix",
            "--memory_profiling",
            "--appc_store_dir=/x",
            "--isolation=posix/cpu,appc/runtime",
            "--eth0_name=eth1",
            "--resources=gpus:4",
        ]
        .map(str::to_owned);
        let examined = AgentFlags::examine(&argv, &BTreeMap::new());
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
}
