"""Every command, flag, route and metric of the previous release still exists.

harness/interface.py records the list. To remove a name on purpose, delete its line there, and add
an upgrade step to the changelog.
"""

import pytest

from harness import golden, interface

pytestmark = [pytest.mark.ours_only("the releases are ours"), pytest.mark.needs("mesos", "mesos-master", "mesos-agent")]


@pytest.fixture(scope="module")
def current():
    return interface.names()


@pytest.mark.parametrize("kind", ["command", "flag", "route", "metric", "prometheus"])
def test_no_released_name_has_disappeared(current, kind):
    (recorded,) = (golden.DIRECTORY / "released").glob("*.txt")
    released = {line for line in recorded.read_text().splitlines() if line.startswith(f"{kind} ")}
    assert released
    assert sorted(released - current) == []
