"""The registry in the replicated log: what one master has stored the next one reads, whichever of the two programs wrote it."""
import json
import random
import shutil
import tarfile
import time

import pytest

from harness import http
from harness.cluster import REPOSITORY, OracleMaster, OurMaster, scratch
from harness.messages import encode, internal, resources
from harness.peer import Peer
from harness.sim_agent import CAPABILITIES, SimAgent
from harness.election import kazoo, path, zookeeper  # noqa: F401
from harness.waiting import eventually, never
from harness.zookeeper import SESSION, ElectedMaster, delete_nodes

MASTERS = {"upstream": OracleMaster, "ours": OurMaster}


def fleet(address, count):
    """One listener for many agents, which re-register with a master that does not know them."""
    peer = Peer()
    for number in range(count):
        slave = dict(id={"value": f"many-S{number}"}, hostname=f"host-{number}", port=peer.port, resources=resources(4, 4096, 10000))
        message = internal("ReregisterSlaveMessage", slave=slave, version="1.11.0", agent_capabilities=[{"type": c} for c in CAPABILITIES],
                           resource_version_uuid={"value": bytes(16)})
        peer.send(f"master@{address}", "mesos.internal.ReregisterSlaveMessage", encode(message), sender=f"slave({number})")
    return peer


class Work:
    """A work directory that masters use one after the other."""

    def __init__(self):
        self.directory, self.master, self.agents = scratch("registry"), None, []

    @property
    def work_dir(self):
        """Where the oracle, which is a local cluster, lets its master work."""
        return self.directory / "work/master"

    def start(self, kind, **flags):
        self.kill()
        if kind == "ours":
            flags["work_dir"] = self.work_dir
        self.master = MASTERS[kind](flags=dict(registry="replicated_log", **flags), directory=self.directory).start()
        # Until then it drops what agents say.
        eventually(lambda: self.registry().get("master"), 30, "the registry is read")
        return self.master

    def kill(self):
        if self.master:
            self.master.kill()
            self.master.stop()
        for agent in self.agents:
            agent.close()
        self.agents = []

    def register(self, count, **options):
        """Agents that the master has admitted; their ids."""
        added = [SimAgent(self.master.address, hostname=f"host-{len(self.agents) + n}", **options) for n in range(count)]
        self.agents += added
        for agent in added:
            agent.register()
        return {agent.slave_id for agent in added}

    def recovered(self):
        return {slave["id"]: slave for slave in http.get_json(self.master.address, "/master/slaves")["recovered_slaves"]}

    def registry(self):
        return http.get_json(self.master.address, "/registrar(1)/registry")

    def admitted(self):
        return {slave["info"]["id"]["value"] for slave in self.registry().get("slaves", {}).get("slaves", [])}

    def listed(self):
        """All that this master shows of a registry with agents, but for who leads."""
        recovered = set(eventually(self.recovered, 30, "the master knows the agents of the registry"))
        shown = {path: http.get_json(self.master.address, f"/master/{path}") for path in ("weights", "quota", "maintenance/schedule")}
        status = http.get_json(self.master.address, "/master/maintenance/status")
        machines = {phase: sorted(json.dumps(machine, sort_keys=True) for machine in listed) for phase, listed in status.items()}
        return dict(shown, machines=machines, registry=dict(self.registry(), master=None), recovered=recovered)

    def call(self, type, **fields):
        answer = http.post_json(self.master.address, "/api/v1", dict(type=type, **fields))
        assert answer.status == 200, answer

    def wait_recovered(self, ids):
        eventually(lambda: set(self.recovered()) == ids, 30, f"the recovered agents are {ids}, not {set(self.recovered())}")


@pytest.fixture
def work(request):
    work, failures = Work(), request.session.testsfailed
    yield work
    work.kill()
    if request.session.testsfailed == failures:
        shutil.rmtree(work.directory, ignore_errors=True)


