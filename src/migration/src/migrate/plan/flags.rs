//! Checks another daemon's `/flags` with the rules of this build's daemons.

use std::collections::BTreeMap;

use agent::flags::{AgentFlags, Host};
use daemon::forks::{self, Daemon};
use daemon::plan::{ErrorKind, PlanError};
use master::flags::MasterFlags;
use stout::flags::{FlagSet, FlagsError, Loaded, Source, Warning};

use super::printed::{self, PrintedFlag};
use super::report::Finding;
use crate::migrate::fleet::Flags;

/// The result of a daemon's `Plan::new`: its warnings, or its errors.
type Verdict = Result<Vec<Warning>, Vec<PlanError>>;

/// What one kind of daemon knows about flags.
struct Rules<F> {
    defaults: Loaded<F>,
    /// The flag for each name and alias.
    names: BTreeMap<&'static str, &'static str>,
    plan: fn(&F) -> Verdict,
    /// The findings for each command line so far.
    known: BTreeMap<Vec<String>, Vec<Finding>>,
}

pub struct Checker {
    master: Rules<MasterFlags>,
    agent: Rules<AgentFlags>,
}

impl Checker {
    pub fn new() -> Self {
        let host = Host {
            temp_dir: "/tmp".to_owned(),
            var_run_accessible: true,
            linux_launcher_available: true,
        };
        Self {
            master: Rules::new(MasterFlags::defaults(), |flags| {
                master::plan::Plan::new(flags, &master::plan::Machine::unknown())
                    .map(|plan| plan.warnings().to_vec())
            }),
            agent: Rules::new(AgentFlags::defaults(&host), |flags| {
                agent::plan::Plan::new(flags, &agent::plan::Machine::unknown())
                    .map(|plan| plan.warnings().to_vec())
            }),
        }
    }

    pub fn check(&mut self, daemon: Daemon, flags: &Flags) -> Vec<Finding> {
        match daemon {
            Daemon::Master => self.master.check(flags, Vec::new()),
            Daemon::Agent => {
                // An agent inside its master's process has neither flag.
                let has_master =
                    flags.contains_key("master") || flags.contains_key("master_detector");
                self.agent.check(
                    flags,
                    printed::stand_in("master")
                        .filter(|_| !has_master)
                        .into_iter()
                        .collect(),
                )
            }
        }
    }
}

fn unreadable(name: &str) -> Finding {
    Finding::not_checked(format!(
        "--{name}: its value cannot be read back from /flags"
    ))
}

impl<F: FlagSet + Clone> Rules<F> {
    fn new(defaults: F, plan: fn(&F) -> Verdict) -> Self {
        let mut names = BTreeMap::new();
        for flag in F::flags() {
            names.insert(flag.spec.name, flag.spec.name);
            names.extend(flag.spec.alias.map(|alias| (alias.name, flag.spec.name)));
        }
        Self {
            defaults: Loaded::from_defaults("mesos", defaults),
            names,
            plan,
            known: BTreeMap::new(),
        }
    }

