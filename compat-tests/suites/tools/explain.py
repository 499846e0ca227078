"""Each reason of `mesos explain offers`, provoked on a live cluster; the route's ACLs, the web UI's panel and `mesos-execute`."""

import base64
import json
import re
import subprocess
import time

import pytest

from harness import browser, http
from harness.cli import Mesos
from harness.cluster import OurMaster
from harness.messages import scalar
from harness.pid_scheduler import PidScheduler
from harness.sim_agent import CAPABILITIES
from harness.v1_tasks import NO_FILTER, dev, task, with_executor
from harness.waiting import eventually

pytestmark = pytest.mark.needs("mesos", "mesos-execute")
ours = pytest.mark.ours_only("Apache Mesos does not explain offers")
LONG_FILTER = {"refuse_seconds": 3600.0}


def domain(region):
    return {"fault_domain": {"region": {"name": region}, "zone": {"name": "z"}}}


def reserved(role, cpus):
    return [scalar("cpus", cpus, reservations=[{"type": "STATIC", "role": role}])]


@pytest.fixture
def site(own_master, tmp_path):
    """Starts a master; returns it with its command line."""

    def start(**flags):
        master = own_master(**{"allocation_interval": "50ms"} | flags)
        return master, Mesos(tmp_path, master.address)

    return start


def by_host(report):
    """(reason, detail) by host name; under None, what applies to all agents."""
    groups = report["groups"]
    assert all(group["summary"] and group["remedy"] for group in groups)
    return {one.get("hostname"): (group["reason"], one.get("detail", "")) for group in groups for one in group["agents"] or [group]}


def expect(mesos, words, reasons):
    """Waits for these reasons by host name, or for one that applies to all agents. Returns the details."""
    wanted, seen = reasons if isinstance(reasons, dict) else {None: reasons}, {}

    def holds():
        seen.clear()
        seen.update(by_host(mesos.json(f"explain offers {words}")))
        return {host: reason for host, (reason, _) in seen.items()} == wanted

    try:
        eventually(holds, 60, interval=0.1)
    except AssertionError as error:
        raise AssertionError(f"expected {wanted}, saw {seen}") from error
    return {host: detail for host, (_, detail) in seen.items()}


@ours
def test_reasons_of_the_framework(site, agents, schedulers):
    master, mesos = site()
    scheduler = dev(schedulers, of=master, failover_timeout=3600).subscribe()
    expect(mesos, "dev", "no_agents")
    agents(of=master)
    offers = scheduler.offers()
    assert "held by this framework in role dev" in expect(mesos, "dev", {"sim": "offered"})["sim"]
    before = time.time()
    scheduler.decline(offers, **LONG_FILTER)
    assert "expires in" in expect(mesos, "dev", {"sim": "filtered"})["sim"]
    assert before + 3599 < mesos.json("explain offers dev")["groups"][0]["agents"][0]["until"] < time.time() + 3601
    scheduler.call("SUPPRESS")
    expect(mesos, "dev", "suppressed")
    scheduler.call("REVIVE")
    expect(mesos, "dev", {"sim": "offered"})
    scheduler.close()
    expect(mesos, "dev", "disconnected")
    mesos("framework teardown dev --yes")
    expect(mesos, "dev", "completed")

    dev(schedulers, of=master, name="idle", roles=[]).subscribe()
    expect(mesos, "idle", "no_roles")
    driver = PidScheduler(master.address).subscribe()
    try:
        driver.send("DeactivateFrameworkMessage", framework_id={"value": driver.framework_id})
        expect(mesos, "pid", "inactive")
    finally:
        driver.close()


