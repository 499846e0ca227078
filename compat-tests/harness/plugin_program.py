"""The body of every test plug-in. `plugins.Plugin` copies it into a program, followed by a call of `main`."""
import concurrent.futures
import importlib
import json
import os
import pathlib
import sys
import time
from collections.abc import Callable
from typing import Any

import grpc
from google.protobuf import json_format, message_factory


def append(path: pathlib.Path, **record: Any) -> None:
    with open(path, "ab", buffering=0) as file:
        file.write(json.dumps(record).encode() + b"\n")


def module(context: Any) -> str:
    return dict(context.invocation_metadata())["mesos-module"]


def behavior(directory: pathlib.Path, names: list[str]) -> str:
    files = [directory / f"behavior-{name}" for name in names]
    return next((file.read_text() for file in files if file.exists()), "work")


def handler(method: Any, functions: dict[str, Any], directory: pathlib.Path) -> Callable[[Any, Any], bytes]:
    names = [f"{method.containing_service.name}_{method.name}", method.name]
    function = next((functions[name] for name in names if name in functions), None)
    response = message_factory.GetMessageClass(method.output_type)

    def handle(request: Any, context: Any) -> bytes:
        # Read first: a test that sees the call and then changes the behavior must not affect this call.
        chosen = behavior(directory, names)
        append(directory / "calls.jsonl", names=names, request=json_format.MessageToDict(request, preserving_proto_field_name=True))
        if method.name == "Initialize":
            functions["PARAMETERS"][request.module] = {parameter.key: parameter.value for parameter in request.parameters}
        while chosen == "hang":
            if not context.is_active():
                return b""
            time.sleep(0.05)
            chosen = behavior(directory, names)
        if chosen == "crash":
            os._exit(70)
        if chosen == "nonsense":
            return b"\xff\xff\xff this is not protobuf"
        if chosen == "oversized":
            return b"\xfa\x7f\x80\x80\xc0\x08" + bytes(17 << 20)  # one unknown field of 17 MB
        if chosen == "reject":
            context.abort(grpc.StatusCode.FAILED_PRECONDITION, "rejected by the test")
        if chosen == "unimplemented" or function is None:
            raise context.abort(grpc.StatusCode.UNIMPLEMENTED, "not implemented")
        answer = function(request, context)
        if answer is None or isinstance(answer, dict):
            answer = response(**(answer or {}))
        return answer if isinstance(answer, bytes) else answer.SerializePartialToString()
    return handle


def main(stubs: str, directory: str, kinds: list[str], version: int, source: str) -> None:
    home = pathlib.Path(directory)
    append(home / "starts.jsonl", pid=os.getpid(), version=version)
    sys.path[0] = stubs
    known: dict[str, dict[str, str]] = {}
    functions: dict[str, Any] = dict(grpc=grpc, os=os, time=time, DIRECTORY=home, PARAMETERS=known, module=module,
                     parameters=lambda context: known[module(context)],
                     Initialize=lambda request, context: dict(contract_version=1, kinds=kinds))
    exec(compile(source, "<the test's source>", "exec"), functions)
    options = functions.get("OPTIONS", {"grpc.max_receive_message_length": -1})
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(functions.get("WORKERS", 64)), options=list(options.items()))
    for file in pathlib.Path(stubs, "mesos/plugin/v1").glob("*_pb2.py"):
        for service in importlib.import_module(f"mesos.plugin.v1.{file.stem}").DESCRIPTOR.services_by_name.values():
            methods = {method.name: grpc.unary_unary_rpc_method_handler(
                handler(method, functions, home), message_factory.GetMessageClass(method.input_type).FromString) for method in service.methods}
            server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler(service.full_name, methods)])
    server.add_insecure_port("unix:" + os.environ["MESOS_PLUGIN_SOCKET"])
    server.start()
    server.wait_for_termination()
