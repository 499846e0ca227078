"""The sample `cluster`: all that a registry can hold, an agent with tasks of each kind, and one that drains. It needs no isolation."""
import pathlib
from typing import Any

from harness import dockerd, http, messages
from harness.messages import decode
from harness.pid_scheduler import PidScheduler
from harness.sim_agent import SimAgent
from harness.tasks import command_task
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import MULTI, NO_FILTER
from harness.waiting import eventually

from .machine import HOME, PYTHON, RECORDED_PIDS, TESTS, TOOLS, Machine

AGENT = dict(ip="127.0.0.1", launcher="posix", isolation="posix/cpu,posix/mem,disk/du,volume/sandbox_path", gc_delay="1000weeks",
             resources="cpus:16;mem:16384;disk:10000;ports:[31000-32000]")
FLAGS = {"master": dict(ip="127.0.0.1", port=5050, registry="replicated_log", quorum=1, allocation_interval="100ms"),
         "agent": dict(AGENT, port=5051, attributes="rack:r1;zone:2"), "draining": dict(AGENT, port=5052)}
WAITS = "echo said; exec sleep 1000"
WINDOW = {"start": {"nanoseconds": 1900000000000000000}, "duration": {"nanoseconds": 3600000000000}}
#: What a master answers of its registry.
REGISTRY = ["/registrar(1)/registry", "/quota", "/weights", "/maintenance/schedule", "/maintenance/status"]


def call(address: str, kind: str, **fields: Any) -> dict[str, Any]:
    """A call of the API for operators; what it answers."""
    answer = http.post_json(address, "/api/v1", dict({"type": kind}, **({kind.lower(): fields} if fields else {})))
    assert answer.status in (200, 202), f"{kind}: {answer}"
    return answer.json()[kind.lower()] if answer.body else {}


def fill_registry(master: str) -> dict[str, str]:
    """Quotas, weights, maintenance, and simulated agents in each state; their ids."""
    machines = {state: {"hostname": f"host-{state}", "ip": f"10.1.1.{n}"} for n, state in enumerate(("draining", "down"), 1)}
    agents = {}
    for state in ("unreachable", "gone", "drained", "deactivated", "away"):
        attribute = {"name": "state", "type": "TEXT", "text": {"value": state}}
        agents[state] = SimAgent(master, hostname=f"host-{state}", pings=state != "unreachable", attributes=[attribute]).register()
    ids = {state: {"value": agent.slave_id} for state, agent in agents.items()}
    limits = {"cpus": {"value": 99}, "mem": {"value": 1e5}}
    call(master, "UPDATE_QUOTA", quota_configs=[{"role": "dev", "guarantees": {"cpus": {"value": 1}}, "limits": limits},
                                                {"role": "other", "limits": {"cpus": {"value": 0.5}}}])
    call(master, "UPDATE_WEIGHTS", weight_infos=[{"role": "dev", "weight": 2.5}, {"role": "dev/inner", "weight": 0.25}])
    windows = [{"machine_ids": [machine], "unavailability": WINDOW} for machine in machines.values()]
    call(master, "UPDATE_MAINTENANCE_SCHEDULE", schedule={"windows": windows})
    call(master, "START_MAINTENANCE", machines=[machines["down"]])
    call(master, "MARK_AGENT_GONE", agent_id=ids["gone"])
    call(master, "DRAIN_AGENT", agent_id=ids["drained"], max_grace_period={"seconds": 5}, mark_gone=False)
    call(master, "DEACTIVATE_AGENT", agent_id=ids["deactivated"])

    def settled() -> bool:
        registry = http.get_json(master, REGISTRY[0])
        states = [s.get("drain_info", {}).get("state") for s in registry["slaves"]["slaves"]]
        return "DRAINED" in states and len(registry.get("unreachable", {}).get("slaves", [])) == 1
    eventually(settled, 30, "one is drained and one is unreachable")
    agents["away"].disconnect()
    return {state: agent.slave_id for state, agent in agents.items()}


def scheduler(master: str, name: str, agent: str, **more: Any) -> V1Scheduler:
    info = dict(dict(name=name, roles=["dev"], principal="p", capabilities=MULTI, checkpoint=True, failover_timeout=1e8), **more)
    return V1Scheduler(master, agent_id=agent, **info)


