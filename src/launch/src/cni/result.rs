//! What a plugin returns. Up to version 0.2 the addresses are `ip4` and `ip6`; since 0.3 they are the list `ips`.

use std::collections::BTreeMap;

use proto::json::{Json, Value};
use proto::mesos::internal::slave::cni::spec::{IpConfig, NetworkInfo};

use super::text;

type Members = BTreeMap<String, Value>;

/// Whether a configuration's `cniVersion` is this major and minor version or a later one.
pub fn is_at_least(configuration: &Members, least: [u32; 2]) -> bool {
    let version = text(configuration, "cniVersion")
        .ok()
        .flatten()
        .unwrap_or_default();
    version
        .split('.')
        .map_while(|number| number.parse::<u32>().ok())
        .ge(least)
}

fn list<'a>(of: &'a Members, name: &str) -> &'a [Value] {
    match of.get(name) {
        Some(Value::Array(items)) => items,
        _ => &[],
    }
}

fn members(output: &str) -> Members {
    match proto::json::parse_value(output.as_bytes()) {
        Ok(Value::Object(members)) => members,
        _ => Members::new(),
    }
}

fn sandbox(interface: &Value) -> Option<&str> {
    let Value::Object(interface) = interface else {
        return None;
    };
    text(interface, "sandbox")
        .ok()?
        .filter(|sandbox| !sandbox.is_empty())
}

/// Whether an entry of `ips` belongs to an interface of the host. Some plugins mark no interface as the container's.
fn is_of_host(entry: &Members, interfaces: &[Value]) -> bool {
    let Some(Value::Number(index)) = entry.get("interface") else {
        return false;
    };
    let interface = usize::try_from(index.as_i64())
        .ok()
        .and_then(|index| interfaces.get(index));
    interface.is_some_and(|interface| sandbox(interface).is_none())
        && interfaces.iter().any(|other| sandbox(other).is_some())
}

/// The container's first address of each family and its resolvers, from a result of any version.
pub fn parse(output: &str) -> Result<NetworkInfo, String> {
    let mut info: NetworkInfo = super::parse(output.as_bytes())?;
    let result = members(output);
    for entry in list(&result, "ips") {
        let Value::Object(entry) = entry else {
            return Err("An entry of 'ips' is not an object".to_owned());
        };
        let address = text(entry, "address")?.ok_or("An entry of 'ips' has no 'address'")?;
        if !is_of_host(entry, list(&result, "interfaces")) {
            let family = if address.contains(':') {
                &mut info.ip6
            } else {
                &mut info.ip4
            };
            let gateway = text(entry, "gateway").ok().flatten().map(str::to_owned);
            family.get_or_insert(IpConfig {
                ip: address.to_owned(),
                gateway,
                routes: Vec::new(),
            });
        }
    }
    Ok(info)
}

/// A delegate's result in the version of `configuration`. It always has `ip4`, which is all that Apache Mesos reads.
pub fn convert(output: &str, configuration: &Members) -> Result<String, String> {
    let info = parse(output)?;
    let mut result = members(&proto::json::to_string(&info));
    if is_at_least(configuration, [0, 3]) {
        let (mut ips, mut routes) = (Vec::new(), Vec::new());
        for (family, config) in [("4", &info.ip4), ("6", &info.ip6)] {
            let Some(config) = config else { continue };
            let fields = [
                ("address", Some(config.ip.as_str())),
                ("gateway", config.gateway.as_deref()),
                ("version", Some(family)),
            ];
            let fields = fields.into_iter().filter_map(|(name, value)| {
                Some((name.to_owned(), Value::String(value?.to_owned())))
            });
            ips.push(Value::Object(fields.collect()));
            routes.extend(
                config
                    .routes
                    .iter()
                    .map(|route| Value::Object(members(&proto::json::to_string(route)))),
            );
        }
        result.extend([
            ("ips".to_owned(), Value::Array(ips)),
            ("routes".to_owned(), Value::Array(routes)),
        ]);
        result.extend(members(output));
    }
    result.extend(
        configuration
            .get("cniVersion")
            .map(|version| ("cniVersion".to_owned(), version.clone())),
    );
    let mut converted = String::new();
    Value::Object(result).write(&mut converted);
    Ok(converted)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEW: &str = r#"{"cniVersion":"1.0.0","interfaces":[{"name":"br"},{"name":"eth0","sandbox":"/ns"}],"ips":[
        {"address":"10.0.0.1/8","interface":0},{"address":"fd00::2/64"},{"address":"10.0.0.2/8","interface":1}]}"#;

    #[test]
    fn addresses_of_the_host_are_not_the_containers() {
        let info = parse(NEW).unwrap();
        assert_eq!(
            [info.ip4.unwrap().ip, info.ip6.unwrap().ip],
            ["10.0.0.2/8", "fd00::2/64"]
        );
        assert!(
            parse(r#"{"ips":[{}]}"#)
                .unwrap_err()
                .contains("no 'address'")
        );
    }

    #[test]
    fn a_result_gets_the_version_of_the_configuration() {
        for output in [
            NEW,
            r#"{"ip4":{"ip":"10.0.0.2/8","routes":[{"dst":"0.0.0.0/0"}]}}"#,
        ] {
            for (version, listed) in [("0.2.0", false), ("0.3.0", true), ("1.0.0", true)] {
                let converted = convert(
                    output,
                    &members(&format!(r#"{{"cniVersion":"{version}"}}"#)),
                )
                .unwrap();
                assert_eq!(parse(&converted), parse(output));
                assert_eq!(text(&members(&converted), "cniVersion"), Ok(Some(version)));
                assert_eq!(converted.contains(r#""address":"10.0.0.2/8""#), listed);
            }
        }
    }
}
