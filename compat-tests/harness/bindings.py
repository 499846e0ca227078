"""Runs Python and C++ programs on the bindings in src/libmesos."""

import fcntl
import hashlib
import pathlib
import shutil
import sys

import pytest

from .cluster import BIN_DIR, CACHE, REPOSITORY, plain_environment
from .driver import Driver
from .frameworks import PROGRAMS, output_of
from .identity import HOST

PACKAGE, HEADERS = REPOSITORY / "src/libmesos/python", REPOSITORY / "src/libmesos/include"
PROTOS = ["mesos/mesos.proto", "mesos/scheduler/scheduler.proto"]
LIBRARY = {"MESOS_NATIVE_LIBRARY": str(BIN_DIR / "libmesos.so"), "LIBPROCESS_IP": HOST}
VARIABLES = LIBRARY | {"PYTHONPATH": str(PACKAGE), "PYTHONDONTWRITEBYTECODE": "1"}
installed = [pytest.mark.needs("libmesos.so"), pytest.mark.skipif(not PACKAGE.exists(), reason="the bindings are only in a source checkout")]


def python(name: str) -> pathlib.Path:
    """The interpreter "python2" or "python3", with protobuf and without Apache's modules."""
    if name == "python3":
        return pathlib.Path(sys.executable)
    if not (CACHE / "python2-venv/complete").exists():
        pytest.skip("python2-venv is not installed: compat-tests/clients.py says why")
    return (CACHE / "python2-venv").resolve() / "bin/python"


@pytest.fixture(autouse=True)
def our_package(monkeypatch: pytest.MonkeyPatch) -> None:
    """Makes every `Driver` of the importing suite run on our package."""
    monkeypatch.setattr(Driver, "interpreter", staticmethod(lambda: (python("python2"), plain_environment() | VARIABLES)))


def message_objects() -> pathlib.Path:
    """The directory of the generated C++ classes and their object files, cached because they compile slowly."""
    if not (shutil.which("protoc") and shutil.which("g++")):
        pytest.skip("not installed: protobuf-compiler, libprotobuf-dev and g++")
    inputs = [output_of(tool, "--version") for tool in ("protoc", "g++")] + [(REPOSITORY / "include" / name).read_text() for name in PROTOS]
    directory = CACHE / f"cpp-messages-{hashlib.sha256(''.join(inputs).encode()).hexdigest()[:16]}"
    directory.mkdir(exist_ok=True)
    with open(directory / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (directory / "complete").exists():
            output_of("protoc", f"-I{REPOSITORY}/include", f"--cpp_out={directory}", *PROTOS)
            for source in directory.rglob("*.cc"):
                output_of("g++", "-O0", f"-I{directory}", "-c", source, "-o", source.with_suffix(".o"))
            (directory / "complete").touch()
    return directory


def compile_cpp(source: str, directory: pathlib.Path) -> pathlib.Path:
    """Builds a file of programs/; warnings are errors."""
    generated, program = message_objects(), directory / source.removesuffix(".cpp")
    protobuf = output_of("pkg-config", "--cflags", "--libs", "protobuf").split()
    output_of("g++", "-O0", "-Wall", "-Wextra", "-Werror", f"-I{HEADERS}", f"-isystem{generated}", PROGRAMS / source, *generated.rglob("*.o"),
              f"-L{BIN_DIR}", f"-Wl,-rpath,{BIN_DIR}", "-lmesos", "-pthread", *protobuf, "-o", program)
    return program
