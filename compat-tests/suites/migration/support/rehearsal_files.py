"""The packages of the suite `rehearsal`. As a program, it writes them and PostgreSQL's image to a directory, for the slow guest."""

import pathlib
import shutil
import subprocess
import sys
import tempfile

from harness.cluster import REPOSITORY
from suites.migration.support import postgres
from harness.fleet import our_packages, their_packages

COMMIT_0_5_0 = "ff4c47e5"


def programs_of_0_5_0() -> pathlib.Path:
    return pathlib.Path(subprocess.check_output([REPOSITORY / "scripts/build-last-release", COMMIT_0_5_0], text=True).strip())


def make_packages(directory: pathlib.Path) -> None:
    """Writes ours.deb, theirs.deb and 0.5.0.deb, which has that release's units and scripts too."""
    with tempfile.TemporaryDirectory() as scratch:
        source = pathlib.Path(scratch)
        archive = subprocess.check_output(["git", "archive", COMMIT_0_5_0], cwd=REPOSITORY)
        subprocess.run(["tar", "-x"], input=archive, cwd=source, check=True)
        # Its version must be lower than ours, even if RELEASE has not changed since.
        (source / "RELEASE").write_text("0.5.0~released\n")
        our_packages(source, source, programs_of_0_5_0())
        shutil.move(source / "ours.deb", directory / "0.5.0.deb")
    our_packages(directory)
    their_packages(directory)


if __name__ == "__main__":
    postgres.make_files(pathlib.Path(sys.argv[1]))
    make_packages(pathlib.Path(sys.argv[1]))
