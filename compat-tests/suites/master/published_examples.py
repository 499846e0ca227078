"""What operators copy from the manual of Apache Mesos works as it does there, including its mistakes."""

import contextlib
import json
import re
import subprocess

import pytest

from harness import http
from harness.cluster import BIN_DIR, plain_environment
from harness.v1_scheduler import V1Scheduler

ANY, NONE = {"type": "ANY"}, {"type": "NONE"}
MISTAKES = {
    "get_weights": [{"principals": {"values": ["dave"]}, "roles": ANY}],
    "resize_volume": [{"principals": ANY, "roles": ANY}],
    "register_frameworks": [{"principals": who, "roles": {"values": ["web"]}} for who in ({"type": "carol"}, {"values": ["dave"]}, NONE)],
}


def test_the_mistakes_in_acls_neither_allow_nor_deny(start_cluster, target):
    cluster = start_cluster(target, {"acls": json.dumps(MISTAKES)}, acls=json.dumps(MISTAKES))
    address, weights = cluster.master.address, [{"role": "web", "weight": 3}]
    for principal, event in {"carol": "ERROR", "dave": "SUBSCRIBED"}.items():
        with contextlib.closing(V1Scheduler(address, name=principal, principal=principal, role="web")) as scheduler:
            scheduler.subscribe(wait=False)
            scheduler.wait(event)
    assert http.request(address, "PUT", "/weights", body=json.dumps(weights).encode()).status == 200
    assert http.get_json(address, "/weights") == weights
    for daemon in (cluster.master, cluster.agent) if target == "ours" else ():
        for text in ("the list 'get_weights'", "the list 'resize_volume'", 'the principal type "carol"'):
            daemon.wait_logged(text)
        assert "did you mean" not in daemon.log()


@pytest.mark.ours_only("1.11.0 ignores unknown names in ACLs")
@pytest.mark.parametrize("acls, meant", [
    ({"get_weights": [{"principals": ANY, "roles": NONE}]}, None),
    ({"resize_volume": [{"principals": ANY, "roles": NONE}]}, "resize_volumes"),
    ({"run_tasks": [{"principals": {"type": "nobody"}, "users": ANY}]}, None),
    ({"view_weights": []}, None),
    ({"get_log_level": []}, None),
    ({"create_volume": []}, "create_volumes"),
    ({"run_tasks": [{"principals": {"type": "carol"}, "users": NONE}]}, None),
    ({"run_tasks": [{"principals": {"type": "DENY"}, "users": ANY}]}, None),
    ({"run_tasks": [{"principals": {"type": "noen"}, "users": ANY}]}, "NONE"),
    ({"run_tasks": [{"principals": ANY, "users": {"type": "root"}}]}, None),
])
def test_other_unknown_names_in_acls_are_fatal_and_no_wider_permission_is_suggested(acls, meant):
    command = [BIN_DIR / "mesos-master", f"--acls={json.dumps(acls)}"]
    done = subprocess.run(command, env=plain_environment(), capture_output=True, text=True, timeout=30)
    advice = f"did you mean '{meant}'?" if meant else "see docs"
    assert done.returncode == 1 and f"in access control lists; {advice}" in done.stderr, done.stderr[:500]


def test_retired_names_in_acls_are_ignored_and_roles_decide(start_cluster, target):
    def rules(retired):
        return [{"principals": ANY, "roles": {"values": ["web"]}, retired: ANY}, {"principals": NONE, "roles": ANY, retired: ANY}]

    def reserve(role):
        cpus = {"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.1}, "reservations": [{"type": "DYNAMIC", "role": role}]}
        call = {"type": "RESERVE_RESOURCES", "reserve_resources": {"agent_id": {"value": agent["id"]}, "resources": [cpus]}}
        return http.request(address, "POST", "/api/v1", headers={"Content-Type": "application/json"}, body=json.dumps(call).encode()).status

    lists = {"reserve_resources": rules("resources"), "create_volumes": rules("volume_types"), "set_quotas": [{"principals": ANY, "roles": ANY}]}
    cluster = start_cluster(target, {"acls": json.dumps(lists)}, acls=json.dumps(lists))
    address = cluster.master.address
    (agent,) = http.get_json(address, "/master/slaves")["slaves"]
    assert (reserve("web"), reserve("db")) == (202, 403)
    for daemon in (cluster.master, cluster.agent) if target == "ours" else ():
        for text in ("'reserve_resources[0].resources' is ignored", "'create_volumes[1].volume_types' is ignored", "the list 'set_quotas'"):
            daemon.wait_logged(text)


@pytest.mark.ours_only("1.11.0 ignores unknown names in ACLs")
@pytest.mark.parametrize("program", ["mesos-master", "mesos-agent"])
def test_one_start_names_every_place_where_ignoring_a_name_would_allow_more(program):
    acls = {
        "destroy_volumes": [{"principals": ANY, "creator_principals": ANY, "roles": {"values": ["web"]}}],
        "reserve_resources": [{"principals": ANY, "roles": ANY, "resources": entity} for entity in (ANY, NONE)],
        "run_tasks": [{"principals": ANY, "users": {"type": "none"}}],
        "set_quotas": [{"principals": ANY, "roles": NONE}],
    }
    done = subprocess.run([BIN_DIR / program, f"--acls={json.dumps(acls)}"], env=plain_environment(), capture_output=True, text=True, timeout=30)
    places = ["destroy_volumes[0].roles", "reserve_resources[1].resources", "run_tasks[0].users.type", "set_quotas"]
    assert (done.returncode, re.findall(r"at (\S+), there is no", done.stderr)) == (1, places)


@pytest.mark.needs("mesos-execute")
def test_mesos_execute_reads_volumes_from_a_plain_path(master, agents, tmp_path, request):
    agent, file = agents(), tmp_path / "volumes.json"
    file.write_text(json.dumps([{"container_path": "data", "host_path": "/srv", "mode": "RO"}]))
    command = [BIN_DIR / "mesos-execute", f"--master={master.address}", "--name=t", "--command=true", f"--volumes={file}"]
    request.addfinalizer(subprocess.Popen(command, env=plain_environment()).kill)
    assert [volume.container_path for volume in agent.wait("RunTaskMessage").task.container.volumes] == ["data"]
