"""Masters elect a leader in a real ZooKeeper, and everyone finds it there: znodes, failover, redirects."""
import json
import re

import pytest

from harness import cluster as clusters
from harness import http
from harness.ports import free_port
from harness.sim_agent import SimAgent
from harness.waiting import eventually, never
from harness.election import elect, enter, kazoo, master_info, path, put, zookeeper  # noqa: F401
from harness.zookeeper import closing, delete_nodes, nodes, wait_nodes

pytestmark = [pytest.mark.basic, pytest.mark.needs("mesos-master")]


def location(of, path="/"):
    return f"//localhost:{of.port}{path}"


# --- Who leads --------------------------------------------------------------------------------------------------------


def test_the_first_of_three_leads_and_the_others_point_to_it(elect):
    first, *others = elect(3)
    state = http.get_json(first.address, "/state")
    assert state["leader"] == f"master@{first.address}" and state["leader_info"]["port"] == first.port
    for other in others:
        assert other.points_to() == f"//localhost:{first.port}"
        assert http.get(other.address, "/health").status == 200


REDIRECTED = ["/state", "/master/state?jsonp=f&x=%20y", "/state-summary", "/slaves", "/frameworks?framework_id=1", "/tasks?limit=1", "/roles",
              "/weights", "/quota", "/maintenance/schedule", "/maintenance/status", "/api/v1", "/api/v1/scheduler", "/teardown", "/reserve",
              "/unreserve", "/create-volumes", "/destroy-volumes", "/machine/down", "/machine/up"]


def test_a_follower_redirects_with_path_and_query_and_without_a_scheme(elect):
    leader, follower = elect(2)
    for asked in REDIRECTED:
        for method in ("GET", "POST"):
            answer = http.request(follower.address, method, asked)
            wanted, _, query = (asked if asked.startswith("/master/") else "/master" + asked).partition("?")
            where, _, passed_on = answer.header("Location").partition("?")
            # Upstream keeps the query, in no set order.
            assert (answer.status, where, sorted(passed_on.split("&"))) == (307, location(leader, wanted), sorted(query.split("&"))), (method, asked)
    for own in ["/health", "/flags", "/version", "/metrics/snapshot", "/logging/toggle", "/files/debug"]:
        assert http.get(follower.address, own).status == 200, own
    assert http.get_json(follower.address, "/metrics/snapshot")["master/elected"] == 0
    assert http.get_json(leader.address, "/metrics/snapshot")["master/elected"] == 1
    for loop in ["/redirect/x", "/master/redirect/x"]:
        assert http.get(follower.address, loop).status == 404


def test_the_next_leads_when_the_leader_is_killed_until_none_is_left(elect, zookeeper, kazoo, path):
    masters = elect(3)
    first = masters[0]
    while masters:
        leader = masters.pop(0).wait_leads()
        for other in masters:
            eventually(lambda: other.points_to() == f"//localhost:{leader.port}", what="the others follow")
        leader.kill()
        if leader is not first:  # Its session really expires.
            delete_nodes(zookeeper, path, leader)
    eventually(lambda: not nodes(kazoo, path), what="no candidate is left")


def test_a_leader_that_is_back_stands_at_the_end(elect, zookeeper, kazoo, path):
    first, second = elect(2)
    first.kill()
    delete_nodes(zookeeper, path, first)
    second.wait_leads()
    first.start()
    eventually(lambda: first.points_to() == f"//localhost:{second.port}", what="the old leader follows")
    assert [json.loads(data)["port"] for _, data, _ in wait_nodes(kazoo, 2, path)] == [second.port, first.port]


def test_a_leader_without_a_quorum_shows_itself_and_takes_no_calls(elect, target):
    (master,) = elect(registry="replicated_log", quorum=2)
    of_registry = ["/roles", "/registrar(1)/registry"] if target == "upstream" else []  # ours answers 503: see daemon_events
    for read in ["/state", "/state-summary", "/slaves", "/frameworks", "/tasks", *of_registry]:
        assert http.get(master.address, read).status == 200, read
    for path in ["/api/v1", "/api/v1/scheduler"]:
        answer = http.post_json(master.address, path, {"type": "GET_HEALTH"})
        assert (answer.status, answer.text) == (503, "Master has not finished recovery")
    answer = http.request(master.address, "POST", "/teardown", body="frameworkId=x")
    assert (answer.status, answer.text) == (400, "No framework found with specified ID")

    def metrics():
        return http.get_json(master.address, "/metrics/snapshot")
    assert (metrics()["master/elected"], metrics()["registrar/log/recovered"]) == (1, 0)
    before = metrics()["master/dropped_messages"]
    agent = SimAgent(master.address).register(wait=False)
    eventually(lambda: metrics()["master/dropped_messages"] > before, what="the registration is dropped")
    agent.close()


