"""What one flag of an agent implies for, or requires of, another: docs/reference/isolators.md and flags.md.

Apache Mesos takes seconds to start, so it runs most cases only with COMPAT_LONG=1. It misspells --nvidia_gpu_devices in one message.
"""

import contextlib
import os
import pathlib
import re
import signal
import subprocess
from collections.abc import Iterator

import pytest

from harness import cluster as clusters
from harness.cgroups import V2, matching, why_not
from harness.cluster import mounts_below
from harness.linux_agent import NUMBERS, LinuxAgent, linux_agent, remove_cgroup, secret
from harness.long import IS_LONG, NOT_LONG

pytestmark = pytest.mark.skipif(bool(why_not()), reason=str(why_not()))

LINUX = {"launcher": "linux", "isolation": "filesystem/linux"}
PORTS = {"check_agent_port_range_only": "true", "container_ports_isolated_range": "[1-2]"}
DEFAULTS = {"filesystem/posix", "network/cni", "environment_secret"}
MOUNTS = {"filesystem/linux", "volume/host_path", "volume/image", "volume/sandbox_path", "network/cni", "environment_secret"}
DOCKER = """#!/bin/sh
case "$*" in
*--version*) echo "Docker version 20.10.0, build 0" ;;
*" ps "*--format* | *" ps "*-q*) ;;
*" ps "*) echo "CONTAINER ID   NAMES" ;;
esac
"""


def linux(isolator, **flags):
    return {"launcher": "linux", "isolation": isolator} | flags


IMPLIED = {
    "filesystem/linux": (LINUX, MOUNTS),
    "nothing": ({"isolation": ""}, DEFAULTS),
    "process": ({"isolation": "process"}, DEFAULTS | {"posix/cpu", "posix/mem"}),
    "posix/disk": ({"isolation": "posix/disk,disk/du"}, DEFAULTS | {"disk/du"}),
    "filesystem/shared": (linux("filesystem/shared"), DEFAULTS - {"filesystem/posix"} | {"filesystem/shared"}),
    "network/ports": (linux("network/ports"), DEFAULTS | {"network/ports"}),
    "volume/sandbox_path": ({"isolation": "volume/sandbox_path"}, DEFAULTS | {"volume/sandbox_path"}),
    "docker/volume": (linux("docker/volume"), DEFAULTS | {"docker/volume"}),
}

