"""docs/reference: it is current and complete, its realms are true, and each example does what its entry says. `acl_matrix` tests its ACLs."""

import contextlib
import json
import re
import string
import subprocess
import sys
import tarfile

import pytest

from harness import acl_routes, http
from harness import cluster as clusters
from harness.batch import Batch
from harness.cgroups import why_not
from harness.election import server  # noqa: F401
from harness.images import forge
from harness.linux_agent import linux_agent
from harness.messages import message_class, scalar
from harness.resource_provider import ResourceProvider
from harness.sim_agent import SimAgent
from harness.tasks import command_task
from harness.tls import certificates, client  # noqa: F401
from harness.waiting import eventually
from harness.zookeeper import ElectedMaster
from suites.protocol.support.reference_pages import DIRECTORY, Shell, entries

ours = pytest.mark.ours_only("the manual is ours")
PAGES = ["master-endpoints", "master-calls", "agent-endpoints", "agent-calls"]
NEED_ROOT = ["Images", "Resource providers"]

#: Text that the output of each read must contain.
OUTPUTS = {
    "GET /state, GET /frameworks, GET /tasks, GET_STATE, GET_TASKS, SUBSCRIBE": '"name":"web"',
    "GET /state-summary, GET_FRAMEWORKS": '"name":"shop"',
    "GET /slaves, GET /registrar(1)/registry, GET_AGENTS, GET_AGENT": "$AGENT_ID",
    "GET /allocator/offer_constraints_debug": '"suppressed_roles":["dev"]',
    "GET /agent-proxy, GET /containers, GET_CONTAINERS": "$CONTAINER_ID",
    "GET /explain-offers": '"reason":"suppressed"',
    "GET /redirect": "Location: //localhost:$PORT",
    "GET_MASTER": '"port":$PORT',
    "GET /replica/identity": '"id":',
    "GET /doctor": '"complete":true',
    "GET /removed-agents, GET /agent-events": '"hostname":"retired"',
    "GET /silent-agents, GET /prometheus-targets": "[]",
    "GET /launching-tasks": '"task_id":"custom"',
    "GET /task-command": "sleep 600",
    "GET /task-launch": '"began":',
    "GET /roles, GET_ROLES": '"name":"dev"',
    "GET /weights, GET_WEIGHTS, GET /quota, GET_QUOTA": '"role":"web"',
    "GET /maintenance/schedule, GET /maintenance/status, GET_MAINTENANCE_SCHEDULE, GET_MAINTENANCE_STATUS": '"hostname":"node9"',
    "GET /monitor/statistics": '"mem_limit_bytes":',
    "GET /containerizer/debug": '"pending":[',
    "GET_EXECUTORS": '"value":"$MESOS_EXECUTOR_ID"',
    "GET_OPERATIONS": '"value":"unacknowledged"',
    "GET /files/debug": "/log\":",
    "GET /files/browse, LIST_FILES": "$LISTED",
    "GET /files/read, GET /files/download": "hello",
    "READ_FILE": '"data":"',
    "GET /version, GET_VERSION": '"version":"1.11.0"',
    "GET /flags, GET_FLAGS": "work_dir",
    "GET /metrics/snapshot, GET /metrics/prometheus, GET_METRICS": "uptime_sec",
    "GET /system/stats.json": '"cpus_total":',
    "GET /help, GET /__processes__": '"id":"files"',
    "GET /profiler/start": "Perftools is disabled",
    "GET /health": "",
    "POST /api/v1, GET_HEALTH": '"healthy":true',
    "GET_LOGGING_LEVEL": '"level":1',
    "POST /api/v1/scheduler, POST /api/v1/executor, POST /api/v1/resource_provider": '"SUBSCRIBED"',
    "ATTACH_CONTAINER_OUTPUT": '"STDOUT"',
    "LAUNCH_NESTED_CONTAINER_SESSION": '"aGVsbG8K"',
    "WAIT_CONTAINER, WAIT_NESTED_CONTAINER": '"exit_status":9',
    "GET_RESOURCE_PROVIDERS": '"name":"lvm"',
}
#: What must become true after each change, and be false before it.
EFFECTS = {
    "PUT /weights, UPDATE_WEIGHTS": lambda site: site.get("/weights") == [{"role": "web", "weight": 3}],
    "POST /quota": lambda site: site.limits("web") == {"cpus": 1},
    "DELETE /quota/ROLE": lambda site: not site.limits("web"),
    "UPDATE_QUOTA": lambda site: site.limits("web") == {"cpus": 2, "mem": 2048},
    "SET_QUOTA": lambda site: site.limits("batch") == {"cpus": 1},
    "REMOVE_QUOTA": lambda site: not site.limits("batch"),
    "POST /reserve, RESERVE_RESOURCES": lambda site: site.reserved(),
    "POST /create-volumes, CREATE_VOLUMES": lambda site: site.reserved().get("pg-data") == 100,
    "GROW_VOLUME": lambda site: site.reserved().get("pg-data") == 150,
    "SHRINK_VOLUME": lambda site: site.reserved().get("pg-data") == 120,
    "POST /destroy-volumes, DESTROY_VOLUMES": lambda site: "pg-data" not in site.reserved(),
    "POST /unreserve, UNRESERVE_RESOURCES": lambda site: not site.reserved(),
    "POST /maintenance/schedule, UPDATE_MAINTENANCE_SCHEDULE": lambda site: site.get("/maintenance/status").get("draining_machines"),
    "POST /machine/down, START_MAINTENANCE": lambda site: site.get("/maintenance/status").get("down_machines"),
    "POST /machine/up, STOP_MAINTENANCE": lambda site: not site.get("/maintenance/status"),
    "POST /kill-task, DRAIN_AGENT": lambda site: "TASK_KILLED" in site.states("web"),
    "POST /teardown, TEARDOWN": lambda site: "shop" in [one["name"] for one in site.get("/frameworks")["completed_frameworks"]],
    "DEACTIVATE_AGENT": lambda site: site.get("/slaves")["slaves"][0].get("deactivated"),
    "REACTIVATE_AGENT": lambda site: not site.get("/slaves")["slaves"][0].get("deactivated"),
    "MARK_AGENT_GONE": lambda site: site.agent_id in json.dumps(site.get("/registrar(1)/registry").get("gone")),
    "GET /logging/toggle, SET_LOGGING_LEVEL": lambda site: site.get("/logging/toggle") == 1,
    "LAUNCH_CONTAINER": lambda site: site.runs("shell"),
    "ATTACH_CONTAINER_INPUT": lambda site: re.search(r"\d{10}", (site.nested("shell") / "stdout").read_text()),
    "KILL_CONTAINER": lambda site: not site.runs("shell"),
    "REMOVE_CONTAINER": lambda site: not site.nested("shell").exists(),
    "LAUNCH_NESTED_CONTAINER": lambda site: site.runs("job"),
    "KILL_NESTED_CONTAINER": lambda site: not site.runs("job"),
    "REMOVE_NESTED_CONTAINER": lambda site: not site.nested("job").exists(),
    "PRUNE_IMAGES": lambda site: set(re.findall(b"alpine|unused", (site.directory / "store/storedImages").read_bytes())) == {b"alpine"},
    "ADD_RESOURCE_PROVIDER_CONFIG": lambda site: "lvm" in site.providers(),
    "UPDATE_RESOURCE_PROVIDER_CONFIG": lambda site: ["default_reservations" in one for one in site.configs()] == [True],
    "REMOVE_RESOURCE_PROVIDER_CONFIG": lambda site: "lvm" not in site.providers() and not site.configs(),
    "MARK_RESOURCE_PROVIDER_GONE": lambda site: "retired" not in site.providers(),
}
OUTPUT, EFFECT = ({name: value for names, value in table.items() for name in names.split(", ")} for table in (OUTPUTS, EFFECTS))


