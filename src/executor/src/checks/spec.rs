//! What to check and how often, whether it comes from a check or a health check.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use proto::mesos::{CheckInfo, CheckStatusInfo, CommandInfo, HealthCheck, check_info, health_check, network_info};
use stout::Duration;

/// A health check that lists all of these among its `statuses` accepts a redirect as it is.
const REDIRECTS: [u32; 5] = [301, 302, 303, 307, 308];

/// What to check.
#[derive(Debug, Clone, PartialEq)]
pub enum Target {
    /// Run a command.
    Command(CommandInfo),
    /// Get a URL.
    Http {
        /// `http://127.0.0.1:80/path`
        url: String,
        /// Otherwise the status of a redirect is the result.
        follows_redirects: bool,
    },
    /// Connect to a port.
    Tcp {
        /// `127.0.0.1:80`
        address: SocketAddr,
    },
}

/// A check.
#[derive(Debug, Clone, PartialEq)]
pub struct Spec {
    /// `HTTP health check`
    pub name: String,
    /// What to check.
    pub target: Target,
    /// How long to wait before the first time.
    pub delay: Duration,
    /// How long to wait between the end of one and the beginning of the next.
    pub interval: Duration,
    /// How long one may take.
    pub timeout: Option<Duration>,
    kind: check_info::Type,
}

fn duration(name: &str, seconds: f64) -> Result<Duration, String> {
    if seconds < 0.0 {
        return Err(format!("Expecting '{name}' to be non-negative"));
    }
    Duration::from_secs_f64(seconds).map_err(|error| error.to_string())
}

fn timeout(seconds: f64) -> Result<Option<Duration>, String> {
    Ok(Some(duration("timeout_seconds", seconds)?).filter(|timeout| *timeout > Duration::ZERO))
}

fn command(command: &CommandInfo, what: &str) -> Result<Target, String> {
    if command.value.is_none() {
        let missing = if command.shell() { "'shell command'" } else { "'executable path'" };
        return Err(format!("{what} must contain {missing}"));
    }
    Ok(Target::Command(command.clone()))
}

fn http(scheme: &str, ipv6: bool, port: u32, path: Option<&str>, what: &str) -> Result<Target, String> {
    if !matches!(scheme, "http" | "https") {
        return Err(format!("Unsupported {what} scheme: '{scheme}'"));
    }
    let path = path.unwrap_or_default();
    if !path.is_empty() && !path.starts_with('/') {
        return Err(format!("The path '{path}' of {what} must start with '/'"));
    }
    let host = if ipv6 { "[::1]" } else { "127.0.0.1" };
    Ok(Target::Http { url: format!("{scheme}://{host}:{port}{path}"), follows_redirects: true })
}

fn tcp(ipv6: bool, port: u32) -> Target {
    // The master accepts any port, and 1.11.0 uses its low 16 bits. Refusing it here would leave the task unchecked.
    let port = port as u16;
    let address = if ipv6 { (Ipv6Addr::LOCALHOST, port).into() } else { (Ipv4Addr::LOCALHOST, port).into() };
    Target::Tcp { address }
}

impl Spec {
    /// Of a check.
    pub fn of_check(check: &CheckInfo) -> Result<Spec, String> {
        let kind = check.r#type();
        let expected = |field: &str| format!("Expecting '{field}' to be set for {} check", kind.as_str_name());
        let target = match kind {
            check_info::Type::Command => {
                let info = check.command.as_ref().ok_or_else(|| expected("command"))?;
                command(&info.command, "Command check")?
            }
            check_info::Type::Http => {
                let info = check.http.as_ref().ok_or_else(|| expected("http"))?;
                http("http", false, info.port, info.path.as_deref(), "HTTP check")?
            }
            check_info::Type::Tcp => tcp(false, check.tcp.as_ref().ok_or_else(|| expected("tcp"))?.port),
            check_info::Type::Unknown if check.r#type.is_none() => return Err("CheckInfo must specify 'type'".to_owned()),
            check_info::Type::Unknown => return Err("'UNKNOWN' is not a valid check type".to_owned()),
        };
        Ok(Spec {
            name: format!("{} check", kind.as_str_name()),
            target,
            delay: duration("delay_seconds", check.delay_seconds())?,
            interval: duration("interval_seconds", check.interval_seconds())?,
            timeout: timeout(check.timeout_seconds())?,
            kind,
        })
    }

