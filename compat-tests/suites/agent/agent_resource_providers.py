"""Resource providers of an agent, by its HTTP API for them: simulated ones, whose disks frameworks use in real tasks."""
import base64
import json

import pytest

from harness import cluster as clusters
from harness import http
from harness.golden import steady
from harness.resource_provider import PATH, ResourceProvider, ask, create_disk, disks, offered, subscribed, uuid_of
from harness.tasks import command_task
from harness.v1_tasks import NO_FILTER, dev
from harness.waiting import eventually
from suites.agent.support.tokens import token

KEY = b"the key of the providers"
MOUNT = dict(type="MOUNT", id="volume", profile="fast", mount={"root": "m"})


@pytest.fixture
def providers(cluster):
    """Simulated resource providers of the agent; they leave it when the test ends."""
    started = []

    def start(name="disks", **more):
        started.append(ResourceProvider(cluster.agent_address, name, **more))
        return started[-1]
    yield start
    for provider in started:
        provider.close()
    eventually(lambda: not subscribed(cluster) and not at_master(cluster), 10, "the agent has no resource providers")


def at_master(cluster):
    """The agent's resource providers as the master knows them."""
    agents = http.post_json(cluster.master.address, "/api/v1", {"type": "GET_AGENTS"}).json()["get_agents"]["agents"]
    return agents[0].get("resource_providers", [])


def calm(value, *providers, **names):
    """Without what differs from run to run."""
    return json.loads(steady(json.dumps(value), **{f"PROVIDER{n or ''}": p.id for n, p in enumerate(providers)}, **names))


@pytest.fixture
def offer(cluster, providers, v1):
    """(provider, scheduler, offer) with a raw disk of 100 MB."""
    provider = providers().subscribe()
    provider.report(provider.disk(100))
    scheduler = dev(v1).subscribe()
    return provider, scheduler, offered(scheduler)


def test_disks_of_a_provider_are_shown_while_it_is_subscribed(cluster, providers, golden):
    # upstream: ResourceProviderManagerHttpApiTest.AgentEndpoint, AgentAPITest.GetResourceProviders
    provider = providers().subscribe()
    golden.check("subscribed", [sorted(set(provider.response.header_names()) - {"Connection"}), calm(provider.events, provider)])
    golden.check("a provider without a state", calm(subscribed(cluster), provider))
    assert not at_master(cluster)
    provider.report(provider.disk(100))
    eventually(lambda: at_master(cluster), 10, "the master knows the provider")
    golden.check("shown", calm([subscribed(cluster), at_master(cluster)], provider))
    state = http.get_json(cluster.agent_address, "/slave(1)/state")
    golden.check("state", calm([state["resource_providers"], state["resources"]["disk"], state["unreserved_resources_full"]], provider))
    provider.report(provider.disk(200))
    eventually(lambda: at_master(cluster)[0]["total_resources"][0]["scalar"]["value"] == 200, 10, "the master knows the new size")
    provider.close()
    eventually(lambda: not at_master(cluster) and not subscribed(cluster), 10, "the provider is gone")


def test_a_provider_that_comes_back_has_its_id(cluster, providers):
    # upstream: ResourceProviderManagerHttpApiTest.ResubscribeResourceProvider
    provider = providers().subscribe()
    provider.close()
    eventually(lambda: not subscribed(cluster), 10, "the provider is gone")
    again = providers(id=provider.id).subscribe()
    assert again.id == provider.id and again.stream_id != provider.stream_id


@pytest.mark.ours_only("a genuine agent aborts at the next call")
def test_a_provider_may_come_back_before_its_old_stream_has_ended(cluster, providers):
    provider = providers().subscribe()
    again = providers(id=provider.id).subscribe()
    provider.wait_end()
    again.report(again.disk(100))
    eventually(lambda: at_master(cluster), 10, "the master knows the provider")


@pytest.mark.parametrize("who", ["an unknown id", "another name"])
def test_a_provider_that_pretends_to_come_back_is_not_subscribed(cluster, providers, who):
    # upstream: ResourceProviderManagerHttpApiTest.ResubscribeUnknownID
    known = providers().subscribe()
    impostor = providers(id="unknown") if who == "an unknown id" else providers("others", id=known.id)
    impostor.subscribe(wait=False)
    providers("last").subscribe()
    assert not impostor.events and len(subscribed(cluster)) == 2


