"""Gives in-process agents of master.py the volume GID manager that the daemon creates for --volume_gid_range. "local" mode passes none."""
import ctypes

import election

MYPY = False
if MYPY:
    from collections.abc import Callable  # noqa: F401

SLAVE = "_ZN5mesos8internal5slave"
CREATE_MANAGER = SLAVE + "16VolumeGidManager6createERKNS1_5FlagsE"
CREATE_CONTAINERIZER = (SLAVE + "13Containerizer6createERKNS1_5FlagsEbPNS1_7FetcherEPNS1_16GarbageCollectorEPNS_14SecretResolverE"
                        "PNS1_16VolumeGidManagerEPNS0_20PendingFutureTrackerEPNS1_9CSIServerE")
CONSTRUCT_AGENT = SLAVE + (
    "5SlaveC1ERKNSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEEERKNS1_5FlagsEPNS_6master8detector14MasterDetectorEPNS1_13Containeri"
    "zerEPNS0_5FilesEPNS1_16GarbageCollectorEPNS1_23TaskStatusUpdateManagerEPNS_5slave17ResourceEstimatorEPNSQ_13QoSControllerEPNS_15Se"
    "cretGeneratorEPNS1_16VolumeGidManagerEPNS0_20PendingFutureTrackerEON7process5OwnedINS1_9CSIServerEEERK6OptionINS11_7network8intern"
    "al6SocketINS17_4unix7AddressEEEERKS16_IPNS_10AuthorizerEE"
)


def intercept(libmesos, name, count, change):
    # type: (ctypes.CDLL, str, int, Callable[[list[ctypes.c_void_p]], None]) -> None
    """The first call of a function with `count` word-sized arguments gets them as `change` leaves them."""
    address = ctypes.cast(getattr(libmesos, name), ctypes.c_void_p)
    original = ctypes.string_at(address, 12)

    def once(*given):
        # type: (*int) -> None
        ctypes.memmove(address, original, len(original))
        arguments = [ctypes.c_void_p(argument) for argument in given]
        change(arguments)
        election.call(libmesos, name, *arguments)

    election.replace(libmesos, name, [ctypes.c_void_p] * count, once)


def as_in_the_daemon(libmesos):
    # type: (ctypes.CDLL) -> None
    result = (ctypes.c_void_p * 16)()  # Try<VolumeGidManager*>: a state, then the pointer

    def for_containerizer(arguments):
        # type: (list[ctypes.c_void_p]) -> None
        election.call(libmesos, CREATE_MANAGER, result, arguments[1])
        arguments[6] = ctypes.c_void_p(result[1])

    def for_agent(arguments):
        # type: (list[ctypes.c_void_p]) -> None
        arguments[11] = ctypes.c_void_p(result[1])

    intercept(libmesos, CREATE_CONTAINERIZER, 9, for_containerizer)
    intercept(libmesos, CONSTRUCT_AGENT, 16, for_agent)
