"""Reading the logs of daemons."""

import re
from typing import Any, NamedTuple

LINE = re.compile(r"^([IWEF])\d{4} \d\d:\d\d:\d\d\.\d{6} +\d+ (\S+):\d+\] (.*)$", re.M)

# What differs between two lines of one kind.
VARIABLE = [
    (r"(Flags at startup:).*", r"\1"),
    (r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "ID"),
    (r'\[?\{".*\}\]?', "JSON"),
    (r"((cpus|mem|disk|ports)(\(allocated: [^)]*\))?(\(reservations: \[.*?\]\))?:(\[.*?\]|[\d.]+)(; )?)+", "RESOURCES"),
    (r"/\S*/mesos-compat[-\d]*/[^\s']*", "PATH"),
    (r"\d+(\.\d+)*(ns|us|µs|ms|secs|mins|days|B|KB)?", "N"),
]


class Kind(NamedTuple):
    severity: str
    file: str
    text: str


def kinds(log: str) -> set[Kind]:
    """The lines without their ids, numbers and resources."""
    found = set()
    for severity, file, text in LINE.findall(log):
        for pattern, name in VARIABLE:
            text = re.sub(pattern, name, text)
        found.add(Kind(severity, file, text))
    return found


def logged(daemon: Any, pattern: str) -> re.Match[str]:
    """Waits until the daemon's log has that."""
    found: re.Match[str] = daemon.until(lambda: re.search(pattern, daemon.log(), re.M), 20, f"logs {pattern}")
    return found
