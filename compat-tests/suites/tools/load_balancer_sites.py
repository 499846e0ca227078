"""Routes of `mesos proxy` for public sites, with a real HAProxy and curl."""
# ruff: noqa: F811

import contextlib
import http.client
import json
import re
import socket
import ssl
import subprocess
import sys

import pytest

from harness import pki
from harness.cli import Mesos
from harness.cluster import Cluster
from harness.ports import free_port
from harness.procedures import blocks
from harness.waiting import eventually
from suites.tools.support.load_balancer import LoadBalancer, needs_haproxy, ports, route
from suites.tools.support.run_site import site  # noqa: F401

pytestmark = [pytest.mark.needs("mesos", *Cluster.HELPERS), needs_haproxy]

GUIDE = "guides/proxy.md"
SHOP = "shop.example.com"
#: Answers with its service's name, and with what it was asked.
ECHO = """
import http.server as web, json, os, sys
class Handler(web.BaseHTTPRequestHandler):
    def do_GET(self):
        told = [self.headers.get_all(f"X-Forwarded-{name}") for name in ("For", "Proto")]
        told += self.headers.get_all("X-Forwarded-Port", [])
        body = json.dumps([sys.argv[1], self.path, *told]).encode()
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\nContent-Length: %d\\r\\n\\r\\n%s" % (len(body), body))
web.ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
"""


def start_services(site, target, *names):
    site.start(target, agents=0)
    site.add_agent(resources=ports())
    words = "--role shop --replicas 1 --port --health-tcp --health-interval=1s"
    words += " --health-timeout=1m --health-start-period=10m"
    for name in names:
        site.run(f"--name {name} {words} --", sys.executable, "-S", "-c", ECHO, name)
    for name in names:
        site.settle(name, 1)


def issue(directory, name, names):
    """Writes the certificate and its key, both apart and together. It is its own CA."""
    path = directory / name
    pki.issue(path, name, pki.leaf(names))
    both = directory / f"{name}.pem"
    both.write_text(path.read_text() + (directory / f"{name}.key").read_text())
    return path


def curl(url, *options):
    """The answer of a service, or else the status and the target of a redirect."""
    words = ["curl", "-sS", "--noproxy", "*", "--connect-to", "::127.0.0.1:"]
    words += ["-w", "\n%{http_code} %{redirect_url}", *map(str, options), url]
    body, _, result = subprocess.check_output(words, text=True, timeout=60).rpartition("\n")
    return json.loads(body) if result == "200 " else result.strip()


def test_two_sites_share_both_ports_and_a_renewal_fails_no_request(site, target, tmp_path):
    start_services(site, target, "web", "api")
    shop, blogs = issue(tmp_path, "shop", f"DNS:{SHOP}"), issue(tmp_path, "blogs", "DNS:*.blog.test")
    plain, secure, status = (free_port(keep=True) for _ in range(3))

    more = blocks(GUIDE, "toml site")[0] + blocks(GUIDE, "toml challenges")[0]
    more = more.replace("= 80\n", f"= {plain}\n").replace("= 443\n", f"= {secure}\n")
    more = more.replace("shop.pem", f"{shop}.pem").replace('"acme"', '"api"')
    keys = {"certificate": str(blogs), "private_key": f"{blogs}.key"}
    more += route(str(secure), "api", "shop", host="*.blog.test", **keys)
    more += route(str(plain), "api", "shop", host="*.blog.test", redirect_to_https=secure)
    top = f'status = {status}\ntrusted-proxies = ["127.0.1.0/24"]\n'

    with LoadBalancer(site.mesos, "web", more, top, role="shop", host="*") as balancer:
        balancer.sees("api (*.blog.test")
        http_url, https_url = f"http://{SHOP}:{plain}", f"https://{SHOP}:{secure}"
        assert curl(f"{http_url}/a?b=1") == f"308 https://{SHOP}/a?b=1"
        assert curl(f"http://a.blog.test:{plain}/") == f"308 https://a.blog.test:{secure}/"
        challenge = "/.well-known/acme-challenge/token"
        assert curl(http_url + challenge)[0] == "api"
        assert curl(f"http://a.blog.test:{plain}{challenge}")[0] == "api"
        assert curl(f"http://a.b.blog.test:{plain}/") == "404"

        assert curl(f"https://a.blog.test:{secure}/", "--cacert", blogs)[0] == "api"
        for path, service in {"/": "web", "/api": "api", "/api/a?b": "api", "/apis": "web"}.items():
            assert curl(https_url + path, "--cacert", shop)[:2] == [service, path]
        assert curl(https_url, "--cacert", shop, "-H", f"Host: {SHOP.upper()}.:443")[0] == "web"

        told = ("-H", "X-Forwarded-For: 10.9.9.9", "-H", "X-Forwarded-Proto: https")
        stranger, trusted = ("--interface", "127.0.2.1"), ("--interface", "127.0.1.1")
        anywhere = f"http://{balancer.address}"
        port = ("-H", "X-Forwarded-Port: 1")
        assert curl(anywhere, *port, *trusted)[2:] == [["127.0.1.1"], ["http"], "1"]
        assert curl(anywhere, *told, *port, *stranger)[2:] == [["127.0.2.1"], ["http"]]
        assert curl(https_url, "--cacert", shop, *stranger)[2:] == [["127.0.2.1"], ["https"]]
        assert curl(http_url, *told, *stranger).startswith("308")
        assert curl(http_url, *told, *trusted)[2:] == [["10.9.9.9", "127.0.1.1"], ["https"]]
        assert curl(http_url, *told)[2:] == [["10.9.9.9"], ["https"]]

        def counted():
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", status)) as connection:
                connection.request("GET", "/metrics")
                text = connection.getresponse().read().decode()
            return dict(re.findall(r'_total\{role="shop",service="web",code="(.xx)"\} ([1-9]\d*)', text))

        # It has not had the renewed certificate, so its next request goes to the previous process.
        kept = http.client.HTTPConnection(SHOP)
        context = ssl.create_default_context(cafile=shop)
        tcp = socket.create_connection(("127.0.0.1", secure), 60)
        kept.sock = context.wrap_socket(tcp, server_hostname=SHOP)

        def ask():
            kept.request("GET", "/")
            response = kept.getresponse()
            return json.load(response)[0], response.will_close

        assert ask() == ("web", False)
        issue(tmp_path, "shop", f"DNS:{SHOP}")
        balancer.reload(balancer.routes)
        assert ask() == ("web", True)
        assert curl(https_url, "--cacert", shop)[0] == "web"
        eventually(lambda: counted() == {"2xx": "11", "3xx": "2"}, 60, "the metrics")


