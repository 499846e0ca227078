"""Values for every flag of both daemons, grouped by the flags that can conflict.

`<case>` is the case's own directory, which has `FILES`; `<port>` is its port, `<closed>` a port of the test that refuses connections,
`<bin>` the directory of the programs, and `<flag>` the flag's name.
No value makes a daemon change or contact anything else, so none selects the Linux launcher or cgroups.
"""

import json
from typing import NamedTuple


class Values(NamedTuple):
    """`usual` values are valid, unless another flag conflicts. `odd` ones are mostly invalid."""

    usual: tuple[str, ...]
    odd: tuple[str, ...] = ()


Group = dict[str, Values]


def values(usual: str, odd: str = "") -> Values:
    """Values that spaces separate. `''` is the empty one."""
    return Values(*(tuple(value.replace("''", "") for value in text.split()) for text in (usual, odd)))


def each(names: str, given: Values) -> Group:
    return dict.fromkeys(names.split(), given)


def compact(value: object) -> str:
    return json.dumps(value, separators=(",", ":"))


def message(*usual: object, odd: tuple[object, ...] = ()) -> Values:
    return Values(tuple(map(compact, usual)), (*map(compact, odd), "{", "[]", "file://<case>/missing", "file://<case>/text"))


def modules(*names: str, file: str = "library.so", **parameters: str) -> object:
    listed = [{"key": key, "value": value} for key, value in parameters.items()]
    return {"libraries": [{"file": file, "modules": [{"name": name, "parameters": listed} for name in names]}]}


CREDENTIAL = {"principal": "operator", "secret": "a-password"}
FIXED, LOAD, LOGROTATE = (f"org_apache_mesos_{name}" for name in ("FixedResourceEstimator", "LoadQoSController", "LogrotateContainerLogger"))
REMOVER, SECRETS = "com_mesosphere_dcos_RemoverHook", "mesos_FileSecretResolver"
FILES = {
    "text": "neither JSON nor a directory\n",
    "credential": compact(CREDENTIAL),
    "credentials": compact({"credentials": [CREDENTIAL]}),
    "manifests/remover.json": compact(modules(REMOVER)),
    "broken/a.json": "{",
    "seccomp/profile": compact({"defaultAction": "SCMP_ACT_ALLOW", "archMap": [], "syscalls": []}),
    "bin/docker": "#!/bin/sh\n[ \"$3\" = ps ] || echo 'Docker version 20.10.0, build 0'\n",
    "bin/failing": "#!/bin/sh\nexit 1\n",
}

SWITCH = values("true false", "perhaps")
TIME = values("30secs 2mins", "soon 10 '' -1secs 0secs")
COUNT = values("1 100", "many '' 0 -1 1.5")
SIZE = values("64MB 1GB", "large 10 '' 0B")
TEXT = values("name", "'' file://<case>/missing")
EXISTING = values("<case>/empty", "<case>/missing <case>/text <case>/broken")
# No two flags share one: an agent deletes its fetcher cache when it starts.
CREATED = values("<case>/<flag> <case>/new/<flag>", "<case>/text <case>/text/below")
CREDENTIALS = values("<case>/credentials file://<case>/credentials", "<case>/missing <case>/text <case>/empty <case>/credential")
ANY = {"type": "ANY"}
DOMAIN = message({"fault_domain": {"region": {"name": "r"}, "zone": {"name": "z"}}}, odd=({}, {"fault_domain": {}}))
ACLS = message({"permissive": False}, {"run_tasks": [{"principals": ANY, "users": ANY}]},
               odd=({"run_task": []}, {"get_endpoints": [{"principals": ANY, "paths": {"values": ["/nothing"]}}]}))

BOTH: dict[str, Group] = {
    "address": {
        "ip": values("127.0.0.1", "1.2.3 ::1 ''"),
        "ip_discovery_command": Values(("echo 127.0.0.1",), ("exit 1", "echo nonsense")),
        # No invalid one: preflight would then look for a daemon at the default port.
        "port": values("<port>"),
        "advertise_ip": values("127.0.0.1", "1.2.3 ''"),
        "advertise_port": values("<port>", "70000 http"),
        "hostname": values("localhost", "''"),
        "hostname_lookup": SWITCH,
        "domain": DOMAIN,
    },
    "logs": {
        **each("help version", values("false", "perhaps")),
        **each("quiet initialize_driver_logging audit_reads memory_profiling", SWITCH),
        **each("logbufsecs cleanup_log_files", COUNT),
        "logging_level": values("INFO WARNING ERROR", "DEBUG info"),
        "log_format": values("glog json", "xml"),
        "log_dir": values("<case>/empty <case>/log", "<case>/text <case>/text/below"),
        "external_log_file": values("<case>/text", "<case>/missing"),
        "audit_log": values("<case>/audit <case>/log/audit", "<case>/empty <case>/missing/audit <case>/text/audit"),
    },
    "security": {
        **each("authenticate_http_readonly authenticate_http_readwrite legacy_json_endpoints", SWITCH),
        "http_authenticators": values("basic basic,jwt", "org_unknown basic,basic ''"),
        "acls": ACLS,
        "firewall_rules": message({"disabled_endpoints": {"paths": ["/files/browse"]}}),
        "disabled_guards": values("hidden_secrets ''", "nonsense"),
    },
    "modules": {
        "modules_dir": values("<case>/manifests <case>/empty", "<case>/missing <case>/text <case>/broken"),
        "hooks": values(f"{REMOVER} ''", f"org_unknown {REMOVER},{REMOVER}"),
        "master_detector": values("", "org_unknown"),
    },
}

