"""CSI plugins that are slow, busy and list in pages; their checkpoints on a disk that is full or damaged; who gets their volumes."""

import contextlib
import json
import pathlib
import subprocess
from collections.abc import Iterator

import pytest

from harness import http
from harness.batch import Json
from harness.cgroups import why_not
from harness.cluster import mounts_below
from harness.linux_agent import LinuxAgent, linux_agent, secret
from harness.long import long
from harness.reboot import powered_off
from harness.storage import PLUGIN_STATE, config, container_with_volume
from harness.waiting import eventually

pytestmark = [pytest.mark.skipif(bool(why_not()), reason=str(why_not())), pytest.mark.ours_only("deliberate differences: see docs/differences.md")]
ODD = "vol(1)~x"


@pytest.fixture(scope="module")
def plugin(tmp_path_factory: pytest.TempPathFactory) -> pathlib.Path:
    """The plugin's own directory."""
    return tmp_path_factory.mktemp("plugin")


@pytest.fixture(scope="module")
def shared(plugin: pathlib.Path) -> Iterator[LinuxAgent]:
    (plugin / "configs").mkdir()
    (plugin / "configs/a.json").write_text(json.dumps(config(plugin, volumes=[("a", 1), (ODD, 1)])["storage"]["plugin"]))
    with linux_agent({"TMPDIR": str(plugin)}, isolation="filesystem/linux,volume/csi", csi_plugin_config_dir=plugin / "configs") as made:
        made.logs("Initialized the CSI plugin")
        yield made


@pytest.fixture
def site(shared: LinuxAgent) -> Iterator[LinuxAgent]:
    """After each test no volume is mounted."""
    yield shared
    shared.until_idle()
    assert not mounts_below(shared.agent.work_dir / PLUGIN_STATE / "mounts")


def holder(site: LinuxAgent, container: Json) -> str:
    task = site.launch("sleep 1000", container)
    site.reaches(task, "TASK_RUNNING")
    return task


@contextlib.contextmanager
def full(directory: pathlib.Path) -> Iterator[None]:
    """The directory moves to a small file system, which has no room for now."""
    content = subprocess.check_output(["tar", "-C", directory, "-c", "."])
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64k", "small", directory], check=True)
    subprocess.run(["tar", "-C", directory, "-x"], input=content, check=True)
    with pytest.raises(OSError, match="No space"):
        (directory / "ballast").write_bytes(bytes(128 << 10))
    yield
    (directory / "ballast").unlink()


def test_a_call_that_is_aborted_is_repeated(site: LinuxAgent, plugin: pathlib.Path) -> None:
    for method in ("NodeStageVolume", "NodePublishVolume", "NodeUnpublishVolume", "NodeUnstageVolume"):
        (plugin / f"{method}.once").write_text("ABORTED")
    site.run("touch data/file", container_with_volume())
    site.until_idle()
    assert not list(plugin.glob("*.once"))


@pytest.mark.parametrize("spelling", ["vol(1)%7Ex", "vol%281%29~x"], ids=["as 1.11.0", "as earlier builds"])
def test_a_mounted_volume_with_an_odd_id_is_taken_over(site: LinuxAgent, spelling: str) -> None:
    task, directory = holder(site, container_with_volume(ODD)), site.agent.work_dir / PLUGIN_STATE
    site.agent.kill()
    for parent in (directory / "volumes", directory / "mounts"):
        (parent / "vol(1)%7Ex").rename(parent / spelling)
    site.restart()
    site.run("touch data/file", container_with_volume(ODD))
    assert set(mounts_below(directory / "mounts")) == {f"{directory}/mounts/{spelling}/{end}" for end in ("staging", "target")}
    site.kill(task)


def test_the_content_of_a_deleted_volume_that_is_still_mounted_is_kept(site: LinuxAgent, tmp_path: pathlib.Path) -> None:
    (tmp_path / "precious").touch()
    target = site.agent.work_dir / PLUGIN_STATE / "mounts/deleted/target"
    target.mkdir(parents=True)
    subprocess.run(["mount", "--bind", tmp_path, target], check=True)
    try:
        site.restart()
        site.logs(f"Failed to remove directory '{target}'")
        assert (target / "precious").exists()
    finally:
        subprocess.run(["umount", target], check=True)