ORDERS = [("upstream", "ours"), ("ours", "upstream"), ("ours", "ours"), ("upstream", "ours", "upstream", "ours")]


def applicable(order, target):
    if target == "upstream" and "ours" in order:
        pytest.skip("needs our master: played with the target ours")


@pytest.mark.parametrize("order", ORDERS + [("upstream", "upstream")], ids="-then-".join)
def test_agents_of_a_killed_master_are_recovered_by_the_next_one(work, target, order):
    applicable(order, target)
    expected = set()
    for kind in order:
        work.start(kind)
        work.wait_recovered(expected)
        assert work.registry()["master"]["info"]["pid"] == f"master@{work.master.address}"
        expected |= work.register(4)
        assert work.admitted() == expected
    work.start(order[-1])
    work.wait_recovered(expected)


def test_a_recovered_agent_is_described_as_it_was(work, target):
    work.start(target)
    (agent_id,) = work.register(1)
    described = next(s for s in http.get_json(work.master.address, "/master/slaves")["slaves"] if s["id"] == agent_id)
    work.start(target)
    work.wait_recovered({agent_id})
    recovered = work.recovered()[agent_id]
    assert {key: recovered[key] for key in ("hostname", "attributes", "port")} == \
        {key: described[key] for key in ("hostname", "attributes", "port")}


def test_an_agent_that_was_told_to_be_registered_survives_a_sigkill_at_any_moment(work, target):
    expected, seed = set(), random.randrange(10 ** 6)
    print(f"seed {seed}")
    randomness = random.Random(seed)
    for _ in range(5):
        work.start(target)
        assert expected <= work.admitted()
        agents = [SimAgent(work.master.address, hostname=f"host-{n}") for n in range(6)]
        work.agents += agents
        for agent in agents:
            agent.register(wait=False)
        time.sleep(randomness.random() * 0.3)
        work.master.kill()
        expected |= {agent.slave_id for agent in agents if agent.slave_id}
    work.start(target)
    eventually(lambda: expected <= set(work.recovered()), 30, "everybody who was told to be registered is known")


def differences(work):
    """How many entries of the log's files say only what changed."""
    return sum(file.read_bytes().count(b"SVN\0") for file in (work.work_dir / "replicated_log").glob("*.l*"))


@pytest.mark.ours_only("1.11.0 never writes differences")
def test_the_oracle_takes_over_a_registry_whose_last_changes_were_written_as_differences(work):
    work.start("ours")
    first = fleet(work.master.address, 1200)
    work.agents.append(first)
    eventually(lambda: len(first.matching("SlaveReregisteredMessage")) == 1200, 60, "all are admitted")
    work.register(30)
    for number in range(0, 1200, 97):
        message = internal("UnregisterSlaveMessage", slave_id={"value": f"many-S{number}"})
        first.send(f"master@{work.master.address}", "mesos.internal.UnregisterSlaveMessage", encode(message), sender=f"slave({number})")
        eventually(lambda: f"many-S{number}" not in work.admitted(), 10, "one is removed")
    written = work.registry()["slaves"]
    assert len(written["slaves"]) == 1200 - 13 + 30
    work.kill()
    assert differences(work) >= 40
    for kind in ("upstream", "ours", "upstream"):
        work.start(kind)
        assert work.registry()["slaves"] == written
        assert len(work.recovered()) == len(written["slaves"])
        work.kill()


HOST, OTHER = {"hostname": "host-a", "ip": "127.0.0.9"}, {"hostname": "host-b", "ip": "127.0.0.8"}
AMOUNTS = {"cpus": {"value": 0.5}, "mem": {"value": 1024}}
WINDOW = {"machine_ids": [HOST, OTHER], "unavailability": {"start": {"nanoseconds": 1900000000000000000}, "duration": {"nanoseconds": 3600000000000}}}


