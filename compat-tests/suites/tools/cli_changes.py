"""`mesos` changes a cluster of simulated agents: previews, questions, rights, and finding the leader."""

import json
import socket

import pytest

from harness import cluster as clusters
from harness import http
from harness.cli import Mesos
from harness.election import elect, enter, path, zookeeper  # noqa: F401
from harness.messages import scalar
from harness.v1_tasks import dev, task
from harness.waiting import eventually
from harness.zookeeper import MASTERS, delete_nodes

pytestmark = [pytest.mark.basic, pytest.mark.needs("mesos")]
MASTER_FLAGS = {"allocation_interval": "50ms"}


@pytest.fixture
def mesos(master, tmp_path):
    return Mesos(tmp_path, master.address)


@pytest.fixture
def busy(agents, schedulers):
    """An agent with a reservation, and a framework whose task `web` runs there."""
    static = scalar("cpus", 1, reservations=[{"type": "STATIC", "role": "db"}])
    agent, scheduler = agents(hostname="node7.example", task_reply="TASK_RUNNING", reserved=[static]), dev(schedulers).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("web", offers[0])])
    scheduler.update_to("web", "TASK_RUNNING")
    return agent, scheduler


def column(records, key):
    return [record[key] for record in records]


def test_an_agent_is_drained_after_a_preview_and_comes_back(mesos, busy):
    agent, scheduler = busy
    plan = mesos.json("agent drain node7 --plan")
    assert (column(plan["tasks"], "id"), column(plan["frameworks"], "name"), column(plan["reservations"], "role")) == (["web"], ["dev"], ["db"])
    assert "confirm with --yes" in mesos("agent drain node7", status=5)
    assert "whole name" in mesos("agent drain node --yes", status=2)
    assert mesos.json("agent show node7")["state"] == "active"
    assert "it is still draining" in mesos("agent drain node7 --yes --wait=200ms --max-grace-period 1.5", status=6)
    assert agent.wait("DrainSlaveMessage").config.max_grace_period.nanoseconds == 1_500_000_000
    assert "cannot be cancelled" in mesos("agent undrain node7", status=1)
    with mesos.running("agent undrain node7 --wait") as (process, said):
        said("Waiting for 1 task: web")
        agent.status(scheduler.framework_id, "web", "TASK_KILLED")
        scheduler.update_to("web", "TASK_KILLED")
        assert process.wait(30) == 0
    assert column(mesos.json("agent list"), "state") == ["active"]
    assert "is drained" in mesos("agent drain node7 --yes --wait")


def test_agents_are_deactivated_reactivated_and_gone(mesos, agents):
    first, second = agents(hostname="node10"), agents(hostname="node11")
    assert "matches 2 agents" in mesos("agent deactivate node", status=2)
    mesos("agent deactivate", first.slave_id.rpartition("-")[2])
    assert column(mesos.json("agent list"), "state") == ["deactivated", "active"]
    mesos("agent reactivate node10")
    mesos("agent gone node11 --yes")
    assert "No agent matches" in mesos("agent gone node1 --yes", status=2)
    assert {one["id"]: one["state"] for one in mesos.json("agent list --all")} == {first.slave_id: "active", second.slave_id: "gone"}
    assert "is gone" in mesos("agent drain node10 --mark-gone --wait --yes")


def test_unreachable_agents_are_reactivated(own_master, agents, tmp_path):
    master = own_master(agent_ping_timeout="1secs", max_agent_ping_timeouts=10)
    mesos, rack = Mesos(tmp_path, master.address), [agents(of=master, hostname=name) for name in "abc"]
    ids = [agent.slave_id for agent in rack]
    mesos("agent drain a b c --yes --wait")
    for agent in rack:
        agent.answers_pings = False
    eventually(lambda: column(mesos.json("agent list --all"), "state") == ["unreachable"] * 3, 60)
    call = {"type": "REACTIVATE_AGENT", "reactivate_agent": {"agent_id": {"value": ids[0]}}}
    response = http.post_json(master.address, "/api/v1", call)
    assert (response.status, response.text) == (409, "Agent removed while processing the call")
    assert "is reactivated" in mesos("agent undrain", ids[1])
    assert "is unreachable, but not deactivated" in mesos("agent undrain", ids[1])
    assert column(mesos.json("agent undrain", *ids)["agents"], "result") == ["unreachable, but not deactivated"] * 2 + ["reactivated"]
    for agent in rack:
        agent.answers_pings = True
        agent.reregister()
    assert column(mesos.json("agent list"), "state") == ["active"] * 3


