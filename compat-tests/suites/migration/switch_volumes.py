"""The plan and `mesos-preflight` name each task that lacks a lasting volume, or whose next launch
fails for one. A switch and an upgrade end none of these tasks."""

import json
import os
import pathlib
import re
import subprocess

import pytest

from harness import cluster as clusters
from harness import http, privileges
from harness.batch import Batch
from harness.cgroups import why_not
from harness.guarded import mapped, sandbox_path, with_volumes
from harness.long import long
from harness.own_cluster import OwnCluster
from harness.persistent_volumes import RESOURCES, directory_of, unmounted, volume
from harness.preflight import preflight
from harness.takeover import RELEASED, ROOT, content, node  # noqa: F401
from harness.v1_tasks import MULTI
from harness.waiting import eventually
from suites.migration.support.migrate import Migrate, of_tasks
from suites.migration.support.volume_launches import SLEEP, named, places, running, start

pytestmark = [
    pytest.mark.ours_only("the checks are ours"),
    pytest.mark.needs("mesos", "mesos-migrate", "mesos-preflight", *clusters.Cluster.HELPERS),
]
DEFAULTS = {
    "launcher": "posix",
    "isolation": "posix/cpu,posix/mem",
    "resources": RESOURCES,
    "executor_reregistration_timeout": "15secs",
}
LAST_RELEASE = pytest.mark.skipif(
    not RELEASED.exists(), reason="COMPAT_RELEASED is not set: scripts/test --release sets it"
)
DRIVER = {"type": "DOCKER_VOLUME", "docker_volume": {"driver": "rexray", "name": "pg"}}
CAPABILITY = {"mount": {}, "access_mode": {"mode": "SINGLE_NODE_WRITER"}}
STATIC = {"volume_id": "disk-1", "volume_capability": CAPABILITY}
CSI = {"type": "CSI_VOLUME", "csi_volume": {"plugin_name": "ebs", "static_provisioning": STATIC}}


def pod(*volumes, disks=()):
    return {"executor": {"resources": list(disks)}, "container": with_volumes(*volumes)}


def refused_launches(host):
    """No release gives these tasks all of their volumes."""
    entrance = sandbox_path("PARENT", "data", str(host / "entrance"))
    return {
        "absolute": {"disks": [volume("absolute", str(host / "db"))]},
        "overlap": {"disks": [volume("outer", "db"), volume("inner", "db/wal")]},
        "pod-csi": pod({"container_path": "data", "mode": "RW", "source": CSI}),
        "pod-driver": pod({"container_path": "data", "mode": "RW", "source": DRIVER}),
        "pod-host": pod(mapped(host, "data")),
        "pod-parent": pod(entrance, disks=[volume("entered")]),
    }


def harmless_launches(host):
    """These lack nothing that keeps data."""
    os.mkfifo(host / "requests.sock")
    lacking = [mapped("tmp", "/tmp"), mapped(host, "read", "RO"), mapped("/dev/null", "null")]
    lacking.append(mapped(host / "requests.sock", "requests"))
    return {
        "plain": {"disks": [volume("plain")]},
        "pod-harmless": pod(*lacking, mapped(host, str(host))),
    }


def sleeps(pid):
    return content(pathlib.Path(f"/proc/{pid}/cmdline")).startswith(b"sleep\0")


def of_both(site, tmp_path):
    """The tasks for each cause, and the places of their data, on which the two checks agree."""
    plan = Migrate(tmp_path, site.master.address).report("plan")
    warnings = site.foreseen()["warning"]
    causes = of_tasks(plan)
    causes.pop("no_checkpoint", None)

    assert named(warnings) == causes
    assert places(warnings) == places(one["message"] for one in plan["findings"])
    return causes, places(warnings)


def start_site(node, first):  # noqa: F811
    site = node(first, **DEFAULTS)
    site.scheduler.call("TEARDOWN")
    return site


def await_idle(site, batch):
    """Until the next offer has every volume."""

    def is_idle():
        batch.pump()
        (agent,) = http.get_json(site.master.address, "/slaves")["slaves"]
        return not agent["used_resources_full"] and not site.agent.state()["frameworks"]

    eventually(is_idle, 60, "all executors have ended")


