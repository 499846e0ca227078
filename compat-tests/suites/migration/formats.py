"""What released programs left on disk is opened whole, by every later one. `formats/` has the samples, and says how they are made."""
import json
import os
import pathlib
import shutil
import types

import pytest

from formats import access, cluster as clusters, containers as boxes, leftovers, pulls, xfs
from formats import outdated, quorum
from formats.machine import HOME, own_network, unpack, why_not
from harness import http
from harness.cgroups import disposable
from harness.election import server  # noqa: F401
from harness.linux_agent import LinuxAgent
from harness.messages import make
from harness.persistent_volumes import unmounted
from harness.pid_scheduler import PidScheduler
from harness.resource_provider import disks, subscribed
from harness.scripted_registry import Registry, container, digest, ranged
from harness.sim_agent import ENDED
from harness.storage import find, standing
from harness.tasks import command_task
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import NO_FILTER
from harness.waiting import eventually
from harness.zookeeper import ElectedMaster, closing

FORMATS = sorted((path.name for path in (pathlib.Path(clusters.__file__).parent).glob("[0-9]*/")), key=int)
pytestmark = [pytest.mark.ours_only("samples are of our programs"), pytest.mark.skipif(bool(why_not()), reason=str(why_not())),
              pytest.mark.needs("mesos-master", "mesos-agent", "mesos-executor", "mesos-default-executor", "mesos-containerizer")]
ENDS = ["TASK_FAILED", "TASK_GONE", "TASK_LOST", "TASK_KILLED"]


def formats_with(name):
    return [format for format in FORMATS if (pathlib.Path(clusters.__file__).parent / format / f"{name}.json").exists()]


@pytest.fixture(scope="module")
def opened(request):
    """opened(SAMPLE): the machine with that sample's files."""
    failed = request.session.testsfailed

    def open_sample(format, name, **more):
        machine, about = unpack(pathlib.Path(clusters.__file__).parent / format / f"{name}.tar.gz", **more)
        machines.append(machine)
        return machine, about
    machines = []
    with own_network():
        yield open_sample
        for machine in machines:
            machine.kill()
            if request.session.testsfailed == failed:
                machine.remove()
            else:
                print(f"\nkept: {machine.directory}")


class Cluster:
    """The sample `cluster`, opened: first the master alone, then its frameworks and agents come back."""

    def __init__(self, machine, about):
        self.machine, self.about = machine, about
        self.master = machine.master().address
        eventually(lambda: http.get_json(self.master, clusters.REGISTRY[0]).get("master"), 20, "the registry is read")
        self.registry = {path: http.get_json(self.master, path) for path in clusters.REGISTRY}
        self.schedulers = {name: V1Scheduler(self.master, **about["frameworks"][name]).subscribe() for name in ("tasks", "lingers")}
        self.driver = PidScheduler(self.master, name="driver")
        self.driver.framework = about["frameworks"]["driver"]
        self.driver.subscribe(wait=False)
        self.agents = {name: machine.agent(name, wait=False) for name in ("agent", "draining")}
        eventually(lambda: len(self.registered()) == 2, 30, "the agents are back")
        self.address = self.agents["agent"].address
        eventually(lambda: not http.get_json(self.address, "/containers"), 20, "the agent knows that all containers have ended")
        self.known = clusters.known(self.address)

    def registered(self):
        """The ids of the agents that are here, by their names."""
        slaves = http.get_json(self.master, "/slaves")["slaves"]
        return {name: slave["id"] for name, agent in self.agents.items() for slave in slaves if slave["pid"].endswith(f":{agent.port}")}

    def told(self, task):
        """The states of a task until its end, without what is said twice."""
        found = {}
        for status in self.schedulers["tasks"].acknowledged(task):
            found[status["uuid"]] = status["state"]
            if status["state"] in ["TASK_FINISHED", *ENDS]:
                return list(found.values())


