"""Turns a job into shell scripts, and runs them."""

import os
import pathlib
import re
import shlex
import signal
import subprocess

from .table import ROOT, Job

BUILD = "cargo build --release --workspace --locked --lib --bins --examples"
LAST_RELEASE = "scripts/internal/build-last-release"
#: The exit status of a command that cannot run on this machine.
SKIPPED = 77
#: How long a stopped job has to end its daemons and remove its mounts.
CLEAN_UP_SECONDS = 120
#: With the trap, a stopped shell waits for its command to clean up.
HEADER = "#!/usr/bin/env bash\nset -eo pipefail\ntrap 'exit 143' TERM"
FAILURE = re.compile(r"FAILED[: ](?!suites/)|\w+: [1-9]\d* of \d+ cases failed")


def commit() -> str:
    command = ["git", "describe", "--always", "--exclude=*", "--dirty= with uncommitted changes"]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True).stdout.strip()


def build() -> list[str]:
    return [] if "MESOS_BIN_DIR" in os.environ else [BUILD]


def selection(job: Job) -> str:
    return f"--tier={job.tier} --suite={','.join(job.suites)}"


def downloads(job: Job) -> list[str]:
    """Some suites have a network of their own, and the guest has none."""
    return [LAST_RELEASE, f"compat-tests/run --set-up {selection(job)}"] if job.suites else []


def preparation(job: Job) -> list[str]:
    """The job's own commands come first, because they may refuse the machine."""
    return [*job.set_up, *build(), *downloads(job)]


def check(job: Job) -> list[str]:
    """The commands that run the job."""
    if not job.suites:
        return [job.command]
    return [f"COMPAT_RELEASED=$({LAST_RELEASE}) {job.command} {selection(job)}"]


def script(job: Job, seed: int, directory: pathlib.Path, commands: list[str]) -> str:
    """The commands with the job's variables. `directory` receives the reports."""
    built = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", "target"), "release")
    variables = {
        "MESOS_BIN_DIR": str(ROOT / os.environ.get("MESOS_BIN_DIR", built)),
        "REPORTS": str(directory),
        "GUEST_OUTPUT": str(directory),
        "SEED": str(seed),
        "COMPAT_SEED": str(seed),
    } | job.environment
    exports = [f"export {name}={shlex.quote(text)}" for name, text in variables.items()]
    return "\n".join([HEADER, f"cd {shlex.quote(str(ROOT))}", *exports, *commands, ""])


def stop(process: subprocess.Popen[bytes]) -> None:
    os.killpg(process.pid, signal.SIGTERM)
    try:
        process.wait(CLEAN_UP_SECONDS)
    except subprocess.TimeoutExpired:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def execute(text: str, log: pathlib.Path, seconds: float | None = None) -> int | None:
    """Runs a script, and appends its output to the log.

    Returns its exit status, or None if it was stopped because the seconds had passed.
    """
    log.parent.mkdir(parents=True, exist_ok=True)
    # An interrupt between the start and the `try` would leave the script running.
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT, signal.SIGTERM, signal.SIGHUP})
    with log.open("ab") as output:
        process = subprocess.Popen(
            ["bash", "-c", text],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
            preexec_fn=lambda: signal.pthread_sigmask(signal.SIG_SETMASK, mask),
        )
    try:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)
        return process.wait(seconds)
    except subprocess.TimeoutExpired:
        return None
    finally:
        if process.poll() is None:
            stop(process)


def last_line(log: pathlib.Path) -> str:
    return log.read_text(errors="replace").strip().rpartition("\n")[2].strip()[:200]


def failures(log: pathlib.Path) -> list[str]:
    """What the log names as failed, also if its run has not ended."""
    lines = log.read_text(errors="replace").splitlines()
    return [line[:200] for line in lines if FAILURE.match(line)]
