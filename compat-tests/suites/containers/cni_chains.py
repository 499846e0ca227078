"""Networks by CNI 1.0.0 with Debian's plugins: results with `ips`, and lists of plugins. All in a network namespace of its own."""

import ctypes
import json
import pathlib
import subprocess
import sys
from collections.abc import Iterator

import pytest

from harness import http
from harness.batch import Json
from harness.cluster import BIN_DIR
from harness.cni import PLUGINS, addresses, container, ip, nat, why_not
from harness.linux_agent import LinuxAgent, linux_agent
from harness.waiting import eventually

pytestmark = [pytest.mark.skipif(bool(why_not()), reason=str(why_not())), pytest.mark.ours_only("1.11.0 reads results of CNI 0.2 only")]
CLONE_NEWNET = 0x40000000
HOST = "10.77.0.1"
#: A plugin whose DEL records its previous result, and hangs or fails while a file of that name is beside it.
STUBBORN = f"""#!{sys.executable}
import json, os, pathlib, sys, time
here, previous = pathlib.Path(__file__).parent, json.dumps(json.load(sys.stdin).get("prevResult"))
if os.environ["CNI_COMMAND"] == "ADD":
    print(previous)
else:
    with open(here / "deletions", "a") as deletions:
        deletions.write(previous + "\\n")
    while (here / "hangs").exists():
        time.sleep(0.1)
    sys.exit((here / "fails").exists())
"""


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> pathlib.Path:
    directory = tmp_path_factory.mktemp("cni")

    def bridge(number: int) -> Json:
        ipam = {"type": "host-local", "subnet": f"10.77.{number}.0/24", "dataDir": str(directory), "routes": [{"dst": "0.0.0.0/0"}]}
        return {"type": "bridge", "bridge": f"cni{number}", "isGateway": True, "ipam": ipam}

    tuning = {"type": "tuning", "sysctl": {"net.core.somaxconn": "77"}, "dataDir": str(directory / "tuning")}
    portmap = {"type": "portmap", "capabilities": {"portMappings": True}, "snat": False}
    networks: dict[str, Json] = {
        "single.conf": bridge(1),
        "chained.conflist": {"plugins": [bridge(2), tuning, portmap]},
        "mapper.conflist": {"plugins": [{"type": "mesos-cni-port-mapper", "chain": "MAPPED", "delegate": bridge(3)}, tuning]},
        "versions.conflist": {"cniVersion": "9.0.0", "cniVersions": ["0.4.0", "1.0.0", "1.1.0", "9.0.0"], "plugins": [bridge(5), tuning]},
        "higher.conflist": {"cniVersion": "0.2.0", "cniVersions": ["0.4.0", "0.3.1"], "plugins": [bridge(6), tuning]},
        "future.conflist": {"cniVersion": "9.0.0", "cniVersions": ["8.0.0"], "plugins": [bridge(7)]},
        "stubborn.conflist": {"plugins": [bridge(8), {"type": "stubborn"}]},
        "broken.conflist": {"plugins": [bridge(4), tuning | {"sysctl": {"net.no.such": "1"}}]},
    }
    (directory / "plugins").mkdir()
    (directory / "plugins/stubborn").write_text(STUBBORN)
    (directory / "plugins/stubborn").chmod(0o755)
    for file, network in networks.items():
        text = json.dumps({"cniVersion": "1.0.0", "name": file.partition(".")[0]} | network, indent=1)
        (directory / file).write_text(text, encoding="utf-8-sig", newline="\r\n")
    return directory


@pytest.fixture(scope="module")
def site(files: pathlib.Path) -> Iterator[LinuxAgent]:
    """This thread moves into the namespace, and with it all that it starts."""
    libc = ctypes.CDLL(None)
    plugins = f"{PLUGINS}:{BIN_DIR}:{files}/plugins"
    flags = {"network_cni_plugins_dir": plugins, "network_cni_config_dir": files, "ip": "0.0.0.0", "advertise_ip": HOST}
    with pathlib.Path("/proc/thread-self/ns/net").open() as outside:
        assert libc.unshare(CLONE_NEWNET) == 0
        try:
            ip("link", "set", "lo", "up")
            ip("address", "add", f"{HOST}/32", "dev", "lo")
            with linux_agent(None, **flags) as made:
                yield made
        finally:
            assert libc.setns(outside.fileno(), CLONE_NEWNET) == 0


def mapped(network: str, port: int) -> Json:
    return dict(container({"name": network, "port_mappings": [{"host_port": port, "container_port": 8080}]}))


def test_the_address_of_a_result_is_in_the_status_and_in_etc_hosts(site: LinuxAgent) -> None:
    task = site.launch("cat /etc/hosts; ip -o -4 address show eth0", container("single", hostname="web"))
    [[address]] = addresses(site.reaches(task, "TASK_FINISHED"))
    assert f"\n{address} web\n" in site.output(task) and f"inet {address}/24" in site.output(task)


@pytest.mark.parametrize("network", ["chained", "mapper"])
def test_every_plugin_of_a_list_attaches_and_after_a_restart_detaches(site: LinuxAgent, files: pathlib.Path, network: str) -> None:
    task = site.launch(f"cat /proc/sys/net/core/somaxconn; exec {sys.executable} -m http.server 8080 >&2", mapped(network, 31007))
    [[address]] = addresses(site.reaches(task, "TASK_RUNNING"))
    assert eventually(lambda: http.get_plain(f"{HOST}:31007", "/out").text) == "77\n"
    assert (files / network / address).exists()
    site.restart()
    assert address in http.get(site.agent.address, "/containers").text
    site.kill(task)
    site.until_idle()
    assert "31007" not in nat() and not (files / network / address).exists()


