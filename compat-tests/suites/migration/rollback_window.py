"""Tasks that start after a rollback has installed Apache's helpers, and before the restart."""

import shutil
import sys

import pytest

from harness import guarded
from harness.batch import Batch
from harness.cluster import BIN_DIR, Cluster
from harness.logger_modules import journald_logger
from harness.waiting import eventually

LOGGER = "mesos-logrotate-logger"
pytestmark = [
    pytest.mark.ours_only("it rolls back from this build"),
    pytest.mark.needs("mesos-master", "mesos-agent", LOGGER, *Cluster.HELPERS),
]
#: Apache's helper exits if it cannot start a session, or if it gets no file name.
LIKE_APACHES = f"""#!{sys.executable}
import os, sys
os.setsid()
assert any(argument.startswith("--log_filename=") for argument in sys.argv)
os.execv({str(BIN_DIR / LOGGER)!r}, sys.argv)
"""
LOGGERS = {
    "logrotate": guarded.logrotate(),
    "journald": journald_logger(destination_type="logrotate"),
}


@pytest.mark.skipif(not shutil.which("logrotate"), reason="not installed: logrotate")
@pytest.mark.parametrize("logger, restarts", [("logrotate", False), ("logrotate", True),
                                              ("journald", False)])
def test_a_task_with_a_logger_runs_and_keeps_its_output(start_cluster, tmp_path, logger, restarts):
    for name in {LOGGER, *Cluster.HELPERS}:
        (tmp_path / name).symlink_to(BIN_DIR / name)
    cluster = start_cluster(launcher_dir=tmp_path, **LOGGERS[logger])

    (tmp_path / LOGGER).unlink()
    (tmp_path / LOGGER).write_text(LIKE_APACHES)
    (tmp_path / LOGGER).chmod(0o755)
    if restarts:
        cluster.restart_agent()

    batch = Batch(cluster.master.address, "logged")
    batch.launch(["job"], "echo hello")
    batch.finish(["job"])

    [stdout] = cluster.agent.work_dir.glob("slaves/*/frameworks/*/executors/job/runs/latest/stdout")
    eventually(lambda: "hello\n" in stdout.read_text(), 60, "the output is logged")
