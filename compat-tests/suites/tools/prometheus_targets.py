"""What the master tells Prometheus about services: the targets, and the counts of replicas."""

import json
import re
import time

import pytest

from harness import http, messages
from harness.v1_tasks import dev
from harness.waiting import eventually
from suites.tools.support.pages import disconnect, expect

pytestmark = pytest.mark.ours_only("an addition of ours")

ROUTE = "/prometheus-targets"
SCRAPED = {"mesos.metrics": "true"}
REPLICAS = "mesos.service.replicas"


def labels(pairs):
    return {"labels": [{"key": key, "value": str(value)} for key, value in pairs.items()]}


def resources(*ports):
    return messages.resources(0.1, 32, ports=[(port, port) for port in ports], role="dev")


def framework(schedulers, master, name="shop", **more):
    lasting = {"checkpoint": True, "failover_timeout": 3600}
    return dev(schedulers, of=master, name=name, **lasting, **more).subscribe()


def task(agent, shop, name, pairs, *ports, state="TASK_RUNNING", status=None, **more):
    identity = (shop.framework_id, name, state)
    statuses = [agent.status_message(*identity, **status or {})[1].update.status]
    listed = agent.task(*identity, statuses=statuses, labels=labels(pairs), **more)
    return listed | {"resources": resources(*ports)}


def node(agents, master, name="node1"):
    return agents(of=master, register=False, slave_id=name, hostname=name)


def ports(master):
    """The port of each target, by the ID of its task."""
    return {
        group["labels"]["__meta_mesos_task_id"]: int(group["targets"][0].rpartition(":")[2])
        for group in http.get_json(master.address, ROUTE)
    }


def series(master, name, label="service"):
    text = http.get(master.address, "/metrics/prometheus?details=false").text
    found = re.findall(rf'(?m)^mesos_service_{name}{{.*\b{label}="(.*?)".*}} (\d+)$', text)
    return {key: int(value) for key, value in found}


def counts(master):
    """The healthy and wanted replicas of each service."""
    healthy, wanted = series(master, "replicas_healthy"), series(master, "replicas_wanted")
    return {name: (healthy.get(name), count) for name, count in wanted.items()}


def test_the_list_has_the_running_tasks_that_ask_and_follows_them(own_master, agents, schedulers):
    master = own_master()
    assert http.get_json(master.address, ROUTE) == []
    shop, agent = framework(schedulers, master), node(agents, master)
    odd = 'a "web" \\ ä\n'
    own = {"mesos.service": odd, "mesos.metrics.path": "/stats", "mesos.metrics.scheme": "https"}
    second = {"mesos.run-ports": "31005,31004", "mesos.metrics.port": "PORT1"}
    tasks = [
        task(agent, shop, "a", SCRAPED | own, 31001),
        task(agent, shop, "b", SCRAPED, 31002, state="TASK_STARTING"),
        task(agent, shop, "c", {}, 31003),
        task(agent, shop, "d", SCRAPED | second, 31004, 31005, status={"healthy": False}),
    ]
    agent.reregister(tasks=tasks, frameworks=[shop.framework])

    response = http.get(master.address, ROUTE)
    assert response.header("Content-Type") == "application/json"
    assert response.json()[0] == {
        "targets": [f"{re.search('@(.*):', agent.pid)[1]}:31001"],
        "labels": {
            "service": odd,
            "role": "dev",
            "hostname": "node1",
            "__metrics_path__": "/stats",
            "__scheme__": "https",
            "__meta_mesos_framework_id": shop.framework_id,
            "__meta_mesos_framework_name": "shop",
            "__meta_mesos_task_id": "a",
        },
    }
    assert ports(master) == {"a": 31001, "d": 31004}

    for name, state, listed in [
        ("b", "TASK_RUNNING", "abd"),
        ("a", "TASK_KILLING", "abd"),
        ("a", "TASK_KILLED", "bd"),
        ("d", "TASK_FAILED", "b"),
    ]:
        agent.status(shop.framework_id, name, state)
        shop.update_to(name, state)
        assert "".join(ports(master)) == listed


def test_a_port_that_the_task_does_not_hold_is_not_listed_but_reported(
    own_master, agents, schedulers
):
    master = own_master()
    shop, agent = framework(schedulers, master), node(agents, master)
    discovery = {"visibility": "EXTERNAL", "ports": {"ports": [{"number": 31009}]}}
    in_pod = {"executor_id": {"value": "pod"}, "discovery": discovery}
    tasks = [
        task(agent, shop, "own", SCRAPED | {"mesos.metrics.port": 31001}, 31001),
        task(agent, shop, "pod", SCRAPED, **in_pod),
        task(agent, shop, "portless", SCRAPED),
        task(agent, shop, "number", SCRAPED | {"mesos.metrics.port": 31001}, 31002),
        task(agent, shop, "order", SCRAPED | {"mesos.run-ports": 31001}, 31003),
        task(agent, shop, "discovery", SCRAPED, 31004, discovery=discovery),
        task(agent, shop, "path", SCRAPED | {"mesos.metrics.path": "metrics"}, 31005),
    ]
    executor = {
        "executor_id": {"value": "pod"},
        "framework_id": {"value": shop.framework_id},
        "command": {"value": "true"},
        "resources": resources(31009),
    }
    agent.reregister(tasks=tasks, executors=[executor], frameworks=[shop.framework])

    assert ports(master) == {"own": 31001, "pod": 31009}
    wrong = ["portless", "number", "order", "discovery", "path"]
    assert series(master, "targets_invalid") == dict.fromkeys(wrong, 1)
    assert set(series(master, "targets_invalid", "label")) == {
        "mesos.metrics.path",
        "mesos.metrics.port",
    }


