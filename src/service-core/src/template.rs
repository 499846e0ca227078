//! Builds tasks from the options and an offer.

mod allocation;
mod container;
mod endpoint;

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use outcomes::fit::owner_of;
use proto::mesos::v1::environment::{Variable, variable};
use proto::mesos::v1::{
    CommandInfo, DiscoveryInfo, DurationInfo, Environment, HealthCheck, KillPolicy, Labels, Offer,
    Port, Ports, Resource, Secret, TaskId, TaskInfo, discovery_info, health_check, secret,
};
use proto::offered::take_scalars;

use self::allocation::Mapping;
pub use self::allocation::ports_of;
use crate::capacity::SCALARS;
use crate::definition::{self, CheckedPort, Containerizer, Definition, task_labels, uris, version};
use crate::pulls::ImageSource;

const FIRST_CHECK_SECONDS: f64 = 1.0;
/// Longer than an agent's default grace period.
const TIME_LIMIT_MARGIN: Duration = Duration::from_secs(10);
/// Our executors follow no redirect that a check lists among its statuses.
const REDIRECTS: std::ops::RangeInclusive<u32> = 300..=308;

#[derive(Clone)]
pub struct Template {
    pub version: String,
    pub definition: Definition,
}

impl Template {
    pub fn new(definition: &Definition) -> Self {
        Self {
            version: version::of_definition(definition),
            definition: definition.clone(),
        }
    }

    pub fn has_health_check(&self) -> bool {
        self.definition.has_health_check()
    }

    /// In the syntax of `--resources`.
    pub fn scalars(&self) -> String {
        let amounts = self.amounts().into_iter();
        let parts: Vec<_> = amounts
            .map(|(name, amount)| format!("{name}:{amount}"))
            .collect();
        parts.join(";")
    }

    fn amounts(&self) -> Vec<(&'static str, f64)> {
        std::iter::zip(SCALARS, self.definition.size())
            .filter(|(_, amount)| *amount > 0.0)
            .collect()
    }

    pub fn fits(&self, offer: &Offer) -> bool {
        self.take_resources(&mut offer.resources.clone(), 0)
            .is_some()
    }

    /// `random` chooses the ID.
    pub fn task(
        &self,
        offer: &Offer,
        resources: Vec<Resource>,
        source: &ImageSource,
        random: u64,
    ) -> TaskInfo {
        let definition = &self.definition;
        let ports = ports_of(&resources);
        let mappings = allocation::mappings(definition, &ports);
        let id = match definition.replicas {
            Some(_) => format!(
                "{}.{}-{:012x}",
                self.definition.name,
                self.version,
                random >> 16
            ),
            None => format!("{}.{:012x}", self.definition.name, random >> 16),
        };

        let mut variables = endpoint::variables(definition, &offer.hostname, &mappings);
        if definition.containerizer == Containerizer::Docker {
            variables.insert(container::TASK_ID.to_owned(), id.clone());
        }
        let container = container::info(definition, &id, &mappings, source);

        TaskInfo {
            name: self.definition.name.clone(),
            task_id: TaskId { value: id },
            agent_id: offer.agent_id.clone(),
            resources,
            command: Some(self.command(variables)),
            container,
            health_check: self.health_check(&mappings),
            max_completion_time: self.hard_time_limit().map(duration_info),
            discovery: definition.discovery.then(|| self.discovery(&mappings)),
            kill_policy: definition.grace_period.map(|period| KillPolicy {
                grace_period: Some(duration_info(period)),
            }),
            labels: Some(Labels {
                labels: task_labels::all(definition, &ports),
            }),
            ..TaskInfo::default()
        }
    }

    /// An executor kills without a grace period at this time. The scheduler's own kill comes
    /// first, so this matters only if the scheduler is cut off.
    fn hard_time_limit(&self) -> Option<Duration> {
        let grace_period = self.definition.grace_period.unwrap_or_default();
        Some(self.definition.time_limit? + grace_period + TIME_LIMIT_MARGIN)
    }

    fn discovery(&self, mappings: &[Mapping]) -> DiscoveryInfo {
        let ports = mappings.iter().map(|mapping| Port {
            number: mapping.host,
            protocol: Some(mapping.protocol.name().to_owned()),
            ..Port::default()
        });
        DiscoveryInfo {
            visibility: discovery_info::Visibility::External.into(),
            name: Some(self.definition.name.clone()),
            ports: Some(Ports {
                ports: ports.collect(),
            }),
            ..DiscoveryInfo::default()
        }
    }

    /// Takes one task's resources out of an offer's, if they fit. `random` chooses the ports.
    pub fn take_resources(
        &self,
        offered: &mut Vec<Resource>,
        random: u64,
    ) -> Option<Vec<Resource>> {
        let mut rest = offered.clone();
        // A persistent volume is always reserved.
        let usable = self.definition.usable();
        let is_unused = |one: &mut Resource| !usable.includes(owner_of(one)) && one.disk.is_none();
        let unused: Vec<_> = rest.extract_if(.., is_unused).collect();

        let mut taken = take_scalars(&mut rest, &self.amounts())?;
        let requests = self.definition.port_requests();
        taken.extend(allocation::take_ports(&mut rest, &requests, random)?);
        taken.extend(allocation::take_volumes(&mut rest, &self.definition)?);
        rest.extend(unused);
        *offered = rest;
        Some(taken)
    }

