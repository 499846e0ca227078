"""`mesos run` with Docker, CNI networks, published ports and directories of the host."""
# ruff: noqa: F811

import json
import re
import tarfile
from pathlib import Path

import pytest

from harness import dockerd, http, images
from harness.cli import Mesos
from harness.cluster import Cluster, OracleAgent, start_master
from harness.docker_tasks import daemon  # noqa: F401
from harness.long import long
from harness.own_cluster import OwnCluster
from harness.secret_tasks import file_resolver
from harness.takeover import RELEASED, ReleasedAgent
from harness.waiting import eventually
from suites.tools.support import container_site
from suites.tools.support.container_site import needs_containers, removing_containers
from suites.tools.support.load_balancer import LoadBalancer, needs_haproxy

pytestmark = [
    pytest.mark.needs("mesos", "mesos-docker-executor", "mesos-cni-port-mapper", *Cluster.HELPERS),
    needs_containers,
]

DOCKER = f"--containerizer docker --image {dockerd.IMAGE}"
CONTAINERS = {"docker": DOCKER, "mesos": "--image busybox"}
NETWORKS = {"docker": DOCKER, "mesos": f"--image busybox --network {container_site.NETWORK}"}


@pytest.fixture
def start(target, daemons, tmp_path):
    files = [("bin/busybox", tarfile.REGTYPE, Path(dockerd.BUSYBOX).read_bytes())]
    files += [(f"bin/{name}", tarfile.SYMTYPE, "busybox") for name in ("sh", "httpd", "cat")]
    images.forge(tmp_path, "busybox", *files)

    def start(agents=1, **flags):
        master = take(start_master(target, allocation_interval="200ms"))
        for number in range(agents):
            first = 21000 + 100 * number
            own = container_site.agent_flags(tmp_path, f"node{number + 1}")
            own["resources"] = f"cpus:4;mem:2048;disk:1000;ports:[{first}-{first + 99}]"
            OwnCluster(take, target, master=master, **own | flags)
        return Mesos(tmp_path, master.address)

    with removing_containers(daemons) as take:
        yield start


def test_docker_gets_the_command_and_the_user_and_returns_the_exit_status(start):
    mesos = start()
    changes = ['ENTRYPOINT ["echo", "entrypoint"]', 'CMD ["default"]', "USER 1234"]
    dockerd.make_image("tool:1", changes=changes)
    tool = "run --containerizer docker --image tool:1"

    assert mesos(tool) == "entrypoint default\n"
    assert mesos(f"{tool} --args -- build") == "entrypoint build\n"
    assert mesos(f"{tool} -- id -u") == "1234\n"
    assert "Error" not in mesos(f"{tool} -- sh -c", "exit 7", status=7)

    images.layer("tool:2", dockerd.IMAGE, "echo nobody:x:77:77::/:/bin/sh >/etc/passwd")
    assert mesos("run --containerizer docker --image tool:2 --user nobody -- id -u") == "77\n"


def test_docker_keeps_the_user_of_the_image_and_gets_further_options(start):
    mesos = start()
    dockerd.make_image("tool:3", changes=["USER 1234"])
    tool = "run --containerizer docker --image tool:3 --user nobody --image-user"
    options = "--privileged --docker-option hostname=shop --docker-option init --network bridge"
    script = "id -u; hostname; test $$ != 1 && test -e /dev/kmsg"
    assert mesos(f"{tool} {options} -- sh -c", script) == "1234\nshop\n"


def test_a_docker_container_names_its_task_and_its_service(start):
    mesos = start()
    command = f"run {DOCKER} --name web --replicas 1 --disk 10 -- sleep 600"
    with mesos.running(command) as (_, sees):
        sees("1/1")
        (task,) = mesos.json("task list")
        (container,) = dockerd.names(f"--filter=label=MESOS_TASK_ID={task['id']}")
        config = json.loads(dockerd.docker("inspect", container))[0]["Config"]
        assert config["Labels"]["mesos.service"] == "web"
        assert f"MESOS_TASK_ID={task['id']}" in config["Env"]
        assert task["resources"]["disk"] == 10
        mesos("framework teardown web --yes")


@pytest.mark.parametrize("containerizer", CONTAINERS)
def test_a_configuration_file_is_read_only_at_its_path(start, tmp_path, containerizer):
    mesos = start()
    (tmp_path / "app.ini").write_text("a = 1\n")
    dockerd.make_image("tool:3", changes=["USER 1234"])
    container = CONTAINERS[containerizer].replace(dockerd.IMAGE, "tool:3 --image-user")
    run = f"run {container} --config-file {tmp_path}/app.ini:/etc/new/app.ini"
    script = "cat /etc/new/app.ini; if echo changed >/etc/new/app.ini; then exit 9; fi"
    assert mesos(f"{run} -- sh -c", script) == "a = 1\n"


