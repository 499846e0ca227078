"""The legitimate uses that lie nearest to the guards and limits of HTTP and messages. `strangers` and `hostile` test what those must stop."""

import base64
import concurrent.futures
import contextlib
import gzip
import json
import resource
import socket
import time
from http.client import HTTPConnection

import pytest

from harness import http
from harness.long import long
from harness.pid_scheduler import PidScheduler
from harness.tasks import command_task
from harness.waiting import eventually

ANY_MASTER = True
JSON = {"Content-Type": "application/json"}
MIB = 1 << 20
# A proxy with nginx's defaults replaces `Host`, and without TLS the browser sends no `Sec-Fetch-Site`.
BEHIND_PROXY = {"Origin": "http://proxy.example", "User-Agent": "Mozilla/5.0"}
SET_LEVEL = {"type": "SET_LOGGING_LEVEL", "set_logging_level": {"level": 0, "duration": {"nanoseconds": 1}}}
WINDOW = {"machine_ids": [{"hostname": "a"}], "unavailability": {"start": {"nanoseconds": 1}}}


def post(address, path, body, headers=JSON):
    """The status; the body is not read."""
    with contextlib.closing(HTTPConnection(address, timeout=120)) as connection:
        connection.request("POST", path, json.dumps(body) if isinstance(body, dict) else body, JSON | headers)
        return connection.getresponse().status


def padded_call(size):
    return b'{"type": "GET_HEALTH"' + b" " * size + b"}"


def operator_apis(cluster):
    return [(cluster.master.address, "/master/api/v1"), (cluster.agent_address, "/slave(1)/api/v1")]


def test_a_page_behind_a_plain_proxy_reads_through_the_operator_api(cluster):
    for api in operator_apis(cluster):
        assert post(*api, {"type": "GET_STATE"}, BEHIND_PROXY) == 200
    assert post(cluster.master.address, "/api/v1", {"type": "SUBSCRIBE"}, BEHIND_PROXY) == 200


@pytest.mark.ours_only("Apache Mesos has no guards")
def test_such_a_page_changes_nothing_through_the_operator_api(cluster):
    for api in operator_apis(cluster):
        assert post(*api, SET_LEVEL, BEHIND_PROXY) == 403
    assert post(cluster.master.address, "/api/v1/scheduler", {"type": "SUBSCRIBE"}, BEHIND_PROXY) == 403
    assert post(cluster.master.address, "/api/v1", SET_LEVEL, BEHIND_PROXY | {"Forwarded": "for=proxy.example;host=other.example"}) == 403


@pytest.mark.parametrize(
    "headers",
    [
        pytest.param(BEHIND_PROXY | {"Forwarded": 'for=10.0.0.1;Host="proxy.example";proto=http, for=10.0.0.2'}, id="forwarded"),
        pytest.param(BEHIND_PROXY | {"X-Forwarded-Host": "proxy.example, inner.example"}, id="two-proxies"),
        pytest.param({"Origin": "http://localhost:8080", "Host": "localhost:8080"}, id="ssh-tunnel"),
        pytest.param({"Origin": "chrome-extension://abc", "Sec-Fetch-Site": "none"}, id="browser-extension"),
        pytest.param({"Sec-Fetch-Mode": "cors", "User-Agent": "node"}, id="fetch-in-node"),
    ],
)
def test_an_operator_changes_the_cluster(cluster, headers):
    for api in operator_apis(cluster):
        assert post(*api, SET_LEVEL, headers) == 200


def test_a_firewall_rule_leaves_endpoints_with_longer_names_open(own_master, schedulers):
    master = own_master(firewall_rules=json.dumps({"disabled_endpoints": {"paths": ["/master/state", "/master/maintenance", "/master/api"]}}))
    assert http.get(master.address, "/master/state-summary").status == 200
    assert http.get(master.address, "/master/maintenance/status").status == 200
    assert schedulers(master).subscribe().framework_id


