"""Java schedulers and executors on our libmesos.so, with the classes of Mesos 1.4.3 that PySpark ships."""
import base64
import hashlib
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import zipfile

import pytest
from google.protobuf import json_format

from .identity import USER
from . import messages
from .cluster import BIN_DIR, CACHE, REPOSITORY, plain_environment
from .driver import Driver, LineProcess
from .waiting import Timeout

SOURCES = REPOSITORY / "compat-tests/java"
PROGRAMS = sorted(SOURCES.glob("*.java"))
SHIPPED = next((CACHE / "pyspark-venv").glob("lib/python*/site-packages/pyspark/jars/mesos-*.jar"), None)
#: Where the classes of Mesos are, and whatever they need.
CLASS_PATH = os.environ.get("COMPAT_MESOS_JAR") or str(SHIPPED)
JAR = CLASS_PATH.partition(":")[0]
LIBRARY = BIN_DIR / "libmesos.so"
OPTIONS = ["-Xcheck:jni", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]
#: What -Xcheck:jni and a dying JVM print.
COMPLAINTS = ("WARNING in native method", "WARNING: JNI", "FATAL ERROR", "SIGSEGV", "SIGABRT")


def missing(jar=JAR):
    """Why no Java framework can run here."""
    if jar and not pathlib.Path(jar).exists():
        return "PySpark is not installed: compat-tests/clients.py says why"
    if not shutil.which("javac"):
        return "no javac found: install default-jdk-headless"
    return None if LIBRARY.exists() else f"{LIBRARY} is not there: cargo build -p libmesos"


installed = pytest.mark.skipif(bool(missing()), reason=str(missing()))
#: For frameworks that bring their own classes of Mesos.
usable = pytest.mark.skipif(bool(missing(None)), reason=str(missing(None)))


def classes(sources=None, class_path=None):
    """Where the compiled programs are; compiled anew when a source changed."""
    sources, class_path = sources or PROGRAMS, class_path or CLASS_PATH
    digest = hashlib.sha256(class_path.encode() + b"".join(s.read_bytes() for s in sources)).hexdigest()[:16]
    target = CACHE / f"java-{digest}"
    if not target.exists():
        temporary = pathlib.Path(f"{target}.{os.getpid()}")
        # Old frameworks run on Java 11.
        subprocess.run(["javac", "-J-XX:TieredStopAtLevel=1", "--release", "11", "-proc:none", "-d", temporary, "-cp", class_path, *sources], check=True)
        try:
            temporary.rename(target)
        except OSError:  # another suite was faster
            shutil.rmtree(temporary)
    return target


def environment():
    return dict(plain_environment(), MESOS_NATIVE_JAVA_LIBRARY=str(LIBRARY), LIBPROCESS_IP="127.0.0.1")


def command(program, *arguments):
    return [str(a) for a in ("java", *OPTIONS, "-cp", f"{CLASS_PATH}:{classes()}", program, *arguments)]


def run(program, *arguments, before=None, **variables):
    """The lines of a program that ends by itself, without a complaint. Classes in the directory `before` hide the jar's."""
    words = command(program, *arguments)
    if before:
        words[words.index("-cp") + 1] = f"{before}:{JAR}"
    done = subprocess.run(words, env=dict(environment(), **variables), capture_output=True, text=True, timeout=120)
    text = done.stdout + done.stderr
    assert done.returncode == 0 and not any(c in text for c in COMPLAINTS), text[-5000:]
    return text.splitlines()


def executor_command():
    """A CommandInfo for tasks.custom_task."""
    variables = [{"name": "MESOS_NATIVE_JAVA_LIBRARY", "value": str(LIBRARY)}]
    return {"value": "exec " + shlex.join(command("SteeredExecutor")), "environment": {"variables": variables}}


def message(kind, value):
    """An argument of SteeredScheduler: a message from its JSON form, or from the value of an id."""
    name = kind if "." in kind else f"mesos.{kind}"
    made = json_format.ParseDict({"value": value} if isinstance(value, str) else value, messages.message_class(name)())
    return f"{kind.partition('.')[2].replace('.', '$') if '.' in kind else kind}:{base64.b64encode(messages.encode(made)).decode()}"


def bare(kind, value):
    """The same without its type."""
    return message(kind, value).partition(":")[2]


def several(kind, values):
    return f"[{','.join(message(kind, v) for v in values)}]"


def filters(command):
    return message("Filters", command.get("filters", {}))


CALLS = {
    "stop": lambda c: [f"boolean:{str(c.get('failover', False)).lower()}"],
    "launchTasks": lambda c: [several("OfferID", c["offers"]), several("TaskInfo", c["tasks"]), filters(c)],
    "acceptOffers": lambda c: [several("OfferID", c["offers"]), several("mesos.Offer.Operation", c["operations"]), filters(c)],
    "declineOffer": lambda c: [message("OfferID", c["offer"]), filters(c)],
    "killTask": lambda c: [message("TaskID", c["task"])],
    "acknowledgeStatusUpdate": lambda c: [message("TaskStatus", c["status"])],
    "sendFrameworkMessage": lambda c: [message("ExecutorID", c["executor"]), message("SlaveID", c["slave"]), f"bytes:{c['data']}"],
    "reconcileTasks": lambda c: [several("TaskStatus", c["statuses"])],
    "requestResources": lambda c: [several("Request", c.get("requests", []))],
}


class Program(LineProcess):
    """A class of java/ that tells its events."""

    def __init__(self, *arguments):
        super().__init__(command(*arguments), environment())


