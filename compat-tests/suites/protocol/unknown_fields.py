"""Protobuf fields of private forks are counted and named when a daemon or a driver drops them."""

import re
import subprocess
import sys

import pytest

from harness.identity import USER
from harness import bindings, http
from harness.batch import Batch
from harness.cluster import OurAgent, plain_environment
from harness.messages import encode, internal, make
from harness.sim_master import SimMaster

pytestmark = pytest.mark.ours_only("1.11.0 passes unknown fields on")
FRAMEWORK = {"user": USER, "name": "fork"}
TASK = {"name": "t", "task_id": {"value": "t"}}


def extend(message, number):
    """Adds an integer field, whose number is between 16 and 2047."""
    message.MergeFromString(bytes([number << 3 & 0x7F | 0x80, number >> 4, 1]))


def count(daemon):
    return int(re.findall(r"\nmesos_messages_with_unknown_fields_total (\d+)", http.get(daemon.address, "/metrics/prometheus").text)[0])


def post(master, call):
    with http.Connection(master.address) as connection:
        connection.send("POST", "/api/v1/scheduler", [("Content-Type", "application/x-protobuf")], encode(call))
        return connection.head().status


def test_a_subscription_succeeds_and_its_unknown_field_and_enum_value_are_named(master):
    call = make("mesos.v1.scheduler.Call", type="SUBSCRIBE", subscribe={"framework_info": FRAMEWORK})
    extend(call.subscribe.framework_info, 100)
    call.subscribe.framework_info.capabilities.add().MergeFromString(b"\x08\x63")
    assert post(master, call) == 200
    master.wait_logged("field 100 of mesos.v1.FrameworkInfo in the SUBSCRIBE call from 127.0.0.1")
    master.wait_logged("value 99 of mesos.v1.FrameworkInfo.Capability.type")


def test_the_field_of_a_drivers_launch_is_named(master, agents):
    launch = {"type": "LAUNCH", "launch": {"task_infos": [TASK | {"slave_id": {"value": "s"}}]}}
    call = make("mesos.scheduler.Call", type="ACCEPT", framework_id={"value": "f"}, accept={"operations": [launch]})
    extend(call.accept.operations[0].launch.task_infos[0], 101)
    agents(register=False).peer.send(f"master@{master.address}", "mesos.scheduler.Call", encode(call), "scheduler")
    master.wait_logged("field 101 of mesos.TaskInfo in 'mesos.scheduler.Call' from scheduler@")


@pytest.mark.parametrize("kind, number, more", [("Register", 102, {}), ("Reregister", 103, {"id": {"value": "fork-S0"}})])
def test_an_agent_is_admitted_and_its_field_is_named(master, agents, kind, number, more):
    agent, before = agents(register=False), count(master)
    message = internal(f"{kind}SlaveMessage", slave=agent.info | more, version=agent.version, agent_capabilities=agent.capability_list())
    extend(message.slave, number)
    agent.send(f"{kind}SlaveMessage", message)
    agent.wait(f"Slave{kind}edMessage")
    master.wait_logged(f"field {number} of mesos.SlaveInfo")
    assert count(master) == before + 1


def test_an_agent_names_the_field_of_a_launch(daemons, request):
    master = SimMaster()
    request.addfinalizer(master.close)
    agent = daemons(OurAgent(master.address, {"registration_backoff_factor": "10ms"})).start(wait=False)
    master.admit()
    message = internal("RunTaskMessage", framework=master.framework(), task=TASK | {"slave_id": {"value": "other"}})
    extend(message.task, 104)
    master.peer.send(master.agent, "mesos.internal.RunTaskMessage", encode(message), "master")
    agent.wait_logged("field 104 of mesos.TaskInfo")
    assert count(agent) == 1


def test_every_message_is_counted_and_64_fields_are_logged_once_each(own_master):
    master = own_master()
    for first in (100, 100, 140, 180):
        call = make("mesos.v1.scheduler.Call", type="REVIVE", framework_id={"value": "f"})
        for number in range(first, first + 40):
            extend(call, number)
        post(master, call)
    assert count(master) == 4
    master.wait_logged("Further unknown fields are only counted")
    master.stop()
    assert re.findall(r"unknown protobuf field (\d+)", master.log()) == [str(number) for number in range(100, 164)]


@pytest.mark.parametrize("kind", ["ours", "mixed"])
def test_an_ordinary_cluster_counts_nothing(start_cluster, kind):
    cluster = start_cluster(kind)
    Batch(cluster.master.address, "plain").start("t", "sleep 1000")
    assert count(cluster.agent) == 0
    cluster.restart_agent()
    assert not any(count(daemon) for daemon in (cluster.master, cluster.agent) if daemon.kind == "ours")


@bindings.installed[0]
@bindings.installed[1]
def test_libmesos_names_what_it_drops_before_the_master_can_see_it():
    program = r"""
from mesos.interface import Scheduler, mesos_pb2
from mesos.scheduler import MesosSchedulerDriver
info = mesos_pb2.FrameworkInfo(user="", name="fork")
info.MergeFromString(b"\xf8\x07\x01")
for _ in range(2):
    MesosSchedulerDriver(Scheduler(), info, "nonsense").run()
"""
    done = subprocess.run([sys.executable, "-c", program], env=plain_environment() | bindings.VARIABLES, capture_output=True, text=True, timeout=60)
    assert done.stderr.count("field 127 of mesos.FrameworkInfo") == 1, done.stderr
