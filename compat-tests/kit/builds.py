"""Tells Apache Mesos from Mesos in Rust. Both report the version 1.11.0."""

import pathlib
import re
import subprocess

from harness import http

from .masters import UNANSWERED

APACHE = "Apache Mesos"
RUST = "Mesos in Rust"
#: Every release of Mesos in Rust has this page, and no other Mesos does. It needs no credentials.
RUST_PAGE = "/help/metrics/prometheus"


def rust(release: re.Match[str] | None) -> str:
    return f"{RUST} {release[1] if release else '(release unknown)'}"


def of_daemon(address: str, version: str) -> str:
    """ACLs or firewall rules can hide either endpoint, which must not stop the run."""
    unknown = f"an unknown build of Mesos {version}"
    try:
        page = http.get(address, RUST_PAGE)
        if page.status in (400, 404):
            return f"{APACHE} {version}"
        metrics = http.get(address, "/metrics/prometheus")
    except UNANSWERED:
        return unknown
    release = re.search(r'^mesos_build_info\{.*\brelease="([\w.+-]+)"', metrics.text, re.MULTILINE)
    return rust(release) if release or page.status == 200 else unknown


def of_program(program: pathlib.Path) -> str:
    """Mesos in Rust adds a line on standard error to the output of --version."""
    try:
        result = subprocess.run([program, "--version"], capture_output=True, text=True, errors="replace", timeout=60, check=True)
        version = result.stdout.split()[-1]
    except (OSError, subprocess.SubprocessError, IndexError):
        return "an unknown build"
    if RUST in result.stderr:
        return rust(re.search(rf"{RUST} (\d[\w.+-]*)", result.stderr))
    return f"{APACHE} {version}"


def of_directory(directory: pathlib.Path) -> str:
    agent = directory / "mesos-agent"
    return describe(of_program(directory / "mesos-master"), of_program(agent) if agent.exists() else None)


def describe(master: str, agent: str | None) -> str:
    return master if agent in (None, master) else f"{master} on the master, {agent} on the agent"
