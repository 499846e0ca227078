"""`mesos plugin test` and `mesos plugin protos` with plug-ins that work."""
import json
import os
import re
import shutil
import signal
import subprocess
import sys

import pytest

from harness import privileges
from harness.cluster import BIN_DIR, REPOSITORY, plain_environment, scratch
from harness.long import long
from harness.plugin_command import PATIENT, REFUSED, blocks, checks, command, report, run
from harness.plugins import CONTRACT, Plugin, is_running
from harness.shown_output import step

pytestmark = [pytest.mark.ours_only("Apache Mesos has no plug-in programs"), pytest.mark.needs("mesos", "mesos-plugin", "mesos-strict-priority")]
# The isolators here keep their state in their own directory, and other tests run agents.
SMALL = ["--force", "--burst=5", "--containers=5"]
ALONE = ["unshare", "--pid", "--fork", "--mount-proc", "sh", "-c", '"$@"; exit $?', "sh"]
UNPRIVILEGED = "nobody" if privileges.allowed(privileges.USERS) else None
KINDS = ["HOOK", "ISOLATOR", "CONTAINER_LOGGER", "SECRET_RESOLVER", "RESOURCE_ESTIMATOR", "QOS_CONTROLLER", "HTTP_AUTHENTICATOR", "AUTHORIZER",
         "ALLOCATION_POLICY"]
ISOLATOR = '''
    import subprocess

    def Recover(request, context):
        with open(DIRECTORY / "detached", "a") as file:
            print(subprocess.Popen(["sleep", "1000"], start_new_session=True, stdout=file, stderr=file).pid, file=file)

    def Prepare(request, context):
        assert os.path.isdir(request.config.directory)
        (DIRECTORY / f"held-{request.container_id.value}").touch()
        return dict(launch_info=dict(environment=dict(variables=[dict(name="DEVICE", value="1")])))

    def Isolate(request, context):
        os.kill(request.pid, 0)

    def Status(request, context):
        return dict(status=dict(network_infos=[dict(ip_addresses=[dict(ip_address="10.9.8.7")])]))

    def Cleanup(request, context):
        (DIRECTORY / f"held-{request.container_id.value}").unlink(missing_ok=True)
'''
OTHER_KINDS = '''
    def DecorateRunTaskLabels(request, context):
        return dict(labels=dict(labels=[*request.task.labels.labels, dict(key="site", value=parameters(context)["site"])]))

    def DecorateLaunchResources(request, context):
        return dict(resources=dict(resources=[*request.task.resources, dict(name="bandwidth", type="SCALAR", scalar=dict(value=10))]))

    def PrepareLogs(request, context):
        return dict(stdout=dict(command=["/bin/cat"]))

    def ResolveSecret(request, context):
        return dict(value=f"hunter2-{request.reference.name}-{request.reference.key}".encode())

    def Estimate(request, context):
        return dict(resources=[dict(name="cpus", type="SCALAR", scalar=dict(value=2))])

    def Correct(request, context):
        return dict(evict=[one.container_id for one in request.usage.executors if one.allocated[0].HasField("revocable")])

    def Authenticate(request, context):
        known = request.headers.get("x-token") == "right"
        return dict(principal=dict(value="bob")) if known else dict(unauthorized=dict(challenges=["Token"]))

    def GetPermissions(request, context):
        return dict(lifetime_seconds=30, rules=[dict(allow=True, actions=["view_flags"], any_object=True)])

    def Order(request, context):
        return dict(roles=[dict(members=[name]) for name in sorted(role.name for role in request.roles)])
'''


@pytest.fixture
def temporary():
    """For TMPDIR. Its path is short enough for the plug-in's socket."""
    directory = scratch("tmp")
    yield directory
    shutil.rmtree(directory)


def messages(found, phase="typical"):
    return {check["name"]: check["message"] for check in checks(found, phase=phase)}


