"""The output of `scripts/release`, installed as users do: with apt on Debian 11, 12 and 13 under systemd, with pip, and with Docker.

COMPAT_RELEASE_DIR is the absolute path of a release to test. Without it, HEAD is built unoptimized.
`scripts/internal/prepare-packages` does the building in advance."""

import contextlib
import functools
import os
import pathlib
import re
import shutil
import subprocess
import sys
import threading
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest

from formats.machine import GATEWAY, own_network
from harness import cgroups, compose, dockerd, http, machines, messages, privileges
from harness.batch import Batch
from harness.cluster import REPOSITORY
from harness.long import long
from harness.package_notices import assert_has_notices
from harness.sim_agent import ENDED
from harness.tasks import command_task
from harness.waiting import eventually
from harness.zookeeper import ZooKeeper
from suites.packaging.support import release_files
from suites.packaging.support.release_files import CODENAMES, OLDEST
from suites.packaging.support.signing_keys import KEYRING, assert_checksums_are_signed_and_complete, make_key

pytestmark = [long, pytest.mark.ours_only("the release is ours"),
              privileges.needs(privileges.MOUNTS)]
INSTALL_PAGE = "docs/guides/install.md"
DISK = {"persistence": {"id": "rows"}, "volume": {"container_path": "data", "mode": "RW"}}
VOLUME = messages.scalar("disk", 16, role="dev", allocation_info={"role": "dev"}, disk=DISK)
ROWS = "var/lib/mesos/volumes/roles/dev/rows/table"
WRITE_ROWS = "row=0; until [ -e data/stop ]; do echo $$ $row >>data/table || exit; row=$((row + 1)); sleep 0.2; done"
UPGRADED_SYSTEMS = [
    pytest.param(number, id=f"debian{number}", marks=[pytest.mark.soak] if number == OLDEST else [])
    for number in CODENAMES
]


def output(*command, **options):
    return subprocess.check_output(command, text=True, **options).strip()


def blocks(page, language):
    """The page's code blocks with this label, as one script."""
    found = re.findall(rf"^```{language}\n(.*?)^```", (REPOSITORY / page).read_text(), re.M | re.S)
    assert found, (page, language)
    return "".join(found)


def only(directory, pattern):
    (path,) = directory.glob(pattern)
    return path


def last_release():
    return output(REPOSITORY / "scripts/internal/build-last-release", "--commit")


def native_deb(directory):
    return only(directory, f"*_{output('dpkg', '--print-architecture')}.deb")


@pytest.fixture(scope="module", autouse=True)
def tools():
    """Installs them before the cases enter networks of their own, which reach no package index."""
    release_files.install_tools()
    compose.program()


@pytest.fixture(scope="module")
def release():
    if given := os.environ.get("COMPAT_RELEASE_DIR"):
        assert os.path.isabs(given) and os.path.isfile(f"{given}/SHA256SUMS"), "COMPAT_RELEASE_DIR is not the absolute path of a release"
        return pathlib.Path(given).resolve()
    return release_files.trial_release()


@pytest.fixture(scope="module")
def build(release):
    return dict(line.split("=") for line in (release / "build-info.txt").read_text().splitlines())


@pytest.fixture(scope="module")
def earlier_package(system):
    return release_files.earlier_package(pathlib.Path(system))


@pytest.fixture(scope="module", params=CODENAMES, ids=lambda number: f"debian{number}")
def system(request):
    return str(release_files.debian(request.param))


@pytest.fixture
def network():
    """Fixtures that download have module scope, so they run before this one."""
    if reason := cgroups.why_not_v1():
        pytest.skip(reason)
    with own_network():
        yield


@pytest.fixture
def debian(system, network):
    with machines.boot("agent1", [], systemd=True, system=system) as machine:
        assert machine.run("cat /proc/1/comm /etc/debian_version") == "systemd\n" + pathlib.Path(system, "etc/debian_version").read_text()
        # The machine cannot reach Debian's mirror. The package's dependencies are installed already.
        machine.run("rm /etc/apt/sources.list")
        yield machine
        print(machine.run("journalctl --lines=60 --output=cat"))


@pytest.fixture
def zookeeper(network, daemons):
    daemons(ZooKeeper(port=2181, more="clientPortAddress=0.0.0.0\n")).start()


@contextlib.contextmanager
def web_server(directory):
    with ThreadingHTTPServer((GATEWAY, 80), functools.partial(SimpleHTTPRequestHandler, directory=directory)) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://{GATEWAY}"
        finally:
            server.shutdown()


def install(machine, repository):
    with web_server(repository) as url:
        text = machine.run(f"repository={url}\n{blocks(INSTALL_PAGE, 'sh apt-repository')}")
    assert not re.search("^(W|Warning): ", text, re.M), text


