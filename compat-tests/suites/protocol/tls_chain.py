"""The chain that a daemon presents, and that its peers can verify it with only their root."""

import re
import signal
import subprocess
import time

import pytest

from harness import pki
from harness.tls_settings import let_harness_connect, start_agent, start_master, variables
from harness.waiting import eventually

ours = pytest.mark.ours_only("Apache Mesos builds its chain in each handshake, and sends the root")

DAY = 86400
CONFIG = """
[ca]
default_ca = all
[all]
database = index
new_certs_dir = .
rand_serial = yes
unique_subject = no
default_md = sha256
policy = names
[names]
commonName = supplied
"""


class Certificates:
    """Certificates with the same `key` belong to the same subject, as a renewed CA's do."""

    def __init__(self, directory):
        self.directory, self.keys = directory, {}
        (directory / "config").write_text(CONFIG)
        (directory / "index").touch()

    def openssl(self, words):
        subprocess.run(
            ["openssl", *words.split()], cwd=self.directory, check=True, capture_output=True
        )

    def issue(self, name, by=None, key=None, leaf=False, seconds=DAY):
        key = self.keys[name] = key or name
        if not (self.directory / f"{key}.key").exists():
            subject = "localhost" if leaf else key
            self.openssl(
                f"req -newkey rsa:2048 -nodes -keyout {key}.key -subj /CN={subject} -out {key}.csr"
            )

        extensions = pki.leaf() if leaf else pki.CA
        (self.directory / "extensions").write_text(extensions + pki.KEY_IDENTIFIERS)
        start, end = (
            time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + offset))
            for offset in (-2 * DAY, seconds)
        )

        signer = f"-cert {by} -keyfile {self.keys[by]}.key" if by else f"-selfsign -keyfile {key}.key"
        self.openssl(
            f"ca -batch -notext -config config {signer} -in {key}.csr -extfile extensions "
            f"-startdate {start} -enddate {end} -out {name}"
        )

    def text(self, names):
        return "".join((self.directory / name).read_text() for name in names.split())

    def settings(self, directory, own, trusted, in_directory=False):
        """Writes a daemon's files, and returns its variables."""
        directory.mkdir(exist_ok=True)
        (directory / "certificate").write_text(self.text(own))
        (directory / "key").write_text(self.text(f"{own.split()[0]}.key"))
        (directory / "cas").write_text(self.text(trusted))

        cas = {"ca_file": directory / "cas"}
        if in_directory:
            cas = {"ca_dir": directory / "hashed"}
            cas["ca_dir"].mkdir()
            for name in trusted.split():
                (cas["ca_dir"] / f"{name}.pem").write_text(self.text(name))
            pki.openssl("rehash", str(cas["ca_dir"]))

        files = dict(cert_file=directory / "certificate", key_file=directory / "key")
        return variables(enabled="true", verify_cert="true", **files, **cas)

    def presented(self, daemon, root=None):
        """The names of the certificates that a client gets, which verifies them if it has `root`."""
        command = f"s_client -showcerts -no-CApath -connect {daemon.address}"
        checks = ["-verify_return_error", "-CAfile", str(self.directory / root)] if root else []
        shown = pki.openssl(command, *checks)

        names = {self.text(name): name for name in self.keys}
        found = re.findall(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----\n", shown, re.S)
        return " ".join(names[pem] for pem in found)


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    """`old` has cross-signed `root`, which has signed `issuer`, which has signed `leaf`."""
    made = Certificates(tmp_path_factory.mktemp("chain"))
    made.issue("old")
    made.issue("root")
    made.issue("cross", by="old", key="root")
    made.issue("expired-root", key="root", seconds=-DAY)
    made.issue("issuer", by="root")
    made.issue("expired-issuer", by="root", key="issuer", seconds=-DAY)
    made.issue("leaf", by="issuer", leaf=True)
    made.issue("direct", by="root", leaf=True)
    made.issue("old-direct", by="old", leaf=True)
    made.issue("alone", leaf=True)
    return made


@pytest.fixture
def start(made, daemons, tmp_path, monkeypatch):
    def master(own, trusted, **options):
        settings = made.settings(tmp_path, own, trusted, **options)
        let_harness_connect(monkeypatch, settings)
        return start_master(daemons, "ours", settings)

    return master


CHAINS = {
    "an intermediate CA": ("leaf", "root issuer", "leaf issuer", "root"),
    "no intermediate CA": ("direct", "root", "direct", "root"),
    "a cross-signed root": ("leaf", "old cross issuer", "leaf issuer cross", "old root"),
    "both forms of a root": ("leaf", "root old cross issuer", "leaf issuer", "root"),
    "a renewed CA": ("leaf", "root expired-issuer issuer", "leaf issuer", "root"),
    "a supplied chain": ("leaf issuer root", "old cross issuer", "leaf issuer root", "root"),
    "a short supplied chain": ("leaf issuer", "old cross issuer", "leaf issuer", "root"),
    # OpenSSL builds the rest in each handshake.
    "no root": ("leaf", "issuer cross", "leaf issuer cross", "old root"),
    "an expired root": ("leaf", "expired-root issuer", "leaf issuer expired-root", "root"),
    "an expired CA": ("leaf", "root expired-issuer", "leaf expired-issuer root", ""),
    "an unrelated CA": ("leaf", "old", "leaf", ""),
    "a self-signed certificate": ("alone", "alone", "alone", ""),
}


@ours
@pytest.mark.parametrize("own, trusted, expected, roots", CHAINS.values(), ids=CHAINS)
def test_only_the_root_of_a_valid_chain_is_left_out(made, start, own, trusted, expected, roots):
    master = start(own, trusted)

    for root in [None, *roots.split()]:
        assert made.presented(master, root) == expected


@ours
def test_the_chain_is_found_in_the_ca_directory(made, start):
    master = start("leaf", "root issuer", in_directory=True)

    assert made.presented(master, "root") == "leaf issuer"


@ours
def test_a_reload_builds_the_chain_again(made, start, tmp_path):
    master = start("leaf", "root issuer")
    made.settings(tmp_path, "leaf", "old cross issuer")
    assert made.presented(master, "root") == "leaf issuer"

    master.signal(signal.SIGHUP)
    eventually(lambda: made.presented(master) == "leaf issuer cross", 60, "the new chain is sent")
    assert made.presented(master, "old") == "leaf issuer cross"


@ours
def test_a_ca_that_expires_after_the_load_gives_way_to_its_renewed_certificate(made, start):
    made.issue("expiring", by="root", key="issuer", seconds=8)
    master = start("leaf", "root expiring issuer")

    eventually(lambda: "expiring" not in made.presented(master), 60, "it is replaced", interval=1)
    assert made.presented(master, "root").startswith("leaf issuer")


PEERS = {
    "CA file": ("root issuer", False, "direct", "root"),
    "CA directory": ("root issuer", True, "direct", "root"),
    "cross-signed root": ("old cross issuer", False, "old-direct", "old"),
}


@pytest.mark.needs("mesos-agent")
@pytest.mark.parametrize("role", ["master", "agent"])
@pytest.mark.parametrize("trusted, in_directory, peer, root", PEERS.values(), ids=PEERS)
def test_apache_mesos_verifies_both_directions_with_only_its_root(
    target, made, daemons, tmp_path, monkeypatch, role, trusted, in_directory, peer, root
):
    mutual = variables(require_cert="true")
    tested = target, made.settings(tmp_path / "own", "leaf", trusted, in_directory) | mutual
    apache = "upstream", made.settings(tmp_path / "peer", peer, root) | mutual
    of_master, of_agent = (tested, apache) if role == "master" else (apache, tested)
    let_harness_connect(monkeypatch, apache[1])

    # The agent sends its registration over its own connection, and the master answers over another.
    master = start_master(daemons, *of_master)
    agent = start_agent(daemons, of_agent[0], master, of_agent[1])
    agent.wait_logged("Registered with master")