def leftovers(plugin, temporary):
    detached = (plugin.directory / "detached").read_text().split()
    pids = [*plugin.pids(), *map(int, detached), *(call["pid"] for call in plugin.calls("Isolate"))]
    return [*filter(is_running, pids), *plugin.directory.glob("held-*"), *temporary.iterdir()]


def run_example(directory, page, name, test):
    """Installs a page's Python example with the files of `mesos plugin protos`, and returns the output of the command `test`."""
    run("protos", directory / "proto")
    (directory / f"{name}.py").write_text(blocks(page, "python")[0])
    script = f"{blocks(page, 'console')[0]}{test.rstrip()} {PATIENT}".replace(f"/opt/{name}", str(directory))
    environment = {"PATH": f"{os.path.dirname(sys.executable)}:{BIN_DIR}:{os.environ['PATH']}"}
    return subprocess.check_output(["sh", "-ec", script.replace("/usr/include", f"{directory}/proto")], env=environment, text=True)


def parameters(page):
    module, = json.loads(blocks(page, "json")[0])["libraries"][0]["modules"]
    return [f"-p{one['key']}={one['value']}" for one in module["parameters"]]


def test_the_registry_example_passes(tmp_path):
    page = "plugins/kinds.md#Master hooks"
    output = run_example(tmp_path, page, "registry", " ".join(["mesos plugin test registry.py", *parameters(page)]))
    assert re.search(r"^ok +DecorateLaunchLabels \(200\) ", output, re.M), output
    assert output.endswith("\nPassed: 0 failures, 0 warnings\n")


def test_the_estimator_example_passes(tmp_path):
    test = step("plugins.md", "test")
    output = test.check(run_example(tmp_path, test.page, "spare", test.script))
    assert re.search(r"^ok +Estimate +\d+ ms  With 3 executors, the agent also offers: cpus\{REV\}:7$", output, re.M), output
    assert output.endswith("\nPassed: 0 failures, 0 warnings\n")


def test_protos_writes_the_whole_contract_unchanged_and_all_that_it_imports(tmp_path):
    for _ in range(2):
        run("protos", tmp_path)
    written = {str(path.relative_to(tmp_path)): path.read_text() for path in tmp_path.rglob("*.proto")}
    contract = {str(path.relative_to(CONTRACT)): path.read_text() for path in CONTRACT.rglob("*.proto")}
    imported = {name for text in written.values() for name in re.findall(r'^import "(.*)";', text, re.M)} - contract.keys()
    assert written == contract | {name: (REPOSITORY / "include" / name).read_text() for name in imported}
    assert "Not a directory" in run("protos", tmp_path / "mesos/mesos.proto", status=1).stderr


def test_the_strict_priority_example_passes_for_a_user_other_than_root(temporary):
    options = parameters("plugins/built-in.md#Strict priority")
    temporary.chmod(0o777)
    shutil.copy(BIN_DIR / "mesos-strict-priority", temporary)
    # The user may not be able to reach the build directory.
    with open(BIN_DIR / "mesos-plugin", "rb") as program:
        output = subprocess.check_output(["mesos-plugin", "test", "mesos-strict-priority", "-ojson", PATIENT, *options], cwd=temporary,
                                         executable=f"/proc/self/fd/{program.fileno()}", pass_fds=[program.fileno()], env={},
                                         user=UNPRIVILEGED)
    found = json.loads(output)
    assert (found["passed"], found["warnings"]) == (True, 0)
    assert messages(found)["Order"].startswith("Order of roles: shop = shop/web, batch.")


def test_the_authorizers_example_response_passes(tmp_path):
    source = f"def GetPermissions(request, context): return {json.loads(blocks('plugins/kinds.md#Authorizers', 'json')[0])!r}"
    plugin = Plugin(tmp_path, "rules", ["AUTHORIZER"], source)
    found = report(plugin.path, "--daemon=master", "--principal=carol", "--burst=0")
    assert re.fullmatch("For carol, .* Allowed: run_tasks as nobody. Denied: .*run_tasks as root", messages(found)["GetPermissions"])
    assert checks(found, daemon="agent") == checks(found, phase="burst") == []