    /// Of a health check.
    pub fn of_health_check(check: &HealthCheck) -> Result<Spec, String> {
        let kind = check.r#type();
        let expected = |field: &str| format!("Expecting '{field}' to be set for {} health check", kind.as_str_name());
        let (target, as_check) = match kind {
            health_check::Type::Command => {
                let info = check.command.as_ref().ok_or_else(|| expected("command"))?;
                (command(info, "Command health check")?, check_info::Type::Command)
            }
            health_check::Type::Http => {
                let info = check.http.as_ref().ok_or_else(|| expected("http"))?;
                let scheme = info.scheme.as_deref().unwrap_or("http");
                let ipv6 = info.protocol() == network_info::Protocol::IPv6;
                let mut target = http(scheme, ipv6, info.port, info.path.as_deref(), "HTTP health check")?;
                if let Target::Http { follows_redirects, .. } = &mut target {
                    *follows_redirects = !REDIRECTS.iter().all(|code| info.statuses.contains(code));
                }
                (target, check_info::Type::Http)
            }
            health_check::Type::Tcp => {
                let info = check.tcp.as_ref().ok_or_else(|| expected("tcp"))?;
                let ipv6 = info.protocol() == network_info::Protocol::IPv6;
                (tcp(ipv6, info.port), check_info::Type::Tcp)
            }
            health_check::Type::Unknown if check.r#type.is_none() => {
                return Err("HealthCheck must specify 'type'".to_owned());
            }
            health_check::Type::Unknown => return Err("'UNKNOWN' is not a valid health check type".to_owned()),
        };
        duration("grace_period_seconds", check.grace_period_seconds())?;
        Ok(Spec {
            name: format!("{} health check", kind.as_str_name()),
            target,
            delay: duration("delay_seconds", check.delay_seconds())?,
            interval: duration("interval_seconds", check.interval_seconds())?,
            timeout: timeout(check.timeout_seconds())?,
            kind: as_check,
        })
    }

    /// A status that says nothing but the kind of check.
    pub fn empty_status(&self) -> CheckStatusInfo {
        let check = CheckInfo { r#type: Some(self.kind as i32), ..CheckInfo::default() };
        crate::command::empty_check_status(&check)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn health(text: &str) -> Result<Spec, String> {
        Spec::of_health_check(&proto::json::from_str(text.as_bytes()).unwrap())
    }

    #[test]
    fn a_url_is_made_of_scheme_loopback_port_and_path() {
        let url = |text: &str| match health(text).unwrap().target {
            Target::Http { url, .. } => url,
            target => panic!("{target:?}"),
        };
        assert_eq!(url(r#"{"type":"HTTP","http":{"port":80}}"#), "http://127.0.0.1:80");
        let v6 = r#"{"type":"HTTP","http":{"port":1,"path":"/a","scheme":"https","protocol":"IPv6"}}"#;
        assert_eq!(url(v6), "https://[::1]:1/a");
    }

    #[test]
    fn a_port_is_looked_for_by_the_protocol_that_was_asked_for() {
        let address = |text: &str| match health(text).unwrap().target {
            Target::Tcp { address } => address.to_string(),
            target => panic!("{target:?}"),
        };
        assert_eq!(address(r#"{"type":"TCP","tcp":{"port":80}}"#), "127.0.0.1:80");
        assert_eq!(address(r#"{"type":"TCP","tcp":{"port":80,"protocol":"IPv6"}}"#), "[::1]:80");
    }

    // upstream: HealthCheckTest.HealthCheckProtobufValidation
    #[test]
    fn a_health_check_that_makes_no_sense_is_refused_in_upstreams_words() {
        for (check, why) in [
            ("{}", "HealthCheck must specify 'type'"),
            (r#"{"type":"COMMAND"}"#, "Expecting 'command' to be set for COMMAND health check"),
            (r#"{"type":"COMMAND","command":{}}"#, "Command health check must contain 'shell command'"),
            (r#"{"type":"HTTP","http":{"port":1,"scheme":"ftp"}}"#, "Unsupported HTTP health check scheme: 'ftp'"),
            (r#"{"type":"HTTP","http":{"port":1,"path":"a"}}"#, "The path 'a' of HTTP health check must start with '/'"),
            (r#"{"type":"TCP"}"#, "Expecting 'tcp' to be set for TCP health check"),
            (r#"{"type":"TCP","tcp":{"port":1},"delay_seconds":-1}"#, "Expecting 'delay_seconds' to be non-negative"),
        ] {
            assert_eq!(health(check).unwrap_err(), why);
        }
    }

    #[test]
    fn a_timeout_of_zero_is_none() {
        let spec = health(r#"{"type":"TCP","tcp":{"port":1},"timeout_seconds":0}"#).unwrap();
        assert_eq!(spec.timeout, None);
        assert_eq!(health(r#"{"type":"TCP","tcp":{"port":1}}"#).unwrap().timeout, Some(Duration::from_secs(20)));
    }
}
