"""TLS settings of Apache Mesos work here too, or `mesos-preflight` names a remedy that works."""

import json
import shutil
import socket
import subprocess

import pytest
from harness import cluster as clusters
from harness.batch import Batch
from harness.long import long
from harness.ports import free_port
from harness.preflight import preflight
from harness.waiting import eventually
from suites.migration.support.migrate import Migrate
from harness.tls_settings import (
    CA,
    Pki,
    let_harness_connect,
    start_agent,
    start_master,
    variables,
)

pytestmark = [
    pytest.mark.open_cluster("the cases have certificates of their own"),
    pytest.mark.needs("mesos-agent", "mesos-master", "mesos-preflight"),
    pytest.mark.skipif(not shutil.which("openssl"), reason="the program openssl is not installed"),
]
ours = pytest.mark.ours_only("Apache Mesos has neither mesos-preflight nor mesos migrate")

LOWEST_LEVEL = variables(ciphers=":@SECLEVEL=0")
ELLIPTIC = "ec -pkeyopt ec_paramgen_curve:prime256v1"

# Each has changes to the root, the issuer and the node's certificate, and further settings.
OLD = {
    "SHA-1 certificate": {"node": {"digest": "sha1"}},
    "SHA-1 intermediate": {"issuer": {"digest": "sha1"}},
    "TLS 1.0 with 1.2": {"enable_tls_v1_0": 1},
    "MD5 certificate": {"node": {"digest": "md5"}},
    "short key": {"node": {"key": "rsa:768"}},
    "short root key": {"root": {"key": "rsa:768"}},
    "SHA-1 intermediate, mutual": {"issuer": {"digest": "sha1"}, "require_cert": 1},
    "SHA-1 intermediate, downgrade": {"issuer": {"digest": "sha1"}, "support_downgrade": 1},
    "TLS 1.0 alone": {"enable_tls_v1_0": 1, "enable_tls_v1_2": 0},
    "TLS 1.1 alone": {"enable_tls_v1_1": 1, "enable_tls_v1_2": 0},
    "TLS 1.0 to 1.2": {"enable_tls_v1_0": 1, "enable_tls_v1_1": 1},
}
CURRENT = {
    "mutual": {"require_cert": 1},
    "no verification": {"verify_cert": 0, "node": {"by": None, "common_name": "other"}},
    "SHA-1 root": {"root": {"digest": "sha1"}},
    "cannot sign": {"node": {"extensions": "keyUsage=keyEncipherment"}},
    "can only sign": {"node": {"extensions": "keyUsage=digitalSignature"}, "require_cert": 1},
    "only for servers": {"node": {"extensions": "extendedKeyUsage=serverAuth"}},
    "ECDSA": {"node": {"key": ELLIPTIC}, "ciphers": "ECDHE-ECDSA-AES128-GCM-SHA256"},
    "one curve": {"ecdh_curves": "P-384", "ciphers": "ECDHE-RSA-AES128-SHA"},
    "cipher classes": {"ciphers": "HIGH:RC4:!aNULL"},
    "TLS 1.3": {"enable_tls_v1_3": 1, "require_cert": 1},
    "least depth": {"verification_depth": 2},
    "address": {
        "node": {"common_name": "other", "extensions": "subjectAltName=IP:127.0.0.1"},
        "hostname_validation_scheme": "openssl",
        "verify_ipadd": 1,
    },
}


def cases(table, quick):
    """All but the first few are for long runs."""
    return [
        pytest.param(changes, id=name, marks=[long] if index >= quick else [])
        for index, (name, changes) in enumerate(table.items())
    ]


@pytest.fixture
def configure(tmp_path, monkeypatch):
    def settings_with(root=None, issuer=None, node=None, **more):
        settings = Pki(tmp_path, root, issuer).issue(**node or {}) | variables(**more)
        let_harness_connect(monkeypatch, settings)
        return settings

    return settings_with


@pytest.fixture(scope="module")
def pki(tmp_path_factory):
    return Pki(tmp_path_factory.mktemp("pki"))


@pytest.fixture
def nameless():
    """A loopback address without a reverse DNS entry."""
    address = "127.77.0.1"
    try:
        socket.gethostbyaddr(address)
    except OSError:
        return address
    pytest.skip("this machine's resolver names every loopback address")


def master_flags(port):
    return ["master", "--ip=127.0.0.1", f"--port={port}", "--registry=in_memory"]


def problems(*arguments, **settings):
    return "\n".join(preflight(*arguments, status=1, **settings)["PROBLEM"])


