"""What the suites of whole frameworks share: a program that prints its result, and the master's view of a framework."""

import json
import pathlib
import subprocess
from typing import Any

from . import http
from .cluster import REPOSITORY, plain_environment

Json = dict[str, Any]
PROGRAMS = REPOSITORY / "compat-tests/programs"


def output_of(*command: object, environment: dict[str, str] | None = None, given: str = "") -> str:
    """It must succeed."""
    words, environment = [str(word) for word in command], plain_environment() | (environment or {})
    try:
        done = subprocess.run(words, input=given, capture_output=True, text=True, timeout=600, env=environment)
    except subprocess.TimeoutExpired as late:
        raise AssertionError(f"{late}:\n{(late.stderr or b'').decode(errors='replace')[-4000:]}") from None
    assert done.returncode == 0, f"status {done.returncode} of {words}:\n{done.stdout[-2000:]}{done.stderr[-4000:]}"
    return done.stdout


def result_of(venv: pathlib.Path, program: str, *arguments: object, **environment: str) -> Any:
    """The JSON in the last line of a program of programs/."""
    return json.loads(output_of(venv / "bin/python", PROGRAMS / program, *arguments, environment=environment).splitlines()[-1])


def framework(master: str, name: str, among: str = "frameworks") -> Json:
    """The last whose name begins so; IndexError, on which `eventually` waits, if there is none."""
    return [found for found in http.get_json(master, "/master/frameworks")[among] if found["name"].startswith(name)][-1]