class Examples:
    """The daemon of one page, and a shell with the variables of docs/reference/http.md."""

    def __init__(self, daemon, agent, batch, directory):
        self.address, self.agent, self.batch, self.directory = daemon.address, agent, batch, directory
        self.agent_id = agent.registered_with_master()
        self.shell = Shell(directory, MASTER=f"http://{agent.master}", AGENT=f"http://{agent.address}", AGENT_ID=self.agent_id, PORT=str(daemon.port))

    def get(self, path):
        return http.get_json(self.address, path)

    def call(self, kind, **fields):
        response = http.post_json(self.address, "/api/v1", {"type": kind} | ({kind.lower(): fields} if fields else {}))
        assert response.status == 200, response
        return response.json().get(kind.lower(), {})

    def limits(self, role):
        configs = self.call("GET_QUOTA")["status"].get("configs", [])
        return {name: limit["value"] for one in configs if one["role"] == role for name, limit in one["limits"].items()}

    def reserved(self):
        """Sizes by volume ID, as the agent knows them."""
        disks = self.agent.state()["reserved_resources_full"].get("db", [])
        return {one.get("disk", {}).get("persistence", {}).get("id"): one["scalar"]["value"] for one in disks}

    def states(self, task):
        self.batch.pump()
        return self.batch.states(task)

    def runs(self, name):
        return name in [one["container_id"]["value"] for one in self.call("GET_CONTAINERS", show_nested=True)["containers"]]

    def nested(self, name):
        return next(self.agent.work_dir.glob("slaves/*/frameworks/*/executors/web/runs/latest")) / "containers" / name

    def providers(self):
        infos = [one["resource_provider_info"] for one in self.call("GET_RESOURCE_PROVIDERS").get("resource_providers", [])]
        return {info["name"]: info for info in infos}

    def configs(self):
        return [json.loads(path.read_text()) for path in self.directory.glob("providers/*.json")]

    def follow(self, entry):
        is_change = entry.name in EFFECT
        expected = "" if is_change else string.Template(OUTPUT[entry.name]).substitute(self.shell.variables)
        assert not (is_change and EFFECT[entry.name](self)), f"{entry.name} has nothing to change"
        is_stream = re.search(r"curl -\w+N ", entry.example)
        status, output = self.shell.run(entry.example, lambda output: is_stream and expected in output)
        assert status == entry.status and expected in output, f"{entry.name}: {status} {output[:2000]}"
        if is_change:
            eventually(lambda: EFFECT[entry.name](self), 60, f"the effect of {entry.name}")
        for name in re.findall(r"Response: `(\w+)`", entry.text):
            assert json.loads(output)["type"] == name.upper()


