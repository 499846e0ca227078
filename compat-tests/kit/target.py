"""What --target names. The harness reads its settings from the environment when it is imported, so this comes before it."""

import argparse
import os
import pathlib
import time
import urllib.parse

SUITES = pathlib.Path(__file__).resolve().parents[1] / "suites"
#: Where a folder of programs, an installation or a build directory has them.
PLACES = [".", "sbin", "src", "bin", "libexec/mesos"]
MASTER_PORT = 5050


class CannotPlay(Exception):
    """Why there is no verdict on the target, in one sentence."""


def settle(arguments: argparse.Namespace, scratch: pathlib.Path) -> str:
    """Sets the environment for the target, and returns "ours", "upstream" or "guest"."""
    target = arguments.target.strip()
    if target.startswith("file://"):
        target = existing(target.removeprefix("file://")).read_text(encoding="utf-8-sig").strip()
    folder = os.path.expanduser(target)
    if target not in ("ours", "upstream") and (folder.startswith(("/", ".")) or programs_in(pathlib.Path(folder))):
        os.environ.update(MESOS_BIN_DIR=str(gathered(pathlib.Path(folder).resolve(), scratch)), COMPAT_FORK="1")
        target = "ours"
    files = {name: value for name in ("ca", "cert", "key") if (value := getattr(arguments, name))}
    if target in ("ours", "upstream"):
        if files or arguments.read_only or arguments.role is not None:
            raise CannotPlay("--role, --read-only, --ca, --cert and --key are for a running cluster: --target=HOST:PORT")
        return target
    if arguments.role == "":
        raise CannotPlay("--role needs the name of a role")
    if arguments.role and arguments.read_only:
        raise CannotPlay("--role cannot be used with --read-only, which registers no framework")
    if "key" in files and "cert" not in files:
        raise CannotPlay("--key needs --cert")
    for name, path in files.items():
        os.environ.update({"COMPAT_TLS": "1", f"COMPAT_{name.upper()}": str(existing(path).resolve())})
    if arguments.read_only:
        os.environ["COMPAT_READ_ONLY"] = "1"
    os.environ.setdefault("COMPAT_NAME", f"compat-{os.getpid()}-{time.time():.0f}-")
    os.environ["COMPAT_MASTERS"] = target if target.startswith("zk://") else " ".join(map(address, target.split(",")))
    return "guest"


def existing(name: str) -> pathlib.Path:
    path = pathlib.Path(name).expanduser()
    if not path.is_file():
        raise CannotPlay(f"There is no file {name}")
    return path


def address(text: str) -> str:
    """HOST:PORT of a host, a pid, or a URL as a browser shows it. A password and "https" in it go to the environment."""
    try:
        url = urllib.parse.urlsplit(text.strip() if "//" in text else f"//{text.strip()}")
        if not url.hostname or url.scheme not in ("", "http", "https"):
            raise ValueError
        port = url.port or MASTER_PORT
    except ValueError:
        raise CannotPlay(f"'{text.rpartition('@')[2]}' is neither a folder nor an address like HOST:PORT, https://HOST or zk://HOSTS/PATH") from None
    if url.scheme == "https":
        os.environ["COMPAT_TLS"] = "1"
    if url.password is not None:
        os.environ["COMPAT_CREDENTIALS"] = urllib.parse.unquote(f"{url.username}:{url.password}")
    return f"[{url.hostname}]:{port}" if ":" in url.hostname else f"{url.hostname}:{port}"


def programs_in(folder: pathlib.Path) -> dict[str, pathlib.Path]:
    found = [path for place in PLACES for path in (folder / place).glob("mesos*") if path.is_file() and os.access(path, os.X_OK)]
    return {path.name: path for path in reversed(found)}


def gathered(folder: pathlib.Path, scratch: pathlib.Path) -> pathlib.Path:
    """One directory with all the programs, as agents want it for --launcher_dir."""
    programs = programs_in(folder)
    if "mesos-master" not in programs:
        raise CannotPlay(f"There is no mesos-master in {folder}, nor in its {', '.join(PLACES[1:])}")
    if (folder / "mesos-master").exists():
        return folder
    libraries = {path.name: path for place in ("lib", "lib64", "src/.libs") for path in (folder / place).glob("libmesos.so")}
    scratch.chmod(0o755)  # tasks of any user start executors from here
    for name, path in (programs | libraries).items():
        (scratch / name).symlink_to(path)
    return scratch


def guest_suites() -> list[str]:
    return sorted(path.stem for path in SUITES.glob("*/*.py") if "pytest.mark.guest" in path.read_text())