@pytest.fixture(scope="module", params=[(format, how) for format in formats_with("cluster") for how in ("restart", "reboot")], ids="-".join)
def sample(request, opened):
    format, how = request.param
    machine, about = opened(format, "cluster", rebooted=how == "reboot")
    for runtime in machine.directory.glob("*/run") if how == "reboot" else ():
        shutil.rmtree(runtime)
    cluster = Cluster(machine, about)
    yield cluster
    cluster.machine.kill()


@pytest.mark.parametrize("path", clusters.REGISTRY)
def test_the_registry_says_what_it_said(sample, path):
    expected, found = sample.about["registry"][path], sample.registry[path]
    if path == clusters.REGISTRY[0]:
        # Who leads now.
        expected, found = dict(expected, master=None), dict(found, master=None)
    assert found == expected


def test_the_registry_keeps_its_id_or_gets_one(sample):
    found = eventually(lambda: http.get_json(sample.master, "/replica/identity")["id"], 30, "the registry has an ID")
    assert found == sample.about.get("registry_id", found)


def test_agents_have_their_ids(sample):
    assert sample.registered() == {name: sample.about["agents"][name] for name in sample.agents}


def test_an_agent_knows_its_frameworks_executors_and_tasks(sample):
    assert sample.known == sample.about["known"]


def test_statuses_that_nobody_acknowledged_come_first_and_then_the_end_of_each_task(sample):
    ends = {task: ["TASK_FAILED"] for task in sample.about["running"]}
    ends.update({"running-unacknowledged": ["TASK_STARTING", "TASK_RUNNING", "TASK_FAILED"],
                 "ended-unacknowledged": ["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"]})
    assert {task: sample.told(task) for task in ends} == ends
    status = sample.driver.wait("StatusUpdateMessage").update.status
    assert (status.task_id.value, status.state) == ("of-a-driver", make("mesos.TaskStatus", state="TASK_FAILED").state)


def test_the_status_of_an_operation_that_nobody_acknowledged_comes_again(sample):
    status = sample.schedulers["tasks"].wait("UPDATE_OPERATION_STATUS")["update_operation_status"]["status"]
    assert status == sample.about["operation"]


def test_reservations_volumes_and_sandboxes_are_there(sample):
    agent = next(s for s in http.get_json(sample.master, "/slaves")["slaves"] if s["id"] == sample.about["agents"]["agent"])
    assert agent["reserved_resources_full"] == sample.about["reserved"]
    volumes = sample.machine.path(HOME / "agent/work/volumes/roles/dev")
    assert {v.name: [f.read_text() for f in v.iterdir()] for v in volumes.iterdir()} == {"used": ["kept\n"], "unused": []}
    framework = sample.about["frameworks"]["tasks"]["id"]["value"]
    for task in ("ended", "command"):
        path = f"/frameworks/{framework}/executors/{task}/runs/latest/stdout"
        assert http.get(sample.address, f"/files/download?path={path}").text == "said\n"


def test_containers_that_callers_launched_have_ended(sample):
    eventually(lambda: not list(sample.machine.directory.glob("*/run/containers/*")), 10, "nothing is written down of them")


def test_an_agent_that_drained_is_drained_when_its_last_task_has_ended(sample):
    assert sample.schedulers["lingers"].update_to("lingers", ENDS)

    def drained():
        agent = next(s for s in http.get_json(sample.master, "/slaves")["slaves"] if s["id"] == sample.about["agents"]["draining"])
        return agent["deactivated"] and agent["drain_info"]["state"] == "DRAINED"
    eventually(drained, 10, "the master knows that it is drained")
    eventually(lambda: not list(sample.machine.directory.glob("draining/work/meta/slaves/*/drain.config")), 10, "the agent, too")


@pytest.fixture(scope="module", params=formats_with("containers"))
def containers(request, opened):
    """The sample `containers`, opened, with a framework that is back."""
    if boxes.why_not():
        pytest.skip(boxes.why_not())
    # Nothing of it is mounted any more.
    machine, about = opened(request.param, "containers", rebooted=True)
    # Since format 5, the records alone must release the addresses.
    for record in machine.path(boxes.AGENT).glob("work/isolators/network/cni_records/*"):
        shutil.rmtree(machine.path(boxes.AGENT / "run/isolators/network/cni" / record.name))
    master = machine.master().address
    scheduler = V1Scheduler(master, **about["framework"]).subscribe()
    agent = boxes.start_agent(machine)
    yield types.SimpleNamespace(machine=machine, about=about, scheduler=scheduler, agent=agent, agent_address=agent.address, used=[])
    machine.kill()
    boxes.remove_groups()


