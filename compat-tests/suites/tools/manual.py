"""README and docs, followed word for word. A block ```sh WHO runs on those machines; what needs a fresh system runs with COMPAT_LONG=1."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import textwrap

import pytest
from formats.machine import GATEWAY, own_network
from harness import cluster as clusters, privileges
from harness import http
from harness.batch import Batch
from harness.cluster import BIN_DIR, REPOSITORY
from harness.hosts import NAMES, Host
from harness.package_notices import assert_has_notices
from harness.shown_output import step, without_run_progress
from harness.waiting import eventually
from harness.zookeeper import ZooKeeper
from harness.cgroups import why_not
from harness.long import long
from suites.tools.support.secured_hosts import wait_for_agents
from harness.packages import PROGRAMS, make

pytestmark = [pytest.mark.ours_only("the manual is ours"), pytest.mark.needs(*PROGRAMS)]


def blocks(page):
    """(who, script)"""
    found = re.findall(r"^ *```sh ?(\w*)\n(.*?)^ *```", (REPOSITORY / page).read_text(), re.M | re.S)
    assert found, page
    return [(who, textwrap.dedent(script)) for who, script in found]


def follow(page, hosts, but=None):
    for who, script in blocks(page):
        chosen = [host for host in hosts if who == "all" or host.name.startswith(who.removesuffix("s"))]
        if who != but:
            with concurrent.futures.ThreadPoolExecutor(len(chosen)) as pool:
                list(pool.map(Host.run, chosen, [script] * len(chosen)))
            yield who


@pytest.fixture
def boot():
    """boot(NAME, SYSTEM): a machine."""
    if why_not():
        pytest.skip(why_not())
    with own_network(), contextlib.ExitStack() as stack:

        def start(*arguments):
            host = Host(*arguments)
            stack.callback(host.remove)
            return host

        yield start


@pytest.fixture(scope="module")
def packages(tmp_path_factory):
    """By their suffixes."""
    privileges.require(privileges.MOUNTS)
    if not (shutil.which("rpmbuild") and shutil.which("debootstrap")):
        pytest.skip("not installed: rpm, debootstrap")
    directory = tmp_path_factory.mktemp("packages")
    make(directory, BIN_DIR, "deb,rpm,tar,image")
    yield {path.suffix: path for path in directory.iterdir()}
    shutil.rmtree(directory)


@pytest.fixture(scope="module")
def deb(tmp_path_factory):
    privileges.require(privileges.MOUNTS)
    directory = tmp_path_factory.mktemp("deb")
    yield make(directory, BIN_DIR)
    shutil.rmtree(directory)


def first_minutes(host, programs, user):
    host.run(f"cat >first <<'END'\nPATH={programs}:$PATH\n{dict(blocks('README.md'))['']}kill %1\nwait\nEND")
    said = host.run(f"rm -rf /tmp/mesos; setpriv --reuid={user} --regid=$(id -g {user}) --init-groups bash -e first")
    assert "Web UI: http://127.0.0.1:5050/" in said and "\nhello\n" in said, said


@pytest.mark.parametrize("user", ["root", "nobody"])
def test_the_readme_runs_a_task(boot, user):
    host = boot("master1")
    host.give(*(BIN_DIR / name for name in ["mesos", "mesos-local", "mesos-execute", *clusters.Cluster.HELPERS]))
    first_minutes(host, "/srv", user)


@long
def test_cargo_installs_all_that_the_readme_needs(request, tmp_path):
    subprocess.run(["bash", "-ec", dict(blocks("README.md"))["clone"]], cwd=REPOSITORY, env=dict(os.environ, CARGO_INSTALL_ROOT=tmp_path), check=True)
    subprocess.run([tmp_path / "bin/mesos", "plugin", "protos", tmp_path / "proto"], check=True)
    assert (tmp_path / "proto/mesos/plugin/v1/plugin.proto").exists()
    host = request.getfixturevalue("boot")("master1")
    host.give(*(tmp_path / "bin").iterdir())
    first_minutes(host, "/srv", "nobody")


@pytest.fixture(scope="module")
def system():
    """With this scope, it downloads before `boot` leaves the machine's network."""
    if not shutil.which("debootstrap"):
        pytest.skip("not installed: debootstrap")

    script = REPOSITORY / "scripts/packaging/base-system"
    return subprocess.check_output([script], text=True).strip()


