"""What a master hook adds to the time of a launch."""

import json
import pathlib
import shutil
import statistics
import sys
import time

from harness.cluster import OurMaster, scratch
from harness.http import Connection
from harness.plugins import modules, stubs
from harness.sim_agent import SimAgent
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import MULTI, NO_FILTER, task

from .direct_call import LAUNCHES, compare_with_direct, direct_calls
from .limits import MAX_MASTER_HOOK_TO_DIRECT_CALL

# Not the test plug-in, which records every call in a file.
PROGRAM = """
import concurrent.futures, os, grpc
from mesos.plugin.v1 import master_hook_pb2 as hook, master_hook_pb2_grpc, plugin_pb2, plugin_pb2_grpc

class Hook(plugin_pb2_grpc.PluginServicer, master_hook_pb2_grpc.MasterHookServicer):
    def Initialize(self, request, context):
        return plugin_pb2.InitializeResponse(contract_version=1, kinds=["HOOK"])

    def DecorateLaunchLabels(self, request, context):
        return hook.LaunchLabelsResponse(labels=dict(labels=[*request.task.labels.labels, dict(key="hook")]))

server = grpc.server(concurrent.futures.ThreadPoolExecutor(4))
plugin_pb2_grpc.add_PluginServicer_to_server(Hook(), server)
master_hook_pb2_grpc.add_MasterHookServicer_to_server(Hook(), server)
server.add_insecure_port("unix:" + os.environ["MESOS_PLUGIN_SOCKET"])
server.start()
server.wait_for_termination()
"""


class Launcher:
    """A master, a simulated agent, and a v1 scheduler that launches one task in each call."""

    def __init__(self, flags: dict[str, str]) -> None:
        self.master = OurMaster(flags=flags | {"allocation_interval": "1hrs"}).start()
        self.agent = SimAgent(self.master.address, cpus=LAUNCHES + 1, mem=64 * (LAUNCHES + 1)).register()
        self.scheduler = V1Scheduler(self.master.address, roles=["bench"], capabilities=MULTI).subscribe()
        self.calls, self.since = Connection(self.master.address), 0

    def launch(self, name: str) -> float:
        """Milliseconds until the response, which the master sends after the task has left for the agent."""
        offer = self.scheduler.offers(self.since)[0]
        self.since = self.scheduler.mark()
        launch = {"type": "LAUNCH", "launch": {"task_infos": [task(name, offer)]}}
        accept = {"offer_ids": [offer["id"]], "operations": [launch], "filters": NO_FILTER}
        body = json.dumps({"type": "ACCEPT", "framework_id": self.scheduler.framework["id"], "accept": accept}).encode()
        headers = {"Content-Type": "application/json", "Mesos-Stream-Id": self.scheduler.stream_id}
        started = time.perf_counter()
        self.calls.send("POST", self.scheduler.path, headers, body)
        response = self.calls.receive()
        took = time.perf_counter() - started
        assert response.status == 202, response
        self.scheduler.call("REVIVE")
        return took * 1000

    def close(self) -> None:
        self.calls.close()
        self.scheduler.close()
        self.agent.close()
        self.master.remove()


def hook_flags(program: pathlib.Path) -> dict[str, str]:
    program.write_text(f"#!{sys.executable}\nimport sys\nsys.path.insert(0, {str(stubs())!r})\n{PROGRAM}")
    program.chmod(0o755)
    module = {"name": "bench", "parameters": [{"key": "plugin_deadline", "value": "60secs"}]}
    return {"modules": modules({"file": str(program), "modules": [module]}), "hooks": "bench"}


def hook() -> int:
    directory = scratch("hook")
    program = directory / "hook"
    launchers: list[Launcher] = []
    try:
        launchers.append(Launcher({}))
        launchers.append(Launcher(hook_flags(program)))

        # The masters take turns, so that other load affects both alike.
        rounds, direct = [], []
        with direct_calls(program) as call:
            for number in range(LAUNCHES):
                rounds.append([launcher.launch(f"t{number}") for launcher in launchers])
                direct.append(call())

        last = launchers[1].agent.wait("RunTaskMessage", lambda run: run.task.name == f"t{LAUNCHES - 1}").task
        assert [label.key for label in last.labels.labels] == ["hook"], last
    finally:
        for launcher in launchers:
            launcher.close()
        shutil.rmtree(directory, ignore_errors=True)
    without, hooked = ((statistics.median(column), min(column)) for column in zip(*rounds, strict=True))
    added = (hooked[0] - without[0], hooked[1] - without[1])
    print(f"\nan ACCEPT with one task, until its response ({LAUNCHES} launches)\n{'median':>47}{'fastest':>11}")
    for what, figures in (("without hooks", without), ("with a label decorator in Python", hooked), ("the hook adds", added)):
        print(f"  {what:34}" + "".join(f"{figure:8.2f} ms" for figure in figures))
    return compare_with_direct(added[0], direct, MAX_MASTER_HOOK_TO_DIRECT_CALL)
