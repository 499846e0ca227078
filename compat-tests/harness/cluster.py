"""Masters and agents of either target, as processes of their own, on free ports, in scratch directories."""
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import time

import pytest

from . import cgroups, deaths, http, old_kernel, secured, timers
from .identity import HOST
from .ports import free_port
from .waiting import eventually

REPOSITORY = pathlib.Path(__file__).resolve().parents[2]
CACHE = REPOSITORY / ".cache"
ORACLE = pathlib.Path(os.environ.get("COMPAT_ORACLE", CACHE / "oracle"))
BIN_DIR = pathlib.Path(os.environ.get("MESOS_BIN_DIR", REPOSITORY / "target" / "debug")).absolute()
HAS_PREFIX = bool(os.environ.get("COMPAT_UPSTREAM_PREFIX"))
#: Has libexec/mesos of a genuine 1.11.0, and perhaps sbin.
INSTALLED = pathlib.Path(os.environ.get("COMPAT_UPSTREAM_PREFIX") or "/nowhere")
HAS_THEIR_DAEMONS = (INSTALLED / "sbin/mesos-agent").exists()
THEIR_HELPERS = INSTALLED / "libexec/mesos"
ORACLE_HELPERS = THEIR_HELPERS if HAS_PREFIX else BIN_DIR  # PyPI's release has none
# Each user has one, because nobody else can write to it.
SCRATCH_NAME = f"mesos-compat-{os.getuid()}".removesuffix("-0")
SCRATCH = pathlib.Path(os.environ.get("COMPAT_SCRATCH", tempfile.gettempdir())) / SCRATCH_NAME


def with_openssl():
    """The environment in which a genuine 1.11.0 has the cryptography that it was built with."""
    if not (CACHE / "openssl-1.0/complete").exists():
        pytest.skip("OpenSSL 1.0 is not installed: see the first lines of the run")
    return {"LD_LIBRARY_PATH": str(CACHE / "openssl-1.0")}


def refuse_prefix():
    """For a case in which Apache's agent can run only our executors or helpers."""
    if HAS_PREFIX:
        pytest.skip("COMPAT_UPSTREAM_PREFIX does not reach this case, which would run our helpers")


def scratch(name):
    """A new empty directory, removed by `Cluster.stop`."""
    SCRATCH.mkdir(parents=True, exist_ok=True)
    return pathlib.Path(tempfile.mkdtemp(prefix=f"{name}-", dir=SCRATCH))


def mounts_below(directory):
    targets = (line.split()[4] for line in pathlib.Path("/proc/self/mountinfo").read_text().splitlines())
    return [target for target in targets if target.startswith(f"{directory}/")]


def plain_environment():
    """The environment without anything that configures a Mesos program, except the secured mode."""
    plain = {k: v for k, v in os.environ.items()
             if not k.upper().startswith(("MESOS_", "LIBPROCESS_", "SSL_"))}
    return plain | secured.tls_variables()


def oracle_environment(**more):
    """Whoever starts a program of Apache Mesos 1.11.0 asks for this."""
    if not (ORACLE / "bin/python").exists():
        pytest.skip("Apache Mesos 1.11.0 is not installed, which needs Python 2.7")
    if secured.ENABLED:
        # The scripts in oracle/ give this credential to their drivers.
        more = more | with_openssl() | {"ORACLE_CREDENTIALS": secured.login(secured.FRAMEWORK)}
    return dict(plain_environment(), LD_LIBRARY_PATH=str(ORACLE / "openssl-stub"), LIBPROCESS_IP=HOST) | more


