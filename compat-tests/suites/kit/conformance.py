"""The kit itself, as its README tells people to run it: as a guest beside a neighbour's task, on a folder of programs, and installed."""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import tomllib

import pytest

from harness import cluster as clusters, http, zookeeper as election
from harness.long import IS_LONG, long
from harness.ports import free_port
from harness.tasks import command_task
from harness.v1_scheduler import V1Scheduler
from harness.waiting import eventually
from suites.kit.support.conformance import NAME, ended, run, started
from kit import target as targets

pytestmark = pytest.mark.skipif("COMPAT_FORK" in os.environ, reason="tests the tests")
SHORT = "probe or protobuf_subscriber or every_view or agents_state or registered"
WAITING = ["--suite=operator_api", "-k", "heartbeats"]  # a case that stays subscribed for 15 seconds
DOMAIN = json.dumps({"fault_domain": {"region": {"name": "here"}, "zone": {"name": "a"}}})


def tenant(address, name):
    """A framework with a task, which outlives its scheduler."""
    with contextlib.closing(V1Scheduler(address, name=name, principal="p", failover_timeout=3600.0).subscribe()) as scheduler:
        offers = scheduler.offers()
        scheduler.launch(offers, [command_task(name, offers[0], "sleep 3600")])
        scheduler.update_to(name, "TASK_RUNNING")


def frameworks(address, kind="frameworks"):
    return {one["name"]: [task["state"] for task in one["tasks"]] for one in http.get_json(address, "/frameworks")[kind]}


def condition(cluster):
    address = cluster.master.address
    agents = [(one["id"], one["active"], one["used_resources"], one["reserved_resources"]) for one in http.get_json(address, "/slaves")["slaves"]]
    containers = [one["container_id"] for one in http.get_json(cluster.agent_address, "/slave(1)/containers")]
    settings = [http.get(address, path).text for path in ("/weights", "/quota", "/maintenance/schedule", "/logging/toggle")]
    return frameworks(address), agents, containers, settings


@contextlib.contextmanager
def inhabited(target, environment=None, **flags):
    cluster = clusters.Cluster(clusters.Cluster.kinds(target)[0])
    cluster.master.flags.update(domain=DOMAIN, log_dir=cluster.master.directory / "logs", **flags)
    for daemon in cluster.daemons():
        daemon.extra = environment or {}
    try:
        tenant(cluster.start().master.address, "neighbour")
        yield cluster
    finally:
        for daemon in cluster.daemons():
            daemon.stop()
            daemon.reap()
            daemon.remove()


@pytest.fixture(scope="module")
def host(target):
    with inhabited(target) as cluster:
        yield cluster


def test_a_guest_passes_beside_a_neighbour_and_leaves_the_cluster_as_it_was(host):
    before = condition(host)
    output = run(f"--target={host.master.address}", *([] if IS_LONG else ["-k", SHORT]))
    assert "finished on localhost" in output and "on other machines" not in output
    eventually(lambda: condition(host) == before, what="the cluster is as it was")
    assert all(name.startswith((NAME, "mesos-execute")) for name in frameworks(host.master.address, "completed_frameworks"))
    print(output.splitlines()[-1])


def test_a_guest_that_only_reads_registers_no_framework(host):
    def next_number():
        scheduler = V1Scheduler(host.master.address, name=NAME).subscribe()
        scheduler.call("TEARDOWN")
        return int(scheduler.framework_id.rpartition("-")[2])

    before = next_number()
    output = run(f"--target=http://{host.master.address}/#/agents", "--read-only")
    assert next_number() == before + 1 and int(output.splitlines()[-1].split()[0]) > 50
    print(output.splitlines()[-1])


