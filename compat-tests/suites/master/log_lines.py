"""The lines of 1.11.0 that log shippers, checks and scripts look for; and its master's log beside ours for the same work."""

import json
import pathlib
import re
import tomllib

import pytest

from harness import cluster as clusters
from harness import http, messages
from harness.election import elect, enter, path, zookeeper  # noqa: F401
from harness.logs import kinds, logged
from harness.pid_scheduler import PidScheduler
from harness.sim_agent import SimAgent
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import MULTI, NO_FILTER, group, task

ANY_MASTER = True
QUICK_PINGS = {"agent_ping_timeout": "1secs", "max_agent_ping_timeouts": 8}

# The head of a line for Datadog's integration, for Logstash and for Fluentd.
HEADS = [
    r".\d{4} \d\d:\d\d:\d\d\.\d{6}\s+\d+ \S+:\d+\] ",
    r"[I,E,W,F](0[1-9]|1[0-2])[0-3]\d [0-2]\d:[0-5]\d:[0-6]\d(\.\d+)?[ ]+[1-9]\d* .*:[1-9]\d*\] .*",
    r"\w\d{4} [^\s]*\s+\d+\s+[^ \]]+\] .*",
]
FAILED = r"TASK_FAILED \(Status UUID: [0-9a-f-]{36}\) for task failing of framework \S+"
OF_MASTERS = [
    r"master.cpp:\d+\] Elected as the leading master!",
    r"master.cpp:\d+\] Master \S+ \(localhost\) started on 127.0.0.1:\d+",
    r'master.cpp:\d+\] Flags at startup: .*--allocation_interval="1secs" .*',
    r"master.cpp:\d+\] Master allowing unauthenticated frameworks to register",
    r"http.cpp:\d+\] HTTP GET for /master/state\?a=b from 127.0.0.1:\d+ with User-Agent='curl/7.68.0' with X-Forwarded-For='10.0.0.9'",
    r"http.cpp:\d+\] HTTP GET for /master/state\?a=b from 127.0.0.1:\d+: '200 OK' after [\d.]+ms",
    r"Registering agent at slave\(1\)@\S+ \(localhost\) with id \S+",
    r"hierarchical.cpp:\d+\] Added agent \S+ \(localhost\) with .*cpus:4.* \(offered or allocated: \{\}\)",
    r"Subscribing framework 'v1' with checkpointing disabled and capabilities \[  \]",
    r"Sending offers \[ \S+ \] to framework \S+ \(v1\)",
    rf"Status update {FAILED} from agent \S+ at \S+ \(localhost\)",
]
OF_AGENTS = [
    r"slave.cpp:\d+\] Mesos agent started on \(1\)@\S+",
    r'slave.cpp:\d+\] Flags at startup: .*--launcher="posix" .*',
    r"New master detected at master@\S+",
    r"Registered with master master@\S+; given agent ID \S+",
    r"http.cpp:\d+\] HTTP GET for /slave\(1\)/state from 127.0.0.1:\d+.*",
    r"http.cpp:\d+\] Processing GET_TASKS call",
    r"Launching task 'failing' for framework \S+",
    r"Launching executor 'failing' of framework \S+ with resources \[.*\] in work directory "
    r"'\S+/slaves/[^/]+/frameworks/[^/]+/executors/failing/runs/[^/]+'",
    r"containerizer.cpp:\d+\] Starting container \S+",
    r"launcher.cpp:\d+\] Forked child with pid '\d+' for container '\S+'",
    rf"slave.cpp:\d+\] Handling status update {FAILED} from executor\(1\)@\S+",
    rf"task_status_update_manager.cpp:\d+\] Received task status update {FAILED}",
    rf"Forwarding the update {FAILED} to master@\S+",
    r"Received task status update acknowledgement \(UUID: \S+\) for task failing of framework \S+",
    r"Container \S+ has exited",
    r"containerizer.cpp:\d+\] Destroying container \S+ in RUNNING state",
    r"Executor 'failing' of framework \S+ exited with status 0",
    r"Container '\S+' for executor 'unfetched' of framework \S+ failed to start: Failed to fetch all URIs for container .*",
    r"Cleaning up framework \S+",
]


