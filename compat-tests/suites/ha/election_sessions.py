"""What becomes of leaders and followers when sessions with ZooKeeper break, stall or expire."""
import json
import signal

import pytest

from harness import http
from harness.election import elect, enter, kazoo, path, server, zookeeper  # noqa: F401
from harness.v1_scheduler import V1Scheduler, capabilities
from harness.waiting import eventually, never
from harness.zookeeper import AGENTS, Ensemble, Proxy, closing, delete_nodes, nodes, wait_nodes

pytestmark = pytest.mark.needs("mesos-master")

LOST = ("Lost candidacy as a leader... committing suicide!", "Lost leadership after indecisive election... committing suicide!",
        "Conceded leadership to another master... committing suicide!")


def test_the_number_of_sessions_of_a_master(server, path, enter, target):
    enter(server.start().url(path), registry="replicated_log", quorum=1).wait_leads()
    eventually(lambda: server.word("cons").count("sid=") == (4 if target == "upstream" else 2), what="the number of sessions")


def test_a_leader_whose_node_is_removed_exits(elect, kazoo, path):
    first, second = elect(2)
    kazoo.delete(f"{path}/{nodes(kazoo, path)[0][0]}")
    assert first.wait_ended() == 1
    assert any(f"EXIT with status 1: {text}" in first.log() for text in LOST)
    second.wait_leads()


def test_a_follower_whose_node_is_removed_contends_again(elect, zookeeper, kazoo, path):
    first, second = elect(2)
    before = nodes(kazoo, path)
    kazoo.delete(f"{path}/{before[1][0]}")
    after = wait_nodes(kazoo, 2, path)
    assert after[0][0] == before[0][0] and after[1][0] > before[1][0] and after[1][1] == before[1][1]
    first.kill()
    delete_nodes(zookeeper, path, first)
    second.wait_leads()


def test_a_leader_that_slept_through_its_session_exits_when_it_wakes(elect):
    first, second = elect(2)
    first.signal(signal.SIGSTOP)
    second.wait_leads()
    first.signal(signal.SIGCONT)
    assert first.wait_ended() == 1
    assert any(f"EXIT with status 1: {text}" in first.log() for text in LOST)
    assert second.leads()


def test_a_leader_cut_off_exits_before_long_and_a_follower_answers_503(zookeeper, elect, path, enter):
    proxy = Proxy(zookeeper.port)
    try:
        (leader,) = elect(url=proxy.url(path))
        follower = enter(proxy.url(path))
        eventually(follower.points_to, what="the follower knows who leads")
        elsewhere = enter(zookeeper.url(path))
        proxy.cut()
        assert leader.wait_ended() == 1
        assert any(text in leader.log() for text in LOST)
        answer = eventually(lambda: a if (a := http.get(follower.address, "/state")).status == 503 else None, what="nobody leads")
        assert answer.text == "No leader elected"
        elsewhere.wait_leads()
        proxy.heal()
        eventually(lambda: follower.points_to() == f"//localhost:{elsewhere.port}", 30, "the follower is back")
    finally:
        proxy.close()


@pytest.mark.timed
def test_a_server_that_is_back_in_time_changes_nothing(server, path, enter):
    server.start()
    leader = enter(server.url(path)).wait_leads()
    follower = enter(server.url(path))
    follower.until(follower.points_to, 20, "knows who leads")
    server.kill()
    never(lambda: not leader.leads(), 2, "the leader gives up")
    server.start()
    with closing(server.client()) as client:
        wait_nodes(client, 2, path)
        leader.kill()
        follower.wait_leads(40)


def test_a_server_that_is_gone_for_longer_costs_the_leader_its_place(server, path, enter):
    server.start()
    leader = enter(server.url(path)).wait_leads()
    follower = enter(server.url(path))
    follower.until(follower.points_to, 20, "knows who leads")
    server.kill()
    assert leader.wait_ended() == 1
    eventually(lambda: http.get(follower.address, "/state").status == 503, 20, "nobody leads")
    server.start()
    follower.wait_leads(40)


def test_a_master_waits_for_a_server_that_is_not_there_yet(server, path, enter):
    master = enter(server.url(path))
    answer = http.get(master.address, "/state")
    assert (answer.status, answer.text) == (503, "No leader elected")
    server.start()
    master.wait_leads(30)


@pytest.mark.timed
def test_a_server_that_stands_still_for_a_while_changes_nothing(server, path, enter):
    server.start()
    leader = enter(server.url(path), zk_session_timeout="6secs").wait_leads()
    server.signal(signal.SIGSTOP)
    never(lambda: not leader.leads(), 4, "the leader gives up")
    server.signal(signal.SIGCONT)
    never(lambda: not leader.leads(), 3, "the leader gives up")


@pytest.mark.timed
def test_a_leader_stays_while_its_session_is_confirmed_and_nothing_else_is_answered(zookeeper, path, enter):
    proxy = Proxy(zookeeper.port)
    try:
        leader = enter(proxy.url(path), zk_session_timeout="2secs").wait_leads()
        leader.until(lambda: "has entered the contest for leadership" in leader.log(), 20, "is a candidate")
        proxy.stuck = True
        never(lambda: not leader.alive(), 3, "the leader gives up")  # The session's timeout is 2 s.
        proxy.stuck = False
        never(lambda: not leader.leads(), 3, "the leader gives up")
    finally:
        proxy.close()


