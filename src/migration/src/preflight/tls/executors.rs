//! TLS between an agent and its executors, which have their own settings.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;

use agent::flags::AgentFlags;
use agent_core::recovered::{RecoveredRun, RecoveredSlave};
use cli::mesos::output::escaped;
use libprocess::Config;
use libprocess::tls::trial::{Target, Trial};
use libprocess::tls::{HostnameValidation, RefusalKind, Tls, TlsConfig};

use super::diagnosis::{Outcome, diagnose};
use super::{Check, PeerTrial, address_in, file_times, rollback};
use crate::preflight::Report;
use crate::preflight::checkpoints::{self, Run};
use crate::preflight::executors::{self, as_seen_by};
use crate::preflight::settings::Settings;

const FLAG: &str = "--executor_environment_variables";

impl Check {
    /// Tries the settings that the agent gives to new executors.
    pub async fn new_executors(&self, flags: &AgentFlags, report: &mut Report) {
        let variables = flags.executors.environment().into_iter().flatten();
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let Some(config) = tls_settings(variables.collect()) else {
            return;
        };

        let origin = format!("LIBPROCESS_SSL_CIPHERS in {FLAG}");
        let config = rollback::check(config, &origin, self.rollback_to, report);

        let peer = format!("new executors (their settings are in {FLAG})");
        let Some(config) = with_files_of(std::process::id(), config) else {
            return report.not_checked(format!("TLS with {peer}: files are missing"));
        };

        let trial = self.serving(config.clone(), self.ip);
        if self.try_all(vec![(peer.clone(), trial)], report).await == 0 {
            return;
        }

        // The agent also connects to v0 executors. Whether any will run, and at which address, is
        // unknown, so only the failure that is new in this build is certain.
        let trial = self.as_client(Target::Local(Box::new(config), self.ip));
        match diagnose(trial).await {
            Outcome::Fails(failure) if self.is_new(failure.kind, flags).await => {
                self.tell(&peer, &failure, report);
            }
            Outcome::Fails(failure) if flags.executors.http_command_executor => {
                report.warn(format!(
                    "{}. Tasks under the Docker executor and other v0 executors need this",
                    failure.describe(&peer)
                ));
            }
            Outcome::Fails(failure) => report.warn(failure.describe(&peer)),
            Outcome::Unreachable => {
                report.not_checked(format!("TLS to {peer}: it took too long"));
            }
            Outcome::Works => {}
        }
    }

    /// Whether the running agent accepts command executors that this build would refuse.
    async fn is_new(&self, kind: RefusalKind, flags: &AgentFlags) -> bool {
        match kind {
            _ if flags.executors.http_command_executor => false,
            RefusalKind::Weak => true,
            RefusalKind::NoReverseDns => !self.replaces_apache().await,
            _ => false,
        }
    }

    /// Tries the executors that must reconnect after the restart.
    pub async fn running_executors(&self, agent: &RecoveredSlave, report: &mut Report) {
        let processes = executors::find(&agent.id.to_string());
        let (mut trials, mut with_newer_files) = (Vec::new(), Vec::new());
        // The check of the tasks has named the executors whose processes cannot be read.
        for Run { key, run, .. } in checkpoints::runs(agent) {
            if let Some(process) = processes.get(&key) {
                let name = format!("the running executor '{}' of {}", key.1, key.0);
                let name = escaped(&name);
                trials.extend(self.reconnection(
                    &name,
                    process,
                    run,
                    &mut with_newer_files,
                    report,
                ));
            }
        }

        let earlier_problems = report.problems.len();
        self.try_all(trials, report).await;
        self.tell_failures(with_newer_files, report).await;
        if report.problems.len() > earlier_problems {
            report.warn(
                "a restart ends the tasks of executors that cannot reconnect. Running executors \
                 keep their variables: if the remedy changes those, drain the agent first",
            );
        }
    }

