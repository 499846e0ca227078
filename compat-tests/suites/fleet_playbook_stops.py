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
  *DIRECTION=*machine.sh\\ check*) ;;
  *DIRECTION=*machine.sh\\ switch*) echo "$host" >>switched; [ "$host switch" != "$DROP" ] || exit 255 ;;
  *DIRECTION=*machine.sh\\ confirm*) [ "$host confirm" != "$DROP" ] || exit 255 ;;
  */var/cache/mesos-migrate*) ;;
  *) exec sh -c "$command" ;;
esac
"""
MESOS = """#!/bin/bash
[ "$3" = snapshot ] || exit 0
touch "${*: -1}"
if [ -e switched ]; then cat later.json; else cat first.json; fi
"""


def play(directory, masters, agents, drop="", leaders=("m1", "m1"), fails=True):
    """Runs migrate.yml. Returns its output, and the machines that it began to change."""
    for name, text in {"ssh": SSH, "mesos": MESOS, "ours.deb": ""}.items():
        (directory / name).write_text(text.replace("\n", f"\ncd '{directory}'\n", 1))
        (directory / name).chmod(0o755)
    for name, leader in zip(("first.json", "later.json"), leaders, strict=True):
        states = {f"{host}:5050": {"leader": host == leader, "ready": True} for host in masters}
        (directory / name).write_text(json.dumps({"masters": states, "recovering_agents": 0, "tasks_without_checkpoint": []}))
    groups = {"mesos_masters": {"hosts": dict.fromkeys(masters)}, "mesos_agents": {"hosts": dict.fromkeys(agents)}}
    variables = {"ansible_user": "root", "ansible_ssh_executable": f"{directory}/ssh", "ansible_ssh_transfer_method": "piped",
                 "ansible_remote_tmp": f"{directory}/tmp", "mesos_cli": f"{directory}/mesos", "mesos_package": f"{directory}/ours.deb"}
    (directory / "inventory.json").write_text(json.dumps({"all": {"children": groups, "vars": variables}}))
    environment = plain_environment() | {"HOME": str(directory), "LC_ALL": "C.UTF-8", "ANSIBLE_TIMEOUT": "120", "DROP": drop}
    command = [ANSIBLE / "bin/ansible-playbook", "-i", "inventory.json", REPOSITORY / "scripts/packaging/ansible/migrate.yml"]
    done = subprocess.run(command, cwd=directory, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=1200)
    assert (directory / "switched").exists(), done.stdout + done.stderr
    switched = (directory / "switched").read_text().split()
    assert (done.returncode != 0) == fails, (switched, done.stdout[-3000:])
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
