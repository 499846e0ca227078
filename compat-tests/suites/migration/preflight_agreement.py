"""For random flags, mesos-preflight reports a problem exactly when the daemon refuses to start."""

import base64
import http.client
import os
import pathlib
import random
import re
import signal
import socket
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.chance import randomness
from harness.cluster import BIN_DIR, plain_environment
from harness.long import long
from harness.ports import free_port
from harness.waiting import eventually
from suites.migration.support import flag_values

pytestmark = [pytest.mark.ours_only("needs no Mesos"), pytest.mark.needs("mesos-preflight")]
both_daemons = pytest.mark.parametrize("daemon", ["master", "agent"])
AUTHORIZATION = "Basic " + base64.b64encode("{principal}:{secret}".format(**flag_values.CREDENTIAL).encode()).decode()


def all_flags(daemon):
    return {name: values for group in flag_values.groups(daemon).values() for name, values in group.items()}


def base(daemon):
    return dict(flag_values.BASE if daemon == "master" else flag_values.AGENT_BASE)


def draw(daemon, chance):
    """Several flags of one group, so that they can conflict, a few others, and sometimes one odd value."""
    every = all_flags(daemon)
    group = chance.choice(list(flag_values.groups(daemon).values()))
    names = [name for name in group if chance.random() < 0.4] + chance.sample(list(every), 3)
    flags = base(daemon) | {name: chance.choice(every[name].usual) for name in names if every[name].usual}
    if chance.random() < 0.5:
        name = chance.choice([name for name in group if group[name].odd])
        flags[name] = chance.choice(group[name].odd)
    if "ip_discovery_command" in flags and chance.random() < 0.7:
        del flags["ip"]
    # Names in upper case are passed as variables.
    return {name.upper() if chance.random() < 0.1 else name: value for name, value in flags.items()}


def is_serving(daemon, port):
    """An agent serves /health before it has recovered, and can still refuse then."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=5)
    try:
        connection.request("GET", "/health" if daemon == "master" else "/state", headers={"Authorization": AUTHORIZATION})
        return connection.getresponse().status == 200
    except (OSError, http.client.HTTPException):
        return False
    finally:
        connection.close()


def start(daemon, arguments, port, **options):
    """The daemon's exit status, which is None if it serves, and its output."""
    with tempfile.TemporaryFile("w+", errors="replace") as output:
        process = subprocess.Popen([BIN_DIR / f"mesos-{daemon}", *arguments], stdout=output, stderr=output, start_new_session=True, **options)
        try:
            eventually(lambda: process.poll() is not None or is_serving(daemon, port), 60, f"the start or exit with {arguments}", 0.01)
            status = process.returncode
        finally:
            if process.returncode is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()
        output.seek(0)
        return status, output.read()


def fill(value, places):
    return re.sub(r"<(\w+)>", lambda found: str(places[found[1]]), value)


def compare(daemon, flags, port, closed):
    """Whether the daemon refuses the flags, and a description if preflight disagrees."""
    # Not pytest's directory: the path of a socket must be short.
    with tempfile.TemporaryDirectory(prefix="flags-", ignore_cleanup_errors=True) as directory:
        case = pathlib.Path(directory)
        (case / "empty").mkdir()
        for name, content in flag_values.FILES.items():
            (case / name).parent.mkdir(exist_ok=True)
            (case / name).write_text(content)
            (case / name).chmod(0o700 if name.startswith("bin/") else 0o600)
        places = dict(case=case, port=port, closed=closed, bin=BIN_DIR)
        given = {name: fill(value, places | {"flag": name.lower()}) for name, value in flags.items()}
        arguments = [f"--{name}={value}" for name, value in given.items() if name.islower()]
        variables = {f"MESOS_{name}": value for name, value in given.items() if name.isupper()}
        options = dict(cwd=case, env=plain_environment() | variables | {"TMPDIR": directory}, stdin=subprocess.DEVNULL)
        before = sorted(case.rglob("*"))
        preflight = subprocess.run([BIN_DIR / "mesos-preflight", daemon, *arguments], capture_output=True, text=True, timeout=120, **options)
        assert sorted(case.rglob("*")) == before, f"preflight changed the directory with {flags}"
        status, output = start(daemon, arguments, port, **options)
    # With --recover=cleanup, an agent that accepts its flags exits with status 0.
    if (preflight.returncode, status) in [(0, None), (0, 0), (1, 1)]:
        return status == 1, None
    problems = [line for line in preflight.stdout.splitlines() if line.startswith("PROBLEM")]
    drawn = {name: value for name, value in flags.items() if base(daemon).get(name) != value}
    return status == 1, f"{drawn}\n  preflight: {preflight.returncode} {problems} {preflight.stderr}\n  daemon: {status} {output.splitlines()[-1:]}"


