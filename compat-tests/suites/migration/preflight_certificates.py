"""`mesos-preflight` vouches only for TLS files that the running executors have read."""

import signal

import pytest

from harness import pki, tls_cluster
from harness.preflight import preflight
from harness.tasks import custom_task
from harness.tls_cluster import HELPERS, settings, site  # noqa: F401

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


def verify_only_servers(monkeypatch, *verifiers):
    def without_client_certificates(directory):
        variables = settings(directory)
        del variables["LIBPROCESS_SSL_REQUIRE_CLIENT_CERT"]
        if directory.name in verifiers:
            variables["LIBPROCESS_SSL_VERIFY_SERVER_CERT"] = "true"
        return variables

    monkeypatch.setattr(tls_cluster, "settings", without_client_certificates)


def test_a_renewal_does_not_hide_that_an_executor_would_refuse_its_agent(site, monkeypatch):
    verify_only_servers(monkeypatch, "executor")
    site.start()
    run_reading_once(site, "before")
    site.issue("executor", "old")

    # The executor does not trust this CA, with its old files or with its new ones.
    site.issue("agent", "new")
    problems = preflight(site.agent.process.pid, status=1)["PROBLEM"]
    assert [text for text in problems if "executor 'before'" in text and ", at " not in text]


def test_an_executor_that_verifies_nothing_is_listed_for_its_old_certificate(site, monkeypatch):
    """The agent verifies that certificate when it connects to the executor after a restart."""
    verify_only_servers(monkeypatch, "master", "agent")
    site.start()
    run_reading_once(site, "before")
    site.issue("executor", "old")

    found = preflight(site.agent.process.pid, status=0)
    assert "not checked: TLS from the running executor 'before'" in str(found["warning"])
    # Only the connection to the real executor counts as a success.
    (success,) = [text for text in found["ok"] if "executor 'before'" in text]
    assert ", at " in success and "more" not in success


def test_a_certificate_that_only_v0_executors_need_is_checked_too(site):
    site.start(http_command_executor="true")
    assert warnings(site, "a TLS handshake") == []

    extensions = pki.leaf("DNS:localhost") + "extendedKeyUsage=clientAuth\n"
    pki.issue(site.directory / "executor/own", "localhost", extensions, ca=site.directory / "old")

    (line,) = warnings(site, "a TLS handshake with new executors")
    assert "Docker executor" in line
