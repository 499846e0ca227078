"""Variables and logs of frameworks on the JVM: a Java program of ours uses org.apache.mesos.state and org.apache.mesos.Log on our
libmesos.so, and 1.11.0 reads what that has written, and the other way round."""
import json
import shutil
import subprocess

import pytest

from harness import java, messages
from harness.cluster import BIN_DIR, ORACLE, REPOSITORY, oracle_environment, plain_environment, scratch
from harness.election import kazoo, zookeeper  # noqa: F401
from harness.ports import free_port

pytestmark = [pytest.mark.ours_only("the 1.11.0 that can be had has no natives for Java"),
              pytest.mark.needs("mesos-log"), java.installed]

CHECKS = ["levelDb", "zooKeeper", "log", "replicas"]


@pytest.fixture
def directory():
    directory = scratch("java-state")
    yield directory
    shutil.rmtree(directory, ignore_errors=True)


def initialize(path):
    subprocess.run([BIN_DIR / "mesos-log", "initialize", f"--path={path}"], env=plain_environment(), check=True, timeout=30)


def ours(kind, path, servers, *arguments):
    """What the Java program finds."""
    return [line.removeprefix("value ") for line in java.run("States", kind, path, servers, *arguments)
            if line.startswith("value ")]


def theirs(kind, path, *arguments):
    """What 1.11.0 finds."""
    done = subprocess.run([ORACLE / "bin/python", REPOSITORY / "compat-tests/oracle/state.py", kind, path, *arguments],
                          env=oracle_environment(), capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr[-3000:]
    return [json.loads(line) for line in done.stdout.splitlines()]


@pytest.mark.parametrize("group", CHECKS)
def test_java_states_and_logs_behave_as_upstreams(directory, zookeeper, group):  # noqa: F811
    for name in ("log", "replica-0", "replica-1", "replica-2"):
        initialize(directory / name)
    lines = java.run("States", "check", group, directory, zookeeper.address, LIBPROCESS_PORT=str(free_port()))
    passed = [line for line in lines if line.startswith("passed ")]
    assert len(passed) == {"levelDb": 3, "zooKeeper": 3, "log": 4, "replicas": 1}[group], lines


@pytest.mark.parametrize("kind", ["leveldb", "log"])
def test_a_state_moves_between_1_11_0_and_ours(directory, zookeeper, kind):  # noqa: F811
    path, old, new = directory / "state", "a" * 3000 + "1" + "b" * 3000, "a" * 3000 + "2" + "b" * 3000
    assert theirs(kind, path, f"x={old}", f"x={new}", "y=1") == [["x", True], ["x", True], ["y", True]]
    newer = new.replace("2", "three")
    assert ours(kind, path, zookeeper.address, "x", "y", f"x={old}", f"x={newer}", "z=") == [
        f"x={new}", "y=1", f"x={old}", f"x={newer}", "z="]
    assert theirs(kind, path, "x", "y", "z", "none", f"x={old}") == [["x", newer], ["y", "1"], ["z", ""], ["none", None], ["x", True]]
    assert ours(kind, path, zookeeper.address, "x") == [f"x={old}"]


def test_a_variable_in_zookeeper_is_a_node_with_its_entry(zookeeper, kazoo):  # noqa: F811
    """As 1.11.0 has it (src/state/zookeeper.cpp); of that there is no binary to ask."""
    assert ours("zookeeper", "/some/state", zookeeper.address, "x=1") == ["x=1"]
    data, _ = kazoo.get("/some/state/x")
    entry = messages.decode("mesos.internal.state.Entry", data)
    assert (entry.name, entry.value, len(entry.uuid)) == ("x", b"1", 16)
    for node in ("/some", "/some/state", "/some/state/x"):
        acls = {(acl.id.scheme, acl.id.id.partition(":")[0], acl.perms) for acl in kazoo.get_acls(node)[0]}
        assert acls == {("world", "anyone", 1), ("digest", "user", 31)}, node
    other = messages.make("mesos.internal.state.Entry", name="y", uuid=b"y" * 16, value=b"2")
    kazoo.add_auth("digest", "user:secret")
    kazoo.create("/some/state/y", messages.encode(other))
    assert ours("zookeeper", "/some/state/", zookeeper.address, "y", "y=3") == ["y=2", "y=3"]


def test_a_reader_of_newer_jars_catches_up(directory):
    subprocess.run(["javac", "-cp", java.JAR, "-d", directory / "classes", java.SOURCES / "since_1_5/Log.java"], check=True)
    initialize(directory / "log")
    catch_up = ["org.apache.mesos.Log", directory / "log"]
    assert "failed: Recovered only 1 position, cannot catch-up" in java.run(*catch_up, before=directory / "classes")
    assert theirs("log", directory / "log", "x=1", "y=2")
    assert "caught up to 2" in java.run(*catch_up, before=directory / "classes")
