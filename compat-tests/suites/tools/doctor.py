"""Each finding of `mesos doctor`, provoked on a live cluster, and what the other commands say about trouble."""

import json
import re
import signal
import subprocess

import pytest

from harness import browser, http, privileges
from harness.batch import Batch
from harness.cli import Mesos
from harness.cluster import OracleAgent, OurAgent, OurMaster
from harness.election import path, zookeeper  # noqa: F401
from harness.ensemble import Ensemble, findings, run, wait_finding, wait_healthy
from harness.long import long
from harness.messages import scalar
from harness.ports import free_port
from harness.v1_tasks import dev, task
from harness.waiting import eventually
from harness.zookeeper import ElectedMaster, GenuineMaster

pytestmark = pytest.mark.needs("mesos")
ours = pytest.mark.ours_only("Apache Mesos has no such report")


@pytest.fixture
def single(own_master, tmp_path):
    master = own_master(allocation_interval="50ms", agent_ping_timeout="1secs", max_agent_ping_timeouts=60)
    return master, Mesos(tmp_path, master.address)


@ours
@pytest.mark.timed
def test_masters_die_one_by_one_and_a_dead_agent_keeps_its_name(daemons, zookeeper, path, tmp_path):  # noqa: F811
    site = Ensemble(daemons, zookeeper.url(path), tmp_path, agent_ping_timeout="1secs")
    mesos = site.mesos
    assert "3 voting, quorum 2, 1 more may fail" in mesos("master status")
    site.start_agent().kill()
    assert "localhost" in wait_finding(mesos, "dead_agents", "unreachable")
    follower = Mesos(tmp_path, site.followers()[0].address)
    assert "dead_agents" in findings(follower)
    mesos = Mesos(tmp_path, site.url)
    third = site.followers()[1]
    third.kill()
    assert "2 of 3" in wait_finding(mesos, "masters_missing")
    second = next(master for master in site.followers() if master is not third)
    # A follower's fresh report also copies the host names from the leader.
    eventually(lambda: http.get_json(second.address, "/doctor")["failure_tolerance"] == 0)
    third.start()
    (old := site.leader()).stop()
    assert site.leader() is second
    assert mesos.json("agent show localhost")["state"] == "unreachable"
    mesos("agent gone localhost --yes")
    mesos("agent gone localhost --yes")
    third.kill()
    assert "1 of 3" in wait_finding(mesos, "quorum_lost")
    wait_finding(mesos, "quorum_lost", f"({old.address}) has left ZooKeeper")
    assert "THE QUORUM IS LOST" in mesos("master status")
    assert http.get(second.address, "/health").status == 200
    second.stop()
    second.start()
    wait_finding(mesos, "no_leader", "has not recovered the registry")
    second.stop()
    wait_finding(mesos, "no_leader", "lists no master")


@ours
def test_without_zookeeper_the_quorum_is_unknown_and_all_masters_are_listed(daemons, tmp_path):
    closed = f"127.0.0.1:{free_port()}"
    masters = [daemons(ElectedMaster(f"zk://{closed}/mesos", {"registry": "replicated_log", "quorum": 2})).start() for _ in range(2)]
    mesos = Mesos(tmp_path, ",".join(master.address for master in masters))
    text = run(mesos, "mesos doctor --ignore disk_filling").stdout
    assert [master.address for master in masters if f"{master.address} has no session with ZooKeeper at {closed}" not in text] == []
    assert "it is unknown whether enough of them vote" in text
    assert "1 finding." in text


@ours
@long
def test_listed_masters_that_do_not_reply_are_not_called_missing(daemons, zookeeper, path, tmp_path):  # noqa: F811
    site = Ensemble(daemons, zookeeper.url(path), tmp_path, zk_session_timeout="60secs")
    mesos, followers = Mesos(tmp_path, site.leader().address), site.followers()
    try:
        for master in followers:
            master.signal(signal.SIGSTOP)
        assert followers[0].address in wait_finding(mesos, "masters_unreachable", followers[1].address)
        assert not {"quorum_lost", "masters_missing"} & set(findings(mesos))
        assert "it is unknown whether enough of them vote" in run(mesos, "mesos doctor").stdout
    finally:
        for master in followers:
            master.signal(signal.SIGCONT)
    wait_healthy(mesos)