def test_a_mounted_volume_needs_its_secrets_and_is_closed_to_users_of_the_host(site: LinuxAgent) -> None:
    right, wrong = (container_with_volume(node_stage_secrets={"password": secret(word)}) for word in ("right", "wrong"))
    task = holder(site, right)
    for container in (wrong, container_with_volume()):
        assert "--disabled_guards=csi_secrets" in site.refusal(container)
    look = f"test -d data && cd {site.agent.work_dir} && for name in slaves csi volumes; do test ! -x $name || echo $name; done"
    assert site.run(look, right, user="nobody") == "slaves\n"
    site.kill(task)


def test_a_volume_takes_a_new_secret_after_a_failed_mount_and_after_its_last_user(site: LinuxAgent, plugin: pathlib.Path) -> None:
    (plugin / "NodePublishVolume.once").write_text("PERMISSION_DENIED")
    assert "PERMISSION_DENIED" in site.refusal(container_with_volume(node_publish_secrets={"password": secret("mistyped")}))
    for word in ("old", "new"):
        site.run("true", container_with_volume(node_publish_secrets={"password": secret(word)}))
        assert (plugin / "secrets").read_text() == word
        site.until_idle()


def test_names_of_unknown_plugins_are_not_kept(site: LinuxAgent) -> None:
    container = container_with_volume()
    container["volumes"][0]["source"]["csi_volume"]["plugin_name"] = "made-up"
    assert "No valid CSI plugin configurations" in site.refusal(container)
    assert "made-up" not in http.get(site.agent.address, "/metrics/snapshot").text
    assert not list(site.agent.work_dir.glob("isolators/volume/csi/*"))


def test_damaged_checkpoints_are_named_and_no_link_to_an_endpoint_is_followed(site: LinuxAgent, tmp_path: pathlib.Path) -> None:
    tasks, directory = [holder(site, container_with_volume()) for _ in range(2)], site.agent.work_dir / PLUGIN_STATE
    site.agent.kill()
    (container,) = directory.glob("containers/*")
    first = site.batch.statuses[tasks[0]][-1]["container_status"]["container_id"]["value"]
    files = [directory / "volumes/a/volume.state", container / "container.info", site.agent.work_dir / "isolators/volume/csi" / first / "volumes"]
    for file in files:
        file.write_bytes(b"")
    endpoint = (container / "endpoint").readlink()
    endpoint.rename(tmp_path / "precious")
    endpoint.symlink_to(tmp_path / "precious")
    site.restart()
    site.logs("Initialized the CSI plugin")
    assert (tmp_path / "precious").is_dir()
    for file in files:
        site.logs(f"'{file}' is damaged")
    for task in tasks:
        site.kill(task)


def test_on_a_full_disk_a_launch_fails_and_a_volume_is_still_unmounted(site: LinuxAgent) -> None:
    task, directory = holder(site, container_with_volume()), site.agent.work_dir / PLUGIN_STATE
    with full(directory / "volumes"):
        assert "volume.state': No space left on device" in site.refusal(container_with_volume(ODD))
        site.kill(task)
        site.until_idle()
        assert not mounts_below(directory / "mounts")
    site.run("true", container_with_volume(ODD))


def test_an_unreadable_checkpoint_affects_only_its_volume(site: LinuxAgent) -> None:
    state = site.agent.work_dir / PLUGIN_STATE / "volumes/a/volume.state"
    state.mkdir(parents=True)
    site.restart()
    site.run("true", container_with_volume(ODD))
    assert "Failed to read volume state" in site.refusal(container_with_volume())
    state.rmdir()
    site.run("true", container_with_volume())


