"""Prints the `--help` of the genuine 1.11.0 master or agent (with Python 2.7 from install.py's DIR).

    DIR/bin/python flags.py master|agent

The release on PyPI has no executables, so this constructs the flags object in its library and asks that for its usage.
"""

import ctypes
import os
import sys

import mesos.scheduler  # noqa: F401

CONSTRUCTOR = {"master": "_ZN5mesos8internal6master5FlagsC1Ev", "agent": "_ZN5mesos8internal5slave5FlagsC1Ev"}[sys.argv[1]]
USAGE = "_ZNK5flags9FlagsBase5usageERK6OptionINSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEEEE"

library = ctypes.CDLL(sys.modules["mesos.scheduler._scheduler"].__file__)
flags = (ctypes.c_size_t * 8192)()
getattr(library, CONSTRUCTOR)(flags)
# FlagsBase is a virtual base. The C++ ABI keeps its offset four words before the address that the vtable pointer holds.
base = ctypes.addressof(flags) + ctypes.c_ssize_t.from_address(flags[0] - 32).value
# A std::string starts with its data and its size. An Option whose first word is 1 is None.
text, no_message = (ctypes.c_size_t * 4)(), (ctypes.c_int * 16)(1)
getattr(library, USAGE)(text, ctypes.c_void_p(base), no_message)
os.write(1, ctypes.string_at(text[0], text[1]))
