"""The guides to jobs, and to services on a command line, run as written."""

import contextlib
import os
import shlex
import signal

import pytest

from harness import cgroups
from harness.cli import Mesos
from harness.cluster import Cluster, start_master
from harness.linux_agent import linux_agent
from harness.long import long
from harness.procedures import printed
from harness.scripted_registry import Registry, layer, programs
from harness.shown_output import step, steps, without_run_progress

pytestmark = [
    pytest.mark.needs("mesos", *Cluster.HELPERS),
    pytest.mark.ours_only("the guide shows our agents' messages"),
    pytest.mark.skipif(bool(cgroups.why_not()), reason=str(cgroups.why_not())),
]
GUIDE = "guides/service-commands.md"
JOBS = "guides/jobs.md"
TOLERANCE = {"varying": [r"node\d", r"(?<=\[)\d+(?=])"], "optional": ["^Waiting for"]}


@pytest.fixture
def registry():
    with Registry() as registry:
        registry.publish("base", registry.docker_manifest(layer(programs("bin/httpd"))))
        manifest = registry.content["/v2/base/manifests/latest"]
        for tag in ("1.36", "1.37"):
            registry.content[f"/v2/busybox/manifests/{tag}"] = manifest
        registry.content["/count.sh"] = "text/plain", b'#!/bin/sh\nwc -l "$1"\n'
        registry.content["/orders.csv"] = "text/csv", b"order\n" * 250
        yield registry


@pytest.fixture
def mesos(daemons, registry, tmp_path):
    master = daemons(start_master("ours"))
    flags = {"isolation": "filesystem/linux,docker/runtime", "image_providers": "docker",
             "docker_registry": f"http://{registry.address}", "master": master}

    with contextlib.ExitStack() as stack:
        for name in ("node1", "node2"):
            agent = linux_agent(hostname=name, docker_store_dir=tmp_path / name, **flags)
            stack.enter_context(agent).batch.scheduler.close()
        yield Mesos(tmp_path, master.address)


def with_local_files(script, registry):
    return script.replace("https://files.example.com", f"http://{registry.address}")


def start(mesos, script):
    return mesos.running(*shlex.split(script.replace("\\\n", ""))[1:])


@long
def test_each_step_prints_what_the_guide_shows(mesos, registry):
    with contextlib.ExitStack() as service:
        for one in steps(JOBS) + steps(GUIDE):
            script = with_local_files(one.script, registry)
            # The suite `guide_database` runs the recurring job.
            if one.label in ("execute", "deploy", "try-job", "list-jobs"):
                continue

            if "--replicas" in script:
                service.close()
                _, wait = service.enter_context(start(mesos, script))
                one.check(lambda wait=wait: wait(""), **TOLERANCE)
                continue

            one.check(without_run_progress(printed(mesos, script)), **TOLERANCE)


@long
def test_the_deployment_script_succeeds_only_if_its_own_process_runs(mesos, tmp_path):
    script = f"cd {tmp_path}; trap 'echo $! >pid' EXIT\n{step(GUIDE, 'deploy').script}"
    with start(mesos, step(GUIDE, "start").script) as (_, sees):
        sees("2/2 healthy")
        printed(mesos, script, status=1)
        assert "already running" in (tmp_path / "web.log").read_text()

    try:
        printed(mesos, script)
        assert "Update complete" in (tmp_path / "web.log").read_text()
    finally:
        os.kill(int((tmp_path / "pid").read_text()), signal.SIGKILL)
