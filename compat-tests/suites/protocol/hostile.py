"""Hostile input to every port: an answer or a drop, never a crash, and memory stays bounded. What aborts 1.11.0 runs on ours alone."""
import collections
import socket
import threading
import time

import pytest

from harness import cluster as clusters
from harness import deaths, http
from harness.chance import SEED, randomness
from harness.http import Connection
from harness.sim_agent import SimAgent
from harness.waiting import PATIENCE, eventually

GROWTH_KIB = 64 * 1024
CHANCE = randomness("hostile")
SENT = collections.deque(maxlen=3)  # the last raw bytes


@pytest.fixture(scope="module")
def ports(request, target):
    """The daemons under attack by name: a master, and an agent registered with it."""
    before = request.session.testsfailed
    if target == "upstream":
        master = clusters.OracleMaster(agents=1, launcher_dir="/nowhere", flags={"registry": "in_memory"}).start()
        daemons = {"master": master}
    else:
        master = clusters.OurMaster().start()
        daemons = {"master": master}
        if (clusters.BIN_DIR / "mesos-agent").exists():
            daemons["agent"] = clusters.OurAgent(master.address).start()
    yield daemons
    from conftest import keep_log_on_failure
    for daemon in reversed(list(daemons.values())):
        keep_log_on_failure(request, daemon, before)


def pytest_generate_tests(metafunc):
    if "who" in metafunc.fixturenames:
        metafunc.parametrize("who", ["master"] if metafunc.config.getoption("--target") == "upstream" else ["master", "agent"])


@pytest.fixture
def victim(ports, who):
    """The daemon; afterwards it must live, answer, and not have grown."""
    if who not in ports:
        pytest.skip(f"mesos-{who} is not in {clusters.BIN_DIR}")
    daemon = ports[who]
    before = daemon.rss_kib()
    yield daemon
    health = "/health" if who == "master" else "/slave(1)/health"
    eventually(lambda: not daemon.alive() or http.get(daemon.address, health).status == 200, 10, "the daemon answers, or is dead")
    if not daemon.alive():
        last = daemon.log()[-1500:]
        daemon.process.wait()
        daemon.start()
        if daemon.kind == "upstream":
            pytest.skip(f"{daemon.name} died of this test:\n{last}")
        raise deaths.Died(f"{daemon.name} died of this test (COMPAT_SEED={SEED}):\n{last}\nlast sent: {[data.hex() for data in SENT]}")
    # It frees what a connection brought only when it notices that the connection has closed.
    eventually(lambda: daemon.rss_kib() - before < GROWTH_KIB, what=f"resident memory is less than {GROWTH_KIB} KiB above {before} KiB")


def poke(address, data, wait=0.5, half_close=False, answered=False):
    """Sends raw bytes and returns what comes back until silence or close; None when the connection was reset."""
    received = b""
    SENT.append(data)
    with socket.create_connection(tuple([address.split(":")[0], int(address.split(":")[1])]), timeout=10) as s:
        try:
            s.sendall(data)
            if half_close:
                s.shutdown(socket.SHUT_WR)
            s.settimeout(PATIENCE if answered else wait)
            while True:
                chunk = s.recv(65536)
                if not chunk:
                    return received
                received += chunk
                s.settimeout(wait)
        except socket.timeout:
            return received
        except OSError:
            return received or None


def status(answer):
    return answer.split(b" ")[1].decode() if answer and answer.startswith(b"HTTP/") else ("closed" if answer in (b"", None) else "other")


