"""The harm that each build is known to do. Any other harm fails a case.

Target upstream tests what this file says of Apache Mesos 1.11.0. The limits of Mesos in Rust are
those of docs/guides/volumes.md.
"""

from .cases import Case
from .scenario import Harm

APACHE = "upstream"
REFUSED_BY_APACHE = ("group", "task", "absolute", "linux")


def apache_mounts(case: Case) -> bool:
    if case.executor == "group":
        # The PARENT volume can have any path, because its isolator is another one.
        return case.isolators == "linux" and (case.holder == "executor" or case.path == "plain")
    return case.path == "plain" and case.executor != "custom_docker"


def we_mount(case: Case) -> bool:
    if (case.executor, case.holder) == ("custom_docker", "task"):
        return False
    return case.path != "absolute" or case.in_image


def lingerer(case: Case) -> str | None:
    """The writer that outlives the first task."""
    return {"none": None, "save": "first"}.get(case.habit, case.habit)


def writers(case: Case) -> dict[str, str]:
    """Each writer of the case, and the task that starts it."""
    found = {"first": "first", lingerer(case) or "first": "first"}
    return found | ({} if case.successor == "none" else {"second": "second"})


def launchers(case: Case, task: str, before: str, after: str) -> set[str]:
    """The builds that launch a task and its container."""
    if task == "first" or case.moment in ("never", "relaunched"):
        return {before}
    return {before, after} if case.successor == "same" else {after}


def unmounted(case: Case, before: str, after: str) -> set[Harm]:
    """Rows that miss the volume because it is not mounted. Only Mesos in Rust always warns."""
    harm = set()
    for writer, task in writers(case).items():
        if APACHE in launchers(case, task, before, after) and not apache_mounts(case):
            harm |= {Harm("missing", writer), Harm("silent", writer)}
        elif not we_mount(case):
            harm.add(Harm("missing", writer))
    return harm


def apache_sees_lingerer(case: Case, before: str, after: str) -> bool:
    """Whether Apache's agent runs while a process of an ended task has the volume open."""
    if not lingerer(case) or case.holder == "executor":
        return False

    ends_later = case.moment == "running" or (case.moment == "stopping" and case.habit != "save")
    return after == APACHE or (before == APACHE and not ends_later)


def by_lingerer(case: Case, after: str) -> set[Harm]:
    """Apache's agent gives the volume to the next task. If it cannot unmount the volume, it
    destroys the executor's container, with the sidecar and any task that has just arrived."""
    writer = lingerer(case)
    assert writer
    harm = {Harm("overlap", writer)}
    if case.isolators != "linux" or case.in_docker:
        return harm

    harm |= {Harm("ended", writer), Harm("failed", "sidecar")}
    if case.successor == "same":
        harm.add(Harm("failed", "second"))
    if case.habit == "save":
        savers = ["first", "second"] if after == APACHE else ["first"]
        harm |= {Harm(kind, saver) for kind in ("ended", "missing", "silent") for saver in savers}
    return harm


def refused(case: Case, before: str, after: str) -> set[Harm]:
    """Apache's agent refuses a task in a group whose own volume has an absolute path."""
    if (case.executor, case.holder, case.path, case.isolators) != REFUSED_BY_APACHE:
        return set()

    tasks = writers(case).values()
    return {Harm("failed", one) for one in tasks if APACHE in launchers(case, one, before, after)}


def lost_in_docker(case: Case, after: str) -> set[Harm]:
    """Apache's agent does not recover an executor in Docker that uses the HTTP API."""
    if case.executor != "custom_docker" or after != APACHE or case.agent == "stays":
        return set()

    victims = [*writers(case), "sidecar"]
    return {Harm(kind, one) for kind in ("ended", "failed", "missing", "silent") for one in victims}


def possible(case: Case, before: str, after: str) -> set[Harm]:
    harm = unmounted(case, before, after) | refused(case, before, after)
    harm |= lost_in_docker(case, after)
    if apache_sees_lingerer(case, before, after):
        harm |= by_lingerer(case, after)
    return harm


def certain_on_apache(case: Case) -> set[Harm]:
    """The part of the possible harm that does not depend on timing."""
    if refused(case, APACHE, APACHE):
        return {Harm("failed", "first")}
    if not apache_mounts(case):
        return {Harm("missing", "first")}

    writer = lingerer(case)
    if writer and (case.holder, case.isolators) == ("task", "default"):
        if (case.successor, case.recreated) == ("other", "no"):
            return {Harm("overlap", writer)}
    return set()
