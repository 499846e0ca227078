//! Builds tasks from the options and an offer. Pure.

use std::collections::BTreeMap;
use std::fmt;

use mesos_sdk::v1::take_scalars;
use mesos_sdk::v1::types::{
    CommandInfo, ContainerInfo, Environment, HealthCheck, Image, Label, Labels, Offer, Resource,
    TaskId, TaskInfo, container_info, environment, health_check, image, value,
};

use super::arguments::{self, Arguments};

/// Tells the other tools which tasks are replicas of one service.
const SERVICE_LABEL: &str = "mesos.service";
const FIRST_CHECK_SECONDS: f64 = 1.0;

#[derive(Clone)]
pub struct Template {
    pub name: String,
    options: Arguments,
}

impl Template {
    pub fn new(options: &Arguments) -> Self {
        let mut sources = options.command.first().into_iter().chain(&options.image);
        let derived = sources.find_map(|path| {
            let file = path.rsplit('/').next()?;
            arguments::name(file.split([':', '@']).next()?).ok()
        });
        Self {
            name: options
                .name
                .clone()
                .or(derived)
                .unwrap_or_else(|| "task".to_owned()),
            options: options.clone(),
        }
    }

    pub fn has_health_check(&self) -> bool {
        self.options.health_cmd.is_some()
            || self.options.health_http.is_some()
            || self.options.health_tcp
    }

    /// In the syntax of `--resources`.
    pub fn scalars(&self) -> String {
        format!("cpus:{};mem:{}", self.options.cpus, self.options.mem)
    }

    pub fn fits(&self, offer: &Offer) -> bool {
        self.take_resources(&mut offer.resources.clone(), 0)
            .is_some()
    }

    /// Takes one task's resources out of the offer, if they fit. `random` chooses its ID and port.
    pub fn take_task(&self, offer: &mut Offer, random: u64) -> Option<TaskInfo> {
        let resources = self.take_resources(&mut offer.resources, random)?;
        let port = port_of(&resources);
        let label = Label {
            key: SERVICE_LABEL.to_owned(),
            value: Some(self.name.clone()),
        };
        Some(TaskInfo {
            name: self.name.clone(),
            task_id: TaskId {
                value: format!("{}.{:012x}", self.name, random >> 16),
            },
            agent_id: offer.agent_id.clone(),
            resources,
            command: Some(self.command(port)),
            container: self.options.image.as_deref().map(container),
            health_check: self.health_check(port),
            labels: self.options.replicas.map(|_| Labels {
                labels: vec![label],
            }),
            ..TaskInfo::default()
        })
    }

    fn take_resources(&self, offered: &mut Vec<Resource>, random: u64) -> Option<Vec<Resource>> {
        let mut rest = offered.clone();
        let mut taken = take_scalars(
            &mut rest,
            &[("cpus", self.options.cpus), ("mem", self.options.mem)],
        )?;
        if let Some(wanted) = self.options.port {
            taken.push(
                rest.iter_mut()
                    .find_map(|resource| take_port(resource, wanted, random))?,
            );
        }
        *offered = rest;
        Some(taken)
    }

    fn environment(&self, port: Option<u64>) -> Environment {
        let mut values = BTreeMap::new();
        if let Some(port) = port {
            values.extend(["PORT", "PORT0"].map(|name| (name.to_owned(), port.to_string())));
        }
        values.extend(self.options.env.clone());
        let variables = values
            .into_iter()
            .map(|(name, value)| environment::Variable {
                name,
                value: Some(value),
                ..Default::default()
            });
        Environment {
            variables: variables.collect(),
        }
    }

    fn command(&self, port: Option<u64>) -> CommandInfo {
        // Without a program, the agent passes the arguments to the image's entrypoint.
        let is_program = |word: &&String| self.options.image.is_none() || !word.starts_with('-');
        CommandInfo {
            shell: Some(false),
            value: self.options.command.first().filter(is_program).cloned(),
            arguments: self.options.command.clone(),
            environment: Some(self.environment(port)),
            ..CommandInfo::default()
        }
    }

    fn health_check(&self, port: Option<u64>) -> Option<HealthCheck> {
        let options = &self.options;
        let mut check = HealthCheck {
            delay_seconds: Some(FIRST_CHECK_SECONDS),
            interval_seconds: Some(options.health_interval.as_secs_f64()),
            timeout_seconds: Some(options.health_timeout.as_secs_f64()),
            grace_period_seconds: Some(options.health_start_period.as_secs_f64()),
            consecutive_failures: Some(options.health_retries),
            ..HealthCheck::default()
        };
        if options.health_cmd.is_some() {
            check.set_type(health_check::Type::Command);
            // The check inherits the task's variables. The master would publish any that were listed here.
            check.command = Some(CommandInfo {
                value: options.health_cmd.clone(),
                ..CommandInfo::default()
            });
        } else if options.health_http.is_some() {
            check.set_type(health_check::Type::Http);
            check.http = Some(health_check::HttpCheckInfo {
                port: port? as u32,
                path: options.health_http.clone(),
                ..Default::default()
            });
        } else if options.health_tcp {
            check.set_type(health_check::Type::Tcp);
            check.tcp = Some(health_check::TcpCheckInfo {
                port: port? as u32,
                ..Default::default()
            });
        } else {
            return None;
        }
        Some(check)
    }
}

/// What an offer must have.
impl fmt::Display for Template {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.scalars())?;
        match self.options.port {
            Some(Some(number)) => write!(f, " and port {number}")?,
            Some(None) => f.write_str(" and a port")?,
            None => {}
        }
        write!(f, " for role '{}'", self.options.role)
    }
}

fn container(name: &str) -> ContainerInfo {
    let image = Image {
        r#type: image::Type::Docker.into(),
        docker: Some(image::Docker {
            name: name.to_owned(),
            ..Default::default()
        }),
        ..Image::default()
    };
    ContainerInfo {
        r#type: container_info::Type::Mesos.into(),
        mesos: Some(container_info::MesosInfo { image: Some(image) }),
        ..ContainerInfo::default()
    }
}

/// The port among a task's resources.
pub fn port_of(resources: &[Resource]) -> Option<u64> {
    resources
        .iter()
        .find_map(|resource| Some(resource.ranges.as_ref()?.range.first()?.begin))
}

/// The choice is random, so that a port that another program occupies does not fail every replacement.
fn take_port(resource: &mut Resource, wanted: Option<u16>, random: u64) -> Option<Resource> {
    if resource.name != "ports" {
        return None;
    }
    let ranges = &mut resource.ranges.as_mut()?.range;
    let lowest = u64::from(wanted.unwrap_or(1));
    let highest = u64::from(wanted.unwrap_or(u16::MAX));
    let mut ports = ranges
        .iter()
        .flat_map(|range| range.begin.max(lowest)..=range.end.min(highest));
    let choice = (random as usize).checked_rem(ports.clone().count())?;
    let port = ports.nth(choice)?;
    let index = ranges
        .iter()
        .position(|range| (range.begin..=range.end).contains(&port))?;
    let value::Range { begin, end } = ranges.remove(index);
    ranges.extend([
        value::Range {
            begin,
            end: port - 1,
        },
        value::Range {
            begin: port + 1,
            end,
        },
    ]);
    ranges.retain(|range| range.begin <= range.end);
    let range = vec![value::Range {
        begin: port,
        end: port,
    }];
    Some(Resource {
        ranges: Some(value::Ranges { range }),
        ..resource.clone()
    })
}
