"""The host's user directory and DNS server, which can fail or hang. Needs a mount namespace."""

import contextlib
import pathlib
import socket
import subprocess
import threading
from collections.abc import Iterator

#: Only the directory knows this user. Local users, such as root, wait only for its groups.
USER = "ann"
LOOKUPS_FAIL = pathlib.Path("/run/user-lookups-fail")
LOOKUPS_HANG = pathlib.Path("/run/user-lookups-hang")
LOOKUPS_ARE_SLOW = pathlib.Path("/run/user-lookups-are-slow")
#: Gets one byte for each slow lookup of a user's groups.
SLOW_LOOKUPS = pathlib.Path("/run/slow-lookups")
DNS_HANGS = pathlib.Path("/run/dns-hangs")
NAME_SERVER = "127.0.0.53"

NSS_MODULE = """
#include <errno.h>
#include <fcntl.h>
#include <nss.h>
#include <pwd.h>
#include <string.h>
#include <unistd.h>

static enum nss_status answer(int is_known, struct passwd *user, int *error) {
    while (access(LOOKUPS_HANG, F_OK) == 0) usleep(200000);
    *error = ENOENT;
    if (access(LOOKUPS_FAIL, F_OK) == 0) return NSS_STATUS_UNAVAIL;
    if (!is_known) return NSS_STATUS_NOTFOUND;

    *user = (struct passwd){USER, "x", 20001, 20001, "", "/", "/bin/sh"};
    return NSS_STATUS_SUCCESS;
}

enum nss_status _nss_directory_getpwnam_r(
        const char *name, struct passwd *user, char *buffer, size_t size, int *error) {
    return answer(strcmp(name, USER) == 0, user, error);
}

enum nss_status _nss_directory_getpwuid_r(
        uid_t uid, struct passwd *user, char *buffer, size_t size, int *error) {
    return answer(uid == 20001, user, error);
}

/* Any user can be in a group of the directory, so local users wait for this too. */
enum nss_status _nss_directory_initgroups_dyn(
        const char *name, gid_t own, long *count, long *size, gid_t **all, long most, int *error) {
    if (access(LOOKUPS_ARE_SLOW, F_OK) != 0) return NSS_STATUS_NOTFOUND;

    int record = open(SLOW_LOOKUPS, O_WRONLY | O_APPEND);
    write(record, ".", 1);
    close(record);
    sleep(5);
    return NSS_STATUS_UNAVAIL;
}
"""


def compile_library(source: str, path: pathlib.Path, **texts: object) -> None:
    """Each of `texts` becomes a macro for a string."""
    macros = [f'-D{name}="{text}"' for name, text in texts.items()]
    command = ["gcc", "-shared", "-fPIC", *macros, "-x", "c", "-", "-o", str(path)]
    subprocess.run(command, input=source, text=True, check=True)


def make_private(directory: pathlib.Path) -> None:
    """Later changes to the directory go to /run, and only this mount namespace sees them."""
    upper, work = (pathlib.Path("/run", f"{directory.name}-{part}") for part in ("upper", "work"))
    upper.mkdir()
    work.mkdir()

    options = f"lowerdir={directory},upperdir={upper},workdir={work}"
    subprocess.run(["mount", "-t", "overlay", "-o", options, "none", directory], check=True)


def replace(name: str, text: str) -> None:
    path = pathlib.Path("/etc", name)
    path.unlink(missing_ok=True)  # It may be a link to a file of the machine.
    path.write_text(text)


def install() -> None:
    """Call this after mounting a private /run."""
    mapped = pathlib.Path("/proc/self/maps").read_text().split()
    libraries = pathlib.Path(next(word for word in mapped if "/libc.so" in word)).parent
    make_private(libraries)
    make_private(pathlib.Path("/etc"))

    module = libraries / "libnss_directory.so.2"
    switches = {"LOOKUPS_FAIL": LOOKUPS_FAIL, "LOOKUPS_HANG": LOOKUPS_HANG}
    switches |= {"LOOKUPS_ARE_SLOW": LOOKUPS_ARE_SLOW, "SLOW_LOOKUPS": SLOW_LOOKUPS}
    compile_library(NSS_MODULE, module, USER=USER, **switches)
    replace("nsswitch.conf", "passwd: files directory\ngroup: files directory\nhosts: files dns\n")
    SLOW_LOOKUPS.touch()
    SLOW_LOOKUPS.chmod(0o666)

    # The machine's own name is also resolved through DNS.
    replace("hosts", "127.0.0.1 localhost\n")
    replace("resolv.conf", f"nameserver {NAME_SERVER}\n")
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind((NAME_SERVER, 53))
    threading.Thread(target=serve_dns, args=(server,), daemon=True).start()


def serve_dns(server: socket.socket) -> None:
    while True:
        query, client = server.recvfrom(512)
        if not DNS_HANGS.exists():
            server.sendto(dns_response(query), client)


def dns_response(query: bytes) -> bytes:
    """Every name has the IPv4 address 127.0.0.1, and no other record."""
    question = query[12 : query.index(0, 12) + 5]
    wants_address = question[-4:-2] == b"\0\1"

    header = query[:2] + bytes.fromhex(f"8180 0001 {wants_address:04x} 0000 0000")
    address = bytes.fromhex("c00c 0001 0001 00000000 0004 7f000001")
    return header + question + (address if wants_address else b"")


@contextlib.contextmanager
def switched_on(switch: pathlib.Path) -> Iterator[None]:
    switch.touch()
    yield
    switch.unlink()
