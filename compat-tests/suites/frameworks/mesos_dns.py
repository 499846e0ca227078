"""Mesos-DNS 0.6.0 (Go module): names of masters, agents and tasks, asked for with dig. It forwards no question to another resolver."""

import json
from collections.abc import Callable
from typing import Any

import pytest
from harness import http, messages
from harness.batch import Batch
from harness.cluster import CACHE, Cluster, Daemon, plain_environment
from harness.election import elect, enter, path, zookeeper  # noqa: F401
from harness.frameworks import output_of
from harness.long import long_with
from harness.ports import free_port
from harness.zookeeper import ZooKeeper

HOME = CACHE / "mesos-dns"
pytestmark = long_with(HOME)
ANY_MASTER = True


class MesosDns(Daemon):
    def __init__(self) -> None:
        super().__init__("mesos-dns", free_port())
        self.dns_port = free_port()

    def start(self, **masters: object) -> "MesosDns":
        listen = {"listener": "127.0.0.1", "port": self.dns_port, "httpListener": "127.0.0.1", "httpPort": self.port}
        settings = {"externalOn": False, "resolvers": [], "refreshSeconds": 1, **listen, **masters}
        (self.directory / "config.json").write_text(json.dumps(settings))
        self.spawn([HOME / "bin/mesos-dns", "-v=1"], plain_environment(), cwd=self.directory)
        self.until_up(lambda: http.get_json(self.address, "/v1/hosts/leader.mesos")[0]["ip"], 30, "knows the leader")
        return self

    def dig(self, name: str, kind: str = "A") -> list[str]:
        return output_of("dig", "@127.0.0.1", "-p", self.dns_port, "+short", "+noedns", name, kind).splitlines()

    def ports(self, service: str) -> list[int]:
        return sorted(int(record.split()[2]) for record in self.dig(service, "SRV"))


@pytest.fixture
def dns(daemons: Callable[[MesosDns], MesosDns]) -> MesosDns:
    return daemons(MesosDns())


def test_the_leader_and_its_agents_have_names(cluster: Cluster, dns: MesosDns) -> None:
    dns.start(masters=[cluster.master.address])
    assert dns.dig("leader.mesos") == dns.dig("slave.mesos") == ["127.0.0.1"]
    assert dns.ports("_leader._tcp.mesos") == [cluster.master.port]
    assert dns.ports("_slave._tcp.mesos") == [int(cluster.agent_address.partition(":")[2])]


def test_tasks_have_names_and_ports_as_long_as_they_run(cluster: Cluster, dns: MesosDns) -> None:
    dns.start(masters=[cluster.master.address])
    shop = Batch(cluster.master.address, "shop")
    shop.start("web", "sleep 1000", resources=messages.resources(0.1, 32, ports=[(31000, 31001)], role="dev"))
    ports = {"ports": [{"name": "sql", "number": 5432, "protocol": "tcp"}]}
    shop.start("t", "sleep 1000", discovery={"visibility": "CLUSTER", "name": "orders", "ports": ports})
    assert dns.until(lambda: dns.ports("_sql._orders._tcp.shop.mesos"), 20, "knows the port by its name") == [5432]
    assert dns.dig("web.shop.mesos") == dns.dig("orders.shop.mesos") == ["127.0.0.1"]
    assert dns.ports("_web._tcp.shop.mesos") == [31000, 31001]
    services = http.get_json(dns.address, "/v1/services/_web._tcp.shop.mesos")
    assert sorted((service["ip"], service["port"]) for service in services) == [("127.0.0.1", "31000"), ("127.0.0.1", "31001")]
    shop.scheduler.kill("web", cluster.agent_id)
    dns.until(lambda: not dns.dig("web.shop.mesos"), 20, "forgets the killed task")
    assert dns.dig("orders.shop.mesos") == ["127.0.0.1"]
    shop.scheduler.call("TEARDOWN")


def test_the_name_of_the_leader_follows_an_election(dns: MesosDns, zookeeper: ZooKeeper, path: str, elect: Any) -> None:  # noqa: F811
    first, second = elect(2)
    dns.start(zk=zookeeper.url(path))
    assert dns.ports("_leader._tcp.mesos") == [first.port]
    first.kill()
    dns.until(lambda: dns.ports("_leader._tcp.mesos") == [second.port], 60, "names the next leader")
