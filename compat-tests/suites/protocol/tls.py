"""Encrypted connections: messages and HTTP on one port, as `LIBPROCESS_SSL_*` say. Apache Mesos and ours understand each other with what
both have by default."""
import contextlib
import json
import os
import socket
import ssl
import subprocess

import pytest

from harness import cluster as clusters
from harness import http, java, messages
from harness.sim_agent import CAPABILITIES
from harness.tls import certificates, client, start  # noqa: F401
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import MULTI, task
from harness.waiting import eventually, never


def answers(master, tls):
    """What becomes of a request."""
    http.TLS = tls
    try:
        return http.get(master.address, "/version").status
    except (OSError, EOFError) as e:
        return "refused" if isinstance(e, (ssl.SSLError, ConnectionError, EOFError)) else repr(e)


def test_only_encrypted_connections_are_served(start, certificates):
    # upstream: SSLTest.SSLSocket, SSLTest.NonSSLSocket
    master = start()
    assert (answers(master, client(certificates)), answers(master, None)) == (200, "refused")


@pytest.mark.ours_only("Apache Mesos wants LIBPROCESS_SSL_CIPHERS for them")
def test_clients_that_insist_on_forward_secrecy_are_served_by_default(start, certificates):
    master, modern = start(), client(certificates, own=False)
    modern.set_ciphers("ECDHE+AESGCM")
    assert answers(master, modern) == 200


def test_others_are_served_too_where_that_is_allowed(start, certificates):
    # upstream: SSLTest.ValidDowngrade
    master = start(support_downgrade="true")
    assert (answers(master, client(certificates)), answers(master, None)) == (200, 200)


def test_clients_have_to_show_a_certificate_where_that_is_required(start, certificates):
    # upstream: SSLVerifyIPAddTest.RequireCertificate
    master = start(require_cert="true", ca_file=certificates / "ca")
    assert (answers(master, client(certificates)), answers(master, client(certificates, own=False))) == (200, "refused")


@pytest.mark.ours_only("Apache Mesos has no TLS 1.3 with its OpenSSL")
@pytest.mark.parametrize("tls_1_3", ["false", "true"], ids=["TLSv1.2", "TLSv1.3"])
def test_a_client_with_a_certificate_may_offer_its_previous_session(start, certificates, tls_1_3):
    master = start(require_cert="true", ca_file=certificates / "ca", enable_tls_v1_3=tls_1_3)
    context, session = client(certificates), None
    for _ in range(2):
        with context.wrap_socket(socket.create_connection(http.host_and_port(master.address), 60), server_hostname="localhost", session=session) as stream:
            stream.sendall(http.encode_request("GET", "/version"))
            assert stream.recv(12) == b"HTTP/1.1 200"
            session = stream.session


@pytest.mark.ours_only("Apache Mesos leaves renegotiation to OpenSSL's default")
def test_renegotiation_is_refused(start):
    master = start()
    command = ["openssl", "s_client", "-brief", "-connect", master.address]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as peer:
        print("R", file=peer.stdin, flush=True)
        peer.wait(60)
        assert "no renegotiation" in peer.stdout.read()
    assert http.get(master.address, "/version").status == 200


@pytest.mark.ours_only("a genuine agent of its own process is not to be had")
@pytest.mark.needs("mesos-agent")
@pytest.mark.parametrize("kind", ["ours", "upstream"])
@pytest.mark.parametrize("more, registers", [({}, True), ({"require_cert": "1", "ca_file": "ca"}, True), ({"verify_server_cert": "1", "ca_file": "other"}, False)],
                         ids=["by default", "who verifies", "who trusts another authority"])
def test_an_agent_registers_over_tls(start, daemons, certificates, kind, more, registers):
    # upstream: SSLTestStringParameter.VerifyCertificate, SSLTestStringParameter.VerifyBadCA
    master = start(kind=kind)
    more = {k: certificates / v if k == "ca_file" else v for k, v in more.items()}
    agent = daemons(clusters.OurAgent(master.address, environment=start.variables(**more))).start(wait=False)
    if registers:
        agent.wait_registered()
    else:
        eventually(lambda: http.get(agent.address, "/health").status == 200, 10, "the agent serves")
        never(agent.registered_with_master, 2, "a registration")


