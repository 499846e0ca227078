"""Spark, without checkpointing or a failover timeout, finishes a job while its links are reset."""

import contextlib
import json
import subprocess

import pytest

from harness import http, java, tls
from harness.cluster import Cluster, OurAgent, OurMaster
from harness.long import long
from harness.ports import free_port
from harness.tls import certificates  # noqa: F401
from harness.waiting import eventually
from suites.frameworks.support import spark
from suites.frameworks.support.resetting_proxy import ResettingProxy

pytestmark = [long, pytest.mark.ours_only("1.11.0 ends the job"), java.installed]

CREDENTIAL = {"principal": "spark", "secret": "test"}
RESET_SECONDS = 5
MAX_RESETS = 120


class Site:
    """Each program advertises the port of a proxy, so all links pass through one."""

    def __init__(self, stack):
        self.stack = stack
        self.proxies = []
        self.environment = {}
        self.master_flags = {}
        self.agent_flags = {"resources": Cluster.RESOURCES}
        self.settings = {}

    def secure(self, keys, directory):
        self.environment = {
            "LIBPROCESS_SSL_ENABLED": "true",
            "LIBPROCESS_SSL_KEY_FILE": str(keys / "key"),
            "LIBPROCESS_SSL_CERT_FILE": str(keys / "certificate"),
            "LIBPROCESS_SSL_CA_FILE": str(keys / "ca"),
            "LIBPROCESS_SSL_VERIFY_SERVER_CERT": "true",
            "LIBPROCESS_SSL_REQUIRE_CLIENT_CERT": "true",
        }
        self.agent_flags["executor_environment_variables"] = json.dumps(self.environment)

        (directory / "one.json").write_text(json.dumps(CREDENTIAL))
        (directory / "all.json").write_text(json.dumps({"credentials": [CREDENTIAL]}))
        self.master_flags = {
            "credentials": directory / "all.json",
            "authenticate_agents": "true",
            "authenticate_frameworks": "true",
        }
        self.agent_flags["credential"] = directory / "one.json"
        self.settings = {f"spark.mesos.{key}": value for key, value in CREDENTIAL.items()}

    def place(self):
        """The port and the environment of another program."""
        proxy = self.stack.enter_context(contextlib.closing(ResettingProxy(free_port())))
        self.proxies.append(proxy)
        advertised = {"LIBPROCESS_ADVERTISE_PORT": str(proxy.port)}
        return {"port": proxy.target, "environment": self.environment | advertised}

    def submit(self, master):
        place = self.place()
        arguments = ["--master", f"mesos://{master}", *spark.options(self.settings)]
        arguments += [spark.PROGRAMS / "spark_sum.py", 30, 2]
        variables = place["environment"] | {"LIBPROCESS_PORT": str(place["port"])}
        job = spark.Program("spark-submit", *arguments, **variables)
        return self.stack.enter_context(contextlib.closing(job))


@pytest.fixture(params=["plain", "secured"])
def site(request, certificates, tmp_path, monkeypatch):  # noqa: F811
    with contextlib.ExitStack() as stack:
        site = Site(stack)
        if request.param == "secured":
            site.secure(certificates, tmp_path)
            monkeypatch.setattr(http, "TLS", tls.client(certificates))
        yield site


def metric(master, name):
    return http.get_json(master.address, "/metrics/snapshot")[f"master/{name}"]


def test_a_job_finishes_while_all_links_are_reset_every_five_seconds(site, daemons):
    master = daemons(OurMaster(site.master_flags, **site.place())).start()
    address = f"127.0.0.1:{site.proxies[0].port}"
    for _ in range(2):
        daemons(OurAgent(address, site.agent_flags, **site.place())).start(wait=False)
    eventually(lambda: metric(master, "slaves_active") == 2, 60, "the agents register")

    # An executor reaches its agent through the proxy too, and does not resume that connection.
    for proxy in site.proxies[1:]:
        proxy.spare_clients_except(master.process.pid)
    job = site.submit(address)
    eventually(lambda: "Framework registered" in job.log, 180, "Spark registers")

    for _ in range(MAX_RESETS):
        with contextlib.suppress(subprocess.TimeoutExpired):
            job.process.wait(RESET_SECONDS)
            break
        for proxy in site.proxies:
            proxy.reset()

    assert job.result() == spark.SUM
    assert metric(master, "tasks_lost") == metric(master, "tasks_failed") == 0
    assert metric(master, "messages_reregister_slave") == 0
    assert job.log.count("Resumed the link") >= 5
    for proxy in site.proxies[1:]:
        assert master.log().count(f"Resumed the link to 127.0.0.1:{proxy.port} ") >= 5
