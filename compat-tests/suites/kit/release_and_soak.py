"""`scripts/test --release` and `--soak` with jobs of a few lines, and what the real jobs cover."""

import json
import re
import shutil
import signal
import subprocess
import sys

import pytest

from harness.cluster import REPOSITORY
from harness.waiting import eventually
from report import catalog, tiers

pytestmark = pytest.mark.ours_only("tests the repository's scripts")
COPIED = ["scripts/test", "scripts/internal/simulate-seeds"]
STAND_INS = ["bin/cargo", "compat-tests/run", "scripts/internal/build-last-release"]
SUITES = ["ha/one", "ha/two", "agent/three"]
#: It takes its time to clean up, as the runner of the suites does.
ENDLESS = """bash -c 'trap "sleep 1; touch cleaned; exit" TERM; touch started; sleep 900 & wait'"""


class Checkout:
    """The real scripts. Each program that they call only notes its arguments."""

    def __init__(self, root):
        self.root = root
        shutil.copytree(REPOSITORY / "scripts/internal/jobs", root / "scripts/internal/jobs")
        for name in COPIED:
            self.write(name, (REPOSITORY / name).read_text())
        for name in STAND_INS:
            self.write(name, f'#!/bin/sh\necho "${{0##*/}} $*" >>{root}/calls\n')
        for name in SUITES:
            self.write(f"compat-tests/suites/{name}.py", "")
        self.write("calls", "")
        (root / "bin/python3").symlink_to(sys._base_executable)

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)
        (self.root / name).chmod(0o755)

    def define(self, command, **jobs):
        lines = []
        for name, fields in jobs.items():
            lines += [f"[{command}.{name}]", 'about = ""']
            lines += [f"{key} = {json.dumps(value)}" for key, value in fields.items()]
        self.write("scripts/internal/jobs/jobs.toml", "\n".join(lines))

    def start(self, *command):
        variables = {"PATH": f"{self.root}/bin:/usr/bin:/bin", "HOME": str(self.root)}
        variables["PYTHONPATH"] = ":".join(sys.path[1:])
        output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        return subprocess.Popen(command, cwd=self.root, env=variables, **output)

    def run(self, *command):
        with self.start(*command) as process:
            output = process.communicate()[0]
        return process.returncode, output

    def notes(self):
        lines = (self.root / "calls").read_text().splitlines()
        return [line.removeprefix("note ") for line in lines if line.startswith("note ")]


def note(text):
    return f"echo >>calls note {text}"


@pytest.fixture
def checkout(tmp_path):
    return Checkout(tmp_path)


def test_a_release_prepares_all_stages_and_then_runs_each_even_after_a_failure(checkout):
    checkout.define(
        "release",
        first={"set_up": [note("a")], "command": f"{note('c')}; echo FAILED: seed 7; exit 1"},
        second={"set_up": [note("b")], "command": note("d"), "suites": ["ha/*"], "tier": "long"},
    )
    status, output = checkout.run("scripts/test", "--release")
    assert checkout.notes() == ["a", "b", "c", "d --tier=long --suite=one,two"]
    assert status == 1 and "FAILED: seed 7" in output
    assert re.findall(r"min  (.*)", output) == ["FAILED  first", "passed  second"]

    assert checkout.run("scripts/test", "--release", "second")[0] == 0
    assert checkout.notes()[4:] == ["b", "d --tier=long --suite=one,two"]


@pytest.mark.parametrize(
    "fields, message",
    [
        ({"command": "echo SKIPPED: no qemu; exit 77"}, "SKIPPED: no qemu"),
        ({"command": "false | cat"}, "FAILED  only"),
        ({"set_up": ["echo missing: root; false"], "command": note("a")}, "missing: root"),
        ({"suites": ["renamed"], "command": note("a")}, "no suite matches renamed"),
    ],
    ids=["skipped", "pipe", "set-up", "unknown-suite"],
)
def test_a_stage_that_has_not_shown_its_subject_fails_the_release(checkout, fields, message):
    checkout.define("release", only=fields)
    status, output = checkout.run("scripts/test", "--release")
    assert status == 1 and message in output
    assert checkout.notes() == []


@pytest.mark.parametrize(
    "words", ["--release typo", "--soak", "--soak 0", "--soak nan", "--soak 5 typo"]
)
def test_a_wrong_argument_is_refused_before_anything_is_built(checkout, words):
    checkout.define(words[2:].split()[0], only={"command": "true"})
    status, output = checkout.run("scripts/test", *words.split())
    assert status == 2 and "error: " in output
    assert (checkout.root / "calls").read_text() == ""


def test_an_interrupted_release_waits_until_its_stage_has_cleaned_up(checkout):
    checkout.define("release", first={"command": ENDLESS}, second={"command": note("a")})
    with checkout.start("scripts/test", "--release") as process:
        eventually((checkout.root / "started").exists)
        process.send_signal(signal.SIGTERM)
        process.communicate()
    assert process.returncode == 1 and (checkout.root / "cleaned").exists()
    assert checkout.notes() == []


def test_a_soak_gives_each_suite_one_turn_and_starts_anywhere(checkout):
    checkout.define(
        "soak",
        rest={"command": note("rest"), "suites": ["*"], "without": ["alone"], "tier": "long"},
        alone={"command": note("alone"), "suites": ["two"], "tier": "long"},
    )
    jobs = {"one": "rest", "two": "alone", "three": "rest"}
    turns = {f"{job} --tier=long --suite={suite}" for suite, job in jobs.items()}
    firsts = set()

    def each_has_been_first():
        checkout.write("calls", "")
        status, output = checkout.run("scripts/test", "--soak", "10")
        assert status == 0 and sorted(checkout.notes()) == sorted(turns), output
        firsts.add(checkout.notes()[0])
        return firsts == turns

    eventually(each_has_been_first, 600)
    assert list((checkout.root / ".cache/soak").iterdir()) == []


