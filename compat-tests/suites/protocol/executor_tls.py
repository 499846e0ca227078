"""Executors set up TLS once, and then need no file and little CPU time to reach their agent."""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import time

import pytest

from harness import cgroups, guarded, pki
from harness.long import long
from harness.tls_cluster import HELPERS, settings, site  # noqa: F401
from harness.waiting import eventually

# ruff: noqa: F811
pytestmark = pytest.mark.needs("mesos-master", "mesos-agent", *HELPERS)
our_executors = pytest.mark.ours_only("it tests our executors")
both_apis = pytest.mark.parametrize("http", ["false", "true"], ids=["v0", "v1"])
#: For cases that do not test speed.
PATIENT = {"executor_reregistration_timeout": "15secs"}
#: The agent checks that it can reach this address before it asks an executor to reconnect.
ADVERTISED = {"ip": "0.0.0.0", "advertise_ip": "127.0.0.1"}


def relays(site):
    program = os.fsencode(site.helpers / "mesos-tls-relay")
    found = []
    for path in pathlib.Path("/proc").glob("[0-9]*"):
        try:
            if (path / "cmdline").read_bytes().startswith(program):
                found.append(int(path.name))
        except OSError:
            continue
    return found


@contextlib.contextmanager
def paused_relays(site):
    paused = relays(site)
    assert paused
    for relay in paused:
        os.kill(relay, signal.SIGSTOP)

    try:
        yield
    finally:
        for relay in relays(site):
            os.kill(relay, signal.SIGCONT)


def test_tasks_survive_a_restart_after_the_relay_and_the_certificates_are_deleted(site, target):
    site.start(target, **PATIENT)
    site.run(["command"])
    site.run(["pod"], pod=True)

    (site.helpers / "mesos-tls-relay").unlink()
    shutil.rmtree(site.directory / "executor")
    site.restart_agent()

    assert len(relays(site)) == 2
    site.assert_survived(["command", "pod"])
    eventually(lambda: not relays(site), 60, "the relays have exited")


@our_executors
def test_certificates_that_are_renewed_in_place_take_effect(site):
    site.start(**PATIENT)
    site.run(["command"])
    site.run(["pod"], pod=True)

    site.stop_agent()
    site.issue("agent", "new")
    site.issue("executor", "new")
    site.restart_agent()

    site.assert_survived(["command", "pod"])


@our_executors
def test_a_half_renewed_certificate_and_a_sigterm_for_the_relay_end_nothing(site):
    site.start(**PATIENT)
    site.run(["task"])

    shutil.copy(site.directory / "new.key", site.directory / "executor/own.key")
    os.kill(*relays(site), signal.SIGTERM)
    site.restart_agent()

    site.assert_survived(["task"])
    [stderr] = site.agent.work_dir.glob("slaves/*/frameworks/*/executors/task/runs/latest/stderr")
    assert stderr.read_text().count("Keeping the previous certificate") == 1


@our_executors
def test_a_task_survives_a_restart_after_its_ca_directory_is_emptied(site):
    cas = site.directory / "cas"
    cas.mkdir()
    name = pki.openssl("x509 -noout -hash -in", str(site.directory / "old")).strip()
    certificate = shutil.copy(site.directory / "old", cas / f"{name}.0")

    variables = settings(site.directory / "executor") | {"LIBPROCESS_SSL_CA_DIR": str(cas)}
    del variables["LIBPROCESS_SSL_CA_FILE"]
    site.start(executor_environment_variables=json.dumps(variables), **PATIENT)
    site.run(["task"])

    os.unlink(certificate)
    site.restart_agent()

    site.assert_survived(["task"])


@our_executors
def test_a_relay_that_was_killed_is_replaced(site):
    site.start(**PATIENT)
    site.run(["task"])

    os.kill(*relays(site), signal.SIGKILL)
    site.restart_agent()

    site.assert_survived(["task"])


@pytest.mark.ours_only("1.11.0 asks executors to reconnect only after its restart")
@pytest.mark.parametrize("flags", [{}, ADVERTISED], ids=["direct", "advertised"])
def test_a_task_survives_the_end_of_its_relay_without_a_restart(site, flags):
    site.start(**flags)
    site.run(["task"])

    os.kill(*relays(site), signal.SIGKILL)
    eventually(lambda: "has reconnected" in site.agent.log(), 60, "the executor has reconnected")

    site.assert_survived(["task"])


@pytest.mark.timed
@pytest.mark.ours_only("1.11.0 leaves the task in TASK_STAGING")
def test_a_task_fails_if_the_agent_refuses_its_executors_certificate(site):
    # The executor can register with this certificate, but the agent cannot connect to it.
    only_client = pki.leaf() + "extendedKeyUsage=clientAuth\n"
    pki.issue(site.directory / "executor/own", "localhost", only_client, ca=site.directory / "old")
    site.start(executor_registration_timeout="5secs")

    site.batch.launch(["task"], "true")

    [status] = site.batch.wait(["task"])
    assert status["state"] == "TASK_FAILED"
    assert "cannot connect to the executor" in status["message"]
    assert "certificate verify failed" in status["message"]


