"""Docker tasks on CNI networks (--docker_cni), with a real Docker daemon and real plugins."""

import json
import shutil
from pathlib import Path

import pytest

from formats.machine import BRIDGE, SUBNET
from harness import cgroups, docker_tasks, dockerd, http
from harness.docker_tasks import container, daemon  # noqa: F401
from harness.linux_agent import linux_agent
from harness.long import long
from harness.reboot import powered_off
from harness.waiting import eventually

PLUGINS = Path("/usr/lib/cni")
REASON = cgroups.why_not() or dockerd.why_not() or (not (PLUGINS / "bridge").exists() and "not installed: containernetworking-plugins")
pytestmark = [pytest.mark.skipif(bool(REASON), reason=str(REASON)), pytest.mark.ours_only("1.11.0 does not attach Docker tasks")]
#: `bridge`, except that the next call hangs after a file `hang` appears, until `hung` is removed. With `fail`, ADD fails at its end.
WRAPPER = f"""#!/bin/sh
cd "$(dirname "$0")"
input=$(cat)
mv hang hung 2>/dev/null && while [ -e hung ]; do sleep 0.05; done
output=$(echo "$input" | {PLUGINS}/bridge)
status=$?
echo "$CNI_COMMAND" >> calls
[ "$CNI_COMMAND" = ADD ] && [ -e fail ] && echo "out of luck" && exit 1
echo "$output"
exit $status
"""
SERVER = "echo hello > /tmp/index.html; httpd -f -h /tmp"
HAS_ETH1 = {"type": "COMMAND", "command": {"value": "ip address show eth1"}, "delay_seconds": 0, "grace_period_seconds": 0, "consecutive_failures": 1}


def on(name="web", mode="BRIDGE", **info):
    return container(network=mode, parameters=[{"key": "stop-signal", "value": "KILL"}], more={"network_infos": [{"name": name} | info]})


def address_in(status):
    [network] = status["container_status"]["network_infos"]
    [address] = network["ip_addresses"]
    return address["ip_address"]


class Host:
    def __init__(self, site, files):
        self.site, self.agent, self.files = site, site.agent, files

    def leases(self):
        return sorted(path.name for path in self.files.glob("leases/*/10.*"))

    def serves(self, task):
        address = address_in(self.site.reaches(task, "TASK_RUNNING"))
        assert address in self.leases()
        assert eventually(lambda: http.get_plain(f"{address}:80", "/")).text == "hello\n"
        return task

    def start(self, **more):
        return self.serves(self.site.launch(SERVER, on(), **more))

    def start_hung(self):
        (self.files / "hang").touch()
        task = self.site.launch(SERVER, on())
        eventually((self.files / "hung").exists, 60, "the plugin is called")
        self.site.reaches(task, "TASK_STARTING")
        return task

    def until_clean(self):
        eventually(lambda: not list(self.agent.directory.glob("*/isolators/network/docker_cni*/*")), 60, "all tasks are detached")
        assert not self.leases()


@pytest.fixture
def host(tmp_path):
    ipam = {"type": "host-local", "dataDir": str(tmp_path / "leases"), "subnet": SUBNET, "routes": [{"dst": "0.0.0.0/0"}]}
    plugin = {"type": "wrapper", "bridge": BRIDGE, "ipam": ipam}
    chain = {"plugins": [plugin, {"type": "portmap", "capabilities": {"portMappings": True}}]}
    (tmp_path / "networks").mkdir()
    for name, network in {"web": plugin, "bridge": chain, "ignored": plugin | {"ignoredByDockerTasks": True}}.items():
        (tmp_path / "networks" / name).write_text(json.dumps({"cniVersion": "1.0.0", "name": name} | network))
    (tmp_path / "wrapper").write_text(WRAPPER)
    (tmp_path / "wrapper").chmod(0o755)
    flags = {"network_cni_plugins_dir": f"{PLUGINS}:{tmp_path}", "network_cni_config_dir": tmp_path / "networks", "docker_cni": "true"}
    with linux_agent(containerizers="docker,mesos", docker_socket=dockerd.SOCKET, **flags) as site:
        yield Host(site, tmp_path)
        (tmp_path / "hung").unlink(missing_ok=True)
    dockerd.docker("rm", "-f", *dockerd.names(), check=False)


