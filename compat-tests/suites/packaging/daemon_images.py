"""The images of the daemons, and the compose file that switches to them and back."""

import json
import os
import pathlib
import re
import shutil
import tarfile

import pytest

from formats.machine import own_network
from harness import cgroups, compose, dockerd, http
from harness.batch import Batch
from harness.cluster import BIN_DIR, ORACLE, REPOSITORY, oracle_environment, scratch
from harness.long import long
from harness.packages import PROGRAMS, make
from harness.persistent_volumes import RESOURCES, volume
from harness.shown_output import step
from harness.tasks import command_task
from harness.waiting import eventually

REASON = dockerd.why_not() or (cgroups.V2 and "needs cgroups v1")
REASON = REASON or (not shutil.which("debootstrap") and "not installed: debootstrap")
pytestmark = [
    long,
    pytest.mark.ours_only("the images are ours"),
    pytest.mark.needs(*PROGRAMS),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]
#: The agent inside the library of 1.11.0 appends the last three names.
WORK_DIR = "/var/lib/mesos/agents/0/work"
HELD_MB = 100
SERVICE = f"""
dd if=/dev/zero bs={HELD_MB}M count=1 2>/dev/null | (head -c 1 >/dev/null; sleep 9999) &
n=0; while n=$((n + 1)); do echo $n >>$MESOS_SANDBOX/data/rows; echo line $n; sleep 0.2; done
"""


def our_release():
    return (REPOSITORY / "RELEASE").read_text().strip()


@pytest.fixture(scope="module", autouse=True)
def docker_compose():
    """Installs it before the cases enter networks of their own, which reach no package index."""
    compose.program()


@pytest.fixture(scope="module")
def archive():
    """That of a release in COMPAT_RELEASE_DIR, or else a new one."""
    if release := os.environ.get("COMPAT_RELEASE_DIR"):
        yield next(pathlib.Path(release).glob("*.oci.tar"))
        return

    directory = scratch("images")
    make(directory, BIN_DIR, "deb,image")
    yield next(directory.glob("*.oci.tar"))
    shutil.rmtree(directory)


def test_three_images_share_a_layer_and_have_two_tags_each(archive):
    with tarfile.open(archive) as files:
        entries = json.load(files.extractfile("manifest.json"))
        configs = [json.load(files.extractfile(one["Config"]))["config"] for one in entries]
        index = json.load(files.extractfile("index.json"))["manifests"]

    names = ["mesos", "mesos-master", "mesos-slave"]
    tags = [[f"{name}:1.11.0", f"{name}:{our_release()}"] for name in names]
    assert [one["RepoTags"] for one in entries] == tags
    assert len({tuple(one["Layers"]) for one in entries}) == 1
    assert [(one.get("Entrypoint"), one.get("Cmd")) for one in configs] == [
        (None, ["mesos", "--help"]),
        (["mesos-master"], ["--registry=in_memory"]),
        (["mesos-slave"], None),
    ]

    indexed = [one["annotations"]["io.containerd.image.name"] for one in index]
    assert indexed == [f"docker.io/library/{tag}" for two in tags for tag in two]


def test_the_guide_works_as_written_and_the_masters_image_needs_no_argument(archive):
    with own_network(), compose.boot(archive) as machine:
        compose.follow_guide(machine)
        machine.run(step(compose.GUIDE, "remove").script)

        machine.run(f"docker run -d --net=host -e MESOS_IP={machine.address} mesos-master:{our_release()}")
        state = eventually(lambda: leader_state(machine), 120, "a master leads", 1)
        assert (state["flags"]["registry"], state["flags"]["agent_proxy"]) == ("in_memory", "false")


def leader_state(machine):
    try:
        state = http.get_json(f"{machine.address}:5050", "/state")
    except (OSError, AssertionError):
        return None
    return state if state.get("elected_time") else None