def switch(daemons, apache, old, new):
    """Preflight passes the new settings, and each side's agent joins the other's master."""
    agent = start_agent(daemons, "ours", apache, new)
    agent.wait_logged("Registered with master")
    assert "with the master at" in str(preflight(agent.process.pid, status=0)["ok"])
    assert "with the agent at" in str(preflight(*master_flags(apache.port), status=0, **new)["ok"])

    master = start_master(daemons, "ours", new)
    start_agent(daemons, "upstream", master, old).wait_logged("Registered with master")


@ours
@pytest.mark.parametrize("changes", cases(CURRENT, quick=1))
def test_current_settings_need_no_change(daemons, configure, changes):
    settings = configure(**changes)
    switch(daemons, start_master(daemons, "upstream", settings), settings, settings)


@ours
@pytest.mark.parametrize("changes", cases(OLD, quick=3))
def test_old_settings_fail_preflight_with_a_remedy_that_works(daemons, configure, changes):
    settings = configure(**changes)
    apache = start_master(daemons, "upstream", settings)

    agent = daemons(clusters.OurAgent(apache.address))
    for flags in master_flags(apache.port), ["agent", *agent.arguments()]:
        found = preflight(*flags, status=1, **settings)
        assert all("append :@SECLEVEL=0" in text for text in found["PROBLEM"]), found
        assert "since Mesos" not in str(found)

    switch(daemons, apache, settings, settings | LOWEST_LEVEL)


@ours
def test_the_lowered_level_must_be_removed_for_a_rollback(configure):
    settings = configure(node={"digest": "sha1"})
    flags = master_flags(free_port())

    lowered = settings | LOWEST_LEVEL
    assert "exits at @SECLEVEL" in problems("--rollback-to=1.11", *flags, **lowered)
    preflight("--rollback-to=0.10", *flags, status=0, **lowered)
    preflight("--rollback-to=1.11", *flags, status=0, **settings)


@ours
def test_what_openssl_has_dropped_has_another_remedy(daemons, pki):
    settings = pki.issue()
    only_rc4 = settings | variables(ciphers="RC4-SHA")
    assert "such as AES128-SHA" in problems(*master_flags(free_port()), **only_rc4)

    with_ssl_3 = settings | variables(enable_ssl_v3=1)
    apache = start_master(daemons, "upstream", with_ssl_3)
    found = problems(*master_flags(apache.port), **with_ssl_3)
    assert "ENABLE_SSL_V3 fails" in found and "SECLEVEL" not in found


@ours
def test_new_executors_need_the_remedy_in_their_own_settings(daemons, configure):
    old = configure(node={"digest": "sha1"})
    new = old | LOWEST_LEVEL
    master = start_master(daemons, "ours", new)

    agent = daemons(clusters.OurAgent(master.address, environment=new))
    agent.flags["executor_environment_variables"] = json.dumps(old)
    found = problems("agent", *agent.arguments(), **new)
    assert "new executors" in found and "too weak" in found and "@SECLEVEL=0" in found

    agent.flags["executor_environment_variables"] = json.dumps(new)
    agent.start()
    Batch(master.address, "old").start("task", "sleep 1000")
    assert "the running executor" in str(preflight(agent.process.pid, status=0)["ok"])

    found = problems("--rollback-to=1.11", "agent", *agent.arguments(), **old)
    assert "--executor_environment_variables: Apache Mesos exits at @SECLEVEL" in found


@ours
def test_only_a_certificate_that_the_master_refuses_is_a_problem(daemons, pki, monkeypatch):
    settings = pki.issue()
    let_harness_connect(monkeypatch, settings)
    of_agent = pki.issue("agent", "other")

    lenient = start_master(daemons, "ours", settings | variables(verify_cert=0))
    flags = daemons(clusters.OurAgent(lenient.address)).arguments()
    preflight("agent", *flags, status=0, **of_agent)

    strict = start_master(daemons, "ours", settings | variables(require_cert=1))
    flags = daemons(clusters.OurAgent(strict.address)).arguments()
    assert "did not accept the client's certificate" in problems("agent", *flags, **of_agent)


@ours
@pytest.mark.parametrize("kind", ["ours", "upstream"])
def test_a_masters_certificate_may_be_only_for_servers(daemons, pki, monkeypatch, kind):
    of_agent = pki.issue()
    let_harness_connect(monkeypatch, of_agent)
    settings = pki.issue("server", extensions="extendedKeyUsage=serverAuth")
    settings |= variables(require_cert=1)
    master = start_master(daemons, kind, settings)
    start_agent(daemons, "ours", master, of_agent).wait_logged("Registered with master")

    found = preflight(*master_flags(master.port), status=0, **settings)
    assert "serverAuth and clientAuth" in str(found["warning"])
    assert "certificate purpose" in problems(*master_flags(free_port()), **settings)


