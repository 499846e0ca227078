"""Upgrades a rehearsal's cluster from the previous release, and rolls it back, as the manual says."""

import os
import shutil
import subprocess

from harness.cluster import BIN_DIR, plain_environment
from harness.machines import Machine
from harness.shown_output import step
from suites.migration.support.rehearsal_files import previous_release
from suites.migration.support.switches import ByPlaybook, assert_runs

UPGRADE = "guides/upgrade.md"


def adapted(page: str, label: str, replacements: dict[str, str]) -> str:
    """A block's commands, with the replacements that the page's text asks for."""
    script = step(page, label).script
    for example, value in replacements.items():
        assert example in script, f"{page} no longer has {example}"
        script = script.replace(example, value)
    return script


class UpgradeGuide:
    def __init__(self, cluster: ByPlaybook) -> None:
        self.home = cluster.fleet.directory
        self.packages = cluster.packages
        self.zk = cluster.zk
        self.daemons = [(cluster.master, "master"), *((agent, "slave") for agent in cluster.agents)]

    def on_workstation(self, script: str) -> str:
        # The workstation has no hosts file for the manual's names.
        script = script.replace("zk://zk1:2181,zk2:2181,zk3:2181/mesos", self.zk)
        own = {"HOME": str(self.home), "PATH": f"{BIN_DIR}:{os.environ['PATH']}", "zk": self.zk}

        done = subprocess.run(["bash", "-ec", script], cwd=self.home, env=plain_environment() | own,
                              text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        assert done.returncode == 0, f"{script}\n{done.stdout}"
        return done.stdout

    def verify(self) -> None:
        printed = self.on_workstation(step(UPGRADE, "workstation-verify").script)
        assert "PASSED: nothing was lost." in printed, printed

    def give(self, machine: Machine, file: str, name: str) -> None:
        shutil.copy(self.packages / file, machine.root / "srv" / name)

    def prepare(self) -> None:
        self.on_workstation(step(UPGRADE, "workstation-plan").script)

        for machine, _ in self.daemons:
            self.give(machine, "ours.tar.gz", "mesos-new.tar.gz")
            unpack, check = step(UPGRADE, "all-unpack"), step(UPGRADE, "all-check")
            printed = machine.run(unpack.script + check.script)
            assert "It would start here." in printed, printed

    def upgrade(self) -> None:
        for machine, daemon in self.daemons:
            self.on_workstation(step(UPGRADE, "workstation-snapshot").script)

            self.give(machine, "ours.deb", "mesos_1.11.0+rust-new.deb")
            machine.run(adapted(UPGRADE, "all-upgrade", {"mesos-master": f"mesos-{daemon}"}))

            self.verify()
            assert_runs(machine, daemon, self.packages / "ours.deb")

    def roll_back(self) -> None:
        check = step(UPGRADE, "all-rollback-check").script
        series = previous_release().rpartition(".")[0]
        assert f"--rollback-to={series} " in check, f"{UPGRADE} must name the previous release"

        for machine, daemon in reversed(self.daemons):
            printed = machine.run(check)
            assert "It would start here" in printed, printed
            self.on_workstation(step(UPGRADE, "workstation-snapshot").script)

            self.give(machine, "previous.deb", "earlier.deb")
            names = {"/path/to": "/srv", "mesos-slave": f"mesos-{daemon}"}
            machine.run(adapted(UPGRADE, "all-rollback", names))

            self.verify()
            assert_runs(machine, daemon, self.packages / "previous.deb")
