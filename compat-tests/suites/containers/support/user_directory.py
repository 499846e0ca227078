"""A directory service, such as LDAP, that has the user `ann` and can fail or hang.

It is an NSS module that only the agent's mount namespace has.
"""

import pathlib
import shlex
import subprocess

UID, GID, GROUP = 20001, 20002, 20003
MODULE = r"""
#include <errno.h>
#include <nss.h>
#include <pwd.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static int is_down(int *error) {
    while (access(STATE "/hangs", F_OK) == 0) usleep(100000);
    *error = ENOENT;
    return access(STATE "/fails", F_OK) == 0;
}

enum nss_status _nss_mock_getpwuid_r(uid_t uid, struct passwd *user, char *buffer, size_t size,
                                     int *error) {
    if (is_down(error)) return NSS_STATUS_UNAVAIL;
    if (uid != UID) return NSS_STATUS_NOTFOUND;
    *user = (struct passwd){"ann", "x", UID, GID, "", "/", "/bin/sh"};
    return NSS_STATUS_SUCCESS;
}

enum nss_status _nss_mock_getpwnam_r(const char *name, struct passwd *user, char *buffer,
                                     size_t size, int *error) {
    return _nss_mock_getpwuid_r(strcmp(name, "ann") ? 0 : UID, user, buffer, size, error);
}

enum nss_status _nss_mock_initgroups_dyn(const char *name, gid_t group, long *start, long *size,
                                         gid_t **groups, long limit, int *error) {
    if (is_down(error)) return NSS_STATUS_UNAVAIL;
    if (access(STATE "/once", F_OK) == 0 && mkdir(STATE "/answered", 0777) != 0) {
        while (access(STATE "/once", F_OK) == 0) usleep(100000);
    }
    if (strcmp(name, "ann") || *start == *size) return NSS_STATUS_NOTFOUND;
    (*groups)[(*start)++] = GROUP;
    return NSS_STATUS_SUCCESS;
}
"""


def libc_directory() -> pathlib.Path:
    maps = pathlib.Path("/proc/self/maps").read_text().split()
    return next(pathlib.Path(word) for word in maps if "/libc.so" in word).resolve().parent


def install(state: pathlib.Path) -> list[str]:
    """Returns a prefix for the agent's command. Lookups fail while `state` has the file `fails`,
    and hang while it has `hangs`. While it has `once`, all lookups of groups but the first hang.
    Every user must be able to enter `state`."""
    modules = state / "modules"
    modules.mkdir()
    values = {"STATE": f'"{state}"', "UID": UID, "GID": GID, "GROUP": GROUP}
    compiler = ["cc", "-shared", "-fPIC", "-x", "c", "-", "-o", f"{modules}/libnss_mock.so.2"]
    compiler += [f"-D{name}={value}" for name, value in values.items()]
    subprocess.run(compiler, input=MODULE, text=True, check=True)

    configuration = state / "nsswitch.conf"
    configuration.write_text("passwd: files mock\ngroup: files mock\nhosts: files dns\n")
    libraries = str(libc_directory())
    mounts = [
        ["mount", "--make-rshared", "/"],
        ["mount", "-t", "overlay", "-o", f"lowerdir={modules}:{libraries}", "none", libraries],
        ["mount", "--bind", str(configuration), "/etc/nsswitch.conf"],
    ]
    script = " && ".join([*map(shlex.join, mounts), 'exec "$@"'])
    return ["unshare", "--mount", "--propagation=private", "sh", "-c", script, "sh"]