def start_cluster(machine):
    """The manual's cluster, with one master."""
    machine.run(blocks(INSTALL_PAGE, "sh all").partition("\n")[2])
    machine.run(blocks(INSTALL_PAGE, "sh masters").replace("echo 2", "echo 1"))
    machine.run(blocks(INSTALL_PAGE, "sh agents"))
    wait_for_agent(machine)


def wait_for_agent(machine):
    eventually(lambda: http.get_json(f"{machine.address}:5050", "/metrics/snapshot")["master/slaves_active"], 120, "the agent is active", 0.3)
    eventually(lambda: http.get_json(f"{machine.address}:5051", "/metrics/snapshot")["slave/registered"], 120, "the agent is registered", 0.3)


def running_commits(machine):
    return [http.get_json(f"{machine.address}:{port}", "/version")["git_sha"] for port in (5050, 5051)]


def run_readme_example(machine, programs="/usr/bin"):
    machine.write({"/srv/example": f"PATH={programs}:$PATH\n{blocks('README.md', 'sh')}kill %1\nwait"})
    text = machine.run("setpriv --reuid=nobody --regid=nogroup --clear-groups bash -e example", 180)
    assert "hello" in text.splitlines(), text


def test_a_fresh_installation_runs_the_examples_of_the_readme_and_the_manual(release, build, debian, zookeeper):
    install(debian, release / "apt")
    assert debian.run("dpkg-query --show mesos").split() == ["mesos", f"1:{build['version']}"]
    assert f"Mesos in Rust {build['release']}," in debian.run("mesos-master --version >/dev/null")
    assert debian.run("systemctl is-active mesos-master mesos-agent || true").split() == ["inactive"] * 2
    run_readme_example(debian)
    start_cluster(debian)
    assert running_commits(debian) == [build["commit"]] * 2
    assert "hello" in debian.run(blocks(INSTALL_PAGE, "sh master1"), 180).splitlines()


def test_apt_refuses_another_key_and_a_changed_package(release, debian, tmp_path):
    mirror = tmp_path / "mirror"
    shutil.copytree(release / "apt", mirror, ignore=shutil.ignore_patterns("*.deb"))
    shutil.copy(make_key(tmp_path / "other").public, mirror / KEYRING)
    with pytest.raises(AssertionError, match="is not signed"):
        install(debian, mirror)

    shutil.copy(release / KEYRING, mirror)
    with open(shutil.copy(native_deb(release), mirror / "pool"), "r+b") as package:
        # The archive's first timestamp, which dpkg itself ignores.
        package.seek(24)
        package.write(b"9")
    with pytest.raises(AssertionError, match="Hash Sum mismatch"):
        install(debian, mirror)
    debian.run("test ! -e /usr/bin/mesos")
    shutil.rmtree(mirror)


def launch_writer(offer):
    task = command_task("writer", offer, {"value": WRITE_ROWS, "user": "nobody"}, 0.1, 64)
    task["resources"].append(VOLUME)
    return [{"type": "CREATE", "create": {"volumes": [VOLUME]}}, {"type": "LAUNCH", "launch": {"task_infos": [task]}}]


def assert_keeps_writing(machine, pid):
    """One process has written all rows, none is missing, and more arrive."""
    table = machine.root / ROWS
    size = table.stat().st_size
    eventually(lambda: table.stat().st_size > size, 60, "the task writes to its volume")
    rows = table.read_text().splitlines()
    assert rows == [f"{pid} {number}" for number in range(len(rows))]


def remove_and_purge(machine):
    listed = [path for path in machine.run("dpkg --listfiles mesos").splitlines() if not (machine.root / path[1:]).is_dir()]
    # A setting that only the previous release has shipped has a third column, "obsolete".
    conffiles = machine.run("dpkg-query --show --showformat='${Conffiles}' mesos")
    settings = [line.split()[0] for line in conffiles.splitlines()]

    def remaining():
        return {path for path in listed if os.path.lexists(machine.root / path[1:])}

    machine.run("systemctl disable --now mesos-master mesos-slave; apt remove -y mesos")
    assert remaining() == set(settings)
    assert "zk1" in machine.run("cat /etc/mesos/zk")
    assert not re.search("mesos-(master|slave|agent)", machine.run("systemctl list-unit-files; ls -R /etc/systemd"))
    machine.run("apt purge -y mesos; test ! -e /etc/default/mesos-agent-security")
    assert not remaining()
    machine.run("test -s /etc/mesos-agent/attributes/rack; test -s /var/log/mesos/mesos-agent.INFO")