def test_no_page_has_an_example_program_without_a_test():
    pages = [str(page.relative_to(REPOSITORY / "docs")) for page in (REPOSITORY / "docs").glob("plugins*/*.md")]
    examples = [page for page in ["plugins.md", *sorted(pages)] for _ in blocks(page, "(?:python|go|rust)")]
    assert examples == ["plugins.md", "plugins.md", "plugins/kinds.md"]


def test_every_method_of_every_kind_is_called_and_nothing_is_left(tmp_path, temporary):
    plugin = Plugin(tmp_path, "all", KINDS, ISOLATOR + OTHER_KINDS)
    found = report(plugin.path, *SMALL, "-p", "site=a=b", "--header=X-Token: right", "--reference=db#user", TMPDIR=str(temporary))
    assert (found["failures"], found["warnings"]) == (0, 0)
    methods = {name for file in CONTRACT.rglob("*.proto") for name in re.findall(r"rpc (\w+)", file.read_text())}
    assert messages(found).keys() == methods - {"Initialize"} | {"Start"}
    assert messages(found).items() >= {
        "DecorateRunTaskLabels": "New labels: team=shop, canary=, site=a=b",
        "Prepare": "Variables: DEVICE. Mounts: 0. New namespaces: 0",
        "PrepareLogs": "stdout: sandbox, /bin/cat. stderr: sandbox",
        "ResolveSecret": "db#user has a value of 15 bytes",
        "Correct": "The agent evicts 1 of 3 executors",
        "Authenticate": "Accepted as bob",
    }.items()
    assert "bandwidth:10" in messages(found)["DecorateLaunchResources"] and "10.9.8.7" in messages(found)["Status"]
    assert messages(found, "minimal")["Authenticate"] == "The client gets 401 Unauthorized"
    assert "hunter2" not in json.dumps(found)
    assert [check["calls"] for check in checks(found, phase="burst", name="Authenticate")] == [5, 5]
    assert [len(call.get("containers", [])) for call in plugin.calls("Recover")] == [0, 1, 5]
    assert [call["daemon"] for call in plugin.calls("Initialize")] == ["AGENT"] * 3 + ["MASTER"] * 2
    assert leftovers(plugin, temporary) == []


def test_a_master_hooks_rejection_is_reported_for_the_users_task(tmp_path):
    plugin = Plugin(tmp_path, "images", ["HOOK"], '''
        def DecorateLaunchLabels(request, context):
            image = request.task.container.docker.image
            return dict(rejection=f"{image} of {request.executor.executor_id.value} is foreign\\x1b[2J") if image else None
    ''')
    task = dict(name="t", task_id=dict(value="t"), agent_id=dict(value=""), container=dict(type="DOCKER", docker=dict(image="evil/miner")),
                executor=dict(executor_id=dict(value="own"), command=dict(value="true")))
    (tmp_path / "task.json").write_text(json.dumps(task), encoding="utf-16")
    output = run("test", plugin.path, PATIENT, "--daemon=master", "--burst=2", "--task", tmp_path / "task.json").stdout
    assert re.search(r"^ok +DecorateLaunchLabels .* TASK_ERROR: .*evil/miner of own is foreign", output, re.M), output
    assert "\x1b" not in output


def test_json_has_no_raw_control_characters(tmp_path):
    plugin = Plugin(tmp_path, "noisy", ["QOS_CONTROLLER"], r'''
        def Correct(request, context):
            return dict(evict=[dict(value="\x1b\x7f\x9b2J\u202e")])
    ''')
    output = run("test", plugin.path, PATIENT, "-ojson", "--burst=0").stdout
    assert output.isascii() and output.replace("\n", "").isprintable()
    assert messages(json.loads(output))["Correct"].endswith("\x1b\x7f\x9b2J\u202e")


