"""Docker tasks and clusterd's CNI support, under this build's agent and under a simulated agent of clusterd."""

import json

import pytest

from harness import dockerd
from harness.cgroups import why_not
from harness.cluster import BIN_DIR, Cluster
from harness.docker_tasks import container, daemon  # noqa: F401
from harness.linux_agent import linux_agent

REASON = why_not() or dockerd.why_not()
pytestmark = [pytest.mark.skipif(bool(REASON), reason=str(REASON)), pytest.mark.ours_only("deliberate differences: see docs/differences.md")]
#: What agents of clusterd pass to the Docker executor in addition, in one release or another.
PASSED = "--cleanup_log_files=0 --enable_cgroupsv2=false --enable_cgroups_v2=true --initialize_driver_logging=true --logbufsecs=0 --quiet=false"


@pytest.fixture(scope="module", params=["ours", "clusterd"])
def site(request, tmp_path_factory):
    networks, helpers = tmp_path_factory.mktemp("networks"), tmp_path_factory.mktemp("helpers")
    for name in ("overlay", "bridge"):
        (networks / f"{name}.conf").write_text(json.dumps({"name": name, "type": "bridge"}))
    (networks / "ignored.conf").write_text(json.dumps({"name": "ignored", "type": "bridge", "ignoredByDockerTasks": True}))
    flags = {"network_cni_plugins_dir": helpers, "network_cni_config_dir": networks}
    if request.param == "clusterd":
        for name in {*Cluster.HELPERS} - {"mesos-docker-executor"}:
            (helpers / name).symlink_to(BIN_DIR / name)
        added = f"{PASSED} --network_cni_plugins_dir={helpers} --network_cni_config_dir=/nowhere:{networks}"
        (helpers / "mesos-docker-executor").write_text(f'#!/bin/sh\nexec {BIN_DIR}/mesos-docker-executor "$@" {added}\n')
        (helpers / "mesos-docker-executor").chmod(0o755)
        flags = {"launcher_dir": helpers}
    with linux_agent(None, containerizers="docker", docker_socket=dockerd.SOCKET, **flags) as made:
        yield made


def on(mode, name):
    return container(network=mode, more={"network_infos": [{"name": name}]})


@pytest.mark.parametrize("site", ["ours"], indirect=True)
def test_by_default_a_task_runs_without_its_cni_network_and_with_a_warning(site):
    warning = "runs without the CNI network 'overlay'"
    output = site.run("ls /sys/class/net; cat $MESOS_SANDBOX/stderr", on("BRIDGE", "overlay"))
    assert "eth0" in output and "eth1" not in output and warning in output
    site.logs(warning)
    site.restart(docker_cni="false")
    assert warning not in site.run("cat $MESOS_SANDBOX/stderr", on("BRIDGE", "overlay"))


@pytest.mark.parametrize("site", ["clusterd"], indirect=True)
def test_under_clusterds_agent_a_task_that_needs_cni_fails_and_does_not_start(site):
    before = set(dockerd.docker("ps", "-aq").split())
    message = site.refusal(on("BRIDGE", "overlay"))
    assert "needs the CNI network 'overlay'" in message and "clusterd" in message and "ignoredByDockerTasks" in message
    assert set(dockerd.docker("ps", "-aq").split()) <= before


@pytest.mark.parametrize("mode, name", [("BRIDGE", "not-cni"), ("BRIDGE", "ignored"), ("USER", "bridge"), ("HOST", "overlay")])
def test_a_task_that_does_not_need_cni_runs(site, mode, name):
    assert site.run("echo ran", on(mode, name)) == "ran\n"
