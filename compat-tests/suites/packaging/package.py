"""The Debian package, installed over the settings of an operator on a copy of this machine's file system, and taken away again; what
it leaves of Apache Mesos's package; its scripts."""
import os
import shutil
import signal
import socket
import subprocess

import pytest

from harness import http
from harness.cluster import BIN_DIR, REPOSITORY, plain_environment
from harness.package_notices import assert_has_notices
from harness.packages import PROGRAMS, can_copy, make, start
from harness.ports import free_port
from harness.waiting import eventually

pytestmark = [pytest.mark.ours_only("the package is ours"), pytest.mark.needs(*PROGRAMS),
              pytest.mark.skipif(not can_copy(), reason="needs root, overlayfs and dpkg")]


@pytest.fixture(scope="module")
def package(tmp_path_factory):
    return make(tmp_path_factory.mktemp("package"), BIN_DIR)


def test_it_runs_with_the_settings_of_packages_and_leaves_them(package, tmp_path):
    master, agent = free_port(), free_port()
    # What is set for both daemons; PORT is a setting of the master only.
    script = f"""
mkdir -p /etc/mesos /etc/mesos-master /etc/mesos-slave/attributes /etc/mesos-agent /etc/default
echo 'PORT={master}' >/etc/default/mesos-master
echo 'MASTER=127.0.0.1:{master}' >/etc/default/mesos-slave
echo 'ULIMIT="-n 4096"' >/etc/default/mesos
echo 127.0.0.1 | tee /etc/mesos-master/ip >/etc/mesos-slave/ip
echo in_memory >/etc/mesos-master/registry
echo 1 | tee /etc/mesos-slave/port >/etc/mesos-master/quorum.dpkg-dist
echo {agent} >/etc/mesos-agent/port
echo posix >/etc/mesos-slave/launcher
echo posix/cpu,posix/mem >/etc/mesos-slave/isolation
echo r7 >/etc/mesos-slave/attributes/rack
touch '/etc/mesos-slave/?no-systemd_enable_support' '/etc/mesos-slave/?no-logger' '/etc/mesos-master/?no-logger'
rm -rf /var/lib/mesos
dpkg --force-depends --force-confold -i {package}
test -s /usr/share/mesos/monitoring/alerts.yml -a -s /usr/share/mesos/monitoring/dashboard.json
mesos-init-wrapper master &
daemons=$!
mesos-init-wrapper slave &
daemons="$daemons $!"
read finished
grep -qz ^MESOS_REQUIRE_VERIFIED_MASTER=true /proc/$!/environ
# ULIMIT leaves the master its hard limit.
grep -E "^Max open files +[0-9]+ +$(ulimit -Hn) " /proc/${{daemons% *}}/limits
kill $daemons
wait || true
dpkg --force-depends -r mesos
test ! -e /usr/sbin/mesos-master
test "$(cat /etc/mesos-slave/attributes/rack)" = r7
test "$(cat /etc/default/mesos-master)" = PORT={master}
echo all is well
"""
    machine = start(tmp_path, script)
    try:
        def attributes():
            return [slave["attributes"] for slave in http.get_json(f"127.0.0.1:{master}", "/slaves")["slaves"]]
        eventually(lambda: http.get(f"127.0.0.1:{master}", "/slaves").status == 200, 60, "the master serves")
        eventually(lambda: attributes() == [{"rack": "r7"}], 60, "the agent is registered")
        # The task's parent is its executor.
        told = "grep -qz '^MESOS_NATIVE_JAVA_LIBRARY=/usr/lib/libmesos-1.11.0.so$' /proc/$PPID/environ"
        ran = subprocess.run([BIN_DIR / "mesos-execute", f"--master=127.0.0.1:{master}", "--name=packaged",
                              f"--command=test -x /usr/sbin/mesos-slave && {told} && test -e /usr/lib/libmesos-1.11.0.so"],
                             capture_output=True, text=True, timeout=60, env=plain_environment())
        assert "TASK_FINISHED" in ran.stdout, ran
        said = machine.communicate("finished\n", timeout=60)[0]
    finally:
        if machine.poll() is None:
            os.killpg(machine.pid, signal.SIGKILL)
            print(machine.communicate()[0])
    assert said.endswith("all is well\n"), said


def test_the_installation_names_an_unused_entry_of_fstab_and_succeeds(package, tmp_path):
    script = f"""
mkdir -p /var/lib/mesos/meta
echo '/srv/old /var/lib/mesos none bind,noauto 0 0' >/etc/fstab
dpkg --force-depends --force-confold --force-unsafe-io --no-triggers -i {package}
"""
    machine = start(tmp_path, script)
    said = machine.communicate(timeout=300)[0]
    assert machine.returncode == 0 and "line 1 of /etc/fstab is not mounted" in said, said


