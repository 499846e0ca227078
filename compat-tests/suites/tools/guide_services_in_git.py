"""The guide to services runs as written, and prints what it shows."""

import contextlib
import shlex
import shutil

import pytest

from harness.cluster import Cluster
from harness.long import long
from harness.procedures import blocks, printed
from harness.shown_output import steps
from suites.tools.support.service_files import USER, team  # noqa: F401

pytestmark = [
    pytest.mark.needs("mesos", *Cluster.HELPERS),
    pytest.mark.ours_only("the guide's commands are the same for both masters"),
]
GUIDE = "guides/services.md"
TOLERANCE = {"varying": [r"(?<= on )[\w.-]+"]}


@long
def test_each_step_prints_what_the_guide_shows(team, monkeypatch):  # noqa: F811
    team.start(allocation_interval="200ms")
    monkeypatch.chdir(team.directory)
    (team.directory / "services").mkdir()
    (text,) = blocks(GUIDE, "toml shop")
    (team.directory / "services/shop.toml").write_text(text.replace("nobody", USER))

    with contextlib.ExitStack() as stack:
        for one in steps(GUIDE):
            if one.label == "run":
                _, sees = stack.enter_context(team.mesos.running(*shlex.split(one.script)[1:]))
                one.check(lambda sees=sees: sees(""), **TOLERANCE)
            else:
                one.check(printed(team.mesos, f"cd {team.directory}\n{one.script}"))


def test_the_stack_is_a_valid_file(team):  # noqa: F811
    team.start()
    runner = team.runner("services", {})
    (runner.directory / "services.toml").write_text(blocks(GUIDE, "toml stack")[0])
    (runner.directory / "config").mkdir()
    (runner.directory / "config/shop.ini").touch()
    assert list(runner.actions()) == ["cache", "shop", "shop-worker"]

    if shutil.which("haproxy", path="/usr/sbin"):
        (team.directory / "routes.toml").write_text(blocks(GUIDE, "toml routes")[0])
        assert "3 routes" in team.mesos(f"proxy {team.directory}/routes.toml --check")