REFUSED = {
    "images need the Linux launcher": (
        {"isolation": "filesystem/linux,docker/runtime", "image_providers": "docker"},
        "The 'linux' launcher must be used for container image support",
    ),
    "images need filesystem/linux": ({"image_providers": ""}, "The 'filesystem/linux' isolator must be enabled for container image support"),
    "Docker images need docker/runtime": (LINUX | {"image_providers": "docker"}, "Docker runtime isolator has to be specified"),
    "an unknown image type": (LINUX | {"image_providers": "oci"}, "Unknown image type 'oci'"),
    "an unknown backend": ({"image_provisioner_backend": "zfs"}, "The specified provisioner backend 'zfs' is not supported: Not found"),
    "an unknown launcher": ({"launcher": "other"}, "Unknown or unsupported launcher: other"),
    "an unknown controller": (linux("cgroups/other"), "Unknown or unsupported isolator 'cgroups/other'"),
    "a name twice": ({"isolation": "posix/cpu,posix/cpu"}, "Duplicate entries found in --isolation flag"),
    "a containerizer twice": ({"containerizers": "mesos,mesos"}, "Duplicate entries found in --containerizer flag 'mesos,mesos'"),
    "two file systems": ({"isolation": "filesystem/posix,filesystem/shared"}, "Using multiple filesystem isolators simultaneously is disallowed"),
    "two networks": ({"isolation": "network/cni,network/port_mapping"}, "Using multiple network isolators simultaneously is disallowed"),
    "filesystem/linux": ({"isolation": "filesystem/linux"}, "'filesystem/linux' isolator requires 'linux' launcher"),
    "namespaces/pid, launcher": ({"isolation": "namespaces/pid"}, "'linux' launcher must be used to enable pid namespace"),
    "namespaces/pid, file system": (linux("namespaces/pid"), "'filesystem/linux' must be used to enable pid namespace"),
    "namespaces/ipc, launcher": ({"isolation": "namespaces/ipc"}, "The 'linux' launcher must be used to enable the IPC namespace"),
    "namespaces/ipc, file system": (linux("namespaces/ipc"), "'filesystem/linux' must be used to enable IPC namespace"),
    "linux/devices, launcher": ({"isolation": "linux/devices"}, "isolator 'linux/devices': 'linux' launcher must be used"),
    "linux/devices, file system": (linux("linux/devices"), "isolator 'linux/devices': 'filesystem/linux' isolator must be used"),
    "linux/devices, no device": (
        linux("filesystem/linux,linux/devices", allowed_devices='{"allowed_devices":[{"device":{"path":"/etc/passwd"},"access":{}}]}'),
        "Failed to create isolator 'linux/devices'",
    ),
    "volume/host_path, launcher": ({"isolation": "volume/host_path"}, "isolator 'volume/host_path': 'linux' launcher must be used"),
    "volume/host_path, file system": (linux("volume/host_path"), "isolator 'volume/host_path': 'filesystem/linux' isolator must be used"),
    "volume/image": ({"isolation": "volume/image"}, "'filesystem/linux' must be enabled to create the volume image isolator"),
    "volume/secret": ({"isolation": "volume/secret"}, "Volume secret isolation requires filesystem/linux isolator."),
    "volume/csi, file system": ({"isolation": "volume/csi"}, "isolator 'volume/csi': 'filesystem/linux' isolator must be used"),
    "volume/csi, plugins": (linux("filesystem/linux,volume/csi"), "isolator 'volume/csi': No CSI server is provided"),
    "network/ports, launcher": ({"isolation": "network/ports"}, "The 'network/ports' isolator requires the 'linux' launcher"),
    "network/ports, two ranges": (linux("network/ports", **PORTS), "Only one of `--check_agent_port_range_only` or"),
    "network/cni, configurations": ({"network_cni_plugins_dir": "/bin"}, "Missing required '--network_cni_config_dir' flag"),
    "network/cni, plugins": ({"network_cni_config_dir": "/bin"}, "Missing required '--network_cni_plugins_dir' flag"),
    "linux/seccomp": ({"isolation": "linux/seccomp"}, "Missing required `--seccomp_config_dir` flag"),
    "linux/capabilities": (
        {
            "isolation": "linux/capabilities",
            "effective_capabilities": '{"capabilities":["KILL"]}',
            "bounding_capabilities": '{"capabilities":["CHOWN"]}',
        },
        "Allowed capabilities are not a subset of the bounding capabilites",
    ),
    "GPUs need gpu/nvidia": ({"nvidia_gpu_devices": "0"}, "_devices' can only be specified if the `--isolation` flag contains"),
    "a relative Docker socket": ({"containerizers": "docker", "docker_socket": "docker.sock"}, "Invalid Docker socket path: docker.sock"),
}

NOT_CHECKED = {
    "the Mesos containerizer's, with only Docker": {
        "containerizers": "docker",
        "isolation": "namespaces/pid,cgroups/other",
        "launcher": "other",
        "image_providers": "docker",
        "image_provisioner_backend": "zfs",
        "network_cni_plugins_dir": "/bin",
    },
    "those of isolators that are not named": PORTS
    | {"cgroups_net_cls_primary_handle": "x", "seccomp_profile_name": "missing.json", "perf_events": "missing", "perf_duration": "2mins"},
    "the Docker containerizer's, with only Mesos": {"docker_socket": "docker.sock"},
}


def cases(table):
    return pytest.mark.parametrize(("case", "is_first"), [pytest.param(name, at == 0, id=name) for at, name in enumerate(table)])


@pytest.fixture
def brief(target, case, is_first):
    if target == "upstream" and case.startswith("network/ports"):
        pytest.skip("this build of Apache Mesos has no network/ports")
    if target == "upstream" and not is_first and not IS_LONG:
        pytest.skip(NOT_LONG)


@pytest.fixture(scope="module")
def leader():
    master = clusters.OurMaster().start()
    yield master
    master.remove()


@contextlib.contextmanager
def started(target, leader, flags) -> Iterator[clusters.Daemon]:
    """An agent that has registered or exited."""
    root = f"compat-implied-{os.getpid()}-{next(NUMBERS)}"
    path = {"PATH": f"{os.environ['PATH']}:{clusters.REPOSITORY / 'compat-tests/volume-driver'}"}
    kind = clusters.OracleAgent if target == "upstream" else clusters.OurAgent
    agent = kind(leader.address, {"cgroups_root": root, "registration_backoff_factor": "10ms"} | flags, environment=path)
    docker = agent.directory / "docker"
    docker.write_text(DOCKER)
    docker.chmod(0o755)
    agent.flags.update({name: agent.directory / name for name in ("docker", "docker_store_dir", "docker_volume_checkpoint_dir", "fetcher_cache_dir")})
    try:
        agent.start(wait=False)
        leader.until(lambda: not agent.alive() or agent.registered_with_master(), 60, "the agent has registered or exited")
        yield agent
    finally:
        agent.kill()
        for mount in reversed(mounts_below(agent.directory)):
            subprocess.run(["umount", "--lazy", mount], check=False, capture_output=True)
        agent.remove()
        for group in sorted(matching(f"{root}/**/"), reverse=True):
            if group.exists():
                remove_cgroup(group)