MESSAGE = b"Libprocess-From: nobody(1)@127.0.0.1:1\r\nUser-Agent: libprocess/nobody(1)@127.0.0.1:1\r\nHost: \r\nConnection: Keep-Alive\r\n"
RAW = {
    "random bytes": CHANCE.randbytes(4096),
    "zeros": b"\0" * 4096,
    "a TLS hello": b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + CHANCE.randbytes(500),
    "an http2 preface": b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
    "no version": b"GET /health\r\n\r\n",
    "a strange method": b"FROBNICATE /health HTTP/1.1\r\nHost: x\r\n\r\n",
    "a strange version": b"GET /health HTTP/9.9\r\nHost: x\r\n\r\n",
    "a header without a colon": b"GET /health HTTP/1.1\r\nnonsense\r\n\r\n",
    "a negative length": b"POST /api/v1 HTTP/1.1\r\nHost: x\r\nContent-Length: -5\r\n\r\nhello",
    "a huge length": b"POST /api/v1 HTTP/1.1\r\nHost: x\r\nContent-Length: 99999999999999999999\r\n\r\nhello",
    "a length of letters": b"POST /api/v1 HTTP/1.1\r\nHost: x\r\nContent-Length: abc\r\n\r\nhello",
    "two lengths": b"POST /api/v1 HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\nContent-Length: 7\r\n\r\nhello",
    "a chunk size of letters": b"POST /api/v1 HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\nhello\r\n0\r\n\r\n",
    "a chunk size beyond all": b"POST /api/v1 HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nffffffffffffffffff\r\nhello\r\n0\r\n\r\n",
    "a chunk longer than said": b"POST /api/v1 HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhello\r\n0\r\n\r\n",
    "an absolute url": b"GET http://x/health HTTP/1.1\r\nHost: x\r\n\r\n",
    "an empty path": b"GET  HTTP/1.1\r\nHost: x\r\n\r\n",
    "a path of a star": b"OPTIONS * HTTP/1.1\r\nHost: x\r\n\r\n",
    "a path without slash": b"GET health HTTP/1.1\r\nHost: x\r\n\r\n",
    "bad percent codes": b"GET /%zz%/%1 HTTP/1.1\r\nHost: x\r\n\r\n",
    "nul in the path": b"GET /a\0b HTTP/1.1\r\nHost: x\r\n\r\n",
    "encoded nul": b"GET /%00 HTTP/1.1\r\nHost: x\r\n\r\n",
    "a bad gzip body": b"POST /api/v1 HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Encoding: gzip\r\nContent-Length: 5\r\n\r\nhello",
    "a connect": b"CONNECT x:1 HTTP/1.1\r\nHost: x\r\n\r\n",
    "an upgrade": b"GET /health HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n",
    "a continue": b"POST /api/v1 HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n{}",
    "a message to nobody": b"POST /nobody/mesos.internal.PingSlaveMessage HTTP/1.1\r\n" + MESSAGE + b"\r\n",
    "a message without a name": b"POST /master HTTP/1.1\r\n" + MESSAGE + b"\r\n",
    "a message without anything": b"POST / HTTP/1.1\r\n" + MESSAGE + b"\r\n",
    "a message of a nameless sender": b"POST /master/x HTTP/1.1\r\nUser-Agent: libprocess/\r\n\r\n",
    "a message of a bad sender": b"POST /master/x HTTP/1.1\r\nLibprocess-From: @@@:::\r\n\r\n",
    "a message of an unknown type": b"POST /master/no.such.Type HTTP/1.1\r\n" + MESSAGE + b"Transfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n",
    "garbage as a known message": b"POST /master/mesos.scheduler.Call HTTP/1.1\r\n" + MESSAGE + b"Content-Length: 4\r\n\r\n\xff\xff\xff\xff",
}


# where HTTP leaves the answer open, or 1.11.0's parser is plainly wrong
LENIENT = {"no version", "a strange method", "a strange version", "a continue"}


@pytest.mark.parametrize("name", RAW)
def test_odd_bytes_are_answered_or_dropped_and_the_next_client_is_served(victim, golden, who, name):
    answered = who == "master" and name not in LENIENT and golden.facts.get(f"status of {name}") in ("200", "202", "404")
    outcome = status(poke(victim.address, RAW[name], answered=answered))
    if who == "master":
        refusals = ("closed", "400", "413", "431", "501", "505")
        if name in LENIENT or outcome in refusals and golden.facts.get(f"status of {name}", outcome) in (*refusals, "500") and victim.kind == "ours":
            return  # upstream closes where a client may as well be told why
        golden.check(f"status of {name}", outcome)


class Peak:
    """The most memory that a daemon had while it was sent something without end."""

    def __init__(self, daemon):
        self.daemon, self.before, self.most = daemon, daemon.rss_kib(), 0

    def look(self):
        self.most = max(self.most, self.daemon.rss_kib())

    def check(self):
        assert self.most - self.before < GROWTH_KIB, f"resident memory grew from {self.before} to {self.most} KiB"


