//! The flags of the master against upstream's texts and recorded output.

use super::*;
use std::collections::BTreeMap;
use stout::flags::{FlagSet, Support, Warning};

fn load_from(arguments: &[&str], environment: &[(&str, &str)]) -> (Loaded<MasterFlags>, Result<Vec<Warning>, FlagsError>) {
    let argv: Vec<String> = ["/usr/sbin/mesos-master"].iter().chain(arguments).map(|text| (*text).to_owned()).collect();
    let environment = environment.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let source = Source {
        argv: &argv,
        environment: &environment,
        prefix: Some(daemon::plan::ENVIRONMENT_PREFIX),
        read_file: &|_| Err("No such file or directory".to_owned()),
    };
    flags::load(MasterFlags::defaults(), &source)
}

fn load(arguments: &[&str]) -> Loaded<MasterFlags> {
    let (flags, result) = load_from(arguments, &[]);
    result.unwrap();
    flags
}

impl MasterFlags {
    /// The first error of their plan.
    fn check(&self) -> Result<(), crate::plan::PlanError> {
        crate::plan::Plan::new(self, &crate::plan::Machine::unknown()).map(drop).map_err(|errors| errors[0].clone())
    }
}

fn load_error(arguments: &[&str]) -> String {
    load_from(arguments, &[]).1.unwrap_err().to_string()
}

fn check_error(arguments: &[&str]) -> String {
    load(&[&["--registry=in_memory"], arguments].concat()).check().unwrap_err().to_string()
}

#[test]
fn the_recorded_flags_of_a_master_are_reproduced() {
    let body = include_str!("../../../../compat-tests/captures/cluster/http/master_flags.body");
    let proto::json::Value::Object(body) = proto::json::parse_value(body.as_bytes()).unwrap() else { panic!("no object") };
    let Some(proto::json::Value::Object(recorded)) = body.get("flags") else { panic!("no flags") };
    let recorded: BTreeMap<String, String> = recorded
        .iter()
        .map(|(name, value)| match value {
            proto::json::Value::String(text) => (name.clone(), text.clone()),
            other => panic!("{name} is {other:?}"),
        })
        .collect();
    let (flags, result) = load_from(
        &["--ip=127.0.0.1", "--port=5052", "--work_dir=/var/lib/mesos/master2", "--quorum=2", "--cluster=fixture"],
        &[("MESOS_ZK", "zk://127.0.0.1:2191/mesos"), ("MESOS_hostname", "127.0.0.1")],
    );
    assert!(matches!(result, Ok(_) | Err(FlagsError::Unsupported { .. })), "{result:?}");
    assert_eq!(flags.effective(), recorded);
}

/// What a genuine 1.11.0 master was given in its environment, and what its `/flags` showed for it.
#[test]
fn values_are_shown_as_a_genuine_master_shows_them() {
    let given_and_shown = [
        ("MESOS_ALLOCATION_INTERVAL", "1.5secs", "1500ms"),
        ("MESOS_OFFER_TIMEOUT", "100.0001days", "14.2857285714286weeks"),
        ("MESOS_ALLOCATOR_AGENT_RECOVERY_FACTOR", "0.123456789", "0.123457"),
        ("MESOS_MAX_COMPLETED_FRAMEWORKS", "-1", "18446744073709551615"),
        ("MESOS_OFFER_CONSTRAINTS_RE2_MAX_MEM", "5000B", "5000B"),
        ("MESOS_FAIR_SHARING_EXCLUDED_RESOURCE_NAMES", "b,a", "{ a, b }"),
        (
            "MESOS_DOMAIN",
            r#"{"fault_domain": {"zone": {"name": "z"}, "region": {"name": "r"}}}"#,
            r#"{"fault_domain":{"region":{"name":"r"},"zone":{"name":"z"}}}"#,
        ),
        (
            "MESOS_FIREWALL_RULES",
            r#"{"disabled_endpoints":{"paths":["/x\"é"]}}"#,
            "disabled_endpoints {\n  paths: \"/x\\\"\\303\\251\"\n}\n",
        ),
        (
            "MESOS_RATE_LIMITS",
            r#"{"aggregate_default_qps": 33.3, "limits": [{"qps": 1, "principal": "é"}, {"principal": "b"}]}"#,
            "limits {\n  qps: 1\n  principal: \"\\303\\251\"\n}\nlimits {\n  principal: \"b\"\n}\naggregate_default_qps: 33.3\n",
        ),
        (
            "MESOS_ACLS",
            r#"{"permissive": true, "run_tasks": [{"principals": {"type": "ANY"}, "users": {"values": ["root"]}}]}"#,
            "permissive: true\nrun_tasks {\n  principals {\n    type: ANY\n  }\n  users {\n    values: \"root\"\n  }\n}\n",
        ),
    ];
    let environment = given_and_shown.map(|(name, given, _)| (name, given));
    let effective = load_from(&[], &environment).0.effective();
    for (name, _, shown) in given_and_shown {
        let flag = name.trim_start_matches("MESOS_").to_ascii_lowercase();
        assert_eq!(effective.get(&flag).map(String::as_str), Some(shown), "{name}");
    }
}

