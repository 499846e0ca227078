"""The guide to tasks and services runs as written, and prints what it shows."""

import contextlib
import shlex

import pytest

from harness import cgroups
from harness.cli import Mesos
from harness.cluster import Cluster, start_master
from harness.linux_agent import linux_agent
from harness.long import long
from harness.procedures import printed
from harness.scripted_registry import Registry, layer, programs
from harness.shown_output import steps, without_run_progress

pytestmark = [
    pytest.mark.needs("mesos", *Cluster.HELPERS),
    pytest.mark.ours_only("the guide shows our agents' messages"),
    pytest.mark.skipif(bool(cgroups.why_not()), reason=str(cgroups.why_not())),
]
TOLERANCE = {"varying": [r"node\d"], "optional": ["^Waiting for"]}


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


@long
def test_each_step_prints_what_the_guide_shows(mesos, registry):
    with contextlib.ExitStack() as service:
        for step in steps("guides/services.md"):
            script = step.script.replace("https://files.example.com", f"http://{registry.address}")
            if "--replicas" in script:
                service.close()
                line = script.replace("\\\n", "")
                _, wait = service.enter_context(mesos.running(*shlex.split(line)[1:]))
                step.check(lambda wait=wait: wait(""), **TOLERANCE)
            else:
                step.check(without_run_progress(printed(mesos, script)), **TOLERANCE)
