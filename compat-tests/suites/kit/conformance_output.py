"""What the kit tells someone without a clone: whose build it tested, why a task failed, and why cases were skipped."""

import ast
import json
import os
import re
import shlex

import pytest

from harness.cluster import BIN_DIR, REPOSITORY
from kit import builds, skip_reasons
from suites.kit.support.conformance import run

pytestmark = pytest.mark.skipif("COMPAT_FORK" in os.environ, reason="tests the tests")
APACHE = r"Apache Mesos 1\.11\.0"
RUST = r"Mesos in Rust \d+\.\d+\.\d+\S*"
REPOSITORY_FILE = re.compile(r"(?<![\w/])(compat-tests|docs|harness|oracle|scripts|src|suites)/|\w\.(md|py|rs|toml)\b|cargo ")
# The first case passes, with a task that fails on purpose.
TWO_CASES = ["--suite=running_tasks", "-k", "state_and_message and (false or children) and not mixed"]


def write_script(path, text):
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


def broken_shell(directory, pattern):
    """A value for --executor_environment_variables with which matching commands fail, after much output."""
    failure = r"seq 20000 >&2; printf 'disk on fire \033[2J\n' >&2; exit 9"
    write_script(directory / "sh", f'case "$2" in {pattern}) {failure};; esac\nexec /bin/sh "$@"')
    return json.dumps({"PATH": f"{directory}:/usr/bin:/bin"})


def firewall(*paths):
    return json.dumps({"disabled_endpoints": {"paths": paths}})


def test_a_failed_first_task_is_reported_with_the_end_of_its_stderr(start_cluster, target, tmp_path):
    cluster = start_cluster(target, executor_environment_variables=broken_shell(tmp_path, "true"))
    output = run(f"--target={cluster.master.address}", status=3)
    assert "disk on fire \\x1b[2J\n" in output
    assert len(output.splitlines()) < 40
    assert output.endswith("TASK_FAILED: 'Command exited with status 9'.\n")


def test_a_failed_case_has_the_stderr_of_its_own_task_in_every_report(start_cluster, target, tmp_path):
    cluster = start_cluster(target, executor_environment_variables=broken_shell(tmp_path, "sleep*"))
    output = run(f"--target={cluster.master.address}", *TWO_CASES, f"--report-dir={tmp_path}", status=1)
    assert "1 passed, 1 failed" in output
    assert re.search(f"^build: {RUST if target == 'ours' else APACHE}$", output, re.MULTILINE)
    for text in [output, *((tmp_path / name).read_text() for name in ("report.txt", "report.json", "junit.xml"))]:
        assert text.count("The stderr of task 't' on localhost") == 1
        assert "disk on fire" in text


def test_a_case_still_fails_when_the_stderr_is_forbidden(start_cluster, target, tmp_path):
    nobody = json.dumps({"access_sandboxes": [{"principals": {"type": "ANY"}, "users": {"type": "NONE"}}]})
    cluster = start_cluster(target, executor_environment_variables=broken_shell(tmp_path, "sleep*"), acls=nobody)
    output = run(f"--target={cluster.master.address}", *TWO_CASES, status=1)
    assert "The stderr of task 't' on localhost cannot be read: a request is refused because of the cluster's --acls" in output


@pytest.mark.ours_only("the fork is made of our programs")
def test_a_folder_of_programs_is_named_and_its_failed_task_has_its_stderr(tmp_path):
    for program in BIN_DIR.glob("mesos-*"):
        if program.name != "mesos-agent":
            (tmp_path / program.name).symlink_to(program)
    variables = shlex.quote(broken_shell(tmp_path, "sleep*"))
    write_script(tmp_path / "mesos-agent", f'exec {BIN_DIR}/mesos-agent --executor_environment_variables={variables} "$@"')
    output = run(f"--target={tmp_path}", *TWO_CASES, status=1)
    assert "| disk on fire" in output
    assert re.search(f"^build: {RUST}$", output, re.MULTILINE)


