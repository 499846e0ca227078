"""Starts a local cluster, runs a task through it, and prints the task's states and its standard output.

    scripts/run [--keep] [COMMAND]

Installs or names missing build tools and builds the programs (dev profile), unless MESOS_BIN_DIR says where they are.
The cluster is a mesos-master with its registry in memory and a mesos-agent with the posix launcher, on free ports of
127.0.0.1. It needs no root, and keeps its files in a new temporary directory.
COMMAND is a shell command (there is a default). With --keep the cluster stays up afterwards and its
addresses are printed; otherwise everything ends. The exit status says whether the task finished.
"""
import json
import os
import pathlib
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request

ROOT = pathlib.Path(__file__).resolve().parents[2]
PACKAGES = ["master", "agent", "cli", "executor", "launch", "standalone"]
# Those that the SDK's tests enable. With fewer, scripts/test would compile the SDK and `mesos` again.
FEATURES = "mesos-sdk/executor,mesos-sdk/tls,mesos-sdk/v0"
PROGRAMS = ["mesos-master", "mesos-agent", "mesos-execute", "mesos-executor", "mesos-containerizer", "mesos-fetcher"]
GREETING = "hello from a Mesos task"
COMMAND = f'echo "{GREETING}" && sleep 0.2'


class Failure(Exception):
    """What went wrong, for people."""


def target_directory() -> pathlib.Path:
    """Cargo's usual one, unless it belongs to another user, as after `sudo scripts/run`."""
    target = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
    if os.access(next(path for path in (target / "debug", target, *target.parents) if os.path.exists(path)), os.W_OK):
        return target
    own = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "mesos-target"
    print(f"{target} is not writable: building in {own}", flush=True)
    return own


def build() -> pathlib.Path:
    target = target_directory()
    packages = [f"--package={package}" for package in PACKAGES] + [f"--features={FEATURES}"]
    if subprocess.run(["cargo", "build", "--locked", "--message-format=short", f"--target-dir={target}", *packages], cwd=ROOT).returncode:
        raise Failure("the programs do not build")
    return target.resolve() / "debug"


def binaries():
    """Where the programs are, built if need be."""
    directory = pathlib.Path(os.environ["MESOS_BIN_DIR"]).resolve() if "MESOS_BIN_DIR" in os.environ else build()
    missing = [name for name in PROGRAMS if not os.access(directory / name, os.X_OK)]
    if missing:
        raise Failure(f"no {', '.join(missing)} in {directory}")
    return directory


def free_port():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


def environment():
    """Ours, without what would configure a Mesos program."""
    return {k: v for k, v in os.environ.items() if not k.startswith(("MESOS_", "LIBPROCESS_"))}


class Daemon:
    def __init__(self, directory, command):
        self.name = pathlib.Path(command[0]).name
        self.log = directory / f"{self.name}.log"
        with open(self.log, "wb") as log:
            # A group of its own: Ctrl-C reaches only this script, which then ends it in order.
            self.process = subprocess.Popen(command, cwd=directory, env=environment(), stdin=subprocess.DEVNULL,
                                            stdout=log, stderr=subprocess.STDOUT, start_new_session=True)

    def check(self):
        if self.process.poll() is not None:
            raise Failure(f"{self.name} ended with {self.process.returncode}")

    def end(self):
        for end in (signal.SIGTERM, signal.SIGKILL):
            if self.process.poll() is not None:
                return
            self.process.send_signal(end)
            try:
                self.process.wait(10)
            except subprocess.TimeoutExpired:
                print(f"{self.name} does not end", file=sys.stderr)


def get(address, path, query=None):
    """A JSON answer."""
    url = f"http://{address}{path}" + ("?" + urllib.parse.urlencode(query) if query else "")
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=10) as response:
        body = response.read()
        return json.loads(body) if body else None


def until(daemons, condition, seconds, what):
    """Waits for something to be true, as long as the daemons live."""
    deadline, last = time.monotonic() + seconds, "no answer"
    while time.monotonic() < deadline:
        for daemon in daemons:
            daemon.check()
        try:
            result = condition()
            if result:
                return result
            last = "not yet"
        except (OSError, ValueError, urllib.error.URLError) as error:
            last = error
        time.sleep(0.05)
    raise Failure(f"waited {seconds} s in vain: {what} ({last})")


def start(directory, bin_directory, daemons):
    """The addresses of a running master and agent."""
    master, agent = (f"127.0.0.1:{free_port()}" for _ in range(2))
    daemons.append(Daemon(directory, [
        str(bin_directory / "mesos-master"), "--registry=in_memory", "--ip=127.0.0.1", "--hostname=localhost",
        f"--port={master.split(':')[1]}", f"--work_dir={directory / 'master'}"]))
    until(daemons, lambda: get(master, "/health") is None, 30, "the master answers")
    daemons.append(Daemon(directory, [
        str(bin_directory / "mesos-agent"), f"--master={master}", "--ip=127.0.0.1", "--hostname=localhost",
        f"--port={agent.split(':')[1]}", f"--work_dir={directory / 'agent'}", f"--runtime_dir={directory / 'runtime'}",
        f"--fetcher_cache_dir={directory / 'fetch'}", "--launcher=posix", f"--launcher_dir={bin_directory}", "--systemd_enable_support=false"]))
    until(daemons, lambda: any(a["active"] for a in get(master, "/slaves")["slaves"]), 30, "the agent registers")
    return master, agent


