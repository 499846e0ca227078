"""Daemons export the earliest expiry in their certificate chain, and drivers pick up renewed certificates."""

import json
import re
import shutil
import signal
import socket
import ssl
import subprocess
import time

import pytest

from harness import http
from harness.cluster import BIN_DIR, Daemon, OurAgent, OurMaster, plain_environment
from harness.ports import free_port
from harness.waiting import eventually

pytestmark = [pytest.mark.ours_only("Apache Mesos reads certificates once, and has no Prometheus endpoint"),
              pytest.mark.skipif(not shutil.which("openssl"), reason="the program openssl is not installed")]


def openssl(directory, words):
    subprocess.run(["openssl", *words.split()], cwd=directory, check=True, capture_output=True)


def issue(directory, name, days, issuer=None):
    """Returns the certificate. A name keeps its key."""
    if not (directory / f"{name}.key").exists():
        openssl(directory, f"ecparam -name prime256v1 -genkey -noout -out {name}.key")
    signer = f"-CA {issuer}.pem -CAkey {issuer}.key" if issuer else ""
    usage = "-addext keyUsage=digitalSignature,keyCertSign"
    openssl(directory, f"req -x509 -key {name}.key -days {days} -subj /CN={name} -out {name}.pem {signer} {usage}")
    return (directory / f"{name}.pem").read_text()


def variables(directory, **files):
    settings = {"ENABLED": "true", "SUPPORT_DOWNGRADE": "true"} | {name: str(directory / file) for name, file in files.items()}
    return {f"LIBPROCESS_SSL_{name}": value for name, value in settings.items()}


def days_left(master):
    found = re.search(r"(?m)^mesos_tls_certificate_expiry_time_seconds (\S+)", http.get(master.address, "/metrics/prometheus").text)
    return round((float(found[1]) - time.time()) / 86400)


@pytest.mark.parametrize("trusted", [{"CA_FILE": "cas/root.pem"}, {"CA_DIR": "cas"}], ids=["file", "directory"])
def test_the_metric_has_the_earliest_date_of_the_chain_in_use(daemons, tmp_path, trusted):
    def renew(root, intermediate, leaf):
        (tmp_path / "cas/root.pem").write_text(issue(tmp_path, "root", root))
        openssl(tmp_path, "rehash cas")
        # Neither a CA's earlier certificate nor an unrelated CA counts.
        others = issue(tmp_path, "middle", 1, "root") + issue(tmp_path, "unrelated", 1)
        above = issue(tmp_path, "middle", intermediate, "root")
        (tmp_path / "chain").write_text(issue(tmp_path, "leaf", leaf, "middle") + above + others)

    (tmp_path / "cas").mkdir()
    renew(90, 90, 2)
    master = daemons(OurMaster(environment=variables(tmp_path, KEY_FILE="leaf.key", CERT_FILE="chain", **trusted))).start()
    for days in (90, 3, 90), (4, 90, 90):
        served = ssl.get_server_certificate(("127.0.0.1", master.port))
        renew(*days)
        assert (ssl.get_server_certificate(("127.0.0.1", master.port)), days_left(master)) == (served, min(days) - 1)
        master.signal(signal.SIGHUP)
        eventually(lambda days=days: days_left(master) == min(days))


@pytest.mark.needs("mesos-agent")
def test_the_metric_follows_the_files_of_the_executors_certificate(daemons, tmp_path):
    def executors_days_left():
        series = r'(?m)^mesos_tls_certificate_expiry_time_seconds\{certificate="executors"\} (\S+)'
        found = re.search(series, http.get(agent.address, "/metrics/prometheus").text)
        return found and round((float(found[1]) - time.time()) / 86400)

    issue(tmp_path, "own", 90)
    issue(tmp_path, "executor", 3)
    of_executors = json.dumps(variables(tmp_path, KEY_FILE="executor.key", CERT_FILE="executor.pem"))
    own = variables(tmp_path, KEY_FILE="own.key", CERT_FILE="own.pem")
    master = daemons(OurMaster()).start()
    agent = daemons(OurAgent(master.address, {"executor_environment_variables": of_executors}, environment=own)).start()
    assert (days_left(agent), executors_days_left()) == (90, 3)

    issue(tmp_path, "executor", 30)
    assert executors_days_left() == 30
    (tmp_path / "executor.pem").unlink()
    assert executors_days_left() is None


@pytest.mark.needs("mesos-execute")
def test_a_scheduler_connects_with_its_renewed_certificate(daemons, tmp_path):
    issue(tmp_path, "root", 9)
    old, new = (issue(tmp_path, name, 9, "root") for name in ("old", "new"))
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=tmp_path / "root.pem")
    context.load_cert_chain(tmp_path / "root.pem", tmp_path / "root.key")
    context.verify_mode = ssl.CERT_REQUIRED

    def presented():
        with context.wrap_socket(master.accept()[0], server_side=True) as connection:
            return ssl.DER_cert_to_PEM_cert(connection.getpeercert(binary_form=True))

    scheduler, port = daemons(Daemon("mesos-execute", free_port())), free_port()
    settings = variables(tmp_path, KEY_FILE="old.key", CERT_FILE="old.pem") | {
        "LIBPROCESS_SSL_SUPPORT_DOWNGRADE": "false", "LIBPROCESS_IP": "127.0.0.1", "MESOS_CONNECTION_DELAY_MAX": "10ms"}
    with socket.create_server(("127.0.0.1", port)) as master:
        master.settimeout(30)
        scheduler.spawn([BIN_DIR / "mesos-execute", f"--master=127.0.0.1:{port}", "--name=a", "--command=true"], plain_environment() | settings)
        assert presented() == old
        # Until the key is replaced too, the old pair stays in use.
        (tmp_path / "new.pem").rename(tmp_path / "old.pem")
        eventually(lambda: presented() == old and "Keeping the previous TLS certificate" in scheduler.log())
        (tmp_path / "new.key").rename(tmp_path / "old.key")
        eventually(lambda: presented() == new)
