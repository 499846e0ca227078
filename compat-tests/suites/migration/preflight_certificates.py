"""`mesos-preflight` vouches only for TLS files that the running executors have read."""

import signal

import pytest

from harness import pki
from harness.preflight import preflight
from harness.tasks import custom_task
from harness.tls_cluster import HELPERS, site  # noqa: F401

# ruff: noqa: F811
pytestmark = [
    pytest.mark.ours_only("mesos-preflight is ours"),
    pytest.mark.needs("mesos-preflight", "mesos-master", "mesos-agent", *HELPERS),
]


def run_reading_once(site, name):
    """Like Apache's executors, this one reads its TLS files only when it starts."""

    def launch(offer):
        framework = offer["framework_id"]["value"]
        task = custom_task(name, offer, framework, "v0_executor.py", executor_id=name)
        return [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]

    site.batch.accept(launch)
    site.batch.wait([name], ["TASK_RUNNING"])


def warnings(site, start):
    found = preflight(site.agent.process.pid, status=0)["warning"]
    return [text for text in found if text.startswith(start)]


def test_the_guides_change_of_ca_ends_no_task(site):
    site.start(executor_reregistration_timeout="15secs")
    site.run(["ours"])
    run_reading_once(site, "before")
    assert warnings(site, "not checked") == []

    with open(site.directory / "agent/trusted", "a") as trusted:
        trusted.write(site.text_of("new"))
    site.agent.signal(signal.SIGHUP)
    site.agent.wait_logged("Finished reloading")
    site.issue("executor", "new", site.text_of("old"))

    (line,) = warnings(site, "not checked")
    assert "executor 'before'" in line and "Replace its tasks" in line

    site.batch.scheduler.kill("before")
    site.batch.wait(["before"])
    shutdown = {"executor_id": {"value": "before"}, "agent_id": {"value": site.agent.state()["id"]}}
    site.batch.scheduler.call("SHUTDOWN", shutdown=shutdown)
    site.agent.wait_logged("Cleaning up executor 'before'")
    run_reading_once(site, "after")
    assert warnings(site, "not checked") == []

    site.issue("agent", "new")
    site.issue("executor", "new")
    site.restart_agent()

    site.batch.scheduler.kill("after")
    assert site.batch.wait(["after"])[0]["source"] == "SOURCE_EXECUTOR"
    site.assert_survived(["ours"])


def test_a_certificate_that_only_v0_executors_need_is_checked_too(site):
    site.start(http_command_executor="true")
    assert warnings(site, "a TLS handshake") == []

    extensions = pki.leaf("DNS:localhost") + "extendedKeyUsage=clientAuth\n"
    pki.issue(site.directory / "executor/own", "localhost", extensions, ca=site.directory / "old")

    (line,) = warnings(site, "a TLS handshake with new executors")
    assert "Docker executor" in line
