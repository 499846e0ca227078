"""A task that works on Apache Mesos, and loses nothing there, gives the same result here, or it
fails before its command starts, with the cause and the remedy. REFUSALS lists those failures.

From the launch on at which Apache Mesos fails a task or loses a row, there is nothing to compare.
A task must then still run, and keep its rows. LOCKOUTS lists the exceptions to both rules.
"""

import dataclasses
import difflib
import re
from collections.abc import Iterator

from .histories import History
from .playback import Record, Result

APACHE = "upstream"


@dataclasses.dataclass(frozen=True)
class Failure:
    """A task that must fail here, although it runs on Apache Mesos."""

    name: str
    #: Each of these switches it off, in --disabled_guards. A refusal names the first.
    guards: tuple[str, ...]
    programs: tuple[str, ...]
    #: The pairs of a container and isolators.
    places: tuple[tuple[str, str], ...]
    #: Patterns of the cause and the remedy: in the status of a refusal, or in `stderr`.
    says: tuple[str, ...]
    #: Whether it needs a volume in which an earlier task has left files.
    is_relaunch: bool = False

    def concerns(self, history: History) -> bool:
        place = (history.container, history.isolators)
        is_on = history.disabled_guard not in self.guards
        return is_on and history.program.name in self.programs and place in self.places


IN_DOCKER = (("docker", "default"), ("docker", "linux"))
LINKED_POD = ("pod", "default")
REFUSALS = [
    Failure(
        "an image has files in a VOLUME that covers a persistent volume",
        guards=("lasting_volumes",),
        programs=("new_libraries",),
        places=IN_DOCKER,
        says=(r"/app/lib.*declares a VOLUME there, and has files", r"data/lib"),
    ),
    Failure(
        "a VOLUME covers a host directory on a disk",
        guards=("covered_host_paths", "lasting_volumes"),
        programs=("monitor_of_logs",),
        places=IN_DOCKER,
        says=(r"/var/log/monitor.*declares a VOLUME there", r"tmpfs="),
    ),
    Failure(
        "an archive would change a file of a volume",
        # Without this failure, other tasks' archives would overwrite their rows.
        guards=(),
        programs=("new_archive", "archive_with_first_rows"),
        # Elsewhere the volume hides the fetched files.
        places=(("command", "default"), ("command", "linux"), ("image", "linux"), LINKED_POD),
        says=(r"would change 'data/(app\.conf|rows)'", r"Remove the file from the archive"),
        is_relaunch=True,
    ),
]
#: These fail only in their command, because the agent cannot know what a command will do.
LOCKOUTS = [
    Failure(
        "a root task switches to a third user in another user's closed volume",
        guards=("private_directories",),
        programs=("gains_entrypoint",),
        places=(("command", "default"),),
        says=("Permission denied",),
        is_relaunch=True,
    ),
    # Apache Mesos runs this pod without its volume, and loses its rows.
    Failure(
        "a pod's volume has the files of another user",
        guards=(),
        programs=("changes_user", "gains_entrypoint"),
        places=(LINKED_POD,),
        says=("Permission denied",),
        is_relaunch=True,
    ),
]
FAILURES = REFUSALS + LOCKOUTS


def apache_does_harm(history: History) -> bool:
    """Whether a task fails or loses a row there. Any other history is compared line by line."""
    name, place = history.program.name, (history.container, history.isolators)
    if place == LINKED_POD:
        return True  # It runs without its volume.

    match name:
        case "database_below_volume":
            return True
        case "archive_with_first_rows":
            return history.case.executor == "command"
        case "unpacks_over_volume" | "clears_volume":
            return history.isolators == "default"
        case "has_user" | "changes_user" | "becomes_root" | "gains_entrypoint":
            return history.container == "pod"
    return False


def sound_launches(record: Record) -> int:
    """How many tasks in a row have done their work, and lost no row."""
    written: set[str] = set()
    for count, result in enumerate(record.results):
        written |= result.written
        if not result.is_done or written - result.rows:
            return count
    return len(record.results)


