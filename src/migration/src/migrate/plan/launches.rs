//! What a guard or an unsupported feature would do to a task at its next launch, as far as the master shows the task.
//!
//! A task that is certain to fail is a problem. One whose failure depends on what it runs is a warning.

use daemon::forks::Fork;
use guards::Guard;
use resources::Resources;
use serde_json::Value;
use stout::Release;

use super::report::{Finding, Severity};
use crate::migrate::build::Build;
use crate::migrate::fleet::Machine;
use crate::workload::{Volume, elements, is_within};

/// A task or an executor, as if it were launched again in the same place.
#[derive(Clone, Copy)]
pub struct Launch<'a> {
    pub container: &'a Value,
    pub health_check: &'a Value,
    pub user: &'a str,
    /// Its persistent volumes, if the leader shows them.
    pub volumes: &'a [Volume],
    /// It is a task that runs. Any other launch may never be repeated, so it causes no problem.
    pub is_certain: bool,
    /// It is the executor of a task group, which runs no program of its framework.
    pub is_default_executor: bool,
    /// It is in a task group, or has a custom executor.
    pub has_own_executor: bool,
    pub agent: Option<&'a Machine>,
    /// The leader, if it may have ACLs.
    pub leader: Option<&'a Machine>,
}

/// `text` names the effect and the remedy.
fn finding(severity: Severity, cause: &'static str, text: &str) -> Finding {
    let verb = match severity {
        Severity::Problem => "fail",
        _ => "may fail",
    };
    Finding::new(
        severity,
        format!("these tasks {verb} at their next launch: {text}"),
    )
    .with_cause("next_launch", cause)
}

pub fn check(launch: &Launch<'_>) -> Vec<Finding> {
    let may_fail = Severity::Warning;
    let fails = if launch.is_certain {
        Severity::Problem
    } else {
        may_fail
    };
    let unsupported = [
        (
            launch.images().any(|image| image["type"] == "APPC"),
            fails,
            "appc_image",
            "appc images are not supported. Use Docker images",
        ),
        (
            launch.may_need_docker_cni(),
            may_fail,
            "docker_cni",
            "if they need a CNI network, start their agents with --docker_cni=true",
        ),
        (
            launch.gets_read_only_volume(),
            may_fail,
            "read_only_volume",
            "since Mesos 1.7, they cannot write to their RO volumes",
        ),
        (
            launch.has_volume_in_image(),
            may_fail,
            "volume_over_image",
            "a persistent volume with an absolute path is mounted over what their image has there. \
             If they need those files, use another container_path",
        ),
    ];
    let is_confined = launch.switches_user() && !launch.is_docker() && !launch.is_default_executor;
    let has_image = launch.images().next().is_some();
    let guarded = [
        // Only a network with the port mapper uses the mappings, and its configuration is on the agent.
        (
            launch.maps_foreign_port(),
            Guard::HostPorts,
            launch.agent,
            "a CNI network maps only ports that are among the agent's resources",
        ),
        (
            is_confined && has_image,
            Guard::ImageSetuid,
            launch.agent,
            "sudo and other setuid programs give no privileges in an image",
        ),
        (
            is_confined && !launch.has_rootfs() && launch.covers_host_path(),
            Guard::VolumeSetuid,
            launch.agent,
            "sudo and other setuid programs give no privileges if a volume covers a host path",
        ),
        (
            is_confined
                && launch.has_rootfs()
                && !launch.has_own_executor
                && launch.health_check["command"].is_object(),
            Guard::CheckUser,
            launch.agent,
            "their health check runs as the task's user, and not as root",
        ),
        (
            launch.checks_as_other_user(),
            Guard::ExecutorUser,
            launch.leader,
            "the ACL run_tasks also applies to the user of their health check",
        ),
    ];
    let unsupported = unsupported
        .into_iter()
        .filter(|row| row.0)
        .map(|(_, severity, cause, text)| finding(severity, cause, text));
    let guarded = guarded
        .into_iter()
        .filter(|(applies, guard, daemon, _)| *applies && is_on(*guard, *daemon));
    let guarded = guarded.map(|(_, guard, _, effect)| {
        finding(
            may_fail,
            guard.name(),
            &format!(
                "{effect}. To allow that, set MESOS_DISABLED_GUARDS={}",
                guard.name()
            ),
        )
    });
    unsupported.chain(guarded).collect()
}