@pytest.mark.parametrize("name, suites", [("rest", "one three two"), ("two", "two")])
def test_a_soak_takes_the_name_of_a_job_or_of_a_suite(checkout, name, suites):
    checkout.define(
        "soak", rest={"command": note(""), "suites": ["*"]}, other={"command": "false"}
    )
    assert checkout.run("scripts/test", "--soak", "10", name)[0] == 0
    assert sorted(line.rpartition("=")[2] for line in checkout.notes()) == suites.split()


def test_a_failed_turn_is_replayed_with_its_seed_and_a_failed_seed_keeps_its_scenario(checkout):
    simulate = f"""#!/bin/sh
        [ $1 = seeds ] || exec echo "scenario of $2"
        {note("$2")}; echo "FAILED: seed $2: lost task"; exit 1"""
    checkout.write("target/release/examples/simulate", simulate)
    command = 'scripts/internal/simulate-seeds "$SEED" 5'
    checkout.define("soak", seeds={"command": command, "repeats": True})

    status, output = checkout.run("scripts/test", "--soak", "10")
    seeds, replays = checkout.notes(), re.findall(r"^FAILED: (.*/replay)$", output, re.M)
    assert status == 1 and len(set(seeds)) == len(replays) == 3

    scenario = (checkout.root / replays[1]).with_name(f"seed-{seeds[1]}.txt")
    assert scenario.read_text() == f"scenario of {seeds[1]}\n"
    assert checkout.run(replays[1])[0] == 1
    assert checkout.notes() == [*seeds, seeds[1]]


def test_a_soak_drops_a_job_that_cannot_run_and_does_not_call_that_a_pass(checkout):
    checkout.define("soak", fuzz={"command": "echo SKIPPED: no nightly", "repeats": True})
    status, output = checkout.run("scripts/test", "--soak", "10")
    assert status == 77 and output.endswith("turns: 1 skipped\n")


def test_a_turn_that_skips_all_of_its_cases_is_no_pass(checkout):
    command = "echo 0 passed, 0 failed, 3 skipped; true"
    checkout.define("soak", guests={"command": command, "suites": ["ha/*"]})
    status, output = checkout.run("scripts/test", "--soak", "10")
    assert status == 77 and output.endswith("turns: 2 empty\n")


@pytest.mark.parametrize(
    "printed, status, outcome",
    [
        ("one: 0 of 3 cases failed, 5 s", 77, "unfinished"),
        ("one: 1 of 3 cases failed", 1, "failed"),
        ("FAILED suites/ha/one.py::test_it", 1, "failed"),
        ("..sF.", 1, "failed"),
    ],
)
def test_a_soak_stops_its_last_turn_and_keeps_what_that_has_found(
    checkout, printed, status, outcome
):
    checkout.define("soak", endless={"command": f"echo {printed}; {ENDLESS}"})
    found, output = checkout.run("scripts/test", "--soak", "0.1")
    assert found == status and output.endswith(f"turns: 1 {outcome}\n")
    assert (checkout.root / "cleaned").exists()


def test_an_interrupted_soak_names_what_it_has_found(checkout):
    checkout.define("soak", endless={"command": f"echo FAILED: seed 7; {ENDLESS}"})
    with checkout.start("scripts/test", "--soak", "10") as process:
        eventually((checkout.root / "started").exists)
        process.send_signal(signal.SIGTERM)
        output = process.communicate()[0]
    (replay,) = re.findall(r"^FAILED: (.*/replay)$", output, re.M)
    assert process.returncode == 1 and (checkout.root / replay).exists()


def can_run(job, case):
    settings = " ".join([job.command.replace("--secured", "COMPAT_SECURED"), *job.environment])
    is_guest = re.match(r"(\w+=\w+ )?scripts/(cgroups2|internal/guest/)", job.command)
    return (
        case["suite"] in job.suites
        and case["tier"] in job.tier
        and "--target=upstream" not in job.command
        and all(name in settings for name in case["variables"])
        and (is_guest or not case["needs_guest"])
    )


def test_each_suite_and_each_of_its_cases_belongs_to_a_command(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(REPOSITORY / "scripts/internal")
    from jobs import table

    options = ["--list", f"--tier={','.join(tiers.TIERS)}", f"--marks={tmp_path}/marks"]
    command = [sys.executable, REPOSITORY / "compat-tests/run", "-preport.marks", *options]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    cases = [json.loads(line) for line in (tmp_path / "marks").read_text().splitlines()]
    assert len({case["suite"] for case in cases}) > len(catalog.paths()) * 0.9

    stages, searches = table.read("release"), table.read("soak")
    ci = table.Job("ci", "", "compat-tests/run", suites=table.matching(["*"]), tier="basic,extra")
    assert set(ci.suites) == {suite for job in searches for suite in job.suites}
    assert [case for case in cases if not any(can_run(job, case) for job in searches)] == []

    # The guest runs CI's cases on another kernel, which is no repetition.
    on_host = [ci, *(stage for stage in stages if stage.name != "cgroups2")]
    assert [case for case in cases if sum(can_run(job, case) for job in on_host) > 1] == []
