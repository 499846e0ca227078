"""Under systemd, a daemon survives a reload during its start, and its log lines have priorities."""

import json

import pytest

from formats.machine import own_network
from harness import cgroups, machines
from harness.cluster import BIN_DIR, REPOSITORY
from harness.waiting import eventually

REASON = cgroups.why_not_v1()
pytestmark = [
    pytest.mark.ours_only("the units are ours"),
    pytest.mark.needs("mesos-master", "mesos-agent"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]
PACKAGING = REPOSITORY / "scripts/packaging"
FILES = {
    "/etc/default/mesos": "IP=127.0.0.1\nMASTER=127.0.0.1:5050\nMESOS_HOSTNAME=localhost",
    "/etc/mesos-master/registry": "in_memory",
    "/etc/mesos-agent/work_dir": "/var/lib/mesos",
    "/etc/mesos-agent/launcher": "posix",
    "/etc/mesos-agent/systemd_enable_support": "false",
}
ERROR, WARNING, INFO = "3", "4", "6"


@pytest.fixture(scope="module")
def machine():
    programs = BIN_DIR.resolve()
    with own_network(), machines.boot("agent1", [programs, PACKAGING], systemd=True) as machine:
        machine.run(f"""
            rm -rf /etc/mesos* /etc/default/mesos* /bin/kill /usr/bin/kill
            for name in mesos-master mesos-agent; do
              [ {programs}/$name -ef /usr/sbin/$name ] || ln -sf {programs}/$name /usr/sbin
            done
            install {PACKAGING.resolve()}/mesos-init-wrapper /usr/bin
            install -m 644 {PACKAGING.resolve()}/*.service /etc/systemd/system
            systemctl daemon-reload""")
        machine.write(FILES)
        yield machine


def priorities(machine, pid, text):
    """The priorities of the journal's lines with this text from a daemon, once there is one."""

    def found():
        lines = machine.run(f"journalctl -q --all -o json SYSLOG_PID={pid}").splitlines()
        entries = map(json.loads, lines)
        return {entry["PRIORITY"] for entry in entries if text in entry["MESSAGE"]}

    return eventually(found, 120, f"the journal has '{text}'", 0.5)


def main_pid(unit):
    return f"systemctl show --property=MainPID --value {unit}"


@pytest.mark.parametrize("unit", ["mesos-master", "mesos-slave"])
def test_a_reload_right_after_a_restart_reaches_the_new_daemon(machine, unit):
    script = f"systemctl restart {unit}; {main_pid(unit)}; systemctl reload {unit}"
    pid = machine.run(script, 180).strip()

    assert priorities(machine, pid, "Finished reloading") == {INFO}
    assert machine.run(main_pid(unit)).strip() == pid
    machine.run(f"systemctl stop {unit}")


@pytest.mark.parametrize("log_format", ["glog", "json"])
def test_each_line_has_the_priority_of_its_severity(machine, log_format):
    flags = {"log_format": log_format, "roles": "deprecated", "audit_log": "/proc/none/audit"}
    machine.write({f"/etc/mesos-master/{name}": value for name, value in flags.items()})
    try:
        script = "systemctl restart mesos-master; systemctl show -p ExecMainPID --value mesos-master"
        pid = machine.run(script).strip()

        assert priorities(machine, pid, "Starting mesos-master") == {INFO}
        assert priorities(machine, pid, "EXIT with status 1") == {ERROR}

        machine.run("rm /etc/mesos-master/audit_log")
        pid = machine.run(script).strip()
        assert priorities(machine, pid, "'--roles' flag is deprecated") == {WARNING}
    finally:
        machine.run("systemctl stop mesos-master; rm -f /etc/mesos-master/{log_format,roles,audit_log}")