@ours
def test_reasons_of_agents(site, agents, schedulers, tmp_path):
    listed = {
        "fine": ("offered", {}),
        "drained": ("draining", {}),
        "paused": ("agent_deactivated", {}),
        "dead": ("agent_disconnected", {}),
        "gpu": ("missing_capability", {"reserved": [scalar("gpus", 1)]}),
        "far": ("region", {"domain": domain("away")}),
        "old": ("agent_capability", {"capabilities": [name for name in CAPABILITIES if name != "HIERARCHICAL_ROLE"]}),
        "spot": ("offer_constraint", {"attributes": [{"name": "spot", "type": "TEXT", "text": {"value": "yes"}}]}),
        "tiny": ("too_small", {"cpus": 1}),
        "database": ("reserved", {"cpus": 1, "reserved": reserved("db", 8)}),
    }
    (whitelist := tmp_path / "whitelist").write_text("\n".join(listed))
    master, mesos = site(whitelist=str(whitelist), domain=json.dumps(domain("home")))
    listed["stranger"] = ("whitelist", {})
    machines = {host: agents(of=master, hostname=host, **options) for host, (_, options) in listed.items()}
    mesos("agent drain drained --yes")
    mesos("agent deactivate paused --yes")
    machines["dead"].disconnect()
    no_spot = {"selector": {"attribute_name": "spot"}, "predicate": {"not_exists": {}}}
    constraints = {"role_constraints": {"dev/web": {"groups": [{"attribute_constraints": [no_spot]}]}}}
    dev(schedulers, of=master, roles=["dev/web"]).subscribe(offer_constraints=constraints)
    details = expect(mesos, "dev --resources cpus:2;mem:64;ports:[31000-31001]", {host: reason for host, (reason, _) in listed.items()})
    assert [details[host] for host in ("far", "old", "database")] == ["region away", "HIERARCHICAL_ROLE", "reserved for db"]
    assert "GPU_RESOURCES" in details["gpu"]
    assert details["tiny"].startswith("has cpus:1; mem:4096")
    expect(mesos, "de --agent datab --resources cpus:1", {"database": "offered"})
    expect(mesos, "dev --agent fine --resources ports:[80-80]", {"fine": "too_small"})


@ours
def test_another_framework_holds_the_offer_uses_it_and_is_served_first(site, agents, schedulers):
    # Without periodic allocations, declined resources stay free.
    master, mesos = site(allocation_interval="1hrs")
    agents(of=master, task_reply="TASK_RUNNING")
    busy = dev(schedulers, of=master, name="busy").subscribe()
    offers = busy.offers()
    waiting = dev(schedulers, of=master, name="waiting").subscribe()
    assert f"held by busy ({busy.framework_id}) in role dev for " in expect(mesos, "waiting", {"sim": "offered_elsewhere"})["sim"]
    held = mesos.json("explain offers waiting")["groups"][0]["agents"][0]
    assert held["framework_id"] == busy.framework_id
    assert held["since"] < time.time()
    busy.launch(offers, [task("web", offers[0], cpus=3)], filters=NO_FILTER)
    assert expect(mesos, "waiting --resources cpus:2", {"sim": "too_little_free"})["sim"].startswith("cpus:1; mem:4032")
    assert expect(mesos, "busy", {"sim": "fair_share"})["sim"] == f"waiting ({waiting.framework_id}) in role dev: weighted share 0.0 % against 75.0 %"
    expect(mesos, "waiting", {"sim": "due"})
    assert not waiting.of_type("OFFERS"), "a question must not allocate"
    busy.call("REVIVE")
    expect(mesos, "waiting", {"sim": "offered"})


@ours
def test_a_number_of_ports_or_items_means_any_of_them(site, agents, schedulers):
    master, mesos = site()
    slots = {"name": "slots", "type": "SET", "set": {"item": ["a", "b"]}}
    own_port = {"name": "ports", "type": "RANGES", "ranges": {"range": [{"begin": 80, "end": 80}]}}
    own_port["reservations"] = [{"type": "STATIC", "role": "dev"}]
    agents(of=master, ports=((31000, 31001), (31005, 31005)), reserved=[slots, own_port])
    scheduler = dev(schedulers, of=master).subscribe()
    offers = scheduler.offers()
    enough, too_many = ["cpus:1;ports:1", "ports:4", "slots:2", "slots:{b};ports:2"], ["ports:5", "slots:3", "ports:{80}", "cpus:[1-2]"]
    for wanted in enough + too_many:
        expect(mesos, f"dev --resources {wanted}", {"sim": "offered" if wanted in enough else "too_small"})
    assert "ports:80 means any 80 of them" in mesos.json("explain offers dev --resources ports:80")["notes"][0]
    assert mesos.json("explain offers dev --resources cpus:[1-2]")["notes"] == ["Agents have 'cpus' as a number. Write cpus:AMOUNT."]
    assert mesos.json("explain offers dev --resources ports:[80-80];cpus:1")["notes"] == []
    user = task("user", offers[0])
    user["resources"] += [{"name": "ports", "type": "RANGES", "ranges": {"range": [{"begin": 31000, "end": 31001}]}}]
    scheduler.launch(offers, [user], filters=NO_FILTER)
    expect(mesos, "dev --resources ports:3", {"sim": "too_little_free"})
    expect(mesos, "dev --resources ports:2", {"sim": "offered"})


