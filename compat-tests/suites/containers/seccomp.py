"""Seccomp profiles in the current format of Docker and Podman, and old allow lists under a current C library."""

import json
import pathlib
import shutil
import sys

import pytest

from harness.cluster import BIN_DIR
from harness.linux_agent import linux_agent
from harness.long import current_system
from harness.ports import free_port
from harness.preflight import preflight
from harness import plain_image

pytestmark = [
    pytest.mark.ours_only("Apache Mesos reads only the format of 2018"),
    pytest.mark.skipif(bool(plain_image.why_not()), reason=str(plain_image.why_not())),
]
PROFILES = pathlib.Path(__file__).parents[2] / "seccomp"
CURRENT = json.loads((PROFILES / "default_deny.json").read_text())
PYTHON = shutil.which("python3", path="/usr/bin") or sys.executable
#: Prints the results of a denied call, of the same call with an allowed argument, and of fchmodat2 (Linux 6.6), which no list has.
PROBE = f"""{PYTHON} -Sc 'import ctypes, errno
libc = ctypes.CDLL(None, use_errno=True)
for call, *arguments in (libc.getpriority, 0, 0), (libc.getpriority, 1, 0), (libc.syscall, 452, -1, 0, 0, 0):
    ctypes.set_errno(0)
    call(*arguments)
    print(errno.errorcode.get(ctypes.get_errno(), "ok"))'"""
PROGRAMS = f"""bash -c 'test -x /bin/sh && echo bash'; {PYTHON} -Sc 'import threading; threading.Thread(target=print, args=["thread"]).start()'
    {shutil.which("java")} -Xmx16m -version && echo java"""
needs_java = pytest.mark.skipif(not shutil.which("java"), reason="not installed: default-jdk-headless")


@pytest.fixture(scope="module")
def agent(tmp_path_factory):
    directory = tmp_path_factory.mktemp("seccomp")
    with linux_agent(seccomp_config_dir=directory, **plain_image.flags(directory, "linux/seccomp", "linux/capabilities")) as made:
        yield made


def under(agent, profile, **linux):
    (agent.agent.flags["seccomp_config_dir"] / "profile.json").write_text(json.dumps(profile))
    return {"type": "MESOS", "linux_info": {"seccomp": {"profile_name": "profile.json"}} | linux}


def without(*names):
    rules = [rule | {"names": [name for name in rule["names"] if name not in names]} for rule in CURRENT["syscalls"]]
    return CURRENT | {"syscalls": [rule for rule in rules if rule["names"]]}


