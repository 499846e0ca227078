"""An agent is replaced by one of the other build, on its work directory, while its tasks run: the upgrade of a live node, and the way back.

The genuine agent is that of 1.11.0 from PyPI with our executors and helpers, or the one of COMPAT_UPSTREAM_PREFIX with its own.
COMPAT_RELEASED names the directory of the programs of an earlier release of ours, if its agents are to be replaced by today's, too."""
import os
import shutil
import signal

import pytest

from harness import cluster as clusters
from harness import http, messages
from harness.attach import TERMINAL, talk
from harness.cgroups import matching
from harness.long import long
from harness.resource_provider import ResourceProvider
from harness.takeover import ORDERS, POSIX, ROOT, Node, node  # noqa: F401
from harness.tasks import command_task, custom_task
from harness.waiting import eventually

pytestmark = [pytest.mark.ours_only("both builds take part"), pytest.mark.needs("mesos-agent", "mesos-master", "mesos-preflight", *clusters.Cluster.HELPERS)]

#: The default of root, with what is usually asked for.
LINUX = dict(launcher="linux", cgroups_root=ROOT, cgroups_enable_cfs="true",
             isolation="filesystem/linux,namespaces/pid,cgroups/cpu,cgroups/mem,cgroups/pids,disk/du,volume/sandbox_path")
LAUNCHERS = {"linux": LINUX, "posix": POSIX}
#: Starts nothing, so that the processes of containers stay the same ones.
WAITS = "mkfifo end; echo said; read line < end"


def disk(**more):
    return dict(name="disk", type="SCALAR", scalar={"value": 64}, allocation_info={"role": "dev"},
                reservations=[{"type": "DYNAMIC", "role": "dev", "principal": "p"}], **more)


def volume(name):
    return disk(disk={"persistence": {"id": name, "principal": "p"}, "volume": {"container_path": "data", "mode": "RW"}})


class Tasks:
    """One of each kind, started by one agent. Their names begin with `name`, and each ends in its own way."""

    def __init__(self, node, name):
        self.node, self.name, scheduler, offer = node, name, node.scheduler, node.offer()
        command = lambda kind, text=WAITS, **more: command_task(f"{name}-{kind}", offer, text, **more)  # noqa: E731
        group = dict(type="DEFAULT", executor_id={"value": f"{name}-group"}, framework_id={"value": scheduler.framework_id},
                     resources=messages.resources(0.1, 32, 32, role="dev"))
        tasks = [command("finishes"), command("killed"), command("unacknowledged"),
                 command("killing", "trap '' TERM; " + WAITS, kill_policy={"grace_period": {"nanoseconds": 600 * 10 ** 9}}),
                 custom_task(f"{name}-custom", offer, scheduler.framework_id, "v0_executor.py", executor_id=f"{name}-custom")]
        tasks[0]["resources"].append(volume(name))
        grouped = [command("one"), command("two")]
        scheduler.accept([offer], [{"type": "RESERVE", "reserve": {"resources": [disk()]}},
                                   {"type": "CREATE", "create": {"volumes": [volume(name)]}},
                                   {"type": "LAUNCH", "launch": {"task_infos": tasks}},
                                   {"type": "LAUNCH_GROUP", "launch_group": {"executor": group, "task_group": {"tasks": grouped}}}],
                         filters={"refuse_seconds": 0.0})
        self.names = [task["name"] for task in tasks + grouped]
        running = {task: scheduler.update_to(task, "TASK_RUNNING") for task in self.names if not task.endswith("unacknowledged")}
        scheduler.update(f"{name}-unacknowledged", "TASK_STARTING")
        container = {kind: running[f"{name}-{kind}"]["container_status"]["container_id"] for kind in ("finishes", "one", "two")}
        self.nested = {"value": f"{name}-nested", "parent": container["finishes"]}
        node.call("LAUNCH_NESTED_CONTAINER", container_id=self.nested, command={"value": WAITS + "; exit 3"})
        #: Where those run that wait.
        self.sandboxes = {kind: f"{name}-{kind}/runs/latest" for kind in ("finishes", "unacknowledged", "killing")} | {
            kind: f"{name}-group/runs/latest/containers/{container[kind]['value']}" for kind in ("one", "two")}
        self.sandboxes["nested"] = f"{self.sandboxes['finishes']}/containers/{self.nested['value']}"
        eventually(lambda: all(self.read(kind) == "said\n" for kind in self.sandboxes), 20, "all run")
        scheduler.kill(f"{name}-killing", node.id)
        for status in (*running.values(), scheduler.update_to(f"{name}-killing", "TASK_KILLING")):
            node.wait_acknowledged(status)

    def read(self, kind, file="stdout"):
        """A file of a sandbox, through the agent."""
        path = f"/frameworks/{self.node.scheduler.framework_id}/executors/{self.sandboxes[kind]}/{file}"
        return http.get(self.node.agent_address, f"/files/download?path={path}").text

    def end(self):
        """Ends them, each as it should."""
        node, name, since = self.node, self.name, self.node.scheduler.mark()
        executors = node.agent.work_dir / f"slaves/{node.id}/frameworks/{node.scheduler.framework_id}/executors"
        (executors / self.sandboxes.pop("nested") / "end").write_text("\n")
        assert node.call("WAIT_NESTED_CONTAINER", container_id=self.nested) == {"exit_status": 3 << 8}
        for sandbox in self.sandboxes.values():
            (executors / sandbox / "end").write_text("\n")
        for kind in ("killed", "custom"):
            node.scheduler.kill(f"{name}-{kind}", node.id)
        ends = dict(finishes="TASK_FINISHED", unacknowledged="TASK_FINISHED", one="TASK_FINISHED", two="TASK_FINISHED",
                    killed="TASK_KILLED", killing="TASK_KILLED", custom="TASK_KILLED")
        for kind, state in ends.items():
            node.scheduler.update_to(f"{name}-{kind}", state, 0 if kind == "unacknowledged" else since)


