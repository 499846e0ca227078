"""Runs tasks with task-processing and a stack of its executors: retries over time limits over logs over Mesos.

    task_processing_tasks.py MASTER ROLE TASKS

TASKS is a JSON object of task configurations by name. Prints, as JSON, how each ended and the lines that were read from its sandboxes."""

import json
import logging
import sys
from typing import Any

from task_processing.task_processor import TaskProcessor

master, role, tasks = sys.argv[1], sys.argv[2], json.loads(sys.argv[3])
logging.basicConfig(level=logging.INFO)
results: dict[str, dict[str, Any]] = {name: {"stdout": [], "stderr": []} for name in tasks}


def keep(task_id: str, line: str, stream: str) -> None:
    results[task_id.partition(".")[0]][stream].append(line)


processor = TaskProcessor()
processor.load_plugin(provider_module="task_processing.plugins.mesos")
mesos = processor.executor_from_config("mesos_task", {"mesos_address": master, "role": role})
logs = processor.executor_from_config("logging", {"downstream_executor": mesos, "handler": keep, "format_string": "{line}"})
limits = processor.executor_from_config("timeout", {"downstream_executor": logs})
executor = processor.executor_from_config("retrying", {"downstream_executor": limits, "retries": 0})
for name, configuration in tasks.items():
    executor.run(mesos.TASK_CONFIG_INTERFACE(name=name, **configuration))
while not all("end" in result for result in results.values()):
    event = executor.get_event_queue().get()
    if event.terminal:
        results[event.task_config.name].update(end=event.get("platform_type"), status=event.raw)
executor.stop()
print(json.dumps(results))