@long
def test_five_fresh_machines_become_a_cluster_that_is_upgraded_and_locked(
    system, deb, boot, daemons
):
    daemons(ZooKeeper(port=2181, more="clientPortAddress=0.0.0.0\n")).start()
    hosts = [boot(name, system) for name in NAMES]
    for host in hosts:
        host.give(deb)
    install(hosts)
    upgrade(hosts[0])
    hosts[0].run(step("operate/high-availability.md", "leader").script)
    hosts[0].run("cd /usr/share; zgrep -q work_dir man/man8/mesos-agent.8.gz; test -s man/man1/mesos.1.gz\n"
                 "for file in bash-completion/completions/mesos*; do . $file; done; complete -p mesos; complete -p mesos-master | grep -q quorum=")
    steps = follow("docs/operate/tls-and-acls.md", hosts)
    next(steps)
    for host in hosts[1:]:
        (host.root / "etc/mesos/private").mkdir(0o700)
        row = re.search(rf"^\| {host.name[:-1]}s \|.*", (REPOSITORY / "docs/operate/tls-and-acls.md").read_text(), re.M)[0]
        for name in re.findall("`(.*?)`", row):
            shutil.copy(hosts[0].root / "etc/mesos/private" / name, host.root / "etc/mesos/private")
    while "[clusters.batch.master]" not in hosts[0].run("cat ~/.mesos/config.toml"):
        next(steps)
    wait_for_agents(hosts[0])
    list(steps)
    share_and_maintain(hosts[0])
    uninstall(hosts[-1])


def install(hosts):
    page, master1 = "guides/install.md", hosts[0]
    list(follow(f"docs/{page}", hosts, but="master1"))

    # Doctor fails until there is a leader. The agents have this machine's CPUs and memory.
    doctor, agents = step(page, "master1-doctor"), step(page, "master1-agents")
    doctor.check(lambda: master1.run(f"{doctor.script.strip()} || true"),
                 varying=[r"master\d"], any_order=True)
    agents.check(lambda: master1.run(agents.script), varying=[r"/\d+"], any_order=True)

    task = step(page, "master1")
    task.check(without_run_progress(master1.run(task.script)))


def upgrade(master1):
    """To the same package. The suite `release_install` starts from an earlier release."""
    for label in "workstation-snapshot", "all-upgrade", "workstation-verify":
        one = step("guides/upgrade.md", label)
        one.check(master1.run(f"zk=$(</etc/mesos/zk)\n{one.script}", 900))


def uninstall(agent):
    agent.run(step("guides/install.md", "all-undo").script)
    agent.run("test ! -e /usr/sbin/mesos-agent; test -d /var/lib/mesos/meta; ! pidof mesos-slave")


def share_and_maintain(host):
    """The guides that follow the locking, with the changes that their text asks for. Both agents are in the rack r1."""
    sharing = dict(blocks("docs/guides/share.md"))
    maintenance = dict(blocks("docs/guides/maintenance.md"))

    def states():
        return [one["state"] for one in json.loads(host.run("mesos agent list -o json"))]

    eventually(lambda: states() == ["active"] * 2, 120, "both agents have reregistered")
    host.run(sharing["weights"] + sharing["quota"])
    assert {role["name"] for role in json.loads(host.run("mesos quota show -o json"))} == {"web", "batch"}
    agent = json.loads(host.run("mesos agent show agent1 -o json"))["id"]
    script = f"agent={agent}\n" + sharing["reserve"].partition("\n")[2] + sharing["volume"]
    login = '--cacert /etc/mesos/private/ca.pem -u "ops:$(cat /etc/mesos/private/ops.secret)" --location-trusted'
    script = script.replace("http://127.0.0.1", f"{login} https://master1")
    host.run(re.sub(r'"role": "db"|"id": "pg-data"', r'\g<0>, "principal": "ops"', script) + sharing["release"])
    for label, state in (("announce", "active"), ("prepare", "deactivated"), ("empty", "drained"), ("finish", "active")):
        host.run(maintenance[label].replace("node", "agent"))
        assert states() == [state] * 2


@long
@pytest.mark.parametrize("suffix", [".rpm", ".gz", ".tar"], ids=["rpm", "tarball", "image"])
def test_each_package_has_the_notice_and_the_third_party_licenses(packages, suffix):
    assert_has_notices(packages[suffix])


#: The files of a package of Apache Mesos that matter here.
THEIR_RPM = """Name: mesos
Version: 1.11.0
Release: 2.0.1
Summary: none
License: none
%description
%install
echo theirs | install -D /dev/stdin %{buildroot}/usr/lib64/libmesos-1.11.0.so
echo 1 | install -D /dev/stdin %{buildroot}/etc/mesos-master/quorum
%files
/usr/lib64/*
%config(noreplace) /etc/mesos-master/quorum
"""


@long
def test_the_rpm_runs_a_task_and_keeps_settings_and_the_library_of_apache_mesos(packages, boot):
    host = boot("master1")
    host.give(packages[".rpm"])
    (host.root / "srv/theirs.spec").write_text(THEIR_RPM)
    kept = "grep -x 3 /etc/mesos-master/quorum; grep -x theirs /usr/lib64/libmesos-1.11.0.so"
    theirs, ours = "rpm -U --nodeps --oldpackage rpmbuild/RPMS/*/*.rpm", "rpm -U --nodeps mesos-*.rpm"
    host.run(f"rpmbuild -bb theirs.spec; {theirs}; echo 3 >/etc/mesos-master/quorum; {ours}; {kept}")
    first_minutes(host, "/usr/bin", "root")
    host.run(f'{theirs}; {kept}; {ours}; rpm -e mesos; test -z "$(find /usr/lib64 /usr/sbin -name "*mesos*")"')