@ours
def test_quota_limits_and_headroom(site, agents, schedulers):
    master, mesos = site()
    agents(of=master)
    mesos("quota set dev --limit cpus:1")
    scheduler = dev(schedulers, of=master).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("web", offers[0], cpus=1)], filters=NO_FILTER)
    eventually(lambda: expect(mesos, "dev --resources cpus:1", {"sim": "quota_limit"}) == {"sim": "limit cpus:1, consumed cpus:1; mem:64"})
    mesos("quota set prod --guarantee cpus:3")
    mesos("quota set dev --limit cpus:4")
    assert expect(mesos, "dev --resources cpus:1", {"sim": "quota_headroom"}) == {"sim": "role prod lacks cpus:3"}
    mesos("quota set prod --guarantee cpus:2")
    expect(mesos, "dev --resources cpus:1", {"sim": "offered"})


@ours
def test_the_limit_on_executors_and_the_smallest_offer(site, agents, schedulers):
    master, mesos = site(max_executors_per_agent=1)
    agents(of=master)
    filters = {"dev": {"min_allocatable_resources": {"quantities": [{"quantities": {"cpus": {"value": 8}}}]}}}
    dev(schedulers, of=master, name="large", offer_filters=filters).subscribe()
    assert "but an offer needs cpus:8" in expect(mesos, "large", {"sim": "too_small"})["sim"]
    scheduler = dev(schedulers, of=master).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [with_executor(scheduler, offers[0])], filters=NO_FILTER)
    expect(mesos, "dev", {"sim": "executor_limit"})


@ours
def test_a_new_leader_with_quota_waits_for_its_agents(daemons, agents, schedulers, tmp_path):
    master = daemons(OurMaster(flags={"registry": "replicated_log", "allocator_agent_recovery_factor": 0.5, "allocation_interval": "50ms"})).start()
    mesos, (first, _) = Mesos(tmp_path, master.address), [agents(of=master, hostname=name) for name in ("first", "second")]
    mesos("quota set prod --guarantee cpus:1")
    master.stop()
    master.start()
    mesos("quota")
    dev(schedulers, of=master).subscribe()
    assert "waiting for 1 more" in expect(mesos, "dev", "leader_recovering")[None]
    first.disconnect()
    first.reregister()
    expect(mesos, "dev", {"first": "offered", "second": "agent_disconnected"})


@ours
def test_the_text_counts_agents_and_mistakes_are_named(site, agents, schedulers):
    master, mesos = site()
    for number in range(12):
        agents(of=master, hostname=f"node{number:02}", cpus=1)
    dev(schedulers, of=master, name="two\x1b[2Jroles", roles=["a", "b"]).subscribe(suppressed_roles=["b"])
    text = mesos("explain offers two --resources cpus:2")
    assert "too_small on 12 agents in role a: " in text
    assert "  - and 2 more\n  Remedy: Ask for less" in text
    assert "suppressed in role b: " in text
    assert "\x1b" not in text
    assert "role a" not in mesos("explain offers two --role b")
    assert mesos.json("explain offers two --resources cpu:1")["notes"] == ["No agent has a resource named 'cpu'."]
    assert "No framework matches 'nobody'" in mesos("explain offers nobody", status=2)
    assert "No agent matches 'nowhere'" in mesos("explain offers two --agent nowhere", status=2)
    assert "Its roles: a, b" in mesos("explain offers two --role c", status=2)
    for resources in "cpus", "cpus:-1", "cpus:nan", "cpus(a):1", "x" * 5000 + ":1":
        assert "Invalid resources" in mesos("explain offers two --resources", resources, status=1)
    assert "%3B" in http.get(master.address, "/explain-offers?framework=x&resources=cpus:1;mem:64").text
    for _ in range(2):
        dev(schedulers, of=master).subscribe()
    assert "matches 2 frameworks" in mesos("explain offers dev", status=2)


