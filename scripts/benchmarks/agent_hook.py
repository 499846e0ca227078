"""What an agent hook adds to a launch: the round trip of its call, as the agent measures it."""

import shutil
import statistics
import sys
from collections.abc import Callable

from harness import http
from harness.cluster import Daemon, scratch
from harness.module_agent import Node
from harness.plugins import modules, stubs

from .direct_call import LAUNCHES, compare_with_direct, direct_calls
from .limits import MAX_AGENT_HOOK_TO_DIRECT_CALL

# The test plug-in would record every call in a file.
PROGRAM = """
import concurrent.futures, os, grpc
from mesos.plugin.v1 import agent_hook_pb2, agent_hook_pb2_grpc, plugin_pb2, plugin_pb2_grpc

class Labeler(plugin_pb2_grpc.PluginServicer, agent_hook_pb2_grpc.AgentHookServicer):
    def Initialize(self, request, context):
        return plugin_pb2.InitializeResponse(contract_version=1, kinds=["HOOK"])

    def DecorateRunTaskLabels(self, request, context):
        return agent_hook_pb2.RunTaskLabelsResponse(labels=dict(labels=[*request.task.labels.labels, dict(key="hook")]))

server = grpc.server(concurrent.futures.ThreadPoolExecutor(4))
plugin_pb2_grpc.add_PluginServicer_to_server(Labeler(), server)
agent_hook_pb2_grpc.add_AgentHookServicer_to_server(Labeler(), server)
server.add_insecure_port("unix:" + os.environ["MESOS_PLUGIN_SOCKET"])
server.start()
server.wait_for_termination()
"""


def round_trips(node: Node, call: Callable[[], float]) -> tuple[list[float], list[float]]:
    """Milliseconds from the metrics before and after each launch, and of direct calls."""
    def totals() -> tuple[float, float]:
        metrics = http.get_json(node.agent.address, "/metrics/snapshot")
        return metrics["plugins/bench/calls"], metrics["plugins/bench/call_seconds"]
    times, direct = [], []
    for number in range(LAUNCHES):
        calls, seconds = totals()
        node.run(f"t{number}", "true", "TASK_FINISHED")
        later_calls, later_seconds = totals()
        # The first launches also find out which methods the program lacks.
        if later_calls == calls + 1:
            times.append((later_seconds - seconds) * 1000)
            direct.append(call())
    return times, direct


def agent_hook() -> int:
    directory = scratch("agent-hook")
    program = directory / "labeler"
    program.write_text(f"#!{sys.executable}\nimport sys\nsys.path.insert(0, {str(stubs())!r})\n{PROGRAM}")
    program.chmod(0o755)
    libraries = modules({"file": str(program), "modules": [{"name": "bench"}]})
    daemons: list[Daemon] = []
    try:
        node = Node(daemons.append, environment={"LIBPROCESS_METRICS_SNAPSHOT_ENDPOINT_RATE_LIMIT": ""}, modules=libraries, hooks="bench")
        with direct_calls(program) as call:
            times, direct = round_trips(node, call)
        node.end()
    finally:
        for daemon in reversed(daemons):
            daemon.remove()
        shutil.rmtree(directory, ignore_errors=True)
    median = statistics.median(times)
    print(f"\na label decorator in Python ({len(times)} launches): median {median:.2f} ms, fastest {min(times):.2f} ms")
    return compare_with_direct(median, direct, MAX_AGENT_HOOK_TO_DIRECT_CALL)
