"""`mesos proxy` keeps a real HAProxy's servers equal to the healthy replicas of services."""
# ruff: noqa: F811

import contextlib
import json
import os
import signal
import socket
import sys

import pytest

from harness import http, messages, task_groups, zookeeper
from harness.batch import Batch
from harness.cli import Mesos
from harness.cluster import Cluster
from harness.long import long
from harness.ports import free_port
from harness.waiting import eventually
from suites.tools.support.load_balancer import (
    SERVER,
    Client,
    LoadBalancer,
    needs_haproxy,
    ports,
    route,
)
from suites.tools.support.run_site import site  # noqa: F401

pytestmark = [pytest.mark.needs("mesos", *Cluster.HELPERS), needs_haproxy]

HOST = "shop.example.com"
NAMESAKE = "reports } ${HOME} #"
#: A web app as the guide asks for it, which serves for 15 s after SIGTERM.
LINGERING = f"""exec {sys.executable} -c '
import http.server as web, os, signal
signal.signal(signal.SIGTERM, lambda *_: signal.alarm(15))
signal.signal(signal.SIGALRM, lambda *_: os._exit(0))
class Handler(web.SimpleHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
web.ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()'"""


def serve(site, options="", replicas=2, command=SERVER):
    words = f"--name web --replicas {replicas} --update --port --health-tcp --health-interval=1s"
    return site.run(f"{words} --health-timeout=1m --health-start-period=10m {options} --", *command)


def addresses(site):
    shown = site.mesos.json("service show web")["addresses"]
    return {f"{one['ip']}:{one['ports'][0]}" for one in shown}


def answers(address, host=None):
    client = Client(address, host)
    client.request()
    client.connection.close()
    return client.lost[0] if client.lost else "status 200"


def test_a_route_leads_to_the_named_port_of_one_roles_service_in_one_framework(site, target):
    low, high, third, fourth = numbers = sorted(free_port(keep=True) for _ in range(4))
    site.start(target, agents=0)
    site.add_agent(resources=f"cpus:2;mem:1024;ports:[{','.join(f'{n}-{n}' for n in numbers)}]")

    def start(framework, numbers, **more):
        allocation = {"allocation_info": {"role": "dev"}}
        held = [messages.ranges("ports", (port, port), **allocation) for port in numbers]
        resources = messages.resources(0.1, 32, role="dev") + held
        batch = Batch(site.master.address, framework)
        command = f"PORT={numbers[0]}; {SERVER[2]}"
        batch.start("web", command, resources=resources, **more)
        return batch

    named = [{"number": high, "name": "http"}, {"number": low, "name": "admin"}]
    start("shop", [high, low], discovery={"visibility": "CLUSTER", "ports": {"ports": named}})

    shared = f"127.0.0.1:{free_port(keep=True)}"
    more = route(shared, "web", "dev", host=HOST, port="http", framework="shop")
    more += route(shared, "web", "dev", host=f"admin.{HOST}", port=1, framework="shop")
    more += route(shared, "web", "prod", host=f"prod.{HOST}")
    more += route(shared, "web", "dev", host=f"reports.{HOST}", framework=NAMESAKE)
    with LoadBalancer(site.mesos, "web", more, role="dev") as balancer:
        servers = [balancer.wait_for_servers(1, number) for number in (1, 2, 3)]
        assert servers == [{f"127.0.0.1:{port}"} for port in (high, high, low)]
        eventually(lambda: answers(balancer.address) == "status 200", 60)
        eventually(lambda: answers(shared, f"{HOST.upper()}:80") == "status 200", 60)
        assert answers(shared, f"prod.{HOST}") == "status 503"
        assert answers(shared, f"other.{HOST}") == "status 404"
        balancer.sees(f"HAProxy cannot connect to 127.0.0.1:{low}")

        namesake = start(NAMESAKE, [fourth, third])
        balancer.sees("Several frameworks have this service")
        assert (balancer.servers(1), balancer.servers(2)) == (set(), servers[1])
        # Without DiscoveryInfo, the positions are those of the task's resources.
        assert balancer.wait_for_servers(1, 5) == {f"127.0.0.1:{fourth}"}

        namesake.scheduler.call("TEARDOWN")
        assert balancer.wait_for_servers(1) == servers[0]


