"""Lets in-process agents of master.py give containers what those of the daemon have: files for their output in the sandbox, and an
I/O switchboard that clients attach to. In libmesos's "local" mode containers write to this process's own output instead.
"""
import ctypes
import os
import subprocess
import tempfile

import election

# Where IOSwitchboard::create(const Flags&, bool local) keeps `local`: mov r13d, edx; then xor r13d, r13d, which means no.
OFFSET, LOCAL, NOT_LOCAL = 0x17, b"\x41\x89\xd5", b"\x45\x31\xed"


def as_in_the_daemon(libmesos):
    create = libmesos._ZN5mesos8internal5slave13IOSwitchboard6createERKNS1_5FlagsEb
    address = ctypes.cast(create, ctypes.c_void_p).value + OFFSET
    if ctypes.string_at(address, len(LOCAL)) != LOCAL:
        raise OSError("this is not the libmesos of 1.11.0 from PyPI")
    election.make_writable(address)
    ctypes.memmove(address, NOT_LOCAL, len(NOT_LOCAL))

    if "ORACLE_SYSTEMD" in os.environ:
        enable_systemd_support(libmesos)


def enable_systemd_support(libmesos):
    """Calls systemd::initialize with default flags, which only the daemon's main function does."""
    flags = (ctypes.c_uint64 * 128)()
    result = (ctypes.c_int * 32)()
    libmesos._ZN7systemd5FlagsC1Ev(flags)
    libmesos._ZN7systemd10initializeERKNS_5FlagsE(result, flags)

    # The first word of a Try is 0 if it has a value.
    if result[0] != 0:
        raise OSError("Apache Mesos could not initialize its systemd support")


def as_on_older_kernels():
    """1.11.0 has no `linux/capabilities` where the kernel has more capabilities than it knows: since Linux 5.8. It then gets a view of
    /proc of its own, with the number of Linux 5.7."""
    known, path = 37, "/proc/sys/kernel/cap_last_cap"
    if "linux/capabilities" not in os.environ.get("MESOS_ISOLATION", "") or int(open(path).read()) <= known:
        return
    new_mount_namespace = 0x20000
    if ctypes.CDLL(None, use_errno=True).unshare(new_mount_namespace):
        raise OSError(ctypes.get_errno(), "unshare")
    with tempfile.NamedTemporaryFile() as last:
        last.write(b"%d\n" % known)
        last.flush()
        subprocess.check_call(["mount", "--make-rprivate", "/proc"])
        subprocess.check_call(["mount", "--bind", last.name, path])
