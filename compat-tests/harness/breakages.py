"""Ways to break a cluster. Each breaks it, yields what doctor must say first, and then repairs it."""

import json
import os
import pathlib
import shutil
import signal
import subprocess
import time
import uuid
from collections.abc import Callable, Iterator
from typing import Any

from formats.machine import own_network

from . import http
from .batch import Batch
from .frozen_thread import frozen
from .patient import PORTS, Diagnosis, Patient
from .plugins import Plugin, modules, write_atomically
from .ports import free_port
from .waiting import eventually

Steps = Iterator[Diagnosis]
Breakage = Callable[[Patient], Steps]
BREAKAGES: dict[str, Breakage] = {}
FAKETIME = next(pathlib.Path("/usr/lib").glob("*/faketime/libfaketime.so.1"), None)
NOBODY = {"principals": {"type": "ANY"}}


def breakage(function: Breakage) -> Breakage:
    BREAKAGES[function.__name__] = function
    return function


def restart(agent: Any, **flags: object) -> None:
    agent.kill()
    agent.flags = {name: value for name, value in (agent.flags | flags).items() if value is not None}
    agent.start()


def jobs(first: int, count: int) -> list[str]:
    return [f"job-{number}" for number in range(first, first + count)]


@breakage
def agent_hangs(site: Patient) -> Steps:
    site.start().agent(site.other)
    (agent := site.agent()).signal(signal.SIGSTOP)
    yield Diagnosis("agents_unresponsive", "agent", site.host, "is marked unreachable in about")
    silence = f"({agent.address}): unreachable from this master."
    eventually(lambda: silence in http.get(site.master.address, "/doctor").text, 60, interval=1)
    agent.signal(signal.SIGCONT)


@breakage
def agent_hangs_for_too_long(site: Patient) -> Steps:
    (agent := site.start(max_agent_ping_timeouts=8).agent()).signal(signal.SIGSTOP)
    yield Diagnosis("dead_agents", "agent", site.host, "has been unreachable")
    agent.signal(signal.SIGCONT)


@breakage
def agent_dies(site: Patient) -> Steps:
    agent = site.start().agent()
    site.shop.start_on(site.host, "db")
    agent.kill()
    yield Diagnosis("dead_agents", "agent", site.host, "minutes, with 1 task")
    agent.start()


@breakage
def agent_keeps_restarting(site: Patient) -> Steps:
    agent = site.start().agent()
    for _ in range(3):
        agent.kill()
        eventually(lambda: not agent.registered_with_master(), 60)
        agent.start()
    yield Diagnosis("agents_flapping", "agent", site.host, "came back 3 times")


def firewall(site: Patient, verdict: str) -> Steps:
    site.cleanup.enter_context(own_network())
    agent = site.start(max_agent_ping_timeouts=8).agent()
    rule = f"INPUT -p tcp --dport {agent.port} -j {verdict}".split()
    subprocess.run(["iptables", "-w", "-A", *rule], check=True)
    yield Diagnosis("agents_unresponsive", "agent", site.host, f"the master does not reach it at {agent.address}")
    subprocess.run(["iptables", "-w", "-D", *rule], check=True)


@breakage
def firewall_drops_the_masters_packets(site: Patient) -> Steps:
    return firewall(site, "DROP")


@breakage
def firewall_rejects_the_masters_packets(site: Patient) -> Steps:
    return firewall(site, "REJECT --reject-with tcp-reset")


@breakage
def agent_advertises_a_closed_port(site: Patient) -> Steps:
    with PORTS:
        port = free_port(keep=True)
    agent = site.start().agent(wait=False, advertise_port=port)
    yield Diagnosis("agents_unresponsive", "agent", site.host, f"the master does not reach it at 127.0.0.1:{port}")
    agent.port, agent.address = port, f"127.0.0.1:{port}"
    restart(agent)


def credential(site: Patient, secret: str) -> str:
    (path := site.directory / secret).write_text(json.dumps({"principal": "agent", "secret": secret}))
    return f"file://{path}"


def with_authentication(site: Patient, **flags: object) -> Patient:
    (path := site.directory / "credentials").write_text(json.dumps({"credentials": [{"principal": "agent", "secret": "right"}]}))
    return site.start(None, authenticate_agents="true", credentials=f"file://{path}", **flags)


@breakage
def agent_has_a_wrong_secret(site: Patient) -> Steps:
    agent = with_authentication(site).agent(wait=False, credential=credential(site, "wrong"))
    yield Diagnosis("agents_refused", "agent", "127.0.0.1", "invalid credentials")
    restart(agent, credential=credential(site, "right"))


@breakage
def agent_has_no_credential(site: Patient) -> Steps:
    agent = with_authentication(site).agent(wait=False)
    yield Diagnosis("agents_refused", "agent", site.host, "not authenticated")
    restart(agent, credential=credential(site, "right"))


