"""No CNI address is leaked, and none is released early, when the machine reboots or the agent is killed or replaced."""

import json
import pathlib
import shutil
import subprocess
from collections.abc import Iterator

import pytest

from formats.machine import BRIDGE, GATEWAY, SUBNET, own_network
from harness import cgroups, http
from harness.batch import Json
from harness.cluster import BIN_DIR
from harness.linux_agent import LinuxAgent, linux_agent
from harness.long import long
from harness.reboot import powered_off, reboot
from harness.waiting import eventually

PLUGINS = pathlib.Path("/usr/lib/cni")
WHY_NOT = cgroups.why_not() if (PLUGINS / "bridge").exists() else "not installed: containernetworking-plugins"
pytestmark = [pytest.mark.skipif(bool(WHY_NOT), reason=str(WHY_NOT)), pytest.mark.ours_only("1.11.0 leaks these addresses")]
#: `bridge`, unless a file beside it says otherwise: COMMAND.hangs, CONTAINER.hangs or CONTAINER.fails.
WRAPPER = f"""#!/bin/sh
cd "$(dirname "$0")"
input=$(cat)
exec 3>&1 4>&1 5>&1 6>&1 7>&1 8>&1 9>&1
echo "$CNI_COMMAND $CNI_CONTAINERID" >> calls
while [ -e "$CNI_COMMAND.hangs" ] || [ -e "$CNI_CONTAINERID.hangs" ]; do sleep 0.05; done
[ ! -e "$CNI_CONTAINERID.fails" ] || exit 1
(while [ -e daemon.hangs ]; do sleep 0.05; done) >&- 2>&- 3>&- 4>&- 5>&- 6>&- 7>&- 8>&- 9>&- &
output=$(echo "$input" | {PLUGINS}/bridge)
status=$?
echo "$output"
exit $status
"""


def on(*networks: str) -> Json:
    return {"type": "MESOS", "network_infos": [{"name": name} for name in networks]}


class Host:
    """An agent with the networks `web`, which has three addresses, and `mapped`, a list with both port mappers."""

    def __init__(self, site: LinuxAgent, files: pathlib.Path) -> None:
        self.site, self.agent, self.files = site, site.agent, files
        self.records = site.agent.work_dir / "isolators/network/cni_records"
        self.attached = site.agent.directory / "run/isolators/network/cni"

    def start(self, container: Json) -> tuple[str, str]:
        """The IDs of a running task and of its container."""
        task = self.site.launch("sleep 1000", container)
        return task, self.site.reaches(task, "TASK_RUNNING")["container_status"]["container_id"]["value"]

    def leases(self) -> list[str]:
        """The container of each leased address."""
        return sorted(path.read_text().partition("\n")[0] for path in self.files.glob("leases/*/10.*"))

    def calls(self, text: str) -> int:
        return (self.files / "calls").read_text().count(text)

    def until_clean(self) -> None:
        eventually(lambda: not [*self.records.glob("*"), *self.attached.glob("*")], 30, "all containers are detached")
        assert not self.leases()


@pytest.fixture
def host(tmp_path: pathlib.Path) -> Iterator[Host]:
    def bridge(kind: str, first: int) -> Json:
        addresses = {"subnet": SUBNET, "rangeStart": f"10.77.0.{first}", "rangeEnd": f"10.77.0.{first + 2}"}
        return {"type": kind, "bridge": BRIDGE, "ipam": {"type": "host-local", "dataDir": str(tmp_path / "leases")} | addresses}

    mapper = {"type": "mesos-cni-port-mapper", "chain": "MAPPED", "delegate": bridge("bridge", 20)}
    portmap = {"type": "portmap", "capabilities": {"portMappings": True}, "snat": False}
    networks: dict[str, Json] = {"web": bridge("wrapper", 10), "mapped": {"plugins": [mapper, portmap]}}
    (tmp_path / "networks").mkdir()
    for name, network in networks.items():
        (tmp_path / "networks" / name).write_text(json.dumps({"cniVersion": "1.0.0", "name": name} | network))
    (tmp_path / "wrapper").write_text(WRAPPER)
    (tmp_path / "wrapper").chmod(0o755)
    flags: Json = {"network_cni_plugins_dir": f"{PLUGINS}:{BIN_DIR}:{tmp_path}", "network_cni_config_dir": tmp_path / "networks"}
    with own_network(), linux_agent(ip="0.0.0.0", advertise_ip=GATEWAY, **flags) as site:
        yield Host(site, tmp_path)
        for file in tmp_path.glob("*.hangs"):
            file.unlink()


def test_after_a_reboot_addresses_are_released_with_the_configuration_that_leased_them(host: Host) -> None:
    container = on("web", "mapped")
    container["network_infos"][1]["port_mappings"] = [{"host_port": 31007, "container_port": 80}]
    _, id = host.start(container)
    assert host.leases() == [id, id]
    with powered_off(host.agent):
        for action in ("--flush", "--delete-chain"):  # in the fixture's network namespace
            subprocess.run(["iptables", "-w", "-t", "nat", action], check=True)
        for file in host.files.glob("networks/*"):
            file.unlink()
    host.until_clean()


