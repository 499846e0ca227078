"""The tutorial's `mesos` commands on three machines that followed tls-and-acls.md as written."""

import contextlib
import json
import re
import shutil
import tarfile

import pytest

from formats.machine import own_network
from harness import plain_image
from harness.cluster import BIN_DIR, REPOSITORY, Cluster
from harness.hosts import Host
from harness.images import forge
from harness.shown_output import step, steps, without_run_progress
from harness.waiting import eventually
from suites.tools.support.secured_hosts import wait_for_agents

pytestmark = [
    pytest.mark.ours_only("the manual is ours"),
    pytest.mark.needs("mesos", "mesos-execute", "mesos-master", "mesos-agent", *Cluster.HELPERS),
    pytest.mark.needs("mesos-preflight"),
    pytest.mark.skipif(bool(plain_image.why_not()), reason=str(plain_image.why_not())),
]
PROGRAMS = BIN_DIR.resolve()
GUIDE = "operate/tls-and-acls.md"
FLAGS = {
    "master": "--registry=in_memory --allocation_interval=100ms",
    "agent": "--master=master1:5050 --no-systemd_enable_support --image_providers=docker"
             " --isolation=filesystem/linux,docker/runtime --docker_registry=/srv"
             f" --docker_store_dir=/var/lib/mesos/store --launcher_dir={PROGRAMS}",
}
#: Stands in for the package and for install.md.
INSTALL = """
rm -rf /etc/mesos /etc/default/mesos* /var/lib/mesos
mkdir -p /etc/mesos /lib/systemd/system /var/lib/mesos
mount -t tmpfs -o mode=755 none /var/lib/mesos
echo master1:5050 >/etc/mesos/zk
touch /etc/default/mesos /etc/default/mesos-{daemon}
ln -sf {programs}/mesos {programs}/mesos-execute /usr/local/bin

cat >/srv/start <<END
set -a
. /etc/default/mesos
. /etc/default/mesos-{daemon}
exec {programs}/mesos-{daemon} --work_dir=/var/lib/mesos {flags}
END
sed 's|/mesos-{daemon} --|/mesos-preflight {daemon} --|' /srv/start | install /dev/stdin /usr/local/bin/mesos-preflight
echo ExecStart=sh /srv/start >/lib/systemd/system/mesos-{daemon}.service
systemctl start mesos-{daemon}
"""


def page(name):
    return (REPOSITORY / "docs" / name).read_text()


def blocks(name):
    """Pairs of a label and a script."""
    return re.findall(r"^```sh (\w+)\n(.*?)^```", page(name), re.M | re.S)


def install(host):
    links = [(f"bin/{name}", tarfile.SYMTYPE, "busybox") for name in ("sh", "ls", "httpd")]
    program = ("bin/busybox", tarfile.REGTYPE, plain_image.BUSYBOX.read_bytes())
    forge(host.root / "srv", "busybox", program, *links)

    daemon = host.name[:-1]
    host.run(INSTALL.format(daemon=daemon, programs=PROGRAMS, flags=FLAGS[daemon]))


def copy_secrets(master1, agent):
    private = "etc/mesos/private"
    (agent.root / private).mkdir(0o700)
    for name in re.findall("`(.*?)`", re.search(r"^\| agents \|.*", page(GUIDE), re.M)[0]):
        shutil.copy(master1.root / private / name, agent.root / private)


@pytest.fixture(scope="module")
def master1():
    with own_network(), contextlib.ExitStack() as stack:
        hosts = []
        for name in "master1", "agent1", "agent2":
            hosts.append(Host(name, shared=[BIN_DIR]))
            stack.callback(hosts[-1].remove)
            install(hosts[-1])
        master1, *agents = hosts

        (_, make_secrets), *locking, _ = blocks(GUIDE)
        master1.run(make_secrets)
        for agent in agents:
            copy_secrets(master1, agent)
        for label, script in locking:
            for host in {"all": hosts, "agents": agents}.get(label, [master1]):
                assert "NOT SECURED" not in host.run(script)

        wait_for_agents(master1)
        yield master1


def test_the_checks_of_the_guide_pass(master1):
    check = [one for one in steps(GUIDE) if one.label == "master1"][-1]
    check.check(without_run_progress(master1.run(check.script, 360)))
    master1.run(step(GUIDE, "master1-scheduler").script, 360)


class Reader:
    """Enters the tutorial's blocks with the changes that the guide names for this principal."""

    def __init__(self, host, principal):
        self.host = host
        self.principal = principal

    def script(self, label):
        script = dict(blocks("tutorial.md"))[label]
        if self.principal == "ops":
            return script

        login = "--cluster batch"
        if self.principal == "viewer":
            login = "--principal viewer --secret-file /etc/mesos/private/viewer.secret"
        script = script.replace("mesos run", "mesos run --user nobody")
        return re.sub("^mesos", f"mesos {login}", script, flags=re.M)

    def enter(self, label):
        return self.host.run(self.script(label), 360)


@pytest.mark.parametrize("principal", ["ops", "batch"])
def test_tasks_print_their_output_and_status(master1, principal):
    reader = Reader(master1, principal)
    assert "hello" in reader.enter("task").splitlines()
    assert "hello from the image" in reader.enter("image")

    failure, shown = reader.enter("failure").split("exit status 3\n", 1)
    assert "DB_URL is not set" in failure
    assert "TASK_FAILED" in shown and "DB_URL is not set" in shown


@pytest.mark.parametrize("principal", ["ops", "batch"])
def test_a_service_is_started_inspected_drained_and_ended(master1, principal):
    reader = Reader(master1, principal)
    log = master1.root / "srv/service.log"
    master1.run(f"exec >service.log 2>&1\n{reader.script('service')}")
    eventually(lambda: "3/3 healthy" in log.read_text(), 180, interval=0.2)
    for inspector in reader, Reader(master1, "viewer"):
        assert "Addresses:" in inspector.enter("inspect")

    assert "Moving service web" in Reader(master1, "ops").enter("drain")
    assert "was killed:" in log.read_text()
    assert len(json.loads(master1.run("mesos task list --state running -o json"))) == 3

    master1.run(reader.script("cleanup").splitlines()[0])
    eventually(lambda: "Service web was torn down" in log.read_text(), 60, interval=0.2)
