//! The module `com_mesosphere_mesos_JournaldLogger` of DC/OS: output goes to the journal, to Fluent Bit, to rotated files,
//! or to files and one of the other two.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use launch::relay::{Destination, Plan, Rotation};
use proto::json::Value;
use proto::mesos::Parameter;
use proto::mesos::slave::ContainerConfig;
use stout::Bytes;
use stout::flags::JsonObject;

use super::process::{Reader, Stream};
use super::{at_least_one, large_enough};
use crate::config::module_parameters::load;
use crate::files::sandbox::Output;

const JOURNAL_SOCKET: &str = "/run/systemd/journal/socket";
const DESTINATION_TYPES: [&str; 5] = [
    "journald",
    "logrotate",
    "journald+logrotate",
    "fluentbit",
    "fluentbit+logrotate",
];
/// What each label adds to the size of its key and value.
const LABEL_OVERHEAD: usize = r#"{"key":"","value":""},"#.len();
/// An entry of the journal must fit into one datagram.
const JOURNAL_LABELS: u64 = 128 << 10;
/// Characters of an executor's name that are kept.
const LONGEST_NAME: usize = 4096;
/// No label can add a value to these fields: that would attribute lines to another framework.
const RESERVED: [&str; 7] = [
    "FRAMEWORK_ID",
    "EXECUTOR_ID",
    "AGENT_ID",
    "CONTAINER_ID",
    "SYSLOG_IDENTIFIER",
    "STREAM",
    "MESSAGE",
];

stout::flags! {
    /// The parameters that a container can override.
    pub struct ContainerFlags {
        /// Where output goes.
        destination_type: String = "journald", Implemented;
        /// The largest size of `stdout`.
        logrotate_max_stdout_size: Bytes = Bytes::megabytes(10), Implemented, check large_enough;
        /// Lines for `stdout` in the configuration of `logrotate`. A container's value has no effect.
        logrotate_stdout_options: Option<String>, Implemented;
        /// The largest size of `stderr`.
        logrotate_max_stderr_size: Bytes = Bytes::megabytes(10), Implemented, check large_enough;
        /// Lines for `stderr` in the configuration of `logrotate`. A container's value has no effect.
        logrotate_stderr_options: Option<String>, Implemented;
        /// More fields for each line, as a JSON object of strings.
        extra_labels: Option<JsonObject>, Implemented;
    }
}

stout::flags! {
    /// The parameters that only the operator sets.
    pub struct OperatorFlags {
        /// The prefix of the variables with which a container overrides parameters.
        environment_variable_prefix: String = "CONTAINER_LOGGER_", Implemented;
        /// Where the helper of DC/OS is. The helper in `--launcher_dir` replaces it.
        companion_dir: Option<String>, Implemented;
        /// The program `logrotate`.
        logrotate_path: String = "logrotate", Implemented;
        /// The largest total size of the labels that become fields.
        max_label_payload_size: Bytes = Bytes(10 << 10), Implemented;
        /// For the helper of DC/OS.
        libprocess_num_worker_threads: usize = 8usize, Implemented, check at_least_one;
        /// The address of Fluent Bit's TCP input.
        fluentbit_ip: Option<String>, Implemented;
        /// Its port.
        fluentbit_port: Option<u16>, Implemented;
    }
}

stout::flag_groups! {
    /// The parameters of the module.
    pub struct JournaldFlags {
        /// What containers can override.
        container: ContainerFlags = ContainerFlags::defaults();
        /// What they cannot.
        operator: OperatorFlags = OperatorFlags::defaults();
    }
}

impl JournaldFlags {
    /// Checks the parameters.
    pub fn new(parameters: impl Iterator<Item = (String, String)>) -> Result<Self, String> {
        let flags = load(Self::defaults(), parameters, launch::environment::read_file)?;
        if flags.operator.max_label_payload_size.0 > Bytes::megabytes(1).0 {
            return Err("Maximum --max_label_payload_size is one megabyte".to_owned());
        }
        flags.fluent_bit()?;
        flags.destination(&flags.container.destination_type)?;
        Ok(flags)
    }

    pub(super) fn prefix(&self) -> &str {
        &self.operator.environment_variable_prefix
    }

    fn fluent_bit(&self) -> Result<Option<SocketAddr>, String> {
        let parse = |text: &String| {
            text.parse::<IpAddr>()
                .map_err(|_| format!("'{text}' of 'fluentbit_ip' is not an IP address"))
        };
        let ip = self.operator.fluentbit_ip.as_ref().map(parse).transpose()?;
        Ok(ip.zip(self.operator.fluentbit_port).map(SocketAddr::from))
    }