def test_a_failed_reload_changes_nothing_and_a_killed_haproxy_is_replaced(site, target):
    site.start(target, agents=0)
    site.add_agent(resources=ports())
    serve(site, replicas=1)

    with LoadBalancer(site.mesos, "web") as balancer, socket.create_server(("127.0.0.1", 0)) as own:
        servers = balancer.wait_for_servers(1)
        routes, added = balancer.routes, f"127.0.0.1:{free_port(keep=True)}"
        (balancer.directory / "extra.cfg").write_text("global\n    no-such-keyword")
        mistakes = {
            f"{routes}hosts = 'a'\n": "routes.toml:5: unknown key `hosts`",
            f"include = 'extra.cfg'\n{routes}": "extra.cfg:2",
            routes + route(f"127.0.0.1:{own.getsockname()[1]}", "web"): "cannot bind socket",
        }
        with balancer.client() as client:
            for text, cause in mistakes.items():
                assert cause in balancer.reload(text, status=1)

            as_saved = "\ufeff" + (routes + route(added, "web")).replace("\n", "\r\n")
            assert "Serving 2 routes" in balancer.reload(as_saved)
            assert answers(added) == "status 200"
        assert client.answered > 0 and client.retried == 0, client

        os.kill(balancer.haproxy_pid(), signal.SIGKILL)
        balancer.sees("HAProxy has ended")
        assert balancer.wait_for_servers(1) == servers
        assert "cannot bind socket" in site.mesos(f"proxy {balancer.file}", status=1)

        balancer.process.terminate()
        assert balancer.process.wait(60) == 0
        assert "ConnectionRefused" in answers(balancer.address)


def test_a_pod_is_served_and_keeps_the_clients_of_its_ports_last_holder_out(site, target):
    port = free_port(keep=True)
    site.start(target, agents=0)
    site.add_agent(resources=f"cpus:2;mem:1024;ports:[{port}-{port}]")
    process, _ = serve(site, replicas=1)

    pods = f"127.0.0.1:{free_port(keep=True)}"
    more = route(pods, "admin", "dev", port="http")
    with LoadBalancer(site.mesos, "web", more, host=HOST) as balancer:
        balancer.wait_for_servers(1)
        kept = Client(balancer.address, HOST)
        eventually(lambda: kept.request() or kept.answered, 60)
        # The client's connection stays with the previous process.
        balancer.reload(balancer.routes + route(balancer.address, "other", host=f"other.{HOST}"))

        # Nobody acknowledges TASK_KILLING, so the master sends no event for the end.
        process.kill()
        (replica,) = site.tasks("web")
        if target == "ours":
            site.mesos(f"task kill {replica['id']} --yes")
        else:
            # Apache Mesos cannot kill a single task.
            site.mesos(f"framework teardown {replica['framework_id']} --yes")
        eventually(lambda: site.tasks("web")[0]["state"] == "TASK_KILLED", 120, interval=0.3)

        batch = Batch(site.master.address, "admin")
        batch.scheduler.call("REVIVE")
        declared = {"visibility": "CLUSTER", "ports": {"ports": [{"number": port, "name": "http"}]}}
        task = task_groups.task("admin", f"PORT={port}; {SERVER[2]}", discovery=declared)
        held = messages.resources(0.1, 32, 32, role="dev")
        held.append(messages.ranges("ports", (port, port), allocation_info={"role": "dev"}))
        task_groups.launch(batch.scheduler, task, resources=held)
        batch.wait(["admin"], ["TASK_RUNNING"])
        eventually(lambda: answers(pods) == "status 200", 120, interval=0.2)

        kept.lost.clear()
        kept.request()
        assert kept.lost == ["status 503"]
        kept.connection.close()
        eventually(lambda: balancer.process_count() == 1, 60)