@pytest.mark.parametrize("answer", [pytest.param("succeeds", marks=long), "fails", "hangs"])
def test_after_a_reboot_the_volume_of_a_lost_task_is_not_mounted_and_stops_no_other(tmp_path: pathlib.Path, answer: str) -> None:
    (tmp_path / "configs").mkdir()
    (tmp_path / "configs/a.json").write_text(json.dumps(config(tmp_path, volumes=[("moved", 1), ("other", 1)])["storage"]["plugin"]))
    with linux_agent({"TMPDIR": str(tmp_path)}, isolation="filesystem/linux,volume/csi", csi_plugin_config_dir=tmp_path / "configs") as site:
        holder(site, container_with_volume("moved"))
        with powered_off(site.agent):
            (tmp_path / f"moved.{answer}").touch()
            (tmp_path / "calls").write_text("")
        eventually(lambda: "NodeUnpublishVolume" in (tmp_path / "calls").read_text(), 30, "the plugin is told")
        site.run("touch data/file", container_with_volume("other"))
        assert (tmp_path / "volumes/other/data/file").exists()
        (tmp_path / "moved.hangs").unlink(missing_ok=True)
        eventually(lambda: not list(site.agent.work_dir.glob(f"{PLUGIN_STATE}/volumes/*")), 30, "both volumes are forgotten")
        calls = (tmp_path / "calls").read_text()
        assert (calls.count("NodeStageVolume"), calls.count("NodeUnstageVolume")) == (1, 2)


def disks(site: LinuxAgent) -> list[str]:
    response = http.post_json(site.agent.address, "/api/v1", {"type": "GET_RESOURCE_PROVIDERS"}).json()
    providers = response.get("get_resource_providers", {}).get("resource_providers", [])
    return sorted(disk["disk"]["source"]["id"] for provider in providers for disk in provider.get("total_resources", []))


@pytest.fixture
def provider(tmp_path: pathlib.Path) -> Iterator[LinuxAgent]:
    """Its plugin lists one volume a page, and is not ready until the file `starting` is removed."""
    about = config(tmp_path, volumes=[(name, 1) for name in "abc"])
    about["storage"]["reconciliation_interval_seconds"] = 0.2
    (tmp_path / "configs").mkdir()
    (tmp_path / "configs/a.json").write_text(json.dumps(about))
    (tmp_path / "paged").touch()
    (tmp_path / "starting").touch()
    with linux_agent(resource_provider_config_dir=tmp_path / "configs") as made:
        yield made


def test_a_provider_waits_for_its_plugin_and_reads_all_pages(provider: LinuxAgent, tmp_path: pathlib.Path) -> None:
    eventually(lambda: len((tmp_path / "probes").read_text()) >= 3, 30, "the plugin is probed again")
    assert not (tmp_path / "calls").exists()
    (tmp_path / "GetPluginInfo.once").write_text("INTERNAL")
    (tmp_path / "ListVolumes.once").write_text("ABORTED")
    (tmp_path / "starting").unlink()
    assert eventually(lambda: disks(provider)) == ["a", "b", "c"]


def test_a_provider_outlasts_a_full_disk_and_a_damaged_checkpoint(provider: LinuxAgent, tmp_path: pathlib.Path) -> None:
    (tmp_path / "starting").unlink()
    eventually(lambda: disks(provider), 30)
    state = next(provider.agent.work_dir.glob("meta/slaves/latest/resource_providers/*/*/latest/*.state")).resolve()
    with full(state.parent):
        (tmp_path / "volumes/c").rename(tmp_path / "gone")
        provider.logs(f"Failed to checkpoint '{state}': No space left on device")
        assert disks(provider) == ["a", "b", "c"]
    eventually(lambda: disks(provider) == ["a", "b"])
    copy = state.with_suffix(".state.copy")
    sound = copy.read_bytes()
    for file in (state, copy):
        file.write_bytes(b"")
    provider.restart()
    provider.logs("the provider offers nothing until the file is restored")
    assert not disks(provider)
    copy.write_bytes(sound)
    provider.logs(f"'{state}' is damaged (it is empty): its copy is used")
    assert eventually(lambda: disks(provider)) == ["a", "b"]
