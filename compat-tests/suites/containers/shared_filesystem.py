"""The isolator `filesystem/shared`."""

import json
import pathlib

import pytest

from harness import guarded
from harness.guarded import REASON, mapped, with_volumes
from harness.waiting import eventually

pytestmark = pytest.mark.skipif(bool(REASON), reason=str(REASON))
PRIVATE_TMP = with_volumes(mapped(".private/tmp", "/var/tmp"))


@pytest.fixture(scope="module")
def site(target):
    flags = {"isolation": "filesystem/shared", "image_providers": None, "default_container_info": json.dumps(PRIVATE_TMP)}
    with guarded.started("linux", target=target, **flags) as site:
        yield site


def test_the_default_volume_gives_a_task_a_private_directory_with_the_mode_of_the_hosts(site):
    file = pathlib.Path("/var/tmp") / site.directory.name
    name = site.launch(f"echo private > {file}; stat -c '%a %U' /var/tmp")
    assert site.finish(name) == f"{file.parent.stat().st_mode & 0o7777:o} root"
    assert site.read(name, f".private/tmp/{file.name}") == "private\n"
    assert not file.exists()


def test_a_host_directory_covers_another_in_the_container_alone(site, tmp_path):
    source, target = tmp_path / "source", tmp_path / "target"
    source.mkdir()
    target.mkdir()
    site.output(f": > {target}/file", user="root", container=with_volumes(mapped(source, str(target))))
    assert [(source / "file").exists(), (target / "file").exists()] == [True, False]


@pytest.mark.ours_only("with this isolator, 1.11.0 ignores the mode RO")
def test_a_task_cannot_delete_the_files_of_a_read_only_volume(site, tmp_path):
    (tmp_path / "rows").write_text("row")
    container = with_volumes(mapped(tmp_path, "/opt", "RO"))
    assert site.output("rm /opt/rows; cat /opt/rows", user="root", container=container) == "row"


@pytest.mark.parametrize(
    ("volumes", "message"),
    [
        ([mapped("a", "/no/such/path")], "Volume with container path '/no/such/path' must exist on host for shared filesystem isolator"),
        ([mapped("/no/such/path", "/opt")], "must have host path '/no/such/path' present on host for shared filesystem isolator"),
        ([guarded.sandbox_path("SELF", "a", "/opt")], "Volume with container path '/opt' must specify host path for shared filesystem isolator"),
        ([mapped("a", "/usr/lib"), mapped("b", "/usr")], "Cannot mount volume to '/usr/lib' because it is under volume '/usr'"),
        ([mapped("a", "/")], "because it is under volume '/'"),
        ([mapped("../a", "/opt")], "/../a' cannot contain relative components"),
    ],
    ids=["no target", "no source", "no host path", "overlap", "hidden sandbox", "leaves sandbox"],
)
def test_a_volume_that_would_change_the_host_or_hide_another_fails_the_task(site, volumes, message):
    status = site.end(site.launch("true", container=with_volumes(*volumes)))
    assert (status["state"], message in status["message"]) == ("TASK_FAILED", True), status


@pytest.mark.ours_only("1.11.0 does not give the task its persistent volume")
def test_a_persistent_volume_is_linked(site):
    disk, path = site.volume()
    eventually(path.exists)
    site.output("echo kept > data/file", disks=(disk,))
    assert (path / "file").read_text() == "kept\n"
