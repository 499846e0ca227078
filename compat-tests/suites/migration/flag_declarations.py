"""Records the name, alias, kind and default of each flag of Apache Mesos 1.11.0. The Rust tests of the flags compare ours with the record."""

import re
import subprocess

import pytest

from harness.cluster import ORACLE, REPOSITORY, oracle_environment

pytestmark = pytest.mark.upstream_only("the Rust tests of `master` and `agent` compare our flags with this record")
#: These defaults depend on the user and the machine. The record has those of root on Linux.
OF_MACHINE = {"launcher": ("linux", "posix"), "runtime_dir": ("/var/run/mesos", "/tmp/mesos/runtime")}


def declarations(usage):
    """For each flag: its alias, whether it is a boolean, and its default."""
    found = {}
    for entry in re.split(r"^(?=  --)", usage, flags=re.M)[1:]:
        negation, name, alias = re.match(r"  --(\[no-])?(\w+)(?:=VALUE)?(?:, --(?:\[no-])?(\w+))?", entry).groups()
        shown = re.search(r"\(default: ((?:(?!\(default: ).)*)\)\s*\Z", entry, re.S)
        default = shown[1] if shown else None
        found[name] = [alias, bool(negation), OF_MACHINE[name][0] if default in OF_MACHINE.get(name, ()) else default]
    return found


@pytest.mark.parametrize("daemon", ["master", "agent"])
def test_the_record_has_the_flags_of_the_genuine_build(golden, daemon):
    command = [ORACLE / "bin/python", REPOSITORY / "compat-tests/oracle/flags.py", daemon]
    golden.check(daemon, declarations(subprocess.check_output(command, env=oracle_environment(TMPDIR="/tmp"), text=True)))