@pytest.mark.ours_only("Apache Mesos has no built-in resolver for references")
def test_a_docker_task_gets_its_secret_and_hears_of_an_unused_healthcheck(start, tmp_path):
    (tmp_path / "password").write_text("swordfish")
    mesos = start(**file_resolver(tmp_path))
    run = f"run {DOCKER} --env-secret A=password --docker-option health-cmd=true --name job"
    assert mesos(f"{run} -- sh -c", "echo $A; sleep 2") == "swordfish\n"
    assert "HEALTHCHECK is not used" in mesos("task logs --stderr job")


@long
@pytest.mark.ours_only("it chooses the agents itself")
@pytest.mark.parametrize("agent", ["apache", "released"])
def test_an_older_agent_fails_a_task_with_the_cause(start, tmp_path, agent):
    if agent == "released" and not RELEASED.exists():
        pytest.skip("COMPAT_RELEASED is not set: scripts/test --release sets it")
    mesos = start(agent_class=OracleAgent if agent == "apache" else ReleasedAgent)
    (tmp_path / "app.ini").write_text("a = 1\n")
    run = f"run {DOCKER} -v {tmp_path}:/out"

    error = mesos(f"{run} --env-secret A=password -- touch /out/ran", status=125)
    assert "refuses a task with --env-secret" in error or "--secret_resolver" in error
    if agent == "released":
        error = mesos(f"{run} --config-file {tmp_path}/app.ini:/a -- touch /out/ran", status=125)
        # What precedes our line is the task's stderr, to which that agent logs the content.
        own = error.rpartition("Error: ")[2]
        assert "cannot provide --config-file" in own and "YSA9" not in own
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize("containerizer", CONTAINERS)
def test_a_directory_of_the_host_is_writable_unless_it_is_read_only(start, tmp_path, containerizer):
    mesos = start()
    for name in ("in", "out"):
        (tmp_path / name).mkdir()
    (tmp_path / "in/file").write_text("read\n")

    volumes = f"-v {tmp_path}/in:/in:ro -v {tmp_path}/out:/srv/out"
    script = "cat /in/file >/srv/out/file; if echo changed >/in/file; then exit 9; fi"
    mesos(f"run {CONTAINERS[containerizer]} {volumes} -- sh -c", script)
    assert [(tmp_path / name / "file").read_text() for name in ("in", "out")] == ["read\n"] * 2


@pytest.mark.parametrize("containerizer", CONTAINERS)
def test_a_directory_of_the_host_never_hides_a_volume(start, tmp_path, containerizer):
    mesos = start()
    mesos("volume create pg --agent node1 --role db --size 10")
    (tmp_path / "app/data").mkdir(parents=True)
    run = f"run {CONTAINERS[containerizer]} --role db --on node1"

    beside = f"-v {tmp_path}/app:/app -v {tmp_path}/app:/app-data/conf -v pg:/app-data"
    mesos(f"{run} {beside} -- sh -c", "echo kept >/app-data/row")

    above = f"{run} -v {tmp_path}/app:/app -v pg:/app/data -- cat /app/data/row"
    if containerizer == "docker":
        assert mesos(above) == "kept\n"
    else:
        assert "would hide the persistent volume at '/app/data'" in mesos(above, status=1)


@pytest.mark.parametrize("containerizer", NETWORKS)
def test_published_ports_are_checked_and_told_apart(start, tmp_path, containerizer):
    mesos = start(**container_site.cni_flags(tmp_path))
    serve = "cd $MESOS_SANDBOX; busybox mkdir {0}; echo {0} >{0}/page; httpd -p {0} -h {0}"
    script = f"{serve.format(80)}; {serve.format(9090)}; exec busybox sleep 600"
    ports = "-p 9090 -p 21000:80 -p 21000:80/udp --health-http /page --health-start-period 10m"

    words = f"run --name web --replicas 1 {NETWORKS[containerizer]} {ports} -- sh -c"
    with mesos.running(words, script) as (_, sees):
        sees("1/1 healthy")
        (address,) = mesos.json("service show web")["addresses"]
        published = address["published"]
        assert (published["80/tcp"], published["80/udp"]) == (21000, 21000)
        assert address["ports"] == [21000, published["9090/tcp"]]

        for port in (80, 9090):
            place = f"{address['ip']}:{published[f'{port}/tcp']}"
            assert http.get_plain(place, "/page").text == f"{port}\n"
        mesos("framework teardown web --yes")