class Daemon:
    """A started process: `address`, `directory`, log files `stdout` and `stderr` in it."""
    kind: str | None = None
    enter: list[str] = []  # the command that takes it to another machine (harness.hosts)
    restarted_at = 0.0

    def __init__(self, name, port, directory=None):
        self.name, self.port, self.address = name, port, f"127.0.0.1:{port}"
        self.directory = directory or scratch(name)
        self.process = None
        self.is_successor = directory is not None

    def may_recover(self):
        """Whether an earlier process may have used its directory."""
        return self.is_successor or self.process is not None

    def note_end(self):
        if self.kind == "ours" and self.process:
            deaths.note_end(self.name, self.process)

    def spawn(self, command, environment, **popen):
        self.note_end()
        if self.process:
            self.restarted_at = time.time()
        for name in ("stdout", "stderr"):
            if (self.directory / name).exists():
                (self.directory / name).rename(self.directory / f"{name}.{time.time():.0f}")
        with open(self.directory / "stdout", "ab") as out, open(self.directory / "stderr", "ab") as err:
            self.process = subprocess.Popen([str(c) for c in (*self.enter, *command)], env=environment, stdout=out, stderr=err,
                                            start_new_session=True, **popen)
        return self

    def log(self):
        return (self.directory / "stderr").read_text(errors="replace") + (self.directory / "stdout").read_text(errors="replace")

    def alive(self):
        return self.process is not None and self.process.poll() is None

    def check_alive(self):
        if not self.alive():
            ended = f"{self.name} ended with {self.process.returncode}:\n{self.log()[-3000:]}"
            raise deaths.Died(ended) if self.kind == "ours" else AssertionError(ended)

    def until(self, condition, seconds, what):
        def checked():
            self.check_alive()
            return condition()
        return eventually(checked, seconds, f"{self.name}: {what}")

    def until_up(self, condition, seconds, what):
        """Like `until`; a process that does not come up is not left behind."""
        try:
            return self.until(condition, seconds, what)
        except deaths.Died as ended:  # before it was up: a refusal to start, unless it crashed
            self.note_end()
            raise AssertionError(str(ended)) from None
        except BaseException:
            self.kill()
            raise

    def wait_logged(self, text, seconds=60):
        """Each start begins a new log."""
        self.until(lambda: text in self.log(), seconds, f"logs {text!r}")

    def rss_kib(self):
        status = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
        return int(next(l for l in status.splitlines() if l.startswith("VmRSS")).split()[1])

    def signal(self, number):
        self.process.send_signal(number)

    def kill(self):
        """SIGKILL, and wait until it is gone."""
        self.note_end()
        if self.process and self.process.poll() is None:
            self.process.kill()
        if self.process:
            self.process.wait()

    def stop(self):
        self.note_end()
        if self.process and self.process.poll() is None:
            self.process.terminate()
            try:
                self.process.wait(5)
            except subprocess.TimeoutExpired:
                self.kill()
        if self.process and self.process.stdin:
            self.process.stdin.close()

    def reap(self):
        """Ends what agents in this directory started and left behind: executors outlive a killed agent."""
        for process in pathlib.Path("/proc").iterdir():
            try:
                if process.name.isdigit() and b"=%s/" % str(self.directory).encode() in (process / "environ").read_bytes():
                    os.kill(int(process.name), signal.SIGKILL)
            except OSError:
                pass

    def unmount(self):
        """Agents leave their work directory and their CNI directory mounted."""
        for mount in reversed(mounts_below(self.directory)):
            subprocess.run(["umount", "--lazy", "--no-canonicalize", mount], capture_output=True)

    def remove(self):
        self.stop()
        self.unmount()
        deaths.note_panics(self.name, self.directory)
        shutil.rmtree(self.directory, ignore_errors=True)


