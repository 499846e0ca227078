//! The plugin `mesos-cni-port-mapper`: has another plugin attach the container (its `delegate`), and lets ports of the
//! machine lead to the container's by rules of `iptables` in a chain of its own.
//!
//! The rules are known by a comment with the container's id, since addresses are not told when a container is detached.
//! The chain stays, with the rules that lead to it.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/network/cni/plugins/port_mapper`.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use proto::json::{Json, Value};
use proto::mesos::NetworkInfo;
use proto::mesos::internal::slave::cni::spec;
use proto::mesos::network_info::PortMapping;

use super::{Action, Call, MESOS_ARGS, address, conntrack, find, nat_chain, object, parse_result, result, run, text};

/// What a plugin says when it fails.
#[derive(Debug, Clone, PartialEq, Eq)]
struct PluginError {
    code: u32,
    message: String,
}

const READ_FAILURE: u32 = 100;
const BAD_ARGUMENTS: u32 = 101;
const DELEGATE_FAILURE: u32 = 102;
const PORT_MAP_FAILURE: u32 = 103;
const UNSUPPORTED_COMMAND: u32 = 104;

fn bad(message: impl Into<String>) -> PluginError {
    PluginError { code: BAD_ARGUMENTS, message: message.into() }
}

/// A call of this plugin.
#[derive(Debug)]
struct PortMapper {
    command: String,
    container: String,
    namespace: Option<PathBuf>,
    interface: String,
    arguments: Option<String>,
    directories: String,
    mappings: Vec<PortMapping>,
    configuration: BTreeMap<String, Value>,
    delegate: PathBuf,
    delegate_configuration: String,
    chain: String,
    /// Traffic that comes in here is left alone.
    excluded_device: Option<String>,
}

/// Runs the plugin; the status for the end of the program.
pub fn main() -> i32 {
    if std::env::var("CNI_COMMAND").is_ok_and(|command| command == "VERSION") {
        println!(r#"{{"cniVersion":"1.0.0","supportedVersions":["0.1.0","0.2.0","0.3.0","0.3.1","0.4.0","1.0.0"]}}"#);
        return 0;
    }
    let configuration = std::io::read_to_string(std::io::stdin())
        .map_err(|error| PluginError { code: READ_FAILURE, message: stout::strerror(&error) });
    let result = configuration
        .and_then(|configuration| PortMapper::new(&crate::environment::current(), &configuration))
        .and_then(|mapper| mapper.execute());
    match result {
        Ok(result) => {
            result.into_iter().for_each(|result| println!("{result}"));
            0
        }
        Err(PluginError { code, message }) => {
            let error = spec::Error { cni_version: "0.3.0".to_owned(), code, msg: message, details: None };
            println!("{}", proto::json::to_string(&error));
            1
        }
    }
}

fn required<'a>(of: &'a BTreeMap<String, Value>, name: &str) -> Result<&'a str, PluginError> {
    let found = text(of, name).and_then(|text| text.ok_or_else(|| "Not found".to_owned()));
    found.map_err(|error| bad(format!("Failed to get the required field '{name}': {error}")))
}

/// The last one counts.
fn excluded_device(configuration: &BTreeMap<String, Value>) -> Result<Option<String>, PluginError> {
    let devices = match configuration.get("excludeDevices") {
        None => return Ok(None),
        Some(Value::Array(devices)) => devices,
        Some(_) => return Err(bad("Failed to parse field 'excludeDevices': Found JSON value of wrong type")),
    };
    let names = devices.iter().map(|device| match device {
        Value::String(name) => Ok(name.clone()),
        _ => Err(bad("Failed to parse 'excludeDevices' list. The excluded device needs to be a string")),
    });
    Ok(names.collect::<Result<Vec<String>, _>>()?.pop())
}

/// The ports that the framework asked for. Without `args` there are none: somebody else than Mesos called.
fn mappings(arguments: Option<&BTreeMap<String, Value>>) -> Result<Vec<PortMapping>, PluginError> {
    let Some(arguments) = arguments else { return Ok(Vec::new()) };
    let missing = |what: &str, error: String| bad(format!("Failed to get the field 'args{what}': {error}"));
    let found = |found: Option<_>| found.ok_or_else(|| "Not found".to_owned());
    let mesos = object(arguments, MESOS_ARGS).and_then(found).map_err(|error| missing("{org.apache.mesos}", error))?;
    let info = object(mesos, "network_info").and_then(found);
    let info = info.map_err(|error| missing("{org.apache.mesos}{network_info}", error))?;
    let info: NetworkInfo = proto::json::from_value(&Value::Object(info.clone()))
        .map_err(|error| bad(format!("Unable to parse `NetworkInfo`: {error}")))?;
    Ok(info.port_mappings)
}