@pytest.mark.parametrize("launcher", ["linux", pytest.param("posix", marks=long)])
@pytest.mark.parametrize("first, second", ORDERS)
def test_tasks_go_on_under_an_agent_of_the_other_build_and_back(node, launcher, first, second):
    # upstream: SlaveRecoveryTest.RecoverSlaveState, SlaveRecoveryTest.RecoverTaskStatusUpdateManager
    # Executors take their retry interval from the first timeout, and then have the second to reconnect.
    node = node(first, executor_reregistration_timeout="200ms", **LAUNCHERS[launcher])
    del node.flags["executor_reregistration_timeout"]
    sets = [Tasks(node, "first")]
    for kind in (second, first):
        containers, processes, since = node.containers(), node.processes(), node.scheduler.mark()
        expected = f"{len(containers)} running executors with {sum(len(tasks.names) for tasks in sets)} tasks"
        assert [text for text in node.foreseen()["ok"] if text.endswith(expected)]
        node.replace(kind)
        assert node.registered() == node.id
        assert (node.containers(), node.processes()) == (containers, processes)
        framework = next(f for f in node.agent.state()["frameworks"] if f["id"] == node.scheduler.framework_id)
        assert sorted(t["id"] for e in framework["executors"] for t in e["tasks"]) == sorted(n for tasks in sets for n in tasks.names)
        for tasks in sets:
            node.scheduler.update(f"{tasks.name}-unacknowledged", "TASK_STARTING", since)
            assert all(tasks.read(kind) == "said\n" for kind in tasks.sandboxes)
        told = {e["update"]["status"]["task_id"]["value"] for e in node.scheduler.of_type("UPDATE", since)}
        assert told == {f"{tasks.name}-unacknowledged" for tasks in sets}, "what was acknowledged is not told again"
        if kind == second:
            sets.append(Tasks(node, "second"))
    for tasks in sets:
        tasks.end()
    node.tear_down()


@pytest.mark.parametrize("first, second", ORDERS)
def test_a_terminal_and_the_unacknowledged_status_of_an_operation_go_over_too(node, first, second):
    # upstream: IOSwitchboardTest.ContainerAttachAfterSlaveRestart
    node = node(first, **POSIX)
    offer = node.offer()
    node.scheduler.accept([offer], [{"type": "RESERVE", "reserve": {"resources": [disk()]}},
                                    {"type": "CREATE", "id": {"value": "c"}, "create": {"volumes": [volume("v")]}}], filters={"refuse_seconds": 0.0})

    def status(since=0):
        return node.scheduler.wait("UPDATE_OPERATION_STATUS", since=since)["update_operation_status"]["status"]
    finished = status()
    assert finished["state"] == "OPERATION_FINISHED"
    kept = node.agent.work_dir / "volumes/roles/dev/v/kept"
    kept.write_text("kept")
    terminal = {"value": "terminal", "parent": node.run("sleep 1000")["container_status"]["container_id"]}
    node.call("LAUNCH_CONTAINER", container_id=terminal, command={"value": "while read line; do echo got $line; done"}, container=TERMINAL)
    for kind in (second, first):
        since = node.scheduler.mark()
        # As an init system ends it.
        node.replace(kind, lambda agent: agent.stop())
        assert status(since) == finished
        assert node.agent.state()["reserved_resources"]["dev"]["disk"] == 64.0 and kept.read_text() == "kept"
        talk(node, terminal, kind.encode())
    node.scheduler.call("ACKNOWLEDGE_OPERATION_STATUS", acknowledge_operation_status=dict(
        agent_id=finished["agent_id"], operation_id={"value": "c"}, uuid=finished["uuid"]["value"]))
    eventually(lambda: not node.call("GET_OPERATIONS").get("operations"), 10, "the agent forgot the operation")
    node.tear_down()


