"""`mesos-preflight` foresees what `RequiresMountsFor` in the packages' units does under systemd."""

import json

import pytest

from formats.machine import own_network
from harness import cgroups, machines
from harness.cluster import BIN_DIR, REPOSITORY

REASON = cgroups.why_not_v1()
pytestmark = [
    pytest.mark.ours_only("the units are ours"),
    pytest.mark.needs("mesos-preflight"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]
PREFLIGHT = BIN_DIR.resolve() / "mesos-preflight"
UNITS = "/etc/systemd/system"
ENTRY = "# a comment\n/srv/disk /var/lib/mesos none bind,noauto 0 0"
RESET = f"""
for path in /var/lib/mesos /srv/data; do while umount $path; do :; done; done
rm -rf /var/lib/mesos /srv/* /dev/disk /etc/fstab {UNITS}/{{*.mount,mesos*,local-fs.target.requires}}
mkdir -p /srv/disk /srv/data /var/lib
"""
DAEMONS = {"agent": "--master=127.0.0.1:1", "master": "--quorum=1"}


@pytest.fixture(scope="module")
def booted():
    with own_network(), machines.boot("agent1", [BIN_DIR], systemd=True) as machine:
        for name in ("mesos-master.service", "mesos-slave.service"):
            text = (REPOSITORY / "scripts/packaging" / name).read_text()
            machine.write({f"/lib/systemd/system/{name}": text})
        yield machine


@pytest.fixture
def machine(booted):
    booted.run(f"{RESET} systemctl daemon-reload")
    return booted


def findings(machine, daemon="agent", options=""):
    """The problems and the warnings that concern the unit."""
    flags = f"{DAEMONS[daemon]} --ip=127.0.0.1 --work_dir=/var/lib/mesos"
    command = f"{PREFLIGHT} -o json {options} {daemon} {flags} 2>/dev/null || true"
    found = json.loads(machine.run(f"systemctl daemon-reload; {command}"))
    kinds = (found["problems"], found["warnings"])
    return [[text for text in texts if "requirements.md#disks" in text] for texts in kinds]


def bind_unit(where, options):
    return f"[Unit]\nDefaultDependencies=no\n{options}\n[Mount]\nWhat=/srv/disk\nWhere={where}\nOptions=bind"


@pytest.mark.parametrize("daemon", DAEMONS)
def test_an_unused_entry_is_a_problem_only_above_data(machine, daemon):
    machine.write({"/etc/fstab": ENTRY})
    machine.run("mkdir /var/lib/mesos")
    assert findings(machine, daemon) == [[], []]

    machine.run("mkdir /var/lib/mesos/data")
    (problem,), warnings = findings(machine, daemon)
    assert "line 2 of /etc/fstab" in problem and not warnings

    machine.run("touch /srv/disk/data; mount /var/lib/mesos")
    assert findings(machine, daemon) == [[], []]


def test_an_agents_own_bind_mount_does_not_count_as_the_entrys(machine):
    machine.run("mkdir -p /var/lib/mesos/meta; mount --bind /var/lib/mesos /var/lib/mesos")
    assert findings(machine) == [[], []]

    machine.write({"/etc/fstab": ENTRY})
    assert len(findings(machine)[0]) == 1

    machine.write({"/etc/fstab": "/dev/gone /var/lib/mesos btrfs noauto 0 0"})
    assert len(findings(machine)[0]) == 1

    machine.write({"/etc/fstab": "/var/lib/mesos /var/lib/mesos none bind,shared 0 0"})
    assert findings(machine) == [[], []]


def test_an_entry_for_a_missing_disk_counts_without_data_and_below_another_mount(machine):
    machine.write({"/etc/fstab": "UUID=12ab /var/lib/mesos ext4 defaults,nofail 0 2"})
    machine.run("mkdir -p /var/lib/mesos /dev/disk/by-uuid")
    (problem,), warnings = findings(machine)
    assert "line 1 of /etc/fstab names a disk that is missing" in problem and not warnings

    machine.run("mount --bind /srv/disk /var/lib/mesos")
    problems, (warning,) = findings(machine)
    assert "would not start after a boot" in warning and not problems

    machine.run("umount /var/lib/mesos; touch /dev/disk/by-uuid/12ab")
    assert findings(machine) == [[], []]


def test_at_a_link_only_a_mount_unit_counts_because_systemd_resolves_an_entry(machine):
    machine.write({"/etc/fstab": ENTRY})
    machine.run("mkdir /srv/data/meta; ln -s /srv/data /var/lib/mesos")
    assert findings(machine) == [[], []]

    machine.write({f"{UNITS}/var-lib-mesos.mount": bind_unit("/var/lib/mesos", "")})
    assert len(findings(machine)[0]) == 1
    assert "refused" in machine.run("systemctl start var-lib-mesos.mount || echo refused")


def test_the_unit_that_runs_counts_and_not_the_idle_one_of_the_package(machine):
    machine.write({"/etc/fstab": ENTRY})
    machine.write({f"{UNITS}/mesos-agent.service": "[Service]\nExecStart=/bin/sleep 1000"})
    machine.run("mkdir -p /var/lib/mesos/meta; systemctl daemon-reload; systemctl start mesos-agent")
    try:
        assert findings(machine) == [[], []]
    finally:
        machine.run("systemctl stop mesos-agent")


def test_an_entry_counts_only_if_the_unit_that_will_run_requires_it(machine):
    machine.run("mkdir -p /var/lib/mesos/meta /srv/data/files")
    machine.write({"/etc/fstab": f"{ENTRY}\n/srv/disk /srv/data none bind,noauto 0 0"})
    assert len(findings(machine, options="--rollback-to=0.10")[0]) == 1
    assert findings(machine, options="--rollback-to=1.11") == [[], []]

    own = "[Unit]\nRequiresMountsFor=/srv/data/files\n[Service]\nExecStart=/bin/true"
    machine.write({f"{UNITS}/mesos-slave.service": own})
    ((problem,), _) = findings(machine)
    assert problem.startswith("/srv/data has data")


def test_the_form_for_packages_prints_only_an_unused_entry_or_mount_unit(machine):
    machine.run("mkdir -p /var/lib/mesos/meta")
    assert machine.run(f"{PREFLIGHT} --fstab") == ""

    machine.write({f"{UNITS}/var-lib-mesos.mount": bind_unit("/var/lib/mesos", "")})
    (line,) = machine.run(f"systemctl daemon-reload; ! {PREFLIGHT} --fstab").splitlines()
    assert line.startswith("PROBLEM") and f"{UNITS}/var-lib-mesos.mount" in line


def test_the_advised_drop_in_makes_the_unit_wait_for_a_linked_disk(machine):
    machine.write({f"{UNITS}/srv-data.mount": bind_unit("/srv/data", "")})
    machine.run(
        "ln -s /srv/data /var/lib/mesos; systemctl daemon-reload; systemctl start srv-data.mount"
    )
    problems, (warning,) = findings(machine)
    assert not problems and "`systemctl edit mesos-slave.service`" in warning

    (setting,) = [word for word in warning.split() if word.startswith("RequiresMountsFor=")]
    machine.write({f"{UNITS}/mesos-slave.service.d/disk.conf": f"[Unit]\n{setting}"})
    assert findings(machine) == [[], []]
    assert "srv-data.mount" in machine.run("systemctl show --property=Requires mesos-slave")


def test_a_disk_that_every_service_waits_for_needs_no_drop_in(machine):
    machine.write({f"{UNITS}/srv-data.mount": bind_unit("/srv/data", "Before=local-fs.target")})
    machine.run(f"""ln -s /srv/data /var/lib/mesos
        mkdir {UNITS}/local-fs.target.requires; ln -s ../srv-data.mount $_
        systemctl daemon-reload; systemctl start local-fs.target srv-data.mount""")
    assert findings(machine) == [[], []]


def test_a_drop_in_is_no_remedy_for_a_mount_that_nothing_defines(machine):
    machine.run("ln -s /srv/data /var/lib/mesos; mount -t tmpfs none /srv/data")
    problems, (warning,) = findings(machine)
    assert not problems and warning.startswith("not checked") and "RequiresMounts" not in warning

    drop_in = "[Unit]\nRequiresMountsFor=/srv/data"
    machine.write({f"{UNITS}/mesos-slave.service.d/disk.conf": drop_in})
    assert findings(machine) == [[], [warning]]

    # As at a boot, the service does not require the disk while that is not mounted.
    machine.run("umount /srv/data; systemctl daemon-reload")
    assert "srv-data.mount" not in machine.run("systemctl show --property=Requires mesos-slave")