impl PortMapper {
    fn new(environment: &BTreeMap<String, String>, configuration: &str) -> Result<PortMapper, PluginError> {
        let variable = |name: &str| {
            environment.get(name).cloned().ok_or_else(|| bad(format!("Unable to find environment variable '{name}'")))
        };
        let command = variable("CNI_COMMAND")?;
        let container = variable("CNI_CONTAINERID")?;
        let namespace = environment.get("CNI_NETNS").map(PathBuf::from);
        if namespace.is_none() && command != "DEL" {
            return Err(bad("Unable to find environment variable 'CNI_NETNS' for non-'DEL' command"));
        }
        let interface = variable("CNI_IFNAME")?;
        let directories = variable("CNI_PATH")?;
        let configuration = match proto::json::parse_value(configuration.as_bytes()).map_err(bad)? {
            Value::Object(fields) => fields,
            _ => return Err(bad("Unexpected JSON type parsed")),
        };
        let name = required(&configuration, "name")?;
        let chain = required(&configuration, "chain")?.to_owned();
        let excluded_device = excluded_device(&configuration)?;
        let arguments = object(&configuration, "args").map_err(|e| bad(format!("Failed to get the field 'args': {e}")))?;
        let mappings = mappings(arguments)?;
        let delegate = object(&configuration, "delegate").and_then(|found| found.ok_or_else(|| "Not found".to_owned()));
        let mut delegate = delegate.map_err(|e| bad(format!("Failed to get the required field 'delegate'{e}")))?.clone();
        let kind = text(&delegate, "type").and_then(|found| found.ok_or_else(|| "Not found".to_owned()));
        let kind = kind.map_err(|error| bad(format!("Failed to get the delegate plugin 'type'{error}")))?;
        let program = find(kind, &directories)
            .ok_or_else(|| bad(format!("Could not find the delegate plugin '{kind}' in '{directories}'")))?;
        delegate.insert("name".to_owned(), Value::String(name.to_owned()));
        if let Some(arguments) = arguments {
            delegate.insert("args".to_owned(), Value::Object(arguments.clone()));
        }
        if result::is_at_least(&configuration, [0, 3]) && !delegate.contains_key("cniVersion") {
            let inherited = ["cniVersion", "prevResult"].into_iter().filter_map(|name| configuration.get_key_value(name));
            delegate.extend(inherited.map(|(name, value)| (name.clone(), value.clone())));
        }
        let mut delegate_configuration = String::new();
        Value::Object(delegate).write(&mut delegate_configuration);
        Ok(PortMapper {
            command,
            container,
            namespace,
            interface,
            arguments: environment.get("CNI_ARGS").cloned(),
            directories,
            mappings,
            configuration,
            delegate: program,
            delegate_configuration,
            chain,
            excluded_device,
        })
    }

    fn execute(&self) -> Result<Option<String>, PluginError> {
        match self.command.as_str() {
            "ADD" => self.add().map(Some),
            "DEL" => self.remove().map(|()| None),
            other => Err(PluginError { code: UNSUPPORTED_COMMAND, message: format!("Unsupported command: {other}") }),
        }
    }

    fn add(&self) -> Result<String, PluginError> {
        let plugin = self.delegate.display();
        let failed = |message: String| PluginError { code: DELEGATE_FAILURE, message };
        let result = self.call(Action::Add).and_then(|output| {
            parse_result(&output)
                .and_then(|result| Ok((result, result::convert(&output, &self.configuration)?)))
                .map_err(|error| format!("Failed to parse the output of the delegate CNI plugin '{plugin}': {error}"))
        });
        let (result, converted) = result.map_err(|error| {
            failed(format!("Could not execute the delegate plugin '{plugin}' for ADD command: {error}"))
        })?;
        let own = result.ip4.as_ref();
        let own = own.ok_or_else(|| failed(format!("Delegate CNI plugin '{plugin}' did not return an IPv4 address")))?;
        let own = address(&own.ip).map_err(|error| {
            failed(format!("Could not parse IPv4 address return by delegate CNI plugin '{plugin}': {error}"))
        })?;
        let rules: Vec<_> = self.mappings.iter().map(|mapping| self.rule(own, mapping)).collect();
        nat_chain::add(&self.chain, &rules).map_err(|error| PluginError {
            code: PORT_MAP_FAILURE,
            message: format!("Failed to add DNAT rule with tag: {error}"),
        })?;
        self.forget_udp_flows();
        Ok(converted)
    }

    /// The rules go first: a new container may get the address at once.
    fn remove(&self) -> Result<(), PluginError> {
        nat_chain::remove(&self.chain, &self.comment(), !self.mappings.is_empty()).map_err(|error| PluginError {
            code: PORT_MAP_FAILURE,
            message: format!("Unable to remove iptables DNAT rules: {error}"),
        })?;
        self.forget_udp_flows();
        self.call(Action::Del).map(drop).map_err(|error| PluginError {
            code: DELEGATE_FAILURE,
            message: format!("Could not execute the delegate plugin '{}' for DEL command: {error}", self.delegate.display()),
        })
    }