def populate(site):
    """A running command task, an executor that has not subscribed, and an operation that is not acknowledged."""

    def operations(offer):
        executor = {"executor_id": {"value": "waiting"}, "command": {"value": "exec sleep 600"}}
        custom = {key: value for key, value in command_task("custom", offer, "", executor=executor).items() if key != "command"}
        reserved = scalar("cpus", 0.1, reservations=[{"type": "DYNAMIC", "role": "dev"}])
        return [
            {"type": "RESERVE", "id": {"value": "unacknowledged"}, "reserve": {"resources": [reserved]}},
            {"type": "LAUNCH", "launch": {"task_infos": [custom, command_task("web", offer, "echo hello; exec sleep 600")]}},
        ]

    site.batch.accept(operations)
    (status,) = site.batch.wait(["web"], ["TASK_RUNNING"])
    eventually(lambda: "hello\n" in (site.nested("").parent / "stdout").read_text(), 60, "the task writes")
    eventually(lambda: list(site.agent.work_dir.glob("slaves/*/frameworks/*/executors/waiting/runs/latest/stdout")), 60, "the executor starts")
    framework, container = site.batch.scheduler.framework_id, status["container_status"]["container_id"]["value"]
    site.shell.variables |= dict(FRAMEWORK_ID=framework, TASK_ID="web", CONTAINER_ID=container)
    site.shell.variables |= dict(MESOS_FRAMEWORK_ID=framework, MESOS_EXECUTOR_ID="waiting")


def retire_an_agent(master):
    with contextlib.closing(SimAgent(master.address, hostname="retired")) as agent:
        call = {"type": "MARK_AGENT_GONE", "mark_agent_gone": {"agent_id": {"value": agent.register().slave_id}}}
        assert http.post_json(master.address, "/api/v1", call).status == 200