MASTER: dict[str, Group] = {
    "registry": {
        "registry": values("in_memory replicated_log log_storage", "disk"),
        "work_dir": CREATED,
        "quorum": COUNT,
        "zk": values("", "zk://127.0.0.1:<closed>/ 127.0.0.1:<closed> zk:// file://<case>/missing file://<case>/text ''"),
        "offer_policy": values("standard adaptive", "fair"),
        "on_lost_leadership": values("exit recontend", "stay"),
        "registry_strict": values("false", "true"),
        "log_auto_initialize": SWITCH,
        "registry_max_agent_count": COUNT,
        # With a shorter time, the master starts and then exits.
        **each("registry_fetch_timeout registry_store_timeout", values("2mins", "soon")),
        **each("zk_session_timeout max_stall_time registry_gc_interval registry_max_agent_age", TIME),
    },
    "agents": {
        "agent_ping_timeout": values("1secs 15mins", "999ms 16mins"),
        "agent_reregister_timeout": values("10mins 1days", "9mins"),
        "recovery_agent_removal_limit": values("0% 50%", "101% 50 half%"),
        "agent_removal_rate_limit": values("1/10mins", "1 1/soon x/1mins 0/1mins"),
        "require_agent_domain": SWITCH,
        **each("max_agent_ping_timeouts max_executors_per_agent", COUNT),
    },
    "allocation": {
        **each("allocation_interval offer_timeout allocator_recovery_timeout", TIME),
        **each("role_sorter framework_sorter", values("drf drf random", "fifo")),
        "min_allocatable_resources": values("cpus:1;mem:32|disk:1 ''", "cpus cpus:-1 cpus:many"),
        "fair_sharing_excluded_resource_names": values("gpus gpus,disk", "''"),
        "filter_gpu_resources": SWITCH,
        "roles": values("a a,b/c", "-a a/ ''"),
        "weights": values("a=2 a=1,b=0.5", "a a=0 a=heavy"),
        "whitelist": values("<case>/text *", "<case>/missing"),
        "allocator_agent_recovery_factor": values("0.5", "half -1 2"),
        "offer_constraints_re2_max_mem": SIZE,
        "offer_constraints_re2_max_program_size": COUNT,
    },
    "security": {
        **each("root_submissions authenticate_frameworks authenticate_agents authenticate_http_frameworks", SWITCH),
        "credentials": CREDENTIALS,
        "framework_principals": values("id=a id=a,id=a", "id id=a,id=b file://<case>/text file://<case>/missing"),
        "authentication_v0_timeout": TIME,
        "authenticators": values("crammd5", "kerberos"),
        "http_framework_authenticators": values("basic", "org_unknown jwt"),
        "agent_proxy": SWITCH,
        "agent_proxy_credentials": values("none all authenticated", "some"),
        "rate_limits": message({"limits": [{"principal": "a", "qps": 5}]},
                               odd=({"aggregate_default_qps": 0}, {"limits": [{"principal": "a"}] * 2})),
    },
    "modules": {
        "modules": message(modules(REMOVER), modules("org_plugin", file="<case>/bin/failing"),
                           odd=(modules("org_unknown"), modules("org_plugin", file="<case>/text"))),
        "allocator": values("hierarchical HierarchicalDRF org_plugin", "org_unknown"),
        "authorizers": values("local org_plugin", "org_unknown local,local"),
        "master_contender": values("", "org_unknown"),
    },
    "operation": {
        "cluster": TEXT,
        "webui_dir": EXISTING,
        "publish_per_framework_metrics": SWITCH,
        **each("max_completed_frameworks max_completed_tasks_per_framework max_unreachable_tasks_per_framework "
               "max_operator_event_stream_subscribers", COUNT),
    },
}