@pytest.mark.parametrize("number, status", [(signal.SIGTERM, 143), pytest.param(signal.SIGKILL, -9, marks=long)])
def test_a_signal_ends_the_tests_and_their_frameworks(host, number, status):
    tenant(host.master.address, f"{NAME}stays")
    with started(f"--target={host.master.address}", *WAITING) as kit:
        eventually(lambda: f"{NAME}v1" in frameworks(host.master.address), 90, "a case runs", interval=0.2)
        kit.send_signal(number)
        assert "passed" not in ended(kit, status)
    assert not [name for name in frameworks(host.master.address) if name.startswith(NAME)]


@long
def test_after_a_change_of_leader_no_case_is_blamed_and_nothing_stays(target, daemons):
    if election.missing():
        pytest.skip(election.missing())
    url = daemons(election.ZooKeeper()).start().url("/mesos")
    first = daemons(election.MASTERS[target](url)).start().wait_leads()
    second = daemons(election.MASTERS[target](url)).start()
    daemons(election.AGENTS[target](url, {"resources": clusters.Cluster.RESOURCES})).start(wait=False)
    for name in ("neighbour", f"{NAME}stays"):
        tenant(first.address, name)
    with started(f"--target={first.address}", *WAITING) as kit:
        eventually(lambda: f"{NAME}v1" in frameworks(first.address), 90, "a case runs", interval=0.2)
        first.kill()
        output = ended(kit, 3)
    assert output.splitlines()[-1].startswith("The leader went away") and "FAILED" not in output
    assert {name: tasks for name, tasks in frameworks(second.address).items() if tasks} == {"neighbour": ["TASK_RUNNING"]}


def test_a_cluster_that_cannot_play_gets_one_sentence(host, own_master):
    def sentence(address, **variables):
        return run(f"--target={address}", status=3, **variables).splitlines()[-1]

    assert sentence(f"127.0.0.1:{free_port()}").endswith("does not answer (Connection refused).")
    assert sentence(own_master().address).startswith("No active agent has 1.5 cpus")
    assert sentence(host.master.address, COMPAT_USER="no-such-user").startswith("`true` of user no-such-user")


@long
def test_who_holds_the_offers_is_named(host):
    with contextlib.closing(V1Scheduler(host.master.address, name="hoarder").subscribe()) as hoarder:
        hoarder.offers()
        assert "offers are held by 'hoarder'" in run(f"--target={host.master.address}", status=3).splitlines()[-1]


@long
def test_a_guest_passes_with_tls_and_a_password(target, tmp_path, monkeypatch):
    certificate, key, users = (str(tmp_path / name) for name in ("certificate", "key", "users"))
    request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -addext subjectAltName=DNS:localhost,IP:127.0.0.1"
    subprocess.run(["openssl", *request.split(), "-keyout", key, "-out", certificate], check=True, capture_output=True)
    (tmp_path / "users").write_text(json.dumps({"credentials": [{"principal": "p", "secret": "hush"}]}))
    tls = dict(ENABLED="1", CERT_FILE=certificate, KEY_FILE=key, CA_FILE=certificate, REQUIRE_CERT="1", SUPPORT_DOWNGRADE="1")
    environment = {f"LIBPROCESS_SSL_{name}": value for name, value in tls.items()} | (clusters.with_openssl() if target == "upstream" else {})
    flags = {f"authenticate_http_{realm}": "true" for realm in ("readonly", "readwrite", "frameworks")}
    monkeypatch.setattr(http, "CREDENTIALS", "p:hush")
    if target == "upstream":  # its agent reads the same flags
        flags["http_credentials"] = users
    with inhabited(target, environment, credentials=users, http_framework_authenticators="basic", **flags) as cluster:
        address, files = cluster.master.address, [f"--ca={certificate}", f"--cert={certificate}", f"--key={key}"]
        assert "is not trusted" in run(f"--target=https://{address}", status=3)
        assert "--cert and --key" in run(f"--target={address}", files[0], status=3)
        assert "asks for a password" in run(f"--target={address}", *files, status=3)
        output = run(f"--target=https://p:hush@{address}", *files)
    assert "hush" not in output
    print(output.splitlines()[-1])