def test_containers_of_each_kind_have_ended(containers):
    assert containers.agent.registered_with_master() == containers.about["agent"]
    # An agent that cleans up for long says that the executors did not come back.
    ends = {task: containers.scheduler.update_to(task, ["TASK_FINISHED", *ENDS])["state"] for task in containers.about["tasks"]}
    assert set(ends.values()) <= {"TASK_FAILED", "TASK_GONE"}, ends


def test_nothing_is_left_of_their_images_networks_and_volumes(containers):
    left = ["work/provisioner/containers/*", "run/isolators/network/cni/*", "addresses/*/10.*", "run/driver-volumes/*",
            "work/isolators/volume/csi/*", "work/csi/org.apache.mesos.volumes/plugin/volumes/*", "work/isolators/network/cni_records/*",
            "run/containers/*/containers/*"]
    here = containers.machine.path(boxes.AGENT)
    eventually(lambda: not [path for pattern in left for path in here.glob(pattern)], 20, "nothing is left")
    assert (here / "volumes/calls").read_text().endswith("NodeUnpublishVolume\nNodeUnstageVolume\n")
    assert containers.machine.path(boxes.HOME / "driver/calls").read_text().splitlines()[-1] == "unmount --volumedriver=any --volumename=by-driver"


def test_the_containers_sample_holds_the_files_of_format_5(opened):
    here = opened("5", "containers")[0].path(boxes.AGENT)
    assert len(list(here.glob("work/isolators/network/cni_records/*"))) == 3
    assert {(container / "agent").exists() for container in here.glob("run/containers/*")} == {True}
    (killed,) = here.glob("run/containers/*/containers/killed")
    assert (killed / "force_destroy_on_recovery").exists() and not (killed / "termination").exists()


def test_a_resource_provider_has_its_id_its_disks_and_what_it_had_to_tell(containers):
    def essence(providers):
        return [dict(provider, total_resources=disks(provider["total_resources"])) for provider in providers]
    expected = essence(containers.about["provider"])
    eventually(lambda: essence(subscribed(containers)) == expected, 20, "the provider is as it was")
    status = containers.scheduler.wait("UPDATE_OPERATION_STATUS")["update_operation_status"]["status"]
    assert status == containers.about["operation"]


def run_with_the_disk(containers, commands):
    """Returns each task's last status. The last task gets the provider's disk."""
    scheduler, kinds = containers.scheduler, boxes.kinds()
    for attempt in range(5):
        offers = standing(containers, "MOUNT")
        # Apart from the disk, the offers may hold only what one ended task has released.
        tasks = [command_task(f"new-{name}-{attempt}", offers[0], text, 0.01, 8, **kinds[name])
                 for name, text in commands.items()]
        tasks[-1]["resources"].append(find(offers, "MOUNT"))
        scheduler.launch(offers, tasks, filters=NO_FILTER)

        ends = [next(s for s in scheduler.acknowledged(task["name"]) if s["state"] in ENDED)
                for task in tasks]
        # A provider's report can invalidate an offer at any time.
        if all(end.get("reason") != "REASON_INVALID_OFFERS" for end in ends):
            break
    return ends


def test_images_and_volumes_are_of_use_to_new_tasks(containers):
    kept = "test $(cat data/file) = kept"
    commands = {"image": "read text < /image; test \"$text\" = 'of the image'", "csi": kept, "disk": kept}

    ends = run_with_the_disk(containers, commands)
    assert [end["state"] for end in ends] == ["TASK_FINISHED"] * len(commands), ends