def test_calls_that_are_refused(cluster, providers, golden):
    # upstream: ResourceProviderManagerHttpApiTest.NoContentType, .ValidJsonButInvalidProtobuf, .MalformedContent,
    # upstream: ResourceProviderManagerHttpApiTest.UnsupportedContentMediaType, ResourceProviderCallValidationTest.*
    provider = providers().subscribe()
    json_type, own = [("Content-Type", "application/json")], {"resource_provider_id": {"value": provider.id}}
    subscribe = {"type": "SUBSCRIBE", "subscribe": {"resource_provider_info": provider.info}}

    def seen(response):
        return [response.status, steady(response.text, PROVIDER=provider.id), response.header("Content-Type"), response.header("Allow")]

    def post(body, headers=json_type):
        return seen(http.request(cluster.agent_address, "POST", PATH, headers, body if isinstance(body, str) else json.dumps(body)))
    requests = {
        "GET": seen(http.get(cluster.agent_address, PATH)), "no content type": post("{}", []), "malformed": post("x"), "text": post("{}", [("Content-Type", "text/plain")]),
        "bad protobuf": post("x", [("Content-Type", "application/x-protobuf")]), "not a call": post([]), "without type": post({}),
        "no accept": post(subscribe, json_type + [("Accept", "text/plain")]), "subscribe with stream": post(subscribe, json_type + [("Mesos-Stream-Id", "x")]),
        "missing field": post({"type": "SUBSCRIBE", "subscribe": {"resource_provider_info": {"name": "x"}}})}
    golden.check("requests", requests)
    stream = {"Mesos-Stream-Id": provider.stream_id}
    state = {"update_state": {"resource_version_uuid": uuid_of(), "resources": [dict(provider.disk(1), provider_id={"value": "x"})]}}
    status = {"update_operation_status": {"operation_uuid": uuid_of(), "status": {"state": "OPERATION_FINISHED"}}}
    calls = {"UNKNOWN": own, "SUBSCRIBE": {}, "UPDATE_STATE": {}, "UPDATE_STATE 1": own, "UPDATE_STATE 2": dict(own, **state), "UPDATE_OPERATION_STATUS": own,
             "UPDATE_OPERATION_STATUS 1": dict(own, **status), "UPDATE_PUBLISH_RESOURCES_STATUS": own, "UPDATE_STATE 3": dict(state, resource_provider_id={"value": "x"})}
    golden.check("calls", {name: seen(http.post_json(cluster.agent_address, PATH, dict(call, type=name.split()[0]), stream)) for name, call in calls.items()})
    good = dict(own, type="UPDATE_STATE", update_state={"resource_version_uuid": uuid_of()})
    golden.check("streams", [seen(http.post_json(cluster.agent_address, PATH, good, headers)) for headers in ({}, {"Mesos-Stream-Id": "x"}, stream)])


def test_a_framework_makes_a_disk(cluster, offer, golden):
    # upstream: ResourceProviderManagerHttpApiTest.ConvertResources
    provider, scheduler, given = offer
    raw, since = disks(given["resources"])[0], scheduler.mark()
    scheduler.accept([given], [create_disk(raw)], filters=NO_FILTER)
    applied = provider.applied()
    names = dict(AGENT=cluster.agent_id, FRAMEWORK=scheduler.framework_id)
    golden.check("applied", calm(dict(applied, operation_uuid=None, resource_version_uuid=None), provider, **names))

    def operations():
        return calm([dict(o, uuid=None) for o in ask(cluster, "GET_OPERATIONS").json()["get_operations"].get("operations", [])], provider, **names)
    golden.check("pending", operations())
    made = dict(raw, disk={"source": MOUNT})
    sent = provider.finish(applied, converted=[made])
    status = scheduler.wait("UPDATE_OPERATION_STATUS", since=since)["update_operation_status"]["status"]
    assert status["uuid"] == sent["uuid"]
    golden.check("finished", calm(dict(status, uuid=None), provider, **names))
    assert disks(offered(scheduler, since, lambda d: d[0]["disk"]["source"]["type"] == "MOUNT")["resources"]) == [made]
    golden.check("after the operation", calm(subscribed(cluster), provider))
    scheduler.call("ACKNOWLEDGE_OPERATION_STATUS", acknowledge_operation_status=dict(
        agent_id={"value": cluster.agent_id}, uuid=status["uuid"]["value"], operation_id={"value": "c"}, resource_provider_id={"value": provider.id}))
    acknowledged = provider.wait("ACKNOWLEDGE_OPERATION_STATUS")["acknowledge_operation_status"]
    assert acknowledged == {"status_uuid": sent["uuid"], "operation_uuid": applied["operation_uuid"]}
    assert not operations()


def test_a_disk_that_could_not_be_made_is_raw_storage_again(cluster, offer):
    provider, scheduler, given = offer
    since = scheduler.mark()
    scheduler.accept([given], [create_disk(disks(given["resources"])[0])], filters=NO_FILTER)
    provider.finish(provider.applied(), "OPERATION_FAILED", message="full")
    status = scheduler.wait("UPDATE_OPERATION_STATUS", since=since)["update_operation_status"]["status"]
    assert (status["state"], status["message"]) == ("OPERATION_FAILED", "full")
    assert disks(offered(scheduler, since)["resources"]) == disks(given["resources"])