@long
def test_an_imported_docker_app_gets_its_ports_and_their_variables(start, tmp_path):
    mesos = start()
    script = "echo $HOST $PORT $PORT0 $PORT1 $PORT_80 $PORTS >/page; exec httpd -f -p 80 -h /"
    mappings = [{"containerPort": 53, "protocol": "udp"}, {"containerPort": 80}, {}]
    docker = {"image": "shop:1", "network": "BRIDGE", "portMappings": mappings}
    check = {"path": "/page", "portIndex": 1, "intervalSeconds": 1}
    app = {"id": "web", "cmd": script, "container": {"docker": docker}, "healthChecks": [check]}
    images.layer("shop:1", dockerd.IMAGE, "echo root:x:0:0::/:/bin/sh >/etc/passwd")

    (tmp_path / "app.json").write_text(json.dumps(app))
    imported = mesos(f"service import {tmp_path}/app.json --user root --endpoint-env")
    (tmp_path / "web.toml").write_text(imported)

    with mesos.running(f"run --file {tmp_path}/web.toml") as (_, sees):
        sees("1/1 healthy")
        (address,) = mesos.json("service show web")["addresses"]
        udp, tcp = address["published"]["53/udp"], address["published"]["80/tcp"]
        page = http.get_plain(f"{address['ip']}:{tcp}", "/page").text
        (same,) = set(address["ports"]) - {udp, tcp}
        assert address["published"][f"{same}/tcp"] == same
        assert page == f"{address['hostname']} {udp} {udp} {tcp} {tcp} {udp},{tcp},{same}\n"
        mesos("framework teardown web --yes")


@pytest.mark.ours_only("Apache's agent does not look at the image's VOLUMEs")
def test_a_task_keeps_its_files_at_a_volume_of_the_image(start):
    mesos = start()
    mesos("volume create pg --agent node1 --role db --size 10")
    links = [("link", "/srv/db")]
    dockerd.make_image("db:1", changes=["VOLUME /srv/db/data"], empty=["srv/db/data/"], links=links)
    run = "run --containerizer docker --image db:1 --role db --on node1"

    for number, path in enumerate(["/srv/db", "/link"]):
        mesos(f"{run} -v pg:{path} -- touch /srv/db/data/{number}")
    assert mesos(f"{run} -v pg:/other -- ls /other/data") == "0\n1\n"

    # The image's VOLUME is mounted first, or is elsewhere, or is replaced.
    mesos(f"{run} -v pg:/srv/db/data/below -- touch /srv/db/data/below/1")
    mesos(f"{run} -v pg:/other -- touch /other/2")
    assert mesos(f"{run} -v pg:/srv/db/data -- ls /srv/db/data") == "1\n2\ndata\n"

    # An image with files there fails, with the option that keeps the volume's own.
    dockerd.make_image("db:1", changes=["VOLUME /srv/db/data"], empty=["srv/db/data/seed"])
    error = mesos(f"{run} -v pg:/srv/db -- true", status=125)
    (advised,) = re.findall(r"add (--volume \S+),", error)
    assert "parameter" not in error
    assert mesos(f"{run} -v pg:/srv/db {advised} -- ls /srv/db/data") == "0\n1\n"


@long
@needs_haproxy
def test_an_update_of_three_replicas_with_a_fixed_port_loses_no_request(start):
    mesos = start(agents=2)
    words = (
        f"run --update --name web --replicas 3 {DOCKER} --publish 80 --health-http / "
        "--health-timeout 1m --health-start-period 10m --grace-period 1m -e VERSION={} -- sh -c"
    )
    # As the guide says, a replica keeps serving after SIGTERM, so that no client has to retry.
    script = "echo $VERSION >/tmp/index.html; trap 'sleep 15' TERM; httpd -f -p 80 -h /tmp & wait"

    def addresses():
        return mesos.json("service show web")["addresses"]

    with LoadBalancer(mesos, "web") as balancer:
        with mesos.running(words.format(1), script) as (_, sees):
            balancer.wait_for_servers(3)
        assert {one["hostname"] for one in addresses()} == {"node1", "node2"}

        with balancer.client() as client, mesos.running(words.format(2), script) as (_, sees):
            eventually(lambda: "Update complete" in sees(""), 600, interval=1)
        print(client)
        assert client.answered > 100 and client.retried == 0, client

        current = {f"{one['ip']}:{one['published']['80/tcp']}" for one in addresses()}
        eventually(lambda: balancer.servers() == current, 60)
        assert [http.get_plain(balancer.address, "/").text for _ in current] == ["2\n"] * 3
    mesos("framework teardown web --yes")
