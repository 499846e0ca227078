"""Configurations that people have published: each daemon starts with its flags, and shows the same effective ones as Apache Mesos.

configurations.jsonl has their flags and origins. What names a place of that installation (addresses, directories, ZooKeeper, Docker,
modules in C++) is left out, and a file that a flag names is written anew.
"""
import json
import os
import pathlib
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import cluster as clusters
from harness import http
from harness.cgroups import matching, why_not
from harness.cli import Mesos
from suites.migration.support.migrate import of_machines

PUBLISHED = [json.loads(line) for line in (clusters.REPOSITORY / "compat-tests/configurations.jsonl").read_text().splitlines()]
NUMBERS = range(1, len(PUBLISHED) + 1)
CGROUPS = f"compat-f-{os.getpid()}"

PLACES = {"advertise_ip", "advertise_port", "cgroups_hierarchy", "cgroups_root", "containerizers", "domain_socket_location",
          "external_log_file", "hostname", "http_executor_domain_sockets", "ip", "ip_discovery_command", "launcher_dir", "log_dir",
          "master", "port", "quorum", "registry", "runtime_dir", "webui_dir", "work_dir", "zk"}
MODULES = {"container_logger", "disk_profile_adaptor", "hooks", "modules", "qos_controller", "resource_estimator"}
CREDENTIAL = {"principal": "mesos", "secret": "secret"}
FILES = {"credentials": {"credentials": [CREDENTIAL]}, "http_credentials": {"credentials": [CREDENTIAL]}, "credential": CREDENTIAL,
         "acls": {"run_tasks": [{"principals": {"type": "ANY"}, "users": {"type": "ANY"}}]},
         "executor_environment_variables": {"PATH": "/usr/bin:/bin"},
         "resources": [{"name": "cpus", "type": "SCALAR", "scalar": {"value": 2}}, {"name": "mem", "type": "SCALAR", "scalar": {"value": 2048}}]}

pytestmark = pytest.mark.skipif(bool(why_not()), reason=str(why_not()))


def ignored(published):
    """Variables that look like flags and are none, as Apache Mesos has it."""
    return {name: published["env"][name] for name in published["not_flags"] if name[6:].lower() not in PLACES}


def flags_of(published, directory):
    """The flags of a configuration by which its daemon can be started here, whichever way its users give them."""
    given = {name[6:]: value for name, value in published["env"].items() if name.upper().startswith("MESOS_")} | published["flags"]
    flags = {}
    for name, value in given.items():
        name = name.lower()
        if name.startswith("no-"):
            name, value = name[3:], "false"
        if name in PLACES | MODULES or f"MESOS_{name.upper()}" in ignored(published):
            continue
        if name == "isolation":
            # Not every machine has all cgroups, or the program for volumes of Docker.
            value = value.replace("cgroups/all", "cgroups/cpu,cgroups/mem")
            value = ",".join(one for one in value.split(",") if one != "docker/volume" and not one.startswith("com_"))
        elif name in FILES and re.match(r"(file://)?/", value):
            file = directory / f"{name}.json"
            file.write_text(json.dumps(FILES[name]))
            value = f"{'file://' if value.startswith('file://') else ''}{file}"
        elif value.startswith("/"):
            value = str(directory / name)
            pathlib.Path(value).mkdir()
        flags[name] = value
    if "network_cni_plugins_dir" in flags:
        flags.setdefault("network_cni_config_dir", str(directory))
    return flags


def state(daemon):
    """What a daemon tells those who authenticate; nothing before it is up."""
    answer = http.get(daemon.address, "/state", [("Authorization", "Basic bWVzb3M6c2VjcmV0")])
    return answer.json() if answer.status == 200 else None


def telling(kind):
    """That kind of master, which is up when it tells its state: with these flags not everybody may ask it more."""
    class Telling(kind):
        def until_up(self, condition, seconds, what):
            return super().until_up(lambda: state(self), 20, "tells its state")
    return Telling


@pytest.fixture(scope="module")
def masters():
    """The addresses of those that `effective` has started. The first has all agents."""
    return []


@pytest.fixture(scope="module")
def effective(target, request, tmp_path_factory, masters):
    """By number: what each daemon shows, or why it does not start. All are started side by side."""
    before = request.session.testsfailed
    known = tmp_path_factory.mktemp("configurations") / "credentials.json"
    known.write_text(json.dumps(FILES["credentials"]))
    leader = clusters.start_master(target, credentials=known)
    daemons = [leader]
    masters.append(leader.address)

    def start(number):
        directory = clusters.scratch(f"configuration-{number}")
        published = PUBLISHED[number - 1]
        flags, environment = flags_of(published, directory), ignored(published)
        names = set(flags)
        if published["daemon"] == "agent":
            linux = "filesystem/linux" in flags.get("isolation", "") or "cgroups" in flags.get("isolation", "")
            flags = {"launcher": "linux" if linux else "posix", "cgroups_root": f"{CGROUPS}-{number}"} | flags
            kind = clusters.OracleAgent if target == "upstream" else clusters.OurAgent
            # The master in the process of a genuine agent reads the flags, too.
            daemon = kind(leader.address, flags=flags, directory=directory, environment=environment | {"MESOS_CREDENTIALS": str(known)})
        else:
            kind = clusters.OracleMaster if target == "upstream" else clusters.OurMaster
            daemon = telling(kind)(flags={"registry": "in_memory"} | flags, directory=directory)
        daemons.append(daemon)
        try:
            daemon.start()
            if published["daemon"] == "master":
                masters.append(daemon.address)
            return {name: value.replace(str(directory), "<directory>") for name, value in state(daemon)["flags"].items() if name in names}
        except AssertionError as error:
            return str(error)
    with ThreadPoolExecutor(8) as pool:
        yield dict(zip(NUMBERS, pool.map(start, NUMBERS), strict=True))
    for daemon in reversed(daemons):
        from conftest import keep_log_on_failure
        keep_log_on_failure(request, daemon, before)
    for group in sorted(matching(f"{CGROUPS}-*/**/"), reverse=True):
        group.rmdir()


@pytest.mark.parametrize("number", NUMBERS)
def test_a_daemon_starts_with_the_flags_of_its_users(effective, golden, number):
    assert isinstance(effective[number], dict), effective[number]
    golden.check(f"{number} {PUBLISHED[number - 1]['origin']}", effective[number])


@pytest.mark.needs("mesos", "mesos-migrate")
def test_a_plan_reads_all_these_flags_back_and_finds_no_problem(effective, masters, tmp_path):
    checked = 0
    for address in masters:
        mesos = Mesos(tmp_path, address)
        mesos.environment["MESOS_CLI_SECRET"] = CREDENTIAL["secret"]
        plan = mesos.json("migrate plan --principal=mesos --timeout=60s")
        assert [message for message in of_machines(plan, "not_checked") if not message.startswith("--modules_dir")] == []
        checked += plan["masters"]["checked"] + plan["agents"]["checked"]
    assert checked == len(PUBLISHED) + 1