@breakage
def acls_keep_an_agent_out(site: Patient) -> Steps:
    (acls := site.directory / "acls").write_text(json.dumps({"register_agents": [NOBODY | {"agents": {"type": "NONE"}}]}))
    site.start(acls=f"file://{acls}").agent(wait=False)
    yield Diagnosis("agents_refused", "agent", site.host, "the ACLs do not allow")
    acls.write_text("{}")
    site.master.signal(signal.SIGHUP)


@breakage
def agent_has_no_domain(site: Patient) -> Steps:
    domain = json.dumps({"fault_domain": {"region": {"name": "eu"}, "zone": {"name": "a"}}})
    agent = site.start(domain=domain, require_agent_domain="true").agent(wait=False)
    yield Diagnosis("agents_refused", "agent", site.host, "it has no domain")
    restart(agent, domain=domain)


def schedule(site: Patient, start: int | None) -> list[dict[str, str]]:
    machines = [{"hostname": site.host, "ip": "127.0.0.1"}]
    windows = [] if start is None else [{"machine_ids": machines, "unavailability": {"start": {"nanoseconds": start}}}]
    assert http.post_json(site.master.address, "/maintenance/schedule", {"windows": windows}).status == 200
    return machines


@breakage
def machine_is_still_down(site: Patient) -> Steps:
    machines = schedule(site.start(), 0)
    assert http.post_json(site.master.address, "/machine/down", machines).status == 200
    agent = site.agent(wait=False)
    yield Diagnosis("agents_refused", "agent", site.host, "down for maintenance")
    assert http.post_json(site.master.address, "/machine/up", machines).status == 200
    restart(agent)


@breakage
def gone_agent_returns(site: Patient) -> Steps:
    (agent := site.start().agent()).kill()
    site.mesos("agent gone --yes", site.host)
    agent.start(wait=False)
    yield Diagnosis("agents_refused", "agent", site.host, "was marked gone")
    agent.kill()
    shutil.rmtree(agent.work_dir)
    agent.start()


@breakage
def maintenance_is_due(site: Patient) -> Steps:
    site.start().agent()
    site.shop.start_on(site.host, "db")
    schedule(site, 0)
    yield Diagnosis("maintenance_due", "agent", site.host, "still has 1 task")
    schedule(site, None)


def black_hole(site: Patient, cause: str) -> Steps:
    site.agent(site.other)
    assert "TASK_FINISHED" not in site.shop.run_on(site.host, jobs(0, 6), "true")
    assert site.shop.run_on(site.other, jobs(6, 2), "true") == ["TASK_FINISHED"] * 2
    yield Diagnosis("launches_failing", "agent", site.host, cause)


@breakage
def executor_is_broken(site: Patient) -> Steps:
    site.start().agent(launcher_dir=site.helpers("exit 127"))
    yield from black_hole(site, "REASON_EXECUTOR_TERMINATED: Executor terminated")
    site.helpers(None)
    assert site.shop.run_on(site.host, jobs(8, 1), "true") == ["TASK_FINISHED"]


@breakage
def executor_never_registers(site: Patient) -> Steps:
    site.start().agent(launcher_dir=site.helpers("exec sleep 900"), executor_registration_timeout="5secs")
    yield from black_hole(site, "did not register within")
    site.mesos("agent deactivate --yes", site.host)


@breakage
def agents_acls_forbid_tasks(site: Patient) -> Steps:
    agent = site.start().agent(acls=json.dumps({"run_tasks": [NOBODY | {"users": {"type": "NONE"}}]}))
    yield from black_hole(site, "REASON_TASK_UNAUTHORIZED")
    restart(agent, acls=None)


@breakage
def work_directory_is_read_only(site: Patient) -> Steps:
    work = site.start().agent().work_dir
    subprocess.run(["mount", "--bind", "-o", "ro", work, work], check=True)
    try:
        next(black_hole(site, ""))
        yield Diagnosis("disk_read_only", "agent", site.host, "read-only")
        assert site.findings()[1]["id"] == "launches_failing"
    finally:
        subprocess.run(["umount", "--lazy", work], check=True)


@breakage
def uri_is_missing_everywhere(site: Patient) -> Steps:
    site.start()
    for number, host in enumerate([site.host, site.other]):
        site.agent(host)
        site.shop.run_on(host, jobs(5 * number, 5), {"value": "true", "uris": [{"value": f"{site.directory}/absent"}]})
    site.shop.run_on(site.host, ["job-10"], "false")
    yield Diagnosis("crash_loop", "task", "job-10", "11 similar tasks failed")
    site.shop.start_on(site.host, "job-11")