def relaunch(batch, launches, suffix):
    """The first status of each task that says whether it runs."""
    for name, launch in launches.items():
        start(batch, f"{name}{suffix}", create=False, **launch)
    ids = [f"{name}{suffix}" for name in launches]
    return dict(zip(launches, batch.wait(ids, ["TASK_RUNNING", "TASK_FAILED"]), strict=True))


def end_all(site, batch, ids):
    for task in ids:
        batch.scheduler.kill(task, site.id)
    batch.wait(ids)
    await_idle(site, batch)


@pytest.mark.parametrize(
    "first", ["upstream", pytest.param("released", marks=[long, LAST_RELEASE])]
)
def test_a_task_without_its_volume_is_named_survives_and_fails_at_its_next_launch(
    node,  # noqa: F811
    tmp_path,
    first,
):
    site, host = start_site(node, first), tmp_path / "host"
    host.mkdir()
    refused = refused_launches(host)
    launches = refused | harmless_launches(host)
    batch = Batch(site.master.address, "db")
    for name, launch in launches.items():
        start(batch, name, command=f"echo $$ >{host}/{name}.pid; {SLEEP}", **launch)
    running(batch, *launches)

    def pids():
        found = {name: content(host / f"{name}.pid").decode().strip() for name in launches}
        return {name: pid for name, pid in found.items() if sleeps(pid)}

    eventually(lambda: len(pids()) == len(launches), 60, "all commands run")
    before = pids()
    for name in launches:
        site.wait_acknowledged(batch.statuses[name][-1])

    causes, data = of_both(site, tmp_path)
    assert causes == {"volume_refused": sorted(refused)}
    assert data["inner"] == "the volume 'outer'" and data[str(host)] == "its sandbox"

    site.replace("ours")

    def in_doctor():
        return set(re.findall(r", task ([\w-]+)", " ".join(unmounted(site.master.address))))

    eventually(lambda: in_doctor() == set(refused), 60, "doctor names the tasks")
    assert of_both(site, tmp_path)[0] == causes
    batch.pump()
    assert {batch.states(name)[-1] for name in launches} == {"TASK_RUNNING"}
    assert pids() == before

    end_all(site, batch, list(launches))
    statuses = relaunch(batch, launches, "-2")
    failed = {name: one for name, one in statuses.items() if one["state"] == "TASK_FAILED"}
    assert failed.keys() == refused.keys(), statuses
    assert all("cannot be mounted" in one["message"] for one in failed.values()), failed

    end_all(site, batch, [f"{name}-2" for name in launches if name not in failed])
    site.replace("ours", disabled_guards="lasting_volumes")
    statuses = relaunch(batch, refused, "-3")
    assert {one["state"] for one in statuses.values()} == {"TASK_RUNNING"}, statuses
    expected = {"volume_not_kept": sorted(f"{name}-3" for name in refused)}
    assert named(site.foreseen()["warning"]) == expected


@pytest.mark.open_cluster("preflight reads the agent's tasks and flags without a password")
@pytest.mark.parametrize("checkpoint", [True, False])
def test_both_name_the_tasks_that_get_an_empty_volume_after_a_switch(
    node,  # noqa: F811
    tmp_path,
    checkpoint,
):
    site = start_site(node, "upstream")
    batch = Batch(site.master.address, "db", checkpoint=checkpoint)
    start(batch, "command", [volume("plain", "db"), volume("deep", "a/b")])
    start(batch, "pod", [volume("grouped")], executor={})
    batch.accept(lambda _: [{"type": "CREATE", "create": {"volumes": [volume("read")]}}])
    start(batch, "reader", [volume("read", mode="RO")], create=False)
    running(batch, "command", "pod", "reader")

    expected = {"deep": "its sandbox", "grouped": "its sandbox"}
    causes = {"volume_skipped": ["command", "pod"], "read_only_volume": ["reader"]}
    assert of_both(site, tmp_path) == (causes, expected)
    closing = "closed to other users"
    assert closing in "".join(site.foreseen()["warning"])
    assert closing not in "".join(site.foreseen(disabled_guards="private_directories")["warning"])

    # An isolator that the operator adds for the switch does not help the running pod.
    with_isolator = site.foreseen(
        isolation="posix/cpu,volume/sandbox_path", reconfiguration_policy="additive"
    )
    assert places(with_isolator["warning"]) == expected


