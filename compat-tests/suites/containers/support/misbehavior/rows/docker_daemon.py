"""A real Docker daemon with live restore."""

import time
from collections.abc import Callable

from harness import dockerd
from harness.batch import Json
from harness.waiting import eventually

from ..faults import Fault
from ..proxy import Proxy
from ..row import Fails, Runs, Server

#: Seconds. The outage is longer than the executor's timeout for `docker inspect`.
OUTAGE = 7
#: No registry listens there, so a pull fails without leaving the cell.
IMAGE = "127.0.0.1:1/busybox:1"


class DockerDaemon(Server):
    outcomes = {
        Fault.DOWN: Fails("Cannot connect to the Docker daemon|failed to connect to the docker API"),
        Fault.RESTARTS: Runs(),
        Fault.SLOW: Runs(),
        Fault.HANGS: Fails("did not register within.*Docker"),
        Fault.TRANSIENT: Runs(),
        Fault.NONSENSE: Fails("invalid character"),
        Fault.HUGE: Fails("invalid character"),
    }
    delays_kills = (Fault.HANGS, Fault.NONSENSE, Fault.HUGE)
    # Docker itself blocks a task whose output fills its buffer while the daemon is down.
    lines = 10

    @staticmethod
    def prepare() -> str | None:
        return dockerd.why_not()

    def start(self) -> None:
        # With cgroups v2, the default is systemd, which does not know this namespace's PIDs.
        driver = "--exec-opt=native.cgroupdriver=cgroupfs"
        self.daemon = dockerd.Dockerd().start("--live-restore", driver)
        dockerd.docker("tag", dockerd.IMAGE, IMAGE)
        # The restart comes between the start of a container and its first inspection.
        calls = rb"GET /v\S+/containers/mesos-\S+/json" if self.fault == Fault.RESTARTS else rb"(GET|POST) /v"
        self.proxy = Proxy(self.switch, self.directory / "docker.sock", dockerd.SOCKET, calls)
        self.proxy.start()
        self.flags = {"containerizers": "docker,mesos", "docker_socket": self.proxy.address}

    def start_server(self) -> None:
        self.daemon.resume()

    def stop_server(self) -> None:
        self.daemon.suspend()

    def task(self, name: str, command: Json) -> Json:
        # Docker would restart the container of a task that has ended.
        parameters = [{"key": "restart", "value": "always"}]
        return {"container": {"type": "DOCKER", "docker": {"image": IMAGE, "parameters": parameters}}}

    def restart(self, wait_until_victim_runs: Callable[[], object]) -> None:
        wait_until_victim_runs()
        # Docker forgets a process that it has started but not yet recorded. Until then, it lists the container as created.
        eventually(lambda: not dockerd.names("--filter", "status=created"), 60, "Docker has recorded the start")
        self.down()
        self.switch.set(None)
        time.sleep(OUTAGE)
        self.up()

    def leftovers(self) -> list[str]:
        return list(dockerd.names("--filter", "status=running", "--filter", "status=restarting"))

    def close(self) -> None:
        if self.daemon.process.poll() is not None:
            self.daemon.resume()
        self.daemon.stop()