@breakage
def service_with_uuids_crashes(site: Patient) -> Steps:
    site.start().agent()
    names = [f"web.{uuid.UUID(int=site.random.getrandbits(128))}" for _ in range(4)]
    for name in names[:3]:
        site.shop.run_on(site.host, [name], "false")
    yield Diagnosis("crash_loop", "task", names[2], "3 similar tasks failed")
    site.shop.start_on(site.host, names[3])


@breakage
def scheduler_dies(site: Patient) -> Steps:
    site.start().agent()
    site.shop.start_on(site.host, "db")
    site.shop.start_on(site.host, "web")
    site.shop.scheduler.close()
    site.shop.scheduler.wait_end()
    site.acknowledges = False
    yield Diagnosis("frameworks_disconnected", "framework", "shop", "minutes its failover timeout kills its 2 tasks")
    site.shop.scheduler.subscribe()


@breakage
def scheduler_does_not_acknowledge(site: Patient) -> Steps:
    site.start().agent()
    site.acknowledges = False
    site.shop.launch_on(site.host, ["db"], "exec sleep 900")
    yield Diagnosis("updates_unacknowledged", "framework", "shop", "such as db")


@breakage
def scheduler_keeps_offers(site: Patient) -> Steps:
    site.start().agent()
    scheduler = site.shop.scheduler
    yield Diagnosis("offers_hoarded", "framework", "shop", "has held cpus:4")
    scheduler.call("TEARDOWN")


def repeat(site: Patient, finding: str, attempt: Callable[[], object]) -> None:
    """Makes an attempt every second, until doctor has the finding."""

    def is_found() -> bool:
        attempt()
        return any(one["id"] == finding for one in site.findings())

    eventually(is_found, 120, finding, interval=1)


def subscribe(site: Patient, role: str) -> None:
    call = {"type": "SUBSCRIBE", "subscribe": {"framework_info": {"name": "shop", "user": "root", "role": role}}}
    http.post_json(site.master.address, "/api/v1/scheduler", call)


@breakage
def scheduler_has_a_forbidden_role(site: Patient) -> Steps:
    subscribe(site.start(roles="dev"), "other")
    yield Diagnosis("schedulers_refused", "framework", "shop", "not present in the master's --roles")
    assert site.shop.scheduler.framework_id


@breakage
def scheduler_has_no_password(site: Patient) -> Steps:
    with_authentication(site, authenticate_http_frameworks="true", http_framework_authenticators="basic")
    repeat(site, "schedulers_refused", lambda: subscribe(site, "dev"))
    yield Diagnosis("schedulers_refused", "framework", "127.0.0.1", "401")


@breakage
def scheduler_keeps_resubscribing(site: Patient) -> Steps:
    scheduler = site.start().shop.scheduler
    repeat(site, "frameworks_flapping", lambda: (scheduler.close(), scheduler.wait_end(), scheduler.subscribe()))
    yield Diagnosis("frameworks_flapping", "framework", "shop", "times within")


@breakage
def scheduler_misses_its_failover_timeout(site: Patient) -> Steps:
    site.start().agent()
    batch = Batch(site.master.address, "shop", failover_timeout=1)
    batch.start("db", "exec sleep 900")
    batch.scheduler.close()
    yield Diagnosis("frameworks_removed", "framework", "shop", "killed 1 task")
    assert site.shop.scheduler.framework_id


@breakage
def scheduler_lets_offers_expire(site: Patient) -> Steps:
    site.start(offer_timeout="500ms").agent()
    scheduler = site.shop.scheduler
    yield Diagnosis("offers_hoarded", "framework", "shop", "time out")
    scheduler.call("TEARDOWN")


@breakage
def masters_acls_forbid_tasks(site: Patient) -> Steps:
    site.start(acls=json.dumps({"run_tasks": [{"principals": {"type": "NONE"}, "users": {"values": ["nobody"]}}]})).agent()
    repeat(site, "launches_rejected", lambda: site.shop.run_on(site.host, jobs(time.time_ns(), 1), {"value": "true", "user": "nobody"}))
    yield Diagnosis("launches_rejected", "framework", "shop", "REASON_TASK_UNAUTHORIZED")
    site.shop.start_on(site.host, "job-0")


@breakage
def all_agents_are_deactivated(site: Patient) -> Steps:
    site.start().agent()
    site.mesos("agent deactivate --yes", site.host)
    assert site.shop.scheduler.framework_id
    yield Diagnosis("offers_blocked", "framework", "shop", f"{site.host}: An operator has deactivated")
    site.mesos("agent reactivate", site.host)


@breakage
def drained_replica_is_not_replaced(site: Patient) -> Steps:
    site.start().agent()
    site.agent(site.other)
    site.shop.start_on(site.host, "web-1")
    site.mesos("agent drain --yes", site.host)
    yield Diagnosis("services_unhealthy", "task", "web-1", "was not replaced after REASON_SLAVE_DRAINING")
    site.shop.start_on(site.other, "web-2")


