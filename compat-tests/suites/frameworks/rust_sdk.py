"""The crate mesos-sdk as authors meet it: its examples, and the new project of docs/frameworks/rust.md."""

import getpass
import json
import os
import re
import shutil
import signal
import subprocess
import tomllib

import pytest
from harness import cluster as clusters
from harness import http
from harness.cluster import BIN_DIR, REPOSITORY
from harness.election import agent, elect, enter, path, zookeeper  # noqa: F401
from harness.logs import logged
from harness.long import long
from harness.tls import certificates, start  # noqa: F401
from harness.waiting import eventually

pytestmark = [
    pytest.mark.basic,
    pytest.mark.needs(*(f"examples/{api}_{part}" for api in ("v0", "v1") for part in ("scheduler", "executor"))),
]
ANY_MASTER = True
PAGE = (REPOSITORY / "docs/frameworks/rust.md").read_text()


@pytest.fixture
def example(daemons):
    """example(name or path, argument, ..., VARIABLE=value): started."""
    def spawn(name, *arguments, **variables):
        environment = dict(clusters.plain_environment(), USER=getpass.getuser(), LIBPROCESS_IP="127.0.0.1", **variables)
        return daemons(clusters.Daemon("example", 0)).spawn([BIN_DIR / "examples" / name, *arguments], environment)
    return spawn


def ended(program, status=0):
    assert program.process.wait(90) == status, program.log()
    return program.log()


def test_the_v1_scheduler_runs_commands_and_removes_its_framework(cluster, example, tmp_path):
    (tmp_path / "masters").write_text(f"127.0.0.1:{clusters.free_port()}, http://{cluster.master.address}/\r\n", encoding="utf-8-sig")
    said = ended(example("v1_scheduler", f"file://{tmp_path}/masters", f"echo one >{tmp_path}/out", "exit 7"), 1)
    assert "Connection refused" in said and "task-0 TASK_FINISHED" in said and "task-1 TASK_FAILED Command exited with status 7" in said
    assert (tmp_path / "out").read_text() == "one\n"
    removed = http.get_json(cluster.master.address, "/frameworks")["completed_frameworks"]
    assert re.search("subscribed as (.*)", said)[1] in [framework["id"] for framework in removed]


@pytest.mark.parametrize("executor", ["v0_executor", "v1_executor"])
def test_the_v0_scheduler_has_an_executor_count_words(cluster, example, executor):
    said = ended(example("v0_scheduler", cluster.master.address, BIN_DIR / "examples" / executor, "un deux  très"))
    assert said == "TASK_RUNNING \nTASK_FINISHED 3 words\n"


def test_the_v1_scheduler_authenticates_and_says_why_it_is_refused(own_master, example, tmp_path):
    (tmp_path / "credentials").write_text(json.dumps({"credentials": [{"principal": name, "secret": "s"} for name in ("web", "guest")]}))
    acls = {"register_frameworks": [{"principals": {"values": ["guest"]}, "roles": {"type": "NONE"}}]}
    master = own_master(credentials=tmp_path / "credentials", authenticate_http_frameworks="true", http_framework_authenticators="basic",
                        acls=json.dumps(acls))
    assert "subscribed as" in ended(example("v1_scheduler", master.address, PRINCIPAL="web", SECRET="s"))
    assert "status 401" in ended(example("v1_scheduler", master.address, PRINCIPAL="web", SECRET="wrong"), 1)
    assert "ended the subscription: Not authorized" in ended(example("v1_scheduler", master.address, PRINCIPAL="guest", SECRET="s"), 1)


def test_the_v1_scheduler_verifies_its_master_and_shows_its_certificate(start, certificates, example):  # noqa: F811
    port = start(require_client_cert="1", ca_file=certificates / "ca").port
    files = dict(CA_FILE=certificates / "ca", CERT_FILE=certificates / "certificate", KEY_FILE=certificates / "key")
    assert "subscribed as" in ended(example("v1_scheduler", f"https://localhost:{port}", **files))
    logged(example("v1_scheduler", f"https://localhost:{port}"), "its certificate is not trusted")
    logged(example("v1_scheduler", f"https://127.1:{port}", **files), "its certificate is not trusted: .*mismatch")
    assert "/absent' for TLS: No such file" in ended(example("v1_scheduler", f"localhost:{port}", CA_FILE=certificates / "absent"), 1)


