"""Every endpoint and operator call of both daemons, with the lists of `--acls` that it needs. They are asked in this order.

Words with `$` stand for ids of the cluster; what is named `the-...` exists there. The ACLs in docs/reference are generated from this table."""

import dataclasses
from typing import Any

from .messages import scalar

Json = dict[str, Any]


@dataclasses.dataclass
class Route:
    """`name` is a call, or a method and a path. Who lacks one of `needs` gets 403, or with `shows` a response without that text.

    `when` tells readers of the reference which requests need these lists, if others of that name need different ones."""

    name: str
    needs: str = ""
    body: Any = None
    shows: str = ""
    form: bool = False
    when: str = ""

    @property
    def bare_name(self) -> str:
        return self.name.partition("?")[0]


def required(routes: list[Route], bare_name: str) -> set[str]:
    """The lists that refuse a request. The others filter its response."""
    return {need for route in routes if route.bare_name == bare_name and not route.shows for need in route.needs.split()}


def reserved(name: str = "disk", **more: Any) -> Json:
    """More than the agent has."""
    return scalar(name, 1e6, reservations=[{"type": "DYNAMIC", "role": "the-role", "principal": "$PRINCIPAL"}], **more)


def views(names: str, needs: str, shows: str) -> list[Route]:
    return [Route(f"GET {name}" if name.startswith("/") else name, needs, shows=shows) for name in names.split()]


def files(path: str, needs: str, when: str = "") -> list[Route]:
    calls = [Route("LIST_FILES", needs, {"path": path}, when=when), Route("READ_FILE", needs, {"path": path, "offset": 0, "length": 1}, when=when)]
    return calls + [Route(f"GET /files/{how}?path={path}", needs, when=when) for how in ("browse", "read", "download")]


def proxied(endpoint: str, needs: str, query: str = "", when: str = "") -> Route:
    return Route(f"GET /agent-proxy?agent_id=$AGENT&endpoint={endpoint}{query}", needs, when=when or f"for `{endpoint}`")


def volume(name: str, size: float) -> Json:
    disk = {"persistence": {"id": name, "principal": "$PRINCIPAL"}, "volume": {"mode": "RW", "container_path": "v"}}
    return scalar("disk", size, reservations=[{"type": "STATIC", "role": "the-role"}], disk=disk)


AGENT, NO_AGENT, MACHINE = {"agent_id": {"value": "$AGENT"}}, {"agent_id": {"value": "none"}}, [{"hostname": "the-machine"}]
SCHEDULE = {"windows": [{"machine_ids": MACHINE, "unavailability": {"start": {"nanoseconds": 1}}}]}
WEIGHTS, QUOTA = [{"role": "the-role", "weight": 2.0}], {"force": True, "quota_configs": [{"role": "the-role", "limits": {"cpus": {"value": 99}}}]}
GUARANTEE = {"role": "other", "force": True, "guarantee": [scalar("cpus", 0.1)]}
VOLUME, ROOM = volume("v", 1.0), scalar("disk", 1.0, reservations=[{"type": "STATIC", "role": "the-role"}])
OWN, ALONE = {"container_id": {"value": "$CONTAINER"}}, {"container_id": {"value": "none"}}
NESTED = {"container_id": {"value": "none", "parent": {"value": "$CONTAINER"}}}
# Of a kind that no call starts.
UNSUPPORTED = {"command": {"value": "true"}, "container": {"type": "DOCKER", "docker": {"image": "none"}}}
LATEST_RUN = "/frameworks/$FRAMEWORK/executors/exec/runs/latest"
PROVIDER = {"type": "org.apache.mesos.rp.local.storage", "name": "none"}

#: Without credentials. Frameworks and executors have realms of their own.
PUBLIC = "/health /redirect /version /system/stats.json /help /__processes__ /api/v1/scheduler /api/v1/executor /replica/identity".split()