def test_a_mixed_cluster_is_reported_with_both_builds(start_cluster, own_master, target, tmp_path):
    cluster = start_cluster("upstream" if target == "ours" else "ours", master=own_master())
    start_cluster("ours", master=cluster.master)
    arguments = ["--read-only", "--suite=http_master", "-k", "health", f"--report-dir={tmp_path}"]
    output = run(f"--target={cluster.master.address}", *arguments, COMPAT_AGENT=cluster.agent_id)
    report = json.loads((tmp_path / "report.json").read_text())
    master, agent = (RUST, APACHE) if target == "ours" else (APACHE, RUST)
    assert re.fullmatch(f"{master} on the master, {agent} on the agent", report["build"])
    assert report["version"] == "1.11.0"
    assert f"build: {report['build']}\nagent: {cluster.agent_address}\nother agents: 1 not tested" in output


@pytest.mark.ours_only("Apache Mesos has neither endpoint")
@pytest.mark.parametrize(
    "disabled, expected",
    [
        ([builds.RUST_PAGE], RUST),
        (["/metrics/prometheus"], r"Mesos in Rust \(release unknown\)"),
        ([builds.RUST_PAGE, "/metrics/prometheus"], "an unknown build of Mesos 1.11.0"),
    ],
    ids=["help", "metrics", "both"],
)
def test_a_firewall_does_not_make_our_master_look_like_apache_mesos(own_master, disabled, expected):
    master = own_master(firewall_rules=firewall(*disabled))
    assert re.fullmatch(expected, builds.of_daemon(master.address, "1.11.0"))


def test_each_program_of_a_folder_is_identified(tmp_path):
    write_script(tmp_path / "mesos-master", "echo mesos 1.9.0")
    assert builds.of_directory(tmp_path) == "Apache Mesos 1.9.0"
    write_script(tmp_path / "mesos-agent", "exit 1")
    assert builds.of_directory(tmp_path) == "Apache Mesos 1.9.0 on the master, an unknown build on the agent"


def reasons_in(source):
    """The sentences in skips, in marks, in variables named `reason`, and in the functions that say what a machine lacks."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Call) and getattr(node.func, "attr", "") in ("skip", "skipif", "ours_only", "upstream_only", "not_guest"):
            expressions = [node]
        elif isinstance(node, ast.Assign) and getattr(node.targets[0], "id", "") in ("reason", "OURS_ONLY", "THEIR_LIMIT"):
            expressions = [node]
        elif isinstance(node, ast.FunctionDef) and node.name.startswith(("missing", "why_no")):
            expressions = [statement for statement in ast.walk(node) if isinstance(statement, ast.Return)]
        else:
            continue
        for expression in expressions:
            yield from (part.value for part in ast.walk(expression) if isinstance(part, ast.Constant) and " " in str(part.value))


@pytest.mark.ours_only("no master takes part")
def test_no_skip_reason_of_any_suite_names_a_file_of_the_repository():
    tests = REPOSITORY / "compat-tests"
    paths = [tests / "conftest.py", *tests.glob("harness/**/*.py"), *tests.glob("suites/**/*.py")]
    reasons = {str(reason) for path in paths for reason in reasons_in(path.read_text())}
    assert len(reasons) > 100
    assert [reason for reason in map(skip_reasons.for_users, reasons) if REPOSITORY_FILE.search(reason)] == []


def test_the_reason_for_an_accepted_difference_is_not_reworded():
    accepted = "accepted difference: our patch, see docs/patches.md"
    assert skip_reasons.for_users(accepted) == accepted


@pytest.mark.ours_only("no master takes part")
def test_every_report_has_the_reworded_reasons(tmp_path):
    output = run(f"--target={BIN_DIR}", "--suite=dpark,agent_history", f"--report-dir={tmp_path}", COMPAT_LONG="")
    for text in [output, *((tmp_path / name).read_text() for name in ("report.txt", "report.json", "junit.xml"))]:
        assert "long: set COMPAT_LONG=1" in text
        assert not REPOSITORY_FILE.search(text)


def test_the_readmes_examples_of_selecting_cases_select_some(master):
    readme = (REPOSITORY / "compat-tests/kit/README.md").read_text()
    examples = re.findall(r"^    mesos-conformance --target=\S+ (--suite.*)", readme, re.MULTILINE)
    assert any(" -k " in example for example in examples)
    for example in examples:
        assert "::test_" in run(f"--target={master.address}", "--list", *shlex.split(example))
