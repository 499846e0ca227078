//! Command lines, as a genuine agent makes them (`compat-tests/suites/images/docker.py` compares whole ones).

use super::*;
use resources::Resources;

struct Task {
    container: ContainerInfo,
    command: CommandInfo,
    resources: Vec<Resource>,
    limits: BTreeMap<String, value::Scalar>,
    environment: BTreeMap<String, String>,
    dns: Option<ContainerDnsInfo>,
}

/// A task in a container with `docker` in its DockerInfo and `more` in its ContainerInfo.
fn task(docker: &str, more: &str) -> Task {
    let container = format!(r#"{{"type":"DOCKER","docker":{{"image":"busybox"{docker}}}{more}}}"#);
    Task {
        container: proto::json::from_str(container.as_bytes()).unwrap(),
        command: proto::json::from_str(br#"{"value":"sleep 1"}"#).unwrap(),
        resources: Resources::parse("cpus:0.5;mem:64;ports:[31000-31001]", "*").unwrap(),
        limits: BTreeMap::new(),
        environment: BTreeMap::new(),
        dns: None,
    }
}

impl Task {
    fn run(&self) -> Run<'_> {
        Run {
            container: &self.container,
            command: &self.command,
            added_parameters: &[],
            name: "mesos-1",
            sandbox: "/work/box",
            mapped: "/mnt/mesos/sandbox",
            resources: &self.resources,
            limits: &self.limits,
            hard_cpus: false,
            environment: &self.environment,
            dns: self.dns.as_ref(),
            user: None,
            hide_variables: false,
            machine_memory: Bytes::gigabytes(1).bytes(),
        }
    }

    fn line(&self) -> String {
        self.run().arguments().unwrap().join(" ")
    }

    fn refusal(&self) -> String {
        self.run().arguments().unwrap_err()
    }
}

// upstream: DockerTest.ROOT_DOCKER_interface
#[test]
fn a_plain_task_has_the_network_of_its_host_and_its_sandbox() {
    assert_eq!(
        task("", "").line(),
        "--cpu-shares 512 --memory 67108864 -e MESOS_ALLOCATION_ROLE= -e MESOS_CONTAINER_NAME=mesos-1 \
         -e MESOS_SANDBOX=/mnt/mesos/sandbox -v /work/box:/mnt/mesos/sandbox --net host --entrypoint /bin/sh \
         --name mesos-1 busybox -c sleep 1"
    );
}

#[test]
fn without_a_shell_the_image_says_what_the_arguments_are_given_to() {
    let mut task = task(r#","parameters":[{"key":"a","value":"b c"}]"#, "");
    task.command = proto::json::from_str(br#"{"shell":false,"arguments":["x","y"]}"#).unwrap();
    assert!(task.line().ends_with("--name mesos-1 --a=b c busybox x y"), "{}", task.line());
    task.command = proto::json::from_str(br#"{"shell":true}"#).unwrap();
    assert_eq!(task.refusal(), "Shell specified but no command value provided");
}

#[test]
fn the_agents_variables_go_before_those_of_the_command() {
    let mut task = task("", "");
    task.command.environment =
        Some(proto::json::from_str(br#"{"variables":[{"name":"A","value":"1"},{"name":"B","value":"2"}]}"#).unwrap());
    task.environment = BTreeMap::from([("B".to_owned(), "agent".to_owned())]);
    assert!(task.line().contains("-e A=1 -e B=agent -e MESOS_"), "{}", task.line());
}

// upstream: DockerContainerizerTest.ROOT_DOCKER_CGROUPS_CFS_CommandTaskLimits
// upstream: DockerContainerizerTest.ROOT_DOCKER_CGROUPS_CFS_CommandTaskInfiniteLimits
#[test]
fn limits_of_their_own_make_requests_soft() {
    let mut task = task("", "");
    let limit = |value| value::Scalar { value };
    task.limits = BTreeMap::from([("cpus".to_owned(), limit(2.0)), ("mem".to_owned(), limit(128.0))]);
    let expected = "--cpu-shares 512 --cpu-quota 200000 --memory-reservation 67108864 --memory 134217728 --oom-score-adj 938 ";
    assert!(task.line().starts_with(expected), "{}", task.line());
    task.limits = ["cpus", "mem"].map(|name| (name.to_owned(), limit(f64::INFINITY))).into();
    let expected = "--cpu-shares 512 --memory-reservation 67108864 --oom-score-adj 938 -e";
    assert!(task.line().starts_with(expected), "{}", task.line());
    task.limits.clear();
    let hard = Run { hard_cpus: true, ..task.run() }.arguments().unwrap().join(" ");
    assert!(hard.starts_with("--cpu-shares 512 --cpu-quota 50000 --memory 67108864 "), "{hard}");
}

// upstream: DockerTest.ROOT_DOCKER_MountRelativeHostPath
// upstream: DockerTest.ROOT_DOCKER_MountRelativeContainerPath
// upstream: DockerTest.ROOT_DOCKER_MountRelativeHostPathRelativeContainerPath
#[test]
fn relative_paths_of_volumes_are_in_the_sandbox_but_not_both() {
    let volumes = |paths: &str| task("", &format!(r#","volumes":[{paths}]"#));
    let both = volumes(
        r#"{"host_path":"a","container_path":"/b","mode":"RW"},{"host_path":"/c","container_path":"d","mode":"RO"}"#,
    );
    let expected = "-v /work/box/a:/b:rw -v /c:/mnt/mesos/sandbox/d:ro -v /work/box:/mnt/mesos/sandbox --net";
    assert!(both.line().contains(expected), "{}", both.line());
    let relative = volumes(r#"{"host_path":"a","container_path":"b","mode":"RW"}"#);
    assert_eq!(relative.refusal(), "Both host_path 'a' and container_path 'b' of a volume are relative");
    let nothing = volumes(r#"{"container_path":"b","mode":"RW"}"#);
    assert_eq!(nothing.refusal(), "Host path or volume source is required");
}

#[test]
fn volumes_with_names_have_one_driver() {
    let volume = |name: &str, driver: &str| {
        format!(
            r#"{{"container_path":"/{name}","mode":"RW","source":{{"type":"DOCKER_VOLUME",
                "docker_volume":{{"name":"{name}","driver":"{driver}"}}}}}}"#
        )
    };
    let same = task("", &format!(r#","volumes":[{},{}]"#, volume("a", "rexray"), volume("b", "rexray")));
    assert!(same.line().contains("-v a:/a:rw -v b:/b:rw -v /work/box:/mnt/mesos/sandbox --volume-driver=rexray "));
    let two = task("", &format!(r#","volumes":[{},{}]"#, volume("a", "rexray"), volume("b", "convoy")));
    assert_eq!(two.refusal(), "Only one volume driver is supported");
}

#[test]
fn a_port_is_published_if_the_task_has_it() {
    let ports = |network: &str, port: u16| {
        let docker = format!(
            r#","network":"{network}","port_mappings":[{{"host_port":{port},"container_port":80,"protocol":"TCP"}}]"#
        );
        task(&docker, "")
    };
    assert!(ports("BRIDGE", 31001).line().contains("--net bridge -p 31001:80/tcp "));
    assert_eq!(ports("BRIDGE", 31002).refusal(), "Port [31002] not included in resources");
    let host = "Port mappings are only supported for bridge and user-defined networks";
    assert_eq!(ports("HOST", 31001).refusal(), host);
}

#[test]
fn a_network_of_the_operator_is_called_by_its_name() {
    let user = r#","network":"USER""#;
    assert!(task(user, r#","network_infos":[{"name":"net1"}],"hostname":"h""#).line().contains("--net net1 --hostname h "));
    assert_eq!(task(user, "").refusal(), "No network info found in container info");
    assert_eq!(task(user, r#","network_infos":[{}]"#).refusal(), "No network name found in network info");
    let two = r#","network_infos":[{"name":"a"},{"name":"b"}]"#;
    assert_eq!(task(user, two).refusal(), "Only a single network can be defined in Docker run");
    assert_eq!(task("", r#","hostname":"h""#).refusal(), "Unable to set hostname with host network mode");
}

#[test]
fn the_last_parameter_that_names_a_network_is_the_only_network() {
    let parameters = r#","parameters":[{"key":"net","value":"a"},{"key":"network","value":"b"}]"#;
    let line = task(parameters, r#","hostname":"h""#).line();
    assert!(line.contains("--net b --hostname h ") && line.matches("--net").count() == 1, "{line}");
}

#[test]
fn docker_inherits_no_variable_that_could_steer_it() {
    let inherits = |name: &str, user: Option<&str>| {
        let mut task = task("", "");
        task.environment = [(name, "a\nb"), ("MESOS_EXECUTOR_AUTHENTICATION_TOKEN", "t")].map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let Ok(variables) = variables::Variables::of(&Run { hide_variables: true, user, ..task.run() }) else { return false };
        assert_eq!(variables.inherited, [(name.to_owned(), "a\nb".to_owned())]);
        assert_eq!(variables.file, "MESOS_EXECUTOR_AUTHENTICATION_TOKEN=t\n");
        true
    };
    let names = ["LD_PRELOAD", "LD_DEBUG_OUTPUT", "BASH_ENV", "BASH_FUNC_docker%%", "PATH", "DOCKER_CONFIG", "A=B_KEY", "DOCKER_KEY", "ID_RSA", "TLS_KEY"];
    assert_eq!(Vec::from_iter(names.into_iter().filter(|name| inherits(name, None))), ["DOCKER_KEY", "ID_RSA", "TLS_KEY"]);
    assert_eq!(Vec::from_iter(names.into_iter().filter(|name| inherits(name, Some("1:1")))), ["TLS_KEY"]);
}

// upstream: DockerContainerizerTest.ROOT_DOCKER_DefaultDNS
#[test]
fn names_are_resolved_as_the_operator_wants_it_unless_the_task_says_otherwise() {
    let dns = br#"{"docker":[
        {"network_mode":"BRIDGE","dns":{"nameservers":["8.8.8.8"],"search":["a.com"],"options":["timeout:3"]}},
        {"network_mode":"USER","dns":{"nameservers":["1.1.1.1"]}},
        {"network_mode":"USER","network_name":"net1","dns":{"nameservers":["2.2.2.2"]}}]}"#;
    let line = |docker: &str, more: &str| {
        let mut task = task(docker, more);
        task.dns = Some(proto::json::from_str(dns).unwrap());
        task.line()
    };
    let bridge = line(r#","network":"BRIDGE""#, "");
    assert!(bridge.contains("--net bridge --dns 8.8.8.8 --dns-search a.com --dns-opt timeout:3 "), "{bridge}");
    let user = |name: &str| line(r#","network":"USER""#, &format!(r#","network_infos":[{{"name":"{name}"}}]"#));
    assert!(user("net1").contains("--net net1 --dns 2.2.2.2 "));
    assert!(user("net2").contains("--net net2 --dns 1.1.1.1 "));
    assert!(!line("", "").contains("--dns"));
    let own = line(r#","network":"BRIDGE","parameters":[{"key":"dns","value":"9.9.9.9"}]"#, "");
    assert!(own.contains("--net bridge --entrypoint"), "{own}");
}
