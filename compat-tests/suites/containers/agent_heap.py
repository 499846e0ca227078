"""The agent's live heap does not grow with the number of tasks that it has run.

scripts/test --soak sets COMPAT_HEAP_TASKS to 20,000. A short run finds only large leaks.

The manual's 10 KB for an ended task allows for long task IDs and a long `--work_dir`. With IDs of
7 characters, `malloc` holds about 5.5 KB until the sandbox is deleted. About 1.2 KB of that stays,
for the launch times of the last 4,096 containers.
"""

import os
import subprocess

import pytest

from harness import docker_tasks, dockerd, http, messages
from harness.cluster import REPOSITORY
from harness.docker_tasks import REASON, docker_daemon  # noqa: F401
from harness.linux_agent import linux_agent
from harness.long import long
from harness.tasks import command_task, custom_task
from harness.waiting import eventually

pytestmark = [
    long,
    pytest.mark.ours_only("measures our agent"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]
TASKS = int(os.environ.get("COMPAT_HEAP_TASKS", "300"))
ROUND = ["docker"] + ["command"] * 17 + ["pod", "custom"] * 16

# The agent remembers its latest 4,096 containers, and fewer tasks and executors.
HISTORY_TASKS = 4096
HISTORY_BYTES_PER_TASK = 3000
# The hash table of that history can double once more when it is full.
TOLERANCE = 512 * 1024


def operation(kind, name, offer):
    task = command_task(name, offer, "true")
    if kind == "pod":
        executor = {"type": "DEFAULT", "executor_id": {"value": name}}
        executor["framework_id"] = offer["framework_id"]
        executor["resources"] = messages.resources(0.1, 64, 32, role="dev")
        group = {"executor": executor, "task_group": {"tasks": [task]}}
        return {"type": "LAUNCH_GROUP", "launch_group": group}

    if kind == "docker":
        task["container"] = docker_tasks.container()
    elif kind == "custom":
        framework = offer["framework_id"]["value"]
        task = custom_task(name, offer, framework, "careless_executor.py", name)
    return {"type": "LAUNCH", "launch": {"task_infos": [task]}}


def run_round(node, first):
    kinds = {f"t{number:06}": kind for number, kind in enumerate(ROUND, first)}
    node.batch.accept(lambda offer: [operation(kind, name, offer) for name, kind in kinds.items()])
    node.batch.finish(kinds)


def is_quiet(node):
    node.batch.pump()
    (framework,) = node.agent.state()["frameworks"]
    removals = http.get_json(node.agent.address, "/metrics/snapshot")["gc/path_removals_pending"]
    return len(framework["executors"]) == 1 and not removals


def sample(file):
    file.write_text("")
    eventually(lambda: len(file.read_text().split()) >= 10, 60, "the heap is sampled")
    return min(map(int, file.read_text().split()))


def live_heap(node, file):
    eventually(lambda: is_quiet(node), 120, "the ended tasks are collected")
    return sample(file)


def with_probe(tmp_path):
    """The prefix of an agent that reports its live heap in the file `heap`."""
    probe = tmp_path / "live_heap.so"
    source = REPOSITORY / "compat-tests/programs/live_heap.c"
    subprocess.run(["cc", "-shared", "-fPIC", "-pthread", "-o", probe, source], check=True)

    # Freed blocks in the caches of threads would count as allocated.
    prefix = ["env", "GLIBC_TUNABLES=glibc.malloc.tcache_count=0"]
    return [*prefix, f"LD_PRELOAD={probe}", f"LIVE_HEAP_FILE={tmp_path}/heap"]


@pytest.mark.usefixtures("docker_daemon")
def test_the_live_heap_is_flat_after_short_tasks_of_all_four_kinds(tmp_path, capsys):
    prefix = with_probe(tmp_path)
    flags = {
        "containerizers": "docker,mesos",
        "docker_socket": dockerd.SOCKET,
        "docker_remove_delay": "1secs",
        "gc_delay": "1secs",
        "isolation": "cgroups/cpu,cgroups/mem,filesystem/linux",
        "max_completed_executors_per_framework": 5,
        "resources": "cpus:1000;mem:1000000;disk:100000",
    }
    heaps = {}
    with linux_agent(prefix=prefix, **flags) as node:
        # This keeps the framework on the agent, with all that could pile up in it.
        node.batch.start("service", "exec sleep 100000")
        done = 0
        for part in range(1, 5):
            while done < TASKS * part / 4:
                run_round(node, done)
                done += len(ROUND)
            heaps[done] = live_heap(node, tmp_path / "heap")

    with capsys.disabled():
        print(f"\nLive heap in bytes, by number of tasks: {heaps}")

    first = min(heaps)
    remembered = max(0, min(done, HISTORY_TASKS) - first)
    assert heaps[done] - heaps[first] < TOLERANCE + remembered * HISTORY_BYTES_PER_TASK, heaps


@pytest.mark.parametrize("gc_delay, most", [("1weeks", 7000), ("1secs", 1600)])
def test_an_ended_task_needs_the_memory_of_the_sizing_page(tmp_path, capsys, gc_delay, most):
    def has_settled():
        if gc_delay == "1secs":
            return is_quiet(node)
        node.batch.pump()
        return len(node.agent.state()["frameworks"][0]["executors"]) == 1

    first, last = 100, 400
    heaps = {}
    flags = {"gc_delay": gc_delay, "max_completed_executors_per_framework": 5}
    flags |= {"resources": "cpus:1000;mem:1000000;disk:100000", "gc_disk_headroom": 0}
    with linux_agent(prefix=with_probe(tmp_path), **flags) as node:
        node.batch.start("service", "exec sleep 100000")
        for done in range(20, last + 1, 20):
            names = [f"t{number:06}" for number in range(done - 20, done)]
            node.batch.launch(names, "true")
            node.batch.finish(names)
            if done in (first, last):
                eventually(has_settled, 120, "the executors have ended")
                heaps[done] = sample(tmp_path / "heap")

    each = (heaps[last] - heaps[first]) // (last - first)
    with capsys.disabled():
        print(f"\nWith --gc_delay={gc_delay}, {each} bytes for each ended task: {heaps}")
    assert each < most