/// The texts with which a genuine 1.11.0 master refused these variables; the place of a mistake is added.
#[test]
fn values_are_refused_as_a_genuine_master_refuses_them() {
    let refused = [
        ("MESOS_ACLS", "foo", "Failed to load flag 'acls': Failed to load value 'foo': syntax error at line 1 near: oo"),
        ("MESOS_ACLS", "[1]", "Failed to load flag 'acls': Failed to load value '[1]': Unexpected JSON type parsed"),
        (
            "MESOS_ACLS",
            "{\"a\":1} x",
            "Failed to load flag 'acls': Failed to load value '{\"a\":1} x': \
             Parsed JSON included non-whitespace trailing characters:  x (line 1, column 9: trailing characters)",
        ),
        (
            "MESOS_DOMAIN",
            "{\"fault_domain\":{}}",
            "Failed to load flag 'domain': Failed to load value '{\"fault_domain\":{}}': \
             Missing required fields: fault_domain.region, fault_domain.zone",
        ),
        (
            "MESOS_DOMAIN",
            "/nowhere",
            "Failed to load flag 'domain': Failed to load value '/nowhere': \
             Error reading file '/nowhere': No such file or directory",
        ),
        (
            "MESOS_MAX_COMPLETED_FRAMEWORKS",
            "5x",
            "Failed to load flag 'max_completed_frameworks': Failed to load value '5x': \
             Failed to convert into required type",
        ),
        ("MESOS_no-port", "", "Failed to load non-boolean flag 'port' via 'no-port'"),
        ("MESOS_no-quiet", "x", "Failed to load boolean flag 'quiet' via 'no-quiet' with value 'x'"),
    ];
    for (name, given, text) in refused {
        assert_eq!(load_from(&[], &[(name, given)]).1.unwrap_err().to_string(), text);
    }
}

#[test]
fn every_flag_of_upstream_exists_with_its_alias_type_and_default() {
    type Declarations<'a> = BTreeMap<&'a str, (Option<&'a str>, bool, Option<&'a str>)>;
    let recorded = include_str!("../../../../compat-tests/golden/flag_declarations.json");
    let mut upstream = serde_json::from_str::<BTreeMap<&str, Declarations<'_>>>(recorded).unwrap().remove("master").unwrap();
    // Only builds with the port mapping isolator have this flag, and the recorded build is not one.
    upstream.insert("max_executors_per_agent", (Some("max_executors_per_slave"), false, None));
    assert_eq!(upstream.len(), 78);
    let defaults = MasterFlags::unset().effective();
    for spec in MasterFlags::flags().into_iter().map(|flag| flag.spec) {
        let ours = (spec.alias.map(|alias| alias.name), spec.boolean, defaults.get(spec.name).map(String::as_str));
        match upstream.remove(spec.name) {
            Some(theirs) => assert_eq!(ours, theirs, "{}", spec.name),
            None => assert!(spec.since.is_own(), "{} needs `since Own(..)`", spec.name),
        }
    }
    assert!(upstream.is_empty(), "missing: {upstream:?}");
}