def with_rule(action, **more):
    return {"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [{"names": ["getpriority"], "action": f"SCMP_ACT_{action}"} | more]}


def with_allowance(**more):
    return CURRENT | {"syscalls": without("getpriority")["syscalls"] + with_rule("ALLOW", **more)["syscalls"]}


def with_many_rules(count):
    conditions = [{"index": 0, "value": 1000 + number, "op": "SCMP_CMP_EQ"} for number in range(count)]
    return {"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [with_rule("ERRNO", args=[one])["syscalls"][0] for one in conditions]}


@needs_java
@pytest.mark.parametrize(
    "profile",
    [CURRENT, without("clone3"), without("clone3", "faccessat2", "close_range", "pidfd_open", "pidfd_send_signal")],
    ids=["current", "without clone3", "of Linux 5.0"],
)
def test_programs_work_under_an_allow_list_and_other_calls_are_denied(agent, profile):
    assert agent.run(f"{PROGRAMS}; {PROBE}", under(agent, profile)).split() == ["bash", "thread", "java", "EPERM", "ok", "ENOSYS"]


@current_system
def test_programs_work_under_the_profile_that_podman_installs(agent):
    profile = json.loads(pathlib.Path("/usr/share/containers/seccomp.json").read_text())
    for linux in ({}, {"bounding_capabilities": {"capabilities": ["CHOWN"]}}):
        assert agent.run(f"{PROGRAMS}; grep Seccomp: /proc/self/status", under(agent, profile, **linux)).split() == [
            "bash",
            "thread",
            "java",
            "Seccomp:",
            "2",
        ]


def test_a_command_task_with_an_image_needs_the_calls_that_change_its_root(agent):
    rule = {"action": "SCMP_ACT_ALLOW", "names": ["unshare", "mount", "umount2", "pivot_root", "chown", "fchownat"]}
    container = under(agent, CURRENT | {"syscalls": [*CURRENT["syscalls"], rule]}) | plain_image.IN_IMAGE
    assert agent.run("grep Seccomp: /proc/self/status", container, user="nobody").split() == ["Seccomp:", "2"]
    rule["names"].remove("pivot_root")
    container |= under(agent, CURRENT | {"syscalls": [*CURRENT["syscalls"], rule]})
    assert "a seccomp profile must allow 'pivot_root'" in agent.refusal(container)


@pytest.mark.parametrize(
    ("profile", "result"),
    [
        (CURRENT | {"defaultErrnoRet": 13}, "EACCES"),
        (with_rule("ERRNO", errnoRet=38), "ENOSYS"),
        (with_rule("ERRNO", errno="EROFS"), "EROFS"),
        (with_rule("ERRNO", excludes={"minKernel": "3.10"}), "ok"),
        (with_rule("ERRNO", includes={"arches": []}), "EPERM"),
        (with_rule("ERRNO", excludes={"arch": ["s390"]}), "EPERM"),
        (with_allowance(includes={"arches": [], "comment": "everywhere"}), "ok"),
        (with_allowance(includes={"arch": ["s390"]}), "EPERM"),
        (with_allowance(excludes={"cap": ["CAP_KILL"]}), "EPERM"),
        (with_allowance(args={"index": 0, "value": 2, "op": "SCMP_CMP_EQ"}), "EPERM"),
        (with_rule("LOG"), "ok"),
        (with_rule("KILL_PROCESS"), "SYS"),
    ],
)
def test_a_call_has_the_result_that_the_profile_names(agent, profile, result):
    assert agent.run(f"ulimit -c 0; {PROBE} || kill -l $?", under(agent, profile)).split()[0] == result


@pytest.mark.parametrize(
    ("profile", "message"),
    [
        (with_rule("ALLOW", arg=[]), "Unknown 'arg' field"),
        ({"defaultAction": "SCMP_ACT_ALLOW", "syscall": []}, "Unknown 'syscall'"),
        (with_rule("ERRNO", names=["getprio"]), "Unrecognized syscall 'getprio'"),
        (with_rule("ERRNO", includes={"arches": ["amd46"]}), "Unknown architecture: 'amd46'"),
        (with_rule("ERRNO", includes={"minKernel": "new"}), "Invalid 'minKernel'"),
        (with_rule("ERRNO", errnoRet=65536), "Unknown error number: '65536'"),
        (with_many_rules(20000), "Too many rules"),
        (with_rule("NOTIFY"), "Unknown syscall action"),
    ],
)
def test_a_profile_that_cannot_be_enforced_as_written_is_refused(agent, profile, message):
    assert message in agent.refusal(under(agent, profile))


@pytest.mark.needs("mesos-preflight")
@pytest.mark.parametrize(("name", "status"), [("usual.json", 0), ("default_deny.json", 1)])
def test_the_rollback_check_names_a_default_profile_in_the_current_format(tmp_path, name, status):
    flags = [
        f"--master=127.0.0.1:{free_port()}",
        "--ip=127.0.0.1",
        f"--port={free_port()}",
        f"--work_dir={tmp_path}",
        f"--launcher_dir={BIN_DIR}",
        "--launcher=posix",
        "--isolation=linux/seccomp",
        f"--seccomp_config_dir={PROFILES}",
        f"--seccomp_profile_name={name}",
    ]
    assert str(preflight("--rollback-to=1.11", "agent", *flags, status=status)).count("restore the earlier profile") == status