    fn check(&mut self, flags: &Flags, mut arguments: Vec<String>) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (shown, value) in flags {
            let Some(name) = self.names.get(shown.as_str()) else {
                match forks::flag(shown) {
                    Some(_) if forks::is_default(shown, value) => {}
                    Some(_) => arguments.push(format!("--{shown}=")),
                    None => findings.push(Finding::not_checked(format!(
                        "--{shown}: Mesos in Rust lacks the flag, and /flags does not show whether it was set. If it was, remove it"
                    ))),
                }
                continue;
            };
            match printed::read(name, value) {
                _ if self.defaults.default_of(name) == Some(value) => {}
                PrintedFlag::Default => {}
                PrintedFlag::Value(value) => {
                    arguments.push(format!("--{name}={}", printed::anonymous(name, value)))
                }
                PrintedFlag::Hidden => {
                    findings.push(unreadable(name));
                    arguments.extend(printed::stand_in(name));
                }
            }
        }
        if !self.known.contains_key(&arguments) {
            self.known
                .insert(arguments.clone(), self.examine(arguments.clone()));
        }
        findings.extend_from_slice(&self.known[&arguments]);
        findings
    }

    fn examine(&self, mut arguments: Vec<String>) -> Vec<Finding> {
        arguments.insert(0, "mesos".to_owned());
        let read_file = |_: &str| Err("it is on another machine".to_owned());
        let source = Source {
            argv: &arguments,
            environment: &BTreeMap::new(),
            prefix: None,
            read_file: &read_file,
        };
        let (mut warnings, mut of_machine) = (Vec::new(), Vec::new());
        let examined = daemon::plan::examine(F::clone(&self.defaults), &source, |flags| {
            let errors = (self.plan)(flags)
                .map(|found| warnings = found)
                .err()
                .unwrap_or_default();
            let of_flags;
            (of_machine, of_flags) = errors
                .into_iter()
                .partition(|error| matches!(error.kind(), ErrorKind::File | ErrorKind::Machine));
            of_flags
        });
        // The daemon runs with these values, so one that does not parse was changed by printing. Only ACLs are parsed more strictly here.
        let misprinted = examined.errors.iter().find_map(|error| match error {
            FlagsError::Value { name, .. } if name != "acls" => Some(name),
            _ => None,
        });
        if let Some(name) = misprinted {
            let others = arguments[1..]
                .iter()
                .filter(|argument| !argument.starts_with(&format!("--{name}=")));
            let others: Vec<_> = others.cloned().collect();
            if others.len() < arguments.len() - 1 {
                let mut findings =
                    self.examine(others.into_iter().chain(printed::stand_in(name)).collect());
                findings.push(unreadable(name));
                return findings;
            }
        }
        let problems = examined.errors.iter().map(|error| match error {
            FlagsError::Value { name, error, .. } => {
                Finding::problem(format!("Failed to load flag '{name}': {error}"))
            }
            error => Finding::problem(error),
        });
        let warnings = examined
            .warnings
            .iter()
            .chain(&warnings)
            .map(Finding::warning);
        problems
            .chain(warnings)
            .chain(of_machine.iter().map(Finding::not_checked))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(daemon: Daemon, given: &[(&str, &str)]) -> Vec<String> {
        let usual = [("work_dir", "/var/lib/mesos")];
        let flags = usual
            .iter()
            .chain(given)
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let findings = Checker::new().check(daemon, &flags.collect());
        findings
            .iter()
            .map(|finding| format!("{:?} {}", finding.severity, finding.message))
            .collect()
    }

    #[test]
    fn defaults_of_older_releases_and_of_forks_are_no_findings() {
        assert_eq!(
            found(
                Daemon::Master,
                &[("user_sorter", "drf"), ("allocator", "HierarchicalDRF")]
            ),
            [""; 0]
        );
        let agent = [
            ("hadoop_home", ""),
            ("appc_store_dir", "/var/tmp/mesos/store/appc"),
            ("xfs_quota_headroom", "10MB"),
        ];
        assert_eq!(found(Daemon::Agent, &agent), [""; 0]);
    }

    #[test]
    fn a_setting_of_a_fork_is_a_problem_and_an_unknown_flag_is_not_checked() {
        let findings = found(
            Daemon::Agent,
            &[("xfs_quota_headroom", "1GB"), ("vendor_mode", "false")],
        );
        assert!(
            findings[0].starts_with("NotChecked --vendor_mode"),
            "{findings:?}"
        );
        assert!(
            findings[1].starts_with("Problem") && findings[1].contains("belongs to Mesos 1.12"),
            "{findings:?}"
        );
    }

    #[test]
    fn values_that_cannot_be_read_back_cause_no_other_finding() {
        let logger = ("container_logger", daemon::modules::LOGROTATE);
        let given = [
            ("master", "/etc/mesos/zk"),
            ("modules", "libraries: 1"),
            ("docker_config", "***"),
            ("gc_delay", "1e+99weeks"),
            logger,
        ];
        let findings = found(Daemon::Agent, &given);
        assert!(
            findings.len() == 4 && findings.iter().all(|text| text.starts_with("NotChecked")),
            "{findings:?}"
        );
    }

    #[test]
    fn lists_and_masked_passwords_are_read_back() {
        let given = [
            ("fair_sharing_excluded_resource_names", "{ gpus, disk }"),
            ("zk", "zk://***@z:2181/m"),
            ("quorum", "2"),
        ];
        assert_eq!(found(Daemon::Master, &given), [""; 0]);
    }

    #[test]
    fn an_invalid_value_is_not_mistaken_for_another_machines_valid_one() {
        let mut checker = Checker::new();
        let mut count = |attributes: &str| {
            let flags = [("work_dir", "/w"), ("attributes", attributes)]
                .map(|(name, value)| (name.to_owned(), value.to_owned()));
            checker.check(Daemon::Agent, &flags.into()).len()
        };
        assert_eq!(
            [count("host:a"), count("nonsense"), count("host:b")],
            [0, 1, 0]
        );
    }

    #[test]
    fn an_acl_that_this_build_lacks_is_a_problem() {
        let findings = found(
            Daemon::Master,
            &[(
                "acls",
                "launch_rockets {\n  principals {\n    type: ANY\n  }\n}\n",
            )],
        );
        assert!(
            findings.len() == 1
                && findings[0].starts_with("Problem")
                && findings[0].contains("launch_rockets"),
            "{findings:?}"
        );
    }
}