#: What of a package of Apache Mesos matters here, with a library that says whose it is, and a program that needs it.
THEIRS = """
cd $(mktemp -d)
mkdir -p tree/DEBIAN tree/usr/lib/python2.7/site-packages/mesos/interface tree/usr/share/java tree/usr/libexec/mesos
echo 'int theirs(void) { return 7; }' >library.c
gcc -shared -fPIC -Wl,-soname,libmesos-1.11.0.so -o tree/usr/lib/libmesos-1.11.0.so library.c
ln -s libmesos-1.11.0.so tree/usr/lib/libmesos.so
echo '#include <unistd.h>
int theirs(void); int main(int count, char** words) { if (count > 1) { close(1); pause(); } return theirs() == 7 ? 0 : 1; }' >framework.c
gcc -o framework framework.c tree/usr/lib/libmesos-1.11.0.so
echo theirs | tee tree/usr/lib/python2.7/site-packages/mesos/interface/__init__.py >tree/usr/share/java/mesos-1.11.0.jar
printf '#!/bin/sh\nexit 7\n' >tree/usr/libexec/mesos/mesos-tcp-connect
chmod +x tree/usr/libexec/mesos/mesos-tcp-connect
printf '%s\n' 'Package: mesos' 'Version: 1.11.0-2.0.1' 'Architecture: all' 'Maintainer: none <none@localhost>' 'Description: none' >tree/DEBIAN/control
printf '#!/bin/sh\nldconfig\n' >tree/DEBIAN/postinst
chmod 755 tree/DEBIAN/postinst
dpkg-deb -Znone --build tree theirs.deb
"""


@pytest.mark.skipif(not shutil.which("gcc"), reason="needs gcc")
def test_programs_that_need_files_of_apache_mesos_keep_them(tmp_path):
    # The smallest program stands for all but the one that writes man pages: only where files are matters here.
    for name in PROGRAMS:
        shutil.copy(BIN_DIR / (name if name == "mesos" else "mesos-tcp-connect"), tmp_path / name)
    package = make(tmp_path, tmp_path)
    with socket.create_server(("127.0.0.1", 0)) as healthy:
        # ldconfig makes a link in /usr/local/lib, too, for which libmesos.so stands.
        script = f"""{THEIRS}
have_theirs() {{
  ./framework
  for file in python2.7/site-packages/mesos/interface/__init__.py ../share/java/mesos-1.11.0.jar; do grep -q theirs /usr/lib/$file; done
}}
check() {{ /usr/libexec/mesos/mesos-tcp-connect --ip=127.0.0.1 --port=$1 </dev/null; }}
package() {{ dpkg --force-depends --force-confold --force-unsafe-io --no-triggers "$@"; }}
ln -sf ../../lib/libmesos.so /usr/local/lib/libmesos.so
package -i theirs.deb
have_theirs
mkfifo loaded
./framework stay >loaded &
cat loaded
user="/usr/lib/libmesos-1.11.0.so of Apache Mesos is in use by framework (process $!)"
{BIN_DIR}/mesos-preflight agent --master=127.0.0.1:1 --work_dir=/nowhere >found || true
kill $!
grep -F "$user" found || {{ cat found; exit 1; }}
package --unpack {package}
have_theirs
check {healthy.getsockname()[1]}
if check 0; then exit 1; fi
package --configure mesos
have_theirs
cmp /usr/lib/libmesos.so /usr/local/lib/libmesos.so
if cmp /usr/lib/libmesos.so /usr/lib/libmesos-1.11.0.so; then exit 1; fi
# Both names are one service.
if command -v systemctl; then
  systemctl enable mesos-agent
  test -e /etc/systemd/system/multi-user.target.wants/mesos-slave.service
  systemd-analyze verify mesos-slave.service mesos-master.service 2>verified || true
  if grep mesos- verified; then exit 1; fi
fi
package -i {package}
have_theirs
package -i theirs.deb
have_theirs
test "$(readlink /usr/lib/libmesos.so)" = libmesos-1.11.0.so
test -z "$(dpkg-divert --list '*mesos*')"
package -i {package}
have_theirs
package -r mesos
test -z "$(find /usr/lib /usr/local/lib /usr/share/java -xdev -name '*mesos*')"
echo all is well
"""
        said = start(tmp_path, script).communicate(timeout=120)[0]
    assert said.endswith("all is well\n"), said


