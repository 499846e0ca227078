"""Twenty frameworks of ten kinds at work on one cluster while its leading masters die: every task is accounted for."""
import os
import time

import pytest

from harness import cluster as clusters
from harness import http, mesos_framework, mesos_go, mesoshttp, pymesos
from harness.cluster import CACHE, scratch
from harness.driver import TERMINAL
from harness.election import zookeeper  # noqa: F401
from harness.waiting import NotReady, eventually
from harness.zookeeper import ElectedMaster
from suites.frameworks.support import crowd

#: How long they work; scripts/test --soak wants more.
SECONDS = int(os.environ.get("COMPAT_CROWD_SECONDS", "15"))
BETWEEN = 15  # seconds from one dead leader to the next
PATH = "/mesos"

pytestmark = [
    pytest.mark.slow,
    pytest.mark.ours_only("the oracle's local mode never contends in ZooKeeper"),
    pytest.mark.needs("mesos-master", "mesos-agent", "mesos-executor", "mesos-containerizer", "mesos-fetcher", "mesos-execute"),
    mesos_framework.installed,
    mesos_go.installed,
    mesoshttp.installed,
    pymesos.installed,
    pytest.mark.skipif(not (CACHE / "driver-1.8.1/.complete").exists(), reason="the native drivers are not installed"),
]


@pytest.fixture
def world(zookeeper, daemons):  # noqa: F811
    """Three masters, the leading one first, and four agents. A leader whose session expires in a stall contends again."""
    found = [daemons(ElectedMaster(zookeeper.url(PATH), dict(zk_session_timeout="1secs", registry="replicated_log", quorum=2,
                                                             allocation_interval="100ms", offer_timeout="5secs", on_lost_leadership="recontend")))
             for _ in range(3)]
    for master in found:
        master.start()
    for master in found:
        master.until(lambda m=master: m.leads() or m.points_to(), 30, "knows who leads")
    agents = [daemons(clusters.OurAgent(zookeeper.url(PATH), dict(registration_backoff_factor="100ms", zk_session_timeout="10secs",
                                                                  resources="cpus:8;mem:8192;disk:10000;ports:[31000-32000]")))
              for _ in range(4)]
    for agent in agents:
        agent.start(wait=False)
    eventually(lambda: any(m.leads() and len(active(m)) == 4 for m in found), 30, "four agents are registered")
    found.sort(key=lambda m: not m.leads())
    return found, agents


def active(master):
    return [s for s in http.get_json(master.address, "/slaves")["slaves"] if s["active"]]


def running(agent):
    """Its tasks without an end. Idle executors stay when a scheduler never came back to the next leader, as with upstream."""
    return [task["id"] for framework in http.get_json(agent.address, "/state")["frameworks"] for executor in framework["executors"]
            for task in executor["tasks"] + executor["queued_tasks"] if task.get("state") not in TERMINAL]


def next_leader(masters):
    """Kills the leader, and brings it back when another one leads."""
    dead = masters.pop(0)
    dead.kill()
    eventually(lambda: [m for m in masters if m.leads()], 30, "another master leads")
    masters.sort(key=lambda m: not m.leads())
    dead.start()
    masters.append(dead)


def each_has_finished_a_task(frameworks):
    """Those that have may stop, which leaves the offers and the processor to the others."""
    for framework in frameworks:
        if "TASK_FINISHED" in list(framework.states.values()):
            framework.over.set()
    if waiting := [f.progress() for f in frameworks if f.is_alive() and not f.over.is_set()]:
        raise NotReady("; ".join(waiting))
    return True


def test_twenty_frameworks_account_for_every_task_while_leaders_die(world, zookeeper):  # noqa: F811
    masters, agents = world
    ran = scratch("crowd")
    frameworks = crowd.twenty(zookeeper.url(PATH), masters, ran)
    assert len(frameworks) == 20
    for framework in frameworks:
        framework.start()
    until, deaths = time.monotonic() + SECONDS, 0
    while time.monotonic() < until:
        time.sleep(min(BETWEEN, max(0, until - time.monotonic())) / 2)
        next_leader(masters)
        deaths += 1
        time.sleep(min(BETWEEN, max(0, until - time.monotonic())) / 2)
    # Some schedulers never learn of tasks that a dying leader lost. They finish one in their next run.
    eventually(lambda: each_has_finished_a_task(frameworks), 150, "each has finished a task")
    for framework in frameworks:
        framework.join(90)
    counts = {f.name: dict(f.ended()) for f in frameworks}
    print(f"\n{deaths} leaders died; tasks: {counts}")
    problems = [problem for framework in frameworks for problem in framework.problems()]
    assert not problems, "\n".join(problems)
    idle = [name for name, ended in counts.items() if not ended.get("TASK_FINISHED")]
    assert not idle, f"without a task that finished: {idle}"
    eventually(lambda: not any(running(agent) for agent in agents), 30, "no task runs any more")
