"""`mesos plugin test` names the mistakes that authors of plug-ins make."""
import re

import pytest

from harness.long import long
from harness.plugin_command import FAILED, checks, report, run
from harness.plugins import Plugin

pytestmark = [pytest.mark.ours_only("Apache Mesos has no plug-in programs"), pytest.mark.needs("mesos", "mesos-plugin")]
# The isolators here have no state outside their own directory, and other tests run agents.
SMALL = ["--force", "--burst=20", "--containers=20"]


def responds(method, expression):
    return f"def {method}(request, context):\n    return {expression}\n"


def mistake(name, kind, source, where, message, marks=()):
    return pytest.param(kind, source, where, message, id=name, marks=marks)


CPUS = 'dict(resources=[dict(name="cpus", type="SCALAR", scalar=dict(value=%s))])'
REMEMBERS = "known = {}\n" + responds("Prepare", "known.update({request.container_id.value: 1})")
FAILURES = [
    mistake("a missing import", "HOOK", "import yaml_that_is_not_installed", "typical Start", r"ended \(exit status: 1\)"),
    mistake("a missing parameter", "HOOK", responds("Initialize", 'parameters(context)["site"]'), "typical Start", "rejected Initialize.*'site'"),
    mistake("its own version as the contract's", "HOOK", responds("Initialize", "dict(contract_version=2)"), "typical Start", "implements version 2"),
    mistake("the service is not registered", "SECRET_RESOLVER", "", "typical Initialize", "SECRET_RESOLVER, but implements none of its methods"),
    mistake("a resource without a type", "RESOURCE_ESTIMATOR", responds("Estimate", 'dict(resources=[dict(name="cpus")])'),
            "typical Estimate", "'resources.type' is missing. No further revocable"),
    mistake("a negative estimate on a busy agent", "RESOURCE_ESTIMATOR", responds("Estimate", CPUS % "8 - len(request.usage.executors)"),
            "burst Estimate", "Invalid scalar resource"),
    mistake("NAME=VALUE as a name", "HOOK",
            responds("DecorateExecutorEnvironment", 'dict(environment=dict(variables=[dict(name="SITE=ams", value="")]))'),
            "typical DecorateExecutorEnvironment", 'Invalid environment variable "SITE=ams"'),
    mistake("a task without labels", "HOOK", responds("DecorateRunTaskLabels", "print(request.task.labels.labels[0])"),
            "minimal DecorateRunTaskLabels", "out of range. The daemon continues without this hook"),
    mistake("negative resources for a small task", "HOOK",
            responds("DecorateLaunchResources", f"dict(resources={CPUS % 'request.task.resources[0].scalar.value - 0.5'})"),
            "minimal DecorateLaunchResources", "invalid resources"),
    mistake("an error for wrong credentials", "HTTP_AUTHENTICATOR", responds("Authenticate", 'context.abort(grpc.StatusCode.UNAUTHENTICATED, "no")'),
            "typical Authenticate", "503. To reject credentials, return 'unauthorized'"),
    mistake("a mistyped action", "AUTHORIZER",
            responds("GetPermissions", 'dict(lifetime_seconds=5, rules=[dict(allow=True, actions=["run_task"], any_object=True)])'),
            "typical GetPermissions", "there is no action 'run_task'"),
    mistake("a fixed list of roles", "ALLOCATION_POLICY", responds("Order", 'dict(roles=[dict(members=["prod"])])'),
            "typical Order", "role 'prod' is not in the request"),
    mistake("a relative command", "CONTAINER_LOGGER", responds("PrepareLogs", 'dict(stdout=dict(command=["logger"]))'),
            "typical PrepareLogs", '"logger" is not the absolute path of a program'),
    mistake("connections are never returned", "SECRET_RESOLVER", "pool = [b'v'] * 10\n" + responds("ResolveSecret", "dict(value=pool.pop())"),
            "burst ResolveSecret", "12 of 20 calls: .*pop from empty list. The launch fails"),
    mistake("a stale lock", "QOS_CONTROLLER", "os.mkdir(DIRECTORY / 'lock')\n" + responds("Correct", "None"), "restart Start", "exit status: 1"),
    mistake("Cleanup of an unknown container", "ISOLATOR", REMEMBERS + responds("Cleanup", "known.pop(request.container_id.value) and None"),
            "minimal Cleanup", "also for a container that the plug-in does not know"),
    mistake("UNIMPLEMENTED for one kind of task", "HOOK",
            responds("DecorateRunTaskLabels", 'None if request.task.labels.labels else context.abort(grpc.StatusCode.UNIMPLEMENTED, "")'),
            "minimal DecorateRunTaskLabels", "returns UNIMPLEMENTED, but answered earlier calls. The daemon skips it for all tasks"),
    mistake("UNIMPLEMENTED for an idle agent", "RESOURCE_ESTIMATOR",
            responds("Estimate", 'None if request.usage.executors else context.abort(grpc.StatusCode.UNIMPLEMENTED, "")'),
            "minimal Estimate", "returns UNIMPLEMENTED.*No further revocable", long),
    mistake("an exception in the first Recover", "ISOLATOR", "divisors = [0]\n" + responds("Recover", "1 / divisors.pop() if divisors else None"),
            "typical Recover", "division by zero", long),
    mistake("state that Recover does not restore", "ISOLATOR", REMEMBERS + responds("Usage", "known[request.container_id.value] and None"),
            "restart Usage", "statistics are left out", long),
    mistake("Recover of a container from before the plug-in", "ISOLATOR",
            responds("Prepare", "(DIRECTORY / request.container_id.value).touch()")
            + responds("Recover", "[(DIRECTORY / one.container_id.value).stat() for one in request.containers] and None or None"),
            "recovery Recover", "No such file.*All launches fail", long),
    mistake("NaN in statistics", "ISOLATOR", responds("Usage", 'dict(statistics=dict(timestamp=0, cpus_limit=float("nan")))'),
            "typical Usage", "contain NaN", long),
    mistake("an invalid limitation", "ISOLATOR", responds("Watch", f'dict(exceeded=[dict(container_id=dict(value="c"), limitation={CPUS % -1})])'),
            "typical Watch", "Invalid scalar resource", long),
    mistake("a crash", "QOS_CONTROLLER", responds("Correct", "os._exit(1)"), "typical Correct", "is down.*Nothing is evicted", long),
    mistake("a binary secret", "SECRET_RESOLVER", responds("ResolveSecret", r"dict(value=b'a\0')"), "typical ResolveSecret", "not UTF-8 text", long),
    mistake("an attribute without a value", "HOOK",
            responds("DecorateAgentAttributes", 'dict(replacement=dict(attributes=[dict(name="a", type="TEXT")]))'),
            "typical DecorateAgentAttributes", "needs a name and a value.*An agent without a checkpoint exits", long),
]
WARNINGS = [
    mistake("only its own label", "HOOK", responds("DecorateLaunchLabels", 'dict(labels=dict(labels=[dict(key="site")]))'),
            "typical DecorateLaunchLabels", "drops team, canary"),
    mistake("evicts ordinary tasks", "QOS_CONTROLLER", responds("Correct", "dict(evict=[one.container_id for one in request.usage.executors])"),
            "typical Correct", "ignores containers that are unknown or have no revocable resources"),
    mistake("NAME=VALUE as a name in Prepare", "ISOLATOR",
            responds("Prepare", 'dict(launch_info=dict(environment=dict(variables=[dict(name="SITE=ams", value="")])))'),
            "typical Prepare", 'Invalid environment variable "SITE=ams"', long),
    mistake("fewer devices than launches", "ISOLATOR",
            "import itertools\nused = itertools.count()\n" + responds("Status", "None")
            + responds("Isolate", 'None if next(used) < 5 else context.abort(grpc.StatusCode.RESOURCE_EXHAUSTED, "no device")'),
            "burst Isolate", "17 of 20 calls: .*no device. The launch fails"),
    mistake("no kinds", "HOOK", responds("Initialize", "dict(contract_version=1)"), "typical Initialize", "declares no kind", long),
    mistake("accepts everybody", "HTTP_AUTHENTICATOR", responds("Authenticate", 'dict(principal=dict(value="a"))'),
            "minimal Authenticate", "without credentials is accepted as a", long),
    mistake("an unknown secret", "SECRET_RESOLVER", responds("ResolveSecret", 'context.abort(grpc.StatusCode.NOT_FOUND, "no such secret")'),
            "typical ResolveSecret", "no such secret. The launch fails", long),
]


