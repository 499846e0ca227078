"""Containers with networks of their own (CNI, with Debian's plugins): their addresses and names, who reaches them, and what is left of
them; and ports on the network of the host that a container does not have."""
import json
import os
import pathlib
import shutil
import subprocess
import sys

import pytest

from formats.machine import own_network
from harness import http
from harness.bridges import BRIDGE_MAC
from harness.cgroups import no_cgroup_is_left, why_not as why_no_cgroups  # noqa: F401
from harness.cluster import BIN_DIR, SCRATCH, OurAgent, OurMaster
from harness.cni import PLUGINS, addresses, container, ip, nat, why_not
from harness.golden import steady
from harness.task_groups import launch, task
from harness.tasks import command_task
from harness.v1_scheduler import V1Scheduler, capabilities
from harness.v1_tasks import dev
from harness.waiting import eventually

PID = os.getpid()
ROOT = f"compat-{PID}"
BRIDGE, CHAIN = f"compat{PID}", f"COMPAT-{PID}"
PREFIX = "10.76.0"
HOST = f"{PREFIX}.1"
FILES = SCRATCH / f"networks-{PID}"
DNS = {"mesos": [{"network_mode": "CNI", "network_name": "plain", "dns": {"nameservers": ["192.0.2.53"], "search": ["a.test", "b.test"]}}]}
AGENT_FLAGS = dict(launcher="linux", isolation="cgroups/cpu,filesystem/linux", cgroups_root=ROOT, ip="0.0.0.0", advertise_ip=HOST,
                   network_cni_plugins_dir=f"{PLUGINS}:{BIN_DIR}", network_cni_config_dir=FILES / "config", default_container_dns=json.dumps(DNS))
ANY_MASTER = True
MULTI = capabilities("MULTI_ROLE", "PARTITION_AWARE", "RESERVATION_REFINEMENT")


pytestmark = pytest.mark.skipif(bool(why_not()), reason=str(why_not()))


def network(name, kind="bridge", subnet=f"{PREFIX}.0/25", **more):
    """A network whose members reach this machine at HOST."""
    addresses = {"type": "host-local", "subnet": subnet, "dataDir": str(FILES / "addresses"), "routes": more.pop("routes", [{"dst": "0.0.0.0/0"}])}
    return dict({"name": name, "type": kind, "bridge": BRIDGE, "isGateway": True, "ipam": addresses}, **more)


def configure(configuration):
    (FILES / "config").mkdir(parents=True, exist_ok=True)
    (FILES / "config" / configuration["name"]).write_text(json.dumps(configuration))


@pytest.fixture(scope="module", autouse=True)
def bridge():
    """The agent must be there for its containers before the first of them makes the bridge."""
    configure(network("plain"))
    configure(network("second", "ptp", f"{PREFIX}.128/25", routes=[], dns={"nameservers": ["192.0.2.54"], "domain": "c.test"}))
    configure({"name": "mapped", "type": "mesos-cni-port-mapper", "chain": CHAIN, "excludeDevices": [BRIDGE], "delegate": network("ignored")})
    with own_network():
        ip("link", "add", BRIDGE, "address", BRIDGE_MAC, "type", "bridge")
        ip("address", "add", f"{HOST}/25", "dev", BRIDGE)
        ip("link", "set", BRIDGE, "up")
        yield
    shutil.rmtree(FILES)


@pytest.fixture(scope="module", autouse=True)
def nothing_stays_mounted(bridge, cluster):
    yield
    eventually(lambda: f" {attached(cluster)}/" not in mounts(), 10, "no container's network is left")


def mounts():
    return pathlib.Path("/proc/self/mountinfo").read_text()


def runtime(cluster):
    return cluster.agent_work_dir.parent / "run"


def attached(cluster):
    """Where the agent writes down which container is in which network."""
    return runtime(cluster) / "isolators/network/cni"