CAPABILITIES = message({"capabilities": ["NET_RAW"]}, {"capabilities": ["CHOWN", "NET_RAW"]}, odd=({"capabilities": ["FLY"]},))
AGENT: dict[str, Group] = {
    "address": {
        "ip6": values("::1", "1.2.3 ''"),
        "ip6_discovery_command": Values(("echo ::1",), ("exit 1", "echo nonsense")),
    },
    "registration": {
        "master": values("127.0.0.1:<closed> master@127.0.0.1:<closed>",
                         "zk://127.0.0.1:<closed>/ zk:// 127.0.0.1:70000 127.0.0.1 file://<case>/missing ''"),
        "credential": values("<case>/credential", "<case>/missing <case>/text <case>/credentials"),
        "authenticatee": values("crammd5", "kerberos"),
        "require_verified_master": SWITCH,
        **each("zk_session_timeout registration_backoff_factor authentication_backoff_factor authentication_timeout_min "
               "authentication_timeout_max", TIME),
    },
    "security": {
        "authenticate_http_executors": SWITCH,
        "jwt_secret_key": values("<case>/text", "<case>/missing <case>/empty"),
        "http_credentials": CREDENTIALS,
        "authorizer": values("local", "org_unknown"),
    },
    "directories": {
        **each("work_dir runtime_dir fetcher_cache_dir docker_store_dir appc_store_dir docker_volume_checkpoint_dir", CREATED),
        **each("frameworks_home hadoop_home resource_provider_config_dir csi_plugin_config_dir", EXISTING),
        "launcher_dir": values("<bin>", "<case>/missing <case>/empty"),
        "sandbox_directory": values("<case>/sandbox", "relative"),
        "host_path_volume_force_creation": values("<case>/empty", "relative"),
        "fetcher_cache_size": SIZE,
        "fetcher_stall_timeout": TIME,
    },
    "resources": {
        "resources": values("cpus:2;mem:64 cpus(a):1;ports:[1-9]", "cpus cpus:-1 cpus:[1-2] gpus:0.5 gpus:1 cpus(-a):1 [{}] ''"),
        "default_role": values("* a", "-a ''"),
        "attributes": values("rack:1;zone:a", "rack a:{b} ''"),
        "agent_features": message({"capabilities": [{"type": name} for name in (
            "MULTI_ROLE", "HIERARCHICAL_ROLE", "RESERVATION_REFINEMENT", "AGENT_OPERATION_FEEDBACK", "RESOURCE_PROVIDER",
            "AGENT_DRAINING", "TASK_RESOURCE_LIMITS")]}, odd=({"capabilities": []},)),
        "nvidia_gpu_devices": values("", "0 first"),
        **each("oversubscribed_resources_interval qos_correction_interval_min", TIME),
    },
    "modules": {
        "modules": message(modules(REMOVER), modules(FIXED, LOAD, resources="cpus:1", load_threshold_5min="9"),
                           modules(LOGROTATE, launcher_dir="<bin>", logrotate_path="<case>/bin/docker"),
                           odd=(modules("org_unknown"), modules(FIXED), modules(LOAD, load_threshold_5min="high"), modules(SECRETS))),
        "resource_estimator": values(FIXED, "org_unknown"),
        "qos_controller": values(LOAD, "org_unknown"),
        "container_logger": values(LOGROTATE, "org_unknown"),
        "secret_resolver": values("", f"{SECRETS} org_unknown"),
        "disk_profile_adaptor": values("", "org_unknown"),
    },
    "executors": {
        **each("http_command_executor http_executor_domain_sockets switch_user strict", SWITCH),
        **each("executor_registration_timeout executor_reregistration_retry_interval executor_shutdown_grace_period "
               "http_heartbeat_interval recovery_timeout", TIME),
        **each("max_concurrent_launches max_concurrent_fetches max_concurrent_pulls max_concurrent_layer_downloads "
               "max_concurrent_unpacks max_completed_executors_per_framework", COUNT),
        "executor_reregistration_timeout": values("5secs", "1hrs soon"),
        "executor_environment_variables": message({"A": "b"}, odd=({"A": 1},)),
        # No `systemd:NAME`: preflight cannot know which sockets the agent will be passed.
        "domain_socket_location": values("<case>/socket", f"<case>/missing/socket <case>/text/socket <case>/text <case>/{'x' * 108}"),
        "recover": values("reconnect", "sometimes cleanup"),
        "reconfiguration_policy": values("equal additive safe", "any"),
    },
    "garbage": {
        **each("gc_delay disk_watch_interval container_disk_watch_interval", TIME),
        **each("gc_untracked_sandboxes", SWITCH),
        **each("gc_non_executor_container_sandboxes enforce_container_disk_quota fast_disk_quota_enforcement xfs_kill_containers", SWITCH),
        "gc_disk_headroom": values("0 0.5", "2 -1 half"),
        "xfs_project_range": values("[5-10]", "5 [0-10]"),
    },
    "isolation": {
        "launcher": values("posix", "windows ''"),
        "isolation": values("posix/cpu posix/mem,disk/du posix/rlimits,linux/nnp linux/capabilities linux/seccomp volume/sandbox_path",
                            "org_unknown posix/cpu,posix/cpu filesystem/linux namespaces/ipc network/ports network/port_mapping disk/xfs "
                            "volume/image volume/csi docker/runtime ''"),
        **each("effective_capabilities bounding_capabilities", CAPABILITIES),
        "seccomp_config_dir": values("<case>/seccomp", "<case>/missing"),
        "seccomp_profile_name": values("profile", "missing"),
        "default_container_info": message({"type": "MESOS"}, odd=({}, {"type": "DOCKER"})),
        "default_container_shm_size": SIZE,
        "volume_gid_range": values("[10000-10010]", "5 [10-5]"),
        **each("disallow_sharing_agent_ipc_namespace disallow_sharing_agent_pid_namespace", SWITCH),
    },
    "cgroups": {
        "cgroups_hierarchy": values("<case>/text/cgroup"),
        "systemd_runtime_directory": values("<case>/missing"),
        "agent_subsystems": values("''"),
        **each("cgroups_root perf_events", TEXT),
        **each("cgroups_destroy_timeout perf_interval perf_duration", TIME),
        **each("cgroups_enable_cfs cgroups_limit_swap cgroups_cpu_enable_pids_and_tids_count revocable_cpu_low_priority "
               "systemd_enable_support", SWITCH),
        "cgroups_pids_limit": values("", "0 100 many"),
        "cgroups_net_cls_primary_handle": values("0x0012", "handle"),
        "cgroups_net_cls_secondary_handles": values("0x0001,0x0010", "handles"),
        "allowed_devices": message({"allowed_devices": []}),
    },
    "images": {
        "containerizers": values("mesos docker,mesos docker", "rocket mesos,mesos ''"),
        "docker": values("<case>/bin/docker", "<case>/missing <case>/bin/failing"),
        "docker_socket": values("<case>/docker.sock", "relative"),
        "docker_mesos_image": TEXT,
        "docker_registry_mirror": values("http://127.0.0.1:<closed>/hub", "'' <case>/empty"),
        "docker_registry": values("http://127.0.0.1:<closed> <case>/empty", "'' <case>/missing"),
        "docker_config": message({"auths": {}}, odd=({"auths": 1},)),
        "image_providers": values("docker", "appc rocket docker,docker"),
        "image_provisioner_backend": values("copy", "tape"),
        "image_gc_config": message({"image_disk_headroom": 0.1, "image_disk_watch_interval": {"nanoseconds": 10**12}}, odd=({},)),
        "appc_simple_discovery_uri_prefix": values("<case>/empty"),
        **each("docker_remove_delay docker_stop_timeout", TIME),
        **each("docker_kill_orphans docker_unprivileged docker_volume_chown docker_ignore_runtime", SWITCH),
    },
    "networks": {
        # With both directories, the agent would mount a directory in /var/run.
        "network_cni_plugins_dir": values("", "<case>/missing"),
        "network_cni_config_dir": EXISTING,
        **each("docker_cni network_cni_root_dir_persist network_cni_metrics check_agent_port_range_only enforce_container_ports "
               "egress_unique_flow_per_container network_enable_socket_statistics_summary network_enable_socket_statistics_details "
               "network_enable_snmp_statistics", SWITCH),
        **each("eth0_name lo_name egress_flow_classifier_parent", TEXT),
        "default_container_dns": message({"mesos": []}, odd=({"mesos": [{"network_mode": "HOST", "dns": {}}]},)),
        "container_ports_watch_interval": TIME,
        "container_ports_isolated_range": values("[1000-2000]", "1000"),
        "ephemeral_ports_per_container": COUNT,
        "egress_rate_limit_per_container": SIZE,
    },
}

# What a case has unless it draws another value. The agent's replace every default that is outside the case's directory.
BASE = {"ip": "127.0.0.1", "port": "<port>", "work_dir": "<case>/work"}
AGENT_BASE = BASE | {
    "master": "127.0.0.1:<closed>", "launcher": "posix", "launcher_dir": "<bin>", "runtime_dir": "<case>/run",
    "docker_volume_checkpoint_dir": "<case>/volumes", "docker": "<case>/bin/docker", "docker_socket": "<case>/docker.sock",
    "docker_registry": "<case>/empty", "image_provisioner_backend": "copy", "cgroups_hierarchy": "<case>/text/cgroup",
    "systemd_runtime_directory": "<case>/missing",
}


def groups(daemon: str) -> dict[str, Group]:
    """The groups of "master" or "agent"."""
    own = MASTER if daemon == "master" else AGENT
    return {name: BOTH.get(name, {}) | own.get(name, {}) for name in BOTH | own}
