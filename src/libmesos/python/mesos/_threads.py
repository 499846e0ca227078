"""Threads of the operating system, also in programs whose threads gevent or eventlet has turned into coroutines.

The callback thread blocks in the library, so as a coroutine it would stop the whole program.
"""

import importlib
import sys
import threading
import time

_LOW_LEVEL = "thread" if str is bytes else "_thread"


def _original(name):
    """A function of the low-level thread module, as it was before any monkey patching."""
    gevent, eventlet = sys.modules.get("gevent.monkey"), sys.modules.get("eventlet.patcher")
    if gevent and gevent.is_module_patched(_LOW_LEVEL):
        return gevent.get_original(_LOW_LEVEL, name)
    return getattr(eventlet.original(_LOW_LEVEL) if eventlet else importlib.import_module(_LOW_LEVEL), name)


def are_coroutines():
    gevent, eventlet = sys.modules.get("gevent.monkey"), sys.modules.get("eventlet.patcher")
    return bool(gevent and gevent.is_module_patched(_LOW_LEVEL) or eventlet and eventlet.is_monkey_patched("thread"))


class NativeThread(object):
    """A daemon thread that calls `run`."""

    def __init__(self, name):
        self._name, self._ident, self._ended = name, None, False
        self._get_ident = _original("get_ident")

    def run(self):
        raise NotImplementedError

    def _main(self):
        self._ident = self._get_ident()
        try:
            self.run()
        finally:
            self._ended = True

    def start(self):
        if are_coroutines():
            _original("start_new_thread")(self._main, ())
        else:
            thread = threading.Thread(target=self._main, name=self._name)
            thread.daemon = True
            thread.start()

    def join(self, seconds):
        """Returns at once on the thread itself. It polls, because the locks of Python 2 have no timeout."""
        for _ in range(int(seconds * 200)):
            if self._ended or self._ident == self._get_ident():
                return
            time.sleep(0.005)