@pytest.mark.skipif(not pathlib.Path("/usr/lib/cni/bridge").exists(), reason="not installed: containernetworking-plugins")
@pytest.mark.parametrize("format", formats_with("docker_cni"))
@pytest.mark.parametrize("rebooted", [False, True])
def test_the_cni_address_of_an_ended_docker_task_is_released(opened, format, rebooted):
    machine, _ = opened(format, "docker_cni", rebooted=rebooted)

    def left():
        return [*machine.directory.glob("addresses/web/10.*"), *machine.directory.glob("agent/*/isolators/network/docker_cni*/*")]
    assert len(left()) == 3
    if rebooted:
        shutil.rmtree(machine.directory / "agent/run")
    machine.agent("agent", wait=False).until(lambda: not left(), 30, "has released the address")
    machine.kill()


@pytest.mark.skipif(bool(boxes.why_not()), reason=str(boxes.why_not()))
@pytest.mark.parametrize("format", formats_with("hosts"))
def test_a_container_with_the_hosts_dns_and_a_current_seccomp_profile_is_cleaned_up(opened, format):
    machine, _ = opened(format, "hosts")
    patterns = "addresses/web/10.*", "agent/run/isolators/network/cni/*/resolv.conf.host", "agent/run/containers/*/launch_info"
    files = [path for pattern in patterns for path in machine.directory.glob(pattern)]
    assert len(files) == 3
    root = boxes.ROOT + "-hosts"
    machine.agent("agent", wait=False, cgroups_root=root).until(lambda: not any(path.exists() for path in files), 30, "has cleaned up")
    machine.kill()
    boxes.remove_groups(root)


@pytest.mark.skipif(bool(boxes.why_not()), reason=str(boxes.why_not()))
@pytest.mark.parametrize("rebooted", [False, True], ids=["restart", "reboot"])
@pytest.mark.parametrize("format", formats_with("pulls"))
def test_half_a_download_is_resumed_and_an_unflushed_layer_is_kept_until_a_reboot(opened, format, rebooted):
    machine, _ = opened(format, "pulls", rebooted=rebooted)
    try:
        with Registry(pulls.REGISTRY_PORT) as registry:
            unflushed, partial = pulls.publish(registry)
            registry.script = lambda request: ranged(request, pulls.PARTIAL) if digest(pulls.PARTIAL) in request.path else None
            machine.master()
            site = LinuxAgent(machine.agent("agent", cgroups_root=pulls.ROOT))
            site.run("grep unflushed /file", unflushed)
            site.run("grep -c partial /file", partial)
            offsets = [[request.offset for request in registry.requests if digest(blob) in request.path] for blob in (pulls.UNFLUSHED, pulls.PARTIAL)]
            assert offsets == [[0] if rebooted else [], [pulls.RECEIVED]]
            eventually(lambda: not list(machine.directory.glob("agent/store/unflushed/*/*")), 60, "nothing is left unflushed")
    finally:
        machine.kill()
        boxes.remove_groups(pulls.ROOT)


@pytest.mark.skipif(bool(boxes.why_not()), reason=str(boxes.why_not()))
@pytest.mark.parametrize("format", formats_with("outdated"))
def test_an_outdated_image_is_not_used_and_is_kept_as_long_as_its_name(opened, format):
    machine, about = opened(format, "outdated")
    old_layer = machine.directory / "agent/store/layers" / digest(outdated.OLD)
    public = container(about["image"])

    def prune(*excluded):
        call = {"type": "PRUNE_IMAGES", "prune_images": {"excluded_images": excluded}}
        assert http.post_json(site.agent.address, "/api/v1", call).status == 200

    try:
        machine.master()
        site = LinuxAgent(machine.agent("agent", cgroups_root=outdated.ROOT))
        with Registry(pulls.REGISTRY_PORT) as empty_registry:
            site.run("grep new /file", container(about["image"], config=outdated.LOGIN))
            assert not empty_registry.requests
            assert "404" in site.refusal(public)

        prune(public["mesos"]["image"])
        assert old_layer.exists()
        eventually(lambda: prune() or not old_layer.exists(), 60, "the old layer is pruned")
    finally:
        machine.kill()
        boxes.remove_groups(outdated.ROOT)