@cases(IMPLIED)
def test_the_agent_logs_the_named_and_the_implied_isolators(target, leader, brief, case):
    flags, expected = IMPLIED[case]
    with started(target, leader, flags) as agent:
        # Another thread writes the log, so the line can appear after the registration.
        (names,) = agent.until(lambda: re.findall(r"Using isolation \{ (.*) \}", agent.log()), 60, "the isolators are logged")
        assert set(names.split(", ")) == expected


@cases(REFUSED)
def test_a_combination_is_refused_with_the_same_first_error(target, leader, brief, case):
    flags, message = REFUSED[case]
    with started(target, leader, flags) as agent:
        assert agent.process.poll() == 1
        assert message in next(line for line in agent.log().splitlines() if "EXIT with status 1" in line)
        if target == "ours":
            preflight = subprocess.run(
                [clusters.BIN_DIR / "mesos-preflight", "agent", *agent.arguments()], capture_output=True, text=True, check=False
            )
            assert preflight.returncode == 1 and message in preflight.stdout, preflight.stdout


@cases(NOT_CHECKED)
def test_flags_of_what_is_not_used_are_not_checked(target, leader, brief, case):
    with started(target, leader, NOT_CHECKED[case]) as agent:
        agent.check_alive()


def test_filesystem_linux_alone_gives_volumes_and_secret_variables(target, tmp_path):
    (tmp_path / "file").write_text("host\n")
    inside = tmp_path / "inside"
    inside.mkdir()
    volumes = [
        {"mode": "RO", "container_path": "outside", "host_path": str(tmp_path)},
        {"mode": "RW", "container_path": str(inside), "host_path": "own"},
    ]
    variables = [{"name": "WORD", "type": "SECRET", "secret": secret("secret")}]
    with linux_agent(target=target) as site:
        command = f"cat outside/file; echo sandbox >{inside}/file; cat own/file; echo $WORD"
        assert site.run(command, {"type": "MESOS", "volumes": volumes}, environment={"variables": variables}) == "host\nsandbox\nsecret\n"


@pytest.mark.skipif(V2, reason="accepted difference: cgroups v2 has no hierarchy per controller")
def test_the_old_name_cgroups_works_only_on_this_build(target, leader):
    if target == "upstream":
        with started(target, leader, linux("cgroups")) as agent:
            assert agent.process.poll() == -signal.SIGABRT
        return
    with linux_agent(target=target, isolation="cgroups") as site:
        lines = site.run("cat /proc/self/cgroup").splitlines()
        own = {name for line in lines if site.agent.flags["cgroups_root"] in line for name in line.split(":")[1].split(",")}
        assert own >= {"cpu", "memory"}
        site.batch.launch(["limited"], "true", limits={"cpus": {"value": 2}, "mem": {"value": 512}})
        site.reaches("limited", "TASK_FINISHED")


@pytest.fixture
def daemon_kind(target):
    """For what `main` of the agent does, which an agent inside a master's process skips."""
    if target == "upstream" and not clusters.HAS_THEIR_DAEMONS:
        pytest.skip("the agent is a part of its master's process")
    return clusters.agent_of(target)


def test_executors_get_the_discovered_address_and_the_flags_show_the_socket(daemon_kind, daemons):
    class Discovering(daemon_kind):
        def arguments(self):
            return [argument for argument in super().arguments() if not argument.startswith("--ip=")]

    flags = {"ip_discovery_command": "echo 127.0.0.1", "http_executor_domain_sockets": "true"}
    master = daemons(clusters.OurMaster({"allocation_interval": "50ms"})).start()
    agent = daemons(Discovering(master.address, flags, environment={"LIBPROCESS_IP": "127.0.0.2"})).start()
    assert pathlib.Path(agent.state()["flags"]["domain_socket_location"]) == agent.directory / "run/agent.sock"
    site = LinuxAgent(agent)
    with contextlib.closing(site.batch.scheduler):
        assert site.run("echo $LIBPROCESS_IP") == "127.0.0.1\n"


def test_a_directory_of_csi_plugins_needs_their_isolator(daemon_kind, leader, daemons, tmp_path):
    with pytest.raises(AssertionError, match="Failed to initialize the CSI server: Missing required isolator 'volume/csi'"):
        daemons(daemon_kind(leader.address, {"csi_plugin_config_dir": tmp_path})).start()
