"""Updates and takeovers of `mesos run`, and how `mesos service`, doctor and the UI show them."""
# ruff: noqa: F811

import contextlib
import signal
import socket
import time

import pytest

from harness import cgroups, http
from harness.browser import chromium, window  # noqa: F401
from harness.cli import Mesos
from harness.cluster import Cluster
from harness.linux_agent import linux_agent
from harness.long import long
from harness.scripted_registry import Registry, refusal
from harness.v1_scheduler import V1Scheduler
from harness.waiting import eventually
from suites.tools.support.run_site import site  # noqa: F401

pytestmark = [
    pytest.mark.needs("mesos", *Cluster.HELPERS),
    pytest.mark.ours_only("the tools are ours"),
]


def serve(site, replicas, options="", after=None):
    if after:
        after.terminate()
        after.wait(60)
    return site.serve("web", replicas, f"--update {options}")


def states(site):
    """The words of the table, and the two fields of the JSON."""
    (listed,) = site.mesos.json("service list")
    row = site.mesos("service list").splitlines()[1]
    return row.split()[2], listed["state"], listed["update"]


def findings(site):
    return {one["id"]: one for one in http.get_json(site.master.address, "/doctor")["findings"]}


@pytest.mark.open_cluster("the browser has no client certificate")
def test_a_failed_update_is_shown_everywhere_until_the_rollback(site, window):
    site.start()
    process, _ = serve(site, 1)
    before = site.settle("web", 1)

    process, _ = serve(site, 1, "--cpus 100", after=process)
    eventually(lambda: states(site) == ("updating", "healthy", "updating"))
    assert "service_updates_stuck" not in findings(site)
    window.open(f"http://{site.master.address}/#/services")
    window.see("updating (version", 60)

    process, _ = serve(site, 1, "--uri /missing", after=process)
    assert "update of web has failed" in site.mesos("service show web --wait", status=1)
    assert states(site) == ("update-failed", "unhealthy", "failed")
    (line,) = findings(site)["service_updates_stuck"]["evidence"]
    assert "has failed, and 1 old replica remains" in line
    window.see("update failed (version", 60)

    serve(site, 1, after=process)
    assert site.mesos.json("service show web --wait")["update"] is None
    assert "service_updates_stuck" not in findings(site)
    assert site.settle("web", 1) == before


def test_the_log_explains_a_failed_update_that_has_no_old_replica(site):
    site.start()
    process, sees = serve(site, 1, "--cpus 100")
    sees("Waiting for an offer")

    for text in ("Update failed at", "Update failed earlier"):
        process, sees = serve(site, 1, "--uri /missing", after=process)
        log = sees("To try again")
        assert text in log and "No old replica remains" in log
    assert "has failed" in site.mesos("service show web --wait", status=1)


@long
def test_an_update_without_room_stalls(site):
    site.start(agent_ping_timeout="1secs", max_agent_ping_timeouts=600)
    process, _ = serve(site, 1)
    site.settle("web", 1)

    serve(site, 1, "--cpus 100", after=process)
    assert "no progress" in site.mesos("service show web --wait", status=6)
    assert states(site) == ("update-stalled", "unhealthy", "stalled")
    eventually(lambda: "Finding service_updates_stuck started" in site.master.log(), 60)


@long
def test_an_update_replaces_two_replicas_on_a_deactivated_agent(site):
    site.start()
    process, _ = serve(site, 2)
    site.settle("web", 2)
    site.add_agent()
    site.mesos("agent deactivate node1 --yes")

    serve(site, 2, "--env VERSION=2", after=process)
    site.mesos("service show web --wait")
    assert list(site.healthy("web").values()) == ["node2"] * 2


def test_an_update_with_a_fixed_port_and_a_repeated_attribute_needs_no_advice(site):
    site.start(agents=0)
    site.add_agent(attributes="disk:ssd;disk:hdd")
    options = "--port 31500 --on disk:ssd"
    process, _ = serve(site, 1, options)
    site.settle("web", 1)

    _, sees = serve(site, 1, f"{options} --env VERSION=2", after=process)
    assert "listen on $PORT" not in sees("Update complete")