def refusals(daemon, cases, workers=2):
    """For each case, whether the daemon refuses it. Fails if preflight disagrees about any."""
    with socket.socket() as closed, ThreadPoolExecutor(workers) as pool:
        closed.bind(("127.0.0.1", 0))
        results = []
        for first in range(0, len(cases), 20):
            some = [(flags, free_port()) for flags in cases[first : first + 20]]
            results += pool.map(lambda case: compare(daemon, *case, closed.getsockname()[1]), some)
    disagreements = [text for _, text in results if text]
    assert not disagreements, "\n".join(disagreements)
    return [refused for refused, _ in results]


def check_random_flags(daemon, chance, count):
    refused = refusals(daemon, [draw(daemon, chance) for _ in range(count)])
    assert count / 10 < sum(refused) < count * 9 / 10, "the cases hardly test one of the outcomes"


@pytest.mark.basic
@both_daemons
def test_every_flag_has_values_to_draw_from(daemon):
    usage = subprocess.run([BIN_DIR / f"mesos-{daemon}", "--help"], capture_output=True, text=True, env=plain_environment(), check=True)
    different = set(re.findall(r"^  --(?:\[no-\])?(\w+)", usage.stdout, re.MULTILINE)) ^ set(all_flags(daemon))
    assert not different, f"update suites/migration/support/flag_values.py for {sorted(different)}"


@both_daemons
def test_preflight_agrees_with_the_daemon_about_random_flags(daemon):
    check_random_flags(daemon, random.Random(35), 50)


@long
@both_daemons
def test_preflight_agrees_about_many_more(daemon):
    check_random_flags(daemon, randomness(daemon), 1000)


@long
@both_daemons
def test_preflight_agrees_about_each_value_alone(daemon):
    cases = [base(daemon) | {name: value} for name, values in all_flags(daemon).items() for value in dict.fromkeys(values.usual + values.odd)]
    assert not refusals(daemon, [base(daemon), *cases])[0]


@long
def test_preflight_agrees_about_the_quorum_while_zookeeper_is_down():
    election = base("master") | {"zk": "zk://127.0.0.1:<closed>/mesos"}
    cases = [election | more for more in ({}, {"quorum": "0"}, {"quorum": "2"}, {"registry": "in_memory"})]
    assert refusals("master", cases, workers=4) == [True, True, False, False]


@both_daemons
def test_the_json_examples_of_the_help_are_accepted(daemon):
    text = subprocess.check_output([BIN_DIR / f"mesos-{daemon}", "--help"], text=True)
    entries = (" ".join(entry.split()) for entry in re.split(r"^  (?=--)", text, flags=re.M))
    examples = dict(found.groups() for entry in entries if (found := re.match(r"--(\w+)=.* Example: ([\[{].*[\]}])", entry)))
    # These name a file, show an excerpt, or need root.
    others = {"credential", "credentials", "http_credentials", "agent_features", "bounding_capabilities", "effective_capabilities"}
    names = sorted(set(examples) - others)
    assert "acls" in names
    refused = refusals(daemon, [base(daemon) | {name: examples[name]} for name in names])
    assert [name for name, is_refused in zip(names, refused, strict=True) if is_refused] == []