def of_reference(history: History, theirs: Record) -> Iterator[str]:
    """A comparison with a history that has gone wrong on Apache Mesos would show nothing."""
    does_harm = sound_launches(theirs) < len(theirs.results)
    if does_harm != apache_does_harm(history):
        yield f"Apache Mesos does {'unexpected' if does_harm else 'no'} harm"
    if any(result.said is None for result in theirs.results):
        yield "Apache Mesos does not start a task"


def of_refusal(failure: Failure, ours: Result, earlier: list[Result]) -> Iterator[str]:
    if ours.said is not None or ours.statuses[-1]["state"] != "TASK_FAILED":
        yield f"does not fail before its command, although {failure.name}"
        return

    flags = [f"--disabled_guards={guard} " for guard in failure.guards[:1]]
    for pattern in (*failure.says, *flags):
        if not re.search(pattern, ours.message):
            yield f"fails without /{pattern}/: {ours.message}"

    before = earlier[-1].files if earlier else []
    if changed := [line for line in set(ours.files) ^ set(before) if "leaves volume" in line]:
        yield f"fails, but changes the volume: {sorted(changed)}"


def of_lockout(failure: Failure, ours: Result) -> Iterator[str]:
    if ours.written or ours.statuses[-1]["state"] != "TASK_FAILED":
        yield f"does not fail before its first row, although {failure.name}"
    elif not all(re.search(pattern, ours.stderr) for pattern in failure.says):
        yield f"fails for another reason: {ours.message}"


def of_lines(theirs: Result, ours: Result) -> Iterator[str]:
    lines = difflib.unified_diff(theirs.lines(), ours.lines(), "Apache", "ours", n=1, lineterm="")
    if text := "\n".join(lines):
        yield f"has another result:\n{text}"


def of_rows(history: History, ours: Result, earlier: list[Result]) -> Iterator[str]:
    lost = (ours.written | (earlier[-1].rows if earlier else set())) - ours.rows
    # A command can cut itself off from a linked volume. Its status must then say so.
    is_told = "has replaced its link" in ours.message
    cuts_link = history.program.name in ("unpacks_over_volume", "clears_volume")
    if lost and not (cuts_link and (is_told or ours.ended_by == APACHE)):
        yield f"silently loses the rows {sorted(lost)}"


def of_work(theirs: Result, ours: Result, was_warned: bool) -> Iterator[str]:
    could_work = theirs.is_done or ours.written or ours.said is None
    # The check before a rollback may name a task instead.
    if could_work and not ours.is_done and not was_warned:
        yield f"does not finish its work: {ours.message}"


def failure_of(history: History, ours: Result, earlier: list[Result]) -> Failure | None:
    failure = next((one for one in FAILURES if one.concerns(history)), None)
    if not failure or ours.launched_by == APACHE:
        return None

    has_files = bool(earlier and earlier[-1].files)
    return failure if has_files or not failure.is_relaunch else None


def find(history: History, theirs: Record, record: Record) -> list[str]:
    """Each result that is neither the same as on Apache Mesos, nor a named failure."""
    found = list(of_reference(history, theirs))

    for index, (reference, ours) in enumerate(zip(theirs.results, record.results, strict=True)):
        earlier = record.results[:index]
        failure = failure_of(history, ours, earlier)

        if failure in REFUSALS:
            here = [*of_refusal(failure, ours, earlier)]
        elif failure:
            here = [*of_lockout(failure, ours), *of_rows(history, ours, earlier)]
        elif index < sound_launches(theirs):
            here = [*of_lines(reference, ours)]
        elif ours.launched_by != APACHE:
            here = [*of_work(reference, ours, record.was_warned), *of_rows(history, ours, earlier)]
        else:
            here = []

        found += [f"launch {index + 1} {text}" for text in here]
        if failure:
            break  # From here on, the two volumes have different rows.

    # Apache Mesos from PyPI runs our executors, so a second signal would be in both records.
    if any("got signal 2" in (result.said or []) for result in record.results):
        found.append("one stop has sent the worker two signals")
    return found