def test_what_tools_look_for_stands_in_the_logs_of_master_agent_and_executor(cluster, v1):
    scheduler = v1().subscribe()
    offer = scheduler.offers()[0]
    commands = {"failing": {"value": "exit 7"}, "unfetched": {"value": "true", "uris": [{"value": "/no/such/file"}]}}
    scheduler.launch([offer], [task(name, offer, command=command) for name, command in commands.items()])
    assert scheduler.update_to("failing", "TASK_FAILED")["message"] == "Command exited with status 7"
    assert scheduler.update_to("unfetched", "TASK_FAILED")["message"].startswith("Failed to launch container")
    http.get(cluster.master.address, "/state?a=b", [("User-Agent", "curl/7.68.0"), ("X-Forwarded-For", "10.0.0.9")])
    http.get(cluster.agent_address, "/slave(1)/state")
    http.post_json(cluster.agent_address, "/slave(1)/api/v1", {"type": "GET_TASKS"})
    for daemon, patterns in ((cluster.master, OF_MASTERS), (cluster.agent or cluster.master, OF_AGENTS)):
        for pattern in patterns:
            line = logged(daemon, f"^.*?{pattern}$")[0]
            assert all(re.match(head, line) for head in HEADS), line
    said = {(kind.file, kind.text) for kind in kinds(cluster.read(scheduler.framework_id, "failing", "stderr"))}
    assert said >= {
        ("exec.cpp", "Executor registered on agent ID-SN"),
        ("executor.cpp", "Starting task failing"),
        ("executor.cpp", "Command exited with status N (pid: N)"),
    }


def test_an_election_has_the_lines_that_checks_count(elect):  # noqa: F811
    (master,) = elect()
    logged(master, r"contender.cpp:\d+\] Joining the ZK group$")
    logged(master, rf" A new leading master \(UPID=master@127.0.0.1:{master.port}\) is detected$")


def operate(master, type, **part):
    response = http.post_json(master.address, "/api/v1", {"type": type, type.lower(): part})
    assert response.status in (200, 202), response


def work_of_frameworks(master, agent):
    scheduler = V1Scheduler(master.address, roles=["dev"], capabilities=MULTI).subscribe()
    offers, since = scheduler.offers(), scheduler.mark()
    scheduler.decline(offers, **NO_FILTER)
    offer, since = scheduler.offers(since)[0], scheduler.mark()
    reserved = dict(messages.resources(1, 1, role="dev")[0], reservations=[{"type": "DYNAMIC", "role": "dev"}])
    operations = [
        {"type": "RESERVE", "reserve": {"resources": [reserved]}},
        {"type": "LAUNCH", "launch": {"task_infos": [task("t", offer), task("a/b", offer)]}},
        {"type": "LAUNCH_GROUP", "launch_group": group(scheduler, offer)},
    ]
    scheduler.accept([offer], operations)
    scheduler.update_to("t", "TASK_RUNNING")
    scheduler.launch([offer], [task("late", offer)])
    scheduler.kill("t")
    scheduler.kill("unknown")
    agent.wait("KillTaskMessage")
    agent.status(scheduler.framework_id, "t", "TASK_KILLED")
    scheduler.acknowledge(scheduler.update("t", "TASK_KILLED"))
    executor = {"agent_id": offer["agent_id"], "executor_id": {"value": "group-executor"}}
    for type, part in [("RECONCILE", {}), ("MESSAGE", dict(executor, data="")), ("SHUTDOWN", executor), ("SUPPRESS", {}), ("REVIVE", {})]:
        scheduler.call(type, **{type.lower(): part})
    scheduler.call("TEARDOWN")
    scheduler.close()
    driver = PidScheduler(master.address).subscribe()
    driver.offers()
    driver.close()
    logged(master, f"Removed framework {driver.framework_id}")