def start(v1, command, *networks, scheduler=None, **more):
    scheduler = scheduler or v1(name="networks", roles=["compat"], capabilities=MULTI, checkpoint=True, failover_timeout=1000.0).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("t", offers[0], command, container=container(*networks, **more))])
    return scheduler


def run(cluster, v1, command, *networks, **more):
    """What a task wrote, and its last status."""
    scheduler = start(v1, f"({command}) > out 2>&1", *networks, **more)
    status = scheduler.update_to("t", ["TASK_FINISHED", "TASK_FAILED"])
    assert status["state"] == "TASK_FINISHED", status
    return cluster.read(scheduler.framework_id, "t", "out"), status


def test_a_task_has_the_address_that_its_statuses_tell(cluster, v1):
    # upstream: CniIsolatorTest.ROOT_INTERNET_CURL_LaunchCommandTask
    # upstream: CniIsolatorTest.ROOT_EnvironmentLibprocessIP
    asked = {"name": "plain", "labels": {"labels": [{"key": "k", "value": "v"}]}}
    seen, status = run(cluster, v1, "ip -o -4 address; echo $LIBPROCESS_IP; hostname; cat /etc/hostname; echo; cat /etc/hosts", asked)
    [info] = status["container_status"]["network_infos"]
    [address] = info.pop("ip_addresses")
    assert info == asked and address["protocol"] == "IPv4" and address["ip_address"].startswith(PREFIX), status
    interfaces, rest = seen.splitlines()[:2], seen.splitlines()[2:]
    name = status["container_status"]["container_id"]["value"]
    assert "127.0.0.1/8" in interfaces[0] and f" eth0    inet {address['ip_address']}/25" in interfaces[1], seen
    assert rest == ["0.0.0.0", name, name, "127.0.0.1 localhost", f"{address['ip_address']} {name}"]


def test_a_task_can_have_a_name_and_several_networks(cluster, v1, golden):
    # upstream: CniIsolatorTest.ROOT_OverrideHostname
    seen, status = run(cluster, v1, "hostname; cat /etc/resolv.conf; grep -o 'eth[01]' /proc/net/dev", "second", {}, "plain", hostname="web")
    assert len(addresses(status)) == 2 and seen.startswith("web\n"), (seen, status)
    golden.check("resolvers of two networks", sorted(seen.splitlines()))


def test_the_order_of_networks_for_etc_hosts_and_the_dns_domain(cluster, v1, target):
    subnets = {"red": "10.77.1", "blue": "10.77.2"}
    for name, subnet in subnets.items():
        configure(network(name, "ptp", f"{subnet}.0/24", routes=[], dns={"nameservers": ["192.0.2.54"], "domain": f"{name}.test"}))
    for first, last in (("red", "blue"), ("blue", "red")):
        scheduler = dev(v1).subscribe()
        seen, _ = run(cluster, v1, "grep web /etc/hosts; grep domain /etc/resolv.conf", first, "plain", last, hostname="web", scheduler=scheduler)
        scheduler.call("TEARDOWN")
        if target == "upstream":  # For these names, its hash map reverses the task's order.
            first, last = last, first
        assert seen.startswith(f"{subnets[first]}.") and seen.endswith(f" web\ndomain {last}.test\n"), seen


def test_a_task_without_a_network_is_in_that_of_its_agent(cluster, v1):
    seen, status = run(cluster, v1, f"ip -o link show {BRIDGE}; hostname", {"labels": {"labels": [{"key": "k"}]}}, hostname="ignored")
    assert BRIDGE in seen and seen.endswith(f"\n{os.uname().nodename}\n") and addresses(status) == [[HOST]], (seen, status)


