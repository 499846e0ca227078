"""The password and the query of a task's URI reach its server, and no log, status or `ps`."""

import base64
import os
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from harness import http
from harness.batch import Batch, Json
from harness.scripted_registry import Registry

pytestmark = pytest.mark.ours_only("Apache Mesos logs whole URIs")
PASSWORD, TOKEN = "hunter2", "s1gned"
FILE = f"/file?token={TOKEN}"
CURL = """#!/bin/sh
echo "$@" >>{directory}/arguments
exec {curl} "$@"
"""


class Site:
    """An agent whose `curl` records its arguments."""

    def __init__(self, start_cluster: Callable[..., Any], directory: Path) -> None:
        (directory / "curl").write_text(CURL.format(directory=directory, curl=shutil.which("curl")))
        (directory / "curl").chmod(0o755)
        self.arguments = directory / "arguments"
        self.arguments.touch()
        self.arguments.chmod(0o666)

        environment = {"PATH": f"{directory}:{os.environ['PATH']}"}
        self.cluster = start_cluster(environment=environment, frameworks_home=directory)
        self.batch = Batch(self.cluster.master.address, "shop")

    def run(self, name: str, command: str, uri: Json) -> Json:
        self.batch.launch([name], {"value": command, "uris": [uri]})
        return self.batch.wait([name])[0]

    def leaks(self) -> list[str]:
        logs = list(self.cluster.agent.work_dir.glob("slaves/*/frameworks/*/*/*/runs/latest/std*"))
        assert logs
        texts = [path.read_text() for path in [*logs, self.arguments]]
        texts += [self.cluster.agent.log(), self.cluster.master.log(), repr(self.batch.statuses)]
        lines = "\n".join(texts).splitlines()
        return [line for line in lines if PASSWORD in line or TOKEN in line]


@pytest.fixture
def site(start_cluster: Callable[..., Any], tmp_path: Path) -> Site:
    return Site(start_cluster, tmp_path)


@pytest.fixture
def server() -> Iterator[Registry]:
    with Registry() as made:
        made.content[FILE] = "text/plain", b"content"
        made.demand(base64.b64encode(f"me:{PASSWORD}".encode()).decode())
        yield made


def test_a_download_uses_its_password_and_shows_none(site: Site, server: Registry) -> None:
    value = f"http://me:{PASSWORD}@{server.address}{FILE}"
    ways: Json = {"direct": {}, "cached": {"cache": True}, "named": {"output_file": "file1"}}
    for name, more in ways.items():
        status = site.run(name, "grep -q content file*", {"value": value, **more})
        assert status["state"] == "TASK_FINISHED", status

    assert [request.method for request in server.requests] == ["GET", "HEAD", "GET", "GET"]
    assert len(site.arguments.read_text().splitlines()) == len(server.requests)
    assert site.leaks() == []


def test_a_failed_download_names_its_server_and_no_password(site: Site, server: Registry) -> None:
    place = f"{server.address}/missing"
    values = [
        f"http://me:{PASSWORD}@{place}?token={TOKEN}",
        f'http://me:"{PASSWORD} /{PASSWORD}@{place}',
        f"http:/me:{PASSWORD}@{place}",
        f"http://me:{PASSWORD}@{server.address}",
    ]
    for number, value in enumerate(values):
        status = site.run(f"t{number}", "true", {"value": value, "cache": True})
        assert status["state"] == "TASK_FAILED" and f"***@{server.address}" in status["message"]

    assert "Reverting to fetching directly" in site.cluster.agent.log()
    assert site.leaks() == []


def test_flags_show_no_password_of_a_variable(start_cluster: Callable[..., Any]) -> None:
    variables = f'{{"DB_PASSWORD":"{PASSWORD}","PATH":"/bin:/usr/bin"}}'
    cluster = start_cluster(executor_environment_variables=variables)
    shown = http.get(cluster.agent.address, "/flags").json()["flags"]
    assert shown["executor_environment_variables"] == variables.replace(PASSWORD, "***")
    assert PASSWORD not in cluster.agent.log()

    batch = Batch(cluster.master.address, "shop")
    batch.launch(["t"], {"value": f'test "$DB_PASSWORD" = {PASSWORD}'})
    assert batch.wait(["t"])[0]["state"] == "TASK_FINISHED"
