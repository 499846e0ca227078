"""Tasks write rows to persistent volumes through kills, relaunches, restarts and switches, and come to no more harm than on 1.11.0.

A case fails if an acknowledged row is missing, a task does not find its predecessor's rows, two containers write at once, a process
is ended without an order, or a task fails or never starts. A task may wait for a writer. Between two launches, the image, the user,
the path, the executor or a file in the sandbox can change. The exceptions are in support/harm/expected.py.

CI plays the first 35 seeds. Of the first 300, a release adds each that has a new pair of values,
and a soak run adds the rest. COMPAT_HARM_SEEDS=17,300-599 plays only those seeds.
COMPAT_HARM_PODMAN=1 plays only the cases with Docker containers under our agent, and with Podman.

The histories of ordinary programs are played twice, here and on Apache Mesos. All that their tasks
see and report must be the same: the status, and the files with their content, owner and mode. The
deliberate failures are in support/harm/comparison/differences.py. CI plays a sample.
"""

import contextlib
import dataclasses
import itertools
import os
import shutil

import pytest

from harness import dockerd, messages, plain_image, podman
from harness.cluster import scratch
from harness.docker_tasks import running_daemon
from harness.long import long
from suites.containers.support.harm import cases, expected, images, runner
from suites.containers.support.harm.comparison import differences, histories
from suites.containers.support.harm.comparison import runner as comparison

REASON = plain_image.why_not() or dockerd.why_not()
pytestmark = pytest.mark.skipif(bool(REASON), reason=str(REASON))
SAMPLE = [*cases.FORMER_FAULTS, *cases.OTHERS, *map(cases.draw, range(35))]


def pairs_of(case):
    _, *values = dataclasses.asdict(case).items()
    return set(itertools.combinations(values, 2))


def long_cases():
    """Each with its marks."""
    known = set().union(*map(pairs_of, SAMPLE))
    for case in map(cases.draw, range(35, 300)):
        if not pairs_of(case) <= known:
            yield case, [long]
        elif os.environ.get("COMPAT_SOAK"):
            yield case, [long, pytest.mark.soak]
        known |= pairs_of(case)


def seeded_cases():
    """Each with its marks."""
    if spans := os.environ.get("COMPAT_HARM_SEEDS"):
        ends = [span.split("-") for span in spans.split(",")]
        seeds = [seed for end in ends for seed in range(int(end[0]), int(end[-1]) + 1)]
        return [(cases.draw(seed), []) for seed in seeds]

    # `outcomes` would also play a case that is collected only to be skipped.
    more = long_cases() if os.environ.get("COMPAT_LONG") else []
    return [*((case, []) for case in SAMPLE), *more]


def chosen_cases():
    def suits_podman(case):
        return case.executor.endswith("docker") and "apache" not in case.agent

    return [
        pytest.param(case, id=case.name, marks=marks)
        for case, marks in seeded_cases()
        if suits_podman(case) or not images.WITH_PODMAN
    ]


def chosen_histories():
    """Apache Mesos cannot use Podman."""
    if images.WITH_PODMAN or os.environ.get("COMPAT_HARM_SEEDS"):
        return []

    unguarded = [
        dataclasses.replace(history, disabled_guard=guard)
        for history in histories.SAMPLE
        for failure in differences.FAILURES
        if failure.concerns(history)
        for guard in failure.guards
    ]
    more = [*histories.ALL, *unguarded] if os.environ.get("COMPAT_LONG") else []
    return [
        pytest.param(one, id=one.name, marks=[] if one in histories.SAMPLE else [long])
        for one in dict.fromkeys([*histories.SAMPLE, *more])
    ]


def selected(request, name):
    """Only the selected cases are played."""
    items = [item for item in request.session.items if item.module is request.module]
    return [item.callspec.params[name] for item in items if name in item.fixturenames]


@pytest.fixture(scope="module")
def daemon(tmp_path_factory):
    if images.WITH_PODMAN:
        messages.pool()
        dockerd.DIRECTORY.mkdir(parents=True, exist_ok=True)
        engine = podman.service(tmp_path_factory.mktemp("podman"), dockerd.SOCKET)
    else:
        engine = contextlib.contextmanager(running_daemon)()

    with engine:
        images.make_docker_images()
        yield


@pytest.fixture(scope="module")
def outcomes(request, target, daemon):
    return runner.play(selected(request, "case"), target)


@pytest.fixture(scope="module")
def records(request, target, daemon):
    directory = scratch("comparison")
    # The fetcher reads the archives as the task's user.
    directory.chmod(0o755)
    try:
        return comparison.play(selected(request, "history"), target, directory)
    finally:
        shutil.rmtree(directory)


@pytest.mark.parametrize("case", chosen_cases())
def test_a_case_does_only_the_harm_that_is_known(outcomes, target, case):
    outcome = outcomes[case]
    print(case, *outcome.notes, sep="\n")
    if outcome.error:
        raise outcome.error

    unknown = outcome.harm - expected.possible(case, *runner.builds(case, target))
    assert not unknown, f"{', '.join(map(' '.join, sorted(unknown)))}: {case}"
    if target == "upstream":
        absent = expected.certain_on_apache(case) - outcome.harm
        assert not absent, f"no {', '.join(map(' '.join, sorted(absent)))}: {case}"


@pytest.mark.parametrize("history", chosen_histories())
def test_a_program_has_the_result_of_apache_mesos_or_a_named_failure(records, target, history):
    theirs, ours = (records[play] for play in comparison.plays_of(history, target))
    for label, record in (("Apache Mesos", theirs), (target, ours)):
        for result in record.results:
            print(f"On {label}:", *result.lines(), *result.stderr.splitlines()[-5:], sep="\n  ")
        if record.error:
            raise record.error

    found = differences.find(history, theirs, ours)
    assert not found, "\n".join(found)


# Without histories it would count as skipped.
test_a_program_has_the_result_of_apache_mesos_or_a_named_failure.__test__ = bool(chosen_histories())


def test_the_sample_has_every_refusal():
    for failure in differences.REFUSALS:
        assert any(map(failure.concerns, histories.SAMPLE)), failure.name


def test_ours_may_only_refuse_a_task_that_fails_or_loses_rows_on_apache_mesos():
    for case in map(cases.draw, range(5000)):
        theirs = expected.possible(case, "upstream", "upstream")
        for kind, victim in expected.possible(case, "ours", "ours"):
            assert kind == "refused", case
            assert theirs & {("missing", victim), ("failed", victim), ("failed", "first")}, case


def test_the_sample_has_every_value_of_every_dimension():
    many = [cases.draw(seed) for seed in range(1000)]
    for field in dataclasses.fields(cases.Case)[1:]:
        values = {getattr(case, field.name) for case in many}
        assert {getattr(case, field.name) for case in SAMPLE} == values, field.name
