"""`mesos-conformance`: compat-tests/run of the installed package.

The tests keep what they download and compile beside themselves, so they run from a copy in the user's cache."""

import hashlib
import os
import pathlib
import shutil
import sys
import tempfile


def main() -> None:
    package = pathlib.Path(__file__).resolve().parent
    digest = hashlib.sha256()
    for path in sorted(package.rglob("*")):
        if path.is_file() and path.suffix != ".pyc":
            digest.update(bytes(path.relative_to(package)) + path.read_bytes())
    cache = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "mesos-conformance"
    copy = cache / digest.hexdigest()[:16]
    try:
        if not copy.exists():
            cache.mkdir(parents=True, exist_ok=True)
            with tempfile.TemporaryDirectory(dir=cache) as scratch:
                os.rename(shutil.copytree(package, f"{scratch}/copy"), copy)
    except OSError as error:
        if not copy.exists():  # or else another run was quicker
            print(f"{cache} cannot be written ({error}): XDG_CACHE_HOME names another place.", file=sys.stderr)
            sys.exit(3)
    os.execve(sys.executable, [sys.executable, str(copy / "compat-tests/run"), *sys.argv[1:]], dict(os.environ, COMPAT_INSTALLED="1"))
