"""Reads the entries of docs/reference, and runs their examples as printed."""

import contextlib
import dataclasses
import os
import pathlib
import re
import signal
import subprocess
from collections.abc import Callable

from harness.cluster import REPOSITORY
from harness.waiting import eventually

DIRECTORY = REPOSITORY / "docs/reference"


@dataclasses.dataclass
class Entry:
    usual_realm: str
    section: str
    name: str
    text: str

    def find(self, pattern: str) -> str:
        (found,) = re.findall(pattern, self.text, re.S)
        return str(found)

    @property
    def example(self) -> str:
        return self.find(r"```sh\n(.*?)```")

    @property
    def status(self) -> int:
        return int(self.find(r"Status: (\d+)")) if "Status: " in self.text else 200

    @property
    def realm(self) -> str:
        return self.find(r"Realm: `?([\w-]+)") if "Realm: " in self.text else self.usual_realm

    @property
    def path(self) -> str:
        return self.name.partition(" ")[2].removesuffix("/ROLE") or "/api/v1"

    @property
    def is_added(self) -> bool:
        return "Not in Apache Mesos." in self.text


def read_page(page: str) -> str:
    """The text of a page, with the master's entries where an agent's page refers to them."""
    source = (DIRECTORY / f"{page}.md").read_text().replace(r"\_", "_")
    if page.startswith("master"):
        return source

    heading = "\n## The daemon\n"
    own, note = source.split(heading)
    (master_page,) = re.findall(r"\]\((master-\w+)\.md#the-daemon\)", note)
    _, shared = read_page(master_page).split(heading)
    return own + heading + shared.replace("$MASTER", "$AGENT").replace("mesos-master", "mesos-agent")


def entries(page: str) -> list[Entry]:
    source = read_page(page)
    (realm,) = re.findall(r"says otherwise, its realm is `([\w-]+)`", source)
    sections = [section.split("\n### ") for section in source.split("\n## ")[1:]]
    return [
        Entry(realm, title.strip(), *text.split("\n", 1))
        for title, *texts in sections
        for text in texts
    ]


class Shell:
    """Keeps variables from one example to the next. The status comes from curl's configuration file, so the examples need no change."""

    def __init__(self, directory: pathlib.Path, **variables: str) -> None:
        self.directory, self.variables = directory, variables
        (directory / ".curlrc").write_text('dump-header = "headers"\nnoproxy = "*"\n')
        (directory / "variables").write_text("")

    def read(self, name: str) -> str:
        return (self.directory / name).read_text(errors="replace")

    def run(self, example: str, is_complete: Callable[[str], object] = lambda output: False) -> tuple[int, str]:
        """The last status and the output. A stream is interrupted once `is_complete`."""
        names = " ".join(re.findall(r"^(\w+)=", example, re.M))
        script = f". ./variables\n{example}\n" + (f"declare -p {names} >>variables" if names else "")
        environment = {"PATH": os.environ["PATH"], "CURL_HOME": str(self.directory)} | self.variables
        (self.directory / "headers").write_text("")
        with open(self.directory / "output", "wb") as output:
            process = subprocess.Popen(
                ["bash", "-euo", "pipefail", "-c", script], cwd=self.directory, env=environment, stdout=output, stderr=output, start_new_session=True
            )
        try:
            eventually(lambda: process.poll() is not None or is_complete(self.read("output")), 60, f"{example} completes", interval=0.01)
            assert not process.poll(), f"{example}{self.read('output')}"
        finally:
            if process.poll() is None:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        # With its own -D, an example prints the headers instead.
        statuses = re.findall(r"^HTTP/1.1 (\d+)", self.read("headers") or self.read("output"), re.M)
        return int(statuses[-1]), self.read("output")
