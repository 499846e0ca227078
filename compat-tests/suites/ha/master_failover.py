"""Leaders and agents die in a row while tasks run: every task, framework and agent comes back each time, nothing is told twice."""
import os
import signal

import pytest

from harness import cluster as clusters
from harness import http
from harness.driver import Driver
from harness.failover import MEASURES, World
from harness.tasks import command_task
from harness.v1_scheduler import V1Scheduler, capabilities
from harness.waiting import eventually
from harness.zookeeper import delete_nodes, missing

pytestmark = [
    pytest.mark.basic,
    pytest.mark.needs("mesos-executor", "mesos-containerizer", "mesos-fetcher"),
]

#: How often the leader dies; scripts/test --soak has it die 50 times.
ROUNDS = int(os.environ.get("COMPAT_FAILOVERS", "5"))

#: By target: whose masters and agents there are at first, where the registry is, and whether who dies comes back as the other
#: kind, in the same directory: so a cluster of Apache Mesos becomes one of ours, and one of Apache Mesos again.
CLUSTERS = {
    "ours": {"memory": ("ours", "in_memory", False), "log": ("ours", "replicated_log", False),
             "migration": ("upstream", "replicated_log", True)},
    "upstream": {"genuine": ("upstream", "replicated_log", False)},
}

AWARE = capabilities("MULTI_ROLE", "PARTITION_AWARE", "RESERVATION_REFINEMENT")

FOR_EVER = {"refuse_seconds": 1e6}


def pytest_generate_tests(metafunc):
    metafunc.parametrize("kinds", CLUSTERS.get(metafunc.config.getoption("--target"), CLUSTERS["ours"]).items(), ids=lambda kinds: kinds[0])


def test_tasks_frameworks_and_agents_come_back_whenever_the_leader_dies(daemons, kinds):
    if missing():
        pytest.skip(missing())
    if not (clusters.ORACLE / "bin/python").exists():
        pytest.skip("SKIPPED: the native 1.11.0 driver is not here")
    world = World(daemons, *kinds[1])
    driver = Driver(world.url, name="driver", failover_timeout=10000.0, checkpoint=True).start()
    v1 = V1Scheduler(world.leader.address, name="v1", roles=["dev"], capabilities=AWARE, failover_timeout=10000.0, checkpoint=True)
    try:
        v1.subscribe()
        launch_both(driver, v1, "long", "sleep 100000")
        for task, updates in (("driver-long", driver.update), ("v1-long", v1.update_to)):
            updates(task, "TASK_RUNNING")
            world.expected.add(task)
        figures = [one_round(world, driver, v1, number) for number in range(ROUNDS)]
        if MEASURES:
            report(figures)
        wait_acknowledged(world, v1)
        for number in range(ROUNDS):
            assert told(driver_statuses(driver), f"driver-{number}") == ["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"]
            assert told(v1_statuses(v1), f"v1-{number}") == ["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"]
        for task in world.expected:
            assert told(driver_statuses(driver) + v1_statuses(v1), task) == ["TASK_STARTING", "TASK_RUNNING"]
    finally:
        driver.close()
        v1.close()
        world.watcher.stop()
        for agent in world.agents:
            agent.stop()


def test_a_cluster_that_dies_at_once_comes_back_with_its_tasks(daemons, kinds):
    """As when the power of all hosts but those of the executors fails."""
    if missing():
        pytest.skip(missing())
    if "in_memory" in kinds[1]:
        pytest.skip("nothing would be remembered")
    world = World(daemons, *kinds[1])
    v1 = V1Scheduler(world.leader.address, name="v1", roles=["dev"], capabilities=AWARE, failover_timeout=10000.0, checkpoint=True).subscribe()
    try:
        for number, agent in enumerate(world.ids):
            offer = eventually(lambda: offered(v1).get(agent), 30, f"an offer of agent {agent}")
            v1.launch([offer], [command_task(f"long-{number}", offer, "sleep 100000", cpus=0.1, mem=16)], filters=FOR_EVER)
            v1.update_to(f"long-{number}", "TASK_RUNNING")
        everybody = [world.zookeeper, *world.masters, *world.agents]
        for daemon in everybody:
            daemon.signal(signal.SIGKILL)
        for daemon in everybody:
            daemon.kill()
        world.zookeeper.start()
        delete_nodes(world.zookeeper, world.PATH, *world.masters)
        world.watcher.stop()
        world.watcher = world.zookeeper.client()
        world.masters = [world.begin_again("master", master) for master in world.masters]
        world.agents = [world.begin_again("agent", agent) for agent in world.agents]
        eventually(lambda: any(master.leads() for master in world.masters), 60, "a master leads")
        world.queue()
        world.wait_agents()
        v1.master = world.leader.address
        v1.subscribe()
        eventually(lambda: world.running() == ["long-0", "long-1"], 30, "both tasks run")
        assert not [s for s in v1_statuses(v1) if s["state"] not in ("TASK_STARTING", "TASK_RUNNING")]
    finally:
        v1.close()
        world.watcher.stop()