def test_the_counts_are_those_that_frameworks_and_tasks_declare(own_master, agents, schedulers):
    master = own_master()
    declared = labels({f"{REPLICAS}.web": 4, f"{REPLICAS}.mail": 1, f"{REPLICAS}.off": 0})
    shop = framework(schedulers, master, labels=declared)
    other = framework(schedulers, master, "other")
    first, second = node(agents, master), node(agents, master, "node2")
    tasks = [
        task(first, shop, "web-1", {}),
        task(first, shop, "web-2", {}, status={"healthy": False}),
        task(first, shop, "migration", {"mesos.service": "web", "mesos.job": "true"}),
        task(first, other, "queue", {REPLICAS: 2}),
        task(first, other, "undeclared", {}),
    ]
    first.reregister(tasks=tasks, frameworks=[shop.framework, other.framework])
    second.reregister(tasks=[task(second, shop, "web-3", {})], frameworks=[shop.framework])
    expected = {"web": (2, 4), "mail": (0, 1), "off": (0, 0), "queue": (1, 2)}
    expect(lambda: counts(master), expected)

    # A service that is down keeps its series, or its alert could not fire.
    first.status(other.framework_id, "queue", "TASK_FAILED")
    other.update_to("queue", "TASK_FAILED")
    disconnect(master, second)
    expect(lambda: counts(master), expected | {"web": (1, 4), "queue": (0, 2)})

    shop.call("TEARDOWN")
    expect(lambda: counts(master), {"queue": (0, 2)})


def test_a_hidden_task_is_no_target_and_its_service_has_no_count(own_master, agents, schedulers):
    hidden = {"principals": {"type": "NONE"}, "users": {"values": ["secret"]}}
    master = own_master(acls=json.dumps({"view_tasks": [hidden], "view_frameworks": [hidden]}))
    shop = framework(schedulers, master, labels=labels({f"{REPLICAS}.web": 2, f"{REPLICAS}.db": 1}))
    other = framework(schedulers, master, user="secret", labels=labels({f"{REPLICAS}.mail": 1}))
    agent = node(agents, master)
    tasks = [
        task(agent, shop, "web-1", SCRAPED, 31001),
        task(agent, shop, "web-2", SCRAPED, 31002, user="secret"),
        task(agent, shop, "portless", SCRAPED, user="secret"),
        task(agent, shop, "db", {}),
        task(agent, other, "mail", SCRAPED, 31003, user="nobody"),
    ]
    agent.reregister(tasks=tasks, frameworks=[shop.framework, other.framework])

    assert ports(master) == {"web-1": 31001}
    assert counts(master) == {"db": (1, 1)}
    assert series(master, "targets_invalid") == {}


def test_a_job_that_is_torn_down_has_no_next_run(own_master, schedulers):
    def shown():
        text = http.get(master.address, "/metrics/prometheus").text
        return dict(re.findall(r'(?m)^mesos_job_(\w+){service="dump".*} (\d+)$', text))

    master = own_master()
    last = {"slot": 60, "task": "t", "agent": "a", "result": "timed-out", "detail": "", "time": 61}
    job = {"mesos.run-job": json.dumps({"next": 120, "last": last})}
    dump = framework(schedulers, master, "dump", labels=labels(job))
    expect(shown, {"next_run_time_seconds": "120", "last_run_successful": "0"})
    dump.call("TEARDOWN")
    expect(shown, {"next_run_time_seconds": "0"})


def restarted_with_two_targets(own_master, agents, schedulers):
    """The master, and for each agent a function that lets it return."""
    master = own_master(registry="replicated_log")
    shop = framework(schedulers, master)

    def join(agent):
        agent.disconnect()
        tasks = [task(agent, shop, agent.slave_id, SCRAPED, 31001)]
        agent.reregister(tasks=tasks, frameworks=[shop.framework])

    nodes = [node(agents, master, name) for name in ("node1", "node2")]
    for agent in nodes:
        join(agent)
    master.kill()
    master.start()
    return master, [lambda agent=agent: join(agent) for agent in nodes]


def test_a_new_leader_gives_no_short_list_while_its_agents_return(own_master, agents, schedulers):
    master, joins = restarted_with_two_targets(own_master, agents, schedulers)
    elected = http.get_json(master.address, "/state?brief=true")["elected_time"]
    for join in joins:
        # A slow machine may use up the master's wait.
        assert http.get(master.address, ROUTE).status == 503 or time.time() - elected >= 15
        join()
    assert list(ports(master)) == ["node1", "node2"]


@pytest.mark.slow
def test_an_agent_that_stays_away_does_not_hold_up_the_list(own_master, agents, schedulers):
    master, joins = restarted_with_two_targets(own_master, agents, schedulers)
    joins[0]()
    eventually(lambda: http.get(master.address, ROUTE).status == 200, 120, interval=0.5)
    assert list(ports(master)) == ["node1"]
