"""What both drivers share: argument encoding, the life cycle and the callback thread."""

import atexit
import os
import sys
import threading
import time
import traceback
import weakref

from ._library import Handle
from ._threads import NativeThread, are_coroutines
from .interface import mesos_pb2

_TEXT = type(u"")
# Python runs signal handlers only between calls into the library.
_JOIN_MILLISECONDS = b"200"


def messages(values):
    encoded = []
    for value in values:
        if not hasattr(value, "SerializeToString"):
            raise TypeError("Expected a protobuf message, got " + type(value).__name__)
        encoded.append(value.SerializeToString())
    return encoded


def message(value):
    return messages([value])


def optional(value):
    return [] if value is None else message(value)


def strings(values):
    if isinstance(values, (bytes, _TEXT)):
        raise TypeError("Expected a list of strings, got one string")
    return [value.encode("utf-8") if isinstance(value, _TEXT) else memoryview(value).tobytes() for value in values]


def flag(value):
    if not hasattr(value, "__index__"):
        raise TypeError("Expected a boolean, got " + type(value).__name__)
    return [b"1" if value else b"0"]


def parameters(*kinds):
    """Returns a decoder of callback arguments. A kind is a message class or a function of bytes."""
    decoders = list(enumerate(getattr(kind, "FromString", kind) for kind in kinds))
    return lambda values: [decode(values[index]) for index, decode in decoders]


def _exit_process(code):
    """sys.exit() in a callback ends the process, not just the callback thread."""
    status = 0 if code is None else code if isinstance(code, int) else 1
    try:
        if code not in (None, status):
            sys.stderr.write("%s\n" % (code,))
        atexit._run_exitfuncs()
        sys.stdout.flush()
        sys.stderr.flush()
    finally:
        os._exit(status)


class _CallbackThread(NativeThread):
    """Refers to its driver weakly, so that a driver ends when the program drops it."""

    #: For the exit handler. An entry goes when its thread ends.
    running = set()

    def __init__(self, driver, handle):
        NativeThread.__init__(self, "mesos-callbacks")
        self.driver_handle = handle
        self.driver = weakref.ref(driver, lambda _: handle.close())
        self.exiting = False

    def start(self):
        self.running.add(self)
        NativeThread.start(self)

    def run(self):
        try:
            while self.driver_handle.handle_event(self.dispatch):
                pass
        finally:
            self.running.discard(self)

    def dispatch(self, name, values):
        driver = self.driver()
        if driver is None:
            self.driver_handle.close()
            return
        try:
            driver._invoke_callback(name, values)
        except SystemExit as request:
            self.exiting = True
            _exit_process(request.code)
        except BaseException:
            try:
                sys.stderr.write("Aborting the Mesos driver: %s raised an exception\n%s" % (name, traceback.format_exc()))
            except (EnvironmentError, ValueError):
                pass  # Standard error is closed.
            self.driver_handle.call("abort")


def _callback_threads():
    """A forked child has none of its parent's threads."""
    return [thread for thread in list(_CallbackThread.running) if thread.driver_handle.pid == os.getpid()]


@atexit.register
def _close_drivers():
    """Sends what is still queued, such as the teardown of a stop() without join()."""
    for thread in _callback_threads():
        thread.driver_handle.close()
        thread.join(1)


class Driver(object):
    def __init__(self, callbacks, decoders, constructor, *arguments):
        self.__callbacks, self.__decoders = callbacks, decoders
        self.__handle = Handle(constructor, arguments)
        self.__started = threading.Lock()

    def _call(self, method, *arguments):
        return self.__handle.call(method, *arguments)

    def _invoke_callback(self, name, values):
        getattr(self.__callbacks, name)(self, *self.__decoders[name](values))

    def start(self):
        status = self._call("start")
        if self.__started.acquire(False):
            self.__handle.pid = os.getpid()
            thread = _CallbackThread(self, self.__handle)
            if status == mesos_pb2.DRIVER_ABORTED:
                self.__handle.handle_event(thread.dispatch)  # The reason for the failure.
            else:
                thread.start()
        return status

    def abort(self):
        return self._call("abort")

    def join(self):
        status = mesos_pb2.DRIVER_RUNNING
        while status == mesos_pb2.DRIVER_RUNNING:
            if are_coroutines():
                time.sleep(0.02)  # The others run meanwhile.
                status = self._call("join", [b"0"])
            else:
                status = self._call("join", [_JOIN_MILLISECONDS])
        for thread in _callback_threads():
            # The caller must not exit first, with another status.
            if thread.exiting:
                thread.join(10)
        return status

    def run(self):
        Driver.start(self)
        return Driver.join(self)
