"""Where the Ansible playbook stops. `ssh` and `mesos` are stand-ins, so that each failure happens at a known step."""

import json
import subprocess

import pytest

from harness.cluster import REPOSITORY, plain_environment
from harness.fleet import ANSIBLE
from harness.long import long_with

pytestmark = [pytest.mark.ours_only("the playbook is ours"), *long_with(ANSIBLE)]

# Only Ansible's handling of its temporary files is executed.
SSH = """#!/bin/bash
host=${*: -2:1} command=${*: -1}
case $command in
  *DIRECTION=*machine.sh\\ check*) echo "names: $host.example.com"; echo "ok       all is well"; echo "warning  of $host" ;;
  *DIRECTION=*machine.sh\\ unregistered*) echo "the log of $host"; exit 1 ;;
  *DIRECTION=*machine.sh\\ switch*) echo "$host" >>switched; [ "$host switch" != "$DROP" ] || exit 255 ;;
  *DIRECTION=*machine.sh\\ confirm*) [ "$host confirm" != "$DROP" ] || exit 255 ;;
  */var/cache/mesos-migrate*) ;;
  *) exec sh -c "$command" ;;
esac
"""
MESOS = """#!/bin/bash
[ -e switched ] && time=later || time=first
case "$1 $3" in
  agent*) cat agents-$time.json ;;
  *plan) echo "WARNING: from the plan"; exit "$PLAN" ;;
  *snapshot) touch "${*: -1}"; cat $time.json; exit $((AWAITED ? 8 : 0)) ;;
  *verify) echo "${*:6}" >>gates ;;
esac
"""


def play(directory, masters, agents, drop="", leaders=("m1", "m1"), fails=True, racks=None, leaving="", plan=0, replicas=1, awaited=0,
         **settings):
    """Runs migrate.yml. Returns its output, and the machines that it began to change. `racks` has the cluster's agents."""
    for name, text in {"ssh": SSH, "mesos": MESOS, "ours.deb": ""}.items():
        (directory / name).write_text(text.replace("\n", f"\ncd '{directory}'\n", 1))
        (directory / name).chmod(0o755)
    for name, leader in zip(("first.json", "later.json"), leaders, strict=True):
        states = {f"{host}:5050": {"leader": host == leader, "ready": True, "replicas": replicas} for host in masters}
        (directory / name).write_text(json.dumps({"masters": states, "recovering_agents": awaited, "tasks_without_checkpoint": []}))
    for name, absent in (("agents-first.json", ""), ("agents-later.json", leaving)):
        listed = [{"id": host, "hostname": f"{host}.example.com", "pid": "slave(1)@10.0.0.1:5051", "attributes": {"rack": rack},
                   "state": "disconnected" if host == absent else "active"} for host, rack in (racks or dict.fromkeys(agents, "")).items()]
        (directory / name).write_text(json.dumps(listed))
    groups = {"mesos_masters": {"hosts": dict.fromkeys(masters)}, "mesos_agents": {"hosts": dict.fromkeys(agents)}}
    variables = {"ansible_user": "root", "ansible_ssh_executable": f"{directory}/ssh", "ansible_ssh_transfer_method": "piped",
                 "ansible_remote_tmp": f"{directory}/tmp", "mesos_cli": f"{directory}/mesos", "mesos_package": f"{directory}/ours.deb"}
    (directory / "inventory.json").write_text(json.dumps({"all": {"children": groups, "vars": variables | settings}}))
    environment = plain_environment() | {"HOME": str(directory), "LC_ALL": "C.UTF-8", "ANSIBLE_TIMEOUT": "120", "DROP": drop}
    environment |= {"PLAN": str(plan), "AWAITED": str(awaited)}
    command = [ANSIBLE / "bin/ansible-playbook", "-i", "inventory.json", REPOSITORY / "scripts/packaging/ansible/migrate.yml"]
    done = subprocess.run(command, cwd=directory, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=1200)
    (directory / "switched").touch()
    switched = (directory / "switched").read_text().split()
    assert (done.returncode != 0) == fails, (switched, done.stdout[-3000:], done.stderr)
    return done.stdout, switched


@pytest.mark.parametrize("drop, changed", [("m1 switch", ["m1"]), ("a1 confirm", ["m1", "a1"])])
def test_no_further_machine_is_changed_after_a_connection_is_lost(tmp_path, drop, changed):
    _, switched = play(tmp_path, ["m1"], ["a1", "a2"], drop)
    assert switched == changed
    assert (tmp_path / "mesos-migrate-gate.json").exists(), "the next run must repeat the gate"


def test_a_master_that_has_become_the_leader_is_not_restarted_before_the_others(tmp_path):
    output, switched = play(tmp_path, ["m1", "m2", "m3"], [], leaders=("m1", "m3"))
    assert switched == ["m2"] and "m3 has become the leader" in output


def test_the_next_run_repeats_the_gate_and_takes_the_leader_last(tmp_path):
    gate = tmp_path / "mesos-migrate-gate.json"
    gate.touch()
    output, switched = play(tmp_path, ["m1", "m2"], [], fails=False)
    assert switched == ["m2", "m1"] and not gate.exists()
    assert output.count("Verify the snapshot") == 3
    assert "WARNING: from the plan" in output and "Set mesos_canary=true" in output


def test_the_warnings_of_preflight_are_shown_before_the_first_change_and_do_not_stop_it(tmp_path):
    output, switched = play(tmp_path, ["m1"], ["a1"], fails=False)
    before = output.partition("Install the package")[0]
    assert "warning  of m1" in before and "warning  of a1" in before and "all is well" not in output
    assert switched == ["m1", "a1"]


def test_batches_begin_with_one_agent_and_stay_within_a_rack(tmp_path):
    racks = {"a1": "left", "a2": "right", "a3": "left", "a4": "left", "forgotten": "left"}
    canary = {"mesos_canary": True, "mesos_canary_options": ["--canary-role=web"]}
    output, switched = play(tmp_path, ["m1"], ["a1", "a2", "a3", "a4"], fails=False, racks=racks, mesos_batches="100%", **canary)
    assert switched[:2] == ["m1", "a1"] and sorted(switched[2:4]) == ["a3", "a4"] and switched[4:] == ["a2"]
    assert (tmp_path / "gates").read_text() == "--canary --canary-role=web\n" * 4
    assert "match no machine of the inventory: forgotten.example.com" in output


@pytest.mark.parametrize("facts, cause", [({"plan": 7}, "The plan has problems"), ({"replicas": 3}, "List all masters"),
                                          ({"awaited": 1}, "still waits for agents"),
                                          ({"racks": {"other": ""}}, "not registered with this cluster: a1")])
def test_nothing_is_changed_if_the_plan_has_problems_or_the_inventory_is_not_the_cluster(tmp_path, facts, cause):
    output, switched = play(tmp_path, ["m1"], ["a1"], **facts)
    assert not switched and cause in output


def test_an_agent_that_does_not_register_stops_the_playbook_with_its_log(tmp_path):
    output, switched = play(tmp_path, ["m1"], ["a1", "a2"], leaving="a1", mesos_register_seconds=5)
    assert switched == ["m1", "a1"] and "the log of a1" in output