def test_the_documented_acls_allow_monitoring_backups_and_erasing_the_schedule(own_master):
    lists = {"update_maintenance_schedules": "machines", "get_maintenance_schedules": "machines", "view_roles": "roles", "get_quotas": "roles"}
    anybody = {"principals": {"type": "ANY"}}
    acls = {name: [anybody | {objects: {"type": "ANY"}}] for name, objects in (lists | {"register_frameworks": "roles"}).items()}
    acls |= {"permissive": False, "get_endpoints": [anybody | {"paths": {"values": ["/metrics/snapshot"]}}]}
    master = own_master(acls=json.dumps(acls))
    assert post(master.address, "/api/v1", {"type": "GET_METRICS", "get_metrics": {}}) == 200
    assert post(master.address, "/maintenance/schedule", {"windows": [WINDOW]}) == 200
    assert http.get_json(master.address, "/registrar(1)/registry")["schedules"]
    assert post(master.address, "/maintenance/schedule", {}) == 200


def test_a_request_carries_a_kerberos_ticket_and_the_headers_of_many_proxies(master):
    headers = {f"X-Trace-{number}": "1" for number in range(300)} | {"Authorization": "Negotiate " + "A" * 64000}
    assert http.get(master.address, "/state", headers).status == 200


def test_large_calls_arrive_together_plain_compressed_and_chunked(master):
    body = padded_call(2 * MIB)
    forms = [(body, {}), (gzip.compress(body), {"Content-Encoding": "gzip"}), ([body[:MIB], body[MIB:]], {})] * 8
    with concurrent.futures.ThreadPoolExecutor(len(forms)) as pool:
        assert set(pool.map(lambda form: post(master.address, "/api/v1", *form), forms)) == {200}


@long
def test_a_large_call_takes_minutes_on_a_slow_link(master):
    body, rate = padded_call(4 * MIB + MIB // 2), 32 << 10

    def pieces():
        for start in range(0, len(body), rate):
            time.sleep(1)
            yield body[start : start + rate]

    assert post(master.address, "/api/v1", pieces()) == 200


def test_a_task_with_megabytes_of_data_reaches_its_executor(v1):
    scheduler = v1().subscribe()
    offers = scheduler.offers(seconds=60)
    scheduler.launch(offers, [command_task("large", offers[0], "true", data=base64.b64encode(bytes(4 * MIB)).decode())])
    scheduler.update_to("large", "TASK_FINISHED", seconds=90)


def test_a_scheduler_that_pauses_gets_all_answers_to_a_large_reconciliation(master):
    with http.Connection(master.address, timeout=120) as connection:
        subscribe = {"type": "SUBSCRIBE", "subscribe": {"framework_info": {"user": "root", "name": "paused"}}}
        connection.send("POST", "/api/v1/scheduler", JSON, json.dumps(subscribe).encode())
        stream_id = {"Mesos-Stream-Id": connection.head().header("Mesos-Stream-Id")}
        events = http.RecordStream(connection)
        framework = json.loads(events.next())["subscribed"]["framework_id"]
        missing = {f"{number:0200}" for number in range(10000)}
        call = {"type": "RECONCILE", "framework_id": framework, "reconcile": {"tasks": [{"task_id": {"value": name}} for name in missing]}}
        assert post(master.address, "/api/v1/scheduler", call, stream_id) == 202
        while missing:
            if update := json.loads(events.next()).get("update"):
                missing.remove(update["status"]["task_id"]["value"])


def test_a_rate_limit_without_capacity_queues_a_burst(own_master):
    master = own_master(rate_limits=json.dumps({"limits": [{"principal": "burst", "qps": 2000}]}))
    with contextlib.closing(PidScheduler(master.address, principal="burst").subscribe()) as scheduler:
        for _ in range(3000):
            scheduler.call("REVIVE")
        eventually(lambda: http.get_json(master.address, "/metrics/snapshot")["frameworks/burst/messages_processed"] >= 3000, 90, interval=0.5)
        assert scheduler.received("FrameworkErrorMessage") == []


def test_idle_connections_stay_open_under_the_usual_descriptor_limit(own_master):
    master = own_master()
    resource.prlimit(master.process.pid, resource.RLIMIT_NOFILE, (1024, 1024))
    with contextlib.ExitStack() as stack:
        pool = [stack.enter_context(socket.create_connection(("127.0.0.1", master.port), 60)) for _ in range(600)]
        for connection in reversed(pool):
            connection.sendall(b"GET /health HTTP/1.1\r\nHost: m\r\n\r\n")
            assert connection.recv(12, socket.MSG_WAITALL) == b"HTTP/1.1 200"
