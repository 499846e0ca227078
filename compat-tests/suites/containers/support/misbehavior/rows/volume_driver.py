"""A stand-in for `dvdcli`, which no package registry has. Each volume is a tmpfs."""

import os

from harness.batch import Json

from ..faults import Fault
from ..row import Fails, Row, Runs
from ..wrapper import wrap

DRIVER = """path=$COMPAT_VOLUMES/${3#*=}; mkdir -p $path
if [ $1 = mount ]; then mount -t tmpfs tmpfs $path && echo $path; elif mountpoint -q $path; then umount $path; fi"""


class VolumeDriver(Row):
    outcomes = {
        Fault.DOWN: Fails("the backend is down"),
        Fault.RESTARTS: Fails("dvdcli.*signal Killed"),
        Fault.SLOW: Runs(),
        Fault.HANGS: Fails("did not register within.*docker/volume"),
        Fault.TRANSIENT: Fails("try again later"),
        Fault.NONSENSE: Fails("dvdcli.*mount point"),
        Fault.HUGE: Fails("dvdcli.*printed more than"),
    }

    def start(self) -> None:
        program = wrap(self.directory / "bin/dvdcli", self.switch, DRIVER)
        self.environment = {"PATH": f"{program.parent}:{os.environ['PATH']}", "COMPAT_VOLUMES": str(self.directory / "volumes")}
        self.flags = {"isolation": "filesystem/linux,docker/volume", "docker_volume_checkpoint_dir": self.directory / "used"}

    def task(self, name: str, command: Json) -> Json:
        source = {"type": "DOCKER_VOLUME", "docker_volume": {"driver": "tmpfs", "name": name}}
        return {"container": {"type": "MESOS", "volumes": [{"container_path": "data", "mode": "RW", "source": source}]}}