@ours
def test_the_answer_obeys_authentication_and_acls(site, agents, schedulers, tmp_path):
    def only(objects, *values):
        tenant = {"principals": {"values": ["tenant"]}}
        return [tenant | {objects: {"values": values}}, tenant | {objects: {"type": "NONE"}}]

    def ask(principal, framework, more=""):
        headers = {"Authorization": "Basic " + base64.b64encode(f"{principal}:s".encode()).decode()}
        return http.get(master.address, f"/explain-offers?framework={framework}{more}", headers)

    def reasons(principal, more=""):
        return by_host(json.loads(ask(principal, "mine", more).text))

    def set_quota(role, **config):
        call = {"type": "UPDATE_QUOTA", "update_quota": {"force": True, "quota_configs": [{"role": role, **config}]}}
        assert http.post_json(master.address, "/api/v1", call).status == 200

    (credentials := tmp_path / "credentials").write_text(json.dumps({"credentials": [{"principal": p, "secret": "s"} for p in ("tenant", "ops")]}))
    acls = {"view_frameworks": only("users", "nobody"), "view_roles": only("roles", "dev"), "get_quotas": only("roles", "unused")}
    master, mesos = site(credentials=str(credentials), authenticate_http_readonly="true", acls=json.dumps(acls))
    machines = [agents(of=master, hostname="common"), agents(of=master, hostname="private", cpus=None, mem=None, reserved=reserved("secret-role", 4))]
    other = dev(schedulers, of=master, name="secret-framework", user="root").subscribe()
    other.offers()
    dev(schedulers, of=master, name="mine", user="nobody").subscribe()
    assert http.get(master.address, "/explain-offers?framework=mine").status == 401
    assert "requires credentials" in mesos("explain offers mine", status=4)
    assert ask("tenant", other.framework_id).text == ask("tenant", "none").text.replace("'none'", f"'{other.framework_id}'")
    assert ask("tenant", "secret-framework").status == 404
    assert reasons("ops")["private"] == ("reserved", "reserved for secret-role")
    assert "secret-framework" in reasons("ops")["common"][1]
    assert reasons("tenant") == {"common": ("offered_elsewhere", "held by a framework that you may not view"), "private": ("hidden", "")}
    assert not re.search(f"secret|{other.framework_id}|since", ask("tenant", "mine").text)

    for role, config, reason in ("secret-role", "guarantees", "quota_headroom"), ("dev", "limits", "quota_limit"):
        set_quota(role, **{config: {"cpus": {"value": 1 if config == "limits" else 100}}})
        assert reasons("ops", "&resources=cpus:2")["common"][0] == reason
        assert reasons("tenant", "&resources=cpus:2")["common"] == ("hidden", "")
    # The fixture cannot list the agents of this master.
    for machine in machines:
        machine.slave_id = None


@pytest.fixture
def declining(site, agents, schedulers):
    """A framework that has declined the only agent, which has two CPUs."""
    master, mesos = site()
    agents(of=master, cpus=2)
    scheduler = dev(schedulers, of=master).subscribe()
    scheduler.decline(scheduler.offers(), **LONG_FILTER)
    expect(mesos, "dev", {"sim": "filtered"})
    return mesos, f"http://{master.address}/#/frameworks/{scheduler.framework_id}"


