"""Builds the packages, and runs scripts on a disposable copy of this machine's file system."""

import os
import pathlib
import shutil
import subprocess

from . import privileges
from .cluster import REPOSITORY, plain_environment

PROGRAMS = ["mesos-master", "mesos-agent", "mesos", "mesos-execute", "mesos-local", "mesos-log", "mesos-preflight", "mesos-executor",
            "mesos-default-executor", "mesos-docker-executor", "mesos-containerizer", "mesos-fetcher", "mesos-io-switchboard",
            "mesos-cni-port-mapper", "mesos-tls-relay", "mesos-logrotate-logger", "mesos-tcp-connect", "libmesos.so",
            "mesos-strict-priority", "mesos-migrate", "mesos-plugin"]
# A copy of / that forgets what is written to it. The kernel's file systems are those of the machine.
COPY = """set -e
mount -t tmpfs none {root}
mkdir {root}/new {root}/work {root}/all
mount -t overlay overlay -o lowerdir=/,upperdir={root}/new,workdir={root}/work {root}/all
for directory in proc dev sys; do mount --rbind /$directory {root}/all/$directory; done
exec chroot {root}/all sh -ec "$0"
"""


def can_copy() -> bool:
    if not privileges.allowed(privileges.MOUNTS):
        return False
    return bool(shutil.which("dpkg-deb")) and "overlay" in open("/proc/filesystems").read()


def make(directory: pathlib.Path, programs: pathlib.Path, formats: str = "deb") -> str:
    made = subprocess.run([REPOSITORY / "scripts/package", directory], capture_output=True, text=True,
                          env=dict(os.environ, MESOS_BIN_DIR=str(programs), PACKAGE_COMPRESSION="none", PACKAGE_FORMATS=formats))
    assert made.returncode == 0, made
    return made.stdout.split()[-1]


def start(tmp_path: pathlib.Path, script: str) -> subprocess.Popen[str]:
    (tmp_path / "root").mkdir()
    return subprocess.Popen(["unshare", "--mount", "sh", "-c", COPY.format(root=tmp_path / "root"), script], text=True, env=plain_environment(),
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, start_new_session=True)