def test_what_is_written_down_of_a_network_is_gone_with_the_task(cluster, v1, golden):
    # upstream: CniIsolatorTest.ROOT_VerifyCheckpointedInfo
    scheduler = start(v1, "sleep 1000", "plain")
    status = scheduler.update_to("t", "TASK_RUNNING")["container_status"]
    directory, [[address]] = attached(cluster) / status["container_id"]["value"], addresses({"container_status": status})
    golden.check("files", sorted(str(path.relative_to(directory)) for path in directory.glob("**/*")))
    given = json.loads((directory / "plain/network.conf").read_text())
    golden.check("arguments of a plugin", given["args"])
    assert json.loads((directory / "plain/eth0/network.info").read_text())["ip4"]["ip"] == f"{address}/25"
    assert f" {directory}/ns " in mounts() and list((FILES / "addresses/plain").glob(address))
    [shown] = [c for c in http.get_json(cluster.agent_address, "/slave(1)/containers") if c["container_id"] == directory.name]
    assert shown["status"]["network_infos"] == status["network_infos"]
    assert shown["statistics"]["net_tx_packets"] > 0 and shown["statistics"]["net_rx_dropped"] == 0, shown
    scheduler.kill("t", cluster.agent_id)
    scheduler.update_to("t", "TASK_KILLED")
    eventually(lambda: not directory.exists(), 10, "nothing is written down any more")
    assert str(directory) not in mounts() and not list((FILES / "addresses/plain").glob(address))


@pytest.mark.parametrize("why, networks", [("unknown", ["no-such-network"]), ("twice", ["plain", "plain"]), ("broken", ["broken"])])
def test_a_network_that_cannot_be_had_fails_the_task(cluster, v1, golden, why, networks):
    # upstream: CniIsolatorTest.ROOT_FailedPlugin
    configure(network("broken", bridge="lo"))
    status = start(v1, "true", *networks).update_to("t", "TASK_FAILED")
    golden.check(f"a network that is {why}", [status["reason"], steady(status["message"])])


@pytest.mark.needs("mesos-cni-port-mapper")
def test_a_port_of_the_machine_leads_to_one_of_the_container(cluster, v1):
    # upstream: CniIsolatorPortMapperTest.ROOT_IPTABLES_NC_PortMapper
    port = 31007
    server = f"{sys.executable} -m http.server 8080"
    mapped = {"name": "mapped", "port_mappings": [{"host_port": port, "container_port": 8080}]}
    scheduler = start(v1, f"echo hello > index.html; exec {server}", mapped)
    scheduler.update_to("t", "TASK_RUNNING")
    assert eventually(lambda: http.get_plain(f"{HOST}:{port}", "/index.html").text) == "hello\n"
    assert f"--dport {port}" in nat()
    scheduler.kill("t", cluster.agent_id)
    scheduler.update_to("t", "TASK_KILLED")
    eventually(lambda: f"--dport {port}" not in nat(), 10, "the rule is gone")


def test_the_tasks_of_a_group_share_the_network_of_their_executor(cluster, v1):
    # upstream: DefaultExecutorCniTest.ROOT_VerifyContainerIP
    check = {"type": "HTTP", "http": {"port": 8080}, "delay_seconds": 0, "interval_seconds": 0.1, "grace_period_seconds": 20}
    show = "(ip -o -4 address show eth0; hostname; cat /etc/hosts; echo $LIBPROCESS_IP) > out"
    scheduler = launch(dev(v1).subscribe(), task("server", f"exec {sys.executable} -m http.server 8080", health_check=check),
                       task("other", f"{show}; sleep 1000"), container=container("plain", hostname="both"))
    statuses = [scheduler.update_to(name, "TASK_RUNNING") for name in ("server", "other")]
    [[address]] = addresses(statuses[0])
    assert addresses(statuses[1]) == [[address]] and address.startswith(PREFIX)
    scheduler.wait("UPDATE", lambda e: e["update"]["status"].get("healthy"))
    parent = statuses[1]["container_status"]["container_id"]
    out = cluster.sandbox(scheduler.framework_id, "group") / "containers" / parent["value"] / "out"
    seen = eventually(lambda: len(out.read_text().splitlines()) == 5 and out.read_text(), 10, "the task has looked around").splitlines()
    assert f"inet {address}/" in seen[0] and seen[1:] == ["both", "127.0.0.1 localhost", f"{address} both", "0.0.0.0"], seen
    scheduler.kill("other", cluster.agent_id)
    scheduler.update_to("server", "TASK_KILLED")
    eventually(lambda: not list(attached(cluster).iterdir()), 10, "nothing is written down any more")


