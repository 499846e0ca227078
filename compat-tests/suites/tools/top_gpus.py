"""`mesos top` and the web UI show what a real agent reads from the simulated GPU driver."""
# ruff: noqa: F811

import re
import shutil

import pytest

from harness.browser import chromium, window  # noqa: F401
from harness.cgroups import why_not
from harness.cli import Mesos
from harness.gpu_machine import gpu_machine
from harness.gpu_tasks import gpu_agent
from suites.tools.support.pages import expect, rows

pytestmark = [
    pytest.mark.skipif(bool(why_not()), reason=str(why_not())),
    pytest.mark.skipif(not shutil.which("gcc"), reason="needs gcc"),
]
GIGABYTE = 2**30


@pytest.fixture
def node(target, tmp_path):
    """The task `train` has the card with the index 1, a pod has 0, and `silent` has 2, for which
    the driver has no figures."""
    (tmp_path / "1").write_text(f"{8 * GIGABYTE} {128 * GIGABYTE} 87")
    (tmp_path / "0").write_text(f"{16 * GIGABYTE} {128 * GIGABYTE} 20")
    usage = {"SIMULATED_NVML_USAGE": str(tmp_path)}
    with gpu_machine() as programs, gpu_agent(target, programs, usage) as started:
        started.start("train", 1)
        started.start_in_pod("member", 1)
        started.start("silent", 1)
        started.start("plain", 0)
        yield started


def gpu_cells(mesos):
    lines = mesos("top --sort gpu").splitlines()[1:]
    return [(row[0], *row[5:-2]) for row in (re.split(r" {2,}", line) for line in lines)]


@pytest.mark.ours_only("1.11.0 only counts GPUs")
@pytest.mark.open_cluster("the browser has no certificate")
def test_the_command_and_the_page_follow_the_driver(node, tmp_path, window):
    mesos = Mesos(tmp_path, node.agent.master)
    expected = [
        ("train", "87%", "1", "8.0 GB", "128.0 GB"),
        ("member", "20%", "1", "16.0 GB", "128.0 GB"),
        ("plain",),
        ("silent", "-", "1", "-", "-"),
    ]
    expect(lambda: gpu_cells(mesos), expected)
    first = mesos.json("top --sort gpu-memory")[0]
    assert (first["name"], first["gpus"]["used"]) == ("member", 0.2)
    assert first["gpu_memory_bytes"]["used"] == 16 * GIGABYTE

    window.open(f"http://{node.agent.master}/#/usage?usage.sort=-GPU+used")
    window.see("GPU memory")
    expected = [
        ("train", "87%", "1", "8 GB", "128 GB"),
        ("member", "20%", "1", "16 GB", "128 GB"),
        ("plain", "", "", "", ""),
        ("silent", "–", "1", "–", "–"),
    ]
    expect(lambda: rows(window, "usage", [0, 5, 6, 7, 8]), expected)
    window.picture("usage-of-gpus")

    (tmp_path / "0").write_text(f"{32 * GIGABYTE} {128 * GIGABYTE} 100")
    expect(lambda: rows(window, "usage", [0, 5, 7])[0], ("member", "100%", "32 GB"))


@pytest.mark.upstream_only("our agent has the figures")
def test_the_gpus_of_an_apache_agent_are_listed_without_figures(node, tmp_path):
    missing = ("-", "1", "-", "-")
    expected = [("member", *missing), ("plain",), ("silent", *missing), ("train", *missing)]
    assert gpu_cells(Mesos(tmp_path, node.agent.master)) == expected