def disk(size: int, **more: Any) -> dict[str, Any]:
    labels = {"labels": [{"key": "reserved", "value": "by hand"}]}
    return messages.scalar("disk", size, allocation_info={"role": "dev"},
                           reservations=[{"type": "DYNAMIC", "role": "dev", "principal": "p", "labels": labels}], **more)


def volume(name: str) -> dict[str, Any]:
    return disk(64, disk={"persistence": {"id": name, "principal": "p"}, "volume": {"container_path": "data", "mode": "RW"}})


def launch_all(tasks: V1Scheduler, agent: str) -> dict[str, Any]:
    """One task of each kind. Statuses of those named so stay without acknowledgement."""
    [offer] = tasks.offers()
    info = dict(framework_id={"value": tasks.framework_id}, resources=messages.resources(0.1, 32, 32, role="dev"))
    command = lambda name, text=WAITS, **more: command_task(name, offer, text, **more)  # noqa: E731

    def custom(name: str) -> dict[str, Any]:
        program = {"value": f"exec {PYTHON} {TESTS}/programs/{name}_executor.py"}
        task = command(name, executor=dict(info, executor_id={"value": f"{name}-executor"}, name="custom", source="compat", command=program))
        del task["command"]
        return task
    check = {"type": "COMMAND", "command": {"value": "true"}, "delay_seconds": 0.0, "interval_seconds": 1000.0}
    described = dict(labels={"labels": [{"key": "k", "value": "v"}]},
                     discovery={"visibility": "CLUSTER", "name": "found", "ports": {"ports": [{"number": 80}]}},
                     health_check=check, kill_policy={"grace_period": {"nanoseconds": 5 * 10 ** 9}}, container={"type": "MESOS"})
    alone = [command("command", {"value": WAITS, "environment": {"variables": [{"name": "OWN", "value": "1"}]}}, **described),
             command("with-volume", "echo kept > data/file; " + WAITS), command("ended", "echo said"), custom("v0"), custom("v1"),
             command("docker", container={"type": "DOCKER", "docker": {"image": dockerd.IMAGE, "network": "HOST"}}),
             command("running-unacknowledged"), command("ended-unacknowledged", "echo said")]
    alone[1]["resources"].append(volume("used"))
    group = {"executor": dict(info, type="DEFAULT", executor_id={"value": "group"}), "task_group": {"tasks": [command("one"), command("two")]}}
    tasks.accept([offer], [{"type": "RESERVE", "reserve": {"resources": [disk(200)]}}, {"type": "CREATE", "create": {"volumes": [volume("used")]}},
                           {"type": "CREATE", "id": {"value": "operation"}, "create": {"volumes": [volume("unused")]}},
                           {"type": "LAUNCH", "launch": {"task_infos": alone}}, {"type": "LAUNCH_GROUP", "launch_group": group}], filters=NO_FILTER)
    running = ["command", "with-volume", "v0", "v1", "docker", "one", "two"]
    for name in running[1:]:
        tasks.update_to(name, "TASK_RUNNING")
    tasks.update_to("ended", "TASK_FINISHED")
    parent = next(s for s in tasks.acknowledged("command") if s.get("healthy"))["container_status"]["container_id"]
    for name, text in (("inner", WAITS), ("inner-ended", "exit 3")):
        call(agent, "LAUNCH_NESTED_CONTAINER", container_id={"value": name, "parent": parent}, command={"value": text})
    assert call(agent, "WAIT_NESTED_CONTAINER", container_id={"value": "inner-ended", "parent": parent}) == {"exit_status": 3 << 8}
    call(agent, "LAUNCH_CONTAINER", container_id={"value": "alone"}, command={"value": WAITS}, resources=messages.resources(0.1, 32))
    status = tasks.wait("UPDATE_OPERATION_STATUS")["update_operation_status"]["status"]
    assert status["state"] == "OPERATION_FINISHED", status
    return {"operation": status, "running": [*running, "running-unacknowledged"]}


def launch_by_driver(driver: PidScheduler, agent: str) -> None:
    """A task of a framework that speaks libprocess, of which the agent writes down an address."""
    offer = next(o for o in driver.offers() if o.slave_id.value == agent)
    task = command_task("of-a-driver", {"slave_id": {"value": agent}}, WAITS, role="other")
    driver.call("ACCEPT", accept={"offer_ids": [offer.id], "operations": [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]})
    since = 0
    for _ in ("TASK_STARTING", "TASK_RUNNING"):
        status = driver.wait("StatusUpdateMessage", since=since).update
        since = driver.peer.mark()
        driver.call("ACKNOWLEDGE", acknowledge={"slave_id": status.slave_id, "task_id": status.status.task_id, "uuid": status.uuid})