@pytest.mark.parametrize("meanwhile", ["nothing", "the task dies", "the machine restarts"])
def test_an_agent_that_comes_back_knows_the_networks_of_its_containers(cluster, v1, meanwhile):
    # upstream: CniIsolatorTest.ROOT_SlaveRecovery
    # upstream: CniIsolatorTest.ROOT_CleanupAfterReboot
    if cluster.in_process:
        pytest.skip("the agent is a part of its master's process")
    scheduler = start(v1, "sleep 1000", "plain")
    status = scheduler.update_to("t", "TASK_RUNNING")["container_status"]
    directory = attached(cluster) / status["container_id"]["value"]
    cluster.agent.kill()
    if meanwhile != "nothing":
        os.kill(status["executor_pid"], 9)
    if meanwhile == "the machine restarts":
        subprocess.run(["umount", directory / "ns"], check=True)
    cluster.agent.start()
    if meanwhile == "nothing":
        [shown] = http.get_json(cluster.agent_address, "/slave(1)/containers")
        assert shown["status"]["network_infos"] == status["network_infos"] and directory.exists()
        scheduler.kill("t", cluster.agent_id)
    scheduler.update_to("t", "TASK_KILLED" if meanwhile == "nothing" else "TASK_FAILED")
    eventually(lambda: not directory.exists(), 10, "nothing is written down any more")
    assert str(directory) not in mounts() and not [p for p in (FILES / "addresses/plain").iterdir() if p.name.startswith(PREFIX)]


@pytest.mark.ours_only("the released 1.11.0 was built without network/ports")
def test_a_container_that_listens_on_a_port_that_it_does_not_have_is_ended(daemons):
    # upstream: NetworkPortsIsolatorTest.ROOT_NC_AllocatedPorts
    # upstream: NetworkPortsIsolatorTest.ROOT_NC_UnallocatedPorts
    flags = dict(launcher="linux", isolation="network/ports", cgroups_root=ROOT, container_ports_watch_interval="100ms",
                 check_agent_port_range_only="true", enforce_container_ports="true")
    master = daemons(OurMaster()).start()
    daemons(OurAgent(master.address, flags=flags)).start()
    scheduler = V1Scheduler(master.address, name="ports", roles=["compat"], capabilities=MULTI).subscribe()
    offers = scheduler.offers()
    tasks = [command_task(f"on-{port}", offers[0], f"exec {sys.executable} -m http.server {port} --bind 127.0.0.1") for port in (31006, 31005)]
    tasks[0]["resources"].append({"name": "ports", "type": "RANGES", "ranges": {"range": [{"begin": 31006, "end": 31006}]},
                                  "allocation_info": {"role": "compat"}})
    before = scheduler.mark()
    scheduler.accept(offers, [{"type": "LAUNCH", "launch": {"task_infos": tasks[:1]}}], filters={"refuse_seconds": 0.0})
    assert eventually(lambda: http.get_plain("127.0.0.1:31006", "/").status) == 200
    scheduler.launch(scheduler.offers(since=before), tasks[1:])
    container = scheduler.update("on-31005", "TASK_STARTING")["container_status"]["container_id"]["value"]
    status = scheduler.update_to("on-31005", "TASK_FAILED")
    assert status["reason"] == "REASON_CONTAINER_LIMITATION", status
    assert status["message"].endswith(f"Container {container} is listening on unallocated port(s): [31005-31005]"), status
    assert http.get_plain("127.0.0.1:31006", "/").status == 200
    scheduler.call("TEARDOWN", expect=None)
    scheduler.close()
