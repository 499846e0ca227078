"""A mount namespace in which a simulated Nvidia driver is installed: device nodes, NVML in the loader's cache, and programs.

No kernel module is behind the nodes. Opening one fails with ENXIO if the devices cgroup allows it, and with EPERM if not.
"""

import contextlib
import ctypes
import os
import pathlib
import shutil
import stat
import struct
import subprocess
from collections.abc import Iterator

from .cluster import REPOSITORY, scratch

VERSION = "390.48"
#: By index, as in programs/simulated_nvml.c.
MINORS = [1, 0, 4]
#: Reserved for local use, so no driver answers there.
UNIFIED_MEMORY_MAJOR = 60
CLONE_FS, CLONE_NEWNS = 0x200, 0x20000


def run(*command: object) -> None:
    subprocess.run([str(word) for word in command], check=True)


@contextlib.contextmanager
def own_mounts() -> Iterator[None]:
    """This thread and the processes that it starts have a mount namespace of their own."""
    libc, directory = ctypes.CDLL(None, use_errno=True), os.getcwd()

    def check(result: int) -> None:
        if result:
            raise OSError(ctypes.get_errno(), "cannot change the mount namespace")

    with open("/proc/thread-self/ns/mnt") as before:
        check(libc.unshare(CLONE_NEWNS))
        try:
            run("mount", "--make-rslave", "/")
            yield
        finally:
            # setns refuses a thread that shares its root directory with others.
            check(libc.unshare(CLONE_FS))
            check(libc.setns(before.fileno(), CLONE_NEWNS))
            os.chdir(directory)


def install_devices(staging: pathlib.Path) -> None:
    """Replaces /dev with a copy that has the driver's nodes."""
    staging.mkdir()
    run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", staging)
    usual = [pathlib.Path("/dev", name) for name in "null zero full random urandom tty ptmx fd stdin stdout stderr".split()]
    run("cp", "-a", *usual, staging)
    for name in "pts", "shm", "nvidia-caps":
        (staging / name).mkdir()
    for name in "pts", "shm":
        run("mount", "--bind", f"/dev/{name}", staging / name)
    nodes = {f"nvidia{minor}": (195, minor) for minor in MINORS} | {"nvidiactl": (195, 255), "nvidia-uvm": (UNIFIED_MEMORY_MAJOR, 0)}
    for name, number in nodes.items():
        os.mknod(staging / name, stat.S_IFCHR, os.makedev(*number))
        (staging / name).chmod(0o666)
    run("mount", "--rbind", staging, "/dev")


def remove_extensions(cache: pathlib.Path) -> None:
    """Apache Mesos reads only the format of glibc 2.31 and earlier, which ends after the table of strings."""
    content = bytearray(cache.read_bytes())
    header = content.index(b"glibc-ld.so.cache1.1")
    entries, strings = struct.unpack_from("II", content, header + 20)
    struct.pack_into("I", content, header + 32, 0)
    cache.write_bytes(content[: header + 48 + 24 * entries + strings])


def install_libraries(directory: pathlib.Path) -> None:
    """Builds NVML, and replaces the loader's cache with one that lists only the libraries in `directory`."""
    directory.mkdir()
    source = REPOSITORY / "compat-tests/programs/simulated_nvml.c"
    run("gcc", "-fPIC", "-c", source, "-o", directory / "nvml.o")
    for name, version in ("libnvidia-ml", VERSION), ("libcuda", VERSION), ("libGL", "1.7.0"):
        run("ld", "-shared", f"-soname={name}.so.1", directory / "nvml.o", "-o", directory / f"{name}.so.{version}")
        (directory / f"{name}.so.1").symlink_to(f"{name}.so.{version}")
    root = directory.with_name("root")
    shutil.copytree(directory, root / directory.relative_to("/"), symlinks=True)
    (root / "etc").mkdir()
    (root / "etc/ld.so.conf").write_text(f"{directory}\n")
    run("/sbin/ldconfig", "--format=compat", "-r", root)
    remove_extensions(root / "etc/ld.so.cache")
    run("mount", "--bind", root / "etc/ld.so.cache", "/etc/ld.so.cache")


@contextlib.contextmanager
def gpu_machine() -> Iterator[pathlib.Path]:
    """Yields the directory of the driver's programs, for PATH."""
    directory = scratch("gpus")
    try:
        with own_mounts():
            install_devices(directory / "dev")
            install_libraries(directory / "lib")
            # Apache Mesos copies the driver there, whatever its runtime directory is.
            pathlib.Path("/var/run/mesos").mkdir(exist_ok=True)
            run("mount", "-t", "tmpfs", "-o", "noexec", "tmpfs", "/var/run/mesos")
            (directory / "bin").mkdir()
            (directory / "bin/nvidia-smi").write_text(f"#!/bin/sh\necho driver {VERSION}\n")
            (directory / "bin/nvidia-smi").chmod(0o755)
            run("mount", "--make-rshared", "/")
            yield directory / "bin"
    finally:
        shutil.rmtree(directory, ignore_errors=True)
