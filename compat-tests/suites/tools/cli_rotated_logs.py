"""`mesos task logs` while the task's log is rotated."""

import contextlib
import signal
from pathlib import Path

import pytest

from harness.batch import Batch
from harness.cli import Mesos
from harness.waiting import eventually

pytestmark = pytest.mark.needs("mesos")


class Log:
    """Numbered lines in the sandbox of the task `web`, whose own output goes elsewhere."""

    def __init__(self, path):
        self.path, self.lines, self.rotations = path, [], 0
        path.unlink()
        path.touch()

    def write(self, count):
        new = [f"line {len(self.lines) + number:094}\n" for number in range(count)]
        self.lines += new
        with self.path.open("a") as file:
            file.writelines(new)

    def rotate(self, carried=0):
        """The last `carried` bytes go to the new file: loggers rotate in the middle of a line."""
        data = self.path.read_bytes()
        for number in range(self.rotations, 0, -1):
            self.path.with_suffix(f".{number}").rename(self.path.with_suffix(f".{number + 1}"))
        self.path.rename(self.path.with_suffix(".1"))
        if carried:
            self.path.with_suffix(".1").write_bytes(data[:-carried])
        self.path.write_bytes(data[len(data) - carried :])
        self.rotations += 1


@pytest.fixture
def web(start_cluster, target, tmp_path):
    cluster, place = start_cluster(target), tmp_path / "sandbox"
    batch = Batch(cluster.master.address, "shop")
    batch.start("web", f"pwd > {place}; exec sleep 600")
    sandbox = eventually(lambda: place.exists() and place.read_text().strip())
    yield Mesos(tmp_path, cluster.master.address), Log(Path(sandbox) / "stdout")
    batch.scheduler.call("TEARDOWN")


@contextlib.contextmanager
def paused(process):
    process.send_signal(signal.SIGSTOP)
    yield
    process.send_signal(signal.SIGCONT)


def test_the_last_lines_reach_into_older_files(web):
    mesos, log = web
    assert mesos("task logs web -n 5") == ""
    for count, carried in (700, 30), (10, 0), (0, 0), (5, 0):
        log.write(count)
        log.rotate(carried)
    for count in 1, 5, 6, 16, 715, 9999:
        assert mesos(f"task logs web -n {count}") == "".join(log.lines[-count:]), count
    assert mesos("task logs web -n 0") == ""


def test_following_prints_each_line_once_and_reports_a_gap(web):
    mesos, log = web
    log.write(3)
    with mesos.running("task logs web -f") as (process, sees):
        sees(log.lines[-1])
        # The new file is longer than the old one, shorter, empty, and the last of several.
        for counts in [700], [2], [0], [20, 0, 20, 20]:
            with paused(process):
                log.write(4)
                for count in counts:
                    log.rotate()
                    log.write(count)
            assert sees(log.lines[-1]) == "".join(log.lines), counts
        log.path.write_text("afresh\n")
        note, last = sees("afresh\n").removeprefix("".join(log.lines)).splitlines()
        assert "lines may be missing" in note and last == "afresh"