@pytest.mark.parametrize("page", PAGES)
def test_each_example_does_what_its_entry_says(page, target, start_cluster, tmp_path):
    (tmp_path / "log").write_text("hello\n")
    log = {"external_log_file": tmp_path / "log"}
    registry = "in_memory" if target == "upstream" else "replicated_log"
    cluster = start_cluster(target, log | {"registry": registry}, executor_registration_timeout="30mins", **log)
    master, agent = cluster.master, cluster.agent
    site = Examples(master if page.startswith("master") else agent, agent, Batch(master.address, "shop"), tmp_path)
    site.shell.variables["LISTED"] = "/stdout" if page.startswith("agent") else "[]" if page == "master-endpoints" else '"LIST_FILES"'
    populate(site)
    if page == "master-endpoints":
        retire_an_agent(master)
    for entry in entries(page):
        if entry.is_added and target == "upstream":
            assert http.get(site.address, entry.path).status == 404, entry.name
        elif entry.path == "/containerizer/debug" and target == "upstream":
            continue  # An agent in the oracle's process aborts.
        elif entry.section not in NEED_ROOT:
            site.follow(entry)
    site.batch.scheduler.close()


@pytest.mark.skipif(bool(why_not()), reason=str(why_not()))
def test_the_examples_with_images_and_resource_providers(target, tmp_path):
    for name in ("providers", "archives", "plugin"):
        (tmp_path / name).mkdir()
    flags = dict(isolation="filesystem/linux,docker/runtime", image_providers="docker", image_provisioner_backend="copy")
    flags |= dict(docker_registry=tmp_path / "archives", docker_store_dir=tmp_path / "store", resource_provider_config_dir=tmp_path / "providers")
    with linux_agent(target=target, **flags) as node:
        for image in ("alpine", "unused"):
            forge(tmp_path / "archives", image, ("empty", tarfile.REGTYPE, b""))
            node.refusal({"type": "MESOS", "mesos": {"image": {"type": "DOCKER", "docker": {"name": image}}}})  # pulled, but it has no shell
        node.until_idle()
        site = Examples(node.agent, node.agent, node.batch, tmp_path)
        retired = ResourceProvider(node.agent.address, "retired").subscribe()
        retired.report()
        eventually(lambda: "retired" in site.providers(), 60, "the provider is listed")
        plugin = f"exec {sys.executable} {clusters.REPOSITORY}/compat-tests/csi/plugin.py v1 {tmp_path}/plugin 0"
        site.shell.variables |= {"PROVIDER_ID": retired.id, "CSI_PLUGIN": plugin}
        for entry in entries("agent-calls"):
            if entry.section in NEED_ROOT:
                site.follow(entry)
        retired.close()


@pytest.mark.basic
@ours
def test_the_pages_are_current_and_each_entry_has_a_check(tmp_path):
    subprocess.run([sys.executable, clusters.REPOSITORY / "scripts/docs/http_reference.py", tmp_path], check=True)
    for page in PAGES:
        assert (tmp_path / f"{page}.md").read_text() == (DIRECTORY / f"{page}.md").read_text(), "run scripts/lint --fix"
    assert {entry.name for page in PAGES for entry in entries(page)} == OUTPUT.keys() ^ EFFECT.keys()


@pytest.fixture
def locked(daemons, tmp_path):
    """Daemons with every optional endpoint, that require credentials in every realm and whose ACLs allow nothing but the agent's registration."""
    acls = {"permissive": False, "register_agents": [{"principals": {"type": "ANY"}, "agents": {"type": "ANY"}}]}
    (tmp_path / "passwords").write_text(json.dumps({"credentials": [{"principal": "ops", "secret": "secret"}]}))
    (tmp_path / "key").write_text("the key of the executors' tokens")
    both = dict(authenticate_http_readonly="true", authenticate_http_readwrite="true", legacy_json_endpoints="true", acls=json.dumps(acls))
    own = dict(registry="replicated_log", credentials=tmp_path / "passwords")
    own |= dict(authenticate_http_frameworks="true", http_framework_authenticators="basic")
    profiling = {"LIBPROCESS_MEMORY_PROFILING": "true"}
    master = daemons(ElectedMaster(None, both | own, environment=profiling))
    del master.flags["zk"]
    master.start()
    own = dict(http_credentials=tmp_path / "passwords", jwt_secret_key=tmp_path / "key", authenticate_http_executors="true")
    agent = daemons(clusters.OurAgent(master.address, both | own | {"registration_backoff_factor": "10ms"}, environment=profiling)).start(wait=False)
    agent.until(lambda: "Registered with master" in agent.log(), 60, "registers")
    return {"master": master, "agent": agent}