@pytest.mark.timed
@pytest.mark.ours_only("Apache Mesos has no TLS 1.3 with its OpenSSL")
def test_a_task_fails_if_its_executor_refuses_the_agents_certificate_with_tls_1_3(site):
    # The executor can register, because it accepts this certificate from a server.
    only_server = pki.leaf() + "extendedKeyUsage=serverAuth\n"
    pki.issue(site.directory / "agent/own", "localhost", only_server, ca=site.directory / "old")
    tls_1_3 = {"LIBPROCESS_SSL_ENABLE_TLS_V1_3": "true"}
    site.overrides = {
        "master": {"LIBPROCESS_SSL_REQUIRE_CLIENT_CERT": "false"},
        "agent": tls_1_3,
        "executor": tls_1_3,
    }
    site.start(executor_registration_timeout="5secs")

    site.batch.launch(["task"], "true")

    [status] = site.batch.wait(["task"])
    assert status["state"] == "TASK_FAILED"
    assert "cannot connect to the executor" in status["message"]
    assert "alert unsupported certificate" in status["message"]


@pytest.mark.ours_only("1.11.0 waits for two seconds")
def test_the_agent_waits_for_slow_handshakes_by_default(site):
    site.start()
    site.run(["command"])
    site.run(["pod"], pod=True)

    # After a rollback, the agent waits only this long.
    for relay in relays(site):
        environment = pathlib.Path(f"/proc/{relay}/environ").read_text().split("\0")
        assert "MESOS_SUBSCRIPTION_BACKOFF_MAX=2secs" in environment

    site.stop_agent()
    with paused_relays(site):
        site.agent.start(wait=False)
        eventually(lambda: "Sending reconnect request" in site.agent.log(), 60, "the agent waits")
        time.sleep(5)  # A busy agent can double the two seconds of the flag's default.
    site.agent.wait_reregistered()

    site.assert_survived(["command", "pod"])


@our_executors
def test_a_reregistration_timeout_that_is_set_applies(site):
    site.start(executor_reregistration_timeout="2secs")
    site.run(["task"])

    with paused_relays(site):
        site.restart_agent()
        [status] = site.batch.wait(["task"])

    assert status["message"] == "Executor did not reregister within 2secs"


@our_executors
def test_an_http_executor_gives_up_after_the_recovery_timeout(site):
    site.start(http_command_executor="true", recovery_timeout="1secs")
    site.run(["task"])

    site.stop_agent()

    eventually(lambda: not os.path.exists(f"/proc/{site.pid('task')}"), 60, "the task has ended")
    eventually(lambda: not relays(site), 60, "the relay has exited")


@our_executors
def test_an_executor_names_the_key_that_it_cannot_read(site):
    (site.directory / "executor/own.key").unlink()
    site.start(executor_shutdown_grace_period="1secs")

    site.batch.launch(["task"], "true")

    assert site.batch.wait(["task"])[0]["state"] == "TASK_FAILED"
    [stderr] = site.agent.work_dir.glob("slaves/*/frameworks/*/executors/task/runs/latest/stderr")
    assert f"Could not load key file '{site.directory}/executor/own.key'" in stderr.read_text()


@pytest.fixture
def cgroups_root():
    if reason := cgroups.why_not():
        pytest.skip(reason)

    name = f"executor-tls-{os.getpid()}"
    yield name
    guarded.remove_cgroups(name)


def restart_with_3_busy_tasks(site, cgroups_root, http, tasks, restarts, **flags):
    # A busy task's relay needs seconds to load a bundle of this size.
    bundle = site.text_of("new") * 150
    site.issue("executor", "old", bundle)
    site.start(launcher="linux", isolation="cgroups/cpu", cgroups_enable_cfs="true",
               cgroups_root=cgroups_root, resources="cpus:16;mem:8192", http_command_executor=http,
               **flags)

    # Otherwise all tasks together weigh as much as one process of another test, and on a loaded
    # machine they would get far less than their limits.
    weight, most = ("cpu.shares", "102400") if not cgroups.why_not_v1() else ("cpu.weight", "10000")
    (cgroups.hierarchy("cpu") / cgroups_root / weight).write_text(most)

    idle = [f"idle{number}" for number in range(tasks - 3)]
    busy = [f"busy{number}" for number in range(3)]
    site.run(idle)
    site.run(busy, "for i in 1 2 3 4; do while :; do :; done & done; wait")

    for restart in range(restarts):
        if restart == restarts // 2:
            site.issue("executor", "old", bundle)
        site.restart_agent()

        site.batch.pump()
        ended = [name for name in idle + busy if site.batch.states(name)[-1] != "TASK_RUNNING"]
        assert not ended, f"after restart {restart}"

    site.assert_survived(idle + busy)


@long
@pytest.mark.soak
@pytest.mark.timed
@our_executors
@both_apis
def test_20_restarts_lose_none_of_40_tasks_with_3_at_their_cpu_limit(cgroups_root, site, http):
    # After a rollback, the agent waits only this long for its executors.
    timeout = {"executor_reregistration_timeout": "2secs"}
    restart_with_3_busy_tasks(site, cgroups_root, http, tasks=40, restarts=20, **timeout)


@long
@our_executors
@both_apis
def test_a_small_machine_keeps_tasks_at_their_cpu_limit(cgroups_root, site, http):
    """The guest's emulated CPU needs over 15 s for the handshakes of 40 tasks: a known fault."""
    restart_with_3_busy_tasks(site, cgroups_root, http, tasks=8, restarts=6)
