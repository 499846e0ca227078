"""The thread-safe getpwnam() that genuine agents get from oracle/user_lookup.py."""

import pwd
import subprocess

from harness.cluster import ORACLE, REPOSITORY, oracle_environment

SET_UP = """
import ctypes, threading, user_lookup
user_lookup.make_thread_safe()
getpwnam = ctypes.CDLL(None, use_errno=True).getpwnam
getpwnam.restype = ctypes.c_void_p
"""


def output(program):
    command = [ORACLE / "bin/python", "-B", "-c", SET_UP + program]
    return subprocess.check_output(command, cwd=REPOSITORY / "compat-tests/oracle", env=oracle_environment(), text=True).split()


def test_a_lookup_in_another_thread_does_not_change_a_result():
    program = """
uid = ctypes.c_uint32.from_address(getpwnam("nobody") + 2 * ctypes.sizeof(ctypes.c_char_p))
other = threading.Thread(target=getpwnam, args=["root"])
other.start()
other.join()
print uid.value
"""
    assert output(program) == [str(pwd.getpwnam("nobody").pw_uid)]


def test_an_unknown_user_is_not_an_error():
    assert output('print getpwnam("no-such-user"), ctypes.get_errno()') == ["None", "0"]
