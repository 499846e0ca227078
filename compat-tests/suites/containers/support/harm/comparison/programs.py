"""What ordinary programs do with a volume. None of them knows which Mesos runs it."""

import dataclasses
from typing import Any

#: The user of a service, which only its files know.
SERVICE = 999
CONTAINERS = ("command", "pod", "image", "docker")
WITH_IMAGE = ("image", "docker")
#: Docker takes the user from the image, and not from the task.
WITH_USER = ("command", "pod", "image")


@dataclasses.dataclass(frozen=True)
class Mount:
    """A directory of the host. Its tree is `material.host_tree`, and not the machine's own."""

    host_path: str
    container_path: str
    mode: str = "RW"


@dataclasses.dataclass(frozen=True)
class Start:
    """One launch. The task prepares, looks at its files, writes a row, and waits for an order.

    It then looks and writes again. In the shell code, $DATA is the volume.
    """

    prepare: str = ""
    #: Where it writes its rows.
    place: str = "$DATA"
    #: What it looks at besides the volume.
    reads: tuple[str, ...] = ()
    #: What it does after its last row.
    finish: str = ""
    user: str = "root"
    drops_root: bool = False
    #: A key of `material.IMAGES`, for a container that has an image.
    image: str = "app-1"
    #: A key of `material.ARCHIVES`, which the task fetches.
    archive: str | None = None
    #: Whether the fetcher unpacks it.
    extract: bool = True
    mount: Mount | None = None
    #: The path of Docker's parameter `tmpfs`.
    tmpfs: str | None = None
    #: Whether it is killed repeatedly while it waits, and abandons its job at a second signal.
    is_worker: bool = False


type Starts = tuple[Start, ...]


@dataclasses.dataclass(frozen=True)
class Program:
    name: str
    starts: Starts
    containers: tuple[str, ...] = CONTAINERS


def twice(**fields: Any) -> Starts:
    return Start(**fields), Start(**fields)


def versions(field: str, first: str, second: str, **fields: Any) -> Starts:
    launches: list[dict[str, Any]] = [fields | {field: first}, fields | {field: second}]
    return tuple(Start(**one) for one in launches)


def monitor(mount: Mount, image: str, scratch: str, tmpfs: str | None = None) -> Starts:
    """It reads the host's files, and keeps scratch files in a `VOLUME` below them."""
    prepare = f"mkdir -p {scratch}; echo 1 >{scratch}/pid"
    reads = (mount.container_path,)
    return twice(prepare=prepare, reads=reads, image=image, mount=mount, tmpfs=tmpfs)


TAKE_SUBDIRECTORY = f"mkdir -p $DATA/db; chown {SERVICE}:{SERVICE} $DATA/db; chmod 700 $DATA/db"
#: The next launch has another user.
SHARE_ROWS = "umask 0"
ENTRYPOINTS = [
    Program("exits_with_3", twice(finish="exit 3")),
    Program(
        "takes_subdirectory", twice(prepare=TAKE_SUBDIRECTORY, place="$DATA/db", drops_root=True)
    ),
    Program("takes_volume", twice(prepare=f"chown -R {SERVICE} $DATA/", drops_root=True)),
    Program(
        "serves_roots_page",
        twice(
            prepare=f"echo page >$DATA/index.html; {TAKE_SUBDIRECTORY}",
            place="$DATA/db",
            drops_root=True,
        ),
    ),
    Program("has_user", twice(user="nobody"), WITH_USER),
    Program("changes_user", versions("user", "nobody", "daemon", prepare=SHARE_ROWS), WITH_USER),
    Program("becomes_root", versions("user", "nobody", "root"), WITH_USER),
    Program(
        "gains_entrypoint",
        (Start(user="nobody"), Start(TAKE_SUBDIRECTORY, "$DATA/db", drops_root=True)),
        WITH_USER,
    ),
]

IMAGES = [
    Program("new_image", versions("image", "app-1", "app-2", reads=("/opt/lib",)), WITH_IMAGE),
    # The image declares a VOLUME for its libraries, so that a mount above does not hide them.
    Program("new_libraries", versions("image", "libraries-1", "libraries-2"), WITH_IMAGE),
    # It relies on the owner of the image's empty directory.
    Program(
        "database_below_volume",
        twice(image="database", place="$DATA/db", drops_root=True),
        ("docker",),
    ),
]

COPY_CONFIGURATION = "cp conf/app.conf $DATA/"
ARCHIVES = [
    Program("same_archive", twice(archive="app-1")),
    Program("archive_with_new_file", versions("archive", "app-1", "app-1-plugin")),
    Program("new_archive", versions("archive", "app-1", "app-2")),
    Program("archive_with_first_rows", twice(archive="rows")),
    Program(
        "new_archive_beside_volume",
        versions("archive", "conf-1", "conf-2", prepare=COPY_CONFIGURATION, reads=("conf",)),
    ),
]


def unpacking(options: str) -> Starts:
    """With GNU tar, which replaces a link to a directory."""
    prepare = f"/usr/bin/tar -xf *.tar {options}"
    return versions("archive", "app-1", "app-2", extract=False, prepare=prepare)


CLEAR_CACHE = "rm -rf $DATA/cache; mkdir $DATA/cache; echo $LAUNCH >$DATA/cache/of-$LAUNCH"
LINK_RELEASE = "mkdir $DATA/release-$LAUNCH; ln -sfn release-$LAUNCH $DATA/current"
LINK_UPLOADS = "mkdir -p $DATA/uploads; ln -s $DATA/uploads uploads"
COMMANDS = [
    Program("unpacks_into_volume", unpacking("-C $DATA --strip-components=1")),
    Program("unpacks_over_volume", unpacking(""), ("command", "pod")),
    Program("clears_cache", twice(prepare=CLEAR_CACHE)),
    # A mount point cannot be removed. One launch, because a second one would delete its own rows.
    Program("clears_volume", (Start("rm -rf data || true; mkdir -p data"),), ("command", "pod")),
    Program("tidies_sandbox", twice(finish="[ ! -L data ] || rm -rf data"), ("command", "pod")),
    Program("links_release", twice(prepare=LINK_RELEASE, place="$DATA/current")),
    Program("links_into_volume", twice(prepare=LINK_UPLOADS, place="uploads")),
]

WORKERS = [Program("worker", twice(is_worker=True))]

RUN = (Mount("run", "/var/run"), "monitor-run", "/var/run/s6")
LOGS = (Mount("var/log", "/var/log"), "monitor-logs", "/var/log/monitor")
MONITORS = [
    # The Mesos containerizer of 1.11.0 follows the image's link /var/run on the host.
    Program("monitor_of_run", monitor(*RUN), ("docker",)),
    Program("monitor_of_logs", monitor(*LOGS), WITH_IMAGE),
    Program("monitor_with_tmpfs", monitor(*LOGS, tmpfs="/var/log/monitor"), ("docker",)),
    # The mount's source is on a disk, but the covered path is not.
    Program(
        "monitor_of_root", monitor(Mount(".", "/host"), "monitor-root", "/host/run/s6"), WITH_IMAGE
    ),
    Program(
        "reader_of_root", monitor(Mount(".", "/host", "RO"), "monitor-run", "/run/s6"), WITH_IMAGE
    ),
]

ALL = {one.name: one for one in ENTRYPOINTS + IMAGES + ARCHIVES + COMMANDS + WORKERS + MONITORS}