@pytest.mark.needs("mesos-agent", "mesos-executor", "mesos-containerizer", "mesos-tls-relay")
@pytest.mark.parametrize("http_command_executor", ["false", "true"], ids=["v0", "v1"])
def test_a_task_runs_where_everything_is_encrypted(target, start, daemons, certificates, monkeypatch, http_command_executor):
    flags = dict(resources=clusters.Cluster.RESOURCES, http_command_executor=http_command_executor,
                 executor_environment_variables=json.dumps(start.variables()))
    if target == "upstream":
        monkeypatch.setattr(http, "TLS", client(certificates))
        master = daemons(clusters.OracleMaster(agents=1, flags={"registry": "in_memory"},
                                               agent_flags=flags,
                                               environment=clusters.with_openssl() | start.variables())).start()
        eventually(lambda: clusters.agent_active(master.address), 20, "the agent is registered")
    else:
        master = start()
        daemons(clusters.OurAgent(master.address, flags=flags, environment=start.variables())).start()
    scheduler = V1Scheduler(master.address, name="f", roles=["dev"], capabilities=MULTI).subscribe()
    offer = scheduler.offers()[0]
    server = task("server", offer, cpus=0.1, command={"value": "exec sleep 1000"}) | {"kill_policy": {"grace_period": {"nanoseconds": 3600 * 10**9}}}
    scheduler.launch([offer], [task("t", offer, cpus=0.1, command={"value": "true"}), server])
    scheduler.update_to("t", "TASK_FINISHED")
    # The executor's TLS relays are not processes of the task, so the grace period does not wait for them.
    scheduler.update_to("server", "TASK_RUNNING")
    scheduler.kill("server")
    scheduler.update_to("server", "TASK_KILLED")
    scheduler.call("TEARDOWN")
    scheduler.close()


def sockets_of(daemon):
    directory, count = f"/proc/{daemon.process.pid}/fd", 0
    for name in os.listdir(directory):
        with contextlib.suppress(FileNotFoundError):
            count += os.readlink(f"{directory}/{name}").startswith("socket:")
    return count


class EncryptedAgent:
    """Registers with Python's TLS in both directions. `incoming` is the master's connection to it."""

    def __init__(self, master, certificates, **info):
        server = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=certificates / "ca")
        server.load_cert_chain(certificates / "certificate", certificates / "key")
        server.verify_mode = ssl.CERT_REQUIRED
        with socket.create_server(("127.0.0.1", 0)) as listener:
            listener.settimeout(60)
            port = listener.getsockname()[1]
            slave = dict(hostname="encrypted", port=port, checkpoint=True, resources=messages.resources(1, 128, 128, ((31000, 32000),)), **info)
            body = messages.internal("RegisterSlaveMessage", slave=slave, version="1.11.0", agent_capabilities=[{"type": c} for c in CAPABILITIES])
            self.outgoing = http.Connection(master.address, timeout=60)
            self.outgoing.send("POST", "/master/mesos.internal.RegisterSlaveMessage", {"Libprocess-From": f"slave(1)@127.0.0.1:{port}"},
                               messages.encode(body))
            assert self.outgoing.receive().status == 202
            accepted, _ = listener.accept()
        accepted.settimeout(60)
        self.incoming = server.wrap_socket(accepted, server_side=True, suppress_ragged_eofs=False)
        received = b""
        while b"SlaveRegisteredMessage" not in received:
            data = self.incoming.recv(65536)
            assert data, received
            received += data

    def close(self):
        self.outgoing.socket.close()
        self.incoming.close()


@pytest.mark.ours_only("counts the descriptors of this build")
@pytest.mark.parametrize("version", ["TLSv1.2", "TLSv1.3"])
def test_a_connection_in_either_direction_takes_one_descriptor(start, certificates, version):
    master = start(require_cert="true", ca_file=certificates / "ca", enable_tls_v1_3=str(version == "TLSv1.3").lower())
    before = sockets_of(master)
    agents = [EncryptedAgent(master, certificates) for _ in range(20)]
    assert {side.version() for agent in agents for side in (agent.incoming, agent.outgoing.socket)} == {version}
    # `before` may include the harness's last requests.
    eventually(lambda: 30 <= sockets_of(master) - before <= 40, 30, "one socket for each connection")
    for agent in agents:
        agent.close()
    eventually(lambda: sockets_of(master) <= before, 30, "the sockets are released")


@pytest.mark.ours_only("counts the descriptors of this build")
def test_a_slow_reader_gets_a_large_response_and_a_close_notify(start, certificates):
    master, text = start(), "0123456789" * 10**6
    agent = EncryptedAgent(master, certificates, attributes=[dict(name="large", type="TEXT", text={"value": text})])
    before = sockets_of(master)
    with http.Connection(master.address, timeout=60) as slow:
        slow.socket.suppress_ragged_eofs = False
        slow.send("GET", "/slaves", [("Connection", "close")])
        length = int(slow.head().header("Content-Length"))
        # Others are served while this socket is full.
        assert http.get_json(master.address, "/slaves")["slaves"][0]["attributes"] == {"large": text}
        assert json.loads(slow.exactly(length))["slaves"][0]["attributes"] == {"large": text}
        assert slow.socket.recv(1) == b""
        eventually(lambda: sockets_of(master) <= before, 30, "the socket is released although the client keeps its side open")
    agent.close()


@java.installed
def test_a_scheduler_on_the_jvm_registers_over_tls(start):
    master = start()
    driver = java.JavaDriver(master.address, variables=start.variables())
    try:
        driver.start()
        assert [f["id"] for f in http.get_json(master.address, "/frameworks")["frameworks"] if f["name"] == "java"] == [driver.framework_id]
        driver.call("stop")
    finally:
        driver.close()
    assert not java.complaints(driver)