def installed(tmp_path, script):
    """A script of the package that has its settings and programs below `tmp_path`."""
    text = (REPOSITORY / "scripts/packaging" / script).read_text()
    for place in ("/etc/", "/usr/sbin/"):
        (tmp_path / place.strip("/")).mkdir(parents=True, exist_ok=True)
        text = text.replace(place, f"{tmp_path}{place}")
    copy = tmp_path / "usr/sbin" / os.path.basename(script)
    copy.write_text(text)
    copy.chmod(0o755)
    return copy


def program(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/bash\n{text}\n")
    path.chmod(0o755)


def arguments(tmp_path, role, files):
    """What a daemon is started with when `files` are its settings, and the lines of the log before."""
    wrapper = installed(tmp_path, "mesos-init-wrapper")
    program(tmp_path / f"usr/sbin/mesos-{role}", "printf '%s\\0' \"$@\"")
    for name, text in {f"mesos-{role}/?no-logger": "", **files}.items():
        path = tmp_path / "etc" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(text if isinstance(text, bytes) else text.encode())
    ran = subprocess.run([wrapper, role], capture_output=True, env=plain_environment())
    assert ran.returncode == 0, ran
    return sorted(ran.stdout.decode().split("\0")[:-1]), ran.stderr.decode().replace(f"{tmp_path}/etc/", "").splitlines()


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_the_address_of_zookeeper_is_read_however_it_was_saved(tmp_path, encoding):
    files = {"mesos/zk": "zk://h:1/m \r\n".encode(encoding), "default/mesos-master": f"ZK=$(cat {tmp_path}/etc/mesos/zk)"}
    assert arguments(tmp_path, "master", files)[0] == ["--zk=zk://h:1/m"]


def test_an_agent_keeps_the_name_of_its_log_files(tmp_path):
    program(tmp_path / "usr/sbin/mesos-slave", "printf 'as slave\\0'")
    settings = {"mesos-slave/log_dir": str(tmp_path)}
    assert arguments(tmp_path, "agent", settings)[0] == [f"--log_dir={tmp_path}"]
    (tmp_path / "mesos-slave.INFO").touch()
    assert arguments(tmp_path, "agent", settings)[0] == ["as slave"]


def test_settings_of_the_agent_win_over_those_of_the_slave(tmp_path):
    given, log = arguments(tmp_path, "agent", {
        "default/mesos": "LOGS=/var/log/mesos\n", "default/mesos-slave": "MASTER=a:1\n", "default/mesos-agent": "MASTER=b:1\n",
        "mesos-slave/work_dir": "/old\n", "mesos-agent/work_dir": "/new\n", "mesos-slave/log_dir": "/logs\n",
        "mesos-slave/?switch_user": "", "mesos-agent/?no-switch_user": "", "mesos-slave/attributes/rack": "r1\n",
        "mesos-slave/attributes/zone": "z\n", "mesos-agent/attributes/rack": "r2\n", "mesos-slave/resources": "cpus:1\n",
        "mesos-agent/resources/cpus": "2\n"})
    assert given == ["--attributes=rack:r2", "--log_dir=/logs", "--master=b:1", "--no-switch_user", "--resources=cpus:2", "--work_dir=/new"]
    assert log == [f"{loser} is not used: {winner} sets the same flag" for loser, winner in [
        ("the variable LOGS", "mesos-slave/log_dir"), ("mesos-slave/?switch_user", "mesos-agent/?no-switch_user"),
        ("mesos-slave/work_dir", "mesos-agent/work_dir"), ("mesos-slave/attributes/", "mesos-agent/attributes/"),
        ("mesos-slave/resources", "mesos-agent/resources/")]]


def test_files_that_are_left_beside_settings_are_skipped(tmp_path):
    left = ["quorum.dpkg-dist", "hostname~", "zk.rpmsave", "#ip#", "ip.swp", "port.bak", "README.txt"]
    given, log = arguments(tmp_path, "master", {"mesos-master/quorum": "1\n", **{f"mesos-master/{name}": "2\n" for name in left}})
    assert given == ["--quorum=1"]
    assert sorted(log) == sorted(f"mesos-master/{name} is not used: no flag has such a name" for name in left)


def test_settings_are_read_however_they_were_saved(tmp_path):
    given, log = arguments(tmp_path, "agent", {
        "default/mesos-agent": "MASTER=a:1\r\n", "mesos-agent/hostname": b"\xef\xbb\xbf n1 \r\n", "mesos-agent/ip": "10.0.0.1\n".encode("utf-16"),
        "mesos-agent/attributes/rack": "r1\r\n", "mesos-agent/resources/cpus": "\n"})
    assert (given, log) == (["--attributes=rack:r1", "--hostname=n1", "--ip=10.0.0.1", "--master=a:1"], [])


def test_an_agent_that_is_known_by_odd_bytes_keeps_them(tmp_path):
    info = tmp_path / "work/meta/slaves/latest/slave.info"
    info.parent.mkdir(parents=True)
    info.write_bytes(b"\n\4rack\x10\3*\5\n\3r1\r")
    given, _ = arguments(tmp_path, "agent", {
        "mesos-agent/work_dir": f"{tmp_path}/work\n", "mesos-agent/attributes/rack": "r1\r\n", "mesos-agent/attributes/zone": "z\r\n"})
    assert given == ["--attributes=rack:r1\r;zone:z", f"--work_dir={tmp_path}/work"]


def test_a_cluster_is_started_and_stopped_over_ssh(tmp_path):
    deploy = installed(tmp_path, "deploy/mesos-deploy.sh")
    settings = tmp_path / "etc/mesos"
    settings.mkdir()
    program(tmp_path / "bin/ssh", 'echo "$(printf "%s|" "$@")" >>$CALLS; [ "$3" != 10.0.0.3 ]')
    (settings / "mesos-deploy-env.sh").write_text('export SSH_OPTS="-o BatchMode=yes"\n')
    environment = dict(plain_environment(), PATH=f"{tmp_path}/bin:{os.environ['PATH']}", CALLS=str(tmp_path / "calls"))

    def run(name, *arguments):
        link = deploy.with_name(name)
        if not link.exists():
            link.symlink_to(deploy.name)
        (tmp_path / "calls").write_text("")
        ran = subprocess.run([link, *arguments], capture_output=True, text=True, env=environment)
        return ran, sorted((tmp_path / "calls").read_text().splitlines())

    ran, _ = run("mesos-start-cluster.sh")
    assert (ran.returncode, ran.stdout) == (1, f"Failed to find {settings}/masters\n")
    (settings / "masters").write_text("10.0.0.1\r\n#10.0.0.9\r\n")
    (settings / "slaves").write_text("10.0.0.2\n\n10.0.0.3 # in the cellar")
    ran, calls = run("mesos-start-cluster.sh", "-s")
    assert ran.returncode == 0 and ran.stdout.endswith("Starting mesos-agent on 10.0.0.3\nEverything's started!\n"), ran
    assert ran.stderr == "10.0.0.3: failed with status 1\n"
    started = [("10.0.0.1", "mesos-master"), ("10.0.0.2", "mesos-agent"), ("10.0.0.3", "mesos-agent")]
    assert calls == [f"-o|BatchMode=yes|{host}|sudo {tmp_path}/usr/sbin/mesos-daemon.sh {name} </dev/null >/dev/null|" for host, name in started]
    _, calls = run("mesos-stop-slaves.sh")
    assert calls == [f"-o|BatchMode=yes|{host}|killall mesos-agent|" for host in ("10.0.0.2", "10.0.0.3")]


def test_a_daemon_in_the_background_has_the_variables_of_its_file(tmp_path):
    program(tmp_path / "usr/sbin/mesos-agent", f'printf "%s|" "$MESOS_master" "$@" "$(ulimit -n)" >{tmp_path}/new && mv {tmp_path}/new {tmp_path}/told')
    daemon = installed(tmp_path, "deploy/mesos-daemon.sh")
    (tmp_path / "etc/mesos").mkdir()
    (tmp_path / "etc/mesos/mesos-agent-env.sh").write_text("export MESOS_master=10.0.0.1:5050\n")
    subprocess.run([daemon, "mesos-agent", "--attributes=a:b c"], check=True, env=plain_environment())
    eventually((tmp_path / "told").exists, 30, "the daemon runs")
    assert (tmp_path / "told").read_text() == "10.0.0.1:5050|--attributes=a:b c|8192|"


def test_a_master_in_the_background_keeps_its_hard_limit_of_descriptors(tmp_path):
    program(tmp_path / "usr/sbin/mesos-master", f"ulimit -Hn >{tmp_path}/new && mv {tmp_path}/new {tmp_path}/told")
    subprocess.run([installed(tmp_path, "deploy/mesos-daemon.sh"), "mesos-master"], check=True, env=plain_environment())
    eventually((tmp_path / "told").exists, 30, "the daemon runs")
    assert int((tmp_path / "told").read_text()) >= int(subprocess.getoutput("ulimit -Hn"))


def test_it_has_the_notice_and_the_licenses_of_the_linked_libraries(package):
    assert_has_notices(package)
