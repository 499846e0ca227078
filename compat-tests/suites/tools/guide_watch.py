"""The guide to watching services runs as written, with Debian's Prometheus and node exporter."""
# ruff: noqa: F811

import contextlib
import json
import re
import shlex
import shutil
import threading
import time
import urllib.parse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from formats.machine import own_network
from harness import dockerd, http, messages, pki, privileges
from harness.cluster import REPOSITORY, Cluster, Daemon, plain_environment
from harness.docker_tasks import REASON
from harness.election import path, zookeeper  # noqa: F401
from harness.ensemble import run
from harness.long import long
from harness.ports import free_port
from harness.procedures import blocks, printed
from harness.shown_output import step
from harness.v1_tasks import dev
from harness.waiting import eventually
from harness.zookeeper import ElectedMaster
from suites.tools.support.load_balancer import SERVER, Client, LoadBalancer, needs_haproxy, ports
from suites.tools.support.pages import expect
from suites.tools.support.patching import patch_round, start_machines
from suites.tools.support.run_site import site  # noqa: F401

pytestmark = [
    long,
    pytest.mark.needs("mesos", *Cluster.HELPERS),
    pytest.mark.ours_only("Apache Mesos lists no targets"),
]
GUIDE = "guides/watch-services.md"
PACKAGED = REPOSITORY / "scripts/packaging/monitoring"
ROUTE = "/prometheus-targets"
HOSTS = ["node1", "node2", "node3"]


def installed(program):
    return pytest.mark.skipif(not shutil.which(program), reason=f"not installed: {program}")


class Prometheus:
    """It has the jobs of the manual, with this cluster's addresses and shorter intervals."""

    def __init__(self, daemons, masters, scraped, *jobs):
        (config,) = blocks("operate/logs.md", "yaml")
        head, _, _ = config.replace("/usr/share/mesos/monitoring", str(PACKAGED)).rpartition("[")
        config = f"global: {{scrape_interval: 3s}}\n{head}{scraped}\n"
        config += "".join(jobs).replace("masters:5050", masters).replace("10s", "2s")

        self.server = daemons(Daemon("prometheus", free_port()))
        (self.server.directory / "config").write_text(config)
        command = ["prometheus", "--config.file=config", "--storage.tsdb.path=data"]
        command.append(f"--web.listen-address={self.server.address}")
        self.server.spawn(command, plain_environment(), cwd=self.server.directory)
        self.server.until(lambda: self.get("/-/ready").status == 200, 120, "is ready")

    def get(self, path):
        return http.get(self.server.address, path)

    def values(self, expression, label="service"):
        answer = self.get(f"/api/v1/query?query={urllib.parse.quote(expression)}").json()
        return {one["metric"].get(label): float(one["value"][1]) for one in answer["data"]["result"]}

    def scraped_tasks(self):
        """The IDs of the tasks that are targets, each with the result of its last scrape."""
        targets = self.get("/api/v1/targets").json()["data"]["activeTargets"]
        ours = [one for one in targets if one["scrapePool"] == "services"]
        return {one["discoveredLabels"]["__meta_mesos_task_id"]: one["health"] for one in ours}

    def panel(self, title, label="service"):
        panels = json.loads((PACKAGED / "dashboard.json").read_text())["panels"]
        ((target,),) = [panel["targets"] for panel in panels if panel["title"] == title]
        expression = target["expr"].replace("$job", "mesos.*").replace("$__rate_interval", "5m")
        return self.values(expression, label)


def await_all_scraped(site, prometheus):
    """Returns the IDs of the replicas."""
    replicas = [*site.settle("web", 2), *site.settle("node", 3)]
    expect(prometheus.scraped_tasks, dict.fromkeys(replicas, "up"))
    machines = "count by (hostname) (node_memory_MemTotal_bytes)"
    expect(lambda: prometheus.values(machines, "hostname"), dict.fromkeys(HOSTS, 1))
    for series in "wanted", "healthy":
        counts = f"mesos_service_replicas_{series}"
        expect(lambda counts=counts: prometheus.values(counts), {"web": 2, "node": 3})
    return set(replicas)