def test_a_header_that_never_ends_does_not_fill_memory(victim):
    peak = Peak(victim)
    with socket.create_connection((victim.address.split(":")[0], victim.port), timeout=5) as s:
        sent = 0
        try:
            s.sendall(b"GET /health HTTP/1.1\r\nX-Long: ")
            while sent < 200 * 1024 * 1024:
                s.sendall(b"a" * 1048576)
                sent += 1048576
                peak.look()
        except OSError:
            pass
    peak.check()


def test_headers_that_never_end_do_not_fill_memory(victim):
    peak = Peak(victim)
    with socket.create_connection((victim.address.split(":")[0], victim.port), timeout=5) as s:
        try:
            s.sendall(b"GET /health HTTP/1.1\r\n")
            for n in range(20000):
                s.sendall(b"".join(b"X-%d-%d: %s\r\n" % (n, m, b"v" * 100) for m in range(50)))
                peak.look()
        except OSError:
            pass
    peak.check()


@pytest.mark.ours_only("1.11.0 keeps a body of any length in memory")
@pytest.mark.parametrize("framing", ["chunked", "length"])
def test_a_body_that_never_ends_does_not_fill_memory(victim, framing):
    path = b"/api/v1" if victim.name == "mesos-master" else b"/slave(1)/api/v1"
    head = b"POST " + path + b" HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n"
    head += b"Transfer-Encoding: chunked\r\n\r\n" if framing == "chunked" else b"Content-Length: 4000000000\r\n\r\n"
    peak = 0
    with socket.create_connection((victim.address.split(":")[0], victim.port), timeout=5) as s:
        try:
            s.sendall(head)
            for _ in range(600):
                s.sendall((b"100000\r\n" if framing == "chunked" else b"") + b"a" * 1048576 + (b"\r\n" if framing == "chunked" else b""))
                peak = max(peak, victim.rss_kib())
        except OSError:
            pass
    assert peak < 512 * 1024, f"resident memory reached {peak} KiB"


def test_a_truncated_body_is_dropped(victim):
    for _ in range(20):
        poke(victim.address, b"POST /api/v1 HTTP/1.1\r\nHost: x\r\nContent-Length: 100000\r\n\r\n{", 0.02, half_close=True)
        poke(victim.address, b"POST /master/mesos.internal.RegisterSlaveMessage HTTP/1.1\r\n" + MESSAGE + b"Transfer-Encoding: chunked\r\n\r\nffff\r\nabc", 0.02)


def test_many_idle_connections_do_not_stop_the_service(victim):
    held = []
    try:
        for _ in range(300):
            held.append(socket.create_connection((victim.address.split(":")[0], victim.port), timeout=5))
        for s in held[::2]:
            s.sendall(b"GET /hea")
        assert http.get(victim.address, "/version").status == 200
    finally:
        for s in held:
            s.close()


def test_a_client_that_never_reads_does_not_stop_the_service(victim):
    with Connection(victim.address) as connection:
        connection.socket.settimeout(2)
        try:
            for _ in range(3000):
                connection.send_raw(http.encode_request("GET", "/metrics/snapshot" if _ == 0 else "/help"))
        except OSError:
            pass
        assert http.get(victim.address, "/version").status == 200


def test_deeply_nested_json_is_refused(victim):
    path = "/api/v1" if victim.name != "mesos-agent" else "/slave(1)/api/v1"
    for body in (b"[" * 100000, b'{"a":' * 100000, b'{"type":"GET_STATE","x":' + b"[" * 5000 + b"]" * 5000 + b"}"):
        response = http.request(victim.address, "POST", path, {"Content-Type": "application/json"}, body)
        assert response.status == 400, response


def test_deeply_nested_protobuf_is_survived(victim):
    # nested Environment/Label-like length-delimited fields, 10,000 deep
    body = b""
    for _ in range(10000):
        length = len(body)
        encoded = b""
        while length > 127:
            encoded += bytes([length & 127 | 128])
            length >>= 7
        body = b"\x0a" + encoded + bytes([length]) + body
        if len(body) > 60000:
            break
    path = "/api/v1" if victim.name != "mesos-agent" else "/slave(1)/api/v1"
    response = http.request(victim.address, "POST", path, {"Content-Type": "application/x-protobuf"}, body)
    assert response.status == 400, response


