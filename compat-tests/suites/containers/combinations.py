"""Pairwise combinations of a task's settings, against expectations from the source of 1.11.0 and against a genuine agent.

The short form has a fixed seed and contains each value. With COMPAT_LONG every possible pair is covered, drawn by COMPAT_SEED."""

import collections
import itertools
import random
import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest

from formats.machine import own_network
from harness import dockerd, secured
from harness.cgroups import V2, why_not
from harness.chance import randomness
from harness.cluster import ORACLE, oracle_environment
from harness.long import IS_LONG, long
from suites.containers.support.combinations import cases, expected, runner
from suites.containers.support.combinations.workload import LINES, PADDING

REASON = why_not() or dockerd.why_not() or (None if shutil.which("logrotate") else "needs logrotate")
pytestmark = pytest.mark.skipif(bool(REASON), reason=str(REASON))


def covering_set(chance):
    # The custom executor is a shell script without TLS.
    return [case for case in cases.covering_set(chance) if not (secured.ENABLED and case.executor == "custom")]


COVERING = covering_set(random.Random(1))
SHORT = cases.each_value_once(COVERING)
DRAWN = covering_set(randomness("combinations")) if IS_LONG else []
CASES = [*SHORT, *(pytest.param(case, marks=long) for case in DRAWN if case not in SHORT)]
each_case = pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)


@pytest.fixture(scope="module")
def docker_images():
    with own_network():
        try:
            daemon = dockerd.Dockerd().start()
        except dockerd.Unavailable as why:
            pytest.skip(str(why))
        try:
            for name, user in cases.IMAGE_USERS.items():
                dockerd.make_image(f"compat/{name}:1", changes=[f"ENV FROM_IMAGE={name}"] + [f"USER {user}"] * bool(user))
            yield
        finally:
            daemon.stop()


@pytest.fixture(scope="module")
def outcomes(request, target, docker_images, tmp_path_factory):
    """By target and case. Only the selected cases run."""
    selected = dict.fromkeys(
        item.callspec.params["case"] for item in request.session.items if item.module is request.module and "case" in item.fixturenames
    )
    agents = collections.defaultdict(list)
    for kind in {target, "upstream"} if (ORACLE / "bin/python").exists() and not V2 else {target}:
        for case in selected:
            if kind == "ours" or not expected.fails_upstream(case):
                agents[kind, str(runner.agent_flags(kind, case))].append(case)
    with ThreadPoolExecutor(3 if IS_LONG else 6) as pool:
        runs = [(kind, pool.submit(runner.run, kind, group, tmp_path_factory.mktemp("store"))) for (kind, _), group in agents.items()]
    return {(kind, case): outcome for kind, run in runs for case, outcome in run.result().items()}


def outcome(outcomes, target, case):
    if target == "upstream":
        oracle_environment()
        if V2:
            pytest.skip("Apache Mesos 1.11.0 does not support cgroups v2")
        if expected.fails_upstream(case):
            pytest.skip("accepted difference: 1.11.0 cannot run this task to its end")
    return outcomes[target, case]


def test_the_covering_set_contains_every_possible_pair():
    assert {pair for case in DRAWN or COVERING for pair in itertools.combinations(case, 2)} == cases.possible_pairs()


@each_case
def test_executor_fetcher_and_logger_do_what_the_source_of_1_11_says(outcomes, target, case):
    seen = outcome(outcomes, target, case)
    print(seen.statuses, seen.whole_stderr)
    assert seen.statuses[-1:] == [expected.terminal(case)]
    assert [(status["state"], status.get("healthy")) for status in seen.statuses[:-1]] == expected.statuses(case)
    assert seen.stdout[-LINES - 1 :] == [*(f"line {number + 1} {PADDING}" for number in range(LINES)), "last words"]
    assert seen.stderr == ["first error", "last error"]
    if case.logger == "logrotate" and target == "ours":
        assert max(seen.log_sizes) <= runner.MAX_LOG_SIZE
    else:
        assert len(seen.log_sizes) == 1
    fetched = {name: file for name, file in seen.sandbox.items() if name.startswith("app")}
    assert {name: mode for name, (mode, _, _) in fetched.items()} == expected.fetched_modes(case)
    if not expected.is_locked_out_upstream(case):
        assert {owner for _, owner, _ in fetched.values()} <= {cases.USERS[case.user][2]}
    if target == "ours" or not expected.is_locked_out_upstream(case):
        assert seen.stdout[:5] == expected.first_lines(case)
        assert seen.sandbox["result"] == ("-rw-r--r--", expected.uid(case), b"result\n")
    if case.volume in ("host_rw", "host_ro", "image_volume"):
        assert ("volume writable" in seen.stdout) == (case.volume == "host_rw")


@each_case
@pytest.mark.ours_only("both builds take part")
def test_statuses_output_and_files_are_those_of_a_genuine_agent(outcomes, case):
    ours, genuine = outcomes["ours", case], outcome(outcomes, "upstream", case)
    print(ours.whole_stderr, "On 1.11.0:", genuine.statuses, genuine.whole_stderr, sep="\n")
    assert ours.statuses == genuine.statuses
    assert ours.stderr == genuine.stderr
    if not expected.is_locked_out_upstream(case):
        assert ours.stdout == genuine.stdout
        assert ours.sandbox == genuine.sandbox
        assert ours.volume == genuine.volume
