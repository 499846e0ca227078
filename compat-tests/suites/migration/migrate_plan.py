"""`mesos migrate plan` on genuine daemons, and on simulated agents for forks, silence and size."""

import contextlib
import json
import os
import resource
import shutil
import subprocess
import time

import pytest
from harness import cluster as clusters
from harness import http
from harness.batch import Batch
from harness.load.fleet import Fleet
from harness.long import long
from harness.sim_agent import SimAgent
from harness.tasks import command_task
from harness.v1_scheduler import V1Scheduler
from harness.waiting import eventually
from suites.migration.support.migrate import FOUND, Migrate, of_machines, of_tasks, pages
from suites.migration.support.migrating_cluster import eggs, environment

pytestmark = [pytest.mark.ours_only("the command is ours"), pytest.mark.needs("mesos", "mesos-migrate", "mesos-master", *clusters.Cluster.HELPERS)]

ANY = {"type": "ANY"}
#: Flags that /flags prints in another notation than they take.
PRINTED = {
    "acls": {"permissive": True, "run_tasks": [{"principals": {"values": ["a", 'é"']}, "users": ANY},
                                               {"principals": ANY, "users": {"values": ["root"]}}]},
    "rate_limits": {"limits": [{"principal": "a", "qps": 55.5, "capacity": 100}], "aggregate_default_qps": 1e6},
    "firewall_rules": {"disabled_endpoints": {"paths": ["/files/debug"]}},
    "default_container_dns": {"mesos": [{"network_mode": "CNI", "dns": {"nameservers": ["10.0.0.1", "10.0.0.2"]}}]},
    "default_container_info": {"type": "MESOS", "hostname": "h"},
    "executor_environment_variables": {"PATH": "/usr/bin:/bin"},
    "docker_config": {"auths": {"registry": {"auth": "hunter2"}}},
    "allowed_devices": {"allowed_devices": [{"device": {"path": "/dev/null"}, "access": {"read": True}}]},
    "fair_sharing_excluded_resource_names": "gpus,disk",
    "fetcher_cache_size": "1536MB",
    "gc_delay": "100000secs",
}
#: The fields that Apache Mesos reads when it loads a module.
MODULE = 'const char *org_example_Hook[8] = {"2", "1.11.0", "Hook", "author", "mail", "description"};'


def genuine(daemons, flags, **more):
    """A master with an agent in its process."""
    flags = {name: value if isinstance(value, str) else json.dumps(value) for name, value in flags.items()}
    master = clusters.OracleMaster(agents=1, flags={"registry": "in_memory"} | flags, **more)
    daemons(master).start()
    master.until(lambda: clusters.agent_active(master.address), 60, "its agent has registered")
    return master


@pytest.fixture
def simulated(daemons):
    """A master of ours, and simulated agents."""
    master = daemons(clusters.OurMaster(flags={"max_agent_ping_timeouts": 100})).start()
    with contextlib.closing(Fleet(master.address)) as fleet:
        yield master, fleet


def join(fleet, group, count, served, owners=()):
    fleet.serve_pages(group, served)
    fleet.join(group, count, list(owners))


def test_printed_values_are_read_back_and_defaults_are_no_findings(daemons, tmp_path):
    migrate = Migrate(tmp_path, genuine(daemons, PRINTED).address)
    plan = migrate.report("plan")
    assert plan["masters"] == plan["agents"] == {"checked": 1, "total": 1}
    (firewall,) = of_machines(plan, "warning")
    assert firewall.startswith("--firewall_rules leaves")
    assert [finding["message"] for finding in plan["findings"] if finding["machines"]] == [firewall]
    assert any("mesos-preflight" in finding["message"] for finding in plan["findings"] if finding["severity"] == "not_checked")
    assert "hunter2" not in migrate.output("plan", "-o", "wide")