    /// The options' own variables override `values`.
    fn environment(&self, mut values: BTreeMap<String, String>) -> Environment {
        let secrets = &self.definition.env_secret;
        values.retain(|name, _| !secrets.contains_key(name));
        values.extend(self.definition.env.clone());
        let plain = values.into_iter().map(|(name, value)| Variable {
            name,
            value: Some(value),
            ..Variable::default()
        });

        let secrets = secrets
            .iter()
            .map(|(name, secret)| secret_variable(name, secret));
        Environment {
            variables: plain.chain(secrets).collect(),
        }
    }

    fn command(&self, variables: BTreeMap<String, String>) -> CommandInfo {
        // Without a program, the agent passes the arguments to the image's entrypoint.
        let (program, arguments) = match (self.definition.program(), self.definition.containerizer)
        {
            // Docker gets the program as its entrypoint, and adds the first argument itself.
            (Some(_), Containerizer::Docker) => (None, &self.definition.command[1..]),
            (program, _) => (program, &self.definition.command[..]),
        };
        // The files come last, so that no archive replaces one.
        let downloads = self.definition.uri.iter().map(|text| uris::download(text));
        let files = self.definition.config_file.iter().enumerate();
        let files = files.map(|(position, file)| file.download(position));
        CommandInfo {
            shell: Some(false),
            value: program.map(str::to_owned),
            uris: downloads.chain(files).collect(),
            arguments: arguments.to_vec(),
            environment: Some(self.environment(variables)),
            ..CommandInfo::default()
        }
    }

    fn health_check(&self, mappings: &[Mapping]) -> Option<HealthCheck> {
        let definition = &self.definition;
        // A check runs in the container's network.
        let port = definition.checked_port().and_then(|port| match port {
            CheckedPort::Number(number) => Some(number.into()),
            CheckedPort::Position(position) => Some(mappings.get(position)?.container),
        });
        let mut check = HealthCheck {
            delay_seconds: Some(FIRST_CHECK_SECONDS),
            interval_seconds: Some(definition.health_interval.as_secs_f64()),
            timeout_seconds: Some(definition.health_timeout.as_secs_f64()),
            grace_period_seconds: Some(definition.health_start_period.as_secs_f64()),
            consecutive_failures: Some(definition.health_retries),
            ..HealthCheck::default()
        };
        match definition.health.clone()? {
            definition::HealthCheck::Command(script) => {
                check.set_type(health_check::Type::Command);
                // The check inherits the task's variables. The master would publish any that were listed here.
                check.command = Some(CommandInfo {
                    value: Some(script),
                    ..CommandInfo::default()
                });
            }
            definition::HealthCheck::Http(path) => {
                check.set_type(health_check::Type::Http);
                check.http = Some(health_check::HttpCheckInfo {
                    port: port?,
                    scheme: definition.health_https.then(|| "https".to_owned()),
                    path: Some(path),
                    statuses: match definition.health_accept_redirect {
                        true => REDIRECTS.collect(),
                        false => Vec::new(),
                    },
                    ..Default::default()
                });
            }
            definition::HealthCheck::Tcp => {
                check.set_type(health_check::Type::Tcp);
                check.tcp = Some(health_check::TcpCheckInfo {
                    port: port?,
                    ..Default::default()
                });
            }
        }
        Some(check)
    }
}

/// What an offer must have.
impl fmt::Display for Template {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.scalars())?;
        for request in self.definition.port_requests() {
            match request {
                Some(number) => write!(f, " and port {number}")?,
                None => f.write_str(" and a port")?,
            }
        }
        for id in self.definition.persistence_ids() {
            write!(f, " and volume '{id}'")?;
        }
        write!(f, " for role '{}'", self.definition.role)?;
        if self.definition.unreserved {
            f.write_str(" without its reservations")?;
        }
        if self.definition.reserved {
            f.write_str(" from its reservations")?;
        }
        for (index, constraint) in self.definition.on.iter().enumerate() {
            write!(f, "{} {constraint}", if index == 0 { " on" } else { "," })?;
        }
        for name in &self.definition.unique {
            write!(f, ", with a unique {name}")?;
        }
        Ok(())
    }
}

fn duration_info(duration: Duration) -> DurationInfo {
    DurationInfo {
        nanoseconds: duration.as_nanos() as i64,
    }
}

fn secret_variable(name: &str, secret: &definition::Secret) -> Variable {
    let reference = secret::Reference {
        name: secret.name.clone(),
        key: secret.key.clone(),
    };
    Variable {
        name: name.to_owned(),
        r#type: Some(variable::Type::Secret.into()),
        secret: Some(Secret {
            r#type: Some(secret::Type::Reference.into()),
            reference: Some(reference),
            value: None,
        }),
        value: None,
    }
}