def pending(work_dir: pathlib.Path) -> dict[str, int]:
    """How many statuses of each task wait for an acknowledgement, as the agent has written it down."""
    found = {}
    for file in work_dir.glob("meta/slaves/*/frameworks/*/executors/*/runs/*/tasks/*/task.updates"):
        if not file.parents[2].is_symlink():
            data, counts = file.read_bytes(), [0, 0]
            while data:
                end = 4 + int.from_bytes(data[:4], "little")
                counts[decode("mesos.internal.StatusUpdateRecord", data[4:end]).type] += 1
                data = data[end:]
            found[file.parent.name] = counts[0] - counts[1]
    return found


def known(agent: str) -> dict[str, Any]:
    """What an agent knows of its frameworks, executors and tasks, but for how these are."""
    def by_id(listed: Any, *path: str) -> dict[str, Any]:
        return {one[path[0]]["value"]: one for one in listed}
    frameworks, executors, tasks = (call(agent, f"GET_{kind}") for kind in ("FRAMEWORKS", "EXECUTORS", "TASKS"))
    changing = ("state", "status_update_state", "status_update_uuid", "statuses", "health_check")
    return {"frameworks": by_id([f["framework_info"] for f in frameworks.get("frameworks", [])], "id"),
            "executors": by_id([e["executor_info"] for kind in ("executors", "completed_executors") for e in executors.get(kind, [])], "executor_id"),
            "tasks": by_id([{k: v for k, v in t.items() if k not in changing} for kind in tasks.values() for t in kind], "task_id")}


def make(machine: Machine) -> dict[str, Any]:
    master = machine.master(RECORDED_PIDS, agent_ping_timeout="1secs", max_agent_ping_timeouts=3).address
    ids = fill_registry(master)
    draining, lasting = machine.agent("draining", RECORDED_PIDS), {"grace_period": {"nanoseconds": 3600 * 10 ** 9}}
    ids["draining"] = draining.registered_with_master()
    lingers = scheduler(master, "lingers", ids["draining"]).subscribe()
    [offer] = lingers.offers()
    lingers.launch([offer], [command_task("lingers", offer, "trap '' TERM; echo said; while true; do sleep 1; done", kill_policy=lasting)])
    lingers.update_to("lingers", "TASK_RUNNING")
    eventually(lambda: any(f.read_text() == "said\n" for f in machine.directory.glob("draining/work/slaves/**/stdout")), 20, "the task has begun")
    call(master, "DRAIN_AGENT", agent_id={"value": ids["draining"]}, mark_gone=False)
    lingers.update_to("lingers", "TASK_KILLING")
    lingers.call("SUPPRESS")

    machine.docker()
    docker: dict[str, Any] = dict(containerizers="mesos,docker", docker=TOOLS / "docker", docker_socket=HOME / "docker/docker.sock")
    agent = machine.agent("agent", RECORDED_PIDS, **docker)
    ids["agent"] = agent.registered_with_master()
    driver = PidScheduler(master, name="driver", roles=["other"], capabilities=MULTI, checkpoint=True, failover_timeout=1e8).subscribe()
    launch_by_driver(driver, ids["agent"])
    tasks = scheduler(master, "tasks", ids["agent"]).subscribe()
    facts = launch_all(tasks, agent.address)
    eventually(lambda: {t: n for t, n in pending(agent.work_dir).items() if n} == {"running-unacknowledged": 2, "ended-unacknowledged": 3}, 20,
               "all other statuses are acknowledged")
    eventually(lambda: not any(pending(draining.work_dir).values()), 20, "those of the agent that drains, too")
    facts.update(agents=ids, frameworks={"tasks": tasks.framework, "driver": driver.framework, "lingers": lingers.framework},
                 registry={path: http.get_json(master, path) for path in REGISTRY}, known=known(agent.address),
                 registry_id=eventually(lambda: http.get_json(master, "/replica/identity")["id"], 20, "the registry has an ID"),
                 reserved=next(s for s in http.get_json(master, "/slaves")["slaves"] if s["id"] == ids["agent"])["reserved_resources_full"])
    return facts
