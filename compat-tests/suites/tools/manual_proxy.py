"""The guide to the proxy runs as written, and prints what it shows. `proxy_unit` has its unit."""
# ruff: noqa: F811

import shlex
import signal

import pytest

from harness import pki
from harness.cluster import Cluster
from harness.ports import free_port
from harness.procedures import blocks, printed
from harness.shown_output import step
from suites.tools.support.load_balancer import needs_haproxy, ports
from suites.tools.support.run_site import site  # noqa: F401

pytestmark = [pytest.mark.needs("mesos", *Cluster.HELPERS), needs_haproxy]
GUIDE = "guides/proxy.md"


def test_each_step_prints_what_the_guide_shows(site, target, tmp_path, monkeypatch):
    site.start(target, agents=0)
    site.add_agent(resources=ports())
    monkeypatch.chdir(tmp_path)
    free = {shown: str(free_port(keep=True)) for shown in ("8080", "5432", "8443", "9180")}

    def local(text):
        for shown, port in free.items():
            text = text.replace(shown, port)
        return text.replace("/etc/mesos-proxy", str(tmp_path))

    def start(label):
        words = shlex.split(step(GUIDE, label).script.replace("\\\n", ""))
        return site.stack.enter_context(site.mesos.running(*words[1:]))

    def follow(label):
        block = step(GUIDE, label)
        block.check(printed(site.mesos, f"cd {tmp_path}; {local(block.script)}"))

    start("start")
    site.settle("web", 2)
    routes = local(blocks(GUIDE, "toml")[0])
    (tmp_path / "routes.toml").write_text(routes)
    follow("check")

    proxy, sees = start("proxy")
    step(GUIDE, "proxy").check(lambda: sees(""), varying=[r"(?<=port )\d+"])
    follow("request")
    status = step(GUIDE, "status")
    status.check(printed(site.mesos, local(status.script)), varying=[r"(?<=port )\d+"])

    certificate = tmp_path / "certificate"
    pki.issue(certificate, "shop", pki.leaf())
    key = (tmp_path / "certificate.key").read_text()
    (tmp_path / "shop.pem").write_text(certificate.read_text() + key)
    (tmp_path / "extra.cfg").write_text(local(blocks(GUIDE, "haproxy")[0]))
    (tmp_path / "routes.toml").write_text(f'include = "extra.cfg"\n{routes}')
    proxy.send_signal(signal.SIGHUP)
    sees("Reloaded. Serving 2 routes, 1 without a server")

    request = f"curl -sI --cacert {certificate} -H 'Host: shop.example.com' https://127.0.0.1:8443"
    assert "200" in printed(site.mesos, local(request)).splitlines()[0]