@ours
def test_without_a_size_a_decline_may_mean_that_the_task_fits_nowhere(declining):
    mesos, _ = declining
    assert re.search("may fit on no agent.*--resources.*REVIVE", mesos("explain offers dev"))
    expect(mesos, "dev --resources cpus:4096", {"sim": "too_small"})

    fitting = mesos("explain offers dev --resources cpus:1")
    assert "Remedy: Wait" in fitting and "fit on no agent" not in fitting


@ours
@pytest.mark.skipif(not browser.DRIVER, reason="no chromedriver (Debian package chromium-driver)")
def test_the_frameworks_page_asks_for_the_size_of_a_task_that_may_fit_nowhere(declining):
    with browser.Browser() as window:
        window.open(declining[1])
        window.see("The task may fit on no agent", 60)
        window.type("cpus:4096" + browser.ENTER, into="resources")
        window.see("Ask for less, or add a larger agent", 60)


@ours
@pytest.mark.skipif(not browser.DRIVER, reason="no chromedriver (Debian package chromium-driver)")
def test_the_frameworks_page_shows_the_reasons(site, agents, schedulers):
    master, _ = site()
    agents(of=master, hostname="node1")
    dev(schedulers, of=master, name="<b>hoarder</b>", roles=["batch"]).subscribe().offers()
    agents(of=master, hostname="node2", reserved=[scalar("gpus", 1)])
    agents(of=master, hostname="node3", cpus=None, mem=None, disk=None, ports=None, reserved=reserved("dev", 2))
    scheduler = dev(schedulers, of=master).subscribe()
    with browser.Browser() as window:
        window.open(f"http://{master.address}/#/frameworks/{scheduler.framework_id}")
        for text in "node1: held by <b>hoarder</b>", "node2: GPU_RESOURCES", "node3: held by this framework":
            window.see(text, 60)
        window.picture("explain")
        window.type("cpus:4;mem:512" + browser.ENTER, into="resources")
        window.see("node3: has cpus:2", 60)
        window.type("ports:2" + browser.ENTER, into="resources")
        window.see("ports:2 means any 2 of them", 60)
        window.see("node1: held by <b>hoarder</b>", 60)
        window.resize(420, 900)
        window.picture("explain-narrow")
        assert window.complaints() == []
        window.type("cpus" + browser.ENTER, into="resources")
        window.see("Invalid resources", 60)


def test_the_command_and_mesos_execute_explain_or_say_why_they_cannot(site, agents, target):
    master, mesos = site()
    agents(of=master, hostname="small", cpus=1)
    command = "execute --name=large --command=true --resources=cpus:3;ports:[31000-31001,31005-31005]"
    with mesos.running(command, f"--master={master.address}") as (process, said):
        if target == "ours":
            assert "too_small on 1 agent in role *" in said("- small: has cpus:1")
            assert "too_small on 1 agent" in mesos("explain offers mesos-execute --resources cpus:3")
        else:
            said("cannot explain offers: Apache Mesos")
            assert "cannot explain offers: Apache Mesos" in mesos("explain offers mesos-execute", status=1)
        agents(of=master, task_reply="TASK_FINISHED")
        assert process.wait(60) == 0


@ours
def test_mesos_execute_prints_a_command_with_the_tasks_size_when_it_may_not_ask(site, agents, tmp_path):
    (credentials := tmp_path / "credentials").write_text(json.dumps({"credentials": [{"principal": "ops", "secret": "s"}]}))
    master, mesos = site(credentials=str(credentials), authenticate_http_readonly="true")
    agent = agents(of=master, cpus=1)
    with mesos.running("execute --name=large --command=true --resources=cpus:3;it's:1", f"--master={master.address}") as (_, said):
        command = re.search("mesos explain offers .*", said("--resources="))[0]
        mesos.settings.write_text(f'[master]\naddress = "{master.address}"\nprincipal = "ops"\nsecret = "s"\n')
        text = subprocess.check_output(["sh", "-c", command], env=mesos.environment, text=True)
    assert "too_small on 1 agent" in text and "Offers of cpus:3; it's:1 to" in text
    # The fixture cannot list the agents of this master.
    agent.slave_id = None