def test_a_reload_closes_a_port_or_moves_it_between_all_addresses_and_one(site, target):
    site.start(target, agents=0)
    port = free_port(keep=True)

    def open_on():
        def is_open(ip):
            with socket.socket() as client:
                return client.connect_ex((ip, port)) == 0

        return [ip for ip in ("127.0.0.1", "127.0.0.2") if is_open(ip)]

    balancer = site.stack.enter_context(LoadBalancer(site.mesos, "web", host=SHOP))
    own = site.stack.enter_context(socket.create_server(("127.0.0.1", 0)))
    balancer.sees("0 servers")
    wide, narrow = route(str(port), "db"), route(f"127.0.0.2:{port}", "db")
    in_use = route(f"127.0.0.1:{own.getsockname()[1]}", "web")

    for routes, count in (wide, 2), (narrow + in_use, 2), (narrow, 1), ("", 0), (wide, 2):
        # An idle client keeps each process alive.
        ip, number = balancer.address.split(":")
        site.stack.enter_context(socket.create_connection((ip, int(number))))
        balancer.reload(balancer.routes + routes, status=int(in_use in routes))
        assert len(open_on()) == count


def test_the_previous_process_is_signaled_if_the_included_file_relies_on_that(site, target, tmp_path):
    site.start(target, agents=0)
    (tmp_path / "extra.cfg").write_text("global\n    hard-stop-after 1s\n")
    top = f'include = "{tmp_path}/extra.cfg"\n'
    with LoadBalancer(site.mesos, "web", top=top, host=SHOP) as balancer:
        balancer.sees("0 servers")
        with contextlib.closing(http.client.HTTPConnection(balancer.address, timeout=60)) as kept:
            kept.connect()
            balancer.reload(balancer.routes)
            assert balancer.process_count() == 1


def test_a_certificate_that_cannot_work_is_named(tmp_path):
    shop, other = issue(tmp_path, "shop", f"DNS:{SHOP}"), issue(tmp_path, "other", "DNS:*.test")
    saved = tmp_path / "saved"
    saved.write_text("\ufeff" + (tmp_path / "shop.pem").read_text().strip().replace("\n", "\r\n"))
    mesos = Mesos(tmp_path, "127.0.0.1:1")

    def check(status, **keys):
        (tmp_path / "routes.toml").write_text(route("443", "web", host=SHOP, **keys))
        with mesos.running(f"proxy {tmp_path}/routes.toml --check") as (process, sees):
            assert process.wait(60) == status, sees("")
            return sees("")

    assert "Warning" not in check(0, certificate="saved")
    assert f"is not a certificate for {SHOP}" in check(0, certificate="other.pem")
    assert f"{shop}: it has no private key" in check(1, certificate="shop")
    assert "no valid certificate" in check(1, certificate="shop.key")
    assert f"{other}.key: the key is not" in check(1, certificate="shop", private_key="other.key")
    assert "No such file" in check(1, certificate="absent.pem")