def stop_executor(site: Patient) -> int:
    site.start().agent()
    site.shop.start_on(site.host, "db", f"echo $PPID >{site.directory}/executor; exec sleep 900")
    pid = int(eventually((site.directory / "executor").read_text))
    os.kill(pid, signal.SIGSTOP)
    return pid


@breakage
def executor_ignores_a_kill(site: Patient) -> Steps:
    executor = stop_executor(site)
    kill = {"task_id": {"value": "db"}, "kill_policy": {"grace_period": {"nanoseconds": 10**9}}}
    site.shop.scheduler.call("KILL", kill=kill)
    yield Diagnosis("kills_overdue", "task", "db", f"on {site.host} is still TASK_RUNNING")
    assert site.mesos.json("task show db")["kill"]["overdue"]
    os.kill(executor, signal.SIGCONT)


@breakage
def executor_ignores_a_drain(site: Patient) -> Steps:
    executor = stop_executor(site)
    site.mesos("agent drain --yes", site.host)
    yield Diagnosis("drains_overdue", "agent", site.host, "waits for task db of shop to end")
    os.kill(executor, signal.SIGCONT)


@breakage
def launch_hangs(site: Patient) -> Steps:
    site.start().agent(launcher_dir=site.helpers("exec sleep 900"), executor_registration_timeout="15mins")
    site.shop.launch_on(site.host, ["db"], "true")
    yield Diagnosis("launches_overdue", "task", "db", "waiting for the executor to register")
    site.shop.scheduler.call("KILL", kill={"task_id": {"value": "db"}})


def set_clock(site: Patient, offset: int) -> dict[str, str]:
    """Returns the environment of a daemon that has this clock."""
    write_atomically(path := site.directory / "clock", f"{offset:+}")
    return {"LD_PRELOAD": str(FAKETIME), "FAKETIME_TIMESTAMP_FILE": str(path), "FAKETIME_NO_CACHE": "1", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}


@breakage
def agents_clock_is_ahead(site: Patient) -> Steps:
    site.start().agent(site.other)
    site.agent(environment=set_clock(site, site.random.randrange(60, 9999)))
    yield Diagnosis("clock_skew", "agent", site.host, "ahead of")
    set_clock(site, 0)


@breakage
def masters_clock_is_behind(site: Patient) -> Steps:
    site.start(set_clock(site, -site.random.randrange(60, 9999))).agent()
    site.agent(site.other)
    yield Diagnosis("clock_skew", "master", site.master.address, "differs from those of 2 of the 2")
    set_clock(site, 0)


@breakage
def masters_core_is_stuck(site: Patient) -> Steps:
    site.start().agent()
    with frozen(site.master.process.pid, "master-core"):
        yield Diagnosis("master_behind", "master", site.master.address, "behind")


def hook(site: Patient, deadline: str = "60secs") -> tuple[Plugin, dict[str, Any]]:
    plugin = Plugin(site.directory, "audit", ["HOOK"], "def DecorateRunTaskLabels(request, context): pass", deadline=deadline)
    return plugin, {"modules": modules(plugin), "hooks": "audit"}


@breakage
def masters_plugin_does_not_start(site: Patient) -> Steps:
    plugin, flags = hook(site)
    plugin.wait_ready(site.start(**flags).master)
    write_atomically(plugin.path, "#!/bin/sh\nexit 1\n", 0o755)
    yield Diagnosis("plugins_down", "master", site.master.address, "plug-in audit has been down")
    plugin.replace("")


@breakage
def agents_plugin_keeps_dying(site: Patient) -> Steps:
    plugin, flags = hook(site)
    agent = site.start().agent(**flags)
    for _ in range(3):
        plugin.wait_ready(agent)
        plugin.kill()
    yield Diagnosis("plugins_down", "agent", site.host, "plug-in audit restarted")


@breakage
def agents_plugin_hangs(site: Patient) -> Steps:
    plugin, flags = hook(site, "20secs")
    plugin.wait_ready(site.start().agent(**flags))
    plugin.behave("DecorateRunTaskLabels", "hang")
    site.shop.run_on(site.host, jobs(0, 3), "true")
    yield Diagnosis("plugins_down", "agent", site.host, "deadlines within a minute")
    plugin.behave("DecorateRunTaskLabels", "work")


@breakage
def quota_exceeds_the_cluster(site: Patient) -> Steps:
    site.start().agent()
    site.mesos("quota set web --guarantee cpus:6 --force")
    yield Diagnosis("quota_unmet", "role", "web", "needs 6 unreserved cpus")
    site.agent(site.other)


@breakage
def reservation_has_no_framework(site: Patient) -> Steps:
    site.start().agent(resources="cpus:2;cpus(dev):2;mem:4096")
    yield Diagnosis("reservations_unusable", "agent", site.host, "for role dev")
    assert site.shop.scheduler.framework_id
