"""Lets the 1.11.0 master of master.py take part in an election.

libmesos has all with which the daemon elects a leader and finds the replicas of other masters, but its in-process master is
given a contender, a detector and a log that stand alone. `take_part` makes libmesos build the ones for ZooKeeper in their
place, with the arguments that the daemon gives them. In-process agents follow the elected leader too; the keep-alive driver
goes on knowing only the master of its own process.

MESOS_ZK (zk://[user:password@]host:port,.../path), MESOS_ZK_SESSION_TIMEOUT (whole seconds) and MESOS_QUORUM say how.
Without MESOS_QUORUM the master does not contend: then the process is as good as an agent alone. So it is after `follow`, which gives
in-process agents one master for good (MESOS_MASTER, host:port), without ZooKeeper.
"""
import ctypes
import os
import re
import struct

STRING = "RKNSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEEE"
pointer, integer, flag = ctypes.c_void_p, ctypes.c_int, ctypes.c_bool
kept = []


class String(ctypes.Structure):
    """The memory layout of libstdc++'s string."""
    _fields_ = [("data", ctypes.c_void_p), ("size", ctypes.c_size_t), ("inline", ctypes.c_char * 16)]

    def __init__(self, text=""):
        buffer = ctypes.create_string_buffer(text)
        kept.append(buffer)
        ctypes.Structure.__init__(self, data=ctypes.addressof(buffer), size=len(text))


class Authentication(ctypes.Structure):
    """Option<zookeeper::Authentication>: a state (0 = some) and its two strings."""
    _fields_ = [("state", ctypes.c_int), ("scheme", String), ("credentials", String)]


class Url(ctypes.Structure):
    _fields_ = [("authentication", Authentication), ("servers", String), ("path", String)]


def make_writable(address):
    """The code at that address, in memory."""
    if ctypes.CDLL(None).mprotect(pointer(address & ~4095), 8192, 7):
        raise OSError("mprotect")


def replace(libmesos, name, arguments, function):
    """From now on who calls that function of libmesos calls this one (x86-64)."""
    redirect(getattr(libmesos, name), ctypes.CFUNCTYPE(None, *arguments)(function))


def redirect(original, callback):
    """Makes a C function jump to a ctypes callback (x86-64)."""
    kept.append(callback)
    address = ctypes.cast(original, pointer).value
    make_writable(address)
    # mov rax, callback; jmp rax
    ctypes.memmove(address, b"\x48\xb8" + struct.pack("<Q", ctypes.cast(callback, pointer).value) + b"\xff\xe0", 12)


def call(libmesos, name, *arguments):
    function = getattr(libmesos, name)
    function.restype = None
    function(*arguments)


def follow(libmesos):
    leader, detector = (ctypes.c_uint64 * 64)(), "_ZN5mesos6master8detector24StandaloneMasterDetector"
    call(libmesos, "_ZN7process4UPIDC1E" + STRING, leader, ctypes.byref(String("master@" + os.environ["MESOS_MASTER"])))

    def appoint(this, info):
        """StandaloneMasterDetector::appoint(const Option<MasterInfo>&): one that knows another leader takes its place in memory."""
        call(libmesos, detector + "C1ERKN7process4UPIDE", pointer(this), leader)
    replace(libmesos, detector + "7appointERK6OptionINS_10MasterInfoEE", [pointer, pointer], appoint)


def take_part(libmesos):
    credentials, servers, path = re.match(r"zk://(?:([^/]*)@)?([^/@]+)(/.+)", os.environ["MESOS_ZK"]).groups()
    authentication = Authentication(0, String("digest"), String(credentials)) if credentials else Authentication(1)
    url = Url(authentication, String(servers), String(path))
    replicas = String(path + "/log_replicas")
    seconds = re.match(r"(\d+)secs$", os.environ.get("MESOS_ZK_SESSION_TIMEOUT", "10secs")).group(1)
    timeout = ctypes.c_int64(int(seconds) * 10 ** 9)

    def initialize_contender(this, info):
        """StandaloneMasterContender::initialize(const MasterInfo&): another contender takes its place in memory."""
        contender = "_ZN5mesos6master9contender24ZooKeeperMasterContender"
        call(libmesos, contender + "C1ERKN9zookeeper3URLERK8Duration", pointer(this), ctypes.byref(url), ctypes.byref(timeout))
        call(libmesos, contender + "10initializeERKNS_10MasterInfoE", pointer(this), pointer(info))

    def appoint(this, info):
        """StandaloneMasterDetector::appoint(const Option<MasterInfo>&): another detector takes its place in memory."""
        call(libmesos, "_ZN5mesos6master8detector23ZooKeeperMasterDetectorC1ERKN9zookeeper3URLERK8Duration",
             pointer(this), ctypes.byref(url), ctypes.byref(timeout))

    def construct_log(this, quorum, directory, nobody, initialize, metrics):
        """Log::Log(int, const string&, const set<UPID>&, bool, const Option<string>&)"""
        call(libmesos, "_ZN5mesos3log3LogC1Ei" + STRING + "S9_RK8DurationS9_RK6OptionIN9zookeeper14AuthenticationEEbRKSD_IS7_E",
             pointer(this), int(os.environ["MESOS_QUORUM"]), pointer(directory), ctypes.byref(url.servers), ctypes.byref(timeout),
             ctypes.byref(replicas), ctypes.byref(url.authentication), initialize, pointer(metrics))

    replace(libmesos, "_ZN5mesos6master8detector24StandaloneMasterDetector7appointERK6OptionINS_10MasterInfoEE",
            [pointer, pointer], appoint)
    if "MESOS_QUORUM" not in os.environ:
        return
    replace(libmesos, "_ZN5mesos6master9contender25StandaloneMasterContender10initializeERKNS_10MasterInfoE",
            [pointer, pointer], initialize_contender)
    replace(libmesos, "_ZN5mesos3log3LogC1Ei" + STRING + "RKSt3setIN7process4UPIDESt4lessISC_ESaISC_EEbRK6OptionIS7_E",
            [pointer, integer, pointer, pointer, flag, pointer], construct_log)
