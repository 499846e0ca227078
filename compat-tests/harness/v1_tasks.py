"""Tasks, executors and statuses as the suites of the v1 scheduler API write and read them (simulated agents)."""
import re

from . import http, identity, messages
from .v1_scheduler import capabilities

MULTI = capabilities("MULTI_ROLE", "PARTITION_AWARE", "RESERVATION_REFINEMENT", "TASK_KILLING_STATE")
NO_FILTER = {"refuse_seconds": 0.0}


def task(name, offer, cpus=0.5, mem=64, **more):
    role = (offer.get("allocation_info") or {}).get("role")
    return dict(dict(name=name, task_id={"value": name}, agent_id=offer["agent_id"],
                     resources=messages.resources(cpus, mem, role=role), command={"value": "sleep 1000"}), **more)


def executor(scheduler, name="exec", **more):
    return dict(dict(executor_id={"value": name}, framework_id={"value": scheduler.framework_id},
                     command={"value": "true"}), **more)


def essence(status):
    """What of a TaskStatus a client decides by."""
    return {k: status.get(k) for k in ("state", "source", "reason", "message")} | {"uuid": "uuid" in status}


def sorted_resources(text):
    """Upstream lists the resources of a sum in no set order."""
    return re.sub(r"[^\s;']+(?:\([^)]*\))?:(?:\[[^\]]*\]|[^\s;]+)(?:; \S+?\([^)]*\):(?:\[[^\]]*\]|[^\s;]+))+",
                  lambda m: "; ".join(sorted(m.group().split("; "))), text)


def dev(schedulers, **more):
    return schedulers(**dict(dict(name="dev", roles=[identity.role("dev")], capabilities=MULTI), **more))


def with_executor(scheduler, offer, **executor_fields):
    fields = {k: v for k, v in executor(scheduler, **executor_fields).items() if v is not None}
    result = task("t", offer, executor=fields)
    del result["command"]
    return result


def group(scheduler, offer, **more):
    inner = executor(scheduler, "group-executor", type="DEFAULT", resources=messages.resources(0.1, 32, 32, role=identity.role("dev")))
    del inner["command"]
    return dict(dict(executor=inner, task_group={"tasks": [task("g1", offer), task("g2", offer)]}), **more)


def shown(master, scheduler):
    frameworks = http.get_json(master.address, "/frameworks")
    return next((f for f in frameworks["frameworks"] + frameworks["completed_frameworks"] if f["id"] == scheduler.framework_id), None)
