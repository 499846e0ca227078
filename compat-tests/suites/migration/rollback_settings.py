"""`mesos-preflight --rollback-to=1.11` reports a setting exactly if Apache Mesos 1.11.0 does not start with it."""

import json

import pytest

from harness.cluster import BIN_DIR, OracleMaster
from harness.long import long
from harness.ports import free_port
from harness.preflight import preflight
from harness.waiting import eventually

pytestmark = [pytest.mark.ours_only("starts Apache Mesos itself"), pytest.mark.needs("mesos-preflight")]

BOM = "\ufeff"
CREDENTIAL = '{"principal": "ops", "secret": "hunter2"}'
RESOURCES = '[{"name": "cpus", "type": "SCALAR", "scalar": {"value": 1}}]'
PLUGIN = json.dumps({"libraries": [{"file": "/bin/true", "modules": [{"name": "org_example"}]}]})
# Bytes are the content of a file that the variable names.
REFUSED = {
    "negative attribute": ("MESOS_ATTRIBUTES", "floor:-1"),
    "infinite attribute": ("MESOS_ATTRIBUTES", "zone:a;rack:inf"),
    "space": ("MESOS_GC_DELAY", "2days "),
    "carriage return": ("MESOS_STRICT", "true\r"),
    "marked file": ("MESOS_ACLS", (BOM + "{}").encode()),
    "UTF-16": ("MESOS_CREDENTIAL", CREDENTIAL.encode("utf-16")),
    "duration in a file": ("MESOS_GC_DELAY", b"2days\n"),
    "number in a file": ("MESOS_GC_DISK_HEADROOM", b"0.5\n"),
    "list in a file": ("MESOS_ISOLATION", b"posix/cpu\n"),
    "plug-in": ("MESOS_MODULES", PLUGIN),
    "missing library": ("MESOS_MODULES", PLUGIN.replace("/bin/true", "/missing.so").replace("org_example", "com_mesosphere_dcos_RemoverHook")),
    "no removals": ("MESOS_AGENT_REMOVAL_RATE_LIMIT", "0/1mins"),
    "libprocess": ("LIBPROCESS_REQUIRE_PEER_ADDRESS_IP_MATCH", "false\r"),
}
ACCEPTED = {
    "attributes in a file": ("MESOS_ATTRIBUTES", b"floor:1\nrack:a\n"),
    "JSON in a file": ("MESOS_RESOURCES", f"{RESOURCES}\r\n".encode()),
    "exact file": ("MESOS_GC_DELAY", b"2days"),
    "old isolator names": ("MESOS_ISOLATION", "process,posix/disk"),
    "variable that Apache Mesos ignores": ("MESOS_LOG_FORMAT", "json\r"),
}
SETTINGS = REFUSED | ACCEPTED


def variables(case, directory):
    name, value = SETTINGS[case]
    if isinstance(value, bytes):
        (directory / "value").write_bytes(value)
        value = f"file://{directory}/value"
    return {name: value}


def agent(directory):
    return ["agent", f"--master=127.0.0.1:{free_port()}", "--ip=127.0.0.1", f"--port={free_port()}", f"--work_dir={directory}/work",
            f"--launcher_dir={BIN_DIR}", "--launcher=posix"]


@pytest.mark.parametrize("case", REFUSED)
def test_a_setting_that_apache_mesos_refuses_is_named(case, tmp_path):
    daemon = ["master", "--ip=127.0.0.1", f"--port={free_port()}", "--registry=in_memory"] if case == "no removals" else agent(tmp_path)
    (problem,) = preflight("--rollback-to=1.11", *daemon, status=1, **variables(case, tmp_path))["PROBLEM"]
    assert problem.lower().startswith(f"rollback: {REFUSED[case][0].replace('MESOS_', '--').lower()}: ") and "hunter2" not in problem


@pytest.mark.parametrize("case", ACCEPTED)
def test_a_setting_that_apache_mesos_accepts_passes(case, tmp_path):
    found = preflight("--rollback-to=1.11", *agent(tmp_path), status=0, **variables(case, tmp_path))
    assert "way back" not in str(found)


def test_the_isolator_name_cgroups_is_named(tmp_path):
    # The suite `implied_settings` shows that Apache Mesos aborts.
    found = preflight("--rollback-to=1.11", *agent(tmp_path), "--isolation=cgroups", status=1)
    assert any("use 'cgroups/cpu,cgroups/mem'" in problem for problem in found["PROBLEM"])


@long
@pytest.mark.parametrize("case", SETTINGS)
def test_apache_mesos_refuses_exactly_these_settings(case, tmp_path, daemons):
    ((name, value),) = variables(case, tmp_path).items()
    flags, environment = {"registry": "in_memory"}, {"TMPDIR": str(tmp_path)}
    if name.startswith("MESOS_"):
        flags[name.removeprefix("MESOS_").lower()] = value
    else:
        environment[name] = value
    apache = daemons(OracleMaster(agents=1, flags=flags, environment=environment)).launch()
    eventually(lambda: not apache.alive() or "Finished recovery" in apache.log(), 60, "the start or exit of the agent")
    assert apache.alive() == (case in ACCEPTED), apache.log()[-2000:]
