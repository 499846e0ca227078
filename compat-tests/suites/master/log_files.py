"""The files in `--log_dir`: glog's names and variables, rolling over, files that are moved away, old files, lines that are lost."""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from harness import cluster as clusters
from harness import http
from harness.v1_scheduler import V1Scheduler
from harness.waiting import eventually

Start = Callable[..., Any]
ours = pytest.mark.ours_only("an addition of ours")


@pytest.fixture
def logs(tmp_path: Path) -> Path:
    return tmp_path / "logs"


@pytest.fixture
def start(target: str, daemons: Start, logs: Path) -> Start:
    """start(flags, variable=value, ...) -> a master with a log directory."""

    def master(flags: dict[str, object] | None = None, **glog: object) -> Any:
        kind = clusters.OracleMaster if target == "upstream" else clusters.OurMaster
        environment = {f"GLOG_{name}": str(value) for name, value in glog.items()} | {"TERM": "xterm"}
        return daemons(kind(flags={"registry": "in_memory", "log_dir": logs, **(flags or {})}, environment=environment)).start()

    return master


def say(master: Any, text: str) -> None:
    """Has the master log a text, as the name of a framework."""
    scheduler = V1Scheduler(master.address, name=text).subscribe()
    scheduler.close()


def current(logs: Path, severity: str = "INFO") -> str:
    return "".join(link.read_text() for link in logs.glob(f"*.{severity}"))


def lost(master: Any) -> int:
    return int(re.findall(r"\nmesos_log_lines_lost_total (\d+)", http.get(master.address, "/metrics/prometheus").text)[0])


@pytest.mark.parametrize(("level", "files"), [("INFO", ["INFO", "WARNING"]), ("ERROR", ["INFO", "WARNING", "ERROR"])])
def test_a_file_is_made_for_its_first_line(start: Start, logs: Path, level: str, files: list[str]) -> None:
    master = start({"logging_level": level})
    eventually(lambda: f"] {level} level logging started!" in current(logs, level) and all(current(logs, one) for one in files))
    links = {link.suffix[1:]: link for link in logs.iterdir() if link.is_symlink()}
    assert set(links) == set(files)
    assert re.fullmatch(rf"{links[level].stem}\..+\.log\.{level}\.\d{{8}}-\d{{6}}\.{master.process.pid}", os.readlink(links[level]))
    assert current(logs, level).startswith("Log file created at: ")


def test_variables_say_where_links_are_and_who_may_read(start: Start, logs: Path, tmp_path: Path) -> None:
    master = start({"quiet": "true"}, log_link=tmp_path, logfile_mode=0o600, log_prefix=0, alsologtostderr="true", colorlogtostderr=1)
    eventually(lambda: "\nINFO level logging started!" in current(tmp_path))
    assert {file.stat().st_mode & 0o777 for file in logs.iterdir()} == {0o600}
    eventually(lambda: "\x1b[0;33m" in master.log())


def test_flags_win_over_variables(start: Start, logs: Path, target: str) -> None:
    master = start(minloglevel=2, logtostderr=1, stderrthreshold=2)
    eventually(lambda: all("INFO level logging started!" in text for text in (current(logs), master.log())))
    eventually(lambda: target == "upstream" or "GLOG_minloglevel has no effect: --logging_level decides" in master.log())


def test_a_full_file_is_followed_by_another(start: Start, logs: Path) -> None:
    master = start(max_log_size=1)
    eventually(lambda: say(master, "n" * 20_000) or len(list(logs.glob("*.log.INFO.*"))) > 1, interval=0)
    first = min(logs.glob("*.log.INFO.*"))
    assert 1 << 20 <= first.stat().st_size < (1 << 20) + 100_000


@ours
def test_no_line_is_lost_between_files_and_the_newest_is_served(start: Start, logs: Path) -> None:
    master = start({"log_format": "json"}, max_log_size=1)
    eventually(lambda: say(master, "n" * 100_000) or len(list(logs.glob("*.log.INFO.*"))) > 3, interval=0)
    eventually(lambda: say(master, "newest") or "newest" in http.get(master.address, "/files/download?path=/master/log").text)
    master.stop()
    lines = [line for file in sorted(logs.glob("*.log.INFO.*")) for line in file.read_text().splitlines()]
    # The exit can separate the two copies of the last lines.
    lines = lines[:next(number for number, line in enumerate(lines, 1) if "newest" in line)]
    assert lines == master.log().splitlines()[:len(lines)]
    assert all(json.loads(line)["message"] for line in lines)


@ours
def test_a_file_that_is_moved_away_is_made_anew(start: Start, logs: Path, tmp_path: Path) -> None:
    master, link = start(), logs / "mesos-master.INFO"
    eventually(link.exists)
    for name, disturb in {
        "moved": lambda: link.resolve().rename(tmp_path / "old"),
        "unlinked": link.unlink,
        "truncated": lambda: link.write_text(""),
        "removed": lambda: shutil.rmtree(logs, ignore_errors=True),
    }.items():
        disturb()
        say(master, f"after-{name}")
        eventually(lambda name=name: f"after-{name}" in link.read_text())
        assert "\0" not in link.read_text()


@ours
@pytest.mark.parametrize("days", [0, 3])
def test_only_old_files_of_the_program_as_it_was_started_are_cleaned_up(daemons: Start, logs: Path, tmp_path: Path, days: int) -> None:
    logs.mkdir()
    old = "mesos-slave.h.root.log.INFO.20200101-000000.1"
    others = [f"{old}.gz", old.replace("slave", "master"), "mesos-slave.log"]
    for name in old, *others:
        (logs / name).touch()
        os.utime(logs / name, (0, 0))
    (logs / f"{old}2").touch()
    agent = daemons(clusters.OurAgent(f"127.0.0.1:{clusters.free_port()}", {"log_dir": logs, "cleanup_log_files": days}))
    (tmp_path / "mesos-slave").symlink_to(agent.program)
    agent.program = tmp_path / "mesos-slave"
    agent.start(wait=False).until(lambda: "agent started" in (logs / "mesos-slave.INFO").read_text(), 20, "logs")
    assert [name for name in (old, f"{old}2", *others) if not (logs / name).exists()] == [old] * bool(days)


@ours
def test_lines_that_nobody_takes_are_counted(daemons: Start, tmp_path: Path) -> None:
    master = daemons(clusters.OurMaster())
    flags = ["--ip=127.0.0.1", f"--port={master.port}", "--registry=in_memory", "--log_format=json", "--no-publish_per_framework_metrics"]
    master.process = subprocess.Popen([master.program, *flags], stderr=subprocess.PIPE, env=clusters.plain_environment(), cwd=tmp_path)
    eventually(lambda: http.post_json(master.address, "/api/v1", {"type": "GET_VERSION"}).status == 200)
    count = eventually(lambda: say(master, "n" * 500_000) or lost(master), 60, interval=0)
    with master.process.stderr as log:
        told = next(json.loads(line) for line in log if b"log lines were lost" in line)
    assert int(told["message"].split()[0]) >= count


@ours
def test_lines_that_cannot_be_written_are_counted(start: Start, logs: Path, tmp_path: Path) -> None:
    master = start()
    eventually(lambda: logs.rename(tmp_path / str(len(os.listdir(tmp_path)))) and logs.write_text("in the way"))
    say(master, "unwritten")
    eventually(lambda: lost(master) and "Failed to write to" in master.log())
    logs.unlink()
    say(master, "written")
    eventually(lambda: "log lines were lost" in current(logs))