INTERNAL = ["RegisterSlaveMessage", "ReregisterSlaveMessage", "UnregisterSlaveMessage", "StatusUpdateMessage", "UpdateSlaveMessage",
            "ExitedExecutorMessage", "ExecutorToFrameworkMessage", "UpdateOperationStatusMessage", "ReconcileTasksMessage",
            "AuthenticateMessage", "RegisterFrameworkMessage", "ReregisterFrameworkMessage", "UnregisterFrameworkMessage",
            "DeactivateFrameworkMessage", "ResourceRequestMessage", "LaunchTasksMessage", "ReviveOffersMessage", "KillTaskMessage",
            "StatusUpdateAcknowledgementMessage", "FrameworkToExecutorMessage", "SubmitSchedulerRequest", "SlaveRegisteredMessage",
            "SlaveReregisteredMessage", "RunTaskMessage", "RunTaskGroupMessage", "ShutdownFrameworkMessage", "ShutdownExecutorMessage",
            "ShutdownMessage", "UpdateFrameworkMessage", "CheckpointResourcesMessage", "ApplyOperationMessage", "RegisterExecutorMessage",
            "ReregisterExecutorMessage", "PingSlaveMessage", "PongSlaveMessage", "DrainSlaveMessage", "AcknowledgeOperationStatusMessage"]


def test_every_internal_message_survives_empty_truncated_and_random_bodies(victim, who):
    process = "master" if who == "master" else "slave(1)"
    agent, chance = SimAgent(victim.address), randomness(who)
    try:
        for name in INTERNAL + ["mesos.scheduler.Call"]:
            full = name if "." in name else f"mesos.internal.{name}"
            if name in ("ShutdownMessage",) and who == "agent":
                continue  # only the sender decides: an agent obeys it from its master alone, tested below
            for body in (b"", b"\x00", b"\x0a\x00", b"\x0a\x02\x0a\x00", b"\x12\xff\xff\xff\xff\x0f", chance.randbytes(64), b"\x0a" + b"\x7f" * 200):
                SENT.append(f"{full} ".encode() + body)
                agent.peer.send(f"{process}@{victim.address}", full, body)
    finally:
        agent.close()


@pytest.mark.ours_only("the oracle's agent shares the process of its master")
def test_an_agent_does_not_obey_a_stranger(ports):
    if "agent" not in ports:
        pytest.skip(f"mesos-agent is not in {clusters.BIN_DIR}")
    from harness.messages import encode, internal
    victim = ports["agent"]
    stranger = SimAgent(victim.address)
    try:
        for name, fields in {"ShutdownMessage": {"message": "x"}, "SlaveRegisteredMessage": {"slave_id": {"value": "x"}},
                             "SlaveReregisteredMessage": {"slave_id": {"value": "x"}},
                             "ShutdownFrameworkMessage": {"framework_id": {"value": "x"}}}.items():
            stranger.peer.send(f"slave(1)@{victim.address}", f"mesos.internal.{name}", encode(internal(name, **fields)))
        time.sleep(0.5)
        assert victim.alive() and victim.registered_with_master()
    finally:
        stranger.close()


def test_a_flood_of_subscriptions_that_never_read_is_bounded(victim, who):
    if who == "agent":
        pytest.skip("frameworks subscribe to masters")
    held = []
    body = b'{"type":"SUBSCRIBE","subscribe":{"framework_info":{"user":"u","name":"flood"}}}'
    try:
        for _ in range(200):
            connection = Connection(victim.address)
            connection.send("POST", "/api/v1/scheduler", {"Content-Type": "application/json"}, body)
            held.append(connection)
        assert http.get(victim.address, "/version").status == 200
    finally:
        for connection in held:
            connection.close()
    eventually(lambda: not [f for f in http.get_json(victim.address, "/frameworks")["frameworks"] if f["name"] == "flood"], 20, "floods removed")


def test_requests_from_many_threads_are_all_answered(victim):
    failures = []

    def work():
        for path in ("/version", "/nothing", "/metrics/snapshot?timeout=1secs", "/help"):
            try:
                if http.get(victim.address, path).status not in (200, 404):
                    failures.append(path)
            except (OSError, EOFError) as e:
                failures.append(f"{path}: {e}")
    threads = [threading.Thread(target=work) for _ in range(8)]
    [t.start() for t in threads]
    [t.join() for t in threads]
    assert not failures, failures
