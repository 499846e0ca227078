"""Logs are complete, and rotated where possible, whatever a task does to its sandbox."""

import pathlib
import shutil
import subprocess
import tempfile

import pytest

from harness import privileges
from harness.cluster import BIN_DIR
from harness.waiting import eventually

pytestmark = [
    pytest.mark.ours_only("runs the logger's helper itself, which Apache Mesos from PyPI lacks"),
    pytest.mark.skipif(not shutil.which("logrotate"), reason="needs logrotate"),
    privileges.needs(privileges.USERS),
]
LIMIT = 8192
LINES = [str(number) for number in range(9000)]
NOTE = "Mesos: This file is no longer rotated: "


@pytest.fixture
def sandbox():
    with tempfile.TemporaryDirectory() as name:
        pathlib.Path(name).chmod(0o755)
        made = pathlib.Path(name) / "sandbox"
        made.mkdir(0o750)
        yield made


def log(sandbox, user, change, options="rotate 99"):
    """Runs `change` as root before the first output. Returns the lines of all log files."""
    shutil.chown(sandbox, user)
    flags = [f"--log_filename={sandbox}/stdout", f"--max_size={LIMIT}B", f"--user={user}"]
    helper = [BIN_DIR / "mesos-logrotate-logger", *flags, f"--logrotate_options={options}"]
    with subprocess.Popen(helper, stdin=subprocess.PIPE, text=True) as logger:
        eventually((sandbox / "stdout").exists, 60, "the logger has started")
        subprocess.run(change, shell=True, cwd=sandbox, check=True)
        logger.communicate("".join(f"{line}\n" for line in LINES))
    assert logger.returncode == 0

    older = [sandbox / f"stdout.{number}" for number in range(99, 0, -1)]
    older = list(filter(pathlib.Path.exists, older))
    files = [file for file in [*older, sandbox / "stdout"] if not file.is_symlink()]
    return "".join(file.read_text() for file in files).splitlines()


@pytest.mark.parametrize(
    ("user", "change"),
    [
        ("root", "true"),
        ("root", "chown -R 1000:1000 ."),
        ("root", "chmod -R 777 ."),
        ("root", "rm -f *"),
        ("nobody", "chmod -R 777 ."),
        ("nobody", "chmod 444 stdout"),
        ("nobody", "rm -f *"),
    ],
)
def test_the_log_is_whole_and_rotated(sandbox, user, change):
    assert log(sandbox, user, change) == LINES
    assert (sandbox / "stdout").stat().st_size <= LIMIT


@pytest.mark.parametrize("change", ["chown -R 1000:1000 .", "chmod -R 500 ."])
def test_a_log_that_cannot_be_rotated_is_whole_and_says_so_once(sandbox, change):
    lines = log(sandbox, "nobody", change)
    (note,) = (line for line in lines if line.startswith(NOTE))
    lines.remove(note)
    assert lines == LINES and list(sandbox.parent.iterdir()) == [sandbox]


def test_root_rotates_beside_the_log_where_others_could_replace_its_olddir(sandbox):
    options = "rotate 99\nolddir old\ncreateolddir"
    assert log(sandbox, "root", "chown 1000 . && ln -s .. old", options) == LINES
    assert (sandbox / "stdout").stat().st_size <= LIMIT
    assert list(sandbox.parent.iterdir()) == [sandbox]


@pytest.mark.parametrize("user", ["root", "nobody"])
def test_a_relative_olddir_is_used_in_the_loggers_own_sandbox(sandbox, user):
    log(sandbox, user, "true", "rotate 99\nolddir old\ncreateolddir")
    assert len(list(sandbox.glob("old/stdout.*"))) > 3


def test_a_script_gets_the_logs_own_path_in_a_sandbox_that_was_given_away(sandbox):
    told = sandbox.parent / "told"
    log(sandbox, "root", "chown 1000 .", f"rotate 9\npostrotate\necho $1 >{told}\nendscript")
    assert told.read_text() == f"{sandbox}/stdout\n"


def test_root_follows_no_link_in_the_sandbox_of_a_parent_container(sandbox):
    nested, outside = sandbox / "containers/id", sandbox.parent / "outside/id"
    for directory in nested, outside:
        directory.mkdir(0o750, parents=True)
    (outside / "stdout").write_text("x" * 2 * LIMIT)
    shutil.chown(sandbox, "nobody")

    log(nested, "root", f"cd {sandbox} && mv containers moved && ln -s ../outside containers")
    assert list(outside.iterdir()) == [outside / "stdout"]
    assert len(list(sandbox.glob("moved/id/stdout.*"))) > 3


def test_root_rotates_without_a_temporary_directory(sandbox, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(sandbox.parent / "missing"))
    assert log(sandbox, "root", "chown 1000 .") == LINES
    assert (sandbox / "stdout").stat().st_size <= LIMIT


def test_root_compresses_the_log_of_a_sandbox_that_was_given_away(sandbox):
    log(sandbox, "root", "chown -R 1000:1000 .", "rotate 99\ncompress")
    assert len(list(sandbox.glob("stdout*.gz"))) > 3


@pytest.mark.parametrize("name", ["stdout", "stdout.1", "stdout.logrotate.state"])
def test_root_follows_no_link(sandbox, name):
    outside = sandbox.parent / "outside"
    outside.write_text("untouched")
    log(sandbox, "root", f"chown -R 1000:1000 . && ln -sf {outside} {name}")
    assert outside.read_text() == "untouched"
    assert sorted(sandbox.parent.iterdir()) == [outside, sandbox]
