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
