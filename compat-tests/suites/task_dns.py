"""Name resolution on CNI networks when the host uses systemd-resolved."""

import contextlib
import json
import os
import re

import pytest

from formats.machine import BRIDGE, GATEWAY, SUBNET, own_network
from harness import cni, plain_image
from harness.linux_agent import linux_agent
from harness.long import current_system
from harness.resolver import ResolvedHost, dns_server
from harness.waiting import eventually

WHY_NOT = cni.why_not() or plain_image.why_not()
pytestmark = [pytest.mark.ours_only("Apache Mesos gives tasks the address of the stub"), pytest.mark.skipif(bool(WHY_NOT), reason=str(WHY_NOT))]
UPLINK, EXPLICIT = "10.76.0.1", "10.76.0.2"
ANSWERS = {UPLINK: "10.79.0.1", EXPLICIT: "10.79.0.2"}
LOOKUP = r"/bin/busybox nslookup -type=a db.shop.test. | /bin/busybox tee -a lookups | grep -o '10\.79\..*'"


@pytest.fixture(scope="module", params=["files", pytest.param("real", marks=current_system)])
def host(request):
    with own_network(), dns_server(UPLINK, ANSWERS[UPLINK]), dns_server(EXPLICIT, ANSWERS[EXPLICIT]):
        with contextlib.closing(ResolvedHost(request.param == "real")) as made:
            made.configure(UPLINK, "first.test")
            yield made


@pytest.fixture(scope="module")
def agent(host, tmp_path_factory):
    networks, directory = tmp_path_factory.mktemp("networks"), tmp_path_factory.mktemp("dns")
    dns = {"dns": {"nameservers": [EXPLICIT]}}
    for number, (name, more) in enumerate({"plain": {}, "with-dns": dns, "with-flag": {}}.items(), 1):
        ipam = {"type": "host-local", "subnet": SUBNET, "rangeStart": f"10.77.0.{50 * number}", "routes": [{"dst": "0.0.0.0/0"}], "dataDir": str(directory)}
        (networks / name).write_text(json.dumps({"cniVersion": "0.3.1", "name": name, "type": "bridge", "bridge": BRIDGE, "isGateway": True, "ipam": ipam} | more))
    default = json.dumps({"mesos": [{"network_mode": "CNI", "network_name": "with-flag"} | dns]})
    with linux_agent(prefix=[*host.enter, "sh", "-c", 'umask 077 && exec "$@"', "sh"], ip=GATEWAY, default_container_dns=default,
                     network_cni_config_dir=networks, network_cni_plugins_dir=cni.PLUGINS, **plain_image.flags(directory)) as made:
        yield made


def on(network):
    return {"type": "MESOS", "network_infos": [{"name": network}]}


def test_tasks_resolve_names_before_and_after_the_hosts_file_is_replaced(host, agent, tmp_path):
    (tmp_path / "own").write_text(f"nameserver {EXPLICIT}\n")
    volume = {"volumes": [{"host_path": str(tmp_path / "own"), "container_path": "/etc/resolv.conf", "mode": "RO"}]}
    cases = [(on("plain"), UPLINK), (on("with-dns"), EXPLICIT), (on("with-flag"), EXPLICIT), (on("plain") | volume, EXPLICIT)]
    covers_links = [int(number) for number in re.findall(r"\d+", os.uname().release)[:2]] >= [5, 2]
    cases = [(container | plain_image.IN_IMAGE, server) for container, server in cases] + cases * covers_links
    if host.real:
        cases += [(None, UPLINK), (plain_image.IN_IMAGE, UPLINK)]
    command = f"{LOOKUP}; echo waits; until test -e go; do sleep 0.1; done; {LOOKUP}"
    names = [agent.launch(command, container, user="nobody") for container, _ in cases]
    eventually(lambda: all("waits" in agent.output(name) for name in names), 60, "all tasks have made their first lookup")
    file = host.root / "etc/resolv.conf"
    with open(file) as before:
        host.configure(UPLINK, "second.test")
        assert os.fstat(before.fileno()).st_ino != file.stat().st_ino and "127.0.0.53" in file.read_text()
    for sandbox in agent.agent.work_dir.glob("slaves/*/frameworks/*/executors/*/runs/latest"):
        print((sandbox / "lookups").read_text(), (sandbox / "stderr").read_text()[-200:])
        (sandbox / "go").touch()
    agent.batch.wait(names)
    assert [agent.output(name).split() for name in names] == [[ANSWERS[server], "waits", ANSWERS[server]] for _, server in cases]
    assert "search second.test" in agent.run("cat /etc/resolv.conf", on("plain"))


@pytest.mark.parametrize(("text", "warnings"), [(f"nameserver 127.0.0.53\nnameserver\t{EXPLICIT} # spare\n", 0), (f"#nameserver {EXPLICIT}\nnameserver ::1\n", 1)],
                         ids=["reachable", "local"])
def test_any_other_file_is_copied_with_a_warning_if_its_servers_are_unreachable(host, agent, text, warnings):
    host.stop_resolved()
    host.replace("stub-resolv.conf", text)
    logged = len(agent.agent.log())
    assert agent.run("cat /etc/resolv.conf", on("plain")) == text
    assert agent.agent.log()[logged:].count("cannot reach the host's name servers") == warnings
