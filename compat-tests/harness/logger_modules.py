"""Configures an agent's container logger: a plug-in, or a built-in module."""

import contextlib
import pathlib
from collections.abc import Iterator
from typing import Any

from .batch import Json
from .linux_agent import LinuxAgent, linux_agent
from .plugins import Plugin, modules
from .secret_tasks import built_in

PLUGIN_SOURCE = """
    def PrepareLogs(request, context):
        log = str(DIRECTORY / request.executor.executor_id.value)
        return dict(stdout=dict(command=["/bin/sh", "-c", 'echo $$ > $LOG.pid; exec cat >> $LOG'], environment={"LOG": log}))
"""


@contextlib.contextmanager
def agent_with_plugin(directory: pathlib.Path, flags: Json | None = None, **more: Any) -> Iterator[tuple[LinuxAgent, Plugin]]:
    plugin = Plugin(directory, "org_example_logger", ["CONTAINER_LOGGER"], PLUGIN_SOURCE, **more)
    with linux_agent(None, modules=modules(plugin), container_logger=plugin.name, **(flags or {})) as site:
        plugin.wait_ready(site.agent)
        yield site, plugin


def external(directory: pathlib.Path, first_line: str = "#!/bin/sh", **more: Any) -> dict[str, str]:
    """A logger that writes each stream, and its environment, to files in `directory`."""
    script = directory / "logger.sh"
    script.write_text(f"{first_line}\ncat /proc/$$/environ > {directory}/$MESOS_LOG_STREAM.env\nexec cat >> {directory}/$MESOS_LOG_STREAM\n")
    script.chmod(0o755)
    return built_in("container_logger", "org_apache_mesos_ExternalContainerLogger", external_logger_script=script, **more)


def journald_logger(**parameters: Any) -> dict[str, str]:
    return built_in("container_logger", "com_mesosphere_mesos_JournaldLogger", companion_dir="/opt/mesosphere/bin", **parameters)