BOTH = [
    *views("GET_HEALTH GET_VERSION GET_LOGGING_LEVEL /profiler/start /profiler/stop", "", ""),
    *views("GET_OPERATIONS", "view_roles", "the-operation"),
    *views("GET_FLAGS /flags", "view_flags", ""),
    *views("/state", "view_flags", "authenticate_http_readonly"),
    *views("/metrics/snapshot /metrics/prometheus /files/debug /logging/toggle", "get_endpoints", ""),
    Route("GET_METRICS", "get_endpoints", {}),
    Route("SET_LOGGING_LEVEL", "set_log_level", {"level": 0, "duration": {"nanoseconds": 1}}),
    *views("GET_STATE GET_FRAMEWORKS /state", "view_frameworks", "the-framework"),
    *views("GET_STATE GET_EXECUTORS /state", "view_frameworks view_executors", "the-executor"),
]

MASTER = [
    *BOTH,
    *files("/master/log", "access_mesos_logs"),
    proxied("/files/read", "access_mesos_logs", "&path=/slave/log", "for the agent's log"),
    proxied("/files/read", "access_sandboxes view_frameworks view_tasks view_executors", f"&path={LATEST_RUN}/stdout", "for a sandbox"),
    proxied("/state", "view_frameworks view_tasks view_executors view_roles view_flags"),
    *(
        proxied(endpoint, "view_frameworks view_tasks view_executors view_containers get_endpoints", when="for container statistics")
        for endpoint in ("/containers", "/monitor/statistics")
    ),
    proxied("/task-launch", "view_frameworks view_tasks view_executors", "&framework_id=$FRAMEWORK&task_id=t"),
    proxied("/metrics/snapshot", "get_endpoints"),
    Route("GET_MASTER"),
    *views("SUBSCRIBE /frameworks /state-summary", "view_frameworks", "the-framework"),
    *views("SUBSCRIBE GET_STATE GET_TASKS /state /frameworks /tasks", "view_frameworks view_tasks", "the-task"),
    *views("SUBSCRIBE /frameworks", "view_frameworks view_executors", "the-executor"),
    *views("GET_AGENTS GET_ROLES GET_WEIGHTS /slaves /roles /weights", "view_roles", "the-role"),
    *views("SUBSCRIBE GET_STATE /state /state-summary /doctor", "view_roles", "the-role"),
    *views("/registrar(1)/registry", "view_roles get_quotas get_maintenance_schedules", ""),
    *views("/registrar(1)/registry", "view_roles get_quotas get_maintenance_schedules", "the-role"),
    *views("/removed-agents /agent-events /silent-agents", "", ""),
    *views("/allocator/offer_constraints_debug", "view_frameworks", "suppressed_roles"),
    *views("/launching-tasks", "view_frameworks view_tasks", '"task_id":"t"'),
    *views("/prometheus-targets", "view_frameworks view_tasks", "the-target"),
    *views("/task-command?framework_id=$FRAMEWORK&task_id=the-failure.0", "view_frameworks view_tasks access_sandboxes", "the-command"),
    *views("/doctor", "view_frameworks view_tasks", "the-failure"),
    *views("/explain-offers?framework=the-framework", "view_frameworks", '"framework_name"'),
    *views("GET_QUOTA /quota", "get_quotas", "the-role"),
    *views("GET_MAINTENANCE_SCHEDULE /maintenance/schedule", "get_maintenance_schedules", "the-machine"),
    *views("GET_MAINTENANCE_STATUS /maintenance/status", "get_maintenance_statuses", "the-machine"),
    Route("UPDATE_MAINTENANCE_SCHEDULE", "update_maintenance_schedules", {"schedule": SCHEDULE}),
    Route("POST /maintenance/schedule", "update_maintenance_schedules", SCHEDULE),
    Route("START_MAINTENANCE", "start_maintenances", {"machines": MACHINE}),
    Route("STOP_MAINTENANCE", "stop_maintenances", {"machines": MACHINE}),
    Route("UPDATE_MAINTENANCE_SCHEDULE", "update_maintenance_schedules", {"schedule": SCHEDULE}),
    Route("POST /machine/down", "start_maintenances", MACHINE),
    Route("POST /machine/up", "stop_maintenances", MACHINE),
    Route("UPDATE_WEIGHTS", "update_weights", {"weight_infos": WEIGHTS}),
    Route("PUT /weights", "update_weights", WEIGHTS),
    Route("UPDATE_QUOTA", "update_quotas", QUOTA),
    Route("SET_QUOTA", "update_quotas", {"quota_request": GUARANTEE}),
    Route("REMOVE_QUOTA", "update_quotas", {"role": "other"}),
    Route("POST /quota", "update_quotas", GUARANTEE),
    Route("DELETE /quota/other", "update_quotas"),
    Route("RESERVE_RESOURCES", "reserve_resources", AGENT | {"resources": [reserved()]}),
    Route("POST /reserve", "reserve_resources", {"slaveId": "$AGENT", "resources": [reserved()]}, form=True),
    Route("UNRESERVE_RESOURCES", "unreserve_resources", AGENT | {"resources": [reserved()]}),
    Route("POST /unreserve", "unreserve_resources", {"slaveId": "$AGENT", "resources": [reserved()]}, form=True),
    Route("CREATE_VOLUMES", "create_volumes", AGENT | {"volumes": [volume("new", 1e6)]}),
    Route("POST /create-volumes", "create_volumes", {"slaveId": "$AGENT", "volumes": [volume("new", 1e6)]}, form=True),
    Route("GROW_VOLUME", "resize_volumes", AGENT | {"volume": volume("new", 2.0), "addition": ROOM}),
    Route("SHRINK_VOLUME", "resize_volumes", AGENT | {"volume": volume("new", 2.0), "subtract": {"value": 1.0}}),
    Route("DESTROY_VOLUMES", "destroy_volumes", AGENT | {"volumes": [VOLUME]}),
    Route("POST /destroy-volumes", "destroy_volumes", {"slaveId": "$AGENT", "volumes": [volume("w", 1.0)]}, form=True),
    Route("DRAIN_AGENT", "drain_agents", NO_AGENT, when="without `mark_gone`"),
    Route("DRAIN_AGENT", "drain_agents mark_agents_gone", NO_AGENT | {"mark_gone": True}, when="with `mark_gone`"),
    Route("DEACTIVATE_AGENT", "deactivate_agents", NO_AGENT),
    Route("REACTIVATE_AGENT", "reactivate_agents", NO_AGENT),
    Route("MARK_AGENT_GONE", "mark_agents_gone", NO_AGENT),
    Route("POST /kill-task", "teardown_frameworks", {"framework_id": "$FIRST", "task_id": "none"}, form=True),
    Route("TEARDOWN", "teardown_frameworks", {"framework_id": {"value": "$FIRST"}}),
    Route("POST /teardown", "teardown_frameworks", {"frameworkId": "$SECOND"}, form=True),
]