@ours
@pytest.mark.skipif(not browser.DRIVER, reason="no chromedriver (Debian package chromium-driver)")
def test_the_front_page_shows_the_findings_also_on_a_follower(daemons, zookeeper, path, tmp_path, agents):  # noqa: F811
    site = Ensemble(daemons, zookeeper.url(path), tmp_path)
    leader, followers = site.leader(), site.followers()
    agents(of=leader, hostname="<b>old</b>", version="1.9.0")
    with browser.Browser() as window:
        window.open(f"http://{followers[0].address}/")
        window.see(f"({leader.address}): leader, replica voting", 60)
        window.picture("doctor-follower")
        window.open(f"http://{leader.address}/")
        window.see("agent <b>old</b>", 60)
        for master in followers:
            master.kill()
        window.see("Critical: The quorum is lost", 60)
        window.picture("doctor-quorum")
    for master in followers:
        master.start()


@ours
@long
def test_daemons_of_apache_mesos_count_as_healthy_and_not_checked(daemons, zookeeper, path, tmp_path):  # noqa: F811
    site = Ensemble(daemons, zookeeper.url(path), tmp_path)
    site.followers()[0].stop()
    wait_finding(site.mesos, "masters_missing")
    theirs = [daemons(GenuineMaster(site.url, site.flags)).start(), daemons(OracleAgent(site.url)).start(wait=False)]
    eventually(lambda: site.mesos.json("agent list"), 60, interval=0.3)
    wait_healthy(site.mesos)
    report = site.mesos.json("doctor --ignore disk_filling")
    assert [master["replica"] for master in report["masters"]] == ["voting"] * 3
    assert "not supported by that build" in report["not_checked"][0]
    for daemon in theirs:
        assert daemon.address in report["not_checked"][0]
        daemon.check_alive()
    assert theirs[0].address in report["not_checked"][1] and "--quorum" in report["not_checked"][1]


@ours
def test_a_crash_loop_is_counted_found_and_shown(single, daemons):
    master, mesos = single
    daemons(OurAgent(master.address)).start()
    batch, names = Batch(master.address, "shop"), [f"web.{number}" for number in range(10)]
    batch.start("db", "sleep 600")
    wait_healthy(mesos)
    batch.launch(names, "echo no config >&2; exit 7")
    batch.wait(names)
    assert http.get_json(master.address, "/metrics/snapshot")["master/tasks_failed"] == 10
    assert "shop: 10 similar tasks failed" in findings(mesos)["crash_loop"]
    shown = mesos.json("task show web.3")
    assert shown["command"] == "echo no config >&2; exit 7"
    assert shown["stderr"] == "no config"


@ours
@pytest.mark.parametrize(
    ("value", "shown"), [({}, 'serve ["-v"]'), ({"value": "web"}, 'serve ["web", "-v"]')]
)
def test_the_command_of_a_docker_task_has_its_entrypoint(single, agents, schedulers, value, shown):
    master, mesos = single
    agents(of=master)
    scheduler = dev(schedulers, of=master).subscribe()
    offers = scheduler.offers()
    docker = {"image": "shop", "parameters": [{"key": "entrypoint", "value": "serve"}]}
    definition = {
        "command": {"shell": False, "arguments": ["-v"]} | value,
        "container": {"type": "DOCKER", "docker": docker},
    }
    scheduler.launch(offers, [task("web", offers[0]) | definition])
    route = f"/task-command?framework_id={scheduler.framework_id}&task_id=web"
    assert eventually(lambda: http.get_json(master.address, route)["command"]) == shown
    assert mesos.json("task show web --timeout 5s")["command"] == shown