def wait_acknowledged(world, v1):
    """Waits until agents have all acknowledgements. One that died before it had one tells the update again."""
    acknowledged = 0

    def settled():
        nonlocal acknowledged
        statuses = v1_statuses(v1)
        for status in statuses[acknowledged:]:
            if "uuid" in status:
                v1.acknowledge(status)
        acknowledged = len(statuses)
        return world.executors() == sorted(world.expected)
    eventually(settled, 30, "every last update is acknowledged")


def offered(v1):
    """The last offer of each agent."""
    return {o["agent_id"]["value"]: o for e in v1.of_type("OFFERS") for o in e["offers"]["offers"]}


def driver_statuses(driver):
    return [e["status"] for e in driver.of("update")]


def v1_statuses(v1):
    return [e["update"]["status"] for e in v1.of_type("UPDATE")]


def told(statuses, task):
    """The states that the agents told of a task, each update once: one whose acknowledgement died with a master comes again,
    under its old uuid."""
    updates = {s["uuid"]: s["state"] for s in statuses if s["task_id"]["value"] == task and "uuid" in s}
    return list(updates.values())


def launch_both(driver, v1, name, command):
    """Each of the two frameworks launches a task from an offer of the present leader."""
    launched, position = [], v1.mark()
    held = [o for e in v1.events[last(v1.events, "type", "SUBSCRIBED"):position] if e["type"] == "OFFERS" for o in e["offers"]["offers"]]
    if held:
        v1.decline(held, refuse_seconds=0)
    # What the driver was offered before, it has used or given back, unless it was registered anew since.
    seen = [max(last(driver.events, "event", "registered"), last(driver.events, "call", "launchTasks"))]
    driver.call("reviveOffers")

    def both():
        """The driver gives back what it does not need, so that the other one gets something too."""
        nonlocal position
        events = driver.events[seen[0]:]
        seen[0] += len(events)
        rescinded = [e["offer_id"] for e in driver.of("rescinded")]
        for offer in [o for e in events if e["event"] == "offers" for o in e["offers"] if o["id"]["value"] not in rescinded]:
            if launched:
                driver.tell(call="declineOffer", offer=offer["id"]["value"], filters=FOR_EVER)
            else:
                launched.append(driver.launch([offer], [command_task(f"driver-{name}", offer, command, cpus=0.1, mem=16)], filters=FOR_EVER))
        fresh = v1.events[position:]
        offers = [o for e in fresh if e["type"] == "OFFERS" for o in e["offers"]["offers"]]
        if not launched and len({o["agent_id"]["value"] for o in offers}) == 2:  # They were in flight, and leave the driver nothing.
            position += len(fresh)
            v1.decline(offers, refuse_seconds=0)
        return launched and offers
    offer = eventually(both, 30, "offers for both frameworks")[0]
    v1.launch([offer], [command_task(f"v1-{name}", offer, command, cpus=0.1, mem=16)], filters={"refuse_seconds": 0})


def last(events, key, value):
    """The position of the last such event; 0 without one."""
    return max((n for n, event in enumerate(events) if event.get(key) == value), default=0)


def one_round(world, driver, v1, number):
    """Short tasks end while nobody leads. The acknowledgement of an update dies with the leader, in every other round before
    it was sent. Then an agent dies too."""
    since = v1.mark()
    launch_both(driver, v1, str(number), "sleep 0.2")
    status = v1.update(f"v1-{number}", since=since)
    driver.update(f"driver-{number}")  # Its launch must not die with the leader.
    if number % 2:
        v1.acknowledge(status)
    mark = driver.mark()
    figures = world.next_leader(lambda: eventually(lambda: world.unfinished() == world.expected, 30, "the short tasks have ended"))
    driver.wait("disconnected", since=mark, seconds=20)
    registered = driver.wait("registered", since=mark, seconds=30)
    assert registered["framework_id"] == driver.framework_id
    v1.wait_end(20)
    v1.master, again = world.leader.address, v1.mark()
    v1.subscribe()
    assert v1.framework_id == v1.framework["id"]["value"]
    finished = v1.update_to(f"v1-{number}", "TASK_FINISHED", since=again)
    assert finished["source"] == "SOURCE_EXECUTOR", finished
    driver.update(f"driver-{number}", "TASK_FINISHED", seconds=30)
    eventually(lambda: world.running() == sorted(world.expected), 20, f"exactly {sorted(world.expected)} run after failover {number}")
    world.next_agent()
    frameworks = http.get_json(world.leader.address, "/frameworks")
    known = sorted(f["id"] for f in frameworks["frameworks"] if f["active"] and f["name"] != "oracle-keepalive")
    assert known == sorted([driver.framework_id, v1.framework_id]) and frameworks["completed_frameworks"] == []
    return figures


def report(figures):
    def line(what, seconds):
        seconds = sorted(seconds)
        return f"{what}: median {seconds[len(seconds) // 2]:.2f} s, worst {seconds[-1]:.2f} s"
    notice, led, back = zip(*figures)
    print(f"\n{len(figures)} leaders killed in a row; {line('ZooKeeper gives notice after SIGKILL (session timeout 1 s)', notice)}; "
          f"{line('next leader after that notice', led)}; {line('last agent back after that notice', back)}")