def oracle_trees():
    python = re.search(r"base-prefix = (.*)", (ORACLE / "pyvenv.cfg").read_text())[1]
    return [ORACLE.resolve(), pathlib.Path(python), REPOSITORY / "compat-tests/oracle"]


def apache_services(machine):
    """Replaces the programs of the recipe's two daemons with those of Apache Mesos 1.11.0."""
    oracle, _, scripts = trees = oracle_trees()
    volumes = [f"{path}:{path}:ro" for path in (*trees, "/usr/lib/x86_64-linux-gnu")]

    def service(port, arguments, **variables):
        variables |= {"LIBPROCESS_IP": machine.address, "LIBPROCESS_PORT": port}
        variables["LD_LIBRARY_PATH"] = f"{oracle}/openssl-stub"
        program = [f"{oracle}/bin/python", "-B", f"{scripts}/master.py"]
        start = {"image": "mesos:1.11.0", "entrypoint": program, "command": arguments}
        return start | {"environment": variables, "volumes": volumes, "stdin_open": True}

    of_agent = {"MESOS_ZK": "zk://127.0.0.1:2181/mesos", "MESOS_REGISTRY": "in_memory"}
    of_agent |= {"MESOS_WORK_DIR": "/var/lib/mesos", "MESOS_LAUNCHER_DIR": "/usr/libexec/mesos"}
    return {
        "master": service(5050, ["0", "master"]),
        "agent": service(5051, ["1", "slave(1)"], **of_agent),
    }


class Site:
    """The recipe, with a reserved disk. `overrides` are further compose files."""

    def __init__(self, machine):
        self.machine, self.master = machine, f"{machine.address}:5050"
        self.agent = f"{machine.address}:5051"
        settings = {"MESOS_WORK_DIR": WORK_DIR, "MESOS_RESOURCES": RESOURCES}
        settings["MESOS_EXECUTOR_REREGISTRATION_TIMEOUT"] = "15secs"
        machine.write({"/srv/site.yaml": json.dumps({"services": {"agent": {"environment": settings}}})})
        machine.run(step(compose.GUIDE, "start").script.replace("docker compose up -d", ""))

    def up(self, release=None, **services):
        self.machine.write({"/srv/more.yaml": json.dumps({"services": services})})
        files = "-f compose.yaml -f site.yaml -f more.yaml"
        variables = f"RELEASE={release or our_release()} ADDRESS={self.machine.address}"
        self.machine.run(f"{variables} docker compose {files} up -d")
        eventually(self.is_registered, 300, "the agent is registered", 1)

    def is_registered(self):
        state = leader_state(self.machine)
        try:
            metrics = http.get_json(self.agent, "/metrics/snapshot")
        except OSError:
            return False
        return state and metrics.get("slave/registered") and state["activated_slaves"] == 1

    def launch(self, batch, name, command, create=False):
        def operations(offer):
            container = {"type": "DOCKER", "docker": {"image": "mesos:1.11.0"}}
            task = command_task(name, offer, command, 0.1, 256, container=container)
            task["resources"].append(volume())
            created = [{"type": "CREATE", "create": {"volumes": [volume()]}}] * create
            return [*created, {"type": "LAUNCH", "launch": {"task_infos": [task]}}]

        batch.accept(operations)

    def read(self, pattern):
        return self.machine.run(f"cat {WORK_DIR}/{pattern} 2>/dev/null || true")

    def rows(self):
        return self.read("volumes/roles/dev/a/rows").split()

    def log(self, task, name="stdout"):
        return self.read(f"slaves/*/frameworks/*/executors/{task}/runs/latest/{name}")

    def processes(self):
        listed = "docker ps -q --filter 'name=^mesos-'"
        return sorted(self.machine.run(f"docker inspect -f '{{{{.State.Pid}}}}' $({listed})").split())


def assert_service_runs(site, processes):
    before = len(site.rows())
    eventually(lambda: len(site.rows()) > before, 60, "the service writes", 0.5)
    rows = site.rows()
    assert rows == [str(number + 1) for number in range(len(rows))]
    assert site.processes() == processes

    (task,) = http.get_json(site.master, "/tasks")["tasks"]
    assert task["state"] == "TASK_RUNNING"