@pytest.mark.open_cluster("the case has accounts of its own")
def test_the_proxy_needs_only_a_password_and_two_acls(site, target, tmp_path, monkeypatch):
    monkeypatch.setattr(http, "CREDENTIALS", "proxy:right")
    accounts = [{"principal": name, "secret": "right"} for name in ("proxy", "guest")]
    (tmp_path / "accounts").write_text(json.dumps({"credentials": accounts}))

    def denied(principal, objects):
        return [{"principals": {"values": [principal]}, objects: {"type": "NONE"}}]

    acls = {
        "view_tasks": denied("guest", "users"),
        # The guide says that the proxy needs none of these.
        "view_roles": denied("proxy", "roles"),
        "view_executors": denied("proxy", "users"),
        "view_flags": denied("proxy", "flags"),
        "get_endpoints": denied("proxy", "paths"),
    }
    flags = {
        "credentials": tmp_path / "accounts",
        "authenticate_http_readwrite": "true",
        "acls": json.dumps(acls),
    }
    site.start(target, agents=0, **flags)
    site.add_agent(resources=ports())
    serve(site, replicas=1)

    def as_user(name, secret):
        (tmp_path / name).mkdir()
        mesos = Mesos(tmp_path / name, site.master.address)
        account = f'principal = "{name}"\nsecret = "{secret}"\n'
        mesos.settings.write_text(mesos.settings.read_text() + account)
        return mesos

    with LoadBalancer(as_user("proxy", "right"), "web") as balancer:
        balancer.wait_for_servers(1)

        # An agent's restart must not cut off the only replica.
        site.nodes["node1"].stop_agent()
        balancer.sees("on a disconnected agent")
        assert answers(balancer.address) == "status 200"
    with LoadBalancer(as_user("guest", "right"), "web") as balancer:
        assert "view_tasks" in balancer.sees("0 servers")
    with LoadBalancer(as_user("stranger", "wrong"), "web") as balancer:
        assert balancer.process.wait(60) == 4


@long
def test_one_failed_check_does_not_cut_off_a_replica_whose_scheduler_is_down(site, target, tmp_path):
    site.start(target, agents=0)
    site.add_agent(resources=ports())
    words = "--name web --replicas 1 --port --health-interval=1s --health-retries=1000"
    process, _ = site.run(words, f"--health-cmd=! rm {tmp_path}/sick", "--", *SERVER)

    with LoadBalancer(site.mesos, "web") as balancer:
        balancer.wait_for_servers(1)
        process.kill()
        (tmp_path / "sick").touch()
        eventually(lambda: "failing their health check" in balancer.sees(""), 120, interval=0.5)
        eventually(lambda: answers(balancer.address) == "status 200", 60)
        print(balancer.sees(""))


@long
def test_a_port_that_closes_while_no_master_answers_does_not_lead_to_its_next_user(site, target):
    site.start(target, agents=0, registry="replicated_log")
    site.add_agent(resources=ports())
    process, _ = serve(site, "--health-retries=1000", 1, ("sh", "-c", f"echo $$ >{site.directory}/pid; {SERVER[2]}"))

    with LoadBalancer(site.mesos, "web", host=HOST) as balancer:
        (server,) = balancer.wait_for_servers(1)
        site.master.kill()
        balancer.sees("The servers stay as they are")
        os.kill(int((site.directory / "pid").read_text()), signal.SIGKILL)
        balancer.sees(f"Removed {server}")

        with socket.create_server(("127.0.0.1", int(server.partition(":")[2]))):
            assert answers(balancer.address, HOST) == "status 503"

        site.master.start()
        balancer.wait_for_servers(1)
        eventually(lambda: answers(balancer.address, HOST) == "status 200", 60)
        assert process.poll() is None


@long
def test_the_connections_of_a_lost_replica_end_once_it_is_replaced_also_after_a_reload(site, target):
    site.start(target, agents=0)
    site.add_agent(resources=ports())
    serve(site, replicas=1, command=("sh", "-c", LINGERING))

    with LoadBalancer(site.mesos, "web") as balancer:
        balancer.wait_for_servers(1)
        pool = [Client(balancer.address, HOST) for _ in range(2)]
        for number, client in enumerate(pool):
            balancer.reload(balancer.routes + route(f"127.0.0.1:{free_port(keep=True)}", f"x{number}"))
            client.request()

        # Its task runs on, as it does behind a broken network.
        site.nodes["node1"].stop_agent()
        site.mesos(f"agent gone {site.nodes['node1'].agent_id} --yes")
        balancer.wait_for_servers(0)
        for client in pool:
            client.request()
            assert (client.answered, client.retried) == (2, 0)

        site.add_agent(resources=ports())
        for client in pool:
            client.connection.sock.settimeout(180)
            with contextlib.suppress(ConnectionResetError):
                assert client.connection.sock.recv(1) == b""
            client.connection.close()
        balancer.sees("Closing its connections")


