"""The steps of `scripts/test --ci` and `--all`, with stand-ins for the programs that they call."""

import re
import shutil
import subprocess
import sys

import pytest

from harness.cluster import REPOSITORY
from report import tiers

pytestmark = pytest.mark.ours_only("tests the repository's scripts")
SCRIPTS = [
    ".ci/run",
    "scripts/test",
    "scripts/internal/test-all",
    "scripts/internal/test-extra",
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
EMPTY_FILES = [
    ".cache/oracle/.complete",
    "compat-tests/suites/agent/example.py",
    "compat-tests/suites/kit/example.py",
]
SAMPLE = " --suite=running_tasks,task_groups,mesos_run_service"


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


def test_ci_differs_from_all_only_by_the_slow_suites_and_the_sample_on_apache_mesos(run):
    ci, ci_calls = run(".ci/run")
    everything, all_calls = run("scripts/test", "--all")
    assert (ci.returncode, everything.returncode) == (0, 0), ci.stdout + everything.stdout

    assert sum("--strict --tier=extra --without-slow --folder=" in call for call in ci_calls) == 2
    assert sum(call.endswith(f"--strict --target=upstream{SAMPLE}") for call in ci_calls) == 1
    widened = [call.replace(" --without-slow", "").replace(SAMPLE, "") for call in ci_calls]
    assert sorted(widened) == all_calls
    assert "cgroups2 " in ci_calls


@pytest.mark.parametrize(
    "failing, step",
    [
        ("run *--workers*--tier=basic*", "basic black-box tests"),
        ("run *--folder=agent", "extra black-box tests"),
        ("run *--workers*--target=upstream*", "black-box suite on upstream"),
        ("cgroups2 ", "guest with systemd and cgroups v2"),
    ],
    ids=["basic", "extra", "upstream", "guest"],
)
def test_a_failed_step_fails_ci_and_the_summary_has_the_time_of_each_step(run, failing, step):
    done, _ = run(".ci/run", failing=failing)
    progress, _, summaries = done.stdout.partition("##### basic tests")
    assert done.returncode == 1
    assert re.findall(r"^FAILED: (.*)", summaries, re.M) == [step]

    ended = re.findall(r"^=== (.*): (?:passed|FAILED) \(\d+ s\)$", progress, re.M)
    assert re.findall(r"^ +\d+ s  (.*)", summaries, re.M) == ended


def test_ci_leaves_out_exactly_the_slow_suites():
    slow = tiers.slow_suites()[0]
    options = ["--list", "--tier=extra", "--without-slow", f"--suite={slow},wire_types"]
    command = [sys.executable, REPOSITORY / "compat-tests/run", *options]
    cases = subprocess.check_output(command, text=True).splitlines()
    assert {case.partition("::")[0] for case in cases} == {"wire_types"}