    fn destination(&self, kind: &str) -> Result<Option<Destination>, String> {
        if !DESTINATION_TYPES.contains(&kind) {
            Err(format!("Invalid destination type: {kind}"))
        } else if kind.starts_with("journald") {
            Ok(Some(Destination::Journal(JOURNAL_SOCKET.to_owned())))
        } else if kind.starts_with("fluentbit") {
            let missing = || {
                format!(
                    "The destination type {kind} needs the parameters 'fluentbit_ip' and 'fluentbit_port'"
                )
            };
            Ok(Some(Destination::FluentBit(
                self.fluent_bit()?.ok_or_else(missing)?.to_string(),
            )))
        } else {
            Ok(None)
        }
    }

    pub(super) fn open(&self, id: &str, reader: &Reader<'_>) -> Result<Output, String> {
        let own = super::overridden(self.container.clone(), self.prefix(), reader.config)?;
        let destination = self
            .destination(&own.destination_type)
            .map_err(super::settings_error)?;
        let mut limit = self.operator.max_label_payload_size.0;
        if matches!(destination, Some(Destination::Journal(_))) {
            limit = limit.min(JOURNAL_LABELS);
        }
        let mut fields = labels(reader.config, own.extra_labels.as_ref(), limit);
        fields.extend(identity(id, reader.config));
        Stream::both(|stream| {
            // Only the operator's options count: they can name scripts, which run outside the container.
            let options = stream.pick(
                &self.container.logrotate_stdout_options,
                &self.container.logrotate_stderr_options,
            );
            let rotation = own
                .destination_type
                .ends_with("logrotate")
                .then(|| Rotation {
                    max_size: stream
                        .pick(own.logrotate_max_stdout_size, own.logrotate_max_stderr_size)
                        .0,
                    options: options.clone().unwrap_or_default(),
                    program: self.operator.logrotate_path.clone(),
                });
            let file = rotation.as_ref().map(|_| stream.name().to_owned());
            let fields = fields
                .iter()
                .cloned()
                .chain([field("STREAM", &stream.name().to_uppercase())])
                .collect();
            reader.relay(
                stream,
                Plan {
                    file,
                    rotation,
                    destination: destination.clone(),
                    fields,
                    ..Plan::default()
                },
            )
        })
    }
}

fn field(name: &str, value: &str) -> Parameter {
    Parameter {
        key: name.to_ascii_uppercase(),
        value: value.to_owned(),
    }
}

/// The executor's labels and then the extra ones, up to the first that exceeds `limit` bytes in total.
fn labels(config: &ContainerConfig, extra: Option<&JsonObject>, limit: u64) -> Vec<Parameter> {
    let of_executor = config
        .executor_info
        .iter()
        .flat_map(|info| &info.labels)
        .flat_map(|labels| &labels.labels);
    let extra = extra
        .into_iter()
        .flat_map(|object| &object.0)
        .filter_map(|(name, value)| match value {
            Value::String(value) => Some(field(name, value)),
            _ => None,
        });
    let mut size = 0;
    let fitting = of_executor
        .map(|label| field(&label.key, label.value()))
        .chain(extra)
        .take_while(|label| {
            size += (LABEL_OVERHEAD + label.key.len() + label.value.len()) as u64;
            size <= limit
        });
    fitting
        .filter(|label| !RESERVED.contains(&label.key.as_str()))
        .collect()
}

/// The fields that say whose output a line is.
fn identity(id: &str, config: &ContainerConfig) -> Vec<Parameter> {
    let executor = config.executor_info.as_ref();
    let name = executor.map_or("mesos-container", |info| {
        info.name.as_deref().unwrap_or(&info.executor_id.value)
    });
    let name: String = name.chars().take(LONGEST_NAME).collect();
    let (root_sandbox, _) = crate::files::sandbox::split(Path::new(&config.directory));
    // slaves/AGENT/frameworks/FRAMEWORK/executors/EXECUTOR/runs/CONTAINER
    let agent = executor.and_then(|_| root_sandbox.iter().nth_back(6)?.to_str());
    let all = [
        (
            "FRAMEWORK_ID",
            executor.and_then(|info| Some(info.framework_id.as_ref()?.value.as_str())),
        ),
        (
            "EXECUTOR_ID",
            executor.map(|info| info.executor_id.value.as_str()),
        ),
        ("AGENT_ID", agent),
        ("CONTAINER_ID", Some(id)),
        ("SYSLOG_IDENTIFIER", Some(name.as_str())),
    ];
    all.into_iter()
        .filter_map(|(name, value)| Some(field(name, value?)))
        .collect()
}