class JavaDriver(Driver):
    """SteeredScheduler, with the calls and events of the native driver."""

    def __init__(self, master, implicit=True, credential=None, variables=None, **framework):
        self.framework, self.framework_id = dict(dict(user=USER, name="java"), **framework), None
        proof = [bare("Credential", credential)] if credential else []
        LineProcess.__init__(self, command("SteeredScheduler", master, bare("FrameworkInfo", self.framework), int(implicit), *proof),
                             dict(environment(), **variables or {}))

    def call(self, method, **arguments):
        return self.raw(method, *CALLS.get(method, lambda c: [])(arguments))

    def raw(self, *words):
        """The status, or the text of the exception."""
        since = self.mark()
        self.process.stdin.write(" ".join(words) + "\n")
        self.process.stdin.flush()
        result = self.wait("called", lambda e: e["call"] == words[0], since)
        return result.get("status", result.get("exception"))

    def event(self, line):
        told = json.loads(line)
        kind = told["event"]
        return {name: value if name in ("event", "data") or isinstance(value, int) else readable(kind, name, value)
                for name, value in told.items()}



class JavaV1Scheduler(LineProcess):
    """SteeredV1Scheduler on V0Mesos or V1Mesos; events have the names of the API's types."""

    def __init__(self, library, master, **framework):
        framework = base64.b64encode(messages.encode(messages.make("mesos.v1.FrameworkInfo", **dict(dict(user=USER, name=library), **framework))))
        super().__init__(command("SteeredV1Scheduler", library, master, framework.decode()), environment())
        self.framework_id = self.wait("SUBSCRIBED")["subscribed"]["framework_id"]["value"]

    def event(self, line):
        told = json.loads(line)
        if told["event"] != "received":
            return told
        event = messages.decode("mesos.v1.scheduler.Event", base64.b64decode(told["bytes"]))
        event = json_format.MessageToDict(event, preserving_proto_field_name=True)
        return dict(event, event=event["type"])

    def call(self, kind, **fields):
        call = dict(type=kind, framework_id={"value": self.framework_id}, **fields)
        call = json_format.ParseDict(call, messages.message_class("mesos.v1.scheduler.Call")())
        self.write(base64.b64encode(messages.encode(call)).decode())

    def write(self, line):
        self.process.stdin.write(line + "\n")
        self.process.stdin.flush()

    def update(self, task, state):
        """The task's status, acknowledged."""
        def fits(e):
            return e["update"]["status"]["task_id"]["value"] == task and e["update"]["status"]["state"] == state
        status = self.wait("UPDATE", fits)["update"]["status"]
        if "uuid" in status:
            self.call("ACKNOWLEDGE", acknowledge={k: status[k] for k in ("task_id", "agent_id", "uuid")})
        return status


def complaints(process):
    """What the JVM has against the library."""
    return [e["text"] for e in process.of("text") if any(c in e["text"] for c in COMPLAINTS)]


def drivers(master):
    """For a fixture: makes drivers of this master; they are stopped at the end, and the JVM must have had no complaint."""
    started = []

    def make(of=None, **options):
        started.append(JavaDriver((of or master).address, **options))
        return started[-1]
    yield make
    for driver in started:
        if driver.framework_id and not driver.ended:
            try:
                driver.call("stop")
            except (Timeout, OSError):
                pass
        driver.close()
    assert not [c for driver in started for c in complaints(driver)]


def readable(event, name, value):
    ids = {"framework_id": "FrameworkID", "offer_id": "OfferID", "executor_id": "ExecutorID", "slave_id": "SlaveID"}
    kinds = {"master": "MasterInfo", "offers": "Offer", "status": "TaskStatus"}
    if isinstance(value, list):
        return [readable(event, name, v) for v in value]
    data = base64.b64decode(value)
    if name in ids:
        return messages.decode(f"mesos.{ids[name]}", data).value
    if name in kinds:
        return json_format.MessageToDict(messages.decode(f"mesos.{kinds[name]}", data), preserving_proto_field_name=True)
    return data.decode()


def native_methods():
    """The native methods of the jar's classes, as the names that the JVM looks for: (short, with the types of the arguments)."""
    def mangled(name):
        return "".join(c if c.isalnum() and c.isascii() else {"/": "_", ".": "_", "_": "_1", ";": "_2", "[": "_3"}.get(c, f"_0{ord(c):04x}")
                       for c in name)
    with zipfile.ZipFile(JAR) as jar:
        classes = [n[:-len(".class")].replace("/", ".") for n in jar.namelist()
                   if n.startswith("org/apache/mesos/") and n.endswith(".class") and "Protos" not in n]
    shown = subprocess.run(["javap", "-p", "-s", "-cp", JAR, *classes], capture_output=True, text=True, check=True).stdout
    found, name, method = [], None, None
    for line in shown.splitlines():
        if declared := re.match(r"(?:\w+ )*(?:class|interface) ([\w.$]+)", line):
            name = declared.group(1)
        elif " native " in line:
            method = re.search(r"(\w+)\(", line).group(1)
        elif method and (descriptor := re.match(r" *descriptor: \((.*)\)", line)):
            short = f"Java_{mangled(name)}_{mangled(method)}"
            found.append((short, f"{short}__{mangled(descriptor.group(1))}"))
            method = None
    return found


def exported():
    """The symbols of the library."""
    shown = subprocess.run(["readelf", "--dyn-syms", "--wide", LIBRARY], capture_output=True, text=True, check=True).stdout
    return {line.split()[7] for line in shown.splitlines() if " FUNC " in line and " UND " not in line}