@pytest.mark.skipif(not shutil.which("gcc"), reason="needs gcc")
def test_a_cpp_module_is_a_problem_and_a_flag_without_effect_a_warning(daemons, tmp_path):
    subprocess.run(["gcc", "-shared", "-xc", "-o", tmp_path / "libhook.so", "-"], input=MODULE, text=True, check=True)
    modules = {"libraries": [{"file": str(tmp_path / "libhook.so"), "modules": [{"name": "org_example_Hook"}]}]}
    flags = {"modules": modules, "memory_profiling": "true"}
    plan = Migrate(tmp_path, genuine(daemons, flags).address).report("plan", status=FOUND)
    problems = [(finding["scope"], finding["message"]) for finding in plan["findings"] if finding["severity"] == "problem"]
    assert sorted(scope for scope, message in problems if "'org_example_Hook' is not built in" in message) == ["agent", "master"]
    assert len(problems) == plan["problems"] == 2
    assert any("memory_profiling" in message for message in of_machines(plan, "warning"))


def test_tasks_without_checkpoint_are_listed_and_are_no_problem(daemons, tmp_path):
    master = genuine(daemons, {"resources": clusters.Cluster.RESOURCES, "allocation_interval": "50ms"})
    Batch(master.address, "durable").start("db", "exec sleep 1000")
    Batch(master.address, "fragile", checkpoint=False).start("web", "exec sleep 1000")
    migrate = Migrate(tmp_path, master.address)
    assert of_tasks(migrate.report("plan")) == {"no_checkpoint": ["web"]}
    assert "web of framework 'fragile' on localhost" in migrate.output("plan")
    master.kill()
    master.reap()


def test_machines_are_grouped_by_finding_and_silent_ones_are_not_checked(simulated, tmp_path):
    master, fleet = simulated
    join(fleet, "aufs", 12, pages({"image_provisioner_backend": "aufs"}))
    join(fleet, "drops", 2, "drop")
    join(fleet, "other", 1, {"/flags": ["no Mesos"]})
    migrate = Migrate(tmp_path, master.address)
    plan = migrate.report("plan", status=FOUND)
    ((message, names),) = of_machines(plan, "problem").items()
    assert "aufs" in message and names == [f"aufs-{number:06}" for number in range(12)]
    assert sorted(of_machines(plan, "not_checked").values()) == [["drops-000000", "drops-000001"], ["other-000000"]]
    assert plan["agents"] == {"checked": 12, "total": 15}
    assert "and 2 more" in migrate.output("plan", status=FOUND) and "aufs-000011" in migrate.output("plan", "-o", "wide", status=FOUND)


def test_an_agent_that_hangs_is_no_error(simulated, tmp_path):
    master, fleet = simulated
    join(fleet, "hangs", 2, "hang")
    (finding,) = [one for one in Migrate(tmp_path, master.address).json("migrate plan")["findings"] if one["scope"] == "agent"]
    assert finding["severity"] == "not_checked"
    assert ["does not answer within 10s" in machine["error"] for machine in finding["machines"]] == [True] * 2


def test_a_forks_defaults_are_ignored_and_its_settings_and_features_are_named(simulated, tmp_path):
    master, fleet = simulated
    defaults = {"cleanup_log_files": "0", "xfs_quota_headroom": "10MB"}
    join(fleet, "plain", 1, pages(defaults))
    join(fleet, "tuned", 1, pages(defaults | {"xfs_quota_headroom": "1GB"}))
    plan = Migrate(tmp_path, master.address).report("plan", status=FOUND)
    ((message, names),) = of_machines(plan, "problem").items()
    assert "xfs_quota_headroom" in message and "clusterd" in message and names == ["tuned-000000"]
    assert ["plain-000000", "tuned-000000"] in of_machines(plan, "warning").values()


def test_a_choice_is_demanded_where_clusterd_attaches_docker_tasks(simulated, tmp_path):
    master, fleet = simulated
    flags = {"containerizers": "docker,mesos", "network_cni_config_dir": "/a", "network_cni_plugins_dir": "/b"}
    join(fleet, "apache", 1, pages(flags))
    join(fleet, "clusterd", 1, pages(flags | {"cleanup_log_files": "0"}))
    migrate = Migrate(tmp_path, master.address)
    ((message, names),) = of_machines(migrate.report("plan", status=FOUND), "problem").items()
    assert "MESOS_DOCKER_CNI" in message and names == ["clusterd-000000"]
    assert migrate.report("plan", "--docker-cni-chosen")["problems"] == 0


