"""mesos-go's v1 programs (Debian source package), which nobody here wrote: msh runs a command, mwatch reads the operators' stream."""
import itertools
import re
import subprocess

import pytest

from harness.cluster import plain_environment
from harness.identity import NAME
from harness.mesos_go import BIN, Program, installed
from harness.waiting import eventually
from kit import restrictions

pytestmark = [pytest.mark.guest(credentials=False), installed]


@pytest.fixture
def watch(cluster):
    """What mwatch prints, from its snapshot on."""
    host, port = cluster.master.address.split(":")
    program = Program("mwatch", "-master", host, "-port", port)
    try:
        eventually(lambda: "SUBSCRIBED" in program.text, what="mwatch is subscribed")
        yield lambda: program.text
        assert program.process.poll() is None, program.text[-2000:]
    finally:
        program.close()


def msh(cluster, *command):
    result = subprocess.run([BIN / "msh", "-master", cluster.master.address, "-framework_name", f"{NAME}msh", "--", *command],
                            capture_output=True, text=True, timeout=60, env=plain_environment())
    if restrictions.has(cluster.master.address, "acls") and "Not authorized to register framework" in result.stderr:
        pytest.skip("the scheduler msh can use only the role *, which the cluster's --acls forbid")
    return result


def test_msh_runs_a_command_and_mwatch_sees_it(cluster, watch):
    ran = msh(cluster, "sh", "-c", "exit 0")
    assert ran.returncode == 0, ran
    assert re.findall(r'status update from agent "[^"]+": (\w+)', ran.stderr) == ["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"], ran
    id = re.search(r"FrameworkID (\S+)", ran.stderr).group(1)

    def events():
        """Updates that the agent overtook are told once."""
        return [kind for kind, _ in itertools.groupby(line.split()[0] for line in watch().splitlines() if id in line)]
    eventually(lambda: "FRAMEWORK_REMOVED" in events(), 20, "mwatch sees the framework go")
    assert events() == ["FRAMEWORK_ADDED", "TASK_ADDED", "TASK_UPDATED", "FRAMEWORK_REMOVED"], watch()


def test_msh_tells_of_a_command_that_fails(cluster):
    ran = msh(cluster, "sh", "-c", "exit 7")
    assert ran.returncode == 3, ran
    assert ("is in an unexpected state TASK_FAILED with reason REASON_COMMAND_EXECUTOR_FAILED from source SOURCE_EXECUTOR "
            "with message 'Command exited with status 7'") in ran.stderr, ran