    /// A trial with files that the executor has not read goes to `with_newer_files`. Its success
    /// proves nothing. Its failure counts, or a routine renewal could hide a wrong setting.
    fn reconnection(
        &self,
        name: &str,
        executor: &executors::Executor,
        run: &RecoveredRun,
        with_newer_files: &mut Vec<PeerTrial>,
        report: &mut Report,
    ) -> Vec<PeerTrial> {
        if executor.starts_relays {
            report.problem(format!(
                "{name} is of release 0.6.0 or earlier, and cannot reconnect with TLS, so a \
                 restart would end its tasks. Relaunch them, or drain the agent first"
            ));
            return Vec::new();
        }

        let pid = executor.pid;
        let process = Settings::of_process(pid).ok();
        let variables = process.map(|found| found.environment).unwrap_or_default();
        if run.http && variables.contains_key("MESOS_DOMAIN_SOCKET") {
            return Vec::new();
        }

        let agent_pid = variables.get("MESOS_SLAVE_PID");
        let agent = agent_pid.and_then(|pid| address_in(pid));
        let config = tls_settings(variables);
        if config.is_none() && self.config.support_downgrade {
            return Vec::new();
        }

        // A restarted agent connects to a v0 executor first.
        let mut trials = Vec::new();
        let listener = run.libprocess_pid.as_ref().map(ToString::to_string);
        if let Some(address) = listener.as_deref().and_then(address_in) {
            let trial = self.as_client(Target::Listener(address));
            trials.push((format!("{name}, at {address},"), trial));
        }

        let Some((config, agent)) = config.zip(agent) else {
            // It may have settings from elsewhere, such as `--agent_tls_settings`.
            report.not_checked(format!(
                "TLS from {name}: its variables do not enable TLS. If it uses plain text, a \
                 restart ends its tasks"
            ));
            return trials;
        };

        // Apache's executors read their files once.
        let has_old_files = !executor.has_relay && file_times::may_have_changed(pid, &config);
        if has_old_files {
            report.not_checked(format!(
                "TLS from {name}: its TLS files have changed since it started, and Apache's \
                 executors never reread them. Replace its tasks before its previous certificate \
                 or CA stops working"
            ));
        }

        // It has connected before, so its own OpenSSL accepts the certificates' strength.
        let config = with_files_of(pid, config.at_lowest_security_level());
        match config.filter(|config| Tls::new(config).is_ok()) {
            Some(config) => {
                let list = if has_old_files {
                    with_newer_files
                } else {
                    &mut trials
                };
                list.push((name.to_owned(), self.serving(config, agent.ip())));
            }
            None => report.not_checked(format!(
                "TLS from {name}: its certificate or key cannot be loaded"
            )),
        }
        trials
    }

    /// The agent at `ip` as the server of an executor.
    fn serving(&self, client: TlsConfig, ip: IpAddr) -> Trial {
        // In this scheme a server checks no name. The executor may have another address than `ip`.
        let agent = TlsConfig {
            hostname_validation_scheme: HostnameValidation::OpenSsl,
            ..self.config.clone()
        };

        let server = Target::Local(Box::new(agent), ip);
        Trial { client, server }
    }
}

fn tls_settings(variables: BTreeMap<String, String>) -> Option<TlsConfig> {
    Some(Config::from_vars(variables).ok()?.tls).filter(|config| config.enabled)
}

/// Resolves the paths as that process does. `None` if a file is missing, or could block a read.
fn with_files_of(pid: u32, mut config: TlsConfig) -> Option<TlsConfig> {
    let paths = [
        &mut config.cert_file,
        &mut config.key_file,
        &mut config.ca_file,
        &mut config.ca_dir,
    ];

    for path in paths.into_iter().flatten() {
        *path = as_seen_by(pid, path);

        if !Path::new(path).is_file() && !Path::new(path).is_dir() {
            return None;
        }
    }
    Some(config)
}