def test_a_task_that_would_fail_at_its_next_launch_is_a_problem(daemons, tmp_path):
    master = daemons(clusters.OracleMaster(flags={"registry": "in_memory", "allocation_interval": "50ms"})).start()
    with contextlib.closing(SimAgent(master.address, task_reply="TASK_RUNNING").register()):
        batch = Batch(master.address, "images", user="web")
        batch.start("appc", "true", container={"type": "MESOS", "mesos": {"image": {"type": "APPC", "appc": {"name": "a"}}}})
        network = {"name": "n", "port_mappings": [{"host_port": 80, "container_port": 80}]}
        batch.start("http", "true", container={"type": "MESOS", "network_infos": [network]})
        batch.start("plain", "true")
        plan = Migrate(tmp_path, master.address).report("plan", status=FOUND)
    assert of_tasks(plan) == {"appc_image": ["appc"], "image_setuid": ["appc"], "host_ports": ["http"]} and plan["problems"] == 1


@long
@pytest.mark.parametrize("release", ["1.4.3", "1.5.3", "1.6.2", "1.7.3", "1.8.1", "1.9.0", "1.10.0"])
def test_an_older_release_is_identified_and_has_only_the_documented_changes(daemons, tmp_path, release):
    if not (eggs(release) / ".complete").exists():
        pytest.skip(f"Apache Mesos {release} is not installed: compat-tests/clients.py says why")
    flags = PRINTED | {"resources": clusters.Cluster.RESOURCES, "allocation_interval": "50ms"}
    master = genuine(daemons, flags, environment=environment(release))
    scheduler = V1Scheduler(master.address, checkpoint=False).subscribe()
    offers = scheduler.offers(seconds=60)
    scheduler.launch(offers, [command_task("web", offers[0], "exec sleep 1000")])
    scheduler.update_to("web", "TASK_RUNNING")
    migrate = Migrate(tmp_path, master.address)
    plan = migrate.report("plan")
    assert of_machines(plan, "not_checked") == {} and of_tasks(plan) == {"no_checkpoint": ["web"]}
    firewall, *warnings = sorted(of_machines(plan, "warning"))
    assert firewall.startswith("--firewall_rules leaves")
    assert all(message.startswith("since Mesos 1.") for message in warnings) and bool(warnings) == (release not in ("1.9.0", "1.10.0"))
    assert [machine["description"] for machine in migrate.report("status")["machines"]] == [f"Apache Mesos {release}"] * 2
    master.kill()
    master.reap()


@long
def test_5000_agents_of_which_50_are_silent_need_no_more_than_1024_descriptors(simulated, daemons, tmp_path):
    """Prints its times, which `pytest -s` shows."""
    master, fleet = simulated
    usual = http.get_json(genuine(daemons, PRINTED).address, "/slave(1)/flags")["flags"]
    join(fleet, "answers", 4950, pages(usual), ["web"] * 10)
    join(fleet, "hangs", 40, "hang", ["web"] * 10)
    join(fleet, "drops", 10, "drop", ["web"] * 10)
    eventually(lambda: http.get_json(master.address, "/metrics/snapshot")["master/tasks_running"] == 50_000, 300, "all tasks are known", 1)

    def run(*words):
        before, started = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic()
        command = ["sh", "-c", 'ulimit -n 1024; exec mesos migrate -o json "$@"', "sh", *words]
        output = subprocess.check_output(command, env=Migrate(tmp_path, master.address).environment, timeout=600)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        cpu = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
        print(f"{words[0]}: {time.monotonic() - started:.1f} s, {cpu:.1f} s of CPU time, load {os.getloadavg()[0]:.1f}")
        return json.loads(output)

    plan = run("plan")
    assert plan["agents"] == {"checked": 4950, "total": 5000} and [len(names) for names in of_machines(plan, "not_checked").values()] == [50]
    assert sum(machine["build"] == "unknown" for machine in run("status")["machines"]) == 50

    # As after a failover, `verify` has to ask every agent.
    recorded = run("snapshot", tmp_path / "before.json")["recorded"]
    assert (recorded["agents"], recorded["tasks"]) == (5000, 50_000)
    fleet.serve_pages("answers", {"/metrics/snapshot": {"slave/uptime_secs": 1e6, "slave/registered": 1}})
    for group, count in (("answers", 4950), ("hangs", 40), ("drops", 10)):
        fleet.reregister(group, list(range(count)))
    assert len(run("verify", tmp_path / "before.json", "--wait")["agents_not_asked"]) == 50
