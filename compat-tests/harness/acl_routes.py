"""Every endpoint and operator call of both daemons, with the lists of `--acls` that it needs. They are asked in this order.

Words with `$` stand for ids of the cluster; what is named `the-...` exists there."""

import dataclasses
from typing import Any

from .messages import scalar

Json = dict[str, Any]


@dataclasses.dataclass
class Route:
    """`name` is a call, or a method and a path. Who lacks one of `needs` gets 403, or with `shows` a response without that text."""

    name: str
    needs: str = ""
    body: Any = None
    shows: str = ""
    form: bool = False


def reserved(name: str = "disk", **more: Any) -> Json:
    """More than the agent has."""
    return scalar(name, 1e6, reservations=[{"type": "DYNAMIC", "role": "the-role", "principal": "$PRINCIPAL"}], **more)


def views(names: str, needs: str, shows: str) -> list[Route]:
    return [Route(f"GET {name}" if name.startswith("/") else name, needs, shows=shows) for name in names.split()]


def files(path: str, needs: str) -> list[Route]:
    calls = [Route("LIST_FILES", needs, {"path": path}), Route("READ_FILE", needs, {"path": path, "offset": 0, "length": 1})]
    return calls + [Route(f"GET /files/{how}?path={path}", needs) for how in ("browse", "read", "download")]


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
PROVIDER = {"type": "org.apache.mesos.rp.local.storage", "name": "none"}

#: Without credentials. Frameworks and executors have realms of their own.
PUBLIC = "/health /redirect /version /system/stats.json /help /__processes__ /api/v1/scheduler /api/v1/executor /replica/identity".split()

BOTH = [
    *views("GET_HEALTH GET_VERSION GET_LOGGING_LEVEL GET_OPERATIONS /profiler/start /profiler/stop", "", ""),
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
    Route("GET /agent-proxy?agent_id=$AGENT&endpoint=/files/read&path=/slave/log", "access_mesos_logs"),
    Route("GET /agent-proxy?agent_id=$AGENT&endpoint=/state", "view_frameworks view_tasks view_executors view_roles view_flags"),
    Route("GET /agent-proxy?agent_id=$AGENT&endpoint=/containers", "view_frameworks view_tasks view_executors view_containers get_endpoints"),
    Route("GET /agent-proxy?agent_id=$AGENT&endpoint=/task-launch&framework_id=$FRAMEWORK&task_id=t", "view_frameworks view_tasks view_executors"),
    Route("GET_MASTER"),
    *views("SUBSCRIBE /frameworks /state-summary", "view_frameworks", "the-framework"),
    *views("SUBSCRIBE GET_STATE GET_TASKS /state /frameworks /tasks", "view_frameworks view_tasks", "the-task"),
    *views("GET_AGENTS GET_ROLES GET_WEIGHTS /slaves /roles /weights", "view_roles", "the-role"),
    *views("/registrar(1)/registry", "view_roles get_quotas get_maintenance_schedules", "the-role"),
    *views("/allocator/offer_constraints_debug /doctor /removed-agents /agent-events /launching-tasks /task-command", "", ""),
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
    Route("DRAIN_AGENT", "drain_agents", NO_AGENT),
    Route("DRAIN_AGENT", "drain_agents mark_agents_gone", NO_AGENT | {"mark_gone": True}),
    Route("DEACTIVATE_AGENT", "deactivate_agents", NO_AGENT),
    Route("REACTIVATE_AGENT", "reactivate_agents", NO_AGENT),
    Route("MARK_AGENT_GONE", "mark_agents_gone", NO_AGENT),
    Route("POST /kill-task", "teardown_frameworks", {"framework_id": "$FIRST", "task_id": "none"}, form=True),
    Route("TEARDOWN", "teardown_frameworks", {"framework_id": {"value": "$FIRST"}}),
    Route("POST /teardown", "teardown_frameworks", {"frameworkId": "$SECOND"}, form=True),
]

LAUNCHES = "launch_nested_containers_as_user launch_nested_containers_under_parent_with_user"
SESSIONS = "launch_nested_container_sessions_as_user launch_nested_container_sessions_under_parent_with_user"
OF_AGENT = [
    *BOTH,
    *files("/slave/log", "access_mesos_logs"),
    *files("$SANDBOX/stdout", "access_sandboxes"),
    Route("GET_AGENT"),
    *views("/task-launch?framework_id=$FRAMEWORK&task_id=t", "view_frameworks view_executors view_tasks", "began"),
    *views("/task-launch", "view_frameworks view_executors view_tasks", '"task_id":"t"'),
    *views("GET_STATE GET_TASKS /state", "view_frameworks view_executors view_tasks", "the-task"),
    *views("/state", "view_roles", '"the-role"'),
    *views("/containerizer/debug /monitor/statistics", "get_endpoints", ""),
    *views("/containers", "get_endpoints view_containers", "the-executor"),
    *views("GET_CONTAINERS", "view_containers", "the-executor"),
    Route("GET_CONTAINERS", "view_standalone_containers", {"show_standalone": True}, "the-container"),
    *views("GET_RESOURCE_PROVIDERS /state", "view_resource_providers", "the_provider"),
    Route("LAUNCH_CONTAINER", "launch_standalone_containers", ALONE | UNSUPPORTED | {"resources": [scalar("cpus", 0.1)]}),
    *(Route(name, LAUNCHES, NESTED | UNSUPPORTED) for name in ("LAUNCH_CONTAINER", "LAUNCH_NESTED_CONTAINER")),
    Route("LAUNCH_NESTED_CONTAINER_SESSION", SESSIONS, NESTED | UNSUPPORTED),
    *(Route(f"{verb}_CONTAINER", f"{verb.lower()}_standalone_containers", ALONE) for verb in ("WAIT", "KILL", "REMOVE")),
    *(Route(f"{verb}{old}_CONTAINER", f"{verb.lower()}_nested_containers", NESTED) for verb in ("WAIT", "KILL", "REMOVE") for old in ("", "_NESTED")),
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
        Route("CREATE_DISK", f"create_{kind.lower()}_disks", {"source": disk("RAW"), "target_type": kind, "target_profile": "p"})
        for kind in ("BLOCK", "MOUNT")
    ),
    *(Route("DESTROY_DISK", f"destroy_{kind.lower()}_disks", {"source": disk(kind)}) for kind in ("BLOCK", "MOUNT", "RAW")),
]
