"""Containers on CNI networks, and the host's interfaces and NAT rules."""

import pathlib
import shutil
import subprocess
from typing import Any

from .batch import Json
from .cgroups import why_not as why_no_cgroups

PLUGINS = pathlib.Path("/usr/lib/cni")


def why_not() -> str | None:
    missing = [name for name in ("ip", "iptables") if not shutil.which(name)] + [name for name in ("bridge", "ptp") if not (PLUGINS / name).exists()]
    return f"not installed: {', '.join(missing)} (scripts/test --ci installs it)" if missing else why_no_cgroups()


def ip(*arguments: Any) -> str:
    return subprocess.run(["ip", *map(str, arguments)], check=True, capture_output=True, text=True).stdout


def nat() -> str:
    return subprocess.run(["iptables", "-w", "-t", "nat", "-S"], check=True, capture_output=True, text=True).stdout


def container(*networks: Any, **more: Any) -> Json:
    infos = [{"name": one} if isinstance(one, str) else one for one in networks]
    return dict({"type": "MESOS", "network_infos": infos}, **more)


def addresses(status: Json) -> list[list[str]]:
    return [[a["ip_address"] for a in info["ip_addresses"]] for info in status["container_status"]["network_infos"]]