def test_the_plan_names_a_job_that_has_ended(node, tmp_path):  # noqa: F811
    site = start_site(node, "upstream")
    batch = Batch(site.master.address, "nightly")
    disks = [volume("absolute", "/var/lib/db"), volume("deep", "a/b")]
    start(batch, "job", disks, command="true")
    batch.finish(["job"])

    plan = Migrate(tmp_path, site.master.address).report("plan")
    (finding,) = [one for one in plan["findings"] if one["tasks"]]
    assert finding["cause"] == "volume_refused" and "save it first" not in finding["message"]
    assert [(task["id"], task["has_ended"]) for task in finding["tasks"]] == [("job", True)]


def with_passwords(daemons, tmp_path):
    """An agent that runs tasks without their volumes, as earlier releases do."""
    users = tmp_path / "users"
    users.write_text(json.dumps({"credentials": [{"principal": "ops", "secret": "hunter2"}]}))
    (tmp_path / "key").write_text("for-executors")
    return OwnCluster(
        daemons,
        resources=RESOURCES,
        disabled_guards="lasting_volumes",
        authenticate_http_readonly="true",
        authenticate_http_readwrite="true",
        http_credentials=users,
        authenticate_http_executors="true",
        jwt_secret_key=tmp_path / "key",
    )


@pytest.mark.skipif(bool(why_not()), reason=str(why_not()))
def test_with_passwords_an_added_isolator_does_not_hide_the_data_to_save(daemons, tmp_path):
    site = with_passwords(daemons, tmp_path)
    batch = Batch(site.master.address, "db")
    start(batch, "pod", **pod(mapped(tmp_path, "data")))
    running(batch, "pod")

    linux = {"isolation": "filesystem/linux", "launcher": "linux", "disabled_guards": ""}
    place = {"port": site.agent.port, "directory": site.agent.directory}
    successor = clusters.OurAgent(site.master.address, site.agent.flags | linux, **place)
    warnings = preflight("agent", *successor.arguments(), status=0)["warning"]
    assert named(warnings) == {"volume_skipped": ["pod"]}


def test_with_passwords_preflight_names_the_stored_tasks_and_leaves_the_others_to_the_plan(
    daemons, tmp_path
):
    site = with_passwords(daemons, tmp_path)
    for name, checkpoint in (("stored", True), ("hidden", False)):
        batch = Batch(site.master.address, name, checkpoint=checkpoint)
        start(batch, name, [volume(name, "/var/lib/db")])
        running(batch, name)

    guarded = [one for one in site.agent.arguments() if "disabled_guards" not in one]
    for options in ([], ["--rollback-to=1.11"]):
        warnings = preflight(*options, "agent", *guarded, status=len(options))["warning"]
        assert named(warnings) == ({} if options else {"volume_refused": ["stored"]})
        assert "not checked: the volumes of executor 'hidden', because" in str(warnings)

    migrate = Migrate(tmp_path, site.master.address, "--principal=ops")
    migrate.environment["MESOS_CLI_SECRET"] = "hunter2"
    assert of_tasks(migrate.report("plan"))["volume_not_kept"] == ["hidden", "stored"]


@privileges.needs(privileges.USERS)
def test_of_a_pods_other_users_only_one_with_a_shared_volume_cannot_write(daemons, tmp_path):
    site = OwnCluster(daemons, resources=RESOURCES)
    site.agent.directory.chmod(0o755)
    capabilities = [*MULTI, {"type": "SHARED_RESOURCES"}]
    batch = Batch(site.master.address, "db", user="root", capabilities=capabilities)

    entrance = sandbox_path("PARENT", "data", "data")
    launches = {
        "own": {"disks": [volume("own")], "executor": {}, "user": "nobody"},
        "exclusive": pod(entrance, disks=[volume("exclusive")]) | {"user": "nobody"},
        "shared": pod(entrance, disks=[volume("shared") | {"shared": {}}]) | {"user": "nobody"},
        "same": pod(entrance, disks=[volume("same") | {"shared": {}}]),
    }
    for name, launch in launches.items():
        start(batch, name, command=f"touch data/rows; touch {name}.tried; {SLEEP}", **launch)
    running(batch, *launches)

    def tried():
        return len(list(site.agent.work_dir.glob("slaves/**/containers/*/*.tried")))

    eventually(lambda: tried() == len(launches), 60, "each task has tried to write")
    empty = [name for name in launches if not (directory_of(site, name) / "rows").exists()]
    assert empty == ["shared"]

    plan = Migrate(tmp_path, site.master.address).report("plan")
    assert of_tasks(plan)["pod_users"] == ["shared"]
    warnings = preflight(site.agent.process.pid, status=0)["warning"]
    assert named(warnings)["pod_users"] == ["shared"]