@pytest.mark.ours_only("a 1.11.0 leader stays")
def test_a_leader_exits_if_only_its_session_is_confirmed_for_too_long(zookeeper, path, enter):
    proxy = Proxy(zookeeper.port)
    try:
        leader = enter(proxy.url(path), zk_session_timeout="6secs").wait_leads()
        leader.until(lambda: "has entered the contest for leadership" in leader.log(), 20, "is a candidate")
        proxy.stuck = True
        assert leader.wait_ended(60) == 1 and any(text in leader.log() for text in LOST)
    finally:
        proxy.close()


def test_an_ensemble_that_loses_one_of_three_keeps_the_leader(server, path, enter, daemons):
    ensemble = Ensemble()  # `server` skips the test where there can be none.
    for one in ensemble.servers:
        daemons(one)
    ensemble.start()
    flags = dict(zk_session_timeout="10secs")
    leader = enter(ensemble.url(path), **flags).wait_leads(40)
    follower = enter(ensemble.url(path), **flags)
    follower.until(follower.points_to, 30, "knows who leads")
    for one in ensemble.servers:
        one.kill()
        never(lambda: not leader.leads(), 2, "the leader gives up")
        one.start()
    leader.kill()
    with closing(ensemble.servers[0].client()) as client:  # saves the wait for its session to expire
        client.delete(f"{path}/{wait_nodes(client, 2, path)[0][0]}")
    follower.wait_leads(60)


@pytest.mark.ours_only("upstream makes a second node, which leads first but is nobody's candidacy")
def test_a_candidate_whose_entry_was_not_confirmed_stands_there_once(server, path, enter):
    server.start()
    proxy = Proxy(server.port, losing=b"json.info_")
    try:
        master = enter(proxy.url(path)).wait_leads()
        assert proxy.losing is None
        master.until(lambda: "trying again" in master.log(), 20, "logs the second attempt")
        with closing(server.client()) as client:
            assert len(nodes(client, path)) == 1
    finally:
        proxy.close()


# --- Contending again in the same process ---------------------------------------------------------------------------------


@pytest.mark.ours_only("a flag of ours")
def test_with_recontend_a_leader_that_lost_begins_anew_in_the_same_process(elect, zookeeper, kazoo, path):
    first, second = elect(2, on_lost_leadership="recontend")
    old = http.get_json(first.address, "/state")["id"]
    stream = V1Scheduler(first.address, name="f", roles=["*"], capabilities=capabilities("MULTI_ROLE")).subscribe()
    kazoo.delete(f"{path}/{nodes(kazoo, path)[0][0]}")
    second.wait_leads()
    eventually(lambda: first.points_to() == f"//localhost:{second.port}", what="the old leader follows")
    eventually(lambda: stream.ended, what="its event streams are closed")
    assert first.alive()
    second.kill()
    delete_nodes(zookeeper, path, second)
    first.wait_leads()
    state = http.get_json(first.address, "/state")
    assert state["id"] != old and state["frameworks"] == [] and state["completed_frameworks"] == []
    assert json.loads(nodes(kazoo, path)[0][1])["id"] == state["id"]


@pytest.mark.needs("mesos-agent")
@pytest.mark.ours_only("a flag of ours")
def test_with_recontend_leadership_goes_round_without_a_process_ending(elect, zookeeper, kazoo, path, daemons):
    masters = elect(3, on_lost_leadership="recontend", registry="replicated_log", quorum=2)
    flags = dict(registration_backoff_factor="50ms")
    agents = [daemons(kind(zookeeper.url(path), flags)).start(wait=False) for kind in AGENTS.values()]

    def registered(master):
        ids = sorted(s["id"] for s in http.get_json(master.address, "/slaves")["slaves"] if s["active"])
        return ids if len(ids) == len(agents) else None
    known = eventually(lambda: registered(masters[0]), 20, "the agents are registered")
    for _ in range(9):
        old = masters.pop(0)
        kazoo.delete(f"{path}/{wait_nodes(kazoo, 3, path)[0][0]}")
        masters[0].wait_leads(30)
        eventually(lambda: old.points_to() == f"//localhost:{masters[0].port}", 20, "the old leader follows")
        assert eventually(lambda: registered(masters[0]), 20, "the agents are back") == known
        registry = http.get_json(masters[0].address, "/registrar(1)/registry")
        assert sorted(s["info"]["id"]["value"] for s in registry["slaves"]["slaves"]) == known
        masters.append(old)
    for daemon in masters + agents:
        daemon.check_alive()


@pytest.mark.timed
@pytest.mark.ours_only("a flag of ours")
def test_with_recontend_a_session_that_expired_is_no_end(elect, kazoo, path):
    (master,) = elect(on_lost_leadership="recontend", zk_session_timeout="2secs")
    for number in range(1, 4):
        master.signal(signal.SIGSTOP)
        eventually(lambda: not nodes(kazoo, path), what="the session is over")
        master.signal(signal.SIGCONT)
        eventually(lambda: master.log().count("contending again in the same process") == number, what="it noticed")
        master.wait_leads(30)
