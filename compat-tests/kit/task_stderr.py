"""Reads the stderr of failed tasks from their agents. A task's status rarely says more than its exit code."""

import os
import urllib.parse

import pytest

from harness import guest, http

from . import masters

MAX_BYTES = 4096
MAX_LINES = 15
MAX_TASKS = 3
TIMEOUT_SECONDS = 10
#: Includes tasks that never started, because their executor or the fetcher may have logged the cause.
FAILED_STATES = ("TASK_FAILED", "TASK_LOST", "TASK_GONE", "TASK_STAGING", "TASK_STARTING")


class Unreadable(Exception):
    """Why a daemon did not return what was requested."""


def get(address: str, endpoint: str, **query: object) -> dict:
    try:
        response = http.request(address, "GET", f"{endpoint}?{urllib.parse.urlencode(query)}".rstrip("?"), timeout=TIMEOUT_SECONDS)
        if response.status != 200:
            raise Unreadable(f"{endpoint} returned {response.status} {response.reason}")
        return response.json()
    # During a case, `restrictions` turns a refusal into a skip.
    except (*masters.UNANSWERED, pytest.skip.Exception) as error:
        raise Unreadable(str(error)) from None


def escaped(line: str) -> str:
    """A task's output must not control the terminal."""
    return "".join(character if character.isprintable() else repr(character)[1:-1] for character in line.expandtabs())


def last_lines(agent_address: str, path: str) -> list[str]:
    size = int(get(agent_address, "/files/read", path=path, offset=-1)["offset"])
    text = get(agent_address, "/files/read", path=path, offset=max(0, size - MAX_BYTES), length=MAX_BYTES)["data"]
    return text.rstrip().splitlines()[-MAX_LINES:]


def of_task(agent: dict, framework_id: str, task_id: str, executor_id: str = "") -> str:
    """A heading and the last lines, or one line that says why there are none. `agent` is an entry of /slaves."""
    sandbox = f"/frameworks/{framework_id}/executors/{executor_id or task_id}/runs/latest"
    subject = escaped(f"The stderr of task {task_id!r} on {agent['hostname']}")
    problem = ""
    # A task of a group has its own sandbox inside its executor's.
    for path in (f"{sandbox}/tasks/{task_id}/stderr", f"{sandbox}/stderr"):
        try:
            lines = last_lines(guest.address_of(agent), path)
        except (Unreadable, KeyError, TypeError, ValueError) as error:
            problem = escaped(str(error))
            continue
        if not lines:
            return f"{subject} is empty."
        return "\n".join([f"{subject} ends with:", *(f"  | {escaped(line)}" for line in lines)])
    return f"{subject} cannot be read: {problem}."


def record_clock_offset(master: str, framework_id: str, subscribed_at: float) -> None:
    """Passes on how far the master's clock is ahead of this machine's, from the time at which a framework registered."""
    for framework in masters.read(master, f"/frameworks?framework_id={framework_id}")["frameworks"]:
        os.environ["COMPAT_CLOCK_OFFSET"] = str(framework["registered_time"] - subscribed_at)


def of_failed_tasks(master: str, since: float) -> list[str]:
    """Covers the frameworks that this run registered after `since`. Asking the master also finds those of third-party schedulers."""
    since_on_master = since + float(os.environ.get("COMPAT_CLOCK_OFFSET", 0))
    is_shared = "COMPAT_MASTERS" in os.environ
    try:
        listed = get(master, "/master/frameworks")
        failed = []
        for framework in listed["frameworks"] + listed["completed_frameworks"]:
            tasks = framework["tasks"] + framework["completed_tasks"]
            is_own = not is_shared or masters.is_of_this_run(framework | {"tasks": tasks})
            if is_own and framework["registered_time"] >= since_on_master:
                failed += [task for task in tasks if task["state"] in FAILED_STATES]
        return [
            of_task(agent, task["framework_id"], task["id"], task["executor_id"])
            for task in failed[:MAX_TASKS]
            for agent in get(master, "/master/slaves", slave_id=task["slave_id"])["slaves"]
        ]
    except (Unreadable, KeyError, TypeError):
        # The build under test may be broken in any way, and the case's own failure must still be reported.
        return []
