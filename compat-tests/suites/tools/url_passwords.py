"""No program prints the password in a URL or a flag, however these are mistyped."""

import subprocess
from pathlib import Path

import pytest

from harness.cluster import BIN_DIR, plain_environment
from harness.ports import free_port

pytestmark = [
    pytest.mark.ours_only("Apache Mesos prints these passwords"),
    pytest.mark.needs("mesos-master", "mesos-agent", "mesos", "mesos-execute", "mesos-preflight"),
]
PASSWORD = "hunter2"
URLS = [
    f"zk:/me:{PASSWORD}@127.0.0.1:1/mesos",
    f"me:{PASSWORD},{PASSWORD}@127.0.0.1:1/mesos",
    f"ZK://me:it's {PASSWORD}=@?{PASSWORD}@127.0.0.1:1/mesos",
    f"zk://me:{PASSWORD}/{PASSWORD}@127.0.0.1:1/mesos",
    f"zk://me:{PASSWORD}127.0.0.1:1/mesos",
    f"file://zk://me:{PASSWORD}@127.0.0.1:1/mesos",
]
DAEMON = "--ip=127.0.0.1 --port={port} --work_dir={directory}/work"
AGENT = DAEMON + " --runtime_dir={directory}/run --fetcher_cache_dir={directory}/cache"
COMMANDS = [
    f"mesos-master {DAEMON} --quorum=1 --zk={{url}}",
    f"mesos-master {DAEMON} --zk:{{url}}",
    f"mesos-master {DAEMON} --quorum={{url}}",
    f"mesos-agent {AGENT} --launcher=posix --master={{url}}",
    f"mesos-preflight master {DAEMON} --quorum=1 --zk={{url}}",
    f"mesos-preflight -ojson agent {AGENT} --master={{url}}",
    "mesos-execute --name=a --command=true --master={url}",
    "mesos-log {url}",
    "mesos --timeout=2s --master={url} agent list",
    "mesos --timeout=2s --master={url} migrate plan",
    "mesos --timeout=2s --master={url} run -- true",
    "mesos resolve --timeout=2s {url}",
    "mesos agent list {url}",
    "mesos migrate plan {url}",
    "mesos --timeout={url} agent list",
    "mesos {url}",
]


def failure(command: str, url: str, directory: Path) -> str:
    """What a command prints, which must fail."""
    values = {"url": url, "port": free_port(), "directory": directory}
    program, *words = (word.format(**values) for word in command.split())
    environment = plain_environment() | {"HOME": str(directory), "LIBPROCESS_IP": "127.0.0.1"}
    done = subprocess.run(
        [BIN_DIR / program, *words], env=environment, capture_output=True, text=True, timeout=60
    )
    assert done.returncode > 0 and (done.stdout + done.stderr).strip(), done
    return done.stdout + done.stderr


@pytest.mark.parametrize("command", COMMANDS)
def test_an_error_has_no_password(command: str, tmp_path: Path) -> None:
    printed = [failure(command, url, tmp_path) for url in URLS]
    assert [text for text in printed if PASSWORD in text] == []


def test_an_agent_prints_no_password_of_another_flag(tmp_path: Path) -> None:
    login = f"me:{PASSWORD}@127.0.0.1:1"
    flags = [f"--docker_registry={start}{login}" for start in ("", "htp://", "hdfs://")]
    flags += [f"--docker_registry_mirror={login}"]
    flags += [f'--executor_environment_variables={{"DB_PASSWORD":"{PASSWORD}",}}']

    images = "--image_providers=docker --isolation=filesystem/linux,docker/runtime"
    command = f"mesos-preflight agent {AGENT} --master=127.0.0.1:1 {images} {{url}}"
    for program in command, command.replace("preflight agent", "agent"):
        printed = [failure(program, flag, tmp_path) for flag in flags]
        assert [text for text in printed if PASSWORD in text or "***" not in text] == []


def test_an_error_names_a_pid_in_full(tmp_path: Path) -> None:
    printed = failure("mesos resolve {url}", "master@127.0.0.1:0", tmp_path)
    assert "Failed to parse 'master@127.0.0.1:0'" in printed
