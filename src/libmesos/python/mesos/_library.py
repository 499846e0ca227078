"""The ctypes binding of mesos/driver.h."""

import ctypes
import os
from ctypes import POINTER, c_char, c_char_p, c_int, c_size_t, c_void_p

_ERROR_SIZE = 512


class _Value(ctypes.Structure):
    _fields_ = [("position", c_size_t), ("data", POINTER(c_char)), ("size", c_size_t)]


class _Argument(ctypes.Structure):
    """A mesos_value that takes a byte string without a cast. A read would stop at a zero byte."""

    _fields_ = [("position", c_size_t), ("data", c_char_p), ("size", c_size_t)]


class _Event(ctypes.Structure):
    _fields_ = [("name", c_char_p), ("values", POINTER(_Value)), ("count", c_size_t)]


_ARGUMENTS = [POINTER(_Argument), c_size_t, c_char_p]
_FUNCTIONS = {
    "mesos_scheduler_driver_new": (c_void_p, _ARGUMENTS),
    "mesos_executor_driver_new": (c_void_p, _ARGUMENTS),
    "mesos_driver_call": (c_int, [c_void_p, c_char_p] + _ARGUMENTS),
    "mesos_driver_next_event": (POINTER(_Event), [c_void_p]),
    "mesos_event_free": (None, [POINTER(_Event)]),
    "mesos_driver_destroy": (None, [c_void_p]),
}


def _candidates():
    for path in filter(None, map(os.environ.get, ["MESOS_NATIVE_LIBRARY", "MESOS_NATIVE_JAVA_LIBRARY"])):
        directory, name = os.path.split(path)
        # Agents name libmesos-1.11.0.so, which on an upgraded machine is Apache's library.
        if name.startswith("libmesos-1."):
            yield os.path.join(directory, "libmesos.so")
        yield path
    yield "libmesos.so"


def _load():
    failures = []
    for path in _candidates():
        try:
            library = ctypes.CDLL(path)
            for name, signature in _FUNCTIONS.items():
                function = getattr(library, name)
                function.restype, function.argtypes = signature
            return library
        except (OSError, AttributeError) as error:
            failures.append(str(error))
    raise ImportError("Found no libmesos.so with the C driver interface. Install the mesos package, or set "
                      "MESOS_NATIVE_LIBRARY to the library's path. Tried: " + "; ".join(failures))


def text(data):
    """Converts bytes to the `str` of this Python version."""
    return data if str is bytes else data.decode("utf-8", "replace")


def _invoke(function, leading, arguments):
    """Each argument is a list of byte strings."""
    values = [(position, data, len(data))
              for position, argument in enumerate(arguments) for data in argument]
    error = ctypes.create_string_buffer(_ERROR_SIZE)
    result = function(*leading + [(_Argument * len(values))(*values), len(values), error])
    if result in (None, -1):
        raise ValueError(text(error.value))
    return result


class Handle(object):
    """Owns a mesos_driver."""

    _pointer = None

    def __init__(self, constructor, arguments):
        self.pid = os.getpid()
        self._library = _load()
        self._pointer = _invoke(getattr(self._library, constructor), [], arguments)

    def call(self, method, *arguments):
        return _invoke(self._library.mesos_driver_call, [self._pointer, method.encode()], arguments)

    def handle_event(self, handler):
        """Calls handler(name, values) for the next event. Returns False if there are no more."""
        pointer = self._library.mesos_driver_next_event(self._pointer)
        if not pointer:
            return False
        event = pointer.contents
        handler(text(event.name), [value.data[:value.size] for value in event.values[:event.count]])
        self._library.mesos_event_free(pointer)
        return True

    # A forked child has none of the driver's threads, so it must not wait for them. `getpid` is bound early because
    # Python 2 clears module globals at exit.
    def close(self, getpid=os.getpid):
        if self.pid == getpid():
            self._library.mesos_driver_call(self._pointer, b"close", None, 0, None)

    def __del__(self, getpid=os.getpid):
        if self._pointer and self.pid == getpid():
            self._library.mesos_driver_destroy(self._pointer)
