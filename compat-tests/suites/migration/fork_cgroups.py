"""Taking over from an agent of clusterd or Mesos 1.12 on cgroups v2. Their layout is made from this build's containers."""

import contextlib
import os
import shutil
import struct
import subprocess

import pytest

from harness import cgroups, http
from harness.gpu_machine import gpu_machine
from harness.gpu_tasks import RESOURCES, gpu_agent
from harness.limited_tasks import FLAGS, USE_UP_MEMORY, add_to_pod
from harness.linux_agent import linux_agent
from harness.preflight import preflight
from harness.waiting import eventually

pytestmark = [cgroups.v2_only, pytest.mark.ours_only("Apache Mesos 1.11.0 does not support cgroups v2")]


def move_to_leaf(cgroup):
    (cgroup / "leaf").mkdir(exist_ok=True)

    def is_empty():
        pids = (cgroup / "cgroup.procs").read_text().split()
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                (cgroup / "leaf/cgroup.procs").write_text(pid)
        return not pids

    eventually(is_empty, 60, f"{cgroup} has no processes")


def rearrange(root):
    """Every container has its processes in a leaf without limits. Top-level containers enable their controllers for it."""
    for top in root.glob("*/"):
        for cgroup in (top, *top.glob("mesos/*/")):
            move_to_leaf(cgroup)
        (top / "cgroup.subtree_control").write_text(" ".join(f"+{name}" for name in (top / "cgroup.controllers").read_text().split()))
        for file in ("memory.max", "cpu.max"):
            if (top / "leaf" / file).exists():
                (top / "leaf" / file).write_text("max")
        if (top / "mesos").exists():
            (top / "mesos/cgroup.subtree_control").write_text("-cpu -memory")


def field(number, content):
    assert len(content) < 128
    return bytes([number << 3 | 2, len(content)]) + content


def write_device_state(agent, allowed):
    """`allowed` has the device rules of each cgroup."""
    lists = {cgroup: b"".join(field(1, rule.encode()) for rule in rules) for cgroup, rules in allowed.items()}
    state = b"".join(field(1, field(1, cgroup.encode()) + field(2, rules)) for cgroup, rules in lists.items())
    file = agent.work_dir / "meta/device_manager/device.state"
    file.parent.mkdir()
    file.write_bytes(struct.pack("=I", len(state)) + state)


def test_containers_in_leaves_are_taken_over_and_the_agents_cgroup_is_no_orphan():
    with linux_agent(**FLAGS) as node, subprocess.Popen(["cat"], stdin=subprocess.PIPE) as logger:
        root = cgroups.HIERARCHIES / node.agent.flags["cgroups_root"]
        greedy = node.launch(f"until test -e {node.agent.directory}/go; do sleep 0.2; done; {USE_UP_MEMORY}; sleep 1000")
        container = root / node.reaches(greedy, "TASK_RUNNING")["container_status"]["container_id"]["value"]
        pod = add_to_pod(node, "old", "sleep 1000", {"type": "MESOS"})
        node.agent.kill()
        rearrange(root)
        write_device_state(node.agent, {f"{root.name}/{pod.name}": ["c 1:3 rwm"]})
        for cgroup in ("agent/leaf", "orphan/leaf"):
            (root / cgroup).mkdir(parents=True)
        (root / "agent/leaf/cgroup.procs").write_text(str(logger.pid))

        node.restart(agent_subsystems="memory,cpu")
        eventually(lambda: not (root / "orphan").exists(), 60, "the orphan is destroyed")
        assert {logger.pid, node.agent.process.pid} <= {int(pid) for pid in (root / "agent/leaf/cgroup.procs").read_text().split()}
        assert not (root / "slave").exists()
        assert "rollback to clusterd" not in str(preflight(node.agent.process.pid, status=0))
        usage = [executor["statistics"] for executor in http.get_json(node.agent.address, "/monitor/statistics")]
        assert len(usage) == 2 and all(one["mem_total_bytes"] > 0 and one["processes"] > 1 for one in usage), usage

        add_to_pod(node, "new", "sleep 1000", {"type": "MESOS"})
        assert cgroups.read(pod, "memory.limit_in_bytes") == str(160 << 20)
        assert node.batch.states("old")[-1] == "TASK_RUNNING"
        (node.agent.directory / "go").touch()
        assert node.reaches(greedy, "TASK_FAILED")["reason"] == "REASON_CONTAINER_LIMITATION_MEMORY"
        node.kill("old")
        node.kill("new")
        node.until_idle()
        eventually(lambda: not pod.exists() and not container.exists(), 60, "the cgroups are removed")
        assert logger.poll() is None


@pytest.mark.skipif(not shutil.which("gcc"), reason="needs gcc")
def test_a_task_keeps_the_gpu_that_the_device_manager_recorded():
    with gpu_machine() as programs, gpu_agent("ours", programs, resources=f"{RESOURCES};gpus:2", nvidia_gpu_devices="0,2") as node:
        root = cgroups.HIERARCHIES / node.agent.flags["cgroups_root"]
        node.start("first", 1)
        node.start("kept", 1)
        node.kill("first")
        (cgroup,) = eventually(lambda: len(found := list(root.glob("*/"))) == 1 and found, 60, "one container is left")
        node.agent.kill()
        rearrange(root)
        os.removexattr(cgroup, "trusted.mesos.gpus")
        write_device_state(node.agent, {f"{root.name}/{cgroup.name}": ["c 195:255 rwm", "c 195:4 rw"]})
        node.restart()
        node.start("new", 1)
        assert (node.gpus("kept"), node.gpus("new")) == ({4}, {1})