@ours
def test_the_pages_have_every_endpoint_with_its_realm_and_methods(locked):
    assert http.get(locked["master"].address, "/").status == 200
    for name, daemon in locked.items():
        page = entries(f"{name}-endpoints")
        (profiler,) = [entry for entry in page if entry.path == "/profiler/start"]
        realms = {entry.path: entry.realm for entry in page} | dict.fromkeys(re.findall(r"`(/[\w/-]+)`", profiler.text), profiler.realm)
        processes = http.get_json(daemon.address, "/help?format=json")["processes"]
        served = {f"/{process['id']}{endpoint['name']}".rstrip("/") for process in processes for endpoint in process["endpoints"]}
        served = {path.removeprefix("/master").removeprefix("/slave(1)") for path in served} | {"/help", "/__processes__"}
        assert {path if path in realms else path.removesuffix(".json") for path in served} == set(realms)
        for path, realm in [*realms.items(), *((entry.path, entry.realm) for entry in entries(f"{name}-calls")[:1])]:
            response = http.get(daemon.address, path)
            if realm == "none":
                assert response.status in (200, 307) and path in acl_routes.PUBLIC, (path, response)
            else:
                assert response.status == 401 and f'realm="{realm}"' in response.header("WWW-Authenticate"), (path, response)
        for alias in re.findall(r"`(/[\w/]+\.json)`", (DIRECTORY / f"{name}-endpoints.md").read_text().replace("NAME", "read")):
            assert http.get(daemon.address, alias).status == 401, alias
        for path in {entry.path for entry in page}:
            response = http.request(daemon.address, "PATCH", path, [("Authorization", "Basic b3BzOnNlY3JldA==")], b"")
            if response.status == 405:
                assert set(response.header("Allow").split(", ")) == {entry.name.split()[0] for entry in page if entry.path == path}, path


def introduction(label):
    return re.search(rf"```sh {label}\n(.*?)```", (DIRECTORY / "http.md").read_text(), re.S)[1]


def test_a_response_in_protobuf(own_master, tmp_path):
    assert Shell(tmp_path, MASTER=f"http://{own_master().address}").run(introduction("protobuf")) == (200, "")
    response = message_class("mesos.v1.master.Response")
    assert response.FromString((tmp_path / "state.pb").read_bytes()).type == response.GET_STATE


@ours
def test_the_password_follows_a_redirect_over_tls(server, daemons, certificates, monkeypatch, tmp_path):  # noqa: F811
    monkeypatch.setattr(http, "TLS", client(certificates))
    (tmp_path / "ca.pem").write_bytes((certificates / "ca").read_bytes())
    (tmp_path / "ops.secret").write_text("secret\n")
    (tmp_path / "passwords").write_text(json.dumps({"credentials": [{"principal": "ops", "secret": "secret"}]}))
    tls = {"LIBPROCESS_SSL_ENABLED": "1", "LIBPROCESS_SSL_CERT_FILE": f"{certificates}/certificate", "LIBPROCESS_SSL_KEY_FILE": f"{certificates}/key"}
    flags = {"authenticate_http_readonly": "true", "credentials": tmp_path / "passwords", "zk_session_timeout": "60secs"}
    url, masters = server.start().url("/mesos"), []
    for _ in range(2):
        masters.append(daemons(ElectedMaster(url, flags, environment=tls)).start())
        masters[-1].until(lambda: masters[-1].points_to() == f"//localhost:{masters[0].port}", 60, "knows the leader")
    shell = Shell(tmp_path, MASTER=f"https://{masters[1].address}")
    status, output = shell.run(introduction("secure"))
    assert status == 200 and "slaves" in json.loads(output)
    assert f"Location: //localhost:{masters[0].port}/master/state-summary" in shell.read("headers")
    assert shell.run(introduction("secure").replace("-fsS --location-trusted", "-sSL"))[0] == 401