class OracleMaster(Daemon):
    """A genuine 1.11.0 master, with `agents` in-process agents that use `launcher_dir`."""
    kind = "upstream"

    def __init__(self, agents=0, launcher_dir=None, flags=None, agent_flags=None, port=None, directory=None, environment=None,
                 delegate="master"):
        super().__init__("oracle-master", port or free_port(), directory)
        self.delegate = delegate
        self.agents, self.flags, self.extra = agents, dict(flags or {}, **(agent_flags or {})), environment or {}
        # The helpers of 1.11.0 do not fit the agents of older releases.
        self.is_older = "MESOS_DRIVER_EGGS" in self.extra
        self.launcher_dir = launcher_dir or (BIN_DIR if self.is_older else ORACLE_HELPERS)
        if agents:
            self.flags = dict(dict(launcher="posix", isolation="posix/cpu,posix/mem", systemd_enable_support="false",
                                   launcher_dir=str(self.launcher_dir), hostname="localhost",
                                   agent_subsystems=""), **self.flags)
            if not self.flags["agent_subsystems"]:
                del self.flags["agent_subsystems"]

    def launch(self):
        if cgroups.V2 and (self.flags.get("launcher") == "linux" or "docker" in str(self.flags.get("containerizers"))):
            pytest.skip("Apache Mesos 1.11.0 does not support cgroups v2")
        if str(self.flags.get("launcher_dir")) == str(BIN_DIR) and not self.is_older:
            refuse_prefix()

        # Where it listens is not for this process's flags to say: libprocess is initialised before.
        listen = {"ip", "advertise_ip", "ip6"}
        given = self.flags | secured.oracle_flags(self.flags)
        if self.agents and self.may_recover():
            given |= timers.for_restart(self.kind, given, self.extra)
        flags = {f"{'LIBPROCESS' if k in listen else 'MESOS'}_{k.upper()}": str(v)
                 for k, v in given.items()}
        flags.setdefault("MESOS_HOSTNAME", "localhost")
        flags.setdefault("MESOS_WORK_DIR", str(self.directory / "work"))
        environment = oracle_environment(LIBPROCESS_PORT=str(self.port), **flags, **self.extra)
        return self.spawn([ORACLE / "bin/python", REPOSITORY / "compat-tests/oracle/master.py", self.agents, self.delegate], environment,
                          stdin=subprocess.PIPE, cwd=self.directory)

    def start(self):
        self.launch()
        self.until_up(lambda: "ready " in self.log(), 60, "the keep-alive framework is registered")
        return self

    @property
    def work_dir(self):
        return self.directory / "work"

    def stop(self):
        """Stopping the keep-alive driver would wait for in-process agents; the process is killed instead."""
        self.kill()
        super().stop()


class OurMaster(Daemon):
    """The master under test."""
    kind, program = "ours", BIN_DIR / "mesos-master"
    #: As in the install guide. Apache's master ignores the variable.
    usual_variables = {"MESOS_AGENT_PROXY": "true"}

    def __init__(self, flags=None, port=None, directory=None, environment=None):
        super().__init__("mesos-master", port or free_port(), directory)
        self.flags, self.extra = dict(flags or {}), environment or {}

    @property
    def work_dir(self):
        return self.directory / "work"

    def spawn(self, command, environment, **popen):
        return super().spawn(command, self.usual_variables | environment, **popen)

    def start(self):
        flags = dict(dict(registry="in_memory", hostname="localhost", ip="127.0.0.1", port=self.port, work_dir=self.work_dir), **self.flags)
        flags |= secured.master_flags(flags)
        self.spawn([self.program] + [f"--{k}={v}" for k, v in flags.items()],
                   dict(plain_environment(), **self.extra), cwd=self.directory)
        self.until_up(lambda: http.post_json(self.address, "/api/v1", {"type": "GET_VERSION"}).status == 200, 20, "leads, and has recovered")
        return self