@installed("prometheus")
@installed("prometheus-node-exporter")
@privileges.needs(privileges.USERS)
@pytest.mark.open_cluster("the case with passwords is the next one")
def test_prometheus_follows_a_deployment_and_a_patch_round(site, monkeypatch):
    monkeypatch.chdir(site.directory)
    start_machines(site, reserved="")
    file = site.directory / "services/watched.toml"
    file.parent.mkdir()
    file.write_text(*blocks(GUIDE, "toml services"))
    site.stack.enter_context(site.mesos.running(*shlex.split(step(GUIDE, "run").script)[1:]))

    scraped = [site.master.address, *(node.agent.address for node in site.nodes.values())]
    prometheus = Prometheus(site.daemons, site.master.address, scraped, *blocks(GUIDE, "yaml job"))
    first = await_all_scraped(site, prometheus)
    check = step(GUIDE, "check")
    script = check.script.replace("localhost:9090", prometheus.server.address)
    check.check(lambda: printed(site.mesos, script), varying=[r"@\[.*"])
    for title in "CPUs of services, top 10", "Memory of services, top 10":
        expect(lambda title=title: set(prometheus.panel(title, "mesos_service")), {"web", "node"})

    since = time.time()
    file.write_text(file.read_text().replace('RELEASE = "1"', 'RELEASE = "2"'))
    site.mesos("service reload --control control.socket")
    printed(site.mesos, "mesos service diff services --wait")
    deployed = await_all_scraped(site, prometheus)
    assert sorted(task.partition(".")[0] for task in first & deployed) == ["node"] * 3
    expect(lambda: prometheus.values("count by (service) (web_release == 2)"), {"web": 2})

    patch_round(site, f"sh patch-round {' '.join(HOSTS)}")
    assert await_all_scraped(site, prometheus) & deployed == set()

    # Neither the deployment nor a drain has left `web` without a healthy replica.
    healthy = f"mesos_service_replicas_healthy[{int(time.time() - since)}s]"
    assert prometheus.values(f"min_over_time({healthy})")["web"] >= 1


@installed("prometheus")
@pytest.mark.open_cluster("it has its own certificate and passwords")
def test_a_follower_leads_prometheus_to_the_leader_and_no_task_gets_the_password(
    daemons, zookeeper, path, agents, schedulers, tmp_path, monkeypatch, request
):
    certificate = tmp_path / "mesos-ca.pem"
    pki.issue(certificate, "masters", pki.leaf())
    (tmp_path / "viewer.secret").write_text("secret")
    accounts = {"credentials": [{"principal": "viewer", "secret": "secret"}]}
    (tmp_path / "accounts").write_text(json.dumps(accounts))
    monkeypatch.setattr(http, "CREDENTIALS", "viewer:secret")

    # The simulated agent has no TLS.
    tls = {"ENABLED": 1, "SUPPORT_DOWNGRADE": 1, "CERT_FILE": certificate}
    tls["KEY_FILE"] = f"{certificate}.key"
    environment = {f"LIBPROCESS_SSL_{name}": str(value) for name, value in tls.items()}
    flags = {"registry": "replicated_log", "quorum": 2, "hostname": "127.0.0.1"}
    flags |= {"authenticate_http_readonly": "true", "credentials": tmp_path / "accounts"}
    masters = [ElectedMaster(zookeeper.url(path), flags, environment=environment) for _ in "abc"]
    for master in masters:
        daemons(master).start(wait=False)

    def answering(status):
        def find():
            return [one for one in masters if http.get(one.address, "/removed-agents").status == status]

        return eventually(find, 120, f"a master answers {status}", interval=0.3)[0]

    requests = []

    class Replica(BaseHTTPRequestHandler):
        def do_GET(self):
            requests.append((self.path, self.headers["Authorization"]))
            self.send_response(302)
            self.send_header("Location", "/elsewhere")
            self.end_headers()

    server = ThreadingHTTPServer(("127.0.0.1", 0), Replica)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    request.addfinalizer(server.shutdown)

    leader, follower = answering(200), answering(307)
    held = [(server.server_port, server.server_port)]
    shop = dev(schedulers, of=leader).subscribe()
    agent = agents(of=leader, register=False, slave_id="node1", ports=held)
    labels = {"labels": [{"key": "mesos.metrics", "value": "true"}]}
    task = agent.task(shop.framework_id, "web", labels=labels)
    task["resources"] = messages.resources(0.1, 32, ports=held, role="dev")
    agent.reregister(tasks=[task], frameworks=[shop.framework])

    # Newer releases of Prometheus would follow a redirect without their password.
    (target,) = http.get_json(leader.address, ROUTE)
    assert http.get_json(follower.address, ROUTE) == [target]
    assert http.get(follower.address, f"{ROUTE}?forwarded=true").status == 307

    job = "".join(blocks(GUIDE, "yaml job") + blocks(GUIDE, "yaml secured"))
    job = job.replace("http://", "https://").replace("/etc/prometheus", str(tmp_path))
    prometheus = Prometheus(daemons, follower.address, [], job)
    expect(prometheus.scraped_tasks, {"web": "down"})
    assert set(requests) == {("/metrics", None)}


