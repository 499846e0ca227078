"""The packages of the suite `rehearsal`.

As a program, it writes them and PostgreSQL's image to a directory, for the slow guest.
"""

import pathlib
import shutil
import subprocess
import sys
import tempfile

from harness.cluster import REPOSITORY
from harness.fleet import our_packages, their_packages
from suites.migration.support import postgres

BUILD_LAST_RELEASE = REPOSITORY / "scripts/internal/build-last-release"


def output(*command: str | pathlib.Path) -> str:
    return subprocess.check_output(command, cwd=REPOSITORY, text=True).strip()


def previous_release() -> str:
    """Its number, which today's programs may still have too."""
    return output("git", "show", f"{output(BUILD_LAST_RELEASE, '--commit')}:RELEASE")


def add_previous(directory: pathlib.Path) -> None:
    """Writes previous.deb, with the previous release's programs, units and scripts."""
    archive = ["git", "archive", output(BUILD_LAST_RELEASE, "--commit")]
    with tempfile.TemporaryDirectory() as scratch:
        source = pathlib.Path(scratch)
        files = subprocess.check_output(archive, cwd=REPOSITORY)
        subprocess.run(["tar", "-x"], input=files, cwd=source, check=True)

        # Its version must be lower than ours, even if RELEASE has not changed since.
        (source / "RELEASE").write_text(f"{previous_release()}~released\n")
        our_packages(source, source, pathlib.Path(output(BUILD_LAST_RELEASE)), formats="deb")
        shutil.move(source / "ours.deb", directory / "previous.deb")


def add_faulty(directory: pathlib.Path, name: str, script: str, fault: str) -> None:
    """Writes NAME.deb: ours.deb, whose maintainer script `script` ends with `fault`."""
    with tempfile.TemporaryDirectory() as scratch:
        tree = pathlib.Path(scratch, "tree")
        output("dpkg-deb", "--raw-extract", directory / "ours.deb", tree)
        with (tree / "DEBIAN" / script).open("a") as file:
            file.write(fault)
        output("dpkg-deb", "-Znone", "--build", tree, directory / f"{name}.deb")


def make_packages(directory: pathlib.Path) -> None:
    """Writes ours.deb, ours.tar.gz and theirs.deb."""
    our_packages(directory, formats="deb,tar")
    their_packages(directory, formats="deb")


if __name__ == "__main__":
    postgres.make_files(pathlib.Path(sys.argv[1]))
    make_packages(pathlib.Path(sys.argv[1]))
    add_previous(pathlib.Path(sys.argv[1]))