def frameworks(state):
    return state["frameworks"] + state["completed_frameworks"]


def find_task(master):
    """The one task, as the master shows it."""
    tasks = [task for framework in frameworks(get(master, "/master/state"))
             for task in framework["tasks"] + framework["completed_tasks"]]
    return tasks[0] if tasks else None


def sandbox_file(agent, name):
    """A file of the one executor's sandbox, through the agent."""
    executors = [executor for framework in frameworks(get(agent, "/state"))
                 for executor in framework["executors"] + framework["completed_executors"]]
    path, text = executors[0]["directory"] + "/" + name, ""
    while True:
        piece = get(agent, "/files/read", {"path": path, "offset": len(text.encode()), "length": 65536})["data"]
        if not piece:
            return text
        text += piece


def run_task(bin_directory, daemons, master, agent, command):
    """Whether the task finished."""
    execute = subprocess.Popen(
        [str(bin_directory / "mesos-execute"), f"--master={master}", "--name=hello", f"--command={command}",
         "--resources=cpus:0.1;mem:32"],
        env=dict(environment(), LIBPROCESS_IP="127.0.0.1"), stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, encoding="utf-8", errors="replace")
    try:
        output, _ = execute.communicate(timeout=120)
    except subprocess.TimeoutExpired:
        execute.kill()
        output, _ = execute.communicate()
        print(output, end="")
        raise Failure("mesos-execute did not end within 120 s")
    print("mesos-execute:")
    print("".join(f"  {line}\n" for line in output.splitlines()), end="")
    task = until(daemons, lambda: find_task(master), 10, "the master knows the task")
    states = [status["state"] for status in task["statuses"]] or [task["state"]]
    print(f"states: {' '.join(states)}")
    stdout = sandbox_file(agent, "stdout")
    print("stdout:")
    print("".join(f"  {line}\n" for line in stdout.splitlines()), end="")
    if task["state"] != "TASK_FINISHED":
        raise Failure(f"the task ended as {task['state']}")
    if execute.returncode:
        raise Failure(f"mesos-execute ended with {execute.returncode}")
    if command == COMMAND and GREETING not in stdout:
        raise Failure("the task's output is not in its sandbox")


def tell(directory, daemons, master, agent):
    print(f"master: http://{master}/state")
    print(f"agent:  http://{agent}/state")
    print(f"files:  {directory}")
    print("end it: kill " + " ".join(str(daemon.process.pid) for daemon in reversed(daemons)))


def print_next_step(bin_directory: pathlib.Path, master: str = "") -> None:
    """`master` is the address of the cluster, if that still runs."""
    print("\nNext, run a task of your own:\n")
    print(f'  export PATH={shlex.quote(str(bin_directory))}:"$PATH"')
    if master:
        print(f"  mesos --master={master} run -- echo hello")
    else:
        print("  mesos-local --ip=127.0.0.1 --quiet &")
        print("  mesos run -- echo hello")


def main():
    arguments = sys.argv[1:]
    if arguments in (["-h"], ["--help"]):
        print(__doc__, end="")
        return 0
    keep = "--keep" in arguments
    arguments = [a for a in arguments if a != "--keep"]
    if len(arguments) > 1 or any(a.startswith("-") for a in arguments):
        sys.exit(__doc__)
    command = arguments[0] if arguments else COMMAND
    # SIGTERM ends the cluster as Ctrl-C does.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    daemons, directory, good = [], None, False
    try:
        bin_directory = binaries()
        directory = pathlib.Path(tempfile.mkdtemp(prefix="mesos-run-"))
        master, agent = start(directory, bin_directory, daemons)
        run_task(bin_directory, daemons, master, agent, command)
        good = True
        if keep:
            tell(directory, daemons, master, agent)
            print_next_step(bin_directory, master)
            return 0
    except (Failure, OSError, ValueError, LookupError) as failure:
        print(f"FAILED: {failure}", file=sys.stderr)
    except KeyboardInterrupt:
        print("interrupted", file=sys.stderr)
    finally:
        if not (good and keep):
            for daemon in reversed(daemons):
                daemon.end()
    sys.stdout.flush()
    if good:
        shutil.rmtree(directory, ignore_errors=True)
        print("the task finished")
        print_next_step(bin_directory)
        return 0
    for daemon in daemons:
        print(f"--- end of {daemon.log}", file=sys.stderr)
        print("\n".join(daemon.log.read_text(errors="replace").splitlines()[-30:]), file=sys.stderr)
    return 1


if __name__ == "__main__":
    sys.exit(main())
