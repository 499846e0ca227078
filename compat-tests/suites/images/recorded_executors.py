"""Our executors and helpers, compared with recordings of those of Apache Mesos 1.11.0."""

import difflib
import json
import re
import subprocess

import pytest
from harness import dockerd, plain_image
from harness.cluster import BIN_DIR
from harness.docker_tasks import docker_daemon  # noqa: F401
from harness.linux_agent import linux_agent
from harness.long import long
from suites.images.support.recorded_tasks import CAPTURE, CASES, Replay, image_flags, with_user

pytestmark = [
    pytest.mark.open_cluster("the capture has no TLS variables and no token"),
    pytest.mark.ours_only("the capture stands for Apache Mesos"),
    pytest.mark.needs("mesos-agent", "mesos-executor", "mesos-default-executor"),
]

# Lines that depend on the machine, the image or the recorder.
IGNORED = [
    r"Cap[A-Z]|Limit |Max |SigCgt|Seccomp|NoNewPrivs|-?\d{1,3}$",
    r"mount /sys/|mount /proc/(?!sys )|/etc/|/tmp ",
    r"at$|ls: /proc/self/fd/3",
]

# What the capture or the machine decides within a line.
SHORTENED = [
    r"(Failed to create (executor directory|nested sandbox)) .*",
    r"^(mount \S+ r[ow]).*",
    r"^(uid=0)\(root\)",
]

# These match "KIND CASE PART: +our line" or "KIND CASE PART: -Apache's line".
NOT_COMPARABLE = [
    # The host's mounts, and what Docker sets up.
    r"(command|docker) see seen: .(mount |/dev).*",
    # These depend on timing.
    r"\w+ see stdout: .\d+ pipe:\[#\]",
    r"\w+ maxtime statuses: .FAILED MAX_COMPLETION_TIME_REACHED .* signal (Terminated|Killed)",
    r"docker (?!K-|sick|slow|tcp|http|check)\w+ statuses: .RUNNING",
    r"group\w* \w+ fields of \w+: .container_status\.(network_infos.*|executor_pid)",
    r"docker see fields of TASK_RUNNING: -.*",
    # Both agents set these if the library is installed.
    r"command\w* \w+ seen: \+MESOS_NATIVE_(JAVA_)?LIBRARY=.*",
]

# Each has a row in docs/differences.md.
DELIBERATE = [
    # The status explains a failed launch.
    r"\w+ (baduri|nouser) statuses: -FAILED .*",
    r"\w+ baduri statuses: \+FAILED CONTAINER_LAUNCH_FAILED .*Failed to fetch '.*/none'.*",
    r"group\w* nouser statuses: \+FAILED CONTAINER_LAUNCH_FAILED .* create nested sandbox",
    r"docker missing statuses: .FAILED Container exited with status 127.*",
    # Processes that outlive a command get the grace period.
    r"(group|\w+_with_image) K-child stdout: \+(term|clean)",
    # A check has its task's user and variables, and does not ignore SIGPIPE.
    r"command_with_image check seen: \+(FROM_IMAGE=1|MESOS_ALLOCATION_ROLE=web|PATH=/bin)",
    r"command_with_image check seen: (-PATH=|-uid=0 |\+uid=1234 ).*",
    r"command\w* check seen: (-SigIgn:\t0+1000|\+SigIgn:\t0+(180000000)?)",
    r"docker check seen: \+MESOS_CHECK_ID=#",
    # A check that is not a health check does not abort the Docker executor.
    r"docker chk statuses: (-.*|\+(STARTING|RUNNING|FINISHED) .*'COMMAND'.*)",
]


def differences(kind, case, found):
    recorded = {"stdout": []} | CASES[case]["recorded"][kind]
    for part, lines in recorded.items():
        sides = [comparable(lines), comparable(found.get(part, []))]
        if part.startswith("fields"):
            sides = [sorted(side) for side in sides]

        for line in list(difflib.unified_diff(*sides, n=0))[2:]:
            if not line.startswith("@@"):
                yield f"{kind} {case} {part}: {line}"


def comparable(lines):
    lines = [line for line in lines if not re.match("|".join(IGNORED), line)]
    for pattern in SHORTENED:
        lines = [re.sub(pattern, r"\1", line) for line in lines]
    return lines


def flags_for(kind, request, directory):
    if kind.endswith("with_image"):
        return image_flags(directory)
    if kind != "docker":
        return {"launcher": "posix", "isolation": "posix/cpu,posix/mem"}

    if dockerd.why_not():
        pytest.skip(dockerd.why_not())
    request.getfixturevalue("docker_daemon")
    return {"containerizers": "docker,mesos", "docker_socket": dockerd.SOCKET}


SLOW = [pytest.param(kind, marks=long) for kind in ("group", "command_with_image", "docker")]


@pytest.mark.skipif(bool(plain_image.why_not()), reason=str(plain_image.why_not()))
@pytest.mark.parametrize("kind", ["command", "group_with_image", *SLOW])
def test_tasks_see_and_report_what_they_do_under_apaches_executors(kind, request, tmp_path):
    flags = flags_for(kind, request, tmp_path) | {"resources": "cpus:64;mem:16384;disk:4096"}
    with linux_agent(prefix=with_user(tmp_path), **flags) as site:
        replay = Replay(site.agent, kind)
        replay.run()
        results = {case: replay.result(case) for case in replay.cases}

    found = [line for case in results for line in differences(kind, case, results[case])]
    expected = re.compile("|".join(NOT_COMPARABLE + DELIBERATE), re.DOTALL)
    unexpected = [line for line in found if not expected.fullmatch(line)]
    assert not unexpected, "\n".join(unexpected)


def test_helpers_know_the_flags_of_apaches_helpers():
    missing = {}
    for command, flags in json.loads((CAPTURE / "helper-flags.json").read_text()).items():
        program, *words = command.split()
        done = subprocess.run([BIN_DIR / program, *words, "--help"], capture_output=True, text=True)

        known = re.findall(r"--(?:\[no-\])?(\w+)", done.stdout + done.stderr)
        missing[command] = sorted(set(flags) - set(known))

    assert not any(missing.values()), missing