def test_a_master_in_another_region_than_the_leader_ends(elect, enter, zookeeper, path):
    def domain(region):
        return json.dumps({"fault_domain": {"region": {"name": region}, "zone": {"name": "z"}}})
    elect(domain=domain("here"))
    other = enter(zookeeper.url(path), wait=False, domain=domain("there"))
    assert other.wait_ended() == 1
    assert "all masters in the same cluster must use the same region" in other.log()


# --- What stands in ZooKeeper -------------------------------------------------------------------------------------------


def recorded():
    file = clusters.REPOSITORY / "compat-tests/captures/cluster/zookeeper.txt"
    return dict(re.match(r"(\S+) (\w+ \S+) ?(.*)", line).group(1, 3) for line in file.read_text().splitlines())


def test_the_node_of_a_master_is_as_one_of_upstream(elect, kazoo, path):
    (master,) = elect()
    ((name, data, stat),) = nodes(kazoo, path)
    theirs = next(data for name, data in recorded().items() if "json.info" in name)
    assert re.fullmatch(r"json\.info_\d{10}", name)

    def shape(text):
        text = re.sub(r'"id":"[0-9a-f-]{36}"', '"id":"ID"', text)
        text = re.sub(r"\b(5051|5053|%d)\b" % master.port, "PORT", text)
        return text.replace('"hostname":"127.0.0.1"', '"hostname":"HOST"').replace('"hostname":"localhost"', '"hostname":"HOST"')
    assert shape(data) == shape(theirs)
    assert stat.ephemeralOwner != 0
    base, base_stat = kazoo.get(path)
    assert (base, base_stat.ephemeralOwner) == (b"", 0)
    for node in (path, f"{path}/{name}"):
        assert [(a.perms, a.id.scheme, a.id.id) for a in kazoo.get_acls(node)[0]] == [(31, "world", "anyone")]


def test_with_credentials_everyone_reads_and_the_creator_does_all(zookeeper, elect, kazoo, path, target):
    (master,) = elect(url=zookeeper.url(f"{path}/a/b", "user:secret"))
    top, base = path, f"{path}/a/b"
    ((name, _, _),) = nodes(kazoo, base)
    for node in (top, base, f"{base}/{name}"):
        acls = {(a.perms, a.id.scheme, a.id.id.partition(":")[0]) for a in kazoo.get_acls(node)[0]}
        assert acls == {(1, "world", "anyone"), (31, "digest", "user")}, node
    from kazoo.exceptions import NoAuthError
    for forbidden in (lambda: kazoo.delete(f"{base}/{name}"), lambda: put(kazoo, base, "json.info_", b"{}"), lambda: kazoo.set(base, b"x")):
        with pytest.raises(NoAuthError):
            forbidden()
    with closing(zookeeper.client("user:secret")) as creator:
        creator.delete(f"{base}/{name}")
    assert master.wait_ended() == 1
    assert target == "upstream" or "secret" not in master.log()


def test_a_master_that_may_not_enter_says_so(zookeeper, path, enter):
    with closing(zookeeper.client("user:secret")) as owner:
        from kazoo.security import make_digest_acl
        owner.create(path, b"", acl=[make_digest_acl("user", "secret", all=True)])
    master = enter(zookeeper.url(path), wait=False)
    assert master.wait_ended() == 1
    assert "not authenticated" in master.log()


def test_the_base_path_is_made_with_all_above_it(elect, zookeeper, path, kazoo):
    (master,) = elect(url=zookeeper.url(f"{path}/one/two/"))
    assert len(nodes(kazoo, f"{path}/one/two")) == 1


# --- Third parties ------------------------------------------------------------------------------------------------------


def test_others_find_the_leader_as_mesos_dns_and_marathon_do(elect, zookeeper, kazoo, path):
    first, second = elect(2)

    def leader():
        infos = sorted(c for c in kazoo.get_children(path) if c.startswith("json.info_"))
        info = json.loads(kazoo.get(f"{path}/{infos[0]}")[0])
        return f"{info['address']['ip']}:{info['address']['port']}", info["hostname"], info["pid"]
    assert leader() == (first.address, "localhost", f"master@{first.address}")
    seen = []
    kazoo.ChildrenWatch(path, lambda children: seen.append(children) if len(children) == 1 else None)
    first.kill()
    delete_nodes(zookeeper, path, first)
    eventually(lambda: seen, 15, "the watch tells that the leader is gone")
    assert leader()[0] == second.address


