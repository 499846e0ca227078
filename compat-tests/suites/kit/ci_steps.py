"""The steps of `scripts/test --ci`, with stand-ins for the programs that they call."""

import re
import shutil
import subprocess

import pytest

from harness.cluster import REPOSITORY

pytestmark = pytest.mark.ours_only("tests the repository's scripts")
SCRIPTS = [
    ".ci/run",
    "scripts/test",
    "scripts/internal/test-ci",
    "scripts/internal/test-steps.sh",
]
STAND_INS = [
    "bin/cargo",
    "bin/git",
    "compat-tests/run",
    "scripts/cgroups2",
    "scripts/lint",
    "scripts/run",
    "scripts/internal/check-dependencies",
    "scripts/internal/check-skips",
    "scripts/internal/install-test-dependencies",
    "scripts/internal/test-without-root",
    "scripts/internal/tidy",
]
#: Notes its call, and fails if the call matches the pattern in FAILING.
STAND_IN = """#!/bin/sh
echo "${0##*/} $*" >>"$HOME/calls"
case "${0##*/} $*" in $FAILING) exit 1 ;; esac
"""
EMPTY_FILES = [".cache/oracle/.complete"]


@pytest.fixture
def run(tmp_path):
    """run(command...) returns the finished process, and the calls that it made, sorted."""
    for name in SCRIPTS + STAND_INS + EMPTY_FILES:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(STAND_IN if name in STAND_INS else "")
        (tmp_path / name).chmod(0o755)
    for name in SCRIPTS:
        shutil.copy(REPOSITORY / name, tmp_path / name)

    def run(*command, failing=""):
        calls = tmp_path / "calls"
        calls.write_text("")
        path = f"{tmp_path}/bin:/usr/bin:/bin"
        variables = {"PATH": path, "HOME": str(tmp_path), "CI": "true", "FAILING": failing}
        done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True)
        return done, sorted(calls.read_text().splitlines())

    return run


def test_ci_runs_each_basic_and_extra_case_once_and_strictly(run):
    done, calls = run(".ci/run")
    assert done.returncode == 0, done.stdout

    whole = [call.partition(" --strict ")[2] for call in calls if "--report-dir" in call]
    assert sorted(options for options in whole if "--suite" not in options) == [
        "--tier=basic --no-download",
        "--tier=extra --timed=never",
        "--tier=extra --timed=only",
    ]
    assert "cgroups2 " in calls


@pytest.mark.parametrize("form", ["--all", "--gate", "--long", "--rust", "--set-up", "--ci x"])
def test_any_other_form_prints_the_five_commands_and_runs_nothing(run, form):
    done, calls = run("scripts/test", *form.split())
    assert (done.returncode, calls) == (2, [])
    assert len(re.findall(r"^  scripts/test", done.stderr, re.M)) == 5


@pytest.mark.parametrize(
    "failing, step",
    [
        ("run *--workers*--tier=basic*", "basic black-box tests"),
        ("run *--timed=never", "extra black-box tests"),
        ("run *--timed=only", "cases that test a timer"),
        ("run *--workers*--target=upstream*", "black-box suite on upstream"),
        ("cgroups2 ", "guest with systemd and cgroups v2"),
    ],
    ids=["basic", "extra", "timed", "upstream", "guest"],
)
def test_a_failed_step_fails_ci_and_the_summary_has_the_time_of_each_step(run, failing, step):
    done, _ = run(".ci/run", failing=failing)
    progress, _, summaries = done.stdout.partition("##### basic tests")
    assert done.returncode == 1
    assert re.findall(r"^FAILED: (.*)", summaries, re.M) == [step]

    ended = re.findall(r"^=== (.*): (?:passed|FAILED) \(\d+ s\)$", progress, re.M)
    assert re.findall(r"^ +\d+ s  (.*)", summaries, re.M) == ended