def work(master):
    """Some of everything: agents come and go, frameworks of both APIs run tasks, operators change things."""
    agent = SimAgent(master.address, task_reply="TASK_RUNNING").register()
    work_of_frameworks(master, agent)
    operate(master, "UPDATE_QUOTA", quota_configs=[{"role": "dev", "limits": {"cpus": {"value": 3}}}])
    operate(master, "UPDATE_WEIGHTS", weight_infos=[{"role": "dev", "weight": 2}])
    window = {"machine_ids": [{"hostname": "sim", "ip": "127.0.0.1"}], "unavailability": {"start": {"nanoseconds": 1}}}
    for windows in ([window], []):
        operate(master, "UPDATE_MAINTENANCE_SCHEDULE", schedule={"windows": windows})
    agent.answers_pings = False
    logged(master, r"Marking agent \S+ \(sim\) unreachable: health check timed out(.|\n)*Marked agent")
    agent.answers_pings = True
    agent.reregister()
    for type in ("DEACTIVATE_AGENT", "REACTIVATE_AGENT", "DRAIN_AGENT"):
        operate(master, type, agent_id={"value": agent.slave_id})
    logged(master, "successfully marked as DRAINED")
    agent.close()
    logged(master, r"Agent .* disconnected")
    operate(master, "MARK_AGENT_GONE", agent_id={"value": agent.slave_id})
    http.get(master.address, "/tasks")
    logged(master, "/master/tasks .*200 OK")
    return kinds(master.log())


@pytest.mark.ours_only("compares the two")
def test_each_kind_of_line_of_a_genuine_master_is_here_or_has_a_reason(daemons):
    theirs, ours = (work(daemons(clusters.start_master(target, **QUICK_PINGS))) for target in ("upstream", "ours"))
    reasons = tomllib.loads((pathlib.Path(__file__).parents[2] / "log_lines.toml").read_text())
    excused = "|".join(pattern for patterns in reasons.values() for pattern in patterns)
    missing = [" ".join(kind) for kind in sorted(theirs - ours) if not re.search(excused, " ".join(kind))]
    assert not missing, "\n".join(missing)
    assert len(theirs & ours) >= 80


@pytest.mark.parametrize(("modules", "shown"), [("hier*=1", [True, False]), ("master=2", [False, True])])
def test_vmodule_makes_single_files_verbose(target, daemons, modules, shown):
    kind = clusters.OracleMaster if target == "upstream" else clusters.OurMaster
    master = daemons(kind(flags={"registry": "in_memory"}, environment={"GLOG_vmodule": modules})).start()
    agent, scheduler = SimAgent(master.address).register(), V1Scheduler(master.address).subscribe()
    scheduler.decline(scheduler.offers())
    scheduler.call("TEARDOWN")
    logged(master, "Removed framework")
    assert [text in master.log() for text in (" filtered agent ", " containing resources ")] == shown
    scheduler.close()
    agent.close()


def test_the_toggle_makes_the_master_verbose(master, agents, schedulers):
    agents()
    assert http.get(master.address, "/logging/toggle?level=2&duration=1mins").status == 200
    schedulers().subscribe().offers()
    logged(master, r"Sending offer \S+ containing resources .*cpus")


@pytest.mark.ours_only("1.11.0 logs names as they come")
def test_a_name_makes_no_line_of_its_own(master, schedulers):
    schedulers(name="a\nE0101 00:00:00.000000 1 master.cpp:1] forged\x1b[2J").subscribe()
    logged(master, re.escape(r"'a\nE0101 00:00:00.000000 1 master.cpp:1] forged\u{1b}[2J'"))
    assert "\nE0101 00:00:00.000000" not in master.log()


@pytest.mark.ours_only("1.11.0 logs flags as they come")
def test_flags_at_startup_show_no_secrets(daemons):
    flags = {"docker_config": json.dumps({"auths": {"registry": {"auth": "aHVudGVyMg=="}}})}
    agent = daemons(clusters.OurAgent(f"zk://me:hunter2@127.0.0.1:{clusters.free_port()}/mesos", flags)).start(wait=False)
    logged(agent, r'Flags at startup: .*--docker_config=.*--master="zk://\*\*\*@')
    assert not re.search("hunter2|aHVudGVyMg", agent.log())