@pytest.mark.parametrize("number", [signal.SIGINT, pytest.param(signal.SIGTERM, marks=long), pytest.param(signal.SIGHUP, marks=long)])
def test_an_interrupted_test_cleans_up_its_containers(tmp_path, temporary, number):
    plugin = Plugin(tmp_path, "isolator", ["ISOLATOR"], ISOLATOR)
    plugin.behave("Watch", "hang")
    environment = plain_environment() | {"TMPDIR": str(temporary)}
    with subprocess.Popen(command("test", plugin.path, PATIENT, *SMALL), env=environment, stdout=subprocess.DEVNULL) as test:
        plugin.wait_called("Watch")
        plugin.wait_called("Update")
        assert leftovers(plugin, temporary)
        test.send_signal(number)
    assert (test.returncode, leftovers(plugin, temporary)) == (-number, [])


@pytest.mark.needs("mesos-agent", "mesos-master")
def test_an_isolator_gets_no_call_beside_an_agent_but_other_kinds_do(node_with, tmp_path):
    node_with([])
    plugin = Plugin(tmp_path, "both", ["HOOK", "ISOLATOR"])
    assert re.search(r"is running on this machine \(pid \d+\).*--force", run("test", plugin.path, status=REFUSED).stderr)
    assert [call["names"][-1] for call in plugin.records("calls")] == ["Initialize"]
    assert report(Plugin(tmp_path, "qos", ["QOS_CONTROLLER"], OTHER_KINDS).path)["passed"]


@long
@privileges.needs(privileges.MOUNTS)
def test_an_isolator_needs_no_force_without_an_agent_and_gets_its_namespaces(tmp_path):
    plugin = Plugin(tmp_path, "network", ["ISOLATOR"], '''
        def Prepare(request, context):
            return dict(launch_info=dict(clone_namespaces=[0x40000000]))

        def Isolate(request, context):
            assert os.readlink(f"/proc/{request.pid}/ns/net") != os.readlink("/proc/self/ns/net")
    ''')
    found = json.loads(subprocess.check_output([*ALONE, *command("test", plugin.path, "-ojson", PATIENT, *SMALL[1:])]))
    assert [check["calls"] for check in checks(found, name="Isolate", result="ok")][:3] == [1, 1, 5]


@long
@privileges.needs(privileges.MOUNTS)
def test_an_isolator_gets_no_further_recover_once_an_agent_has_started(tmp_path):
    plugin = Plugin(tmp_path, "isolator", ["ISOLATOR"], '''
        import subprocess

        def Recover(request, context):
            agent = subprocess.Popen(["mesos-agent", "-c", "echo; read -r line"], executable="/bin/sh", start_new_session=True,
                                     stdin=os.open(DIRECTORY / "fifo", os.O_RDWR), stdout=subprocess.PIPE)
            agent.stdout.readline()
    ''')
    os.mkfifo(plugin.directory / "fifo")
    done = subprocess.run([*ALONE, *command("test", plugin.path, PATIENT, "--burst=0")], capture_output=True, text=True, check=False)
    assert (done.returncode, len(plugin.pids()), len(plugin.calls("Recover"))) == (REFUSED, 2, 1), done.stdout + done.stderr


@long
def test_an_isolator_with_the_default_message_limit_passes_the_large_recovery_with_a_warning(tmp_path):
    plugin = Plugin(tmp_path, "isolator", ["ISOLATOR"], ISOLATOR + "    OPTIONS = {}")
    warning, = checks(report(plugin.path, "--force"), result="warning")
    assert (warning["phase"], warning["name"]) == ("recovery", "Recover") and "raise the server's message limit" in warning["message"]
    assert len(plugin.calls("Recover")[-1]["containers"]) == 1000


@pytest.mark.parametrize("option, message", [
    ("--parameter=share", "expected KEY=VALUE"),
    ("--parameter=plugin_deadline=5", "such as '5secs'"),
    ("--module=a b", "ASCII letters"),
    ("--header=Bearer x", "expected an HTTP header"),
    ("--burst=100000", "not in 0..=2000"),
    ("--task=/dev/null", "/dev/null: "),
])
def test_invalid_options_are_named(option, message):
    assert message in run("test", "/bin/true", option, status=1).stderr
