"""Every command, flag, route and metric of a release still exists. harness/interface.py records the lists."""

import pytest

from harness import golden, interface

pytestmark = [pytest.mark.ours_only("the releases are ours"), pytest.mark.needs("mesos", "mesos-master", "mesos-agent")]


@pytest.fixture(scope="module")
def current():
    return interface.names()


@pytest.mark.parametrize("kind", ["command", "flag", "route", "metric", "prometheus"])
def test_no_released_name_has_disappeared(current, kind):
    lines = [line for path in (golden.DIRECTORY / "released").glob("*.txt") for line in path.read_text().splitlines()]
    released = {line for line in lines if line.startswith(f"{kind} ")}
    assert released
    assert sorted(released - current) == []