@pytest.mark.parametrize("checkpoints", [pytest.param("kept", marks=long), "lost"])
def test_a_del_that_hangs_or_fails_delays_no_other_and_completes_later(host: Host, checkpoints: str) -> None:
    hung, failing, _ = sorted(host.start(on("web"))[1] for _ in range(3))
    faults = [host.files / f"{hung}.hangs", host.files / f"{failing}.fails"]
    with powered_off(host.agent):
        for file in faults:
            file.touch()
        if checkpoints == "lost":
            shutil.rmtree(host.agent.work_dir / "meta/slaves/latest/frameworks")
    eventually(lambda: host.leases() == [hung, failing] and host.calls(f"DEL {failing}") > 1, 30, "one DEL is done and one is repeated")
    for file in faults:
        file.unlink()
    host.until_clean()


@long
@pytest.mark.parametrize("others", ["return", "hang"])
def test_the_first_launch_after_a_reboot_waits_briefly_for_a_free_address(host: Host, others: str) -> None:
    faults = [host.files / f"{host.start(on('web'))[1]}.hangs" for _ in range(3)]
    with powered_off(host.agent):
        for file in faults:
            file.touch()
    task = host.site.launch("true", on("web"))
    host.site.logs("waits for the addresses of ended containers")
    for file in faults if others == "return" else faults[:1]:
        file.unlink()
    host.site.reaches(task, "TASK_FINISHED")


@long
def test_a_record_replaces_files_that_a_power_cut_has_emptied(host: Host) -> None:
    host.start(on("web"))
    with powered_off(host.agent, keep_runtime_dir=True):
        for file in [*host.attached.rglob("network.*"), host.files / "networks/web", host.records / "aB3dE6"]:
            file.write_text("")
    host.until_clean()


def test_after_a_rollback_stale_records_go_and_running_containers_get_one(host: Host) -> None:
    """Older agents neither write nor remove records."""
    (task, ended), (_, running) = host.start(on("web")), host.start(on("web"))
    stale = (host.records / ended).read_bytes()
    host.site.kill(task)
    eventually(lambda: not (host.attached / ended).exists(), 30, "the container is detached")
    (host.records / ended).write_bytes(stale)
    (host.records / running).unlink()
    host.site.restart()
    eventually(lambda: [path.name for path in host.records.iterdir()] == [running], 30, "only the running container has a record")
    assert host.leases() == [running] and not host.calls(f"DEL {running}")
    reboot(host.agent)
    host.until_clean()


@long
def test_an_address_stays_leased_while_its_interface_exists_in_another_root_directory(host: Host) -> None:
    task, id = host.start(on("web"))
    host.site.restart(network_cni_root_dir_persist="true")
    host.site.kill(task)
    host.site.until_idle()
    assert host.leases() == [id]
    reboot(host.agent)
    host.until_clean()


@pytest.mark.parametrize("command", ["ADD", pytest.param("DEL", marks=long)])
def test_del_follows_a_plugin_that_outlives_the_agent_but_not_its_daemon(host: Host, command: str) -> None:
    for name in (command, "daemon"):
        (host.files / f"{name}.hangs").touch()
    task = host.site.launch("true", on("web"))
    if command == "DEL":
        host.site.reaches(task, "TASK_FINISHED")
    eventually(lambda: host.calls(command), 30, "the plugin is called")
    before = host.calls("DEL")
    host.site.restart()
    host.site.logs("which an earlier agent started")
    host.site.batch.wait([task])
    assert host.calls("DEL") == before
    (host.files / f"{command}.hangs").unlink()
    host.until_clean()
    assert host.calls("DEL") == before + 1 and (host.files / "leases/web/last_reserved_ip.0").exists()


@long
@pytest.mark.parametrize("restart", [False, True])
def test_an_id_is_not_used_again_until_its_address_is_released(host: Host, restart: bool) -> None:
    _, parent = host.start(on())

    def call(name: str, **fields: Json) -> int:
        body = {"container_id": {"value": "child", "parent": {"value": parent}}} | fields
        return int(http.post_json(host.agent.address, "/api/v1", {"type": f"{name.upper()}_CONTAINER", f"{name}_container": body}).status)

    def launch(network: str) -> bool:
        return call("launch", command={"value": "sleep 1000"}, container=on(network)) == 200

    assert launch("web")
    (fault := host.files / f"{parent}.child.fails").touch()
    assert (call("kill"), call("wait")) == (200, 200)
    if restart:
        host.site.restart()
    assert not launch("mapped")
    fault.unlink()
    host.until_clean()
    eventually(lambda: launch("mapped"), 30, "the ID is free")
    assert host.leases() == [f"{parent}.child"]


@pytest.mark.parametrize("plugin", ["host-device", pytest.param("sbr", marks=long)])
def test_a_plugin_that_needs_the_lost_namespace_leaves_no_address_or_record(host: Host, plugin: str) -> None:
    ipam = {"type": "host-local", "subnet": "10.79.0.0/24", "dataDir": str(host.files / "leases")}
    subprocess.run(["ip", "link", "add", "card0", "type", "veth", "peer", "name", "card1"], check=True)
    plugins = {
        "host-device": [{"type": "host-device", "device": "card0", "ipam": ipam}],
        "sbr": [{"type": "bridge", "bridge": "second0", "isGateway": True, "ipam": ipam}, {"type": "sbr"}],
    }
    (host.files / "networks/second").write_text(json.dumps({"cniVersion": "1.0.0", "name": "second", "plugins": plugins[plugin]}))
    _, id = host.start(on("web", "second"))
    assert host.leases() == [id, id]
    reboot(host.agent)
    host.until_clean()