def test_one_line_counts_the_replicas_of_each_service_and_the_verdict_counts_the_tasks(daemons):
    site = OwnCluster(daemons, resources=RESOURCES, disabled_guards="lasting_volumes")
    batch = Batch(site.master.address, "marathon")
    names = ["db.instance-1._app.1", "db.instance-2._app.1", "cache.instance-3._app.1"]
    for number, name in enumerate(names):
        start(batch, name, [volume(f"v{number}", "/data")])
    running(batch, *names)

    command = [clusters.BIN_DIR / "mesos-preflight", str(site.agent.process.pid)]
    lines = subprocess.check_output(command, text=True).splitlines()
    (line,) = [one for one in lines if "cannot be mounted" in one]
    assert line.endswith("The services are 'cache' at '/data' (1), 'db' at '/data' (2)")
    assert any(one.startswith("3 task(s) need your attention") for one in lines[-2:]), lines

    whole = json.loads(subprocess.check_output([*command, "-ojson"]))
    assert named(whole["warnings"]) == {"volume_not_kept": sorted(names)}


@long
@pytest.mark.skipif(bool(why_not()), reason=str(why_not()))
def test_a_pods_user_writes_through_a_rollback_after_the_checks_remedy(node):  # noqa: F811
    linux = {"isolation": "filesystem/linux,volume/sandbox_path", "launcher": "linux"}
    site = node("ours", **DEFAULTS | linux | {"cgroups_root": ROOT})
    site.scheduler.call("TEARDOWN")
    batch = Batch(site.master.address, "db", user="daemon")
    launch = pod(sandbox_path("PARENT", "data", "data"), disks=[volume("a")]) | {"user": "nobody"}
    commits = "while touch data/journal && rm data/journal; do echo >>data/rows; sleep 0.2; done"
    start(batch, "db", command=commits, **launch)
    running(batch, "db")

    def await_commits():
        rows = directory_of(site, "a") / "rows"
        before = len(content(rows))
        eventually(lambda: len(content(rows)) > before + 5, 60, "further commits")

    await_commits()
    (problem,) = preflight("--rollback-to=1.11", site.agent.process.pid, status=1)["PROBLEM"]
    assert "task 'db'" in problem and "--volume_gid_range" in problem

    groups = {"volume_gid_range": "[9000-9100]"}
    site.replace("ours", **groups)
    preflight("--rollback-to=1.11", site.agent.process.pid, status=0)
    site.replace("upstream", **groups)
    await_commits()

    end_all(site, batch, ["db"])
    start(batch, "db-2", command=commits, create=False, **launch)
    running(batch, "db-2")
    await_commits()


@privileges.needs(privileges.USERS)
def test_a_rollback_warns_of_a_closed_volume_until_its_remedy_is_run(daemons):
    site = OwnCluster(daemons, resources=RESOURCES)
    site.agent.directory.chmod(0o755)
    batch = Batch(site.master.address, "db")
    batch.accept(lambda _: [{"type": "CREATE", "create": {"volumes": [volume("unused")]}}])
    start(batch, "linked", [volume("linked")], user="nobody")
    running(batch, "linked")

    def closed(*options):
        warnings = preflight(*options, site.agent.process.pid, status=0)["warning"]
        return [text for text in warnings if "are closed to other users" in text]

    assert closed() == []
    for target in ("1.11", "0.10"):
        (warning,) = closed(f"--rollback-to={target}")
        assert "1 persistent volume(s)" in warning

    subprocess.run(warning.split("`")[1], shell=True, check=True)
    assert directory_of(site, "linked").stat().st_mode & 0o7777 == 0o755
    assert closed("--rollback-to=1.11") == []