@ours
@pytest.mark.parametrize("defect", [{"common_name": "other"}, {"by": None}], ids=["name", "issuer"])
def test_without_known_peers_only_a_new_refusal_is_a_problem(daemons, pki, monkeypatch, defect):
    ordinary = pki.issue() | variables(require_cert=1)
    let_harness_connect(monkeypatch, ordinary)
    odd = pki.issue("odd", **defect) | variables(require_cert=1)

    unchanged = start_master(daemons, "ours", odd)
    assert "this daemon's settings" in str(preflight(unchanged.process.pid, status=0)["warning"])

    changed = start_master(daemons, "ours", ordinary)
    assert "this daemon's settings" in problems(*master_flags(changed.port), **odd)


@ours
def test_the_openssl_scheme_without_an_address_has_two_remedies(pki):
    flags = master_flags(free_port())
    scheme = variables(hostname_validation_scheme="openssl")
    named = pki.issue()
    found = problems(*flags, **named | scheme)
    assert "VERIFY_IPADD=true" in found and "IP address to its certificate" in found
    assert "SCHEME=legacy" in found

    numbered = pki.issue("numbered", extensions="subjectAltName=IP:127.0.0.1")
    preflight(*flags, status=0, **numbered | scheme | variables(verify_ipadd=1))
    preflight(*flags, status=0, **named | variables(hostname_validation_scheme="legacy"))


@ours
def test_tls_can_be_enabled_on_a_running_cluster(start_cluster, pki):
    cluster = start_cluster()
    settings = pki.issue()

    for flags in master_flags(cluster.master.port), ["agent", *cluster.agent.arguments()]:
        found = preflight(*flags, status=0, **settings | variables(support_downgrade=1))
        assert "so they use plain text" in str(found["warning"])
        assert "a TLS handshake with the" in problems(*flags, **settings)


def test_without_reverse_dns_the_address_is_the_name(target, daemons, pki, nameless, monkeypatch):
    settings = pki.issue()
    let_harness_connect(monkeypatch, settings)
    master = start_master(daemons, target, settings | {"GLOG_v": "1"})

    own = start_agent(daemons, "ours", master, pki.issue("own", nameless), ip=nameless)
    own.wait_logged("Registered with master")

    other = start_agent(daemons, "ours", master, pki.issue("other", "other"), ip=nameless)
    master.wait_logged(f"other does not match peer hostname name: {nameless}")
    assert "Registered with master" not in other.log()


@ours
@pytest.mark.parametrize("http_executor", ["false", "true"], ids=["v0", "v1"])
def test_preflight_finds_executors_that_relied_on_a_missing_reverse_entry(
    daemons, pki, nameless, monkeypatch, http_executor
):
    settings = pki.issue() | variables(verify_cert=0)
    let_harness_connect(monkeypatch, settings)
    master = start_master(daemons, "ours", settings)

    # Only the executor verifies.
    of_agent = pki.issue("agent", nameless) | variables(verify_cert=0)
    flags = {"ip": nameless, "http_command_executor": http_executor}
    flags["executor_environment_variables"] = json.dumps(pki.issue("executor", "other"))
    agent = start_agent(daemons, "ours", master, of_agent, **flags)
    batch = Batch(master.address, "nameless")
    batch.start("task", "sleep 1000")
    preflight(agent.process.pid, status=0)

    del agent.flags["executor_environment_variables"]
    found = problems("agent", *agent.arguments(), **settings)
    assert "the running executor 'task'" in found and "no reverse DNS entry" in found

    # The agent connects only to v0 executors.
    verifying = of_agent | variables(verify_cert=1)
    preflight("agent", *agent.arguments(), status=int(http_executor == "false"), **verifying)

    batch.scheduler.kill("task")
    assert batch.wait(["task"])[0]["state"] == "TASK_KILLED"


