"""What the master shows of the tasks that an agent brings back."""
import json
import uuid

import pytest

from harness import http, messages
from harness.v1_tasks import dev, task as task_info


def operator(master, call):
    return json.loads(http.post_json(master.address, "/api/v1", {"type": call}).body)[call.lower()]


@pytest.fixture
def role():
    return f"role-{uuid.uuid4()}"


@pytest.fixture
def comes_back(agents, role):
    """An unknown agent with one task of an unknown framework, whose id it returns. `suffix` is appended to the encoded task."""
    def bring(suffix=b"", **more):
        agent, framework = agents(register=False, slave_id=f"{uuid.uuid4()}-S0", reserved=[messages.scalar("apples", 9.0)]), str(uuid.uuid4())
        message = messages.internal(
            "ReregisterSlaveMessage", slave=dict(agent.info, id={"value": agent.slave_id}), version=agent.version,
            frameworks=[dict(id={"value": framework}, user="u", name="back", role=role)], agent_capabilities=agent.capability_list())
        message.tasks.add().MergeFromString(messages.encode(messages.make("mesos.Task", **agent.task(framework, "t", role=role) | more)) + suffix)
        agent.send("ReregisterSlaveMessage", message)
        agent.wait("SlaveReregisteredMessage")
        return framework
    return bring


@pytest.mark.parametrize("suffix", [b"", b"\xf8\x07\x01"], ids=["as agents encode it", "with an unknown field"])
def test_a_task_is_shown_with_all_that_its_agent_told(master, comes_back, role, suffix):
    labels = [{"key": "grün", "value": 'a "b"'}, {"key": "bare"}]
    printed = dict(state="TASK_RUNNING", timestamp=5.5, healthy=False, container_status={"container_id": {"value": "c"}})
    details = dict(user="u", discovery={"visibility": "CLUSTER"}, container={"type": "MESOS", "hostname": "h"})
    told = dict(details, labels={"labels": labels}, statuses=[dict(printed, task_id={"value": "t"}, labels={"labels": labels})],
                limits={"mem": {"value": 256.0}, "cpus": {"value": 2.0}})
    framework = comes_back(suffix, resources=[dict(messages.scalar("cpus", 1.0), role="*", allocation_info={"role": role})], **told)

    [task] = [task for task in operator(master, "GET_TASKS")["tasks"] if task["framework_id"]["value"] == framework]
    assert {key: task[key] for key in told} == told
    assert task["resources"] == [{"name": "cpus", "type": "SCALAR", "scalar": {"value": 1.0}, "allocation_info": {"role": role}}]

    [task] = http.get_json(master.address, f"/tasks?framework_id={framework}")["tasks"]
    expected = dict(details, labels=labels, statuses=[dict(printed, labels=labels)], limits={"mem": 256.0, "cpus": 2.0}, role=role)
    assert {key: task[key] for key in expected} == expected


def test_the_ports_of_two_frameworks_add_up_in_their_role_and_the_api_shows_the_usual_scalars_alone(master, comes_back, role):
    used = [*messages.resources(1, 128, 10, ((31000, 31009),), role=role), dict(messages.scalar("apples", 1.0), allocation_info={"role": role})]
    comes_back(resources=used)
    comes_back(resources=used)
    [shown] = [found for found in http.get_json(master.address, "/roles")["roles"] if found["name"] == role]
    assert shown["allocated"] == shown["quota"]["consumed"] == {"apples": 2, "cpus": 2, "disk": 20, "mem": 256, "ports": 20}
    [shown] = [found for found in operator(master, "GET_ROLES")["roles"] if found["name"] == role]
    assert [resource["name"] for resource in shown["resources"]] == ["cpus", "disk", "mem"]


def unsorted_resources(**more):
    ports = {"name": "ports", "type": "RANGES", "ranges": {"range": [{"begin": port, "end": port} for port in (31005, 31001, 31002)]}}
    return [dict(one, **more) for one in (messages.scalar("cpus", 0.5), ports, messages.scalar("mem", 32.0), messages.scalar("cpus", 0.25))]


def resources_shown(master, framework):
    return [task["resources"] for task in operator(master, "GET_TASKS")["tasks"] if task["framework_id"]["value"] == framework]


def test_resources_of_a_returning_task_are_neither_sorted_nor_merged(master, comes_back, role):
    given = unsorted_resources(allocation_info={"role": role})
    assert resources_shown(master, comes_back(resources=given)) == [given]


def test_resources_of_a_launched_task_are_neither_sorted_nor_merged(master, agents, schedulers):
    agent, scheduler = agents(), dev(schedulers).subscribe()
    offers, given = scheduler.offers(), unsorted_resources(allocation_info={"role": "dev"})
    scheduler.launch(offers, [task_info("t", offers[0], resources=given)])
    agent.wait("RunTaskMessage")
    assert resources_shown(master, scheduler.framework_id) == [given]