@pytest.mark.parametrize("text", ["m", "m:5050", " M:5050", "master@m:5050", "http://m:5050/#/frameworks", "//m:5050", "m:5050/"])
def test_an_address_is_taken_in_its_usual_forms(text):
    assert targets.address(text) == "m:5050"


@pytest.mark.parametrize("text", ["", "m:port", "m:70000", "ftp://m", "[::1"])
def test_what_is_no_address_is_refused(text):
    with pytest.raises(targets.CannotPlay):
        targets.address(text)


@pytest.mark.ours_only("the fork is made of our master")
def test_a_fork_is_told_its_difference_and_may_accept_it(tmp_path):
    program = tmp_path / "sbin/mesos-master"
    program.parent.mkdir()
    program.write_text(f'#!/bin/sh\nexec {clusters.BIN_DIR}/mesos-master --max_completed_frameworks=7 "$@"\n')
    program.chmod(0o755)
    chosen = [f"--target={tmp_path}", "--suite=http_master", "-k", "default_values"]
    difference = 'default_values: flag values: .max_completed_frameworks: upstream "50" here "7"'
    assert difference in run(*chosen, f"--report-dir={tmp_path}/new", status=1)
    (tmp_path / "meant").write_text("\ufeff# ours\r\nhttp_master::test_flags_*  # a short history\r\n")
    assert "accepted difference: a short history" in run(*chosen, f"--accept={tmp_path}/meant", f"--report-dir={tmp_path}/old")
    assert difference in run("--compare", tmp_path / "old", tmp_path / "new/report.json", status=1)
    assert "0 newly failed, 1 changed otherwise" in run("--compare", tmp_path / "new", tmp_path / "old")


@pytest.mark.parametrize("outcomes, status", [([], 3), (["skipped"] * 2, 3), (["passed"], 1), (["passed", "not run"], 1), (["passed"] * 3, 0)])
def test_a_report_that_lacks_results_does_not_compare_as_good(tmp_path, outcomes, status):
    for name, results in {"old": ["passed"] * 2, "new": outcomes}.items():
        cases = [{"name": f"test_{number}", "outcome": outcome, "reason": "why"} for number, outcome in enumerate(results)]
        (tmp_path / name).write_text(json.dumps({"suites": {"s": {"cases": cases}}}))
    run("--compare", tmp_path / "old", tmp_path / "new", status=status)


@pytest.mark.ours_only("no master takes part")
def test_every_suite_loads_from_the_files_of_the_package(tmp_path):
    source = clusters.REPOSITORY / "compat-tests"
    wheel = tomllib.loads((source / "pyproject.toml").read_text())["tool"]["hatch"]["build"]["targets"]["wheel"]
    for name, place in wheel["force-include"].items():
        (shutil.copytree if (source / name).is_dir() else shutil.copy)(source / name, tmp_path / place)
    program = [sys.executable, tmp_path / "mesos_conformance/compat-tests/run"]
    output = run(f"--target={clusters.BIN_DIR}", "--workers=1", "-k", "default_values", program=program, COMPAT_INSTALLED="1")
    assert int(output.splitlines()[-1].split()[0]) > 0


@long
def test_the_package_runs_without_a_clone(host, tmp_path):
    subprocess.run([sys.executable, "-m", "venv", tmp_path / "venv"], check=True)
    subprocess.run([tmp_path / "venv/bin/pip", "install", "-q", f"git+file://{clusters.REPOSITORY}#subdirectory=compat-tests"], check=True)
    installed = dict(program=[tmp_path / "venv/bin/mesos-conformance"], XDG_CACHE_HOME=str(tmp_path))
    assert " 0 failed" in run(f"--target={host.master.address}", "-k", SHORT, **installed)
    assert "v1_launch::" in run(f"--target={clusters.BIN_DIR}", "--list", **installed)
