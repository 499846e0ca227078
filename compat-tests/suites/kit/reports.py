"""The test runner's own verdicts: how the reports show a failure or a hang, and which programs are out of date."""

import ast
import os
import shutil
import sys

import pytest

from harness import deadline
from harness.cluster import REPOSITORY
from harness.waiting import Timeout
from report import age, catalog, ledger, writers
from report.outcomes import Case
from suites.kit.support.conformance import run

pytestmark = pytest.mark.ours_only("tests the runner, not a target")


def failure(number=0, died=False):
    return Case(f"suites/example.py::test_{number}", "failed", 1.0, "no offers\n\ntraceback", died=died)


def test_a_list_of_sources_is_ignored_until_cargo_has_written_all_of_it(tmp_path):
    (tmp_path / "program").touch()
    whole = "/checkout/target/debug/program: /checkout/src/removed.rs\n"
    for length in range(len(whole)):
        (tmp_path / "program.d").write_text(whole[:length])
        assert age.older_than_source(tmp_path) == {}
    (tmp_path / "program.d").write_text(whole)
    assert age.older_than_source(tmp_path) == {"program": "src/removed.rs"}


def test_a_program_that_misses_its_deadline_is_described():
    with pytest.raises(Timeout, match=r"(?s)state T, wchan .* CPU ticks, .*stdout: b'begun"):
        deadline.run(["sh", "-c", "echo begun; kill -STOP $$"], 3)


def test_a_missed_deadline_is_not_blamed_on_a_program_that_has_exited():
    reader, writer = os.pipe()
    with open(reader), open(writer, "w"), pytest.raises(Timeout, match="exited with 4, but another process keeps its output open"):
        deadline.run(["sh", "-c", "exec 3<&0; cat <&3 & exit 4"], 3, stdin=reader)


def test_the_summary_counts_only_the_interface_that_ran_and_ends_with_the_verdict():
    cases = [failure(), Case("suites/example.py::test_1", "skipped", 0.0, "ours_only: an internal reason")]
    areas = {"calls": {"A": {"outcome": "failed"}, "B": {"outcome": "skipped"}}, ledger.CITED: {"Suite.Case": {"outcome": "passed"}}}
    lines = writers.summary({"target": "master.example:5050"}, cases, areas).splitlines()
    assert lines[:2] == ["SKIPPED 1: not applicable to this target", "FAILED example::test_0: no offers"]
    assert lines[2].startswith("This run tested 1 of the 2 calls")
    assert lines[-1] == "0 passed, 1 failed, 1 skipped"
    assert ledger.CITED not in writers.text({}, cases, areas)


def test_an_import_of_a_suite_is_found_in_every_form():
    source = "import suites.ha.a; from suites.ha import b; from suites.ha.c import x; from .d import x; from harness import x"
    source += "\ndef f(): from . import e"
    assert catalog.imports(ast.parse(source), ("suites", "ha")) == {("ha", name) for name in "abcde"}


def test_the_ledger_is_checked_for_the_suites_that_ran():
    rows = [ledger.Row("calls", "KILL", ["ran::test_a[gone]", "elsewhere::test_b"])]
    assert list(ledger.problems(rows, ["ran::test_a[1]"], ["elsewhere"])) == ["calls: KILL names ran::test_a[gone], which is no case"]


def test_workers_load_each_suite_once_and_a_suite_that_does_not_load_fails_the_run(tmp_path):
    tests = tmp_path / "compat-tests"
    shutil.copytree(REPOSITORY / "compat-tests", tests, ignore=shutil.ignore_patterns("suites", "captures", "formats", "fuzz", "conftest.py"))
    (tests / "conftest.py").write_text("def pytest_addoption(parser): parser.addoption('--target')")
    (tests / "ledger.toml").write_text("")
    folder = tests / "suites/example"
    folder.mkdir(parents=True)
    for name in "abc":
        (folder / f"{name}.py").write_text(f"open('loaded-{name}', 'x').close()\ndef test_passes(): pass")
    options = dict(program=[sys.executable, tests / "run"], COMPAT_INSTALLED="1")
    assert "3 passed, 0 failed" in run("--target=upstream", "--folder=example", "--workers=4", **options)
    # The suites now fail to create their files.
    assert "could not be collected" in run("--target=upstream", "--workers=2", "--tb=no", status=2, **options)
