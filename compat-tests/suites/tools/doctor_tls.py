"""A failure of TLS is named by doctor and by a reload, and is not taken for a missing leader."""

import contextlib
import json
import shutil
import signal
import socket
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from harness import http, pki
from harness.cli import Mesos
from harness.cluster import OurMaster
from harness.ensemble import run
from harness.tls import certificates  # noqa: F401
from harness.waiting import eventually
from harness.zookeeper import wake_and_close

pytestmark = [
    pytest.mark.ours_only("doctor and the reload are ours"),
    pytest.mark.needs("mesos", "mesos-master"),
]
EXPIRED = "has expired. Peers that verify it refuse new connections"


@pytest.fixture(scope="module")
def files(certificates):  # noqa: F811
    """Adds a certificate that has expired."""
    ca = certificates / "ca"
    pki.issue(certificates / "expired", "localhost", pki.leaf(), ca=ca, days=0)
    shutil.copy(certificates / "key", certificates / "certificate.key")

    def has_expired():
        with contextlib.suppress(AssertionError):
            return not pki.openssl("verify -CAfile", str(ca), str(certificates / "expired"))
        return True

    eventually(has_expired)
    return certificates


@pytest.fixture
def start(daemons, files, tmp_path, monkeypatch):
    """start(certificate, variable=value) returns a master that reads copies in `tmp_path`."""
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.check_hostname, client.verify_mode = False, ssl.CERT_NONE
    client.load_cert_chain(files / "certificate", files / "key")
    monkeypatch.setattr(http, "TLS", client)

    def master(certificate, **more):
        install(files / certificate, tmp_path)
        own = {"enabled": 1, "cert_file": tmp_path / "own", "key_file": tmp_path / "own.key"}
        settings = own | more
        variables = {f"LIBPROCESS_SSL_{key.upper()}": str(settings[key]) for key in settings}
        return daemons(OurMaster(environment=variables)).start()

    return master


def install(certificate, directory):
    shutil.copy(certificate, directory / "own")
    shutil.copy(f"{certificate}.key", directory / "own.key")


def why_not_examined(mesos, options):
    done = run(mesos, f"mesos doctor {options}")
    assert (done.returncode, done.stdout) == (3, ""), done
    assert "Doctor could not examine this master" in done.stderr
    return done.stderr


def test_doctor_names_an_expired_certificate_and_its_runbook(start, files, tmp_path):
    mesos = Mesos(tmp_path, start("expired").address)
    error = why_not_examined(mesos, f"--ca {files}/ca")
    assert "certificate has expired" in error
    assert "certificate-expiring.md" in error


@pytest.mark.parametrize("version", ["v1_2", "v1_3"])
def test_doctor_names_a_missing_or_wrong_ca_and_a_missing_key(start, files, tmp_path, version):
    versions = {"enable_tls_v1_2": 0, f"enable_tls_{version}": 1}
    master = start("certificate", require_client_cert=1, ca_file=files / "ca", **versions)
    mesos = Mesos(tmp_path, master.address)

    assert "requires TLS: use --ca" in why_not_examined(mesos, "")
    assert "certificate verify failed" in why_not_examined(mesos, f"--ca {files}/other")
    # With TLS 1.3, a reset can overtake the alert that asks for a certificate.
    if version == "v1_2":
        assert "--cert and --key" in why_not_examined(mesos, f"--ca {files}/ca")

    options = f"--ca {files}/ca --cert {files}/certificate --key {files}/key"
    assert json.loads(run(mesos, f"mesos doctor -o json {options}").stdout)["leader"]


def test_doctor_names_a_client_certificate_that_is_refused_without_an_alert(start, files, tmp_path):
    pki.issue(tmp_path / "stranger", "stranger", pki.leaf("DNS:stranger"), ca=files / "ca")
    master = start("certificate", require_client_cert=1, ca_file=files / "ca", verify_ipadd=1)
    mesos = Mesos(tmp_path, master.address)

    options = f"--ca {files}/ca --cert {tmp_path}/stranger --key {tmp_path}/stranger.key"
    assert "check --cert and --key" in why_not_examined(mesos, options)


def test_a_proxy_without_a_master_is_still_no_leader(files, tmp_path):
    listener = socket.create_server(("127.0.0.1", 0))

    def close_each_connection():
        with contextlib.suppress(OSError):
            while True:
                with listener.accept()[0] as connection:
                    connection.recv(65536)

    threading.Thread(target=close_each_connection, daemon=True).start()
    mesos = Mesos(tmp_path, f"127.0.0.1:{listener.getsockname()[1]}")
    try:
        for options in "", f"--ca {files}/ca":
            done = run(mesos, f"mesos doctor -o json {options}")
            assert done.returncode == 2, done
            assert [one["id"] for one in json.loads(done.stdout)["findings"]] == ["no_leader"]
    finally:
        wake_and_close(listener)


def test_a_tls_proxy_that_answers_502_is_still_no_leader(files, tmp_path):
    class BadGateway(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_error(502)

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files / "certificate", files / "key")
    with ThreadingHTTPServer(("127.0.0.1", 0), BadGateway) as proxy:
        proxy.socket = context.wrap_socket(proxy.socket, server_side=True)
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        mesos = Mesos(tmp_path, f"127.0.0.1:{proxy.server_port}")
        try:
            done = run(mesos, f"mesos doctor -o json --ca {files}/ca")
        finally:
            proxy.shutdown()
    assert done.returncode == 2, done
    assert [one["id"] for one in json.loads(done.stdout)["findings"]] == ["no_leader"]


def test_a_reload_warns_for_as_long_as_the_certificate_has_expired(start, files, tmp_path):
    master = start("certificate")

    def reload(certificate):
        install(files / certificate, tmp_path)
        before = master.log().count("Finished reloading")
        master.signal(signal.SIGHUP)
        eventually(lambda: master.log().count("Finished reloading") > before, 60)
        return master.log().rpartition("Received SIGHUP")[2]

    assert EXPIRED in reload("expired")
    assert EXPIRED in reload("expired")
    assert EXPIRED not in reload("certificate")