@installed("prometheus")
@needs_haproxy
@pytest.mark.open_cluster("Prometheus has no certificate")
def test_the_dashboard_and_the_alerts_read_the_series_of_the_proxy(site):
    site.start(agents=0)
    site.add_agent(resources=ports())
    site.run("--name web --replicas 1 --port --health-tcp --", *SERVER)
    status = f"127.0.0.1:{free_port(keep=True)}"
    proxy = LoadBalancer(site.mesos, "web", top=f"status = '{status}'\n", host="shop")
    site.stack.enter_context(proxy).wait_for_servers(1)
    (job,) = blocks(GUIDE, "yaml proxy")
    prometheus = Prometheus(site.daemons, "", [], job.replace("10.0.0.5:9180", status))

    with Client(proxy.address, "shop").running():
        for title in "Requests at the proxy", "Latency at the proxy, 99th percentile":
            eventually(lambda title=title: prometheus.panel(title).get("web", 0) > 0, 120, title)
        assert prometheus.panel("Errors at the proxy") == {"web": 0}
    for name in re.findall(r"mesos_proxy_\w+", (PACKAGED / "alerts.yml").read_text()):
        assert prometheus.values(name), name


@installed("logrotate")
def test_the_output_of_a_task_is_rotated(site):
    etc = site.directory / "etc"
    (etc / "mesos").mkdir(parents=True)
    script = step(GUIDE, "rotate").script.replace("/etc", str(etc)).replace("systemctl", ":")
    site.start(agents=0)
    printed(site.mesos, script)
    assert run(site.mesos, script).returncode != 0, "it has replaced the modules"
    site.add_agent(**{flag.name: flag.read_text().strip() for flag in etc.glob("mesos-agent/*")})

    site.serve("loud", 1, command=("sh", "-c", "yes | head -c 65M; touch ready; exec sleep 3600"))
    site.settle("loud", 1)
    (sandbox,) = site.nodes["node1"].agent.work_dir.glob("slaves/*/*/*/executors/*/runs/latest")
    names = ["stdout", "stdout.1", "stdout.2", "stdout.3", "stdout.4"]
    eventually(lambda: all((sandbox / name).exists() for name in names), 60)
    assert not (sandbox / "stdout.5").exists()
    assert all((sandbox / name).stat().st_size <= 10 << 20 for name in names)


@pytest.mark.skipif(bool(REASON), reason=str(REASON))
def test_only_old_images_without_a_container_are_removed():
    def images_after(script):
        dockerd.docker(*shlex.split(script)[1:])
        return sorted(dockerd.docker("images", "--format={{.Repository}}").split())

    with own_network(), contextlib.ExitStack() as stack:
        try:
            stack.callback(dockerd.Dockerd().start().stop)
        except dockerd.Unavailable as why:
            pytest.skip(str(why))
        dockerd.make_image("unused")
        dockerd.docker("create", dockerd.IMAGE, "true")

        script = step(GUIDE, "prune").script
        assert images_after(script) == ["compat/busybox", "unused"]
        expect(lambda: images_after(script.replace("168h", "1s")), ["compat/busybox"])
