"""Images on HDFS and `mesos-execute --package`: with an imitation of the client, and in long runs with a real HDFS."""

import os
import pwd
import subprocess

import pytest

from harness import cluster as clusters
from harness import guarded
from harness.guarded import REASON
from harness.long import long
from suites.images.support import hadoop as installations

pytestmark = [pytest.mark.skipif(bool(REASON), reason=str(REASON)), pytest.mark.needs("mesos-execute")]


@pytest.fixture(scope="module", params=["imitation", pytest.param("real", marks=long)])
def hadoop(request, tmp_path_factory):
    with getattr(installations, request.param)(tmp_path_factory.mktemp("hadoop")) as hadoop:
        hadoop.fs("-mkdir", "-p", "/images")
        yield hadoop


@pytest.fixture(scope="module")
def site(target, hadoop):
    with guarded.started("linux", target=target, hadoop_home=hadoop.home, docker_registry=f"hdfs://{hadoop.address}/images") as site:
        yield site


# upstream: ProvisionerDockerHdfsTest.ROOT_ImageTarPullerHdfsFetcherSimpleCommand
def test_a_task_runs_in_an_image_from_hdfs(site, hadoop):
    container = site.add_image("stored", Env=["PATH=/bin", "ORIGIN=hdfs"])
    hadoop.fs("-copyFromLocal", site.directory / "stored.tar", "/images/stored.tar")
    assert site.output("echo $ORIGIN", container=container) == "hdfs"


def test_a_missing_image_fails_the_task_with_the_message_of_the_client(site):
    status = site.end(site.launch("true", container=guarded.image("absent")))
    assert status["state"] == "TASK_FAILED"
    assert "absent.tar" in status["message"]
    assert "No such file or directory" in status["message"]


@pytest.mark.ours_only("1.11.0 lets the client expand the pattern")
def test_an_image_name_is_not_a_pattern(site):
    for name, character in ("store*", "*"), ("{../private/a,b}", "{"), (r"\.\./private/a", "\\"):
        status = site.end(site.launch("true", container=guarded.image(name)))
        assert (status["state"], f"cannot contain '{character}'" in status["message"]) == ("TASK_FAILED", True), status


@pytest.fixture(scope="module")
def master_with_hadoop(target, hadoop):
    cluster = clusters.Cluster(clusters.Cluster.kinds(target)[0], hadoop_home=hadoop.home, registration_backoff_factor="10ms")
    try:
        yield cluster.start().master.address
    finally:
        for daemon in cluster.daemons():
            daemon.remove()
            daemon.reap()


def execute(master, hadoop, directory, *arguments):
    flags = [f"--master={master}", f"--hadoop={hadoop.client}", f"--hdfs={hadoop.address}", "--name=package", "--task_exit_status"]
    command = [clusters.BIN_DIR / "mesos-execute", *flags, *arguments]
    return subprocess.run(command, cwd=directory, env=clusters.plain_environment(), capture_output=True, text=True, timeout=240, check=False)


def test_a_package_is_unpacked_in_the_sandbox_and_replaced_only_on_request(master_with_hadoop, hadoop, tmp_path):
    def run(version, *more):
        (tmp_path / "app.tar").write_bytes(guarded.archive({"version": version.encode()}))
        return execute(master_with_hadoop, hadoop, tmp_path, "--package=./app.tar", f"--command=grep {version} version", *more)

    first, refused, replaced = run("one"), run("two"), run("two", "--overwrite")
    assert (first.returncode, refused.returncode, replaced.returncode) == (0, 1, 0), (first, refused, replaced)
    assert "File already exists (see --overwrite)" in refused.stderr


def test_a_missing_package_or_client_is_named_and_nothing_is_removed(master_with_hadoop, hadoop, tmp_path):
    (tmp_path / "kept").write_text("text")
    home = f"/{pwd.getpwuid(os.getuid()).pw_name}"
    hadoop.fs("-mkdir", "-p", home)
    hadoop.fs("-copyFromLocal", tmp_path / "kept", f"{home}/gone")
    missing = execute(master_with_hadoop, hadoop, tmp_path, "--package=gone", "--overwrite", "--command=true")
    assert (missing.returncode, "Failed to find 'gone'" in missing.stderr) == (1, True), missing
    hadoop.fs("-test", "-e", f"{home}/gone")
    no_client = execute(master_with_hadoop, installations.Hadoop(tmp_path, hadoop.address), tmp_path, "--package=kept", "--command=true")
    assert (no_client.returncode, "see --hadoop" in no_client.stderr) == (1, True), no_client