def names(check, where, message):
    return f"{check['phase']} {check['name']}" == where and re.search(message, check["message"])


@pytest.mark.parametrize("kind, source, where, message", FAILURES)
def test_a_mistake_fails_the_test(tmp_path, kind, source, where, message):
    found = report(Plugin(tmp_path, "faulty", [kind], source).path, *SMALL, status=FAILED)
    failures = checks(found, result="failed")
    assert failures and all(names(check, where, message) for check in failures), failures
    assert not found["passed"]


@pytest.mark.parametrize("kind, source, where, message", WARNINGS)
def test_a_doubtful_response_is_a_warning(tmp_path, kind, source, where, message):
    warnings = checks(report(Plugin(tmp_path, "doubtful", [kind], source).path, *SMALL), result="warning")
    assert names(warnings[0], where, message), warnings


def test_a_missed_deadline_is_named(tmp_path):
    plugin = Plugin(tmp_path, "slow", ["QOS_CONTROLLER"], responds("Correct", "time.sleep(1000)"))
    failure, = checks(report(plugin.path, "-pplugin_deadline=200ms", status=FAILED), result="failed")
    assert names(failure, "typical Correct", "did not answer Correct within 200ms")


def test_a_missing_required_method_is_named(tmp_path):
    plugin = Plugin(tmp_path, "rules", ["HOOK"], "def DecorateLaunchResources(request, context): pass")
    options = "-pplugin_mandatory=true", "-pplugin_required_methods=DecorateLaunchLabels", "--daemon=master"
    failure, = checks(report(plugin.path, *options, status=FAILED), result="failed")
    assert names(failure, "typical DecorateLaunchLabels", "required, but not implemented")