fn is_on(guard: Guard, daemon: Option<&Machine>) -> bool {
    let disabled = daemon.and_then(|daemon| guards::parse(daemon.flag("disabled_guards")?).ok());
    !disabled.is_some_and(|disabled| disabled.contains(&guard))
}

impl Launch<'_> {
    fn flag(&self, name: &str) -> Option<&str> {
        self.agent?.flag(name)
    }

    fn is_docker(&self) -> bool {
        self.container["type"] == "DOCKER"
    }

    fn switches_user(&self) -> bool {
        self.user != "root" && self.flag("switch_user") != Some("false")
    }

    fn volumes(&self) -> impl Iterator<Item = &Value> {
        elements(&self.container["volumes"])
    }

    fn has_rootfs(&self) -> bool {
        self.container["mesos"]["image"].is_object()
    }

    fn images(&self) -> impl Iterator<Item = &Value> {
        let of_volumes = self.volumes().map(|volume| &volume["image"]);
        of_volumes
            .chain([&self.container["mesos"]["image"]])
            .filter(|image| image.is_object())
    }

    fn has_volume_in_image(&self) -> bool {
        let sandbox = self.flag("sandbox_directory").unwrap_or_default();
        let is_in_image =
            |volume: &Volume| volume.path.starts_with('/') && !is_within(&volume.path, sandbox);
        (self.is_docker() || self.has_rootfs()) && self.volumes.iter().any(is_in_image)
    }

    fn covers_host_path(&self) -> bool {
        self.volumes().any(|volume| {
            let target = &volume["container_path"];
            let is_unchanged =
                volume["host_path"] == *target || volume["source"]["host_path"]["path"] == *target;
            target.as_str().is_some_and(|path| path.starts_with('/')) && !is_unchanged
        })
    }

    fn named_networks(&self) -> impl Iterator<Item = &Value> {
        elements(&self.container["network_infos"]).filter(|network| network["name"].is_string())
    }

    fn maps_foreign_port(&self) -> bool {
        let Some(agent) = self
            .agent
            .and_then(Machine::agent)
            .filter(|_| !self.is_docker())
        else {
            return false;
        };
        let is_offered = |port| {
            let ports = Resources::parse(&format!("ports:{}", agent.resources.of("ports")), "*")
                .unwrap_or_default();
            let mut ranges = ports
                .iter()
                .flat_map(|ports| &ports.ranges)
                .flat_map(|ranges| &ranges.range);
            ranges.any(|range| (range.begin..=range.end).contains(&port))
        };
        let mappings = self
            .named_networks()
            .flat_map(|network| elements(&network["port_mappings"]));
        !mappings
            .filter_map(|mapping| mapping["host_port"].as_u64())
            .all(is_offered)
    }

    fn may_need_docker_cni(&self) -> bool {
        let is_clusterd = self
            .agent
            .is_some_and(|agent| matches!(agent.build, Build::Fork(Fork::Clusterd, _)));
        let has_cni = ["network_cni_config_dir", "network_cni_plugins_dir"]
            .iter()
            .all(|name| self.flag(name).is_some());
        is_clusterd && has_cni && self.is_docker() && self.named_networks().next().is_some()
    }

    fn gets_read_only_volume(&self) -> bool {
        let ignores_mode = self
            .agent
            .and_then(|agent| agent.build.other_release())
            .is_some_and(|release| release < Release::Apache(7));
        ignores_mode && !self.is_docker() && self.volumes().any(|volume| volume["mode"] == "RO")
    }

    fn checks_as_other_user(&self) -> bool {
        let user = self.health_check["command"]["user"].as_str();
        self.leader.is_some() && self.has_own_executor && user.is_some_and(|user| user != self.user)
    }
}

#[cfg(test)]
mod tests {
    use client::model::{Agent, Amounts};
    use serde_json::json;

    use super::*;
    use crate::migrate::fleet::Role;

    fn agent(build: Build, flags: &[(&str, &str)]) -> Machine {
        let resources = Amounts([("ports".to_owned(), json!("[100-200, 31000-32000]"))].into());
        Machine::example(
            "a",
            Role::Agent(Box::new(Agent {
                resources,
                ..Agent::default()
            })),
            build,
            flags,
        )
    }

