"""COMPAT_UPSTREAM_PREFIX is used or refused, and reports say whose helpers Apache's agents ran."""

import json

import pytest

from harness.cluster import BIN_DIR, Cluster, oracle_environment
from suites.kit.support.conformance import run

pytestmark = [
    pytest.mark.ours_only("tests the runner, not a target"),
    pytest.mark.needs("mesos", "mesos-master", "mesos-agent", *Cluster.HELPERS),
]
#: A case that starts an agent of its own, and runs tasks there.
CASE = ["--target=upstream", "--suite=mesos_run", "-k", "the_credential_is_the_frameworks"]
USAGE_ERROR = 4


@pytest.fixture
def prefix(tmp_path):
    """Its helpers are ours, and the executor leaves a file `used`."""
    oracle_environment()
    helpers = tmp_path / "libexec/mesos"
    helpers.mkdir(parents=True)
    for name in set(Cluster.HELPERS) - {"mesos-executor"}:
        (helpers / name).symlink_to(BIN_DIR / name)

    executor = helpers / "mesos-executor"
    executor.write_text(f'#!/bin/sh\n: >{tmp_path}/used\nexec {BIN_DIR}/mesos-executor "$@"\n')
    executor.chmod(0o755)
    return tmp_path


@pytest.mark.parametrize("is_set", [True, False])
def test_the_report_names_the_helpers_that_ran(prefix, is_set):
    run(*CASE, f"--report-dir={prefix}", COMPAT_UPSTREAM_PREFIX=str(prefix) if is_set else "")

    report = json.loads((prefix / "report.json").read_text())
    assert report["passed"] == 1 and (prefix / "used").exists() == is_set
    assert (str(prefix) if is_set else "of Mesos in Rust") in report["agents of 1.11.0"]


def test_an_unusable_prefix_stops_the_run(prefix):
    (prefix / "sbin").mkdir()
    for name in "mesos-master", "mesos-agent":
        (prefix / "sbin" / name).symlink_to(BIN_DIR / name)

    causes = {"usr": "absolute path", f"{prefix}/typo": "lacks", str(prefix): "not Apache Mesos"}
    for value, cause in causes.items():
        assert cause in run(*CASE, "--list", status=USAGE_ERROR, COMPAT_UPSTREAM_PREFIX=value)