def test_a_mandatory_hooks_failure_fails_the_launch(tmp_path):
    plugin = Plugin(tmp_path, "rules", ["HOOK"], responds("DecorateLaunchLabels", "1 / 0"))
    failure, = checks(report(plugin.path, "-pplugin_mandatory=true", "--daemon=master", status=FAILED), result="failed")
    assert names(failure, "typical DecorateLaunchLabels", "division by zero. The launch fails")


@pytest.mark.parametrize("text, mode, options, message", [
    ("#!/bin/sh\n", 0o644, [], "is not executable"),
    ("#!/bin/sh\r\n", 0o755, [], "Windows line endings"),
    ("import grpc\n", 0o755, [], "nor a script that starts with '#!'"),
    ("#!/usr/bin/python9\n", 0o755, [], "the interpreter that it names does not exist"),
    ("#!/bin/sh\necho No module named grpc >&2; exit 1\n", 0o755, [], "Output of plug-in program .*: No module named grpc"),
    ("#!/bin/sh\nexec sleep 1000\n", 0o755, ["--timeout=1s"], r"did not listen on \$MESOS_PLUGIN_SOCKET"),
])
def test_a_program_that_does_not_start_is_explained(tmp_path, text, mode, options, message):
    (tmp_path / "plugin").write_bytes(text.encode())
    (tmp_path / "plugin").chmod(mode)
    output = run("test", tmp_path / "plugin", *options, status=FAILED).stdout
    assert re.search(message, output) and output.endswith("Failed: 1 failure, 0 warnings\n"), output