@ours
def test_an_executor_that_starts_a_relay_for_each_connection_is_refused(daemons, pki, monkeypatch):
    settings = pki.issue()
    let_harness_connect(monkeypatch, settings)
    master = start_master(daemons, "ours", settings)

    # An executor that verifies nothing does not miss its CA file.
    own = pki.issue("executor") | variables(verify_cert=0, ca_file=pki.directory / "absent")
    flags = {"executor_environment_variables": json.dumps(own), "http_command_executor": "true"}
    agent = start_agent(daemons, "ours", master, settings, **flags)
    batch = Batch(master.address, "old")
    batch.start("current", "sleep 1000")
    preflight(agent.process.pid, status=0)

    # Such executors are known by their child. Here it is the task, which plays a relay.
    relay = pki.directory / "mesos-tls-relay"
    shutil.copy("/bin/sh", relay)
    started = pki.directory / "started"
    batch.start("task", f"exec {relay} -c 'touch {started}; while sleep 1; do :; done' connect")
    eventually(started.exists, 60)

    found = problems(agent.process.pid)
    assert "executor 'task'" in found and "would end its tasks. Relaunch them" in found
    assert "'current'" not in found

    for name in "task", "current":
        batch.scheduler.kill(name)
        assert batch.wait([name])[0]["source"] == "SOURCE_EXECUTOR"


@ours
def test_preflight_names_the_variable_that_accepts_a_certificates_address(pki, nameless):
    settings = pki.issue(extensions=f"subjectAltName=IP:{nameless}")
    flags = ["master", f"--ip={nameless}", f"--port={free_port()}", "--registry=in_memory"]

    assert "Set LIBPROCESS_SSL_VERIFY_IPADD=true" in problems(*flags, **settings)
    preflight(*flags, status=0, **settings | variables(verify_ipadd="true"))


@pytest.mark.skipif(not shutil.which("javac"), reason="no javac found: install a JDK")
def test_java_accepts_a_certificate_that_cannot_sign(target, daemons, pki, monkeypatch):
    settings = pki.issue(extensions="keyUsage=keyEncipherment") | variables(enable_tls_v1_3=1)
    let_harness_connect(monkeypatch, settings)
    master = start_master(daemons, target, settings)

    # Java 24 and later have switched this key exchange off.
    (pki.directory / "java.security").write_text("jdk.tls.disabledAlgorithms=SSLv3\n")
    program = clusters.REPOSITORY / "compat-tests/programs/TlsClient.java"
    command = ["java", "-Djava.security.properties=java.security", program, "root.pem"]
    output = subprocess.check_output([*command, str(master.port)], cwd=pki.directory, text=True)
    assert output == "TLS_RSA_WITH_AES_128_CBC_SHA\n"


@ours
@pytest.mark.needs("mesos", "mesos-migrate")
def test_tools_accept_the_name_or_the_address_in_one_handshake(daemons, pki, monkeypatch, tmp_path):
    settings = pki.issue() | variables(verify_cert=0)
    let_harness_connect(monkeypatch, settings)
    master = start_master(daemons, "ours", settings)

    agents = {}
    for name, names in {"named": "DNS:named", "numbered": "IP:127.0.0.1", "wrong": "DNS:x"}.items():
        own = pki.issue(name, "other", extensions=f"subjectAltName={names}")
        agents[name] = start_agent(daemons, "ours", master, own, hostname=name)
        agents[name].wait_registered()

    migrate = Migrate(tmp_path, f"localhost:{master.port}", f"--ca={pki.directory}/cas.pem")
    assert "1 of 1 master and 2 of 3 agents" in migrate.output("plan")
    agents.pop("wrong").wait_logged("Failed to accept")
    assert not any("Failed to accept" in daemon.log() for daemon in [master, *agents.values()])


@ours
@pytest.mark.needs("mesos", "mesos-migrate")
def test_the_common_name_counts_only_without_dns_names(daemons, monkeypatch, tmp_path):
    pki = Pki(tmp_path, issuer={"extensions": f"{CA}\nnameConstraints=excluded;DNS:excluded.test"})
    settings = pki.issue() | variables(verify_cert=0)
    let_harness_connect(monkeypatch, settings)
    master = start_master(daemons, "ours", settings)

    alternative_names = {
        "accepted.test": "IP:10.0.0.1",
        "final-dot.test.": "IP:127.0.0.1",
        "overridden.test": "DNS:other.test",
        "excluded.test": "IP:10.0.0.1",
    }
    agents = {}
    for name, names in alternative_names.items():
        own = pki.issue(name, name, extensions=f"subjectAltName={names}")
        agents[name] = start_agent(daemons, "ours", master, own, hostname=name)
        agents[name].wait_registered()

    migrate = Migrate(tmp_path, f"localhost:{master.port}", f"--ca={pki.directory}/cas.pem")
    assert "1 of 1 master and 2 of 4 agents" in migrate.output("plan")
    for name in ("overridden.test", "excluded.test"):
        agents[name].wait_logged("Failed to accept")
