"""Runs `mesos plugin test`, and reads the examples of the plug-in manual."""
import json
import pathlib
import re
import subprocess
from typing import Any

from .cluster import BIN_DIR, REPOSITORY, plain_environment

Json = dict[str, Any]
PASSED, REFUSED, FAILED = 0, 5, 7
#: No test may depend on the speed of the machine.
PATIENT = "--parameter=plugin_deadline=60secs"


def command(*arguments: object) -> list[str]:
    return [str(BIN_DIR / "mesos"), "plugin", *map(str, arguments)]


def run(*arguments: object, status: int = PASSED, **environment: str) -> subprocess.CompletedProcess[str]:
    done = subprocess.run(command(*arguments), capture_output=True, text=True, env=plain_environment() | environment, check=False)
    assert done.returncode == status, done.stdout + done.stderr
    return done


def report(file: pathlib.Path, *options: object, status: int = PASSED, **environment: str) -> Json:
    return dict(json.loads(run("test", file, "-o", "json", PATIENT, *options, status=status, **environment).stdout))


def checks(found: Json, **wanted: str) -> list[Json]:
    return [check for check in found["checks"] if wanted.items() <= check.items()]


def section(place: str) -> str:
    """A page under docs/, or one of its `##` sections if `place` is `PAGE#HEADING`."""
    page, _, heading = place.partition("#")
    text = (REPOSITORY / "docs" / page).read_text()
    if not heading:
        return text

    _, found, rest = text.partition(f"\n## {heading}\n")
    assert found, f"{page} has no section '{heading}'"
    return rest.partition("\n## ")[0]


def blocks(place: str, language: str) -> list[str]:
    """The code blocks of a `section`."""
    return re.findall(rf"(?ms)^```{language}\n(.*?)^```", section(place))
