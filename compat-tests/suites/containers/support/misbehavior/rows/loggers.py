"""The programs behind the built-in container loggers. They get the output of every task, and no task may fail."""

import shutil
import socketserver
import threading

from harness.ports import free_port
from harness.secret_tasks import built_in

from ..faults import Fault
from ..proxy import Proxy
from ..row import Row, Runs, Server
from ..wrapper import wrap


class Sink(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        while self.request.recv(1 << 16):
            pass


class FluentBit(Server):
    """A stand-in for its TCP input, which only reads."""

    outcomes = dict.fromkeys(Fault, Runs())

    def start(self) -> None:
        port, self.port = free_port(), free_port()
        self.proxy = Proxy(self.switch, port, self.port)
        self.up()
        parameters = {"destination_type": "fluentbit", "fluentbit_ip": "127.0.0.1", "fluentbit_port": port}
        self.flags = {**built_in("container_logger", "com_mesosphere_mesos_JournaldLogger", **parameters)}

    def start_server(self) -> None:
        self.server = socketserver.ThreadingTCPServer(("127.0.0.1", self.port), Sink, bind_and_activate=False)
        self.server.allow_reuse_address = self.server.daemon_threads = True
        self.server.server_bind()
        self.server.server_activate()
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def stop_server(self) -> None:
        self.server.shutdown()
        self.server.server_close()


class Logrotate(Row):
    """The real program."""

    outcomes = dict.fromkeys(Fault, Runs())

    @staticmethod
    def prepare() -> str | None:
        return None if shutil.which("logrotate") else "needs logrotate"

    def start(self) -> None:
        program = wrap(self.directory / "bin/rotate", self.switch, f'{shutil.which("logrotate")} "$@"', affected='[ "$1" != --help ]')
        parameters = {"logrotate_path": program, "max_stdout_size": "32KB", "logrotate_stdout_options": "rotate 1"}
        self.flags = {**built_in("container_logger", "org_apache_mesos_LogrotateContainerLogger", **parameters)}