def test_what_stands_beside_the_candidates_is_ignored(elect, kazoo, path):
    kazoo.ensure_path(f"{path}/log_replicas")
    kazoo.create(f"{path}/json.info", b"no number")
    kazoo.create(f"{path}/json.info_99999999999", b"too large a number")
    (master,) = elect()
    assert http.get(master.address, "/state").status == 200


def test_a_stale_candidate_leads_until_its_session_is_over(zookeeper, elect, path, enter):
    gone = free_port()
    with closing(zookeeper.client()) as stale:
        put(stale, path, "json.info_", json.dumps(master_info(gone)).encode())
        master = enter(zookeeper.url(path))
        eventually(lambda: master.points_to() == f"//localhost:{gone}", what="the stale one is the leader")
        never(master.leads, 1, "two leaders")
    master.wait_leads()


@pytest.mark.parametrize("name,data,port", [
    ("info_", None, 4321),
    ("", b"master@127.0.0.1:4322", 4322),
])
def test_candidates_in_the_older_forms_are_understood(zookeeper, path, enter, kazoo, target, name, data, port):
    if data is None:
        from harness.messages import make
        data = make("mesos.MasterInfo", id="old", ip=16777343, port=port, hostname="localhost", pid=f"master@127.0.0.1:{port}").SerializeToString()
    put(kazoo, path, name, data)
    master = enter(zookeeper.url(path))
    where = eventually(master.points_to, what="the old one is the leader")
    assert where.endswith(f":{port}")
    if not name:  # The node has only a PID.
        assert (where == f"//127.0.0.1:{port}") == (target == "ours")


@pytest.mark.parametrize("name,data,text", [
    ("json.info_", b"{", "Failed to detect the leading master: Failed to parse data into valid JSON: "),
    ("json.info_", b"{}", "Failed to detect the leading master: Failed to parse JSON into a valid MasterInfo protocol buffer: "),
    ("info_", b"\xff", "Failed to detect the leading master: Failed to parse data into MasterInfo; committing suicide!"),
    ("other_", b"{}", "Failed to detect the leading master: Failed to parse data of unknown label 'other'; committing suicide!"),
])
def test_a_leader_that_nobody_understands_ends_the_masters(zookeeper, path, enter, kazoo, name, data, text):
    before = put(kazoo, path, "json.info_", json.dumps(master_info(free_port())).encode())
    put(kazoo, path, name, data)
    master = enter(zookeeper.url(path))
    master.until(master.points_to, 20, "knows who leads")
    kazoo.delete(f"{path}/{before}")
    assert master.wait_ended() == 1
    assert f"EXIT with status 1: {text}" in master.log()


# --- Flags --------------------------------------------------------------------------------------------------------------


@pytest.mark.ours_only("the oracle's master is not told by its flags")
@pytest.mark.parametrize("flags,text", [
    (dict(zk="zk://127.0.0.1:1"), "Expecting a (chroot) path for ZooKeeper ('/' is not supported)"),
    (dict(zk="zk://127.0.0.1:1/"), "Expecting a (chroot) path for ZooKeeper ('/' is not supported)"),
    (dict(zk="zk://127.0.0.1:1,other/mesos"), "Failed to parse 'other' among the ZooKeeper servers: expecting 'host:port'"),
    (dict(zk="127.0.0.1:1/mesos"), "Failed to create a master contender: Failed to parse '127.0.0.1:1/mesos'"),
    (dict(zk="zk://127.0.0.1:1/mesos", registry="replicated_log"),
     "Need to specify --quorum for replicated log based registry when using ZooKeeper"),
])
def test_what_cannot_be_an_election_is_refused_at_start(enter, flags, text):
    master = enter(flags.pop("zk"), wait=False, **flags)
    assert master.wait_ended() == 1
    assert text in master.log()


@pytest.mark.ours_only("the oracle's master is not told by its flags")
def test_the_url_may_stand_in_a_file(zookeeper, path, enter, tmp_path):
    file = tmp_path / "zk"
    file.write_text(zookeeper.url(path) + "\n")
    master = enter(f"file://{file}").wait_leads()
    assert http.get_json(master.address, "/flags")["flags"]["zk"] == str(file)