def test_force_takes_over_from_a_silent_process_and_restarts_are_no_flapping(site):
    site.start()
    silent, silent_sees = serve(site, 1)
    before = site.settle("web", 1)

    silent.send_signal(signal.SIGSTOP)
    refused, sees = serve(site, 1)
    assert refused.wait(60) == 1
    sees("add --force")

    process, sees = serve(site, 1, "--force")
    sees("1/1 healthy")
    silent.send_signal(signal.SIGCONT)
    assert silent.wait(60) == 0
    silent_sees(f"Another 'mesos run' on {socket.gethostname()} has taken over service web")
    assert site.healthy("web") == before
    assert len(site.tasks("web")) == 1


@pytest.mark.parametrize("kind", ["job", "service"])
def test_a_takeover_that_no_other_mesos_run_made_is_a_failure(site, kind):
    """With the process's own labels, the master's error is that of its own late SUBSCRIBE."""
    site.start()
    process = site.start_job() if kind == "job" else serve(site, 1)[0]
    eventually(site.tasks, 60)

    response = http.post_json(site.master.address, "/api/v1", {"type": "GET_FRAMEWORKS"}).json()
    (listed,) = response["get_frameworks"]["frameworks"]
    with contextlib.closing(V1Scheduler(site.master.address, **listed["framework_info"])) as other:
        other.subscribe()
        assert process.wait(60) == 1


def test_a_wait_ends_at_its_time_limit_and_takes_no_name_for_one(site):
    site.start()
    site.serve("web", 1, command=("sleep", "3600"))
    assert "web is not ready after 1s" in site.mesos("service show --wait=1s web", status=6)

    with site.mesos.running("service show --wait web") as (_, sees):
        sees("Waiting for web")


@long
@pytest.mark.parametrize("fights", [False, True])
def test_restarts_are_flapping_only_if_processes_displace_each_other(site, fights):
    site.start()
    process, _ = serve(site, 1)
    site.settle("web", 1)

    # Doctor reports 5 subscriptions that span 10 s.
    count, end = 0, time.monotonic() + 13
    while count < 6 or time.monotonic() < end:
        process, sees = serve(site, 1, "--force" * fights, after=None if fights else process)
        sees("1/1 healthy")
        count += 1

    assert ("frameworks_flapping" in findings(site)) == fights


@long
@pytest.mark.skipif(bool(cgroups.why_not()), reason=str(cgroups.why_not()))
def test_an_update_fails_rather_than_start_the_stored_image(tmp_path):
    flags = {"isolation": "filesystem/linux,docker/runtime", "image_providers": "docker"}
    with Registry() as registry, linux_agent(docker_store_dir=tmp_path / "store", **flags) as node:
        node.batch.scheduler.close()
        mesos = Mesos(tmp_path, node.agent.master)
        image = registry.publish("shop", registry.docker_manifest())
        line = f"run --update --name shop --replicas 1 --pull --image {image}"
        command = ["--", "sh", "-c", "sleep 900"]
        with mesos.running(f"{line} --env BUILD=1", *command) as (_, sees):
            sees("1/1 running")
        (before,) = mesos.json("service show shop")["tasks"]

        registry.script = lambda _: refusal(404, "manifest unknown")
        with mesos.running(f"{line} --env BUILD=2", *command) as (_, sees):
            assert "has failed" in mesos("service show shop --wait", status=1)
            assert "stored image" not in sees("Update failed")
        assert [task["id"] for task in mesos.json("service show shop")["tasks"]] == [before["id"]]

        # A missing replica starts from the store, but that is no complete update.
        mesos(f"task kill {before['id']} --yes")
        eventually(lambda: mesos.json("service show shop")["replicas"] == 0)
        with mesos.running(f"{line} --env BUILD=3", *command) as (_, sees):
            sees("stored image, which may be old")
            assert "has failed" in mesos("service show shop --wait", status=1)