    fn call(&self, action: Action) -> Result<String, String> {
        let plugin = self.delegate.display();
        let call = Call {
            action,
            container: &self.container,
            namespace: self.namespace.as_deref(),
            interface: &self.interface,
            directories: &self.directories,
            arguments: self.arguments.as_deref(),
        };
        let ended = run(&self.delegate, &call, &self.delegate_configuration)
            .map_err(|e| format!("Failed to exec the delegate CNI plugin '{plugin}' subprocess: {e}"))?;
        if ended.status.success() {
            return Ok(ended.text());
        }
        errln!("Delegate plugin reported error: {}", ended.stderr);
        let status = ended.status.code().map_or_else(|| "of a signal".to_owned(), |code| code.to_string());
        Err(format!(
            "The delegate CNI plugin '{plugin}' return status {status}. Could not attach/detach container: {}",
            ended.excerpt()
        ))
    }

    fn comment(&self) -> String {
        format!("container_id: {}", self.container)
    }

    /// Without the operation in front.
    fn rule(&self, own: Ipv4Addr, mapping: &PortMapping) -> Vec<String> {
        let protocol = mapping.protocol.as_deref().unwrap_or("tcp").to_lowercase();
        let mut rule = vec![self.chain.clone()];
        if let Some(device) = &self.excluded_device {
            rule.extend(["!", "-i", device].map(str::to_owned));
        }
        let (port, target) = (mapping.host_port.to_string(), format!("{own}:{}", mapping.container_port));
        let matches = ["-p", &protocol, "-m", &protocol, "--dport", &port, "-j", "DNAT", "--to-destination", &target];
        rule.extend(matches.map(str::to_owned));
        rule.extend(["-m", "comment", "--comment", &self.comment()].map(str::to_owned));
        rule
    }

    /// A failure affects only clients that were already sending, so it does not fail the task.
    fn forget_udp_flows(&self) {
        let udp = self.mappings.iter().filter(|mapping| mapping.protocol().eq_ignore_ascii_case("udp"));
        let ports = udp.filter_map(|mapping| u16::try_from(mapping.host_port).ok()).collect();
        if let Err(error) = conntrack::forget_udp_flows(&ports) {
            errln!("Failed to clear the connection tracking entries of UDP ports {ports:?}: {}", stout::strerror(&error));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mapper(changes: &[(&str, &str)], configuration: &str) -> Result<PortMapper, PluginError> {
        let call = [("CNI_COMMAND", "ADD"), ("CNI_CONTAINERID", "c1"), ("CNI_NETNS", "/n"), ("CNI_IFNAME", "eth0"), ("CNI_PATH", "/bin")];
        let all = call.iter().chain(changes).map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let mut all: BTreeMap<String, String> = all.collect();
        all.retain(|_, value| !value.is_empty());
        PortMapper::new(&all, configuration)
    }

    const CONFIGURATION: &str = r#"{"name":"net","type":"mesos-cni-port-mapper","chain":"MESOS","excludeDevices":["br0"],
        "args":{"org.apache.mesos":{"network_info":{"name":"net","port_mappings":[{"host_port":80,"container_port":8080,"protocol":"UDP"}]}}},
        "delegate":{"type":"true","bridge":"br0"}}"#;

    #[test]
    fn a_rule_leads_from_a_port_of_the_machine_to_one_of_the_container() {
        let mapper = mapper(&[], CONFIGURATION).unwrap();
        let rule = mapper.rule(Ipv4Addr::new(10, 0, 0, 2), &mapper.mappings[0]).join(" ");
        let expected = "MESOS ! -i br0 -p udp -m udp --dport 80 -j DNAT --to-destination 10.0.0.2:8080 \
                        -m comment --comment container_id: c1";
        assert_eq!(rule, expected);
    }

    #[test]
    fn the_delegate_is_told_name_and_arguments() {
        let mapper = mapper(&[], CONFIGURATION).unwrap();
        let told = proto::json::parse_value(mapper.delegate_configuration.as_bytes()).unwrap();
        let Value::Object(told) = told else { panic!("{told:?}") };
        assert_eq!(told.keys().collect::<Vec<_>>(), ["args", "bridge", "name", "type"]);
    }

    #[test]
    fn what_is_missing_is_named() {
        let error = |changes: &[(&str, &str)], configuration: &str| mapper(changes, configuration).unwrap_err().message;
        assert_eq!(error(&[("CNI_IFNAME", "")], CONFIGURATION), "Unable to find environment variable 'CNI_IFNAME'");
        assert_eq!(error(&[], r#"{"name":"n"}"#), "Failed to get the required field 'chain': Not found");
        assert_eq!(
            error(&[], r#"{"name":"n","chain":"C","delegate":{"type":"no-such"}}"#),
            "Could not find the delegate plugin 'no-such' in '/bin'"
        );
    }
}
