"""The Go example of the manual, as written; and with four workers, in a burst of launches while it is upgraded."""
import os
import re
import shutil
import subprocess

import pytest

from harness.batch import Batch
from harness.cluster import BIN_DIR, CACHE, OurAgent, OurMaster, plain_environment
from harness.long import long_with
from harness.module_agent import with_variables
from harness.plugin_command import blocks, checks, report, section

pytestmark = [pytest.mark.ours_only("Apache Mesos has no plug-in programs"), *long_with(CACHE / "go-for-plugins"),
              pytest.mark.needs("mesos", "mesos-plugin", "mesos-master", "mesos-agent")]
PAGE = "plugins.md#An example in Go"
TASKS, UPGRADES = 200, 5
# Four calls at a time, of 250 ms each. Labels are asked for all tasks at once, and variables as the launches proceed.
WORKERS = '''package main

import (
	"context"
	"log"
	"os"
	"time"

	plugin "example.org/site/mesos/plugin/v1"
)

var workers = make(chan bool, 4)

func work() {
	workers <- true
	time.Sleep(250 * time.Millisecond)
	log.Printf("served by %d", os.Getpid())
	<-workers
}

func (h *hook) DecorateRunTaskLabels(context.Context, *plugin.RunTaskLabelsRequest) (*plugin.RunTaskLabelsResponse, error) {
	work()
	return &plugin.RunTaskLabelsResponse{}, nil
}
'''


def shell(script, directory):
    environment = plain_environment() | {"PATH": f"{BIN_DIR}:{os.environ['PATH']}"}
    done = subprocess.run(["sh", "-ec", script], cwd=directory, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def example(tmp_path_factory):
    directory = tmp_path_factory.mktemp("site")
    generate, build = blocks(PAGE, "console")
    shell(generate, directory)
    (directory / "main.go").write_text(blocks(PAGE, "go")[0])
    assert shell(build, directory).endswith("Passed: 0 failures, 0 warnings\n")
    return directory


def start(daemons, directory):
    """An agent with the page's configuration, and a framework."""
    (directory / "modules.json").write_text(blocks(PAGE, "json")[0].replace("/opt/site", str(directory)))
    flags = re.search("Start the agent with `(.*?)`", section(PAGE))[1].replace("/opt/site", str(directory))
    master = daemons(OurMaster({"allocation_interval": "50ms"})).start()
    agent = daemons(OurAgent(master.address, dict(re.findall(r"--(\w+)=(\S+)", flags), resources="cpus:64;mem:65536"))).start()
    return agent, Batch(master.address, "batch")


def test_the_example_gives_tasks_its_variable(example, daemons):
    _, batch = start(daemons, example)
    batch.launch(["t"], with_variables('test "$SITE $OWN" = "ams mine"', OWN="mine"))
    batch.finish(["t"])


def test_the_example_passes_every_phase(example):
    found = checks(report(example / "site", "-psite=ams"), name="DecorateExecutorEnvironment", result="ok")
    assert [(check["phase"], check["calls"]) for check in found] == [("typical", 1), ("minimal", 1), ("burst", 200), ("restart", 1)]
    assert all(check["message"].endswith("SITE") for check in found)


def test_four_workers_serve_200_launches_through_five_upgrades(example, daemons, tmp_path):
    directory = shutil.copytree(example, tmp_path / "site", ignore=shutil.ignore_patterns("bin", "site"))
    source, first_line = (directory / "main.go").read_text(), "\tvariables := "
    (directory / "main.go").write_text(source.replace(first_line, f"\twork()\n{first_line}"))
    (directory / "workers.go").write_text(WORKERS)
    shell("go build -o site .", directory)
    agent, batch = start(daemons, directory)
    upgrades = []

    def servers():
        return set(re.findall(r"served by (\d+)", agent.log()))

    def upgrade():
        """As soon as the latest process has served a launch."""
        if len(upgrades) < min(len(servers()), UPGRADES):
            upgrades.append(shutil.copy(directory / "site", directory / "site.new"))
            os.rename(directory / "site.new", directory / "site")

    names = [f"t{number}" for number in range(TASKS)]
    batch.launch(names, 'test "$SITE" = ams')
    batch.finish(names, meanwhile=upgrade)
    assert len(servers()) == 1 + UPGRADES
    assert agent.log().count("served by") == 2 * TASKS
