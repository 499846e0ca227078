//! Decides in which network the HTTP and TCP checks of a Docker task run.
//!
//! They connect to 127.0.0.1. Outside the task's network, that is another program or none, and the
//! result would kill a healthy task or vouch for a sick one.

use std::fs::File;
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::fs::MetadataExt;

use launch::net::relay::local_ip;
use nix::sched::{CloneFlags, setns};
use proto::mesos::{TaskInfo, check_info, health_check};

/// Why checks cannot enter a container's network.
#[derive(Debug, thiserror::Error)]
pub enum Unreachable {
    #[error(
        "the executor cannot see the container's process. If the agent runs in a container, start \
         that with --pid=host"
    )]
    Unseen,
    #[error(
        "the executor cannot enter the container's network: {}. The agent must run as root. If it \
         runs in a container, start that with --cap-add=SYS_ADMIN, --cap-add=SYS_PTRACE and \
         --security-opt=apparmor=unconfined",
        stout::strerror(.0)
    )]
    Refused(std::io::Error),
}

/// The network namespace of a process, if this one may enter it.
pub fn open(pid: i32) -> Result<File, Unreachable> {
    let network = File::open(format!("/proc/{pid}/ns/net")).map_err(Unreachable::Refused)?;

    // The thread stays in that network, so it must be a new one.
    let enter = || setns(&network, CloneFlags::CLONE_NEWNET);
    let entered = std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, enter);
        thread.ok()?.join().ok()
    });

    // A shortage of threads is no reason to give up on the checks for good.
    match entered {
        Some(Err(errno)) => Err(Unreachable::Refused(errno.into())),
        Some(Ok(())) | None => Ok(network),
    }
}

/// The address at which this process reaches the container as Docker's proxy does. `endpoints` has
/// the container's addresses, each with its gateway.
pub fn direct_address(socket: &str, endpoints: &[(Ipv4Addr, Ipv4Addr)]) -> Option<Ipv4Addr> {
    // The bridge of a rootless Docker is hidden, and another daemon's can have the same addresses.
    if !std::fs::metadata(socket).is_ok_and(|socket| socket.uid() == 0) {
        return None;
    }

    // A default route leads to every address. Only on the bridge is the gateway this machine.
    let is_on_bridge = |(address, gateway): &&(Ipv4Addr, Ipv4Addr)| {
        local_ip((*address, 1).into()).is_ok_and(|own| own == IpAddr::V4(*gateway))
    };
    let (address, _) = endpoints.iter().find(is_on_bridge)?;
    Some(*address)
}

/// The container's TCP port that the task publishes at this port of the host.
pub fn container_port(task: &TaskInfo, host_port: u32) -> Option<u16> {
    let mappings = &task.container.as_ref()?.docker.as_ref()?.port_mappings;
    let mapping = mappings.iter().find(|one| {
        let is_tcp = one.protocol().is_empty() || one.protocol().eq_ignore_ascii_case("tcp");
        is_tcp && one.host_port == host_port
    })?;
    mapping.container_port.try_into().ok()
}

/// Removes the checks that would miss the task from the host's network. Returns what the task's
/// owner must know about its checks. `address` is the [`direct_address`].
pub fn remove_checks_that_need_it(
    task: &mut TaskInfo,
    address: Option<Ipv4Addr>,
) -> Option<&'static str> {
    let whole = task.clone();
    let is_published =
        |port: Option<u32>| port.is_some_and(|port| container_port(&whole, port).is_some());

    let check = task.check.take_if(|check| match check.r#type() {
        check_info::Type::Http => !is_published(check.http.as_ref().map(|http| http.port)),
        check_info::Type::Tcp => !is_published(check.tcp.as_ref().map(|tcp| tcp.port)),
        check_info::Type::Command | check_info::Type::Unknown => false,
    });
    let health_check = task.health_check.take_if(|check| match check.r#type() {
        health_check::Type::Http => !is_published(check.http.as_ref().map(|http| http.port)),
        health_check::Type::Tcp => !is_published(check.tcp.as_ref().map(|tcp| tcp.port)),
        health_check::Type::Command | health_check::Type::Unknown => false,
    });
    if check.is_some() || health_check.is_some() {
        return Some("HTTP and TCP checks are paused");
    }

    // Docker's proxy accepts every connection. But without a result, the task would never become
    // healthy, and load balancers and deployments wait for that.
    let has_tcp = task.check.iter().any(|check| check.tcp.is_some())
        || task.health_check.iter().any(|check| check.tcp.is_some());
    (has_tcp && address.is_none())
        .then_some("TCP check of a published port can pass while the task does not listen")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checking(port: u32) -> TaskInfo {
        let text = format!(
            r#"{{"name":"n","task_id":{{"value":"t"}},"slave_id":{{"value":"s"}},
                "health_check":{{"type":"TCP","tcp":{{"port":{port}}}}},
                "container":{{"type":"DOCKER","docker":{{"image":"i","port_mappings":[
                    {{"host_port":1,"container_port":53,"protocol":"udp"}},
                    {{"host_port":1,"container_port":80}},
                    {{"host_port":2,"container_port":53,"protocol":"udp"}}]}}}}}}"#
        );
        proto::json::from_str(text.as_bytes()).unwrap()
    }

    #[test]
    fn a_port_that_is_published_only_for_udp_is_not_checked_on_the_host() {
        assert_eq!(container_port(&checking(1), 1), Some(80));

        let mut task = checking(2);
        let message = remove_checks_that_need_it(&mut task, None);
        assert_eq!(message, Some("HTTP and TCP checks are paused"));
        assert_eq!(task.health_check, None);
    }

    #[test]
    fn only_a_tcp_check_through_the_proxy_has_a_warning() {
        let message = |address| remove_checks_that_need_it(&mut checking(1), address);
        assert!(message(None).unwrap().contains("can pass"));
        assert_eq!(message(Some(Ipv4Addr::new(10, 0, 0, 2))), None);
    }

    #[test]
    fn a_container_is_reached_directly_only_if_its_gateway_is_this_machine() {
        let (address, router) = (Ipv4Addr::new(127, 0, 0, 2), Ipv4Addr::new(10, 0, 0, 1));
        let (behind_router, on_bridge) = ((address, router), (address, Ipv4Addr::LOCALHOST));
        assert_eq!(direct_address("/", &[behind_router]), None);
        assert_eq!(
            direct_address("/", &[behind_router, on_bridge]),
            Some(address)
        );
    }
}
