"""What flags of the master change in its behaviour, and how offers are shared out. A flag that is not built yet is skipped."""
import pytest

from harness import http
from harness.sim_agent import SimAgent
from harness.v1_scheduler import V1Scheduler, capabilities
from harness.v1_tasks import NO_FILTER, task
from harness.waiting import eventually, never

MULTI = capabilities("MULTI_ROLE", "RESERVATION_REFINEMENT", "PARTITION_AWARE")


@pytest.fixture
def started(own_master):
    """started(flag=value) -> (master, agent factory, scheduler factory), all ended with the test."""
    things = []

    def start(**flags):
        try:
            master = own_master(**flags)
        except AssertionError as e:
            if "not supported by this build" in str(e):
                pytest.skip(f"not built yet: {[l for l in str(e).splitlines() if 'not supported' in l][0]}")
            raise

        def agent(**options):
            things.append(SimAgent(master.address, **options).register())
            return things[-1]

        def scheduler(**framework):
            things.append(V1Scheduler(master.address, **framework))
            return things[-1]
        return master, agent, scheduler
    yield start
    for thing in things:
        thing.close()


def offered_agents(scheduler):
    return [o["agent_id"]["value"] for e in scheduler.of_type("OFFERS") for o in e["offers"]["offers"]]


def test_two_frameworks_get_equal_shares_of_equal_agents(started):
    _, agent, scheduler = started()
    first = scheduler(name="a", roles=["x"], capabilities=MULTI).subscribe()
    second = scheduler(name="b", roles=["y"], capabilities=MULTI).subscribe()
    for n in range(10):
        agent(cpus=2, mem=1024, hostname=f"h{n}")
    eventually(lambda: len(offered_agents(first)) + len(offered_agents(second)) == 10, what="ten offers")
    assert sorted([len(offered_agents(first)), len(offered_agents(second))]) == [5, 5]


def test_weights_divide_the_shares(started):
    _, agent, scheduler = started(weights="x=2,y=1")
    first = scheduler(name="a", roles=["x"], capabilities=MULTI).subscribe()
    second = scheduler(name="b", roles=["y"], capabilities=MULTI).subscribe()
    for n in range(9):
        agent(cpus=2, mem=1024, hostname=f"h{n}")
    eventually(lambda: len(offered_agents(first)) + len(offered_agents(second)) == 9, what="nine offers")
    assert (len(offered_agents(first)), len(offered_agents(second))) == (6, 3)


def test_the_weights_are_shown(started, golden):
    master, _, _ = started(weights="x=2.5,y=1")
    golden.check("weights", sorted(http.get_json(master.address, "/weights"), key=lambda w: w["role"]))
    golden.check("roles of weights", sorted(http.get_json(master.address, "/roles")["roles"], key=lambda r: r["name"])[-2:])


def test_an_offer_that_nobody_answers_is_rescinded_after_its_timeout(started):
    # upstream: MasterTest.OfferTimeout
    _, agent, scheduler = started(offer_timeout="1secs")
    agent()
    framework = scheduler(role="x").subscribe()
    offer = framework.offers()[0]
    assert framework.wait("RESCIND")["rescind"]["offer_id"] == offer["id"]
    framework.offers(since=framework.mark())


def test_a_role_outside_the_whitelist_is_refused(started, golden):
    # upstream: RoleTest.BadRegister
    _, _, scheduler = started(roles="a,b")
    framework = scheduler(role="c")
    framework.subscribe(wait=False)
    golden.check("role outside", framework.wait("ERROR")["error"]["message"])
    scheduler(role="a").subscribe()


@pytest.mark.ours_only("the oracle's own framework runs as root")
def test_root_is_refused_when_told_so(started):
    master, _, scheduler = started(root_submissions="false")
    framework = scheduler(user="root")
    framework.subscribe(wait=False)
    assert framework.wait("ERROR")["error"]["message"] == "User 'root' is not allowed to run frameworks without --root_submissions set"
    scheduler(user="nobody").subscribe()


def test_completed_tasks_and_frameworks_are_kept_up_to_their_limits(started):
    # upstream: MasterTest.MaxCompletedTasksPerFrameworkFlag, MasterTest.MaxCompletedFrameworksFlag
    master, agent, scheduler = started(max_completed_tasks_per_framework="2", max_completed_frameworks="1")
    agent(task_reply="TASK_FINISHED")
    framework = scheduler(role="x").subscribe()
    offers = framework.offers()
    framework.launch(offers, [task(f"t{n}", offers[0]) for n in range(5)])
    for n in range(5):
        framework.acknowledge(framework.update(f"t{n}"))

    def completed():
        return [t["id"] for f in http.get_json(master.address, "/frameworks")["frameworks"] if f["id"] == framework.framework_id
                for t in f["completed_tasks"]]
    eventually(lambda: sorted(completed()) == ["t3", "t4"], what="the last two")
    ended = [scheduler(name=n).subscribe() for n in ("one", "two")]
    for one in ended:
        one.call("TEARDOWN")
    eventually(lambda: [f["name"] for f in http.get_json(master.address, "/frameworks")["completed_frameworks"]] == ["two"], what="the last one")


