"""Two releases of each server's image, made of this machine's packages."""

import pathlib
import pwd
import shlex
import shutil

from harness import dockerd
from harness.images import layer

from .catalog import PATH, SERVERS, Server

ENTRYPOINTS = pathlib.Path(__file__).with_name("entrypoints")
RELEASES = ("release1", "release2")


def make_base(server: type[Server]) -> str:
    """As in the usual images, the data directory is empty, and belongs to the server's user."""
    name, user = f"compat/{server.name}", pwd.getpwnam(server.user)
    dockerd.make_image(f"{name}-files", [*server.programs, "/usr/bin/setpriv"], server.trees)

    entrypoint = shlex.quote((ENTRYPOINTS / server.name).read_text())
    setup = f"""set -e
        printf '%s\\n' root:x:0:0::/: {user.pw_name}:x:{user.pw_uid}:{user.pw_gid}::/: >/etc/passwd
        printf '%s\\n' root:x:0: {user.pw_name}:x:{user.pw_gid}: >/etc/group
        printf %s {entrypoint} >/entrypoint
        chmod 755 /entrypoint
        chmod 1777 /tmp
        mkdir -p {server.data}
        chown {user.pw_uid}:{user.pw_gid} {server.data}"""
    variables = f"ENV PATH={PATH} DATA={server.data} RELEASE_FILE=/release"
    layer(name, f"{name}-files", setup, variables)
    return name


def make(directory: pathlib.Path) -> None:
    """Docker gets SERVER-RELEASE. The directory gets its archive, and for tasks without an image
    the entrypoints and a file for each release."""
    shutil.copytree(ENTRYPOINTS, directory, dirs_exist_ok=True)
    for release in RELEASES:
        (directory / release).write_text(release)

    for server in SERVERS:
        base = make_base(server)
        for release in RELEASES:
            name = f"{server.name}-{release}"
            changes = [f"VOLUME {server.data}", 'ENTRYPOINT ["/entrypoint"]', 'CMD ["serve"]']
            layer(name, base, f"echo {release} >/release", *changes)
            dockerd.docker("save", "-o", str(directory / f"{name}.tar"), f"{name}:latest")