    fn apache(version: &str) -> Machine {
        agent(Build::Apache(version.to_owned()), &[])
    }

    fn causes(
        agent: &Machine,
        user: &str,
        container: &Value,
        health_check: &Value,
    ) -> Vec<&'static str> {
        let launch = Launch {
            container,
            health_check,
            user,
            volumes: &[],
            is_certain: true,
            is_default_executor: false,
            has_own_executor: false,
            agent: Some(agent),
            leader: None,
        };
        check(&launch)
            .iter()
            .filter_map(|finding| finding.cause)
            .collect()
    }

    #[test]
    fn only_other_users_than_root_lose_privileges_in_an_image() {
        let image = json!({ "type": "MESOS", "mesos": { "image": { "type": "DOCKER" } } });
        let check = json!({ "command": { "value": "true" } });
        assert_eq!(
            causes(&apache("1.11.0"), "web", &image, &check),
            ["image_setuid", "check_user"]
        );
        assert_eq!(causes(&apache("1.11.0"), "root", &image, &check), [""; 0]);
        let relaxed = agent(Build::Unknown, &[("disabled_guards", "image_setuid")]);
        assert_eq!(causes(&relaxed, "web", &image, &check), ["check_user"]);
    }

    #[test]
    fn volumes_count_if_they_cover_a_host_path_have_an_appc_image_or_become_read_only() {
        let of = |version, volume: Value| {
            causes(
                &apache(version),
                "web",
                &json!({ "volumes": [volume] }),
                &Value::Null,
            )
        };
        assert_eq!(
            of(
                "1.11.0",
                json!({ "container_path": "/tmp", "host_path": "tmp" })
            ),
            ["volume_setuid"]
        );
        assert_eq!(
            of(
                "1.11.0",
                json!({ "container_path": "/srv", "host_path": "/srv", "mode": "RO" })
            ),
            [""; 0]
        );
        assert_eq!(
            of(
                "1.6.2",
                json!({ "container_path": "srv", "host_path": "/srv", "mode": "RO" })
            ),
            ["read_only_volume"]
        );
        assert_eq!(
            of(
                "1.11.0",
                json!({ "container_path": "i", "image": { "type": "APPC" } })
            ),
            ["appc_image", "image_setuid"]
        );
    }

    #[test]
    fn a_mapped_port_must_be_among_the_agents() {
        let of = |kind, port| {
            let container = json!({ "type": kind, "network_infos": [{ "name": "n", "port_mappings": [{ "host_port": port }] }] });
            causes(&apache("1.11.0"), "root", &container, &Value::Null)
        };
        assert_eq!(
            (of("MESOS", 80), of("MESOS", 31000), of("DOCKER", 80)),
            (vec!["host_ports"], vec![], vec![])
        );
    }

    #[test]
    fn a_docker_task_may_need_cni_only_under_clusterd() {
        let container = json!({ "type": "DOCKER", "network_infos": [{ "name": "n" }] });
        let flags = [
            ("network_cni_config_dir", "/c"),
            ("network_cni_plugins_dir", "/p"),
        ];
        let of = |build| causes(&agent(build, &flags), "root", &container, &Value::Null);
        assert_eq!(
            of(Build::Fork(Fork::Clusterd, "1.11.0".into())),
            ["docker_cni"]
        );
        let apache = agent(Build::Apache("1.11.0".into()), &flags);
        assert_eq!(causes(&apache, "root", &container, &Value::Null), [""; 0]);
        let mut bridged = container.clone();
        bridged["docker"] = json!({ "network": "BRIDGE" });
        let found = causes(&apache, "root", &bridged, &Value::Null);
        assert_eq!(found, [""; 0]);
    }

    #[test]
    fn the_user_of_a_check_in_a_task_group_matters_only_under_acls() {
        let (machine, health_check) = (apache("1.11.0"), &json!({ "command": { "user": "root" } }));
        let of = |leader| {
            check(&Launch {
                container: &Value::Null,
                health_check,
                user: "web",
                volumes: &[],
                is_certain: true,
                is_default_executor: false,
                has_own_executor: true,
                agent: None,
                leader,
            })
        };
        assert_eq!((of(Some(&machine)).len(), of(None).len()), (1, 0));
    }
}
