"""The driver of scripts/compat and scripts/soak: its parts cover all suites, and only a whole run on a clean commit counts."""

import os
import pathlib
import shutil
import subprocess
import sys

import pytest

from harness.cluster import REPOSITORY

pytestmark = pytest.mark.ours_only("tests the runner, not a target")
PLAN = """
[long_form]
[groups]
[compat]
good = { command = "echo fine", needs = [], environment = { SIZE = "10" } }
[soak]
switched = { command = "test ! -e $PARTS_DIR/broken", needs = [] }
"""
#: A slow build. Its last argument is the target directory.
CARGO = """#!/bin/bash
echo "$1" >>"$0.calls"
sleep 1
mkdir -p "${!#}/debug/examples"
cp "$0" "${!#}/debug/mesos-master"
"""


class Clone:
    """A repository with the driver and the given parts.toml."""

    def __init__(self, directory, plan, suites=()):
        self.root, self.results = directory / "clone", directory / "results"
        shutil.copytree(REPOSITORY / "scripts/parts", self.root / "scripts/parts")
        for script in ("compat", "soak"):
            shutil.copy(REPOSITORY / "scripts" / script, self.root / "scripts")
        files = {"scripts/parts/parts.toml": plan, "compat-tests/report/seconds.json": "{}", "compat-tests/since-last-release.txt": ""}
        for name, text in (files | {f"compat-tests/suites/example/{name}.py": text for name, text in dict(suites).items()}).items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text)
        for module in ("backports.py", "python_environment.py"):
            shutil.copy(REPOSITORY / "compat-tests" / module, self.root / "compat-tests")
        self.git("init")
        self.commit()

    def git(self, *words):
        identity = ["-c", "user.name=test", "-c", "user.email=test@localhost"]
        subprocess.run(["git", *identity, *words], cwd=self.root, check=True, capture_output=True)

    def commit(self):
        self.git("add", ".")
        self.git("commit", "--allow-empty", "--message=next")

    def run(self, script, *words, **variables):
        # On Python 3.10, only the tests' environment has a TOML parser.
        path = f"{sys.prefix}/bin:{os.environ['PATH']}"
        environment = dict(os.environ, PATH=path, PARTS_DIR=str(self.results), **variables)
        done = subprocess.run([self.root / "scripts" / script, *words], env=environment, capture_output=True, text=True)
        return done.returncode, done.stdout + done.stderr


def test_the_parts_cover_all_suites_and_are_short_enough():
    done = subprocess.run([REPOSITORY / "scripts/compat", "--check"], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_check_names_what_falls_between_parts(tmp_path):
    groups = '[groups]\na = { suites = ["twice", "gone"], minutes = 50 }\nb = { suites = ["tw*"] }'
    suites = {"twice": "", "forgotten": "from harness.cgroups import disposable\n"}
    status, text = Clone(tmp_path, PLAN.replace("[groups]", groups), suites).run("compat", "--check")
    expected = ["twice is in 2 groups", "names gone", "forgotten is in 0 groups", "only in the guest", "split it"]
    assert (status, [problem for problem in expected if problem not in text]) == (1, [])


def test_a_group_has_the_suites_of_its_folder_that_no_other_group_names(tmp_path):
    groups = '[groups]\nexample = {}\nalone = { suites = ["slow"] }'
    clone = Clone(tmp_path, PLAN.replace("[groups]", groups), {"quick": "", "slow": ""})
    listed = clone.run("compat", "--list", "ours-example")[1]
    assert "quick" in listed and "slow" not in listed


def test_the_summary_passes_when_all_parts_of_both_scripts_have_passed_on_the_commit(tmp_path):
    clone = Clone(tmp_path, PLAN)
    assert (clone.run("compat")[0], clone.run("compat", "--summary")[0]) == (0, 1)
    (clone.results / "broken").touch()
    assert (clone.run("soak")[0], clone.run("soak", "--summary")[0]) == (1, 1)
    (clone.results / "broken").unlink()
    assert clone.run("soak")[0] == 0
    status, text = clone.run("compat", "--summary")
    assert status == 0 and "1 of 2 runs failed" in text
    clone.commit()
    status, text = clone.run("compat", "--summary")
    assert status == 1 and text.count("passed, but on another commit") == 2
    status, text = clone.run("compat", "--summary", "typo")
    assert status == 2 and "typo is not a commit" in text


def test_a_changed_part_or_tree_does_not_count(tmp_path):
    clone = Clone(tmp_path, PLAN)
    assert "passed, but with SIZE=1; fine\n0 of 1 parts passed" in clone.run("compat", SIZE="1")[1]
    (clone.root / "new").touch()
    assert "passed, but with uncommitted changes; fine\n0 of 1 parts passed" in clone.run("compat")[1]


@pytest.mark.parametrize("said", ["SKIPPED: needs root", r"SKIPPED 3: needs root\n0 passed, 0 failed, 3 skipped"])
def test_a_part_that_could_not_run_says_why(tmp_path, said):
    status, text = Clone(tmp_path, PLAN.replace('"echo fine"', f'''"printf '{said}'"''')).run("compat", "good")
    assert status == 77 and "good: could not run: needs root" in text and "0 of 1 parts passed" in text


def test_parts_that_start_together_build_the_last_release_once(tmp_path):
    clone = Clone(tmp_path, PLAN)
    script = pathlib.Path(shutil.copy(REPOSITORY / "scripts/build-last-release", clone.root / "scripts"))
    clone.git("tag", subprocess.check_output([script, "--commit"], text=True).strip())
    (cargo := tmp_path / "cargo").write_text(CARGO)
    cargo.chmod(0o755)
    environment = dict(os.environ, PATH=f"{tmp_path}:{os.environ['PATH']}")
    runs = [subprocess.Popen([script], env=environment, stdout=subprocess.PIPE, text=True) for _ in range(3)]
    directories = [run.communicate()[0].strip() for run in runs]
    assert [run.returncode for run in runs] == [0, 0, 0]
    assert all(pathlib.Path(directory, "mesos-master").exists() for directory in directories)
    assert (tmp_path / "cargo.calls").read_text() == "build\n"
