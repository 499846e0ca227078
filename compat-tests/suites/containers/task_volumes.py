"""Ordinary uses of volumes and links that come close to what the guard `sandbox_links` refuses."""

from pathlib import Path

import pytest

from harness import guarded, http
from harness.guarded import REASON, image, mapped, sandbox_path, with_volumes
from harness.waiting import eventually

pytestmark = pytest.mark.skipif(bool(REASON), reason=str(REASON))
guard = pytest.mark.ours_only("Apache Mesos has no guards")
containers = pytest.mark.parametrize("container", [with_volumes(), image()], ids=["host", "image"])
executors = pytest.mark.parametrize("executor", ["command", "default"])
SWITCH = "--disabled_guards=sandbox_links"


@pytest.fixture(scope="module")
def creatable(tmp_path_factory):
    return tmp_path_factory.mktemp("creatable")


@pytest.fixture(scope="module")
def site(target, creatable):
    with guarded.started("linux", target=target, host_path_volume_force_creation=creatable) as site:
        yield site


def with_archive(site, command, entries):
    path = site.directory / f"{next(site.names)}.tar"
    path.write_bytes(guarded.archive(entries))
    return {"value": command, "uris": [{"value": str(path)}]}


@containers
def test_a_new_directory_a_file_and_a_link_in_a_persistent_volume_are_mapped(site, container):
    disk, path = site.volume()
    eventually(path.exists)
    (path / "v1").mkdir()
    (path / "v1/conf").write_text("kept")
    (path / "current").symlink_to("v1")
    volumes = [mapped("data/current/db", "/mnt" if "mesos" not in container else "/opt"), mapped("data/current/conf", "/etc/group")]
    site.output(f"cat /etc/group > {volumes[0]['container_path']}/copy", disks=(disk,), container=container | {"volumes": volumes})
    assert (path / "v1/db/copy").read_text() == "kept"


@pytest.mark.parametrize("kind", ["PARENT", pytest.param("SELF", marks=pytest.mark.ours_only("1.11.0 maps a directory that the volume hides"))])
def test_a_task_in_a_group_maps_a_new_directory_of_its_persistent_volume(site, kind):
    disk, path = site.volume()
    site.finish(site.start("default", ": > /opt/file", user="root", disks=(disk,), container=image(volumes=[sandbox_path(kind, "data/db", "/opt")])))
    assert (path / "db/file").exists()


def test_a_new_directory_of_a_persistent_volume_is_shared_without_mounts(target):
    with guarded.started("posix", target=target) as site:
        disk, path = site.volume()
        site.finish(site.start("default", ": > db/file", user="root", disks=(disk,), container=with_volumes(sandbox_path("PARENT", "data/db", "db"))))
        assert (path / "db/file").exists()


@containers
@executors
def test_a_fetched_link_is_the_source_of_a_volume(site, container, executor):
    command = with_archive(site, "cat /opt/version", {"app-1.2/version": b"1.2", "app": Path("app-1.2")})
    # On 1.11.0 a task in a group can fetch only as its executor's user.
    user = "root" if executor == "default" else "nobody"
    assert site.finish(site.start(executor, command, user=user, container=container | {"volumes": [mapped("app", "/opt")]})) == "1.2"


@pytest.mark.parametrize("link", ["releases/1", pytest.param("/srv/releases/1", marks=pytest.mark.ours_only("1.11.0 follows it on the host"))])
def test_a_mount_point_lies_behind_a_link_in_another_volume(site, tmp_path, link):
    (tmp_path / "site/releases/1").mkdir(parents=True)
    (tmp_path / "site/current").symlink_to(link)
    (tmp_path / "logs").mkdir()
    volumes = [mapped(tmp_path / "site", "/srv"), mapped(tmp_path / "logs", "/srv/current/log")]
    site.output(": > /srv/current/log/file", user="root", container=image(volumes=volumes))
    assert (tmp_path / "logs/file").exists()


@containers
@pytest.mark.parametrize("path", [".", "./new/", "containers/new"])
def test_a_sandbox_path_is_spelled_in_any_way(site, container, path):
    assert site.output(f"echo text > /opt/file; cat {path}/file", container=container | {"volumes": [mapped(path, "/opt")]}) == "text"


@containers
def test_a_secret_is_mounted_and_a_file_is_downloaded_behind_a_link_in_a_persistent_volume(site, container):
    disk, path = site.volume()
    eventually(path.exists)
    (path / "v1").mkdir()
    (path / "current").symlink_to("v1")
    secret = {"mode": "RO", "container_path": "data/current/key", "source": {"type": "SECRET", "secret": guarded.secret("text")}}
    sandbox = site.running("cat data/v1/key > data/v1/copy", user="root", disks=(disk,), container=container | {"volumes": [secret]})
    assert http.get(site.agent.address, f"/files/download?path={sandbox}/data/current/copy").text == "text"


def test_a_host_volume_is_listed_before_the_sandbox_volume_around_it(site, tmp_path):
    site.output(": > /app/log/file", user="root", container=image(volumes=[mapped(tmp_path, "/app/log"), mapped("app", "/app")]))
    assert (tmp_path / "file").exists()


def test_a_host_path_is_created_behind_a_link_of_the_operator(site, creatable, tmp_path):
    (creatable / "logs").symlink_to(tmp_path)
    for name in ("first", "second"):
        site.output(": > /logs/file", user="root", container=image(volumes=[mapped(creatable / "logs" / name, "/logs")]))
        assert (tmp_path / name / "file").exists()


@guard
def test_a_host_path_is_created_behind_a_link_of_a_root_task_only_inside_its_volume(site, creatable):
    def launch(path, command="true"):
        return site.launch(command, user="root", container=image(volumes=[mapped(creatable / path, "/v")]))

    site.finish(launch("web", f"busybox mkdir /v/1 && busybox ln -s 1 /v/current && busybox ln -s {site.private} /v/out"))
    site.finish(launch("web/current/new"))
    assert SWITCH in site.end(launch("web/out/new"))["message"]
    assert not (site.private / "new").exists()


@guard
@pytest.mark.parametrize("link", ["..", "host"])
def test_a_fetched_link_leads_neither_to_the_parent_sandbox_nor_into_another_volume(site, tmp_path, link):
    container = with_volumes(mapped(tmp_path, "host"), mapped("app", "/opt"))
    assert SWITCH in site.end(site.start("default", with_archive(site, "true", {"app": Path(link)}), container=container))["message"]


@executors
@pytest.mark.ours_only("1.11.0 names a failed mount only in stderr")
def test_a_failed_mount_is_named_in_the_status(site, executor):
    message = site.end(site.start(executor, "true", container=with_volumes(mapped("directory", "/etc/group"))))["message"]
    assert "/etc/group" in message
    assert "Not a directory" in message


@executors
@pytest.mark.parametrize("mode", ["RW", "RO"])
def test_a_volume_at_dev_replaces_the_standard_devices_and_is_not_changed(site, executor, mode, tmp_path):
    tmp_path.chmod(0o755)
    (tmp_path / "fd").symlink_to("/proc/self/fd")
    volume = {"host_path": str(tmp_path), "container_path": "/dev", "mode": mode}
    name = site.start(executor, "echo /dev/*", container=image() | {"volumes": [volume]})
    assert site.end(name)["state"] == "TASK_FINISHED"
    assert site.read(name) == "/dev/fd\n"
    assert [path.name for path in tmp_path.iterdir()] == ["fd"]