@ours
def test_a_scheduler_keeps_offers_and_does_not_acknowledge(single, daemons, schedulers):
    master, mesos = single
    daemons(OurAgent(master.address)).start()
    scheduler = dev(schedulers, of=master).subscribe()
    offers = scheduler.offers()
    wait_finding(mesos, "offers_hoarded", scheduler.framework_id)
    scheduler.call("SUPPRESS")
    scheduler.launch(offers, [task("web", offers[0])])
    wait_finding(mesos, "updates_unacknowledged", "such as web")
    scheduler.update_to("web", "TASK_RUNNING")
    wait_healthy(mesos)


@ours
def test_quota_reservations_and_volumes_that_serve_nobody(single, daemons, schedulers):
    master, mesos = single
    agent = daemons(OurAgent(master.address, {"resources": "cpus:2;cpus(db):2;mem:512;disk(db):100"})).start()
    disk = {"persistence": {"id": "data"}, "volume": {"container_path": "data", "mode": "RW"}}
    volume = scalar("disk", 10, reservations=[{"type": "STATIC", "role": "db"}], disk=disk)
    part = {"agent_id": {"value": eventually(lambda: agent.state()["id"])}, "volumes": [volume]}
    assert http.post_json(master.address, "/api/v1", {"type": "CREATE_VOLUMES", "create_volumes": part}).status < 300
    mesos("quota set web --guarantee cpus:3")
    found = findings(mesos)
    assert "role web needs 3 unreserved cpus; active agents have 2" in found["quota_unmet"]
    assert "for role db on localhost" in found["reservations_unusable"]
    assert found["volumes_unusable"] == "volume data of role db on localhost"
    mesos("quota set web --guarantee cpus:2")
    mesos("quota set db --guarantee cpus:2")
    dev(schedulers, of=master, roles=["db/main"]).subscribe(suppressed_roles=["db/main"])
    wait_healthy(mesos)


@ours
def test_a_certificate_expires_until_it_is_renewed(daemons, tmp_path):
    def issue(days):
        words = f"openssl req -x509 -newkey rsa:2048 -nodes -days {days} -subj /CN=localhost -keyout key.pem -out cert.pem"
        subprocess.run(words.split(), cwd=tmp_path, check=True, capture_output=True)

    issue(5)
    settings = {"ENABLED": "true", "SUPPORT_DOWNGRADE": "true", "KEY_FILE": f"{tmp_path}/key.pem", "CERT_FILE": f"{tmp_path}/cert.pem"}
    environment = {f"LIBPROCESS_SSL_{name}": value for name, value in settings.items()}
    master = daemons(OurMaster(environment=environment)).start()
    agent = daemons(OurAgent(master.address, environment=environment)).start()
    mesos = Mesos(tmp_path, master.address)
    for daemon in master, agent:
        wait_finding(mesos, "certificate_expiring", f"({daemon.address}): its certificate or CA expires in 5 days")
    issue(90)
    for daemon in master, agent:
        daemon.signal(signal.SIGHUP)
    wait_healthy(mesos)


@ours
@privileges.needs(privileges.MOUNTS)
def test_an_agents_disk_fills(single, daemons, tmp_path):
    master, mesos = single
    (disk := tmp_path / "disk").mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=16m", "none", disk], check=True)
    try:
        daemons(OurAgent(master.address, {"work_dir": disk})).start()
        assert "disk_filling" not in findings(mesos)
        (disk / "large").write_bytes(bytes(29 << 19))
        wait_finding(mesos, "disk_filling", "agent localhost")
    finally:
        subprocess.run(["umount", "--lazy", disk], check=True)


@ours
def test_findings_obey_the_acls(own_master, agents, schedulers, tmp_path):
    hidden = {"view_frameworks": "users", "view_roles": "roles"}
    acls = {name: [{"principals": {"type": "ANY"}, objects: {"type": "NONE"}}] for name, objects in hidden.items()}
    master = own_master(acls=json.dumps(acls), agent_ping_timeout="1secs", max_agent_ping_timeouts=60)
    agents(of=master, version="1.9.0", reserved=[scalar("cpus", 1, reservations=[{"type": "STATIC", "role": "db"}])])
    scheduler = dev(schedulers, of=master).subscribe()
    offers = scheduler.offers()
    eventually(lambda: "it keeps offer" in master.log())
    assert findings(Mesos(tmp_path, master.address)).keys() - {"disk_filling", "agents_unresponsive"} == {"version_skew"}
    assert "the ACLs hide from you" in http.get_json(master.address, "/doctor")["not_checked"][-1]
    scheduler.launch(offers, [task("web", offers[0])])
    assert http.get_json(master.address, f"/task-command?framework_id={scheduler.framework_id}&task_id=web") == {"command": None}