class OurAgent(Daemon):
    """The agent under test; its sandboxes are under `work_dir`."""
    kind, program, launcher_dir = "ours", BIN_DIR / "mesos-agent", BIN_DIR
    on_old_kernel = old_kernel.EVERYWHERE

    def __init__(self, master, flags=None, port=None, directory=None, environment=None):
        super().__init__("mesos-agent", port or free_port(), directory)
        self.master, self.flags, self.extra = master, dict(flags or {}), environment or {}

    @property
    def work_dir(self):
        return self.directory / "work"

    def arguments(self):
        flags = dict(dict(master=self.master, ip="127.0.0.1", port=self.port, work_dir=self.work_dir, hostname="localhost",
                          runtime_dir=self.directory / "run", launcher_dir=self.launcher_dir, launcher="posix",
                          isolation="posix/cpu,posix/mem", systemd_enable_support="false",
                          fetcher_cache_dir=self.directory / "fetch",  # an agent of 1.11.0 empties this when it starts, so none is shared
                          resources=Cluster.RESOURCES), **self.flags)
        flags |= secured.agent_flags(flags)
        return [f"--{k}={v}" for k, v in flags.items()]

    def start(self, wait=True):
        if self.on_old_kernel:
            # OpenSSL sees the real version, and so does not use /dev/urandom in place of getrandom.
            secured.needs_open_cluster("OpenSSL has no entropy on the simulated Linux 3.10")
        environment = dict(plain_environment(), **self.extra)
        generous = timers.for_restart(self.kind, self.flags, environment) if self.may_recover() else {}
        arguments = self.arguments() + [f"--{k}={v}" for k, v in generous.items()]
        self.spawn(old_kernel.PREFIX * self.on_old_kernel + [self.program] + arguments, environment, cwd=self.directory)
        if wait:
            self.until_up(self.registered_with_master, 30, "registered with its master")
        return self

    def state(self):
        return http.get_json(self.address, "/state")

    def wait_registered(self, seconds=30):
        return self.until(lambda: self.registered_with_master(), seconds, "registered with its master")

    def wait_reregistered(self, seconds=60):
        """Reads the agent's log, because the master may still list the previous process as active."""
        self.wait_logged("Re-registered with master", seconds)

    def restart(self, **flags):
        """Kills the agent if it runs, starts it with these changes, and waits until it has reregistered."""
        self.kill()
        self.flags.update(flags)
        self.start(wait=False)
        self.wait_reregistered()

    def registered_with_master(self):
        """Ignores the previous process, which the master lists as active while it tries to resume the link."""
        slaves = http.get_json(self.master, "/master/slaves")["slaves"]
        current = [s for s in slaves if s.get("reregistered_time", s["registered_time"]) >= self.restarted_at]
        return next((s["id"] for s in current if s["pid"].endswith(f":{self.port}") and s["active"]), None)


class OracleAgent(OracleMaster):
    """A genuine 1.11.0 agent that follows `master` (host:port or zk://...); the master of its process never leads."""

    def __init__(self, master, flags=None, **more):
        flags = dict(flags or {}, **{"zk" if master.startswith("zk://") else "master": master})
        super().__init__(agents=1, flags={"registry": "in_memory"}, agent_flags=flags,
                         delegate="slave(1)", **more)
        self.master = master

    def start(self, wait=True):
        self.launch()
        if wait:
            self.wait_registered()
        return self

    @property
    def work_dir(self):
        return self.directory / "work/agents/0/work"

    state, wait_registered, registered_with_master = OurAgent.state, OurAgent.wait_registered, OurAgent.registered_with_master
    wait_reregistered, restart = OurAgent.wait_reregistered, OurAgent.restart


class InstalledMaster(OurMaster):
    """The genuine master of COMPAT_UPSTREAM_PREFIX."""
    kind, program = "upstream", INSTALLED / "sbin/mesos-master"


class InstalledAgent(OurAgent):
    """The genuine agent of COMPAT_UPSTREAM_PREFIX, with its own executors and helpers."""
    kind, program, launcher_dir = "upstream", INSTALLED / "sbin/mesos-agent", THEIR_HELPERS


def under(*prefix, kind=OurAgent):
    """A kind of agent that is started through this command."""
    class Wrapped(kind):
        def spawn(self, command, environment, **popen):
            return super().spawn([*prefix, *command], environment, **popen)
    return Wrapped


def agent_of(target):
    """The kind of agent that can be given any master."""
    return InstalledAgent if target == "upstream" else OurAgent