def kill(process):
    try:
        os.kill(process, signal.SIGKILL)
    except ProcessLookupError:
        pass


def reboot(node, kind):
    """The machine is started anew: no process, no control group and nothing in the runtime directory is left."""
    node.agent.kill()
    eventually(lambda: not [kill(process) for process in node.processes()], 10, "they end")
    for group in matching(f"{ROOT}/*/"):
        eventually(lambda: group.rmdir() or True, 10, f"{group} can be removed")
    shutil.rmtree(node.agent.directory / "work/agents/0/run")
    (node.agent.work_dir / "meta/boot_id").write_text("of another life")


def clean_up(node, kind):
    """--recover=cleanup: an agent that ends its predecessor's tasks, and does nothing else."""
    node.replace(kind, wait=False, recover="cleanup")
    node.wait_noted()
    node.flags["recover"] = "reconnect"


def leave(node, kind):
    """SIGUSR1: the agent ends its tasks and leaves the cluster."""
    node.agent.signal(signal.SIGUSR1)
    node.wait_noted()


ENDS = {
    reboot: ("TASK_FAILED", "REASON_EXECUTOR_TERMINATED", "SOURCE_AGENT", "Abnormal executor termination: unknown container"),
    clean_up: ("TASK_DROPPED", "REASON_RECONCILIATION", "SOURCE_AGENT", "Reconciliation: task unknown to the agent"),
    leave: ("TASK_LOST", "REASON_AGENT_REMOVED", "SOURCE_MASTER", "Agent localhost removed: the agent unregistered"),
}


@pytest.mark.parametrize("end", ENDS)
@pytest.mark.parametrize("first, second", ORDERS)
def test_an_agent_knows_what_ended_under_the_other_build(node, end, first, second):
    # upstream: SlaveRecoveryTest.Reboot, SlaveRecoveryTest.CleanupExecutor, SlaveRecoveryTest.ShutdownSlaveSIGUSR1
    node = node(first, executor_reregistration_timeout="2secs", **LINUX)
    node.run("sleep 1000")
    since = node.scheduler.mark()
    end(node, second)
    node.wait_nothing_left()
    node.replace(second if end != clean_up else first)
    # An agent that was killed may not have noted that TASK_RUNNING was acknowledged: then it says that once more, first.
    status = next(s for s in node.scheduler.acknowledged("t", since) if s["state"] != "TASK_RUNNING")
    status["message"], _, cause = status["message"].partition("; ")
    assert cause == ("the agent's machine has rebooted" if (end, second) == (reboot, "ours") else "")
    assert tuple(status[k] for k in ("state", "reason", "source", "message")) == ENDS[end]
    assert node.registered() == node.id


@pytest.mark.parametrize("first, second", ORDERS)
def test_an_agent_of_the_other_build_may_have_more_than_it_had(node, first, second):
    # upstream: SlaveRecoveryTest.AgentReconfigurationWithRunningTask
    node = node(first, **POSIX)
    node.run("sleep 1000")
    more = dict(resources="cpus:5;mem:5000;disk:10000;ports:[31000-32000]", attributes="rack:r2")
    [refused] = node.foreseen(status=1, **more)["PROBLEM"]
    node.replace("ours", wait=False, **more)
    assert node.agent.process.wait(20) == 1 and refused in node.agent.log()
    assert not node.foreseen(reconfiguration_policy="additive")["PROBLEM"]
    node.replace(second, reconfiguration_policy="additive")
    node.replace(first)
    slave = clusters.agent_active(node.master.address)
    assert (slave["id"], slave["resources"]["cpus"], slave["attributes"]) == (node.id, 5.0, {"rack": "r2"})
    node.tear_down()


def test_a_resource_provider_keeps_its_id(daemons):
    node = Node(daemons, "upstream", **POSIX)
    provider = ResourceProvider(node.agent_address).subscribe()
    for kind in ("ours", "ours", "upstream"):
        provider.close()
        node.replace(kind)
        provider = ResourceProvider(node.agent_address, id=provider.id).subscribe()
    impostor = ResourceProvider(node.agent_address, "others", id=provider.id).subscribe(wait=False)
    ResourceProvider(node.agent_address, "last").subscribe()
    assert not impostor.events
