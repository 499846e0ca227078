"""What the executors and the fetcher of 1.11.0 do. Genuine agents here run ours, so a comparison alone would not show a mistake in them."""

from harness.batch import Json

from .cases import IMAGE_USERS, USERS, Case


def uid(case: Case) -> int:
    """Docker uses the image's USER and ignores the task's user (src/docker/docker.cpp); the Mesos containerizer does the opposite."""
    return IMAGE_USERS[case.image] if case.containerizer == "docker" else USERS[case.user][2]


def is_locked_out_upstream(case: Case) -> bool:
    """In 1.11.0 a Docker image's USER cannot use another user's sandbox: see docs/differences.md."""
    return uid(case) not in (0, USERS[case.user][2])


def fails_upstream(case: Case) -> bool:
    """Tasks that 1.11.0 cannot run to their end: see docs/differences.md."""
    cannot_reach_sandbox = (case.executor, case.user) == ("group", "command_user") and (case.uris != "no_uri" or case.image == "no_image")
    is_not_recovered = (case.containerizer, case.executor) == ("docker", "custom") and case.restart != "no_restart"
    return cannot_reach_sandbox or is_not_recovered


def statuses(case: Case) -> list[tuple[str, bool | None]]:
    """State and health. Only changes of health are reported (src/checks/health_checker.cpp). Without the terminal status."""
    found: list[tuple[str, bool | None]] = [] if case.executor == "custom" else [("TASK_STARTING", None)]
    found.append(("TASK_RUNNING", None))
    if case.check != "no_check":
        found.append(("TASK_RUNNING", True))
    if case.end == "unhealthy":
        found.append(("TASK_RUNNING", False))
    if case.end in ("kill", "kill_ignored", "unhealthy") and case.executor != "custom":
        found.append(("TASK_KILLING", None))
    return found


def terminal(case: Case) -> Json:
    """From `reaped` in src/launcher/executor.cpp, `waited` in default_executor.cpp, and `_reaped` in src/docker/executor.cpp."""
    state = {"exit_0": "TASK_FINISHED", "exit_3": "TASK_FAILED", "signal": "TASK_FAILED"}.get(case.end, "TASK_KILLED")
    status: Json = {"state": state, "source": "SOURCE_EXECUTOR"}
    subject, killed = ("Container", "exited with status 137") if case.containerizer == "docker" else ("Command", "terminated with signal Killed")
    if case.executor != "custom":
        how = {"exit_3": "exited with status 3", "signal": killed, "kill_ignored": killed}.get(case.end, "exited with status 0")
        status["message"] = f"{subject} {how}"
    if case.end == "unhealthy":
        status["healthy"] = False
    return status


def first_lines(case: Case) -> list[str]:
    return [
        f"uid {uid(case)}",
        f"image {'none' if case.image == 'no_image' else case.image}",
        f"uri {'none' if case.uris == 'no_uri' else 'fetched'}",
        "sandbox writable",
        f"seed {'seeded' if case.volume in ('host_rw', 'host_ro', 'secret', 'image_volume') else 'none'}",
    ]


def fetched_modes(case: Case) -> dict[str, str]:
    """From src/launcher/fetcher.cpp: an executable gets mode 0755, and a cached archive is extracted without being copied."""
    if case.uris == "no_uri":
        return {}
    modes = {"app": "drwxr-xr-x", "app/payload": "-rwxr-xr-x" if case.uris == "executable" else "-rw-r--r--"}
    return modes | ({"app.tgz": "-rw-r--r--"} if case.uris == "archive" else {})
