"""The native drivers of 1.8.1 and 1.10.0 with tasks that really run: what they report is what they report of a 1.11.0 cluster."""
import base64

import pytest

from harness.cluster import CACHE
from harness.driver import Driver
from harness.golden import steady
from harness.tasks import command_task, custom_task

RELEASES = ["1.8.1", "1.10.0"]
NO_FILTER = {"refuse_seconds": 0}
STOPPED = 4


@pytest.fixture(params=RELEASES)
def release(request):
    if not (CACHE / f"driver-{request.param}/.complete").exists():
        pytest.skip(f"the driver of {request.param} is not installed: compat-tests/clients.py says why")
    return request.param


def report(driver, since=0):
    """Every task's updates as the scheduler saw them."""
    seen = {}
    for event in driver.of("update", since):
        status = event["status"]
        seen.setdefault(status["task_id"]["value"], []).append(
            {k: steady(status[k]) for k in ("state", "source", "reason", "message") if k in status} | {"keys": sorted(status)})
    return seen


def test_a_driver_of_an_earlier_release_runs_kills_reconciles_and_fails_over(cluster, release, golden):
    framework = dict(name=f"driver {release}", failover_timeout=1000, checkpoint=True)
    first = second = None
    try:
        first = Driver(cluster.master.address, release=release, **framework).start()
        golden.check("master info", sorted(first.wait("registered")["master"]))
        offers = first.offers()
        golden.check("offer", sorted(offers[0]))
        first.launch(offers, [command_task("good", offers[0], "true"), command_task("bad", offers[0], "exit 3"),
                              command_task("long", offers[0], "sleep 1000"), command_task("none", offers[0], "true", resources=[]),
                              custom_task("custom", offers[0], first.framework_id, "v0_executor.py")], filters=NO_FILTER)
        first.update("good", "TASK_FINISHED")
        first.update("bad", "TASK_FAILED")
        first.update("none", "TASK_ERROR")
        for task in ("long", "custom"):
            first.update(task, "TASK_RUNNING")
        first.call("sendFrameworkMessage", executor="custom", slave=cluster.agent_id, data=base64.b64encode(b"hi").decode())
        assert base64.b64decode(first.wait("message")["data"]) == b"echo hi"
        first.call("killTask", task="custom")
        first.update("custom", "TASK_KILLED")
        first.call("killTask", task="unknown")
        first.update("unknown", "TASK_LOST")
        golden.check("updates", report(first))
        assert first.call("stop", failover=True) == STOPPED

        second = Driver(cluster.master.address, release=release, id={"value": first.framework_id}, **framework).start()
        assert second.framework_id == first.framework_id
        second.call("reconcileTasks", statuses=[])
        second.update("long", "TASK_RUNNING")
        second.call("killTask", task="long")
        second.update("long", "TASK_KILLED")
        golden.check("updates after failover", report(second))
        assert second.call("stop", failover=False) == STOPPED
    finally:
        for driver in (first, second):
            if driver:
                driver.close()