LAUNCHES = "launch_nested_containers_as_user launch_nested_containers_under_parent_with_user"
SESSIONS = "launch_nested_container_sessions_as_user launch_nested_container_sessions_under_parent_with_user"
STANDALONE, INSIDE = "for a standalone container", "for a nested container"
OF_AGENT = [
    *BOTH,
    *files("/slave/log", "access_mesos_logs", "for `/slave/log`"),
    *files("$SANDBOX/stdout", "access_sandboxes", "for a sandbox"),
    Route("GET_AGENT"),
    *views("/task-launch?framework_id=$FRAMEWORK&task_id=t", "view_frameworks view_executors view_tasks", "began"),
    *views("/task-launch", "view_frameworks view_executors view_tasks", '"task_id":"t"'),
    *views("GET_STATE GET_TASKS /state", "view_frameworks view_executors view_tasks", "the-task"),
    *views("/state", "view_roles", '"the-role"'),
    *views("/containerizer/debug /monitor/statistics /containers", "get_endpoints", ""),
    *views("/containers", "get_endpoints view_containers", "the-executor"),
    *views("GET_CONTAINERS", "view_containers", "the-executor"),
    Route("GET_CONTAINERS", "view_standalone_containers", {"show_standalone": True}, "the-container"),
    *views("GET_RESOURCE_PROVIDERS /state", "view_resource_providers", "the_provider"),
    Route("LAUNCH_CONTAINER", "launch_standalone_containers", ALONE | UNSUPPORTED | {"resources": [scalar("cpus", 0.1)]}, when=STANDALONE),
    Route("LAUNCH_CONTAINER", LAUNCHES, NESTED | UNSUPPORTED, when=INSIDE),
    Route("LAUNCH_NESTED_CONTAINER", LAUNCHES, NESTED | UNSUPPORTED),
    Route("LAUNCH_NESTED_CONTAINER_SESSION", SESSIONS, NESTED | UNSUPPORTED),
    *(Route(f"{verb}_CONTAINER", f"{verb.lower()}_standalone_containers", ALONE, when=STANDALONE) for verb in ("WAIT", "KILL", "REMOVE")),
    *(Route(f"{verb}_CONTAINER", f"{verb.lower()}_nested_containers", NESTED, when=INSIDE) for verb in ("WAIT", "KILL", "REMOVE")),
    *(Route(f"{verb}_NESTED_CONTAINER", f"{verb.lower()}_nested_containers", NESTED) for verb in ("WAIT", "KILL", "REMOVE")),
    Route("ATTACH_CONTAINER_INPUT", "attach_containers_input", OWN | {"type": "CONTAINER_ID"}),
    Route("ATTACH_CONTAINER_OUTPUT", "attach_containers_output", OWN),
    *(Route(f"{verb}_RESOURCE_PROVIDER_CONFIG", "modify_resource_provider_configs", {"info": PROVIDER}) for verb in ("ADD", "UPDATE")),
    Route("REMOVE_RESOURCE_PROVIDER_CONFIG", "modify_resource_provider_configs", PROVIDER),
    Route("POST /api/v1/resource_provider", "modify_resource_provider_configs", {}),
    Route("MARK_RESOURCE_PROVIDER_GONE", "mark_resource_providers_gone", {"resource_provider_id": {"value": "none"}}),
    Route("PRUNE_IMAGES", "prune_images", {}),
]


