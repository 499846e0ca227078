"""The virtual environments of the tests: one for each interpreter, under .cache.

`.cache/compat-venv` is a link to the first one, for commands that need any of them.
"""

import fcntl
import hashlib
import os
import pathlib
import subprocess
import sys
import tomllib

HERE = pathlib.Path(__file__).resolve().parent
CACHE = HERE.parent / ".cache"
DEFAULT = CACHE / "compat-venv"
VERSION = f"{sys.version_info.major}.{sys.version_info.minor}"


def packages() -> list[str]:
    return list(tomllib.loads((HERE / "pyproject.toml").read_text())["project"]["dependencies"])


def is_active() -> bool:
    """The cache, or an environment in it, may be a symbolic link."""
    prefix = pathlib.Path(sys.prefix).resolve()
    return any(prefix == path.resolve() for path in CACHE.glob(f"{DEFAULT.name}*"))


def install(directory: pathlib.Path) -> None:
    print(f"Installing the tests' packages for Python {VERSION}", file=sys.stderr, flush=True)
    if subprocess.call([sys.executable, "-m", "venv", "--clear", directory]):
        sys.exit("Python cannot create a virtual environment. On Debian, install python3-venv.")

    pip = [str(directory / "bin/python"), "-m", "pip", "--disable-pip-version-check", "--quiet"]
    if subprocess.call([*pip, "install", *packages()]):
        sys.exit("The tests' packages could not be installed from the Python package index.")


def set_up() -> pathlib.Path:
    """Returns this interpreter's environment, and creates it if necessary."""
    interpreter = hashlib.sha256(os.fsencode(os.path.realpath(sys.executable))).hexdigest()[:8]
    directory = CACHE / f"{DEFAULT.name}-{VERSION}-{interpreter}"
    CACHE.mkdir(exist_ok=True)

    with open(CACHE / "compat-venv.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        stamp = directory / "packages"
        if not stamp.exists() or stamp.read_text().split() != packages():
            install(directory)
            stamp.write_text("\n".join(packages()))

        if not DEFAULT.exists():
            DEFAULT.unlink(missing_ok=True)
            DEFAULT.symlink_to(directory.name)
    return directory


def enter() -> None:
    """Restarts this script in its environment, unless it runs in one."""
    if not is_active():
        python = str(set_up() / "bin/python")
        os.execv(python, [python, *sys.argv])