@pytest.mark.open_cluster("the recorded reservation has no principal")
def test_disks_are_reserved_at_once(cluster, offer, golden):
    provider, scheduler, given = offer
    raw, since = disks(given["resources"])[0], scheduler.mark()
    reserved = dict(raw, reservations=[{"type": "DYNAMIC", "role": "dev"}])
    scheduler.accept([given], [{"type": "RESERVE", "id": {"value": "r"}, "reserve": {"resources": [reserved]}}], filters=NO_FILTER)
    applied = provider.applied()
    golden.check("reserved before the provider answers", calm(subscribed(cluster), provider))
    provider.finish(applied, converted=[reserved])
    status = scheduler.wait("UPDATE_OPERATION_STATUS", since=since)["update_operation_status"]["status"]
    assert status["state"] == "OPERATION_FINISHED"
    assert disks(offered(scheduler, since, lambda d: "reservations" in d[0])["resources"]) == [reserved]


def test_an_operation_of_which_the_provider_knows_nothing_is_dropped(offer):
    provider, scheduler, given = offer
    scheduler.accept([given], [create_disk(disks(given["resources"])[0])], filters=NO_FILTER)
    applied, since = provider.applied(), scheduler.mark()
    provider.report(provider.disk(100))
    asked = provider.wait("RECONCILE_OPERATIONS")["reconcile_operations"]
    assert asked == {"operation_uuids": [applied["operation_uuid"]]}
    provider.finish(applied, "OPERATION_DROPPED")
    status = scheduler.wait("UPDATE_OPERATION_STATUS", since=since)["update_operation_status"]["status"]
    assert status["state"] == "OPERATION_DROPPED"


def test_an_operation_of_a_provider_that_returns_goes_on(cluster, providers, offer):
    provider, scheduler, given = offer
    raw = disks(given["resources"])[0]
    scheduler.accept([given], [create_disk(raw)], filters=NO_FILTER)
    applied, since = provider.applied(), scheduler.mark()

    def pending():
        operations = ask(cluster, "GET_OPERATIONS").json()["get_operations"]["operations"]
        return [o for o in operations if o["uuid"] == applied["operation_uuid"]]
    before = pending()
    provider.close()
    eventually(lambda: not at_master(cluster), 10, "the provider is gone")
    assert pending() == before
    again = providers(id=provider.id).subscribe()
    again.report(again.disk(100), operations=before)
    eventually(lambda: at_master(cluster), 10, "the provider is back")
    assert pending() == before
    made = dict(raw, disk={"source": MOUNT})
    again.finish(applied, converted=[made])
    assert scheduler.wait("UPDATE_OPERATION_STATUS", since=since)["update_operation_status"]["status"]["state"] == "OPERATION_FINISHED"
    assert disks(offered(scheduler, since)["resources"]) == [made]


def test_a_framework_that_asks_for_operations_hears_what_is_known_of_them(cluster, providers, offer, golden):
    # upstream: AgentResourceProvider reconciliation: OperationReconciliationTest.*
    provider, scheduler, given = offer
    scheduler.accept([given], [create_disk(disks(given["resources"])[0])], filters=NO_FILTER)
    provider.applied()
    away = providers("away").subscribe()
    away.close()
    eventually(lambda: len(subscribed(cluster)) == 1, 10, "the other provider is away")
    names, answers = dict(AGENT=cluster.agent_id, FRAMEWORK=scheduler.framework_id), {}
    for name, operation, of in (("pending", "c", provider.id), ("of one that is away", "x", away.id), ("of nobody", "x", "nobody")):
        since = scheduler.mark()
        scheduler.call("RECONCILE_OPERATIONS", reconcile_operations={"operations": [{
            "operation_id": {"value": operation}, "agent_id": {"value": cluster.agent_id}, "resource_provider_id": {"value": of}}]})
        answers[name] = calm(scheduler.wait("UPDATE_OPERATION_STATUS", since=since)["update_operation_status"], provider, away, **names)
    golden.check("reconciled", answers)


@pytest.mark.needs("mesos-executor", "mesos-containerizer")
def test_a_task_starts_when_its_disks_are_published(cluster, offer):
    # upstream: ResourceProviderManagerHttpApiTest.PublishResourcesSuccess
    provider, scheduler, given = offer
    task = command_task("t", given, {"value": "exit 0"})
    task["resources"] += disks(given["resources"])
    scheduler.launch([given], [task])
    assert provider.publish() == disks(given["resources"])
    # Once more when the executor is there to get the task.
    assert provider.publish(since=provider.events.index(provider.wait("PUBLISH_RESOURCES")) + 1) == disks(given["resources"])
    scheduler.update_to("t", "TASK_FINISHED")


