"""The tutorial, typed into one shell as written, on a machine without a network. A local registry stands in for Docker Hub."""

import contextlib
import ctypes
import pwd
import re
import subprocess
import tarfile

import pytest

from formats.machine import NEW_NETWORK, own_network
from harness import http, plain_image
from harness.cluster import BIN_DIR, Cluster
from harness.hosts import ENVIRONMENT, Host
from harness.scripted_registry import Registry, layer, special
from harness.shown_output import Step, steps, without_run_progress
from harness.waiting import eventually
from suites.tools.support.terminal import PROGRAMS

pytestmark = [
    pytest.mark.ours_only("the manual is ours"),
    pytest.mark.needs("mesos", "mesos-local", "mesos-agent", *Cluster.HELPERS),
    pytest.mark.skipif(bool(plain_image.why_not()), reason=str(plain_image.why_not())),
]
#: A replica can start on either agent.
VARYING = [r"(agent2\.)?localhost"]


class Reader:
    def __init__(self, shell, output, user):
        self.shell = shell
        self.user = user
        self.output = output
        self.steps = []

    def enter(self, label, until="", meanwhile=lambda: None):
        """Types the next block, and returns what is printed until it has ended and `until` has appeared."""
        step = self.steps.pop(0)
        script = step.script
        assert step.label == label
        start = len(self.output.read_text())
        # Otherwise `mesos run` would take the shell's own input for piped data, and warn.
        typed = f"{{\n{script}}} </dev/null\necho END OF {label}"
        # At its prompt, a reader's shell forgets the jobs that have ended.
        print("jobs >/dev/null", file=self.shell.stdin)
        print(typed, file=self.shell.stdin, flush=True)

        def printed():
            assert self.shell.poll() is None, f"a command failed in:\n{script}"
            meanwhile()
            text = self.output.read_text()[start:]
            return f"END OF {label}" in text and until in text and text

        text = eventually(printed, 180, label, interval=0.2).replace(f"END OF {label}\n", "")
        return step.check(without_run_progress(text), varying=VARYING, any_order=True)

    def serving(self):
        """How many of the logged addresses return the page."""
        count = 0
        for port in set(re.findall(r"is starting on \S+:(\d+)", self.output.read_text())):
            with contextlib.suppress(OSError, EOFError):
                count += http.get(f"127.0.0.1:{port}", "/").text == f"hello from port {port}\n"
        return count


@pytest.fixture
def reader(tmp_path, user):
    with own_network(), contextlib.ExitStack() as stack:
        host = Host("master1", shared=[BIN_DIR])
        stack.callback(host.remove)
        # The reader has tried the README's cluster without root.
        host.run("rm -rf /tmp/mesos /tmp/mesos-[0-9]* /tmp/mesos-agent2*")
        host.run("install -d -o nobody /tmp/mesos /tmp/mesos/work")
        host.run(f"mkdir -p {PROGRAMS}; mount --bind {BIN_DIR.resolve()} {PROGRAMS}")
        host.run(f"chown {user} ~")
        group = pwd.getpwnam(user).pw_gid
        login = ["setpriv", f"--reuid={user}", f"--regid={group}", "--init-groups"]
        with open(f"/proc/{host.pid}/ns/net") as network:
            assert ctypes.CDLL(None).setns(network.fileno(), NEW_NETWORK) == 0
        registry = stack.enter_context(Registry())
        links = b"".join(special(f"bin/{name}", tarfile.SYMTYPE, linkname="sh") for name in ("ls", "httpd"))
        registry.publish("busybox", registry.manifest(links + layer({"only-in-the-image": b""})))
        environment = ENVIRONMENT | {"PATH": f"{PROGRAMS}:{ENVIRONMENT['PATH']}", "MESOS_DOCKER_REGISTRY": f"http://{registry.address}"}
        output = tmp_path / "output"
        with output.open("a") as file:
            shell = subprocess.Popen([*host.enter, *login, "bash", "-e"], env=environment, stdin=subprocess.PIPE, stdout=file, stderr=file, text=True)
        yield Reader(shell, output, user)
        print(output.read_text())
    shell.communicate()


def start_cluster(reader):
    reader.steps = steps("tutorial.md")
    reader.enter("cluster", until="-- echo hello\n")


def follow(reader):
    """The blocks after the first."""
    assert "hello" in reader.enter("task").splitlines()
    failure = reader.enter("failure")
    assert "DB_URL is not set\nexit status 3\n" in failure and "TASK_FAILED" in failure
    if reader.user == "root":
        image = reader.enter("image")
        assert "hello from the image" in image and "only-in-the-image" in image and "rootfs" not in image
    else:
        assert reader.steps.pop(0).label == "image"
    reader.enter("agent")
    service = reader.enter("service", until="3/3 healthy")
    assert "healthy on localhost:" in service and "healthy on agent2.localhost:" in service
    assert reader.serving() == 3
    shown = reader.enter("inspect")
    assert "web." in shown and "Addresses:" in shown
    samples = []
    assert "was killed:" in reader.enter("drain", meanwhile=lambda: samples.append(reader.serving()))
    assert min(samples) >= 1 and samples[-1] == 3
    reader.enter("cleanup", until="Service web was torn down")
    eventually(lambda: reader.serving() == 0)
    assert reader.steps == []


@pytest.mark.parametrize("user", ["nobody"])
def test_the_tutorial_reaches_its_drain_without_root(reader):
    start_cluster(reader)
    follow(reader)


@pytest.mark.parametrize("user", ["root"])
def test_the_tutorial_leads_to_three_replicas_and_a_drain_without_an_outage(reader):
    """It does so a second time too, and leaves a cluster that the next guide can use."""
    for _ in range(2):
        start_cluster(reader)
        follow(reader)

    start_cluster(reader)
    (start,) = (step for step in steps("guides/service-commands.md") if step.label == "start")
    script = start.script.replace("busybox:1.36", "busybox").rstrip()
    reader.steps = [Step(start.page, start.label, f"{script} &\n")]
    reader.enter("start", until="2/2 healthy")
    assert "to reregister" not in reader.output.read_text()