def their_package(directory):
    """It starts the genuine agent of PyPI with the settings under /etc; executors and helpers, which that lacks, are ours."""
    clusters.refuse_prefix()
    variables = f"LD_LIBRARY_PATH={clusters.oracle_environment()['LD_LIBRARY_PATH']} LIBPROCESS_PORT=5051 MESOS_REGISTRY=in_memory"
    files = {
        "DEBIAN/control": "Package: mesos\nVersion: 1.11.0-2.0.1\nArchitecture: all\nMaintainer: none <none@localhost>\nDescription: none\n",
        "lib/systemd/system/mesos-slave.service": "ExecStart=/usr/sbin/mesos-slave\n",
        "usr/sbin/mesos-slave": f"""#!/bin/bash
export {variables} MESOS_ZK=$(</etc/mesos/zk) MESOS_RESOURCES=$(</etc/mesos-slave/resources) MESOS_LAUNCHER_DIR=/usr/libexec/mesos
MESOS_WORK_DIR=/var/lib/mesos exec {clusters.ORACLE}/bin/python {REPOSITORY}/compat-tests/oracle/master.py 1 'slave(1)' < <(sleep 1000)
""",
    }
    files |= {f"usr/libexec/mesos/{name}": BIN_DIR / name for name in clusters.Cluster.HELPERS}
    for name, content in files.items():
        path = directory / "tree" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content.read_bytes() if isinstance(content, pathlib.Path) else content.encode())
        path.chmod(0o755)
    subprocess.run(["dpkg-deb", "-Znone", "--build", directory / "tree", directory], check=True)
    return next(directory.glob("*.deb"))


@long
def test_a_checked_task_runs_on_while_the_package_replaces_apache_mesos_and_goes_again(deb, boot, daemons, tmp_path):
    daemons(ZooKeeper(port=2181, more="clientPortAddress=0.0.0.0\n")).start()
    url = f"zk://{GATEWAY}:2181/mesos"
    master = daemons(clusters.OurMaster(flags={"ip": "0.0.0.0", "advertise_ip": GATEWAY, "zk": url})).start()
    host = boot("agent1")
    host.give(deb, their_package(tmp_path))
    settings = {"mesos/zk": url, "mesos-slave/resources": clusters.Cluster.RESOURCES,
                "mesos-slave/work_dir": "/var/lib/mesos/agents/0/work", "mesos-slave/runtime_dir": "/var/lib/mesos/agents/0/run"}
    host.run("".join(f"echo '{value}' | install -D /dev/stdin /etc/{name}\n" for name, value in settings.items()))
    host.run("dpkg -i mesos_1.11.0-*.deb; systemctl start mesos-slave; mkfifo end")
    batch = Batch(master.address, "stays")
    check = {"type": "TCP", "tcp": {"port": 31000}, "delay_seconds": 0, "interval_seconds": 0.5}
    batch.start("stays", "busybox httpd -p 31000; read line </srv/end", health_check=check)

    def came_back():
        (agent,) = http.get_json(master.address, "/slaves")["slaves"]
        return agent.get("reregistered_time")

    for label in ("agents", "back"):
        before = came_back()
        host.run(dict(blocks("docs/migration.md"))[label])
        eventually(lambda before=before: came_back() != before, 60, "the agent is back")
        assert ("python" in host.run("readlink /proc/$(</run/mesos-slave.service.pid)/exe")) == (label == "back")
    assert {name: (host.root / "etc" / name).read_text().strip() for name in settings} == settings
    host.run("echo >end")
    batch.finish(["stays"])
    assert {status["healthy"] for status in batch.statuses["stays"] if "healthy" in status} == {True}


@pytest.mark.parametrize("program", ["mesos-master", "mesos-agent", "mesos"])
def test_the_version_names_this_build_where_no_parser_reads(program):
    apart = subprocess.run([BIN_DIR / program, "--version"], capture_output=True, text=True)
    assert apart.stdout == "mesos 1.11.0\n" and f"Mesos in Rust {(REPOSITORY / 'RELEASE').read_text().strip()}," in apart.stderr
    assert subprocess.getoutput(f"{BIN_DIR / program} --version") == "mesos 1.11.0"


def test_preflight_and_the_manual_name_what_stands_in_the_way_back(tmp_path):
    assert re.search(r"`--log_format` .* Not in Apache Mesos\.", (REPOSITORY / "docs/reference/flags.md").read_text())
    (tmp_path / "resources").write_text("cpus:1", encoding="utf-16")
    flags = ["--master=127.0.0.1:1", f"--work_dir={tmp_path}", "--log_format=json", f"--resources=file://{tmp_path}/resources"]
    said = subprocess.run([BIN_DIR / "mesos-preflight", "agent", *flags], env={"MESOS_MAX_CONCURRENT_LAUNCHES": "1"}, capture_output=True, text=True)
    assert re.findall(r"way back: .*?--(\w+)", said.stdout) == ["log_format", "resources"]
