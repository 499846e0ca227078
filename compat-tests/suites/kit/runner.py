"""How the test runner schedules cases: tiers, the timed phase, the pool of workers, and ports."""

import os
import shutil
import subprocess
import sys

import pytest

from harness import ports, privileges
from harness.cluster import REPOSITORY
from harness.waiting import eventually
from suites.kit.support.conformance import ended, run, started

pytestmark = pytest.mark.ours_only("tests the runner, not a target")

HEADER = "import os, pathlib, time, pytest\n"
MARKED = """
pytestmark = pytest.mark.{}
def test_plain(): pass
@pytest.mark.extra
def test_extra(): pass
@pytest.mark.long
def test_long(): assert os.environ["COMPAT_LONG"]
@pytest.mark.long
@pytest.mark.soak
def test_soak(): assert os.environ["COMPAT_SOAK"]
"""
NOTES_ITS_TURN = """
def note(name):
    with open("turns", "a") as turns: print(name, file=turns)
@pytest.mark.timed
def test_timed(): note("timed")
def test_plain(): note("plain")
"""
HOLDS_ITS_SLOT = """
def test_waits():
    pathlib.Path(f"ports-{os.environ['COMPAT_PORTS']}").touch()
    while not os.path.exists("go"): time.sleep(0.05)
"""


class Tests:
    """A copy of the runner with these suites, and without the fixtures of the real ones."""

    __test__ = False

    def __init__(self, directory, **suites):
        self.root = directory / "compat-tests"
        unneeded = shutil.ignore_patterns("suites", "captures", "formats", "fuzz", "golden")
        shutil.copytree(REPOSITORY / "compat-tests", self.root, ignore=unneeded)
        conftest = "def pytest_addoption(parser): parser.addoption('--target')"
        (self.root / "conftest.py").write_text(conftest)
        (self.root / "ledger.toml").write_text("")

        (self.root / "suites/example").mkdir(parents=True)
        for name, source in suites.items():
            (self.root / f"suites/example/{name}.py").write_text(HEADER + source)
        self.options = {"program": [sys.executable, self.root / "run"], "COMPAT_INSTALLED": "1"}

    def run(self, *arguments, **more):
        return run("--target=upstream", *arguments, **self.options | more)


@pytest.mark.parametrize(
    ("tier", "cases"),
    [
        ("basic", "a::test_plain"),
        ("extra", "a::test_extra c::test_plain"),
        ("slow", "b::test_plain b::test_extra"),
        ("long,soak", "a::test_long a::test_soak b::test_long b::test_soak"),
        ("soak", "a::test_soak b::test_soak"),
    ],
)
def test_a_tier_has_the_cases_with_its_mark(tmp_path, tier, cases):
    plain = "def test_plain(): pass"
    tests = Tests(tmp_path, a=MARKED.format("basic"), b=MARKED.format("slow"), c=plain)
    assert tests.run("--list", f"--tier={tier}").split() == cases.split()


def test_a_tier_sets_the_variables_of_its_cases(tmp_path):
    tests = Tests(tmp_path, a=MARKED.format("basic"))
    assert "2 passed, 0 failed" in tests.run("--tier=long,soak", COMPAT_LONG="", COMPAT_SOAK="")


def test_the_basic_tier_imports_no_other_suite_and_checks_the_ledger_for_its_own(tmp_path):
    tests = Tests(tmp_path, a=MARKED.format("basic"), b="import not_installed")
    (tests.root / "ledger.toml").write_text('[calls]\nKILL = ["a::test_long", "b::test_any"]')
    assert "1 passed, 0 failed" in tests.run("--tier=basic")

    (tests.root / "ledger.toml").write_text('[calls]\nKILL = "a::test_gone"')
    assert "a::test_gone, which is no case" in tests.run("--tier=basic", status=1)


@pytest.mark.parametrize(
    ("options", "turns"),
    [
        ([], ["plain"] * 3 + ["timed"] * 3),
        (["--timed=never"], ["plain"] * 3),
        (["--timed=only"], ["timed"] * 3),
    ],
    ids=["last", "never", "only"],
)
def test_timed_cases_have_a_phase_of_their_own(tmp_path, options, turns):
    tests = Tests(tmp_path, **dict.fromkeys("abc", NOTES_ITS_TURN))
    assert f"{len(turns)} passed, 0 failed" in tests.run("--workers=2", *options)
    assert (tests.root / "turns").read_text().split() == turns


def test_a_failure_on_apache_mesos_is_final(tmp_path):
    source = "def test_fails_once(): assert os.path.exists('ran') or open('ran', 'x').close()"
    assert "0 passed, 1 failed" in Tests(tmp_path, a=source).run(status=1)


@privileges.needs(privileges.NETWORKS)
def test_two_runs_share_the_slots_and_never_the_ports(tmp_path):
    tests = Tests(tmp_path, a=HOLDS_ITS_SLOT, b=HOLDS_ITS_SLOT, c="def test_passes(): pass")
    pooled = tests.options | {"COMPAT_PORTS": "", "TEST_WORKERS": "2"}
    program = pooled.pop("program")

    # Each network namespace has a pool of its own, and the machine's may be full.
    holder = ["unshare", "--net", *program]
    with started(
        "--target=upstream", "--suite=a,b", "--workers=3", program=holder, **pooled
    ) as first:
        eventually(lambda: len(list(tests.root.glob("ports-*"))) == 2, 120, "two ranges are used")

        beside = ["nsenter", f"--net=/proc/{first.pid}/ns/net", *program]
        with started("--target=upstream", "--suite=c", program=beside, **pooled) as second:
            assert "all 2 slots of this machine are taken" in second.stdout.readline()
            (tests.root / "go").touch()
            assert "1 passed, 0 failed" in ended(second, 0)
        assert "2 passed, 0 failed" in ended(first, 0)


def test_another_process_is_not_given_a_port_that_no_daemon_has_bound_yet():
    port = ports.free_port()
    command = [
        sys.executable,
        "-Bc",
        "from harness.ports import *; print(free_port(), free_port())",
    ]
    environment = os.environ | {"COMPAT_PORTS": f"{port}-{port + 1}"}
    done = subprocess.run(
        command, cwd=REPOSITORY / "compat-tests", env=environment, capture_output=True, text=True
    )
    assert done.stdout or "no free port left" in done.stderr
    assert str(port) not in done.stdout.split()
