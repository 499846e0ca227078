"""What our agent and that of 1.11.0 do to their host: mounts and their propagation, cgroups, owners and modes, firewall rules and sysctls.

Each run has namespaces of its own. The genuine agent uses our executors and helpers, and has no systemd support."""

import concurrent.futures
import json
import re

import pytest

from harness import cgroups, cni, namespaces, plain_image
from harness.cluster import Cluster, oracle_environment
from harness.long import long

WHY_NOT = cgroups.why_not_v1() or cni.why_not() or plain_image.why_not()
pytestmark = [
    pytest.mark.skipif(bool(WHY_NOT), reason=str(WHY_NOT)),
    pytest.mark.needs("mesos-agent", "mesos-master", "mesos-cni-port-mapper", *Cluster.HELPERS),
]
both_builds = pytest.mark.ours_only("both builds take part")

ABSENT = ""
CLOSED_DIRECTORY = "drwx------ 0:0"
OPEN_DIRECTORY = "drwxr-xr-x 0:0"
CHECKPOINT = "-rw------- 0:0"
READABLE = "-rw-r--r-- 0:0"
#: For each reason, patterns of a subject and of the value that it may have with our agent. See "Effects on the host" in docs/differences.md.
ALLOWED = {
    "The guard private_directories": [("file /work/(provisioner|volumes|csi)", CLOSED_DIRECTORY)],
    "Only root can reach a container's device files on the host": [("file /run/containers/IMAGE/devices", CLOSED_DIRECTORY)],
    "Only root can read a secret on its way to the container": [(r"file /run/\.secret(/IMAGE)?", CLOSED_DIRECTORY)],
    "A container without secrets gets no place for them": [
        (r"file /run/\.secret/(COMMAND|POD\.MEMBER)", ABSENT),
        (r"(file|mount in command) .*/(COMMAND|MEMBER)/\.secret-ID", ABSENT),
    ],
    "A task does not choose the path to which root writes its secret": [("mount in image /mnt/mesos/sandbox/key", "ramfs /ID ro,relatime")],
    "A CNI task cannot write to the host's resolv.conf": [
        (r"file /run/isolators/network/cni/COMMAND/resolv\.conf(\.host)?", READABLE),
        (r"mount in command .*resolv\.conf", r"\S+ \S*/cni/COMMAND/resolv\.conf .*"),
    ],
    "CNI addresses are released after a reboot": [
        ("file /work/isolators(/network(/cni_records)?)?", OPEN_DIRECTORY),
        ("file /work/isolators/network/cni_records/COMMAND", CHECKPOINT),
    ],
    "An agent ends only containers that were its own": [(r"file /run/containers/\w+/agent", CHECKPOINT)],
    "Sandboxes are collected without checkpoints": [(r"file .*/executors/\w+/run\.\w+", READABLE)],
}


def run(scenario, *parameters):
    passed, output = namespaces.run("suites.migration.support.host_scenarios", scenario, *parameters)
    assert passed, output
    return json.loads(output.splitlines()[-1])


def is_allowed(subject, values):
    rules = [rule for rules in ALLOWED.values() for rule in rules]
    return any(re.fullmatch(subjects, subject) and re.fullmatch(value, "\n".join(values)) for subjects, value in rules)


def differences(expected, actual):
    for phase in expected:
        for subject in sorted(expected[phase] | actual[phase]):
            theirs = expected[phase].get(subject, [])
            ours = actual[phase].get(subject, [])
            # Checkpoints are written in the background, so only their owners and modes count. The suite `formats` tests the rest.
            if subject.startswith("file /work/meta/") and not (ours and theirs):
                continue
            if ours != theirs and not is_allowed(subject, ours):
                yield f"after the {phase}, {subject} is {ours}, not {theirs}"


@both_builds
@pytest.mark.parametrize("layout", ["shared", "private", *(pytest.param(name, marks=long) for name in ("disk", "disk_below"))])
def test_a_switch_and_a_rollback_leave_the_host_as_a_restart_of_apache_mesos_does(layout):
    oracle_environment()
    orders = [("upstream", "upstream"), ("upstream", "ours"), ("ours", "upstream")]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        restart, switch, rollback = pool.map(lambda order: run("life_cycle", layout, *order), orders)

    # Each kind of effect is observed at all.
    running = restart["recovery"]
    assert "/roles/dev/image rw" in running["mount in image /mnt/mesos/sandbox/image"][0]
    assert running["cgroup cpu/ROOT/POD/mesos/MEMBER/cpu.cfs_quota_us"] == [f"{READABLE} 200000"]
    assert running["file /work/volumes/roles/dev/command/table"] == ["-rw-r--r-- 65534:65534"]
    assert any("--dport 31000" in rule for rule in running["firewall nat"])
    assert running["sysctl net/ipv4/ip_forward"] == ["1"]

    # The guards are in force: a difference that is allowed could otherwise disappear unnoticed.
    for path in ("/work/volumes", "/work/provisioner", "/run/.secret", "/run/containers/IMAGE/devices"):
        assert rollback["launch"][f"file {path}"] == [CLOSED_DIRECTORY], path

    found = [f"switch: {line}" for line in differences(restart, switch)] + [f"rollback: {line}" for line in differences(restart, rollback)]
    assert not found, "\n".join(found)


@both_builds
def test_a_volume_that_apache_mesos_mounted_twice_is_released_without_ending_other_tasks():
    oracle_environment()
    assert run("stacked_volume") == {"mounts": 0, "data": "row\n", "other task": "TASK_RUNNING"}


def test_an_agent_recovers_although_two_exited_executors_had_the_same_pid(target):
    assert run("reused_pid", target) == {"first": "TASK_FAILED", "second": "TASK_FAILED", "kept": "TASK_KILLED"}


def test_the_host_sees_what_a_standalone_container_with_an_image_mounts_in_a_bidirectional_volume(target):
    assert run("plugin_mount", target) == {"added": ["/SCRATCH/published/target"], "removed": []}


@pytest.mark.ours_only("the genuine agent runs without its systemd support")
@pytest.mark.skipif(not cgroups.hierarchy("systemd").exists(), reason="no writable cgroups (version 1) of systemd")
def test_a_task_with_an_image_leaves_the_agents_unit_and_sees_its_cgroup_of_systemd():
    facts = run("systemd_view")
    assert facts["mount in image /sys/fs/cgroup/systemd"][0].startswith("cgroup /ROOT/IMAGE ")
    assert "name=systemd:/ROOT/IMAGE" in facts["process image cgroups"]
    assert (":/ROOT/IMAGE" in facts["process image cgroups"]) == cgroups.hierarchy("unified").exists()
