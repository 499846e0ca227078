"""Free TCP ports on 127.0.0.1, taken from the range of COMPAT_PORTS (default 23000-23999).

compat-tests/run gives each worker a range of its own: see pool.py.
"""

import errno
import os
import socket
import sys
import threading

#: How many of its latest ports a process reserves. Daemons have bound the older ones long ago.
RESERVED = 64

_low, _high = (int(p) for p in (os.environ.get("COMPAT_PORTS") or "23000-23999").split("-"))
_kept: set[int] = set()
_reserved: dict[int, socket.socket] = {}
_next = _low + (os.getpid() * 37) % (_high - _low)
_lock = threading.Lock()


def part(number: int, parts: int) -> str:
    """One of equal parts of the range, as COMPAT_PORTS says it."""
    size = (_high - _low + 1) // parts
    return f"{_low + number * size}-{_low + (number + 1) * size - 1}"


def claim(name: str) -> socket.socket | None:
    """Takes a name among all users' processes, until the socket is closed; None if it is taken."""
    held = socket.socket(socket.AF_UNIX)
    try:
        if sys.platform == "linux":
            held.bind(f"\0mesos-compat-{name}")
    except OSError as error:
        held.close()
        if error.errno != errno.EADDRINUSE:
            raise
        return None
    return held


def is_unbound(port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


def reserve(port: int) -> bool:
    """Keeps other processes, such as a test's own children, off a port until its daemon is up."""
    held = _reserved.pop(port, None) or claim(f"port-{port}")
    if not held:
        return False
    if not is_unbound(port):
        held.close()
        return False

    _reserved[port] = held
    if len(_reserved) > RESERVED:
        _reserved.pop(next(iter(_reserved))).close()
    return True


def free_port(keep: bool = False) -> int:
    """A port that nobody listens on now; each call gives another one.

    With `keep` no later call gives it again, however many there are."""
    global _next
    with _lock:
        for _ in range(_high - _low + 1):
            port = _next
            _next = _low if _next >= _high else _next + 1
            if port not in _kept and reserve(port):
                if keep:
                    _kept.add(port)
                return port
    raise RuntimeError("no free port left in COMPAT_PORTS")
