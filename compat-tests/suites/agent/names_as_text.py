"""Outside programs do not read the IDs and file names of tasks as patterns or URIs."""

import json
import os
import shutil
import subprocess

import pytest

from harness.cluster import BIN_DIR

pytestmark = pytest.mark.ours_only("runs the helpers themselves")
NAMES = ["job[1]", 'a {b} "c" #%d*']
# Like the real client, it rejects a destination that is no valid URI.
HADOOP = """#!/bin/sh
[ "$1" = fs ] || exit 0
case $4 in *[!A-Za-z0-9/._-]*) echo 'unexpected URISyntaxException' >&2; exit 1; esac
echo "$3" >"$4"
"""


@pytest.mark.skipif(not shutil.which("logrotate"), reason="not installed: logrotate")
@pytest.mark.parametrize("name", NAMES)
def test_logrotate_finds_the_log(tmp_path, name):
    (tmp_path / name).mkdir(0o755)
    flags = [f"--log_filename={tmp_path / name}/stdout", "--max_size=8KB",
             "--logrotate_options=rotate 1"]
    subprocess.run([BIN_DIR / "mesos-logrotate-logger", *flags], input=bytes(30000), check=True)
    assert (tmp_path / name / "stdout.1").exists()


@pytest.mark.parametrize("name", NAMES)
def test_hadoop_copies_into_the_sandbox(tmp_path, name):
    sandbox = tmp_path / name
    (sandbox / "bin").mkdir(parents=True)
    (sandbox / "bin/hadoop").write_text(HADOOP)
    (sandbox / "bin/hadoop").chmod(0o755)

    item = {"action": "BYPASS_CACHE", "uri": {"value": " hdfs:///a/b", "output_file": name}}
    info = json.dumps({"sandbox_directory": str(sandbox), "items": [item]})
    variables = {"MESOS_FETCHER_INFO": info, "HADOOP_HOME": sandbox, "PATH": os.environ["PATH"]}
    subprocess.run([BIN_DIR / "mesos-fetcher"], env=variables, check=True)
    assert (sandbox / name).read_text() == "hdfs:///a/b\n"
