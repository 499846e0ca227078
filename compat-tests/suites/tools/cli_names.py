"""Shells complete the names in a cluster, and errors about a name say what to type."""

import shlex
import signal

import pytest

from harness import http
from harness.batch import Batch
from harness.cli import Mesos
from harness.ensemble import run
from harness.long import long
from harness.v1_tasks import dev
from harness.waiting import eventually
from suites.tools.support.pages import populate

pytestmark = [pytest.mark.needs("mesos"), pytest.mark.ours_only("the command is ours")]


@pytest.fixture
def mesos(own_master, agents, schedulers, tmp_path):
    master = own_master()
    shop = dev(schedulers, of=master, name="shop").subscribe()
    names = {"web.1": "web", "web.2": "web", "ct:1:mail": "mail", "w$(id)": "w;id"}
    tasks = [(shop, task_id, name, "TASK_RUNNING", {}) for task_id, name in names.items()]
    populate(agents(of=master, register=False, slave_id="S1", hostname="node1"), tasks)
    eventually(lambda: http.get_json(master.address, "/tasks")["tasks"], 60)
    return Mesos(tmp_path, master.address)


def test_bash_completes_the_names_that_need_no_quotes(mesos, tmp_path):
    (tmp_path / "script").write_text(mesos("completions bash"))
    # The line, the part of its last word that Bash replaces, and the replacements.
    for typed, part, expected in [
        ("agent drain --wait-healthy node7 n", "n", ["node1"]),
        ("service show ", "", ["mail", "web"]),
        ("task exec -it --framework shop w", "w", ["web.1", "web.2"]),
        ("task logs -n 5 ct:1", "1", ["1:mail"]),
        ("task list --framework=s", "s", ["shop"]),
        ("task exec web.1 w", "w", []),
    ]:
        script = f"""source {tmp_path}/script
            COMP_LINE='mesos --timeout 60 {typed}'; COMP_POINT=${{#COMP_LINE}}
            _mesos mesos '{part}' ''; echo "${{COMPREPLY[@]}}" """
        assert run(mesos, f"bash -c {shlex.quote(script)}").stdout.split() == expected, typed

    assert all("__names__" in mesos("completions", shell) for shell in ("zsh", "fish"))


def test_errors_say_what_to_type_instead(mesos):
    error = mesos("task exec web ls", status=1)
    assert "one of these IDs instead of 'web'" in error
    assert "web.2  on node1" in error
    assert "Unable to find" not in error

    assert "--wait=5m" in mesos("task kill web.1 --wait 5m --yes", status=2)


@long
def test_task_show_does_not_wait_long_for_a_paused_agent(start_cluster, tmp_path):
    cluster = start_cluster()
    mesos = Mesos(tmp_path, cluster.master.address)
    batch = Batch(cluster.master.address, "shop")
    batch.start("web", "exit 3")
    batch.scheduler.update_to("web", "TASK_FAILED")

    cluster.agent.signal(signal.SIGSTOP)
    try:
        shown = run(mesos, "timeout 25 mesos task show web")
    finally:
        cluster.agent.signal(signal.SIGCONT)

    assert shown.returncode == 0
    assert "TASK_FAILED" in shown.stdout
    assert "stderr is left out" in shown.stderr