@pytest.mark.parametrize(("network", "listed"), [("versions", {"1.0.0", "1.1.0"}), ("higher", {"0.4.0"})])
def test_the_highest_listed_version_that_the_plugins_support_is_used(site: LinuxAgent, network: str, listed: set[str]) -> None:
    supported = json.loads(subprocess.check_output([PLUGINS / "bridge"], env={"CNI_COMMAND": "VERSION"}, input=b"{}"))["supportedVersions"]
    task = site.launch("sleep 1000", container(network))
    site.reaches(task, "TASK_RUNNING")
    (result,) = site.agent.directory.glob(f"run/isolators/network/cni/*/{network}/eth0/network.info")
    assert json.loads(result.read_text())["cniVersion"] == max(listed.intersection(supported))
    site.kill(task)


def test_an_ipv6_address_is_reported_without_its_prefix(site: LinuxAgent, files: pathlib.Path) -> None:
    ipam = {"type": "host-local", "dataDir": str(files), "ranges": [[{"subnet": "10.77.9.0/24"}], [{"subnet": "fd00:77::/64"}]]}
    network = {"cniVersion": "1.0.0", "name": "dual", "type": "host-local", "ipam": ipam}
    (files / "dual.conf").write_text(json.dumps(network))
    assert addresses(site.reaches(site.launch("true", container("single", "dual")), "TASK_FINISHED"))[1] == ["10.77.9.2", "fd00:77::2"]


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ('{"name": "typo",\n"token": "hush",}', "syntax error at line 2"),
        ('{"name": "typo", "token": "hush", "type": "brigde"}', "failed to find CNI plugin 'brigde'"),
        ('{"nmae": "typo", "token": "hush", "type": "bridge"}', "name"),
    ],
)
def test_the_status_names_a_skipped_file_and_its_error(site: LinuxAgent, files: pathlib.Path, text: str, cause: str) -> None:
    (files / "typo.conf").write_text(text)
    message = site.refusal(container("typo"))
    (files / "typo.conf").unlink()
    assert "Unknown CNI network 'typo'" in message and cause in message.partition(f"{files}/typo.conf")[2] and "hush" not in message


def test_a_network_without_a_supported_version_says_so(site: LinuxAgent) -> None:
    assert "No version in 'cniVersion' or 'cniVersions' is supported by the agent" in site.refusal(container("future"))


def test_a_list_that_fails_halfway_gives_its_address_back(site: LinuxAgent, files: pathlib.Path) -> None:
    assert "tuning' failed to attach" in site.refusal(container("broken"))
    assert (files / "broken").is_dir() and not list(files.glob("broken/10.*"))


def test_a_repeated_del_omits_a_freed_address_and_does_not_block_the_recovery(site: LinuxAgent, files: pathlib.Path) -> None:
    plugins, attached = files / "plugins", site.agent.directory / "run/isolators/network/cni"
    (plugins / "fails").touch()
    try:
        site.run("true", container("stubborn"))
        eventually(lambda: (plugins / "deletions").read_text().count("\n") > 1, 60, "DEL is repeated")
        first, second, *_ = (plugins / "deletions").read_text().splitlines()
        assert "10.77.8." in first and second == "null" and not list(files.glob("stubborn/10.*"))
        site.until_idle()
        (plugins / "hangs").touch()
        site.restart()
        site.run("true", container("single"))
        assert list(attached.glob("*/stubborn"))
    finally:
        (plugins / "fails").unlink()
        (plugins / "hangs").unlink(missing_ok=True)
    eventually(lambda: not list(attached.glob("*/stubborn")), 60, "the container is detached")


def test_a_container_without_name_servers_gets_a_copy_of_the_hosts(site: LinuxAgent) -> None:
    look = "stat -L -c %d:%i /etc/resolv.conf; cat /etc/resolv.conf"
    outside, inside = subprocess.check_output(["sh", "-c", look], text=True).splitlines(), site.run(look, container("single")).splitlines()
    assert inside[0] != outside[0] and inside[1:] == outside[1:]


def test_only_ports_that_the_agent_offers_are_mapped(site: LinuxAgent) -> None:
    for network in ("mapper", "chained"):
        message = site.refusal(mapped(network, 80))
        assert "Host port 80 is not among the agent's ports" in message and "--disabled_guards=host_ports" in message
    site.until_idle()
    site.restart(disabled_guards="host_ports")
    site.run("true", mapped("mapper", 80))


def test_an_unreadable_saved_result_stops_neither_the_agent_nor_the_task(site: LinuxAgent) -> None:
    task = site.launch("sleep 1000", container("single"))
    site.reaches(task, "TASK_RUNNING")
    (saved,) = site.agent.directory.glob("run/isolators/network/cni/*/single/eth0/network.info")
    saved.write_text('{"ips": [')
    site.restart(executor_reregistration_timeout="8secs")
    assert site.batch.states(task)[-1] == "TASK_RUNNING"
    site.kill(task)
    eventually(lambda: not saved.exists(), 60, "the container has left the network")
