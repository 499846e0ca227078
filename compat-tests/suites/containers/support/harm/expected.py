"""The harm that each build may do. Any other harm fails a case.

Target upstream tests what this file says of Apache Mesos 1.11.0. Mesos in Rust has one rule: a task
gets its volume, or it is refused before it starts.
"""

from .cases import Case, Launch
from .scenario import Harm

APACHE = "upstream"


def apache_mounts(case: Case, launch: Launch) -> bool:
    if launch.executor == "group":
        # The PARENT volume can have any path, because its isolator is another one.
        return case.isolators == "linux" and (launch.holder == "executor" or launch.path == "plain")
    return launch.path == "plain" and launch.executor != "custom_docker"


def apache_refuses(case: Case, launch: Launch) -> bool:
    if launch.has_file_at_path:
        return (launch.path, case.isolators) == ("plain", "default")
    shape = (launch.executor, launch.holder, launch.path, case.isolators)
    if shape == ("group", "task", "nested", "linux"):
        # Instead of the volume, the task gets a directory of root in its executor's sandbox.
        # Another user cannot create a file there, and only a predecessor's executor has one.
        return launch.user != "root" and case.successor == "other"
    return shape == ("group", "task", "absolute", "linux")


def we_mount(case: Case, launch: Launch) -> bool:
    """What the image has at the path plays no part."""
    if launch.has_file_at_path:
        return (launch.path, case.isolators) == ("plain", "linux")
    if (launch.executor, launch.holder) == ("custom_docker", "task"):
        return False
    return launch.path != "absolute" or launch.in_image


def lingerer(case: Case) -> str | None:
    """The writer that outlives the first task."""
    return {"none": None, "save": "first"}.get(case.habit, case.habit)


def writers(case: Case) -> dict[str, str]:
    """Each writer of the case, and the task that starts it."""
    found = {"first": "first", lingerer(case) or "first": "first"}
    return found | ({} if case.successor == "none" else {"second": "second"})


def launcher(case: Case, task: str, before: str, after: str) -> str:
    return before if task == "first" or case.moment in ("never", "relaunched") else after


def by_apache(case: Case, task: str, writer: str) -> set[Harm]:
    launch = case.launch(task)
    if apache_refuses(case, launch):
        # A failed update destroys the executor's container.
        return {Harm("failed", one) for one in [task, *["sidecar"] * launch.has_file_at_path]}
    if apache_mounts(case, launch):
        return set()
    return {Harm(kind, writer) for kind in ("missing", "blind")}


def by_us(case: Case, task: str, before: str) -> set[Harm]:
    # An executor that Apache Mesos started without the volume keeps its own files at that path.
    launch = case.launch(task)
    is_inherited = launch.is_custom and (task, case.successor, before) == ("second", "same", APACHE)
    is_covered = is_inherited and not apache_mounts(case, case.launch("first"))
    return set() if we_mount(case, launch) and not is_covered else {Harm("refused", task)}


def by_launches(case: Case, before: str, after: str) -> set[Harm]:
    harm = set()
    for writer, task in writers(case).items():
        if launcher(case, task, before, after) == APACHE:
            harm |= by_apache(case, task, writer)
        else:
            harm |= by_us(case, task, before)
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
    if case.isolators != "linux" or case.launch("first").in_docker:
        return harm

    harm |= {Harm("ended", writer), Harm("failed", "sidecar")}
    if case.successor == "same":
        harm.add(Harm("failed", "second"))
    if case.habit == "save":
        savers = ["first", "second"] if after == APACHE else ["first"]
        harm |= {Harm(kind, saver) for kind in ("ended", "missing") for saver in savers}
    return harm


def lost_in_docker(case: Case, after: str) -> set[Harm]:
    """Apache's agent does not recover an executor in Docker that uses the HTTP API.

    The agents of these cases kill no orphans, so that executor runs on. If it subscribes before the
    next run with its ID, it gets that run's task.
    """
    if case.executor != "custom_docker" or after != APACHE or case.agent == "stays":
        return set()

    victims = [*writers(case), "sidecar"]
    return {Harm(kind, one) for kind in ("ended", "failed", "missing") for one in victims}


def possible(case: Case, before: str, after: str) -> set[Harm]:
    harm = by_launches(case, before, after) | lost_in_docker(case, after)
    if apache_sees_lingerer(case, before, after):
        harm |= by_lingerer(case, after)
    return harm


def certain_on_apache(case: Case) -> set[Harm]:
    """The part of the possible harm that does not depend on timing."""
    first, second = case.launch("first"), case.launch("second")
    if apache_refuses(case, first):
        return {Harm("failed", "first")}
    if not apache_mounts(case, first):
        return {Harm("missing", "first")}

    writer = lingerer(case)
    if case.change != "nothing" and not writer:
        if apache_refuses(case, second):
            return {Harm("failed", "second")}
        if not apache_mounts(case, second):
            return {Harm("blind", "second")}

    if writer and (case.holder, case.isolators) == ("task", "default"):
        if (case.successor, case.recreated) == ("other", "no"):
            return {Harm("overlap", writer)}
    return set()
