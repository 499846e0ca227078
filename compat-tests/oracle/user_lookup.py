"""Makes getpwnam() thread-safe for the in-process agents of master.py.

1.11.0 calls it from several threads (os::chown in stout), and libc returns the same buffer to all of them. When tasks start at the same
time, a sandbox can get another user as its owner, and its task then fails with "Permission denied".
"""

import ctypes

import election

MYPY = False
if MYPY:
    from typing import Optional  # noqa: F401


class Entry(ctypes.Structure):
    """Room for a `struct passwd` and the strings that it points to."""

    _fields_ = (("passwd", ctypes.c_uint64 * 6), ("strings", ctypes.c_uint8 * 65536))


def make_thread_safe():
    # type: () -> None
    """Call this before the first thread starts."""
    libc = ctypes.CDLL("libc.so.6")
    libc.pthread_self.restype = ctypes.c_void_p
    by_thread = {}  # type: dict[int, Entry]

    def getpwnam(name):
        # type: (bytes) -> Optional[int]
        entry, found = by_thread.setdefault(libc.pthread_self(), Entry()), ctypes.c_void_p()
        ctypes.set_errno(libc.getpwnam_r(name, entry.passwd, entry.strings, ctypes.c_size_t(len(entry.strings)), ctypes.byref(found)))
        return found.value

    election.redirect(libc.getpwnam, ctypes.CFUNCTYPE(ctypes.c_void_p, ctypes.c_char_p, use_errno=True)(getpwnam))