@pytest.mark.needs("mesos-executor", "mesos-containerizer")
@pytest.mark.parametrize("how", ["fails", "goes away"])
def test_a_task_whose_disks_cannot_be_published_fails(cluster, offer, golden, how):
    # upstream: ResourceProviderManagerHttpApiTest.PublishResourcesFailure, .PublishResourcesDisconnected
    provider, scheduler, given = offer
    task = command_task("t", given, {"value": "exit 0"})
    task["resources"] += disks(given["resources"])
    scheduler.launch([given], [task])
    if how == "fails":
        provider.publish(status="FAILED")
    else:
        provider.wait("PUBLISH_RESOURCES")
        provider.close()
    status = scheduler.update_to("t", ["TASK_FAILED", "TASK_GONE", "TASK_DROPPED"])
    names = dict(AGENT=cluster.agent_id, FRAMEWORK=scheduler.framework_id)
    golden.check(f"the provider {how}", calm([status["state"], status["reason"], status["message"]], provider, **names))


def test_a_provider_without_resources_is_marked_gone_for_good(cluster, providers, golden):
    # upstream: AgentAPITest.MarkResourceProviderGone, ResourceProviderManagerHttpApiTest.RemoveResourceProvider
    provider = providers().subscribe()
    provider.report(provider.disk(100))
    eventually(lambda: at_master(cluster), 10, "the master knows the provider")

    def mark(id):
        response = ask(cluster, "MARK_RESOURCE_PROVIDER_GONE", expect=None, resource_provider_id={"value": id})
        return [response.status, steady(response.text, PROVIDER=provider.id)]
    refused = [mark(provider.id), mark("x")]
    provider.report()
    eventually(lambda: "total_resources" not in at_master(cluster)[0], 10, "it has no resources")
    golden.check("marked gone", [refused, mark(provider.id), mark(provider.id)])
    provider.wait("TEARDOWN")
    provider.wait_end()
    eventually(lambda: not at_master(cluster), 10, "the master knows that it is gone")
    again = providers(id=provider.id).subscribe(wait=False)
    providers("last").subscribe()
    assert not again.events and len(subscribed(cluster)) == 1


def test_subscriptions_are_counted(cluster, providers):
    def counted():
        seen = http.get_json(cluster.agent_address, "/metrics/snapshot")
        return [seen[f"resource_provider_manager/{name}"] for name in ("subscribed", "events/subscribe", "events/disconnect")]
    _, subscriptions, disconnections = counted()
    provider = providers().subscribe()
    assert counted() == [1, subscriptions + 1, disconnections]
    provider.close()
    eventually(lambda: counted() == [0, subscriptions + 1, disconnections + 1], 10, "the end is counted")


@pytest.fixture(scope="module")
def guarded(tmp_path_factory):
    """An agent that wants to know who asks."""
    secrets = tmp_path_factory.mktemp("secrets")
    (secrets / "key").write_bytes(KEY)
    (secrets / "credentials").write_text(json.dumps({"credentials": [{"principal": p, "secret": "s"} for p in ("ops", "reader")]}))
    acls = {"modify_resource_provider_configs": [
        {"principals": {"values": ["ops"]}, "resource_providers": {"type": "ANY"}},
        {"principals": {"type": "ANY"}, "resource_providers": {"type": "NONE"}}]}
    master = clusters.OurMaster().start()
    agent = clusters.OurAgent(master.address, flags=dict(
        authenticate_http_executors="true", authenticate_http_readwrite="true", jwt_secret_key=secrets / "key",
        http_credentials=secrets / "credentials", acls=json.dumps(acls))).start()
    eventually(lambda: clusters.agent_active(master.address), 20, "the agent is registered")
    yield agent
    agent.stop()
    master.stop()


@pytest.mark.ours_only("1.11.0 takes resource providers from anybody, whatever is authenticated")
def test_a_resource_provider_proves_who_it_is_where_others_have_to(guarded):
    def ask(authorization):
        # The type is looked at after the permission: nobody subscribes here.
        headers = {"Content-Type": "text/plain"} | ({"Authorization": authorization} if authorization else {})
        return http.request(guarded.address, "POST", PATH, headers, b"{}").status
    basic = {name: "Basic " + base64.b64encode(f"{name}:s".encode()).decode() for name in ("ops", "reader", "nobody")}
    assert [ask(None), ask(basic["nobody"]), ask(basic["reader"]), ask(basic["ops"])] == [401, 401, 403, 415]
    executor, provider = {"fid": "f", "eid": "e", "cid": "c"}, {"cid_prefix": "org-example-disks--"}
    assert [ask(token(executor, KEY)), ask(token(provider, b"another key")), ask(token(provider, KEY))] == [403, 401, 415]
