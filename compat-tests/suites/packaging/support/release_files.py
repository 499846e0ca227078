"""Builds and downloads what the suite `release_install` installs, and keeps it in .cache.

As a program, it does all of that in advance. It needs no virtual environment.
"""

import fcntl
import os
import pathlib
import subprocess
import sys
import tempfile

from suites.packaging.support.signing_keys import make_key

REPOSITORY = pathlib.Path(__file__).resolve().parents[4]
CODENAMES = {"11": "bullseye", "12": "bookworm", "13": "trixie"}
#: An upgrade there needs a second portable build, so it is left to the soak.
OLDEST = "11"


def output(*command: str | pathlib.Path, env: dict[str, str] | None = None) -> str:
    return subprocess.check_output(command, cwd=REPOSITORY, env=env, text=True).strip()


def install_tools() -> None:
    output("scripts/install-release-dependencies")


def debian(number: str) -> pathlib.Path:
    """The directory of a minimal system with systemd."""
    name = CODENAMES[number]
    system = output("scripts/packaging/base-system", name, "systemd,dbus,iproute2", name)
    assert pathlib.Path(system, "etc/debian_version").read_text().startswith(f"{number}.")
    return pathlib.Path(system)


def glibc(system: pathlib.Path) -> list[int]:
    version = output("chroot", system, "getconf", "GNU_LIBC_VERSION").split()[1]
    return [int(part) for part in version.split(".")]


def earlier_package(system: pathlib.Path) -> pathlib.Path:
    """A package of the previous release that runs on `system`."""
    options = ["--portable"] if glibc(system) < glibc(pathlib.Path("/")) else []
    return pathlib.Path(output("scripts/packaging/earlier-package", *options))


def build_release(directory: pathlib.Path, commit: str) -> None:
    """The clone stays, because Cargo compiles every file again whose time has changed."""
    source = directory / "source"
    if not source.exists():
        output("git", "clone", "--quiet", "--shared", "--no-checkout", ".", source)
    output("git", "-C", source, "fetch", "--quiet", REPOSITORY, "HEAD")
    output("git", "-C", source, "checkout", "--quiet", "--force", "--detach", commit)

    link = source / ".cache"
    link.unlink(missing_ok=True)
    link.symlink_to(directory.parent)
    settings = {
        "CARGO_INCREMENTAL": "0",
        "CARGO_TARGET_DIR": str(directory / "target"),
        "PACKAGE_COMPRESSION": "none",
    }
    try:
        with tempfile.TemporaryDirectory() as scratch:
            key = make_key(pathlib.Path(scratch, "key"), "rsa4096")
            options = [f"--key={key.secret}", "--profile=dev", str(directory / "out")]
            command = [str(source / "scripts/release"), *options]
            subprocess.run(command, env=os.environ | settings, stdout=sys.stderr, check=True)
    finally:
        # It is a loop for programs that follow links.
        link.unlink()


def trial_release() -> pathlib.Path:
    """An unoptimized release of HEAD, signed with a throwaway key."""
    if output("git", "status", "--porcelain"):
        print("The trial release lacks the uncommitted changes.", file=sys.stderr)
    commit = output("git", "rev-parse", "HEAD")
    directory = (REPOSITORY / ".cache/trial-release").resolve()
    directory.mkdir(parents=True, exist_ok=True)

    with (directory / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        info = directory / "out/build-info.txt"
        if not info.exists() or f"commit={commit}" not in info.read_text().splitlines():
            build_release(directory, commit)
    return directory / "out"


def main() -> None:
    install_tools()
    for number in CODENAMES:
        system = debian(number)
        if number != OLDEST:
            earlier_package(system)
    print(os.environ.get("COMPAT_RELEASE_DIR") or trial_release())


if __name__ == "__main__":
    main()
