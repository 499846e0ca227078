"""Which agents a framework is offered: its own constraints on their attributes, and the master's whitelist."""
import json

import pytest

from harness import http
from harness.golden import steady
from harness.v1_scheduler import V1Scheduler, capabilities
from harness.waiting import Timeout, eventually, never

X = {"attribute_name": "x"}


def wants(role, *groups):
    """Constraints for a role: alternatives, each a list of (selector, predicate) that hold together."""
    return {"role_constraints": {role: {"groups": [
        {"attribute_constraints": [{"selector": selector, "predicate": predicate} for selector, predicate in group]} for group in groups]}}}


def matching(regex):
    return wants("r", [(X, {"text_matches": {"regex": regex}})])


def text(name, value):
    return {"name": name, "type": "TEXT", "text": {"value": value}}


@pytest.fixture
def racks(master, agents):
    """Three agents: rack a, rack b, and one without a rack."""
    return [agents(hostname=f"{name}.example", attributes=attributes)
            for name, attributes in (("a", [text("rack", "a")]), ("b", [text("rack", "b")]), ("none", []))]


def offered(scheduler, agents, since=0):
    """The host names of the agents that it was offered."""
    names = {agent.slave_id: agent.info["hostname"] for agent in agents}
    with scheduler.condition:
        offers = [o for e in scheduler.of_type("OFFERS", since) for o in e["offers"]["offers"]]
    return sorted({names[o["agent_id"]["value"]] for o in offers if o["agent_id"]["value"] in names})


RACK = {"attribute_name": "rack"}
HOST = {"pseudoattribute_type": "HOSTNAME"}


@pytest.mark.parametrize("constraints, hosts", [
    ([[(RACK, {"text_equals": {"value": "a"}})]], ["a.example"]),
    ([[(RACK, {"not_exists": {}})], [(HOST, {"text_matches": {"regex": "b\\.[a-z]+"}})]], ["b.example", "none.example"]),
    ([[(RACK, {"exists": {}}), (HOST, {"text_not_equals": {"value": "a.example"}})]], ["b.example"]),
], ids=["equal", "alternatives", "together"])
def test_a_framework_is_offered_the_agents_that_it_wants(master, racks, schedulers, constraints, hosts):
    # upstream: UpdateFrameworkTest.OfferConstraints
    scheduler = schedulers(roles=["r"], capabilities=capabilities("MULTI_ROLE")).subscribe(offer_constraints=wants("r", *constraints))
    eventually(lambda: offered(scheduler, racks) == hosts, 15, f"offers of {hosts}")
    never(lambda: offered(scheduler, racks) != hosts, 1.5, "offers of other agents")
    debug = http.get_json(master.address, "/allocator/offer_constraints_debug")["frameworks"][scheduler.framework_id]
    excluded = {agent.info["hostname"] for agent in racks if agent.slave_id in debug["excluded_by_attribute_constraints"]["r"]}
    assert debug["suppressed_roles"] == [] and excluded == {agent.info["hostname"] for agent in racks} - set(hosts)

    since = scheduler.mark()
    scheduler.call("UPDATE_FRAMEWORK", update_framework={"framework_info": scheduler.framework}, expect=200)
    eventually(lambda: set(offered(scheduler, racks, since)) | set(hosts) == {a.info["hostname"] for a in racks}, 15, "offers of the rest")


EXPRESSIONS = ["", "a", "a" * 96, "a" * 97, "a" * 285, "a" * 286, ".{11}", ".{12}", ".{23}", ".{24}", r"\d{50}", r"\w+", "[a-z]{0,48}", "[a-z]{0,49}",
               "(", "a)(b", "x[a", "x[z-a]y", r"(a)\1", "(?=a)", "a|*", "*"]


def test_regular_expressions_are_checked_and_limited(master, schedulers, golden):
    # upstream: OfferConstraintsFilter.InvalidTextMatches, OfferConstraintsFilter.RegexTooComplex
    for regex in EXPRESSIONS:
        scheduler = schedulers(roles=["r"], capabilities=capabilities("MULTI_ROLE"))
        try:
            scheduler.subscribe(offer_constraints=matching(regex))
            golden.check(f"regex {regex}", "accepted")
        except Timeout:
            golden.check(f"regex {regex}", steady(scheduler.wait("ERROR")["error"]["message"]))


def test_limits_of_regular_expressions_are_flags(own_master, golden):
    master = own_master(offer_constraints_re2_max_mem="8KB", offer_constraints_re2_max_program_size="20")
    for regex in ("a" * 16, "a" * 17, "a" * 700):
        scheduler = V1Scheduler(master.address, roles=["r"], capabilities=capabilities("MULTI_ROLE")).subscribe(
            wait=False, offer_constraints=matching(regex))
        eventually(lambda: scheduler.events, 15, "an answer")
        golden.check(f"limited regex {len(regex)}", scheduler.events[0].get("error", {}).get("message", "accepted"))


def test_only_agents_on_the_whitelist_are_offered(own_master, agents, tmp_path):
    # upstream: HierarchicalAllocatorTest.Whitelist, MasterAllocatorTest.Whitelist, WhitelistTest.WhitelistSlave
    listed = tmp_path / "whitelist"
    listed.write_text("a.example\n\nb.example\n")
    master = own_master(whitelist=str(listed))
    machines = [agents(of=master, hostname=f"{name}.example") for name in "abc"]
    scheduler = V1Scheduler(master.address).subscribe()
    eventually(lambda: offered(scheduler, machines) == ["a.example", "b.example"], 15, "offers of what is listed")
    never(lambda: "c.example" in offered(scheduler, machines), 1.5, "an offer of what is not")
    listed.write_text("c.example")
    eventually(lambda: "c.example" in offered(scheduler, machines), 20, "an offer of what is listed now")