@long
def test_a_frozen_haproxy_is_replaced(site, target):
    site.start(target, agents=0)
    with LoadBalancer(site.mesos, "web", host=HOST) as balancer:
        balancer.sees("0 servers")
        os.kill(balancer.haproxy_pid(), signal.SIGSTOP)
        eventually(lambda: "Killing a process" in balancer.sees(""), 120, interval=1)
        eventually(lambda: answers(balancer.address, HOST) == "status 503", 60)


@long
def test_the_servers_stay_while_the_master_is_down_or_waits_for_agents(site, target):
    site.start(target, agents=0, registry="replicated_log")
    for _ in range(2):
        site.add_agent(resources=ports())
    process, _ = serve(site)

    with LoadBalancer(site.mesos, "web") as balancer:
        servers = balancer.wait_for_servers(2)
        process.kill()
        for node in site.nodes.values():
            node.agent.signal(signal.SIGSTOP)
        site.master.kill()
        balancer.sees("The servers stay as they are")
        assert answers(balancer.address) == "status 200"

        site.master.start()
        eventually(lambda: balancer.sees("").count("Following the master") == 2, 120)
        site.nodes["node1"].agent.signal(signal.SIGCONT)
        eventually(lambda: site.tasks("web"), 120, interval=0.5)
        (returned,) = addresses(site)

        # Its end shows that the proxy has heard the new leader. The other agent is still frozen.
        site.mesos("agent drain node1 --yes")
        assert balancer.wait_for_servers(1) == servers - {returned}
        assert "0 servers" not in balancer.sees("").partition("2 servers")[2]
        assert answers(balancer.address) == "status 200"

        # A new leader reports no end for the tasks of an agent that never returned to it.
        site.mesos(f"agent gone {site.nodes['node2'].agent_id} --yes")
        balancer.wait_for_servers(0)


@long
@pytest.mark.timed
@pytest.mark.skipif(bool(zookeeper.missing()), reason=str(zookeeper.missing()))
def test_the_proxy_leaves_a_frozen_leader_for_its_successor(daemons, target, tmp_path):
    url = daemons(zookeeper.ZooKeeper().start()).url()
    first, second = (daemons(zookeeper.MASTERS[target](url)) for _ in range(2))
    first.start().wait_leads()
    second.start()

    with LoadBalancer(Mesos(tmp_path, url), "web") as balancer:
        balancer.sees(f"Following the master at {first.address}")
        first.signal(signal.SIGSTOP)
        log = balancer.sees(f"Following the master at {second.address}")
        assert "The servers stay" not in log, "it has waited for a timeout"
        first.kill()


@long
def test_no_request_fails_in_an_update_a_failover_and_a_drain(site, target):
    site.start(target, agents=0, registry="replicated_log")
    for _ in range(2):
        site.add_agent(resources=ports())
    options, command = "--grace-period 1m", ("sh", "-c", LINGERING)
    process, _ = serve(site, options, command=command)

    tcp = f"127.0.0.1:{free_port(keep=True)}"
    with LoadBalancer(site.mesos, "web", route(tcp, "web"), host=HOST) as balancer:
        old = balancer.wait_for_servers(2)
        haproxy = balancer.haproxy_pid()
        with balancer.client() as client, Client(tcp).running() as tcp_client:
            process.terminate()
            process.wait(60)
            _, sees = serve(site, f"{options} --env VERSION=2", command=command)
            eventually(lambda: "Update complete" in sees(""), 300, interval=1)

            site.master.kill()
            site.master.start()
            site.settle("web", 2)

            site.drain("node1 --wait")
            assert list(site.settle("web", 2).values()) == ["node2"] * 2

        for one in client, tcp_client:
            print(one)
            assert one.answered > 100 and one.retried == 0
        eventually(lambda: balancer.servers() == addresses(site), 60)
        assert balancer.haproxy_pid() == haproxy and balancer.servers() != old