@pytest.mark.ours_only("needs both masters")
def test_what_operators_decided_is_the_same_for_every_next_master(work):
    work.start("upstream")
    kept, off, gone = (work.register(1).pop() for _ in range(3))
    work.call("UPDATE_QUOTA", update_quota={"force": True, "quota_configs": [{"role": "ops", "guarantees": AMOUNTS, "limits": AMOUNTS}]})
    work.call("UPDATE_WEIGHTS", update_weights={"weight_infos": [{"role": "ops", "weight": 2.5}]})
    work.call("UPDATE_MAINTENANCE_SCHEDULE", update_maintenance_schedule={"schedule": {"windows": [WINDOW]}})
    work.call("DEACTIVATE_AGENT", deactivate_agent={"agent_id": {"value": off}})
    work.call("MARK_AGENT_GONE", mark_agent_gone={"agent_id": {"value": gone}})
    work.start("upstream")
    expected = work.listed()
    assert expected["recovered"] == {kept, off} and expected["quota"]["infos"] and expected["weights"] and expected["maintenance/schedule"]["windows"]
    work.start("ours")
    assert work.listed() == expected
    work.call("UPDATE_WEIGHTS", update_weights={"weight_infos": [{"role": "more", "weight": 3.5}]})
    work.call("START_MAINTENANCE", start_maintenance={"machines": [HOST]})
    work.register(40)
    work.start("ours")
    expected = work.listed()
    assert len(expected["recovered"]) == 42 and expected["machines"]["down_machines"] and len(expected["weights"]) == 2
    assert differences(work) > 20
    for kind in ("upstream", "ours"):
        work.start(kind)
        assert work.listed() == expected


@pytest.mark.ours_only("needs both masters")
@pytest.mark.parametrize("number", [1, 2, 3])
def test_the_recorded_log_of_a_genuine_master_is_served_as_the_oracle_serves_it(work, number):
    recorded = REPOSITORY / f"compat-tests/captures/cluster/disk/master{number}-work-dir.tgz"
    with tarfile.open(recorded) as archive:
        archive.extractall(work.directory, filter="data")
    recorded = next(work.directory.glob(f"**/master{number}"))
    shutil.copytree(recorded, work.work_dir)
    work.start("upstream")
    expected = work.listed()
    assert expected["recovered"] and expected["weights"]
    work.kill()
    shutil.rmtree(work.work_dir)
    shutil.copytree(recorded, work.work_dir)
    for kind in ("ours", "upstream", "ours"):
        work.start(kind)
        assert work.listed() == expected