@pytest.mark.skipif(bool(boxes.why_not()), reason=str(boxes.why_not()))
@pytest.mark.parametrize("format", formats_with("leftovers"))
def test_sandboxes_without_checkpoints_and_an_unfinished_pull_are_collected(opened, format):
    machine, _ = opened(format, "leftovers")
    layer = machine.directory / "agent/store/layers" / digest(leftovers.STORED)
    os.utime(layer, (0, 0))
    executors = machine.directory.glob("agent/work/slaves/*/frameworks/*/executors/*")
    ended = [path for path in executors if path.name in ("reused", "ended", "running")]
    assert len(ended) == 3

    try:
        machine.master()
        machine.agent("agent", cgroups_root=leftovers.ROOT, gc_delay="1ms")
        eventually(lambda: not any(path.exists() for path in [layer, *ended]), 60)
    finally:
        machine.kill()
        boxes.remove_groups(leftovers.ROOT)


@pytest.mark.parametrize("format", [one for one in formats_with("leftovers") if int(one) >= 11])
def test_a_sandbox_with_files_in_the_place_of_a_volumes_link_is_named_and_kept(opened, format):
    machine, about = opened(format, "leftovers")
    executors = machine.directory.glob("links/work/slaves/*/frameworks/*/executors/*")
    by_id = {path.name: path for path in executors}
    intact, cut_off = (by_id[about["tasks"][name]] for name in ("intact", "cut_off"))

    try:
        master = machine.master()
        agent = machine.agent("links", gc_delay="1ms")
        agent.wait_logged("The sandbox is kept")
        eventually(lambda: not intact.exists(), 60)
        (line,) = eventually(lambda: unmounted(master.address), 60)
        assert f"/executors/{cut_off.name}/" in line
        assert [path.read_text() for path in cut_off.glob("runs/*-*/data/rows")] == ["row\n"]
    finally:
        machine.kill()


@pytest.mark.parametrize("format", formats_with("quorum"))
def test_the_quorum_in_zookeeper_holds_an_empty_single_master_back(format, server, daemons):  # noqa: F811
    sample = pathlib.Path(quorum.__file__).parent / format / "quorum.json"
    with closing(server.start().client()) as client:
        for node, data in json.loads(sample.read_text())["nodes"].items():
            client.create(node, data.encode())

    master = daemons(ElectedMaster(server.url(quorum.PATH), quorum.MASTER | {"quorum": 1})).start()
    master.wait_logged("ZooKeeper records --quorum=2")
    assert not master.leads()


def returned(machine, about, start_agent):
    """Starts the daemons of a sample, and waits until its framework has heard of the end of each task."""
    scheduler = V1Scheduler(machine.master().address, **about["framework"]).subscribe()
    agent = start_agent(machine)
    assert agent.registered_with_master() == about["agent"]
    ends = {task: scheduler.update_to(task, ["TASK_FINISHED", *ENDS])["state"] for task in about["tasks"]}
    assert set(ends.values()) <= {"TASK_FAILED", "TASK_GONE"}, ends
    return types.SimpleNamespace(machine=machine, about=about, scheduler=scheduler, agent=agent, used=[])


def run_new(site, make_tasks):
    """Launches tasks on an offer that has the sample's volume; returns their last statuses."""
    def offer_with_volume():
        for offer in (o for event in site.scheduler.of_type("OFFERS") for o in event["offers"]["offers"] if o["id"] not in site.used):
            site.used.append(offer["id"])
            if {"cpus", "mem", "disk"} <= {r["name"] for r in offer["resources"] if "disk" not in r} and any("disk" in r for r in offer["resources"]):
                return offer
            site.scheduler.decline([offer], **NO_FILTER)
    offer = eventually(offer_with_volume, 60, "the volume is offered")
    tasks = make_tasks(offer)
    site.scheduler.accept([offer], [{"type": "LAUNCH", "launch": {"task_infos": tasks}}], filters=NO_FILTER)
    return {task["name"]: site.scheduler.update_to(task["name"], ["TASK_FINISHED", "TASK_ERROR", *ENDS]) for task in tasks}