def disk(kind: str) -> Json:
    return scalar("disk", 1.0, provider_id={"value": "none"}, disk={"source": {"type": kind, "id": "none"}})


#: What frameworks do with offers.
OPERATIONS = [
    Route("LAUNCH", "run_tasks"),
    Route("LAUNCH_GROUP", "run_tasks"),
    Route("RESERVE", "reserve_resources", {"resources": [reserved()]}),
    Route("UNRESERVE", "unreserve_resources", {"resources": [reserved()]}),
    Route("CREATE", "create_volumes", {"volumes": [volume("new", 1e6)]}),
    Route("DESTROY", "destroy_volumes", {"volumes": [volume("x", 1.0)]}),
    Route("GROW_VOLUME", "resize_volumes", {"volume": volume("new", 2.0), "addition": ROOM}),
    Route("SHRINK_VOLUME", "resize_volumes", {"volume": volume("new", 2.0), "subtract": {"value": 1.0}}),
    *(
        Route("CREATE_DISK", f"create_{kind.lower()}_disks", {"source": disk("RAW"), "target_type": kind, "target_profile": "p"}, when=f"to {kind}")
        for kind in ("BLOCK", "MOUNT")
    ),
    *(Route("DESTROY_DISK", f"destroy_{kind.lower()}_disks", {"source": disk(kind)}, when=f"of a {kind} disk") for kind in ("BLOCK", "MOUNT", "RAW")),
]