@ours
def test_events_show_drains(single, agents):
    master, mesos = single
    agents(of=master)
    with mesos.running("events -f") as (_, wait):
        wait("registered")
        mesos("agent drain sim --yes --wait=60s")
        mesos("agent undrain sim")
        live = wait("reactivated")
    for text in live, mesos("events"):
        assert [line.split()[-3] for line in text.splitlines()] == ["registered", "draining", "drained", "reactivated"]


@ours
@pytest.mark.timed
def test_the_time_until_a_disconnected_agent_is_unreachable_counts_pings(own_master, agents):
    master = own_master(agent_ping_timeout="2secs", max_agent_ping_timeouts=40)
    agent, seconds = agents(of=master), []
    eventually(lambda: len(agent.received("PingSlaveMessage")) >= 2, 30)
    agent.close()

    def two_rounds_are_over():
        for number, unit in re.findall(r"is disconnected; it is marked unreachable in about (\d+) (\w+)", http.get(master.address, "/doctor").text):
            seconds.append(int(number) * {"s": 1, "minutes": 60}[unit])
        return seconds and seconds[-1] <= 77
    eventually(two_rounds_are_over, 60, interval=0.2)
    assert max(seconds) <= 82, seconds


@ours
@pytest.mark.timed
def test_a_dead_agents_name_does_not_remove_its_successor(own_master, agents, tmp_path):
    master = own_master(agent_ping_timeout="1secs", max_agent_ping_timeouts=10)
    mesos, dead = Mesos(tmp_path, master.address), agents(of=master, pings=False)
    wait_finding(mesos, "dead_agents", "unreachable")
    live = agents(of=master)
    assert mesos.json("agent show sim")["id"] == live.slave_id
    assert dead.slave_id in mesos("agent gone sim --yes", status=2)
    mesos("agent gone --yes", dead.slave_id)
    mesos("agent gone sim --plan")


def test_a_quota_plan_agrees_with_the_master_and_unknown_names_get_a_warning(single, agents):
    master, mesos = single
    agents(of=master, reserved=[scalar("cpus", 1, reservations=[{"type": "STATIC", "role": "db"}])])
    accepted = ["a --guarantee cpus:3", "a --guarantee cpus:5", "a --guarantee cpus:5", "db --limit cpus:1"]
    refused = ["b --guarantee cpus:1", "a --limit cpus:1 --force", "a/b --limit cpus:1", "db --limit cpus:0.5"]
    refused += [".. --limit cpus:1", "a --limit cpus:2e12"]
    for words in [*accepted, *refused, "b --guarantee cpus:9 --force"]:
        mesos(f"quota set {words} --plan", status=int(words in refused))
        mesos(f"quota set {words}", status=int(words in refused))
    mistyped = ["quota set a --limit typo:1 --force", "weight set typo 2", "maintenance schedule typo=10.0.0.1", "volume list --role typo"]
    for words in [*mistyped, "events --task typo", "quota remove typo2", "maintenance cancel typo=10.0.0.2"]:
        done = run(mesos, f"mesos {words}")
        assert done.returncode == 0
        assert "'typo" in done.stderr
    assert "the resource 'typo'" in run(mesos, "mesos reservation remove sim db --resource cpus,typo --plan").stderr
    assert run(mesos, "mesos weight set db 2").stderr == ""


def test_the_doctor_examines_a_master_or_says_why_not(single, target):
    _, mesos = single
    assert "invalid value 'typo'" in mesos("doctor --ignore typo", status=3)
    if target == "ours":
        assert "0 findings" in mesos("doctor --ignore disk_filling")
    else:
        assert "Apache Mesos" in mesos("doctor", status=3)
