"""Each flag and isolator is connected and documented, as docs/contributing.md asks.

These cases read the source, so they find a forgotten step without starting a daemon.
"""

import fnmatch
import re

import pytest

from harness.cluster import REPOSITORY

pytestmark = [pytest.mark.basic, pytest.mark.ours_only("the source is ours")]
SOURCE = REPOSITORY / "src"
#: Flags whose check accepts only the default.
ONLY_CHECKED = {"registry_strict"}
#: The names that Apache Mesos 1.11.0 accepts in --isolation.
APACHE_ISOLATORS = """
    appc/runtime cgroups/all cgroups/blkio cgroups/cpu cgroups/cpuset cgroups/devices cgroups/hugetlb
    cgroups/mem cgroups/net_cls cgroups/net_prio cgroups/perf_event cgroups/pids disk/du disk/xfs
    docker/runtime docker/volume environment_secret filesystem/linux filesystem/posix
    filesystem/shared gpu/nvidia linux/capabilities linux/devices linux/nnp linux/seccomp
    namespaces/ipc namespaces/pid network/cni network/port_mapping network/ports posix/cpu posix/mem
    posix/rlimits volume/csi volume/host_path volume/image volume/sandbox_path volume/secret
""".split()


def code(*patterns):
    """The source of these files, without comments and tests."""
    files = [file for pattern in patterns for file in SOURCE.glob(pattern)]
    texts = [file.read_text() for file in files if "tests" not in str(file.relative_to(SOURCE))]
    without_tests = [text.partition("#[cfg(test)]\nmod tests {")[0] for text in texts]
    return re.sub(r"(?m)^ *//.*", "", "\n".join(without_tests))


@pytest.mark.parametrize("daemon", ["master", "agent"])
def test_every_implemented_flag_is_read(daemon):
    declared = re.findall(r"^ +(\w+): .*, Implemented\b", code(f"{daemon}/src/flags/*.rs"), re.M)
    assert "work_dir" in declared

    read = set(re.findall(r"\.(\w+)", code(f"{daemon}/src/**/*.rs")))
    unused = [flag for flag in declared if flag not in read | ONLY_CHECKED]
    assert unused == [], "nothing reads these flags: pass them on in plan/core_config.rs"


def isolator_rows():
    """The source of each row of the table, by the isolator's name."""
    table = code("containerizer/src/isolators.rs").partition("const TABLE")[2].partition("\n];")[0]
    rows = re.split(r"\n    (?=\w)", table)[1:]
    return {name: row for row in rows for name in re.findall(r'(?:Row::new|cgroup)\("(.+?)"', row)}


def selectable_isolators():
    """Those that an operator can name. The agent adds the ones without a slash itself."""
    names = [name for name in isolator_rows() if "/" in name]
    assert "posix/cpu" in names
    return names


def not_mentioned(names, text):
    # A pattern such as `cgroups/*` covers what it covered in Apache Mesos. A new name needs its own.
    patterns = re.findall(r"`(\w+/[\w*]+)`", text)
    covered = {name for pattern in patterns for name in fnmatch.filter(APACHE_ISOLATORS, pattern)}
    return [name for name in names if name not in covered | set(patterns)]


def test_every_isolator_has_a_row():
    source = code("containerizer/src/isolators/**/*.rs")
    names = re.findall(r"fn name\(&self\) -> &'static str \{\s*\"(\w+/\w+)\"", source)
    assert "posix/rlimits" in names

    missing = [name for name in names if name not in isolator_rows()]
    assert missing == [], "add a row to containerizer/src/isolators.rs"


def test_an_isolator_that_apache_mesos_lacks_names_its_release():
    rows = isolator_rows()
    own = [name for name in selectable_isolators() if name not in APACHE_ISOLATORS]
    unmarked = [name for name in own if not re.search(r"since: (Release::)?Own\(", rows[name])]
    assert unmarked == [], "give these rows `since: Own(..)`, so that preflight reports a rollback"


def test_the_help_of_isolation_lists_every_isolator():
    flags = (SOURCE / "agent/src/flags/containerizer.rs").read_text()
    help_text = re.search(r"((?: *///.*\n)+) *isolation:", flags)[1]
    missing = not_mentioned(selectable_isolators(), help_text)
    assert missing == [], "list them in the help text of --isolation"


def test_the_manual_lists_every_isolator():
    page = (REPOSITORY / "docs/reference/isolators.md").read_text()
    missing = not_mentioned(selectable_isolators(), page)
    assert missing == [], "list them in docs/reference/isolators.md"
