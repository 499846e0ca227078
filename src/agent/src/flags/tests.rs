//! The flags of the agent against upstream's texts and recorded output.

use super::*;
use crate::plan::{Machine, Plan};
use proto::json::Value;
use std::collections::BTreeMap;
use stout::flags::{FlagSet, Support, Warning};

fn host() -> Host {
    Host { temp_dir: "/tmp".to_owned(), var_run_accessible: true, linux_launcher_available: true }
}

fn with_source<T>(arguments: &[&str], environment: &[(&str, &str)], f: impl FnOnce(&Source<'_>) -> T) -> T {
    let argv: Vec<String> = ["/usr/sbin/mesos-agent"].iter().chain(arguments).map(|text| (*text).to_owned()).collect();
    let environment = environment.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    f(&Source {
        argv: &argv,
        environment: &environment,
        prefix: Some(daemon::plan::ENVIRONMENT_PREFIX),
        read_file: &|path| match path {
            "/etc/mesos/zk" => Ok("10.0.0.1:5050\n".to_owned()),
            _ => Err("No such file or directory".to_owned()),
        },
    })
}

/// Loads with what is required given.
fn try_load(arguments: &[&str]) -> Result<(Loaded<AgentFlags>, Vec<Warning>), FlagsError> {
    let all = [&["--work_dir=/var/lib/mesos/agent"], arguments].concat();
    match with_source(&all, &[], |source| AgentFlags::load(source, &host()))? {
        Outcome::Run { flags, warnings } => Ok((flags, warnings)),
        Outcome::Print(text) => panic!("{text}"),
    }
}

pub(crate) fn load(arguments: &[&str]) -> Loaded<AgentFlags> {
    try_load(arguments).unwrap().0
}

fn load_error(arguments: &[&str]) -> String {
    try_load(arguments).unwrap_err().to_string()
}

/// The first error of the plan, or its warnings.
fn check(flags: &AgentFlags) -> Result<Vec<Warning>, String> {
    Plan::new(flags, &Machine::unknown()).map(|plan| plan.warnings().to_vec()).map_err(|errors| errors[0].to_string())
}

fn check_error(arguments: &[&str]) -> String {
    check(&load(&[&["--master=10.0.0.1:5050"], arguments].concat())).unwrap_err()
}

#[test]
fn the_recorded_flags_of_an_agent_are_reproduced() {
    let body = include_str!("../../../../compat-tests/captures/cluster/http/agent_flags.body");
    let Value::Object(body) = proto::json::parse_value(body.as_bytes()).unwrap() else { panic!("no object") };
    let Some(Value::Object(recorded)) = body.get("flags") else { panic!("no flags") };
    let text = |value: &Value| if let Value::String(text) = value { text.clone() } else { panic!("{value:?}") };
    let recorded: BTreeMap<String, String> = recorded.iter().map(|(name, value)| (name.clone(), text(value))).collect();
    let arguments = [
        "--ip=127.0.0.1",
        "--port=5061",
        "--hostname=127.0.0.1",
        "--master=zk://127.0.0.1:2191/mesos",
        "--work_dir=/var/lib/mesos/agent1",
        "--runtime_dir=/var/run/mesos/agent1",
        "--launcher=posix",
        "--isolation=posix/cpu,posix/mem,filesystem/posix",
        "--resources=cpus:4;mem:4096;disk:10000;ports:[31000-32000]",
        "--attributes=rack:r1;zone:2",
    ];
    let environment = [("MESOS_NO-SYSTEMD_ENABLE_SUPPORT", "")];
    let (flags, result) = with_source(&arguments, &environment, |source| flags::load(AgentFlags::defaults(&host()), source));
    assert!(matches!(result, Ok(_) | Err(FlagsError::Unsupported { .. })), "{result:?}");
    assert_eq!(flags.effective(), recorded);
}

/// The flags of isolators that the recorded build was compiled without: name, whether it is a boolean, and default.
const OF_OPTIONAL_ISOLATORS: [(&str, bool, Option<&str>); 15] = [
    ("check_agent_port_range_only", true, Some("false")),
    ("container_ports_isolated_range", false, None),
    ("container_ports_watch_interval", false, Some("30secs")),
    ("egress_flow_classifier_parent", false, Some("root")),
    ("egress_rate_limit_per_container", false, None),
    ("egress_unique_flow_per_container", true, Some("false")),
    ("enforce_container_ports", true, Some("false")),
    ("ephemeral_ports_per_container", false, Some("1024")),
    ("eth0_name", false, None),
    ("lo_name", false, None),
    ("network_enable_snmp_statistics", true, Some("false")),
    ("network_enable_socket_statistics_details", true, Some("false")),
    ("network_enable_socket_statistics_summary", true, Some("false")),
    ("xfs_kill_containers", true, Some("false")),
    ("xfs_project_range", false, Some("[5000-10000]")),
];

#[test]
fn every_flag_of_upstream_exists_with_its_alias_type_and_default() {
    type Declarations<'a> = BTreeMap<&'a str, (Option<&'a str>, bool, Option<&'a str>)>;
    let recorded = include_str!("../../../../compat-tests/golden/flag_declarations.json");
    let mut upstream = serde_json::from_str::<BTreeMap<&str, Declarations<'_>>>(recorded).unwrap().remove("agent").unwrap();
    upstream.extend(OF_OPTIONAL_ISOLATORS.map(|(name, boolean, default)| (name, (None, boolean, default))));
    assert_eq!(upstream.len(), 150);
    let unset = Loaded::from_defaults("mesos-agent", AgentFlags::defaults(&host()));
    for spec in AgentFlags::flags().into_iter().map(|flag| flag.spec) {
        let ours = (spec.alias.map(|alias| alias.name), spec.boolean, unset.default_of(spec.name));
        match upstream.remove(spec.name) {
            Some(theirs) => assert_eq!(ours, theirs, "{}", spec.name),
            None => assert!(spec.since.is_own(), "{} needs `since Own(..)`", spec.name),
        }
        assert_eq!(spec.required, spec.name == "work_dir", "{}", spec.name);
    }
    assert!(upstream.is_empty(), "missing: {upstream:?}");
}

#[test]
fn defaults_follow_the_machine() {
    let plain = Host { temp_dir: "/scratch/".to_owned(), var_run_accessible: false, linux_launcher_available: false };
    let flags = AgentFlags::defaults(&plain);
    assert_eq!(flags.directories.runtime_dir, "/scratch/mesos/runtime");
    assert_eq!(flags.directories.fetcher_cache_dir, "/scratch/mesos/fetch");
    assert_eq!(flags.containerizer.launcher, "posix");
    assert_eq!(AgentFlags::defaults(&host()).containerizer.launcher, "linux");
}

#[test]
fn the_work_directory_is_required() {
    let result = with_source(&[], &[], |source| AgentFlags::load(source, &host()));
    assert_eq!(result.unwrap_err().to_string(), "Flag 'work_dir' is required, but it was not provided");
    let help = with_source(&["--help"], &[], |source| AgentFlags::load(source, &host()));
    assert!(matches!(help, Ok(Outcome::Print(text)) if text.starts_with("Usage: mesos-agent [options]\n\n")));
}

#[test]
fn values_that_do_not_fit_are_refused_in_upstreams_words() {
    let long = format!("--domain_socket_location=/{}", "x".repeat(107));
    let expected = [
        (
            "--executor_reregistration_timeout=16secs",
            "Expected `--executor_reregistration_timeout` to be not more than 15secs",
        ),
        (
            "--executor_environment_variables={\"A\":1}",
            "`executor_environment_variables` must only contain string values",
        ),
        ("--domain={}", "`domain` must define `fault_domain`"),
        (long.as_str(), "Domain socket location cannot be longer than 108 characters."),
        (
            "--agent_features={\"capabilities\":[{\"type\":\"MULTI_ROLE\"}]}",
            "At least the following agent features need to be enabled: MULTI_ROLE, HIERARCHICAL_ROLE, \
             RESERVATION_REFINEMENT, AGENT_OPERATION_FEEDBACK, RESOURCE_PROVIDER, AGENT_DRAINING, and \
             TASK_RESOURCE_LIMITS",
        ),
        (
            "--fetcher_cache_size=2.5GB",
            "Failed to load flag 'fetcher_cache_size': Failed to load value '2.5GB': Fractional bytes '2.5GB'",
        ),
    ];
    for (argument, text) in expected {
        assert_eq!(load_error(&[argument]), text);
    }
}

#[test]
fn dns_that_is_ambiguous_is_refused_in_upstreams_words() {
    let error = |json: &str| load_error(&[&format!("--default_container_dns={json}")]);
    let dns = "\"dns\":{}";
    assert_eq!(
        error(&format!("{{\"mesos\":[{{{dns}}}]}}")),
        "UNKNOWN network mode configured in `--default_container_dns`"
    );
    assert_eq!(
        error(&format!("{{\"docker\":[{{\"network_mode\":\"HOST\",{dns}}}]}}")),
        "Configuring DNS for HOST network with `--default_container_dns` is not yet supported"
    );
    let named = format!("{{\"network_mode\":\"CNI\",\"network_name\":\"a\",{dns}}}");
    assert_eq!(
        error(&format!("{{\"mesos\":[{named},{named}]}}")),
        "Multiple DNS configuration with the same network name 'a' for CNI network in `--default_container_dns` \
         is not allowed"
    );
    let user = format!("{{\"network_mode\":\"USER\",{dns}}}");
    assert_eq!(
        error(&format!("{{\"docker\":[{user},{user}]}}")),
        "Multiple DNS configuration without network name for user-defined CNM network in \
         `--default_container_dns` is not allowed"
    );
    let bridge = format!("{{\"network_mode\":\"BRIDGE\",{dns}}}");
    assert_eq!(
        error(&format!("{{\"docker\":[{bridge},{bridge}]}}")),
        "Multiple DNS configuration for Docker default bridge network in `--default_container_dns` is not allowed"
    );
}

#[test]
fn what_an_agent_does_not_start_with_is_refused_in_upstreams_words() {
    assert_eq!(
        check(&load(&[])).unwrap_err(),
        "Missing required option `--master` or `--master_detector`"
    );
    let expected = [
        (
            &["--ip=127.0.0.1", "--ip_discovery_command=x"][..],
            "Only one of `--ip` or `--ip_discovery_command` should be specified",
        ),
        (
            &["--registration_backoff_factor=2mins"],
            "Invalid value '2mins' for --registration_backoff_factor: Must be less than 1mins",
        ),
        (&["--gc_disk_headroom=1.5"], "Invalid value '1.5' for --gc_disk_headroom. Must be between 0.0 and 1.0"),
        (
            &["--recover=never"],
            "Unknown option for 'recover' flag never. Please run the agent with '--help' to see the valid options",
        ),
        (
            &["--reconfiguration_policy=any"],
            "Unknown option for 'reconfiguration_policy' flag any. Please run the agent with '--help' to see the \
             valid options.",
        ),
        (
            &["--containerizers=mesos,mesos"],
            "Failed to create a containerizer: Duplicate entries found in --containerizer flag 'mesos,mesos'",
        ),
        (&["--containerizers=lxc"], "Failed to create a containerizer: Unknown or unsupported containerizer: lxc"),
        (
            &["--launcher=other"],
            "Failed to create a containerizer: Could not create MesosContainerizer: Failed to create launcher: \
             Unknown or unsupported launcher: other",
        ),
        (
            &["--isolation=posix/cpu,posix/cpu"],
            "Failed to create a containerizer: Could not create MesosContainerizer: Duplicate entries found in \
             --isolation flag '[ posix/cpu, posix/cpu ]'",
        ),
        (
            &["--isolation=filesystem/posix,filesystem/linux"],
            "Failed to create a containerizer: Could not create MesosContainerizer: \
             Using multiple filesystem isolators simultaneously is disallowed",
        ),
        (
            &["--image_providers=docker"],
            "Failed to create a containerizer: Could not create MesosContainerizer: \
             The 'filesystem/linux' isolator must be enabled for container image support",
        ),
        (
            &["--image_providers=docker", "--launcher=linux", "--isolation=filesystem/linux"],
            "Docker runtime isolator has to be specified if 'DOCKER' is included in 'image_providers'. Please add \
             'docker/runtime' to '--isolation' flags",
        ),
        (
            &["--isolation=x"],
            "Failed to create a containerizer: Could not create MesosContainerizer: \
             Unknown or unsupported isolator 'x'",
        ),
    ];
    for (arguments, text) in expected {
        assert_eq!(check_error(arguments), text);
    }
    assert_eq!(check(&load(&["--master=10.0.0.1:5050"])), Ok(Vec::new()));
}

#[test]
fn what_is_not_built_yet_is_refused_by_name() {
    assert_eq!(
        load_error(&["--master_detector=org_detector"]),
        "Flag 'master_detector' is not supported by this build: only its default can be used"
    );
    assert_eq!(
        check_error(&["--isolation=network/port_mapping"]),
        "Flag 'isolation' does not support 'network/port_mapping' in this build: use network/cni or network/ports"
    );
    assert_eq!(
        check_error(&["--containerizers=docker,rkt"]),
        "Failed to create a containerizer: Unknown or unsupported containerizer: rkt"
    );
}

#[test]
fn what_tasks_would_not_notice_is_taken_with_a_warning() {
    let warnings = |arguments: &[&str]| -> Vec<String> {
        let (flags, warnings) = try_load(&[&["--master=10.0.0.1:5050"], arguments].concat()).unwrap();
        warnings.into_iter().chain(check(&flags).unwrap()).map(|warning| warning.0).collect()
    };
    let appc = "appc images are not built in";
    for (flag, name, absent) in [
        ("--memory_profiling=true", "memory_profiling", "memory profiling is not built in"),
        ("--appc_store_dir=/x", "appc_store_dir", appc),
        ("--appc_simple_discovery_uri_prefix=https://", "appc_simple_discovery_uri_prefix", appc),
        ("--eth0_name=eth1", "eth0_name", "only the isolator network/port_mapping reads it, which is not built in"),
    ] {
        assert_eq!(warnings(&[flag]), [format!("Flag '{name}' has no effect: {absent}")]);
    }
    assert_eq!(warnings(&["--memory_profiling=false", "--appc_store_dir=/tmp/mesos/store/appc"]), [""; 0]);
    let images = ["--launcher=linux", "--isolation=filesystem/linux,docker/runtime,appc/runtime", "--image_providers=appc,docker"];
    assert_eq!(
        warnings(&images),
        [
            format!("Flag 'isolation' has no effect for 'appc/runtime': {appc}"),
            format!("Flag 'image_providers' has no effect for 'appc': {appc}, and tasks that want one fail; use Docker images"),
        ]
    );
}

#[test]
fn old_names_of_isolators_are_replaced_with_a_warning() {
    let flags = load(&["--master=10.0.0.1:5050", "--isolation=process"]);
    let plan = Plan::new(&flags, &Machine::unknown()).ok().unwrap();
    assert!(plan.isolation().has("posix/cpu") && plan.isolation().has("posix/mem"));
    let warnings: Vec<String> = plan.warnings().iter().map(Warning::to_string).collect();
    assert_eq!(
        warnings,
        ["The 'process' isolation flag is deprecated, please update your flags to '--isolation=posix/cpu,posix/mem'."]
    );
    assert_eq!(flags.effective().get("isolation").map(String::as_str), Some("process"));
}

#[test]
fn the_master_may_stand_in_a_file() {
    let flags = load(&["--master=file:///etc/mesos/zk"]);
    assert_eq!(flags.registration.master_address(), Ok("10.0.0.1:5050"));
    assert_eq!(flags.effective().get("master").map(String::as_str), Some("/etc/mesos/zk"));
}

#[test]
fn executor_variables_are_pairs_of_strings() {
    let flags = load(&["--executor_environment_variables={\"PATH\":\"/bin\",\"A\":\"b\"}"]);
    assert_eq!(flags.executors.environment(), Some(vec![("A", "b"), ("PATH", "/bin")]));
    assert_eq!(load(&[]).executors.environment(), None);
}

#[test]
fn help_marks_what_is_not_built_yet() {
    let usage = AgentFlags::unset(&host()).usage(None);
    let not_yet = AgentFlags::flags().iter().filter(|flag| flag.spec.support == Support::DefaultOnly).count();
    assert_eq!(usage.matches("Not supported by this build").count(), not_yet);
}

/// What people set, as flags or variables, and what is shown of it.
#[test]
fn flags_of_living_clusters_are_taken() {
    let node: (&[&str], &[(&str, &str)]) = (
        &[
            "--image_providers=appc,docker", "--memory_profiling=true", "--launcher=linux", "--hostname_lookup=false",
            "--isolation=cgroups/all,disk/du,network/cni,filesystem/linux,docker/runtime,volume/sandbox_path,volume/secret",
            "--resources=  ports(*):[31000-32000]", "--executor_registration_timeout=5mins", "--modules_dir=/etc/mesos/modules",
        ],
        &[("MESOS_SYSTEMD_ENABLE_SUPPORT", "true"), ("MESOS_ZK", "file:///etc/mesos/nothing")],
    );
    let small_letters: (&[&str], &[(&str, &str)]) = (
        &["--launcher=linux"],
        &[
            ("MESOS_image_providers", "docker,appc"), ("MESOS_isolation", "docker/runtime,filesystem/linux"),
            ("MESOS_reconfiguration_policy", "additive"), ("MESOS_executor_registration_timeout", "5mins"),
        ],
    );
    let public: (&[&str], &[(&str, &str)]) = (
        &["--no-hostname_lookup"],
        &[
            ("MESOS_SLAVE_SUBSYSTEMS", "cpu,memory"), ("MESOS_ATTRIBUTES", "public_ip:true;"), ("MESOS_DEFAULT_ROLE", "slave_public"),
            ("MESOS_DOCKER_REMOVE_DELAY", "1hrs"), ("MESOS_GC_DELAY", "2days"), ("MESOS_ISOLATOR", "cgroups/cpu"), ("MESOS_SWITCH_USER", "0"),
        ],
    );
    let expected = [
        (node, "executor_registration_timeout=5mins hostname_lookup=false image_providers=appc,docker memory_profiling=true"),
        (small_letters, "executor_registration_timeout=5mins image_providers=docker,appc reconfiguration_policy=additive"),
        (public, "attributes=public_ip:true; docker_remove_delay=1hrs gc_delay=2days hostname_lookup=false slave_subsystems=cpu,memory \
                  switch_user=false"),
    ];
    for ((arguments, environment), shown) in expected {
        let all = [&["--work_dir=/var/lib/mesos", "--master=10.0.0.1:5050"], arguments].concat();
        let Ok(Outcome::Run { flags, .. }) = with_source(&all, environment, |source| AgentFlags::load(source, &host())) else {
            panic!("refused: {arguments:?}")
        };
        assert_eq!(check(&flags).err(), None, "{arguments:?}");
        let effective = flags.effective();
        for (name, value) in shown.split_whitespace().filter_map(|pair| pair.split_once('=')) {
            assert_eq!(effective.get(name).map(String::as_str), Some(value), "{name}");
        }
    }
}