@long
def test_the_v1_scheduler_follows_the_leader_by_zookeeper_and_by_redirects(elect, zookeeper, path, agent, example, tmp_path):  # noqa: F811
    first, second = elect(2)
    agent(zookeeper.url(path))
    command = f"until [ -e {tmp_path}/end ]; do sleep 0.1; done"
    schedulers = [example("v1_scheduler", master, command) for master in (zookeeper.url(path), f"{second.address},{first.address}")]
    for scheduler in schedulers:
        logged(scheduler, "TASK_RUNNING")
    # A leader that hangs closes no connection: only ZooKeeper and the other masters tell.
    first.signal(signal.SIGSTOP)
    logged(schedulers[0], "another master leads")
    eventually(lambda: "no response, and another master leads" in schedulers[1].log(), 70)
    eventually(lambda: len(http.get_json(second.address, "/tasks")["tasks"]) == 2)
    first.kill()
    (tmp_path / "end").touch()
    for scheduler in schedulers:
        before, after = re.findall("subscribed as (.*)", ended(scheduler))
        assert before == after


@pytest.mark.ours_only("no master takes part")
def test_the_page_states_the_version_and_features_of_the_crate():
    manifest = tomllib.loads((REPOSITORY / "src/mesos-sdk/Cargo.toml").read_text())
    assert f"The API is at {manifest['package']['version']} " in PAGE
    assert [name for name in manifest["features"] if f"\n| `{name}` |" not in PAGE] == []


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    """Of the last commit: git sees nothing else."""
    directory = tmp_path_factory.mktemp("author")
    script, source = (re.search(rf"^```{language}\n(.*?)^```", PAGE, re.M | re.S)[1] for language in ("sh", "rust,no_run"))
    subprocess.run(["bash", "-ec", script], cwd=directory, env=dict(os.environ, REPOSITORY=f"file://{REPOSITORY}"), check=True)
    (directory / "hello/src/main.rs").write_text(source)
    yield directory / "hello"
    shutil.rmtree(directory)


@long
def test_a_new_project_adds_the_crate_by_git_builds_little_and_runs_a_task(project, cluster, example):
    before = os.times()
    built = subprocess.check_output(["cargo", "build", "--target-dir=target", "--message-format=json-render-diagnostics"], cwd=project, text=True)
    crates = {line["package_id"] for line in map(json.loads, built.splitlines()) if "package_id" in line}
    print(f"{len(crates)} crates, {sum(os.times()[2:4]) - sum(before[2:4]):.0f} s of processor time")
    assert len(crates) < 90 and not re.search("openssl|zookeeper|libprocess", " ".join(crates))
    hello = project / "target/debug/hello"
    assert "TASK_FINISHED" in ended(example(hello, cluster.master.address))
    for scheme, feature in ("zk", "zookeeper"), ("https", "tls"):
        assert f"--features {feature}" in ended(example(hello, f"{scheme}://{cluster.master.address}/mesos"), 1)


@long
@pytest.mark.ours_only("no master takes part")
@pytest.mark.parametrize(("feature", "name"), [("tls", "v1_scheduler"), ("zookeeper", "v1_scheduler"), ("v0", "v0_scheduler"),
                                               ("executor", "v1_executor")])
def test_an_example_that_is_copied_needs_only_its_own_feature(project, feature, name):
    shutil.copytree(REPOSITORY / "src/mesos-sdk/examples", project / "examples", dirs_exist_ok=True)
    subprocess.run(["cargo", "build", "--target-dir=target", f"--features=mesos-sdk/{feature}", f"--example={name}"], cwd=project, check=True)
