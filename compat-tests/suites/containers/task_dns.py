"""Name resolution on CNI networks when the host uses systemd-resolved."""

import contextlib
import json
import os
import pathlib
import re
import subprocess

import pytest

from formats.machine import BRIDGE, GATEWAY, SUBNET, own_network
from harness import cni
from harness.linux_agent import linux_agent
from harness.long import current_system
from harness.waiting import eventually
from harness import plain_image
from suites.containers.support.resolver import ResolvedHost, dns_server

WHY_NOT = cni.why_not() or plain_image.why_not()
pytestmark = [pytest.mark.ours_only("Apache Mesos gives tasks the address of the stub"), pytest.mark.skipif(bool(WHY_NOT), reason=str(WHY_NOT))]
UPLINK, EXPLICIT = "10.76.0.1", "10.76.0.2"
ANSWERS = {UPLINK: "10.79.0.1", EXPLICIT: "10.79.0.2"}
HAS_MOVE_MOUNT = [int(number) for number in re.findall(r"\d+", os.uname().release)[:2]] >= [5, 2]
LOOKUP = r"/bin/busybox nslookup -type=a db.shop.test. | grep -o '10\.79\..*'"


@pytest.fixture(scope="module", params=["files", pytest.param("real", marks=current_system)])
def host(request):
    with own_network(), dns_server(UPLINK, ANSWERS[UPLINK]), dns_server(EXPLICIT, ANSWERS[EXPLICIT]):
        # Otherwise the bridge's MAC address changes with its ports, which cuts off running tasks.
        subprocess.run(["ip", "link", "set", BRIDGE, "address", "02:00:00:00:00:01"], check=True)
        with contextlib.closing(ResolvedHost(request.param == "real")) as made:
            made.configure(UPLINK, "first.test")
            yield made


@pytest.fixture(scope="module")
def agent(host, tmp_path_factory):
    networks, directory = tmp_path_factory.mktemp("networks"), tmp_path_factory.mktemp("dns")
    dns = {"dns": {"nameservers": [EXPLICIT]}}
    search = {"dns": {"search": ["own.test"]}}
    for number, (name, more) in enumerate({"plain": {}, "with-dns": dns, "with-flag": {}, "with-search": search}.items(), 1):
        ipam = {
            "type": "host-local",
            "subnet": SUBNET,
            "rangeStart": f"10.77.0.{50 * number}",
            "routes": [{"dst": "0.0.0.0/0"}],
            "dataDir": str(directory),
        }
        (networks / name).write_text(
            json.dumps({"cniVersion": "0.3.1", "name": name, "type": "bridge", "bridge": BRIDGE, "isGateway": True, "ipam": ipam} | more)
        )
    default = json.dumps({"mesos": [{"network_mode": "CNI", "network_name": "with-flag"} | dns]})
    with linux_agent(
        prefix=[*host.enter, "sh", "-c", 'umask 077 && exec "$@"', "sh"],
        ip=GATEWAY,
        default_container_dns=default,
        network_cni_config_dir=networks,
        network_cni_plugins_dir=cni.PLUGINS,
        **plain_image.flags(directory),
    ) as made:
        yield made


def on(network):
    return {"type": "MESOS", "network_infos": [{"name": network}]}


def test_a_search_list_without_servers_applies_while_the_servers_follow_the_host(host, agent):
    show = "grep -e ^search -e ^nameserver /etc/resolv.conf"
    name = agent.launch(f"{show}; until grep -q {EXPLICIT} /etc/resolv.conf; do sleep 0.1; done; {show}", on("with-search") | plain_image.IN_IMAGE)
    eventually(lambda: agent.output(name), 60, "the task has read its file")
    host.configure(EXPLICIT, "second.test")
    try:
        agent.reaches(name, "TASK_FINISHED")
    finally:
        host.configure(UPLINK, "first.test")
    assert agent.output(name).splitlines() == [f"nameserver {UPLINK}", "search own.test", f"nameserver {EXPLICIT}", "search own.test"]


