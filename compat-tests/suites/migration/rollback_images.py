"""`mesos-preflight` warns of what our earlier releases do with an agent's images."""

import pytest

from harness import privileges
from harness.cluster import BIN_DIR
from harness.preflight import preflight

pytestmark = [
    pytest.mark.ours_only("the checks are ours"),
    pytest.mark.needs("mesos-preflight"),
    privileges.needs(privileges.MOUNTS),
]
AGENT = ["agent", "--master=127.0.0.1:1", "--ip=127.0.0.1", "--port=0", f"--launcher_dir={BIN_DIR}"]
ISOLATION = "--isolation=filesystem/linux,docker/runtime"
IMAGES = [ISOLATION, "--image_providers=docker"]
MEASURED = [f"{ISOLATION},disk/du", "--image_providers=docker"]
ENFORCE = "--enforce_container_disk_quota"


def warnings(tmp_path, release, flags):
    arguments = [f"--rollback-to={release}", *AGENT, f"--work_dir={tmp_path}/work", *flags]
    return "\n".join(preflight(*arguments, status=0, TMPDIR=str(tmp_path))["warning"])


@pytest.mark.parametrize(("release", "flags", "warns"), [
    ("0.8", [*MEASURED, ENFORCE], True),
    ("1.11", [*MEASURED, ENFORCE], False),
    ("0.8", [*MEASURED, ENFORCE, "--fast_disk_quota_enforcement"], False),
    ("0.8", MEASURED, False),
    ("0.8", [*IMAGES, ENFORCE], False),
    ("0.8", ["--isolation=disk/du", ENFORCE], False),
])
def test_a_stricter_quota_is_named_only_if_it_could_kill(tmp_path, release, flags, warns):
    assert ("disk/du also enforces" in warnings(tmp_path, release, flags)) == warns


def test_a_default_store_with_images_is_named_until_a_flag_names_it(tmp_path):
    store = tmp_path / "mesos/store/docker"
    remedy = f"--docker_store_dir={store}"
    store.mkdir(parents=True)
    assert remedy not in warnings(tmp_path, "0.8", IMAGES)

    (store / "storedImages").touch()
    assert remedy in warnings(tmp_path, "0.8", IMAGES)
    assert remedy not in warnings(tmp_path, "1.11", IMAGES)
    assert remedy not in warnings(tmp_path, "0.8", [*IMAGES, remedy])
