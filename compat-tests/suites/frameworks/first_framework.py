"""The commands of docs/frameworks/first-framework.md, on the README's cluster. Only the port differs."""

import os
import re
import shutil
import subprocess

import pytest

from harness import bindings
from harness.cli import Mesos
from harness.cluster import BIN_DIR, REPOSITORY
from harness.local_cluster import local, temporary  # noqa: F401
from harness.long import long
from harness.procedures import printed
from harness.shown_output import step

pytestmark = [*bindings.installed, pytest.mark.needs("mesos", "mesos-local"), pytest.mark.ours_only("the manual is ours")]
PAGE = "frameworks/first-framework.md"


def block(name):
    (found,) = re.findall(rf"^```sh {name}\n(.*?)^```", (REPOSITORY / "docs/frameworks/first-framework.md").read_text(), re.M | re.S)
    return found


@pytest.fixture
def clone(tmp_path):
    """The part of a clone that the page uses, with the library of the build under test."""
    for part in ("include", "src/libmesos"):
        shutil.copytree(REPOSITORY / part, tmp_path / "clone" / part)
    (tmp_path / "clone/target").mkdir()
    (tmp_path / "clone/target/debug").symlink_to(BIN_DIR)
    return tmp_path / "clone"


@pytest.mark.parametrize("language", ["python", pytest.param("cpp", marks=long), pytest.param("java", marks=long)])
def test_the_example_runs_its_task(local, clone, tmp_path, language):  # noqa: F811
    cluster = local()
    script = block("settings") + block(language).replace("127.0.0.1:5050", cluster.address)
    done = subprocess.run(["bash", "-ec", script], cwd=clone, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=1800)
    assert done.returncode == 0, done.stdout + done.stderr
    assert re.findall(r"TASK_\w+", done.stdout) == ["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"]
    step(PAGE, language).check(done.stdout)

    logs = step(PAGE, "check")
    logs.check(printed(Mesos(tmp_path, cluster.address), logs.script.replace("python", language)))


@long
def test_the_build_command_writes_the_library(tmp_path):
    subprocess.run(["bash", "-ec", block("library")], cwd=REPOSITORY, env=os.environ | {"CARGO_TARGET_DIR": str(tmp_path)}, check=True)
    assert (tmp_path / "debug/libmesos.so").exists()
    shutil.rmtree(tmp_path / "debug")