@pytest.mark.parametrize("system", UPGRADED_SYSTEMS, indirect=True)
def test_a_task_survives_an_upgrade_and_its_data_survives_a_purge(
    release, build, earlier_package, debian, zookeeper
):
    shutil.copy(earlier_package, debian.root / "srv")
    debian.run("apt install -y --no-install-recommends ./mesos_*.deb; rm mesos_*.deb")
    debian.write({"/etc/mesos-agent/resources": "cpus:2;mem:1024;disk:100;disk(dev):16"})
    start_cluster(debian)
    # With this isolator, the volume is a mount instead of a link.
    debian.run("grep filesystem/linux /etc/mesos-agent/isolation")
    master = f"{debian.address}:5050"
    batch = Batch(master, "upgrade", failover_timeout=3600)
    batch.accept(launch_writer)
    assert batch.wait(["writer"], ["TASK_RUNNING", *ENDED])[0]["state"] == "TASK_RUNNING"
    pid = eventually(lambda: (debian.root / ROWS).read_text().split()[0], 60, "the task has written a row")
    batch.scheduler.close()

    install(debian, release / "apt")
    assert debian.run("dpkg-query --show mesos").split() == ["mesos", f"1:{build['version']}"]
    for commit in running_commits(debian):
        assert commit.startswith(last_release()), "the package must not restart the daemons"
    assert_keeps_writing(debian, pid)
    for unit in ("mesos-master", "mesos-agent"):
        debian.run(f"systemctl restart {unit}")
        wait_for_agent(debian)
        assert_keeps_writing(debian, pid)
    assert running_commits(debian) == [build["commit"]] * 2
    assert "hello" in debian.run(blocks(INSTALL_PAGE, "sh master1"), 180).splitlines()
    assert_keeps_writing(debian, pid)

    batch = Batch(master, "upgrade", id={"value": batch.scheduler.framework_id})
    written = (debian.root / ROWS).read_text()
    (debian.root / ROWS).with_name("stop").touch()
    batch.finish(["writer"])
    eventually(lambda: not http.get_json(f"{debian.address}:5051", "/containers"), 120, "all containers have ended", 0.3)
    batch.scheduler.close()
    remove_and_purge(debian)
    assert (debian.root / ROWS).read_text().startswith(written)


def test_the_tarball_runs_the_example_of_the_readme(release, debian):
    output("tar", "-C", debian.root / "srv", "-xf", only(release, f"*-{os.uname().machine}.tar.gz"))
    run_readme_example(debian, f"/srv/{only(debian.root / 'srv', 'mesos-*').name}/bin")


def test_the_checksums_are_signed_with_the_key_of_the_repository(release):
    assert_checksums_are_signed_and_complete(release, release / "apt" / KEYRING)


def test_the_rpm_runs_the_example_of_the_readme(release, build, network):
    with machines.boot("agent1", [release], systemd=False) as machine:
        machine.run(f"cd '{release}'; rpm --install --nodeps *.$(uname -m).rpm")
        assert machine.run("rpm --query --queryformat=%{VERSION} mesos") == build["version"]
        run_readme_example(machine)


def test_the_image_runs_the_example_of_the_manual(release, build, network):
    if reason := dockerd.why_not():
        pytest.skip(reason)
    image = only(release, "*.oci.tar")
    assert_has_notices(image, static_openssl=True)
    with compose.boot(image) as machine:
        compose.follow_guide(machine)
        assert running_commits(machine) == [build["commit"]] * 2


@pytest.fixture(scope="module")
def wheels(release, tmp_path_factory):
    """A virtual environment with both wheels."""
    directory = tmp_path_factory.mktemp("wheels")
    output(os.path.realpath(sys.executable), "-m", "venv", directory)
    output(directory / "bin/pip", "install", "--no-compile", only(release, "mesos?native-*.whl"), only(release, "mesos_conformance-*.whl"))
    yield directory
    shutil.rmtree(directory)


FRAMEWORK = """
from mesos.interface import Scheduler, mesos_pb2
from mesos.native import MesosSchedulerDriver

class PrintOffer(Scheduler):
    def resourceOffers(self, driver, offers):
        print("offer from", offers[0].hostname)
        driver.stop()

MesosSchedulerDriver(PrintOffer(), mesos_pb2.FrameworkInfo(name="wheel", user="root"), "agent1:5050").run()
"""


def test_the_python_wheel_and_the_conformance_kit_work_with_the_installed_package(release, wheels, zookeeper):
    prefix = pathlib.Path(sys.base_prefix).resolve()
    python = [] if prefix.is_relative_to("/usr") else [prefix]
    with machines.boot("agent1", [release, wheels, *python], systemd=True) as machine:
        machine.run(f"dpkg --install --no-triggers '{native_deb(release)}'")
        start_cluster(machine)
        machine.write({"/srv/framework.py": FRAMEWORK})
        assert "offer from agent1" in machine.run(f"{wheels}/bin/python framework.py", 120)
        report = machine.run(f"{wheels}/bin/mesos-conformance --target=agent1:5050 --read-only")
        assert re.search(r"^[1-9]\d* passed, 0 failed", report, re.M), report