def test_tasks_resolve_names_before_and_after_the_hosts_file_is_replaced(host, agent, tmp_path):
    (tmp_path / "own").write_text(f"nameserver {EXPLICIT}\n")
    volume = {"volumes": [{"host_path": str(tmp_path / "own"), "container_path": "/etc/resolv.conf", "mode": "RO"}]}
    cases = [(on("plain"), UPLINK), (on("with-dns"), EXPLICIT), (on("with-flag"), EXPLICIT), (on("plain") | volume, EXPLICIT)]
    cases = [(container | plain_image.IN_IMAGE, server) for container, server in cases] + cases * HAS_MOVE_MOUNT
    command = f"{LOOKUP}; echo waits; until test -e go; do sleep 0.1; done; {LOOKUP}"
    names = [agent.launch(command, container, user="nobody") for container, _ in cases]
    eventually(lambda: all("waits" in agent.output(name) for name in names), 60, "all tasks have made their first lookup")
    file = host.root / "etc/resolv.conf"
    with open(file) as before:
        host.configure(UPLINK, "second.test")
        assert os.fstat(before.fileno()).st_ino != file.stat().st_ino and "127.0.0.53" in file.read_text()
    for sandbox in agent.agent.work_dir.glob("slaves/*/frameworks/*/executors/*/runs/latest"):
        (sandbox / "go").touch()
    agent.batch.wait(names)
    assert [agent.output(name).split() for name in names] == [[ANSWERS[server], "waits", ANSWERS[server]] for _, server in cases]
    assert "search second.test" in agent.run("cat /etc/resolv.conf", on("plain"))
    assert "nameserver 127.0.0.53" in agent.run("cat /etc/resolv.conf", plain_image.IN_IMAGE)


@pytest.mark.skipif(not HAS_MOVE_MOUNT, reason="needs Linux 5.2")
def test_a_task_gets_its_files_back_after_the_host_replaces_them_in_etc(host, agent):
    name = agent.launch("echo $$; exec sleep 600", on("with-dns") | {"hostname": "shop"}, user="nobody")
    inside = pathlib.Path("/proc", eventually(lambda: agent.output(name), 30, "the task runs").strip(), "root/etc")
    replace = "cd /etc; for name in hosts $(readlink resolv.conf) resolv.conf; do cp -P $name $name.new; mv -T $name.new $name; done"

    def has_own(etc):
        return ["shop" in (etc / "hosts").read_text(), EXPLICIT in (etc / "resolv.conf").read_text()]

    subprocess.run([*host.enter, "sh", "-ec", replace], check=True)
    eventually(lambda: all(has_own(inside)), 10, "the agent restores both")
    agent.agent.kill()
    subprocess.run([*host.enter, "sh", "-ec", replace], check=True)
    assert not any(has_own(inside))
    agent.restart()
    eventually(lambda: all(has_own(inside)), 10, "the next agent restores both")
    assert not any(has_own(host.root / "etc"))
    agent.kill(name)


@pytest.mark.parametrize(
    ("text", "warnings"),
    [(f"nameserver 127.0.0.53\nnameserver\t{EXPLICIT} # spare\n", 0), (f"#nameserver {EXPLICIT}\nnameserver ::1\n", 1)],
    ids=["reachable", "local"],
)
def test_any_other_file_is_copied_with_a_warning_if_its_servers_are_unreachable(host, agent, text, warnings):
    host.stop_resolved()
    host.replace("stub-resolv.conf", text)
    logged = len(agent.agent.log())
    assert agent.run("cat /etc/resolv.conf", on("plain")) == text
    assert agent.agent.log()[logged:].count("cannot reach the host's name servers") == warnings


def test_running_tasks_follow_the_hosts_servers_unless_they_have_their_own(host, agent):
    host.stop_resolved()
    file, own = host.root / "etc/resolv.conf", f"nameserver {EXPLICIT}\n"
    file.write_text(own)
    cases = [("", on("plain")), ("", on("plain") | plain_image.IN_IMAGE), ("", on("with-dns")), ("echo edited >/etc/resolv.conf;", on("plain"))]
    names = [agent.launch(f"{edit} echo $$; exec sleep 600", container) for edit, container in cases]
    eventually(lambda: all(map(agent.output, names)), 30, "the tasks run")
    inside = [pathlib.Path("/proc", agent.output(name).strip(), "root/etc/resolv.conf") for name in names]

    def follow():
        return [path.read_text() for path in inside] == [file.read_text(), file.read_text(), own, "edited\n"]

    file.write_text("nameserver 10.76.0.100\n")
    eventually(follow, 10, "two tasks have the new server")
    agent.agent.kill()
    file.write_text(f"nameserver {UPLINK}\n")
    agent.restart()
    eventually(follow, 10, "the next agent updates them")
    for name in names:
        agent.kill(name)
