"""The runbook for the proxy. Its outages need no machines of their own."""

import contextlib
import sys

import pytest

from harness.cluster import Cluster
from harness.long import long
from harness.ports import free_port
from harness.procedures import printed
from harness.waiting import eventually
from suites.tools.support.load_balancer import Client, LoadBalancer, needs_haproxy, ports
from suites.tools.support.run_site import Site
from suites.tools.support.runbook_reader import Reader

pytestmark = [
    long,
    pytest.mark.ours_only("the manual is ours"),
    pytest.mark.open_cluster("the harness has no certificate for the agent's address"),
    pytest.mark.needs("mesos", *Cluster.HELPERS),
    needs_haproxy,
]
HOST = "shop.example.com"


class ProxySite(Site):
    balancer: LoadBalancer
    status: int

    def serve_on(self, ip):
        words = "--name web --replicas 1 --update --port --health-tcp --health-interval=1s"
        words += " --health-timeout=1m --health-start-period=10m -- sh -c"
        return self.run(words, f"exec {sys.executable} -m http.server --bind {ip} $PORT")[0]

    def shell(self, script, _machine):
        script = script.replace("localhost:8080", self.balancer.address)
        script = script.replace("localhost:9180", f"127.0.0.1:{self.status}")
        return printed(self.mesos, f"{script.strip()} || true")

    @contextlib.contextmanager
    def runbook(self, name, *remedies):
        yield Reader(self.shell, self.shell, name, remedies)


def test_a_wrong_role_and_a_program_on_the_loopback_address_are_found(daemons, tmp_path):
    with contextlib.ExitStack() as stack:
        site = ProxySite(daemons, tmp_path, stack)
        site.start(agents=0)
        site.add_agent(resources=ports(), ip="0.0.0.0", advertise_ip="127.0.0.2")
        scheduler = site.serve_on("127.0.0.1")
        site.settle("web", 1)

        site.status = free_port(keep=True)
        top = f"status = {site.status}\n"
        balancer = LoadBalancer(site.mesos, "web", top=top, host=HOST, role="shop")
        site.balancer = stack.enter_context(balancer)

        with site.runbook("proxy-returns-503", "The master lists no such task") as page:
            page.see("see")
            eventually(lambda: "lists no such task" in site.shell(page.script("cause"), ""), 60)
            assert "web" in page.type("mesos service list")
            balancer.reload(balancer.routes.replace('"shop"', '"*"'))

        with site.runbook("proxy-returns-503", "The connection is refused") as page:
            assert "listens only on 127.0.0.1" in page.see("cause", varying=[r"(?<=\.com)[ :].*(?=\))"])
            balancer.sees("listens only on 127.0.0.1")
            scheduler.terminate()
            scheduler.wait(60)
            site.serve_on("0.0.0.0")

            client = Client(balancer.address, HOST)
            eventually(lambda: client.request() or client.answered, 180, interval=0.5)
            client.connection.close()
