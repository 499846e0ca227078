"""DPark 0.5.0 on pymesos 0.3.0 (PyPI): jobs whose code travels in tasks, and whose results in status updates, to and from DPark's executor."""

import collections
import contextlib
import json

import pytest
from harness.cluster import CACHE, REPOSITORY
from harness.frameworks import PROGRAMS, Json, framework
from harness.hosts import Host
from harness.long import long_with
from harness.waiting import eventually
from harness.cgroups import why_not_v1 as why_not
from suites.frameworks.support.remote_agent import SHARED, remote_agent

VENV = CACHE / "dpark-venv"
pytestmark = [*long_with(VENV), pytest.mark.skipif(bool(why_not()), reason=str(why_not()))]
PYTHON, TEXT = VENV / "bin/python", REPOSITORY / "LICENSE"


def admit_nobody(host: Host) -> None:
    """DPark refuses root. The machine's own copies of the directories above Python and the tests let another user pass."""
    above = {parent for path in (PYTHON, *SHARED) for parent in path.resolve().parents}
    copies = [str(path) for path in above if not any(path.is_relative_to(shared.resolve()) for shared in SHARED)]
    host.run(f"chmod o+x {' '.join(copies)}; chown nobody .; mount -t tmpfs none /dev/shm")


@pytest.fixture(scope="module")
def results(request: pytest.FixtureRequest, target: str) -> Json:
    """The driver has a machine of its own, because DPark fetches broadcasts only from other machines."""
    with remote_agent(request, target) as (master, agent), contextlib.ExitStack() as stack:
        driver = Host("master1", shared=SHARED)
        stack.callback(driver.remove)
        admit_nobody(agent)
        admit_nobody(driver)
        driver.run(f"setpriv --reuid=nobody --regid=nogroup --clear-groups {PYTHON} {PROGRAMS}/dpark_jobs.py --master={master} {TEXT} >results", 300)
        ended = eventually(lambda: framework(master, "[dpark]", "completed_frameworks"), what="the framework has left")
        return json.loads(driver.run("tail -n 1 results")) | {"framework": ended}


def test_words_are_counted_through_a_shuffle(results: Json) -> None:
    assert results["counts"] == collections.Counter(TEXT.read_text().split())


def test_a_broadcast_reaches_the_tasks_and_an_accumulator_comes_back(results: Json) -> None:
    assert results["total"] == sum(number * number for number in range(1000))


def test_large_binary_data_passes_through_tasks_and_status_updates(results: Json) -> None:
    assert results["intact"]


def test_the_tasks_ran_on_the_cluster_as_the_user_of_the_driver(results: Json) -> None:
    states = collections.Counter(task["state"] for task in results["framework"]["completed_tasks"])
    assert results["framework"]["user"] == "nobody" and states["TASK_FINISHED"] >= 14, states