@pytest.fixture(scope="module", params=[(format, how) for format in formats_with("access") for how in ("restart", "reboot")], ids="-".join)
def restricted(request, opened):
    """The sample `access`, opened. Its registry of images no longer exists."""
    if boxes.why_not():
        pytest.skip(boxes.why_not())
    format, how = request.param
    machine, about = opened(format, "access", rebooted=how == "reboot")
    if how == "reboot":
        shutil.rmtree(machine.path(boxes.AGENT / "run"))
    try:
        yield returned(machine, about, access.start_agent)
    finally:
        machine.kill()
        boxes.remove_groups(access.ROOT)


def test_the_access_sample_holds_references_and_attributes_but_no_secret(opened):
    machine, _ = opened(formats_with("access")[-1], "access")
    paths = [path for part in ("run", "work", "store") for path in machine.path(boxes.AGENT / part).rglob("*") if not path.is_symlink()]
    for name in ("launch_info", "volume.state"):
        contents = [path.read_bytes() for path in paths if path.name == name]
        assert any(b"password" in content for content in contents) and not any(b"hunter2" in content for content in contents), name
    attributes = {name for path in paths for name in os.listxattr(path)}
    assert {"user.mesos.crc32c", "system.posix_acl_access"} <= attributes and any(name.startswith("trusted.mesos.entries") for name in attributes)


def test_a_persistent_volume_keeps_its_group_and_a_sandbox_volume_loses_it(restricted):
    (parents,) = (path for path in restricted.about["groups"] if path.endswith("/exchange"))
    (kept,) = ({path: gid} for path, gid in restricted.about["groups"].items() if path != parents)
    eventually(lambda: access.groups(restricted.machine) == kept, 30, "only the persistent volume has a group")
    assert restricted.machine.path(parents).stat().st_gid == 0
    command = f"test $(cat data/file) = kept && echo more >> data/file && id -G | grep -w {max(kept.values())}"
    ends = run_new(restricted, lambda offer: [access.task("other-user", offer, command, "group", user="daemon")])
    assert ends["other-user"]["state"] == "TASK_FINISHED", ends


def test_a_volume_and_an_image_that_needed_secrets_serve_new_tasks_that_have_them(restricted):
    here = restricted.machine.path(boxes.AGENT)
    eventually(lambda: not list(here.glob("work/csi/org.apache.mesos.volumes/plugin/volumes/*")), 30, "the volume is unpublished")
    calls = [call for call in (here / "volumes/calls").read_text().split() if call.endswith("Volume")]
    assert calls == ["NodeStageVolume", "NodePublishVolume", "NodeUnpublishVolume", "NodeUnstageVolume"]
    commands = {"private": 'test "$S" = hunter2', "csi": "test $(cat data/file) = kept", "without-secret": "true"}
    ends = run_new(restricted, lambda offer: [access.task(f"new-{kind}", offer, text, kind) for kind, text in commands.items()])
    assert [end["state"] for end in ends.values()] == ["TASK_FINISHED", "TASK_FINISHED", "TASK_FAILED"], ends
    assert "pulled with a secret that this task does not have" in ends["new-without-secret"]["message"]


@disposable
@pytest.mark.parametrize("format", formats_with("xfs"))
def test_xfs_projects_keep_their_ids_and_limits(opened, format):
    with xfs.file_system() as disk:
        machine, about = opened(format, "xfs", disk=disk)
        try:
            xfs.restore(machine, about["projects"])
            site = returned(machine, about, lambda machine: machine.agent("agent"))
            assert http.get_json(site.agent.address, "/metrics/snapshot")["containerizer/mesos/disk/project_ids_free"] == 10 - len(about["projects"])
            ends = run_new(site, lambda offer: [xfs.task("new", offer, "test $(cat data/file) = kept")])
            assert ends["new"]["state"] == "TASK_FINISHED", ends
            now = xfs.projects(machine)
            assert {name: now[name] for name in about["projects"]} == about["projects"]
            assert len({number for number, _, _ in now.values()}) == len(about["projects"]) + 1
        finally:
            machine.kill()
