"""The kit passes a sound cluster that is hardened as the manual describes. Long runs use all of the kit's cases."""

import contextlib
import json
import os
import ssl
import subprocess

import pytest

from harness import cgroups, cluster as clusters, http, privileges
from harness.long import long
from suites.kit.support.conformance import run

pytestmark = pytest.mark.skipif("COMPAT_FORK" in os.environ, reason="tests the tests")
SHORT = "probe or teardown_ends or environment_of_a_command or update_of_the_framework or absolute"
CASES = [] if os.environ.get("COMPAT_LONG") else ["-k", SHORT]
OPERATOR_RIGHTS = {
    "users": ["view_frameworks", "view_tasks", "view_executors", "access_sandboxes"],
    "roles": ["view_roles", "get_quotas", "update_quotas", "update_weights"],
    "flags": ["view_flags"],
    "paths": ["get_endpoints"],
    "framework_principals": ["teardown_frameworks"],
}
PRINCIPALS = {"COMPAT_CREDENTIALS": "ops:hush", "COMPAT_FRAMEWORK_CREDENTIALS": "batch:hush", "COMPAT_USER": "nobody"}
ANY = {"type": "ANY"}


def credentials(path, *principals, secret="hush"):
    path.write_text(json.dumps({"credentials": [{"principal": name, "secret": secret} for name in principals]}))
    return path


@pytest.fixture
def start(target, daemons):
    """Starts a cluster from the master's and the agent's flags, and returns the kit's --target."""
    privileges.require(privileges.USERS)
    started, root = [], f"compat-hardened-{os.getpid()}"

    def make(master, agent, environment=None):
        cluster = clusters.Cluster(clusters.Cluster.kinds(target)[0], cgroups_root=root, **agent)
        cluster.master.flags.update(master)
        for daemon in cluster.daemons():
            daemons(daemon).extra = environment or {}
            daemon.directory.chmod(0o755)
        started.append(cluster.start())
        return f"--target={cluster.master.address}"

    yield make
    for cluster in started:
        subprocess.run(["umount", "--lazy", cluster.agent_work_dir], capture_output=True)
    for group in cgroups.matching(root):
        with contextlib.suppress(OSError):
            group.rmdir()


@pytest.fixture
def locked(tmp_path, monkeypatch):
    """Flags of a master and an agent on which `ops` reads and `batch` runs tasks as `nobody`."""
    ops, batch = {"values": ["ops"]}, {"values": ["batch"]}
    acls = {name: [{"principals": ops, kind: ANY}] for kind, names in OPERATOR_RIGHTS.items() for name in names}
    acls |= {
        "permissive": False,
        "register_agents": [{"principals": ANY, "agents": ANY}],
        # A genuine master needs a framework without a principal, which keeps its process alive.
        "register_frameworks": [{"principals": ops, "roles": {"type": "NONE"}}, {"principals": ANY, "roles": ANY}],
        "run_tasks": [{"principals": batch, "users": {"values": ["nobody"]}}],
    }
    monkeypatch.setattr(http, "CREDENTIALS", "ops:hush")
    users = credentials(tmp_path / "users", "ops", "batch")
    both = {"acls": json.dumps(acls), "authenticate_http_readonly": "true", "authenticate_http_readwrite": "true"}
    master = {"credentials": users, "authenticate_http_frameworks": "true", "http_framework_authenticators": "basic"}
    return both | master, both | {"http_credentials": users}


def passed(output):
    print(output.splitlines()[-1])
    return int(output.splitlines()[-1].split()[0])


def test_one_principal_reads_and_another_runs_tasks(start, locked):
    output = run(start(*locked), *CASES, **PRINCIPALS)
    assert "finished on localhost" in output
    assert passed(output) > 100


def test_a_principal_that_only_reads_gets_a_read_only_verdict(start, locked):
    arguments = [start(*locked), "--suite=http_master", "-k", "health"]
    output = run(*arguments, COMPAT_CREDENTIALS="ops:hush")
    assert "Continuing as with --read-only" in output
    assert passed(output) > 0
    assert "Not authorized" in run(*arguments, status=3, COMPAT_CREDENTIALS="ops:hush", COMPAT_FRAMEWORK_CREDENTIALS="ops:hush")


def test_tasks_are_isolated(start):
    if reason := cgroups.why_not():
        pytest.skip(reason)
    isolation = "filesystem/linux,namespaces/pid,namespaces/ipc,cgroups/cpu,cgroups/mem,linux/nnp,disk/du"
    agent = {"launcher": "linux", "isolation": isolation, "disallow_sharing_agent_pid_namespace": "true", "cgroups_enable_cfs": "true"}
    assert passed(run(start({}, agent), *CASES)) > 100


def test_executors_authenticate_without_tls(start, target, tmp_path):
    (tmp_path / "jwt").write_text("0123456789abcdef")
    agent = dict.fromkeys(["authenticate_http_executors", "http_command_executor"], "true")
    if target == "ours":  # a genuine agent inside its master's process does not survive a launch with it
        agent["http_executor_domain_sockets"] = "true"
    agent |= {"jwt_secret_key": tmp_path / "jwt", "http_credentials": credentials(tmp_path / "users", "ops")}
    environment = clusters.with_openssl() if target == "upstream" else {}
    assert passed(run(start({}, agent, environment), *CASES)) > 100


@long
def test_a_firewall_closes_endpoints_and_tasks_are_not_root(start):
    paths = ["/files/debug", "/logging/toggle", "/profiler/start", "/profiler/stop", "/metrics/snapshot", "/system/stats.json"]
    firewall = {"firewall_rules": json.dumps({"disabled_endpoints": {"paths": paths}})}
    assert passed(run(start(firewall, firewall), *CASES, COMPAT_USER="nobody")) > 100


@pytest.mark.ours_only("a genuine agent shares its master's process, and so its passwords")
def test_everything_is_locked_and_encrypted(start, locked, tmp_path, monkeypatch):
    request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -addext subjectAltName=DNS:localhost,IP:127.0.0.1 -keyout key -out cert"
    subprocess.run(["openssl", *request.split()], cwd=tmp_path, check=True, capture_output=True)
    monkeypatch.setattr(http, "TLS", ssl.create_default_context(cafile=tmp_path / "cert"))
    tls = {"ENABLED": 1, "KEY_FILE": tmp_path / "key", "CERT_FILE": tmp_path / "cert", "CA_FILE": tmp_path / "cert", "VERIFY_SERVER_CERT": 1}
    master, agent = locked
    master |= {"authenticate_frameworks": "true", "root_submissions": "false"}
    agent |= dict.fromkeys(["authenticate_http_executors", "http_command_executor", "http_executor_domain_sockets"], "true")
    agent |= {"jwt_secret_key": tmp_path / "key", "http_credentials": credentials(tmp_path / "agent", "ops", secret="other")}
    cluster = [start(master, agent, {f"LIBPROCESS_SSL_{name}": str(value) for name, value in tls.items()}), f"--ca={tmp_path}/cert"]
    assert passed(run(*cluster, *CASES, COMPAT_AGENT_CREDENTIALS="ops:other", **PRINCIPALS)) > 100