def test_an_unreachable_agent_must_finish_its_drain_before_it_is_reactivated(own_master, agents, tmp_path):
    master = own_master(agent_ping_timeout="1secs", max_agent_ping_timeouts=10)
    mesos, agent = Mesos(tmp_path, master.address), agents(of=master, pings=False)
    eventually(lambda: column(mesos.json("agent list --all"), "state") == ["unreachable"], 60)
    mesos("agent drain --yes", agent.slave_id)
    assert "It is unreachable and must return first" in mesos("agent undrain", agent.slave_id, status=1)
    with mesos.running("agent undrain --wait", agent.slave_id) as (process, said):
        said("Waiting for the agent, which is unreachable")
        agent.answers_pings = True
        agent.reregister()
        agent.send("UpdateSlaveMessage", agent.update_slave())
        assert process.wait(60) == 0
    assert column(mesos.json("agent list"), "state") == ["active"]


def test_a_framework_is_torn_down_and_the_events_tell(mesos, busy):
    agent, scheduler = busy
    assert column(mesos.json("framework show dev")["tasks"], "hostname") == ["node7.example"]
    assert "Touches 1 task, 1 framework" in mesos("framework teardown de --plan")
    with mesos.running("events -f --framework dev") as (_, said):
        said("TASK_RUNNING   task web of dev on node7.example")
        agent.status(scheduler.framework_id, "web", "TASK_RUNNING", healthy=False, reason="REASON_TASK_HEALTH_CHECK_STATUS_UPDATED")
        said("unhealthy  REASON_TASK_HEALTH_CHECK_STATUS_UPDATED")
        mesos("framework teardown dev --yes")
        said("removed        framework dev")
    assert "dev" not in column(mesos.json("framework list"), "name")
    past = [json.loads(line) for line in mesos("events -o json --since 1h --framework", scheduler.framework_id).splitlines()]
    assert sorted(column(past, "state")) == ["TASK_KILLED", "TASK_RUNNING", "registered", "removed"]


def test_quota_and_weights_change_only_in_what_is_named(mesos, busy):
    assert column(mesos.json("quota set dev --limit cpus:3 --plan")["tasks"], "id") == ["web"]
    assert mesos.json("quota") == []
    mesos("quota set dev --guarantee cpus:1 --limit cpus:3,gpus:0,disk:5")
    mesos("quota set dev --limit mem:1GB --limit disk:none")
    quota = mesos.json("quota show dev")[0]["quota"]
    assert (quota["guarantee"], quota["limit"]) == ({"cpus": 1}, {"cpus": 3, "gpus": 0, "mem": 1024})
    assert "force" in mesos("quota set large --guarantee cpus:999", status=1)
    mesos("quota set large --guarantee cpus:999 --force")
    for role in "large", "dev":
        mesos("quota remove", role)
    assert mesos.json("quota") == []
    assert "(before: 1)" in mesos("weight set dev 2.5")
    assert mesos.json("role show de")["weight"] == 2.5


def test_maintenance_of_one_machine_keeps_the_windows_of_others(mesos, busy):
    mesos("maintenance schedule spare=10.0.0.9 --start 2091-05-01T22:00:00Z --duration 90m")
    spare = {"hostname": "spare", "ip": "10.0.0.9", "state": "scheduled", "start": "2091-05-01T22:00:00Z", "duration": "1h 30m", "replies": ""}
    assert "Run 'mesos maintenance schedule" in mesos("maintenance down node7 --yes", status=1)
    mesos("maintenance schedule node7")
    busy[1].wait("INVERSE_OFFERS")
    assert "Touches 1 task" in mesos("maintenance down node7", status=5)
    for _ in range(2):
        mesos("maintenance down node7 --yes")
    busy[0].wait("ShutdownMessage")
    assert column(mesos.json("maintenance"), "state") == ["scheduled", "down"]
    mesos("maintenance up node7")
    mesos("maintenance up node7=127.0.0.1")
    mesos("maintenance up spare", status=1)
    assert mesos.json("maintenance status") == [spare]
    mesos("maintenance cancel spare")
    assert mesos.json("maintenance") == []


def test_the_log_level_is_raised_and_the_log_is_read(own_master, tmp_path):
    (tmp_path / "log").write_text("first\nlast\n")
    mesos = Mesos(tmp_path, own_master(external_log_file=tmp_path / "log").address)
    mesos("master log-level 2 --duration 5m")
    assert mesos("master log-level") == "2\n"
    assert mesos("master logs -n 1") == "last\n"


