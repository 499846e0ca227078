"""A cluster with mutual TLS, whose certificates and helper programs a test may replace."""

import json
import pathlib
import shutil
import ssl
from collections.abc import Callable
from typing import Any

import pytest

from . import http, messages, pki, secured
from .batch import Batch, Json
from .cluster import BIN_DIR, Cluster, OurMaster, with_openssl
from .own_cluster import MASTER_FLAGS, OwnCluster
from .sim_agent import ENDED
from .tasks import command_task
from .waiting import eventually

HELPERS = [*Cluster.HELPERS, "mesos-docker-executor", "mesos-tls-relay"]


def settings(directory: pathlib.Path) -> dict[str, str]:
    values = {
        "ENABLED": "true",
        "REQUIRE_CLIENT_CERT": "true",
        "VERIFY_IPADD": "true",
        "CERT_FILE": directory / "own",
        "KEY_FILE": directory / "own.key",
        "CA_FILE": directory / "trusted",
    }
    return {f"LIBPROCESS_SSL_{name}": str(value) for name, value in values.items()}


class TlsCluster(OwnCluster):
    """The master, the agent and the executors have a directory of certificates each.

    There are two CAs, `old` and `new`. The master has a third one, which everybody trusts.
    """

    def __init__(self, daemons: Callable[[Any], Any], directory: pathlib.Path) -> None:
        secured.needs_open_cluster("the case has certificates of its own")
        self.daemons = daemons
        self.directory = directory
        #: Further variables of the master, the agent or the executors.
        self.overrides: dict[str, dict[str, str]] = {}
        for ca in ("old", "new", "third"):
            pki.issue(directory / ca, ca, pki.CA)

        self.issue("master", "third", self.text_of("old", "new"))
        self.issue("agent", "old")
        self.issue("executor", "old")

        self.helpers = directory / "helpers"
        self.helpers.mkdir()
        self.install(BIN_DIR, *HELPERS)

    def text_of(self, *cas: str) -> str:
        return "".join((self.directory / ca).read_text() for ca in cas)

    def issue(self, owner: str, ca: str, also_trusted: str = "") -> None:
        directory = self.directory / owner
        directory.mkdir(exist_ok=True)
        pki.issue(directory / "own", "localhost", pki.leaf(), ca=self.directory / ca)
        (directory / "trusted").write_text(also_trusted + self.text_of(*{ca, "third"}))

    def install(self, programs: pathlib.Path, *names: str) -> None:
        for name in names:
            (self.helpers / name).unlink(missing_ok=True)
            shutil.copy(programs / name, self.helpers)

    def variables_of(self, owner: str) -> dict[str, str]:
        return settings(self.directory / owner) | self.overrides.get(owner, {})

    def start(self, target: str = "ours", **flags: Any) -> None:
        variables = self.variables_of("master")
        master = self.daemons(OurMaster(MASTER_FLAGS, environment=variables)).start()

        variables = self.variables_of("agent")
        if target == "upstream":
            variables |= with_openssl()
        usual: Json = {
            "launcher_dir": self.helpers,
            "executor_environment_variables": json.dumps(self.variables_of("executor")),
        }
        flags = usual | flags
        super().__init__(self.daemons, target, master=master, environment=variables, **flags)
        self.batch = Batch(master.address, "tls")

    def run(self, names: list[str], command: str = "exec sleep 1000", pod: bool = False) -> None:
        """Returns when the commands have started."""

        def launch(name: str, offer: Json) -> Json:
            task = command_task(name, offer, f"echo $$ >{self.directory}/{name}.pid; {command}")
            if not pod:
                return {"type": "LAUNCH", "launch": {"task_infos": [task]}}

            executor = {
                "type": "DEFAULT",
                "executor_id": task["task_id"],
                "framework_id": offer["framework_id"],
                "resources": messages.resources(0.1, 32, 1, role="dev"),
            }
            group = {"executor": executor, "task_group": {"tasks": [task]}}
            return {"type": "LAUNCH_GROUP", "launch_group": group}

        self.batch.accept(lambda offer: [launch(name, offer) for name in names])
        for status in self.batch.wait(names, ["TASK_RUNNING", *ENDED]):
            assert status["state"] == "TASK_RUNNING", status
        eventually(lambda: all(self.pid(name) for name in names), 60, "the commands have started")

    def pid(self, name: str) -> str:
        return (self.directory / f"{name}.pid").read_text().strip()

    def assert_survived(self, names: list[str]) -> None:
        """The processes run, and their executors still carry out a kill."""
        assert [name for name in names if not pathlib.Path("/proc", self.pid(name)).exists()] == []

        for name in names:
            self.batch.scheduler.kill(name)
        for status in self.batch.wait(names):
            assert (status["state"], status["source"]) == ("TASK_KILLED", "SOURCE_EXECUTOR"), status


@pytest.fixture
def site(daemons: Any, tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> TlsCluster:
    """A `TlsCluster` that has not started yet."""
    cluster = TlsCluster(daemons, tmp_path)

    context = ssl.create_default_context(cafile=tmp_path / "master/trusted")
    context.set_ciphers("DEFAULT:AES128-SHA")
    context.load_cert_chain(tmp_path / "master/own", tmp_path / "master/own.key")
    monkeypatch.setattr(http, "TLS", context)
    return cluster
