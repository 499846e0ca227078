"""Plug-in programs for tests: real gRPC servers in Python, whose methods a test writes and whose failures it controls."""
import functools
import hashlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import textwrap
from collections.abc import Mapping, Sequence
from typing import Any

from . import http
from .cluster import Daemon
from .messages import INCLUDE, REPOSITORY, well_known
from .waiting import eventually

CONTRACT = REPOSITORY / "src/plugins/proto"
RUNTIME = pathlib.Path(__file__).with_name("plugin_program.py")
FOR_ISOLATORS = ["mesos/slave/containerizer.proto", "mesos/mesos.proto", "mesos/appc/spec.proto", "mesos/docker/v1.proto",
                 "mesos/seccomp/seccomp.proto"]
BEHAVIORS = {"work", "hang", "crash", "nonsense", "oversized", "reject", "unimplemented"}
SECONDS = 60


@functools.lru_cache(None)
def stubs() -> pathlib.Path:
    """The directory with the Python code generated from the contract and the v1 schema."""
    files = {str(path.relative_to(root)): path for root, below in ((CONTRACT, "mesos"), (INCLUDE, "mesos/v1"))
             for path in sorted((root / below).rglob("*.proto"))}
    files.update({name: INCLUDE / name for name in FOR_ISOLATORS})
    digest = hashlib.sha256(b"".join(name.encode() + path.read_bytes() for name, path in files.items()))
    directory = REPOSITORY / ".cache" / f"plugin-stubs-{digest.hexdigest()[:16]}"
    if not directory.exists():
        temporary = tempfile.mkdtemp(prefix="plugin-stubs-", dir=directory.parent)
        subprocess.run([sys.executable, "-m", "grpc_tools.protoc", f"-I{CONTRACT}", f"-I{INCLUDE}", f"-I{well_known()}",
                        f"--python_out={temporary}", f"--grpc_python_out={temporary}", *files], check=True)
        os.chmod(temporary, 0o755)
        try:
            os.rename(temporary, directory)
        except OSError:  # another suite was faster
            shutil.rmtree(temporary)
    return directory


def write_atomically(path: pathlib.Path, text: str, mode: int = 0o644) -> None:
    temporary = path.with_name(path.name + ".new")
    temporary.write_text(text)
    temporary.chmod(mode)
    temporary.rename(path)


def is_running(pid: int) -> bool:
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


class Plugin:
    """One module and its program. `source` defines a function `Method(request, context)` or `Service_Method` for each method.

    A function returns a dict, a message, None for an empty response, or bytes to send unchanged. It can use `grpc`, `os`, `time`,
    `DIRECTORY`, `module(context)` and `parameters(context)`. It can set the server's `WORKERS` and `OPTIONS`.
    `deadline` is the parameter `plugin_deadline`.
    """

    def __init__(self, directory: pathlib.Path, name: str, kinds: Sequence[str], source: str = "",
                 parameters: Mapping[str, str] | None = None, deadline: str | None = "60secs") -> None:
        self.name, self.kinds = name, list(kinds)
        self.directory = pathlib.Path(directory) / name
        self.directory.mkdir(parents=True, exist_ok=True)
        self.path = self.directory / "plugin"
        self.parameters = dict(parameters or {}, **({"plugin_deadline": deadline} if deadline else {}))
        self.version = 0
        self.replace(source)

    def library(self) -> dict[str, Any]:
        """Its entry in `--modules`."""
        parameters = [{"key": key, "value": value} for key, value in self.parameters.items()]
        return {"file": str(self.path), "modules": [{"name": self.name, "parameters": parameters}]}

    def replace(self, source: str, daemon: Daemon | None = None) -> None:
        """Swaps the program's file. With `daemon`, waits until the new program has taken over."""
        self.version += 1
        settings = dict(stubs=str(stubs()), directory=str(self.directory), kinds=self.kinds, version=self.version,
                        source=textwrap.dedent(source))
        write_atomically(self.path, f"#!{sys.executable}\n{RUNTIME.read_text()}\n\nmain(**{settings!r})\n", 0o755)
        if daemon:
            self.wait_ready(daemon)

    def behave(self, method: str, behavior: str) -> None:
        """Applies from the next call on, also after restarts. A call that hangs continues when the behavior changes."""
        assert behavior in BEHAVIORS, behavior
        write_atomically(self.directory / f"behavior-{method}", behavior)

    def wait_ready(self, daemon: Daemon) -> None:
        """Waits until `daemon` uses a running process of the current program."""
        def ready() -> bool:
            current = [start["pid"] for start in self.records("starts") if start["version"] == self.version]
            return any(is_running(pid) and f"'{self.path}' is ready (pid {pid})" in daemon.log() for pid in current)
        daemon.until(ready, SECONDS, f"plug-in {self.name} is ready")

    def pids(self) -> list[int]:
        """One for each start."""
        return [start["pid"] for start in self.records("starts")]

    def kill(self) -> None:
        """Sends SIGKILL to the latest process, and waits until its daemon has reaped it."""
        pid = self.pids()[-1]
        if is_running(pid):
            os.kill(pid, signal.SIGKILL)
            eventually(lambda: not os.path.exists(f"/proc/{pid}"), SECONDS, f"plug-in {self.name} has ended")

    def calls(self, method: str) -> list[dict[str, Any]]:
        """The requests that `method` has received, whatever its behavior."""
        return [call["request"] for call in self.records("calls") if method in call["names"]]

    def wait_called(self, method: str, count: int = 1) -> list[dict[str, Any]]:
        eventually(lambda: len(self.calls(method)) >= count, SECONDS, f"{count} calls of {method}")
        return self.calls(method)

    def metric(self, daemon: Daemon, name: str) -> float:
        return http.get_json(daemon.address, "/metrics/snapshot")[f"plugins/{self.name}/{name}"]

    def records(self, name: str) -> list[dict[str, Any]]:
        path = self.directory / f"{name}.jsonl"
        complete_lines = path.read_text().split("\n")[:-1] if path.exists() else []
        return [json.loads(line) for line in complete_lines]


def modules(*libraries: Plugin | Mapping[str, Any]) -> str:
    """The value of `--modules`."""
    return json.dumps({"libraries": [one.library() if isinstance(one, Plugin) else one for one in libraries]})