def assert_is_observed(site):
    """The log has every line, also from the time without an agent."""
    last = len(site.rows()) + 3
    eventually(lambda: f"line {last}\n" in site.log("db"), 60, "the log grows", 0.5)
    lines = re.findall(r"^line (\d+)$", site.log("db"), re.M)
    assert {str(number + 1) for number in range(last)} <= set(lines)
    assert len(lines) - len(set(lines)) < 5

    (container,) = http.get_json(site.agent, "/monitor/statistics")
    assert container["statistics"]["mem_rss_bytes"] >> 20 >= HELD_MB


def test_a_service_keeps_its_process_and_rows_through_a_switch_an_upgrade_and_a_rollback(archive):
    oracle_environment()
    with own_network(), compose.boot(archive, oracle_trees()) as machine:
        site = Site(machine)
        site.up(**apache_services(machine))
        batch = Batch(site.master, "service", failover_timeout=3600.0)
        site.launch(batch, "db", SERVICE, create=True)
        batch.wait(["db"], ["TASK_RUNNING"])
        processes = site.processes()
        assert_service_runs(site, processes)
        quota = {"role": "kept", "limits": {"cpus": {"value": 1.0}}}
        call = {"type": "UPDATE_QUOTA", "update_quota": {"quota_configs": [quota]}}
        assert http.post_json(site.master, "/api/v1", call).status == 200

        for name in ("mesos", "mesos-master", "mesos-slave"):
            machine.run(f"docker commit $(docker create {name}:{our_release()}) {name}:next")
        for release in (our_release(), "next"):
            site.up(release)
            assert_service_runs(site, processes)
            assert_is_observed(site)

        # A restart finds no client of the container before it, and starts only one.
        machine.run("docker restart cluster-agent-1")
        eventually(site.is_registered, 300, "the agent is registered", 1)
        assert_is_observed(site)

        site.up(**apache_services(machine))
        assert_service_runs(site, processes)
        assert "kept" in json.dumps(http.get_json(site.master, "/roles"))


def test_an_agent_names_the_option_that_its_container_lacks(archive):
    with own_network(), compose.boot(archive) as machine:
        site = Site(machine)
        site.up()
        batch = Batch(site.master, "lacking")
        assert "docker_mesos_image" not in compose.preflight(machine, "cluster-agent-1")

        def run(name, create=False):
            site.launch(batch, name, f"echo {name} >>$MESOS_SANDBOX/data/rows", create)
            return batch.wait([name])[0]

        def edit(change):
            machine.run(f"cp /usr/share/doc/compose.yaml .; sed -i '{change}' compose.yaml")
            site.up()

        machine.run("cp compose.yaml /usr/share/doc")
        edit("s/:rshared//")
        assert "-v DIR:DIR:rshared" in run("empty", create=True)["message"]

        edit("")
        assert (run("kept")["state"], site.rows()) == ("TASK_FINISHED", ["kept"])

        edit("s/:rshared//")
        assert "-v DIR:DIR:rshared" in run("unseen")["message"]
        edit("s/:rshared//; /pid: host/d; /MESOS_DOCKER_MESOS_IMAGE/d")
        assert "-v DIR:DIR:rshared" in run("unseen-without-processes")["message"]
        edit("/SYS_ADMIN/d; /MESOS_DOCKER_MESOS_IMAGE/d")
        assert "--cap-add=SYS_ADMIN" in run("denied")["message"]
        assert site.rows() == ["kept"]
        assert "With --docker_mesos_image, new executors" in compose.preflight(machine, "cluster-agent-1")

        for change, option in (("/sys.fs.cgroup/d", "read-only"), ("s/cgroup: host/cgroup: private/", "private")):
            edit(change)
            log = machine.run("docker logs cluster-agent-1")
            assert re.search(f"{option}.*--cgroupns=host", log)