def test_resources_below_the_minimum_are_not_offered(started):
    # upstream: HierarchicalAllocatorTest.Allocatable
    _, agent, scheduler = started(min_allocatable_resources="cpus:2;mem:100")
    framework = scheduler(role="x").subscribe()
    agent(cpus=1, mem=1000, hostname="small")
    never(lambda: framework.of_type("OFFERS"), 2, "an offer")
    big = agent(cpus=2, mem=1000, hostname="big")
    assert framework.offers()[0]["agent_id"]["value"] == big.slave_id


def test_an_agent_with_gpus_is_kept_for_frameworks_that_want_them(started):
    from harness import messages
    master, agent, scheduler = started()
    plain = scheduler(name="plain", role="x").subscribe()
    gpu = SimAgent(master.address)
    gpu.info["resources"] = messages.resources(2, 1024) + [messages.scalar("gpus", 1.0)]
    gpu.register()
    try:
        never(lambda: plain.of_type("OFFERS"), 2, "an offer")
        wants = scheduler(name="wants", role="x", capabilities=capabilities("GPU_RESOURCES")).subscribe()
        assert wants.offers()[0]["agent_id"]["value"] == gpu.slave_id
    finally:
        gpu.close()


def test_the_cluster_name_and_the_hostname_are_shown(started):
    master, _, _ = started(cluster="my cluster", hostname="some.where")
    state = http.get_json(master.address, "/state")
    assert (state["cluster"], state["hostname"], state["leader_info"]["hostname"]) == ("my cluster", "some.where", "some.where")
    assert http.get_json(master.address, "/state-summary")["cluster"] == "my cluster"
    assert http.get(master.address, "/redirect").header("Location") == f"//some.where:{master.port}"


def test_the_oldest_event_stream_ends_when_there_are_too_many(started):
    master, _, _ = started(max_operator_event_stream_subscribers="2")
    connections = []
    for _ in range(3):
        connection = http.Connection(master.address, timeout=5)
        connection.send("POST", "/api/v1", {"Content-Type": "application/json"}, b'{"type":"SUBSCRIBE"}')
        assert connection.head().status == 200
        stream = http.RecordStream(connection)
        stream.next()
        connections.append((connection, stream))
    while connections[0][1].next() is not None:  # heartbeats may come first
        pass
    connections[2][0].socket.settimeout(0.5)
    with pytest.raises(OSError):  # nothing, and no end
        while connections[2][1].next() is not None:
            pass
    for connection, _ in connections:
        connection.close()


def test_a_slow_allocation_interval_still_allocates_on_events(started):
    _, agent, scheduler = started(allocation_interval="1000secs")
    machine = agent()
    framework = scheduler(role="x").subscribe()
    offers = framework.offers()
    since = framework.mark()
    framework.launch(offers, [task("t", offers[0])], filters=NO_FILTER)
    machine.wait("RunTaskMessage")  # Only now is the rest of the offer free.
    framework.call("REVIVE")
    framework.offers(since)


def test_a_framework_in_the_default_role_is_offered_everything_unreserved(started, golden):
    from harness import messages
    master, agent, scheduler = started()
    reserved = SimAgent(master.address)
    reserved.info["resources"] = messages.resources(2, 1024) + [
        messages.scalar("cpus", 4.0, reservations=[{"type": "STATIC", "role": "kept"}])]
    reserved.register()
    try:
        anyone = scheduler(name="anyone", role="other").subscribe()
        cpus = [r["scalar"]["value"] for r in anyone.offers()[0]["resources"] if r["name"] == "cpus"]
        assert cpus == [2.0]
        owner = scheduler(name="owner", role="kept").subscribe()
        golden.check("reserved offer", sorted((str(sorted(r.items())) for r in owner.offers()[0]["resources"])))
        slave = http.get_json(master.address, "/slaves")["slaves"][0]
        golden.check("reserved agent", {k: slave[k] for k in ("resources", "reserved_resources", "unreserved_resources", "reserved_resources_full")})
    finally:
        reserved.close()