class Cluster:
    """A master and one agent with real executors; `kind` says whose."""

    HELPERS = ["mesos-executor", "mesos-default-executor", "mesos-containerizer", "mesos-io-switchboard", "mesos-fetcher"]
    # Each part is of this build or of Apache Mesos 1.11.0: (master, agent, directory of executors and helpers).
    # A "genuine" cluster is one process from PyPI; the kinds with an installed part need COMPAT_UPSTREAM_PREFIX.
    KINDS = {"genuine": (OracleMaster, None, ORACLE_HELPERS),
             "ours": (OurMaster, OurAgent, BIN_DIR),
             "mixed": (OracleMaster, OurAgent, BIN_DIR),
             "installed": (InstalledMaster, InstalledAgent, THEIR_HELPERS),
             "their-agent": (OurMaster, InstalledAgent, THEIR_HELPERS),
             "their-helpers": (OurMaster, OurAgent, THEIR_HELPERS)}
    RESOURCES = "cpus:4;mem:4096;disk:10000;ports:[31000-32000]"

    def __init__(self, kind, delegate="master", **agent_flags):
        """`delegate`: whose endpoints a genuine cluster has at the root of its one listener; "slave(1)" for the agent's."""
        self.kind = kind
        master, agent, helpers = self.KINDS[kind]
        agent_flags = dict(dict(resources=self.RESOURCES, attributes="rack:r1;zone:2"), **agent_flags)
        if agent is None:
            self.master = master(agents=1, launcher_dir=helpers, flags={"registry": "in_memory"}, agent_flags=agent_flags, delegate=delegate)
            self.agent, self.agent_work_dir = None, None
        else:
            self.master = master(flags={"registry": "in_memory"})
            self.agent = agent(self.master.address, flags=dict(launcher_dir=helpers, **agent_flags))
            self.agent_work_dir = self.agent.work_dir

    def start(self):
        self.master.start()
        if self.agent:
            self.agent.start()
        else:
            self.master.until_up(lambda: agent_active(self.master.address), 20, "the in-process agent is registered")
            self.agent_work_dir = self.master.work_dir / "agents" / "0" / "work"
        self.agent_id = agent_active(self.master.address)["id"]
        return self

    @property
    def agent_address(self):
        """Where the agent's endpoints are; an in-process agent shares its master's listener."""
        return self.agent.address if self.agent else self.master.address

    @property
    def in_process(self):
        """Whether the agent lives inside the master's process, where some things are different."""
        return self.agent_address == self.master.address

    @property
    def has_their_helpers(self):
        """Whether the executors and helpers are those of Apache Mesos."""
        return self.KINDS[self.kind][2] == THEIR_HELPERS

    def read(self, framework_id, executor_id, file="stdout"):
        """The text of a file of the sandbox, through the agent."""
        path = f"/frameworks/{framework_id}/executors/{executor_id}/runs/latest/{file}"
        response = http.get(self.agent_address, f"/files/download?path={path}")
        assert response.status == 200, f"{path}: {response}"
        return response.text

    def sandbox(self, framework_id, executor_id):
        """Its path, as the agent names it."""
        return self.agent_work_dir / "slaves" / self.agent_id / "frameworks" / framework_id / "executors" / executor_id / "runs" / "latest"

    here = True  # the agent runs on this machine

    def daemons(self):
        return [d for d in (self.agent, self.master) if d]

    @classmethod
    def kinds(cls, target):
        """The kinds that a target is tested on; "guest" is somebody else's cluster."""
        kinds = {"upstream": ["genuine"], "ours": ["ours", "mixed"]}
        installed = {"upstream": ["installed"], "ours": ["their-agent", "their-helpers"]} if INSTALLED.exists() else {}
        possible = [kind for kind in installed.get(target, []) if InstalledAgent.program.exists() or kind == "their-helpers"]
        return kinds.get(target, ["guest"]) + possible

    @classmethod
    def missing(cls, kind):
        """Programs that are not there."""
        master, agent, helpers = cls.KINDS[kind]
        needed = [part.program for part in (master, agent) if hasattr(part, "program")] + [helpers / h for h in cls.HELPERS]
        return [str(p) for p in needed if not p.exists()]


def agent_active(address):
    """The first active agent in the master's /slaves."""
    return next((s for s in http.get_json(address, "/master/slaves")["slaves"] if s["active"]), None)


def start_master(target, **flags):
    """A master of that target with these flags, started."""
    return (OracleMaster(flags={"registry": "in_memory"} | flags) if target == "upstream" else OurMaster(flags=flags)).start()