@pytest.mark.ours_only("the oracle's log is not to be damaged here")
def test_a_damaged_log_is_refused_with_the_file_and_the_remedy(work):
    work.start("ours")
    work.register(2)
    work.kill()
    log = work.work_dir / "replicated_log"
    damaged = max((f for f in log.iterdir() if f.suffix in (".log", ".ldb")), key=lambda f: f.stat().st_size)
    content = bytearray(damaged.read_bytes())
    content[len(content) // 2] ^= 4
    damaged.write_bytes(content)
    master = OurMaster(flags=dict(registry="replicated_log", work_dir=work.work_dir), directory=work.directory)
    with pytest.raises(AssertionError):
        master.start()
    assert master.process.wait(60) == 1
    text = master.log()
    assert damaged.name in text and "damaged" in text and "mesos registry restore" in text
    assert "never restore the directory from a copy" in text


@pytest.mark.ours_only("two genuine masters in one directory say the same in LevelDB's words")
def test_a_second_master_does_not_start_in_the_same_work_directory(work):
    work.start("ours")
    other = OurMaster(flags=dict(registry="replicated_log", work_dir=work.work_dir))
    with pytest.raises(AssertionError):
        other.start()
    assert other.process.wait(60) == 1 and "locked" in other.log()
    other.remove()


@pytest.mark.timed
def test_unreachable_agents_beyond_the_count_are_forgotten(work, target):
    work.start(target, agent_ping_timeout="1secs", max_agent_ping_timeouts=1, registry_gc_interval="1secs", registry_max_agent_count=1)
    ids = work.register(3)
    for agent in work.agents:
        agent.answers_pings = False

    def unreachable():
        return {slave["id"]["value"] for slave in work.registry().get("unreachable", {}).get("slaves", [])}
    eventually(lambda: not work.admitted() and len(unreachable()) == 1, 20, "one of three is remembered")
    assert unreachable() <= ids


def test_agents_are_given_up_no_faster_than_the_rate_allows(work, target):
    work.start(target, agent_ping_timeout="1secs", max_agent_ping_timeouts=1, agent_removal_rate_limit="1/10mins")
    work.register(3, pings=False)

    def given_up():
        metrics = http.get_json(work.master.address, "/metrics/snapshot")
        return [int(metrics[f"master/slave_unreachable_{what}"]) for what in ("scheduled", "completed", "canceled")]
    eventually(lambda: given_up() == [3, 1, 0], 20, "one of three is given up")
    never(lambda: given_up() != [3, 1, 0], 2, "another one is given up")
    for agent in work.agents:
        agent.answers_pings = True
    # A late answer schedules and cancels a removal once more.
    eventually(lambda: (counts := given_up()) == [counts[0], 1, counts[0] - 1], 20, "the others are back in time")


def test_the_metrics_of_the_registrar_are_those_of_the_oracle(work, target):
    work.start(target)
    work.register(1)
    metrics = http.get_json(work.master.address, "/metrics/snapshot")
    assert metrics["registrar/log/recovered"] == 1 and metrics["registrar/log/ensemble_size"] == 1
    assert metrics["registrar/queued_operations"] == 0 and metrics["registrar/registry_size_bytes"] > 100
    assert metrics["registrar/state_fetch_ms"] >= 0 and metrics["registrar/state_store_ms"] > 0
    assert metrics["registrar/state_store_ms/count"] >= 2


def votes(master):
    """Whether its replica of the log does."""
    try:
        return http.get_json(master.address, "/metrics/snapshot").get("registrar/log/recovered") == 1
    except (AssertionError, OSError, ValueError):
        return False


def leader_of(masters):
    """The master that leads and has read the registry."""
    for master in masters:
        if master.alive():
            try:
                if http.get_json(master.address, "/registrar(1)/registry").get("master", {}).get("info", {}).get("port") == master.port \
                        and master.leads():
                    return master
            except (AssertionError, OSError, ValueError):
                pass
    return None


@pytest.mark.ours_only("the oracle's local mode never contends in ZooKeeper")
def test_a_quorum_of_masters_keeps_the_registry_through_kills_of_the_leader(zookeeper, path, daemons):
    flags = dict(registry="replicated_log", quorum=2, zk_session_timeout=SESSION)
    masters = [daemons(ElectedMaster(zookeeper.url(path), flags)).start(wait=False) for _ in range(3)]
    admitted, agents, took = set(), [], []
    for _ in range(6):
        leader = eventually(lambda: leader_of(masters), 60, "one leads and has read the registry")
        # Two of three have to vote without the one that is killed.
        eventually(lambda: all(votes(master) for master in masters), 60, "all replicas vote")
        known = {s["info"]["id"]["value"] for s in http.get_json(leader.address, "/registrar(1)/registry").get("slaves", {}).get("slaves", [])}
        assert known == admitted
        assert http.get_json(leader.address, "/metrics/snapshot")["registrar/log/ensemble_size"] >= 2
        agent = SimAgent(leader.address, hostname=f"host-{len(admitted)}")
        agents.append(agent)
        agent.register()
        admitted.add(agent.slave_id)
        leader.kill()
        delete_nodes(zookeeper, path, leader)
        began = time.time()
        eventually(lambda: leader_of([m for m in masters if m is not leader]), 60, "another takes over")
        took.append(time.time() - began)
        leader.start(wait=False)
    print("another leads and has read the registry after", [round(t, 2) for t in took], "s")
    for agent in agents:
        agent.close()