def test_a_task_keeps_its_reported_address_until_it_is_killed_although_the_flag_was_removed(host):
    task = host.start(check=HAS_ETH1)
    eventually(lambda: host.site.reaches(task, "TASK_RUNNING").get("healthy"), 30, "the task is healthy")
    del host.agent.flags["docker_cni"]
    host.site.restart()
    host.site.kill(host.serves(task))
    host.until_clean()
    assert (host.files / "calls").read_text().split() == ["ADD", "DEL"]


def test_a_hung_plugin_holds_up_only_its_task_which_can_be_killed(host):
    hung = host.start_hung()
    host.site.kill(host.start())
    host.site.kill(hung)
    assert "TASK_RUNNING" not in host.site.batch.states(hung)
    host.site.until_idle()
    (host.files / "hung").unlink()
    host.until_clean()


def test_a_failed_plugin_fails_the_task(host):
    (host.files / "fail").touch()
    task = host.site.launch(SERVER, on())
    assert "out of luck" in host.site.reaches(task, "TASK_FAILED")["message"]
    assert "TASK_RUNNING" not in host.site.batch.states(task) and not dockerd.docker("ps", "-q")
    host.until_clean()


@long
@pytest.mark.parametrize("flags", [{}, {"docker_cni": "false", "containerizers": "mesos"}], ids=["same flags", "without Docker"])
def test_a_reboot_releases_the_address(host, flags):
    host.start()
    with powered_off(host.agent):
        host.agent.reap()
        dockerd.docker("kill", *dockerd.docker("ps", "-q").split(), check=False)
        host.agent.flags |= flags
        assert host.leases()
    host.until_clean()


@long
def test_a_task_that_ends_while_the_agent_is_down_is_released(host):
    host.start()
    host.agent.kill()
    dockerd.docker("kill", *dockerd.docker("ps", "-q").split())
    host.site.restart()
    host.site.until_idle()
    host.until_clean()


@long
def test_an_orphan_keeps_its_address_as_long_as_it_runs(host):
    task = host.start()
    host.agent.kill()
    shutil.rmtree(host.agent.work_dir / "meta/slaves/latest/frameworks")
    address = address_in(host.site.reaches(task, "TASK_RUNNING"))
    host.site.restart(docker_kill_orphans="false")
    host.site.kill(host.start())
    assert http.get_plain(f"{address}:80", "/").text == "hello\n"
    host.site.restart(docker_kill_orphans="true")
    host.site.until_idle()
    host.until_clean()


@long
def test_a_restarted_agent_completes_an_interrupted_attachment(host):
    task = host.start_hung()
    host.site.restart()
    (host.files / "hung").unlink()
    host.serves(task)
    assert len(host.leases()) == 1


@long
def test_a_task_that_ends_before_it_is_attached_finishes(host):
    (host.files / "hang").touch()
    for command in ("true", "sleep 2"):
        host.site.run(command, on())
    host.site.until_idle()
    for name in ("hang", "hung"):
        (host.files / name).unlink(missing_ok=True)
    host.until_clean()


@long
def test_lists_and_namesakes_of_docker_networks_are_attached_and_ignored_networks_are_not(host):
    host.serves(host.site.launch(SERVER, on("bridge", "USER")))
    assert address_in(host.site.reaches(host.site.launch(SERVER, on("ignored")), "TASK_RUNNING")).startswith("10.78.")
    assert "Host port 22 " in host.site.refusal(on("bridge", port_mappings=[{"host_port": 22, "container_port": 80}]))


@long
def test_an_executor_in_a_container_reports_the_address(host):
    docker_tasks.make_mesos_image("compat/mesos:1")
    host.site.restart(docker=shutil.which("docker"), docker_mesos_image="compat/mesos:1", containerizers="docker")
    host.site.kill(host.start())
    host.until_clean()
