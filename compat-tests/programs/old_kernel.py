"""Runs a command, and everything that it starts, as if the kernel were Linux 3.10.

    old_kernel.py COMMAND [ARGUMENT...]

A seccomp filter gives newer system calls and flags the errors of that kernel. /proc, cgroups and uname stay as they are.
"""

import ctypes
import errno
import os
import platform
import signal
import struct
import sys
from typing import NamedTuple

Instruction = tuple[int, int, int, int]  # operation, jump if true, jump if false, operand
Condition = tuple[int, int, int]  # offset in seccomp_data, comparison, operand

LOAD, EQUAL, AT_LEAST, HAS_BIT, RETURN = 0x20, 0x15, 0x35, 0x45, 0x06
ALLOW, FAIL = 0x7FFF0000, 0x00050000
NUMBER, ARCHITECTURE = 0, 4
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, SECCOMP_MODE_FILTER = 22, 38, 2

CLONE_PARENT, CLONE_NEWCGROUP, CLONE_NEWPID = 0x8000, 0x02000000, 0x20000000
F_OFD_GETLK, F_OFD_SETLK, F_OFD_SETLKW, F_ADD_SEALS, F_GET_SEALS = 36, 37, 38, 1033, 1034
O_TMPFILE_BIT, P_PIDFD = 0o20000000, 3
FIRST_NEWER_PRCTL = 41  # PR_CAP_AMBIENT is 47


class Machine(NamedTuple):
    """The audit architecture and the numbers of system calls."""

    architecture: int
    first_newer: int
    clone: int
    unshare: int
    setns: int
    fcntl: int
    prctl: int
    waitid: int
    openat: int


MACHINES = {
    "x86_64": Machine(0xC000003E, 314, 56, 272, 308, 72, 157, 247, 257),
    "aarch64": Machine(0xC00000B7, 274, 220, 97, 268, 25, 167, 95, 56),
}


def argument(index: int) -> int:
    """The offset of its lower half."""
    return 16 + 8 * index


def rule(error: int, *conditions: Condition) -> list[Instruction]:
    """Fails the call if all conditions hold, and goes on to the next rule otherwise."""
    steps: list[Instruction] = [(RETURN, 0, 0, FAIL | error)]
    for offset, comparison, operand in reversed(conditions):
        steps = [(LOAD, 0, 0, offset), (comparison, 0, len(steps), operand), *steps]
    return steps


def rules(machine: Machine) -> list[list[Instruction]]:
    def refuse(call: int, *conditions: Condition, error: int = errno.EINVAL) -> list[Instruction]:
        return rule(error, (ARCHITECTURE, EQUAL, machine.architecture), (NUMBER, EQUAL, call), *conditions)

    commands = (F_OFD_GETLK, F_OFD_SETLK, F_OFD_SETLKW, F_ADD_SEALS, F_GET_SEALS)
    return [
        rule(errno.ENOSYS, (ARCHITECTURE, EQUAL, machine.architecture), (NUMBER, AT_LEAST, machine.first_newer)),
        refuse(machine.clone, (argument(0), HAS_BIT, CLONE_NEWCGROUP)),
        refuse(machine.clone, (argument(0), HAS_BIT, CLONE_NEWPID), (argument(0), HAS_BIT, CLONE_PARENT)),
        refuse(machine.unshare, (argument(0), HAS_BIT, CLONE_NEWCGROUP)),
        refuse(machine.setns, (argument(1), HAS_BIT, CLONE_NEWCGROUP)),
        refuse(machine.prctl, (argument(0), AT_LEAST, FIRST_NEWER_PRCTL)),
        refuse(machine.waitid, (argument(0), EQUAL, P_PIDFD)),
        refuse(machine.openat, (argument(2), HAS_BIT, O_TMPFILE_BIT), error=errno.EISDIR),
        *(refuse(machine.fcntl, (argument(1), EQUAL, command)) for command in commands),
    ]


def install() -> None:
    steps = [step for one in rules(MACHINES[platform.machine()]) for step in one] + [(RETURN, 0, 0, ALLOW)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    program = struct.pack("HP", len(steps), ctypes.addressof(code))
    prctl = ctypes.CDLL(None, use_errno=True).prctl
    # Root needs no no_new_privs, which would change how setuid programs run.
    if os.geteuid():
        prctl(PR_SET_NO_NEW_PRIVS, *map(ctypes.c_ulong, (1, 0, 0, 0)))
    if prctl(PR_SET_SECCOMP, ctypes.c_ulong(SECCOMP_MODE_FILTER), program):
        sys.exit(f"cannot install a seccomp filter: {os.strerror(ctypes.get_errno())}")


if __name__ == "__main__":
    install()
    # Python ignores these, and the command would inherit that.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    os.execvp(sys.argv[1], sys.argv[1:])
