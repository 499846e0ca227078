"""The guide to debugging and killing tasks, typed into one shell without root."""

# ruff: noqa: F811

import pytest

from suites.tools.support.machines import MARKS, machines  # noqa: F401
from suites.tools.support.terminal import terminal

pytestmark = [*MARKS, pytest.mark.needs("mesos-local")]
#: The times of a launch's parts.
VARYING = [r"\d+\.\ds"]


def test_tasks_are_inspected_and_killed_and_none_is_left(machines):
    host = machines.host("master1")
    host.run("rm -rf ~/.mesos")

    with terminal("guides/tasks.md", host, user="nobody") as reader:
        reader.do("cluster")
        reader.do("service")
        reader.see("list")
        reader.see("logs")
        reader.do("exec")
        reader.do("failure")

        reader.do("pending")
        reader.see("explain", varying=[r"(?<=has cpus:)\d+"])
        reader.do("staging")
        reader.see("phase", varying=VARYING)

        before = set(host.run("pidof sleep").split())
        reader.do("kill")
        reader.see("check")
        assert len(before - set(host.run("pidof sleep").split())) == 1
        reader.do("force")

        reader.do("cleanup")
        reader.wait("! mesos task list --all | grep -E 'TASK_(STAGING|RUNNING|KILLING)'")
        reader.wait("! pidof sleep")
        reader.run("kill %mesos-local")
        assert reader.unused() == set()


def test_a_service_with_a_similar_name_keeps_its_task(machines):
    host = machines.host("master1")
    host.run("rm -rf ~/.mesos")

    with terminal("guides/tasks.md", host, user="nobody") as reader:
        reader.do("cluster")
        reader.run("mesos run --name demo-api-gateway --replicas 1 -- sleep 7200 &>gateway.log &")
        reader.wait("pidof sleep")
        gateway = host.run("pidof sleep").split()

        reader.do("service")
        reader.see("list")
        for label in "exec", "kill":
            reader.do(label)

        reader.see("check")
        reader.do("force")
        reader.run("mesos framework teardown demo-api --yes")
        reader.wait(f'[ "$(pidof sleep)" = {gateway[0]} ]')