def test_missing_rights_are_named(monkeypatch, own_master, agents, tmp_path):
    monkeypatch.setattr(http, "CREDENTIALS", "boss:sésame")
    (tmp_path / "all").write_text(json.dumps({"credentials": [{"principal": name, "secret": "sésame"} for name in ("boss", "guest")]}))
    guest = {"principals": {"values": ["guest"]}}
    acls = {"drain_agents": [guest | {"agents": {"type": "NONE"}}], "get_maintenance_schedules": [guest | {"machines": {"type": "NONE"}}]}
    master = own_master(credentials=tmp_path / "all", authenticate_http_readwrite="true", acls=json.dumps(acls))
    agents(of=master)
    mesos = Mesos(tmp_path, master.address)
    assert "sim" in mesos("agent list")
    assert "requires credentials" in mesos("agent drain sim -y", status=4)
    assert "cannot show which replicas move" in mesos("agent drain sim --plan --wait-healthy")
    assert "requires credentials" in mesos("agent drain sim -y --wait-healthy", status=4).splitlines()[-1]
    assert "No secret" in mesos("agent drain sim -y --principal guest", status=4)
    mesos.environment["MESOS_CLI_SECRET"] = "wrong"
    assert "does not accept the credentials of 'guest'" in mesos("agent drain sim -y --principal guest", status=4)
    (tmp_path / "secret").write_text("sésame\r\n", "utf-8-sig")
    as_guest = f"--principal guest --secret-file {tmp_path}/secret"
    assert "does not allow DRAIN_AGENT for 'guest'" in mesos(f"agent drain sim -y {as_guest}", status=4)
    mesos.settings.write_text(
        f'default_cluster = "prod"\n[clusters.prod.master]\naddress = "{master.address}"\nprincipal = "boss"\nsecret = "sésame"'
    )
    mesos("maintenance schedule a=10.0.0.1")
    assert "hidden by ACLs" in mesos(f"maintenance schedule b=10.0.0.2 {as_guest}", status=4)
    assert column(mesos.json("--cluster prod maintenance"), "hostname") == ["a"]
    assert "requires credentials" in mesos("maintenance --master", master.address, status=4)
    assert "has no cluster 'prd'" in mesos("role --cluster prd", status=2)
    assert mesos.json("config clusters") == [{"name": "prod", "master": master.address, "principal": "boss", "default": "yes"}]


def test_a_master_that_does_not_answer_is_named(tmp_path):
    port = clusters.free_port()
    mesos = Mesos(tmp_path, f"127.0.0.1:{port}")
    for words in ["task show t", "agent drain a", "framework list", "role", "maintenance", "volume list", "events -f", "registry backup -"]:
        assert mesos(words, status=3) == f"Error: The master at 127.0.0.1:{port} does not answer: Connection refused\n"
    assert "Connection refused" in mesos("task list", status=1)
    with socket.create_server(("127.0.0.1", port)):
        assert "does not answer within 200ms" in mesos("master status --timeout 200ms", status=3)
        assert "ZooKeeper" in mesos(f"master status --timeout 200ms --master zk://127.0.0.1:{port}/mesos", status=3)


def test_the_leader_is_found_and_followed(elect, zookeeper, path, agents, tmp_path):  # noqa: F811
    leader, follower = elect(2)
    mesos = Mesos(tmp_path, zookeeper.url(path))
    for place in zookeeper.url(path), follower.address, f"127.0.0.1:{clusters.free_port()},{follower.address}":
        assert mesos.json("master status --master", place)["leader"].endswith(f":{leader.port}")
    agents(of=leader, hostname="before")
    with mesos.running("events -f") as (_, said):
        said("agent before")
        leader.kill()
        delete_nodes(zookeeper, path, leader)
        follower.wait_leads()
        eventually(lambda: http.get_json(follower.address, "/registrar(1)/registry"))
        agents(of=follower, hostname="after")
        assert "Looking for the leader" in said("agent after")


def test_a_backup_is_restored_on_each_master(own_master, agents, target, daemons, zookeeper, path, tmp_path):  # noqa: F811
    source, backup = own_master(), tmp_path / "saved.json"
    agent, mesos = agents(of=source), Mesos(tmp_path, source.address)
    for change in "weight set dev 3", "quota set dev --limit cpus:2", "maintenance schedule a=10.0.0.1", "agent deactivate sim":
        mesos(change)
    assert "1 agent, 1 quota, 1 weight, 1 scheduled machine" in mesos(f"registry backup {backup}")
    masters = [
        daemons(MASTERS[target](zookeeper.url(path), {"registry": "replicated_log", "quorum": 2, "zk_session_timeout": "10secs"})) for _ in range(2)
    ]
    work_dir = masters[0].directory / "work/master"
    (work_dir / "replicated_log").mkdir(parents=True)
    (work_dir / "replicated_log/CURRENT").write_text("damaged")
    for text in "{}", backup.read_text()[:-9]:
        (tmp_path / "bad").write_text(text)
        assert "is not a registry backup" in mesos(f"registry restore {tmp_path}/bad --work-dir {work_dir} -y", status=1)
    mesos(f"registry restore {backup} --work-dir {work_dir}", status=5)
    for master in masters:
        mesos(f"registry restore {backup} --work-dir {master.directory}/work/master -y")
        master.start()
    assert [file.read_text() for file in work_dir.glob("replicated_log.old-*/CURRENT")] == ["damaged"]
    eventually(lambda: any(http.get_json(master.address, "/registrar(1)/registry") for master in masters), 40)
    mesos = Mesos(tmp_path, masters[1].address)
    assert mesos.json("registry backup -") | {"master": None} == json.loads(backup.read_text()) | {"master": None}
    assert mesos.json("agent show", agent.slave_id)["state"] == "recovering"
    assert "stop all masters first" in mesos(f"registry restore {backup} --work-dir {work_dir} -y", status=1)