#[test]
fn values_out_of_range_are_refused_in_upstreams_words() {
    let expected = [
        ("--agent_ping_timeout=500ms", "Expected `--agent_ping_timeout` to be between 1secs and 15mins"),
        ("--slave_ping_timeout=16mins", "Expected `--agent_ping_timeout` to be between 1secs and 15mins"),
        ("--max_agent_ping_timeouts=0", "Expected `--max_agent_ping_timeouts` to be at least 1"),
        (
            "--registry_strict",
            "Support for '--registry_strict' has been disabled and will be removed in a future version of Mesos",
        ),
        ("--domain={}", "`domain` must define `fault_domain`"),
        (
            "--port=70000",
            "Failed to load flag 'port': Failed to load value '70000': Failed to convert into required type",
        ),
        (
            "--fair_sharing_excluded_resource_names=gpus,gpus",
            "Failed to load flag 'fair_sharing_excluded_resource_names': Failed to load value 'gpus,gpus': Duplicate token 'gpus'",
        ),
    ];
    for (argument, text) in expected {
        assert_eq!(load_error(&[argument]), text);
    }
}

#[test]
fn what_a_master_does_not_start_with_is_refused_in_upstreams_words() {
    let expected = [
        (
            &["--ip=127.0.0.1", "--ip_discovery_command=x"][..],
            "Only one of `--ip` or `--ip_discovery_command` should be specified",
        ),
        (
            &["--role_sorter=random"],
            "Failed to create allocator 'hierarchical': Unsupported combination of 'role_sorter' and \
             'framework_sorter': must be equal (for now)",
        ),
        (
            &["--agent_removal_rate_limit=5"],
            "Invalid agent_removal_rate_limit: 5. Format is <Number of agents>/<Duration>",
        ),
        (
            &["--agent_removal_rate_limit=x/5mins"],
            "Invalid agent_removal_rate_limit: x/5mins. Format is <Number of agents>/<Duration>: \
             Failed to convert 'x' to number",
        ),
        (
            &["--agent_reregister_timeout=5mins"],
            "Invalid value '5mins' for --agent_reregister_timeout: Must be at least 10mins",
        ),
        (
            &[r#"--rate_limits={"limits": [{"principal": "a"}, {"principal": "a"}]}"#],
            "Duplicate principal a found in RateLimits configuration",
        ),
        (&[r#"--rate_limits={"limits": [{"principal": "a", "qps": 0}]}"#], "Invalid qps: 0. It must be a positive number"),
        (
            &[r#"--rate_limits={"aggregate_default_qps": -1.5}"#],
            "Invalid aggregate_default_qps: -1.5. It must be a positive number",
        ),
        (&["--offer_timeout=0secs"], "Invalid value '0ns' for --offer_timeout: Must be greater than zero"),
    ];
    for (arguments, text) in expected {
        assert_eq!(check_error(arguments), text);
    }
}

#[test]
fn the_registry_is_kept_in_a_log_of_which_a_quorum_is_known_or_in_memory() {
    let error = |arguments: &[&str]| load(arguments).check().unwrap_err().to_string();
    assert_eq!(error(&[]), "--work_dir needed for replicated log based registry");
    let log = |quorum| Ok(Registry::ReplicatedLog { work_dir: "/var/lib/mesos".to_owned(), quorum });
    let storage = |arguments: &[&str], zk| load(&[&["--work_dir=/var/lib/mesos"], arguments].concat()).registry.storage(zk);
    assert_eq!(storage(&[], false), log(1));
    assert_eq!(storage(&["--quorum=3"], false), log(1));
    assert_eq!(storage(&["--quorum=2", "--registry=log_storage"], true), log(2));
    assert!(storage(&["--quorum=0"], true).is_err() && storage(&[], true).is_err());
    assert_eq!(error(&["--registry=disk"]), "'disk' is not a supported option for registry persistence");
    assert_eq!(load(&["--registry=in_memory"]).check(), Ok(()));
}

#[test]
fn a_removal_limit_is_a_percentage() {
    let share = |text: &str| {
        let flags = AgentFlags { recovery_agent_removal_limit: text.to_owned(), ..AgentFlags::defaults() };
        flags.recovery_removal_share().map_err(|error| error.to_string())
    };
    assert_eq!(share("25%"), Ok(0.25));
    let prefix = |text: &str| format!("Invalid value '{text}' for --recovery_agent_removal_percent_limit: ");
    assert_eq!(share("25"), Err(prefix("25") + "missing '%'"));
    assert_eq!(share("x%"), Err(prefix("x%") + "Failed to convert 'x' to number"));
    assert_eq!(share("101%"), Err(prefix("101%") + "Must be within [0%-100%]"));
}

#[test]
fn old_names_work_warn_and_are_shown() {
    let (flags, result) = load_from(&["--slave_ping_timeout=20secs"], &[("MESOS_USER_SORTER", "drf")]);
    let warnings: Vec<String> = result.unwrap().iter().map(Warning::to_string).collect();
    assert_eq!(warnings, ["Loaded deprecated flag 'slave_ping_timeout'", "Loaded deprecated flag 'user_sorter'"]);
    let shown = flags.effective();
    assert_eq!(shown.get("slave_ping_timeout").map(String::as_str), Some("20secs"));
    assert!(!shown.contains_key("agent_ping_timeout"));
    assert!(shown.contains_key("user_sorter"));
}

#[test]
fn what_is_not_built_yet_is_refused_by_name() {
    assert_eq!(
        load_error(&["--master_contender=org_contender"]),
        "Flag 'master_contender' is not supported by this build: only its default can be used"
    );
}

#[test]
fn the_log_format_is_ours_and_shown_only_when_given() {
    assert!(!load(&[]).effective().contains_key("log_format"));
    assert_eq!(load(&["--log_format=json"]).effective().get("log_format").map(String::as_str), Some("json"));
    assert_eq!(
        load_error(&["--log_format=xml"]),
        "Failed to load flag 'log_format': Failed to load value 'xml': Expecting 'glog' or 'json'"
    );
}

#[test]
fn help_marks_what_is_not_built_yet() {
    let usage = MasterFlags::unset().usage(None);
    assert!(usage.starts_with("Usage: mesos-master [options]\n\n  --acls=VALUE "), "{usage}");
    let not_yet = MasterFlags::flags().iter().filter(|flag| flag.spec.support == Support::DefaultOnly).count();
    assert_eq!(usage.matches("Not supported by this build").count(), not_yet);
}

/// What DC/OS sets, and what is shown of it.
#[test]
fn flags_of_living_clusters_are_taken() {
    let variables = [
        ("MESOS_FAIR_SHARING_EXCLUDED_RESOURCE_NAMES", "gpus"), ("MESOS_FRAMEWORK_SORTER", "random"), ("MESOS_HOSTNAME_LOOKUP", "false"),
        ("MESOS_MAX_SLAVE_PING_TIMEOUTS", "20"), ("MESOS_MIN_ALLOCATABLE_RESOURCES", "cpus:0.01;mem:32;ports:1"),
        ("MESOS_MEMORY_PROFILING", "true"), ("MESOS_MODULES_DIR", "/opt/mesosphere/etc/mesos-master-modules"), ("MESOS_OFFER_TIMEOUT", "2mins"),
        ("MESOS_QUORUM", "2"), ("MESOS_REGISTRY_STORE_TIMEOUT", "60secs"), ("MESOS_REGISTRY_STRICT", "false"), ("MESOS_ROLE_SORTER", "random"),
        ("MESOS_SLAVE_REMOVAL_RATE_LIMIT", "100/1mins"), ("MESOS_WEIGHTS", ""), ("MESOS_WORK_DIR", "/var/lib/dcos/mesos/master"),
        ("MESOS_ZK", "zk://zk-1.zk:2181,zk-2.zk:2181/mesos"), ("MESOS_NATIVE_JAVA_LIBRARY", "/opt/libmesos.so"),
    ];
    let (flags, result) = load_from(&[], &variables);
    assert!(result.is_ok() && flags.check().is_ok(), "{result:?}");
    let effective = flags.effective();
    for (name, value) in [
        ("fair_sharing_excluded_resource_names", "{ gpus }"), ("max_slave_ping_timeouts", "20"), ("memory_profiling", "true"),
        ("registry_store_timeout", "1mins"), ("slave_removal_rate_limit", "100/1mins"), ("weights", ""),
    ] {
        assert_eq!(effective.get(name).map(String::as_str), Some(value), "{name}");
    }
}
