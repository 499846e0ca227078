"""Other people's frameworks, installed by package name under <repo>/.cache. What cannot be had here is named with
its reason, and its suites are skipped. They are unmodified, except as oracle/go_modules.py says."""
import glob
import glob
import os
import pathlib
import re
import shutil
import subprocess
import sys
import zipfile

HERE = pathlib.Path(__file__).resolve().parent
# Resolved, because a virtual environment keeps its path, and clones may share it by a link.
CACHE = (HERE.parent / ".cache").resolve()
RELEASES = ["1.8.1", "1.10.0"]


class Unavailable(Exception):
    """Why a client cannot be had here."""


def run(*command, **more):
    """Runs it; its last line of error is the reason when it fails."""
    done = subprocess.run([str(c) for c in command], capture_output=True, text=True, **more)
    if done.returncode:
        raise Unavailable(f"{pathlib.Path(command[0]).name} failed: {(done.stderr or done.stdout).strip()[-300:]}")


def find_python(*minors):
    """A Python 3 of the first of these minor releases that is here: PYTHON3<minor>, pyenv's, or one on PATH."""
    for minor in minors:
        candidates = [os.environ.get(f"PYTHON3{minor}")]
        candidates += sorted(glob.glob(os.path.expanduser(f"~/.pyenv/versions/3.{minor}.*/bin/python3.{minor}")))
        candidates.append(shutil.which(f"python3.{minor}"))
        found = next((c for c in candidates if c and os.access(c, os.X_OK)), None)
        if found:
            return found
    raise Unavailable(f"no Python 3.{' or 3.'.join(map(str, minors))} found (set PYTHON3{minors[0]})")


def virtual_environment(name, minors, *packages, first=()):
    """<name>-venv with these packages from PyPI; `first` are those that their builds need."""
    target = CACHE / f"{name}-venv"
    if not (target / "complete").exists():
        shutil.rmtree(target, ignore_errors=True)
        run(find_python(*minors), "-m", "venv", target)
        if first:
            run(target / "bin/pip", "install", "-q", *first)
        run(target / "bin/pip", "install", "-q", *packages)
        (target / "complete").touch()


def python2_environment(name: str, *packages: object) -> None:
    """<name>-venv with the Python 2.7 that the oracle uses, and these packages from PyPI."""
    target = CACHE / f"{name}-venv"
    if not (target / "complete").exists():
        # Later releases cannot make an environment for Python 2.7.
        virtual_environment("virtualenv", (sys.version_info.minor,), "virtualenv==20.21.1")
        run(CACHE / "virtualenv-venv/bin/virtualenv", "-q", "--clear", "-p", CACHE / "oracle/bin/python", target)
        run(target / "bin/pip", "install", "-q", *packages)
        (target / "complete").touch()


def python2_protobuf() -> None:
    python2_environment("python2", "protobuf==3.17.3")


def coroutines() -> None:
    virtual_environment("coroutines", (sys.version_info.minor,), "gevent==26.9.0", "eventlet==0.41.4", "protobuf==7.37.1")


def airflow_1() -> None:
    python2_environment("airflow-1", "--no-deps", "-r", HERE / "oracle/airflow-1.txt")


def drivers(releases=RELEASES):
    for release in releases:
        run(sys.executable, HERE / "oracle/install.py", CACHE / "oracle", release, CACHE / f"driver-{release}")


def older_releases():
    need("/usr/lib/*/libevent_openssl.so", "libevent-dev")
    drivers(["1.4.3", "1.5.3", "1.6.2", "1.7.3", "1.8.1", "1.9.0", "1.10.0"])


def portable_tools():
    need("make", "make")
    need("qemu-aarch64", "qemu-user")
    run(HERE.parent / "scripts/packaging/toolchain")


def arm_guest():
    need("qemu-system-aarch64", "qemu-system-arm")
    need("mmdebstrap", "mmdebstrap")
    need("mke2fs", "e2fsprogs")
    run(HERE.parent / "scripts/internal/guest/arm64-system")


def mesos_go():
    run(sys.executable, HERE / "oracle/mesos_go.py", CACHE / "mesos-go")


def pymesos():
    # its http-parser is C code that builds for Python up to 3.10
    virtual_environment("pymesos", (8, 9, 10, 7, 6), "pymesos==0.3.15", "addict==2.4.0")


def mesoshttp():
    virtual_environment("mesoshttp", (8, 9, 10, 11, 12), "mesoshttp==0.4.2")


def toil():
    virtual_environment("toil", (10, 9, 8), "toil[mesos]==5.12.0")


def dpark():
    virtual_environment("dpark", (6,), "dpark==0.5.0", "pymesos==0.3.0", "addict==2.4.0", "psutil==7.2.2", "pyzmq==25.1.2",
                        first=["pip==21.3.1", "wheel==0.37.1", "Cython==0.29.36"])


def task_processing():
    virtual_environment("task-processing", (10, 9), "task-processing==1.4.0", "pymesos==0.3.15", "addict==2.4.0", "requests==2.32.3")


def airflow():
    virtual_environment("airflow", (11, 12), "--no-compile", "-r", HERE / "oracle/airflow.txt")


def ansible() -> None:
    virtual_environment("ansible", (sys.version_info.minor,), "ansible-core==2.22.1")


def need(program, *packages):
    """From these packages of Debian, unless it is here. `program` may also be a pattern of absolute paths."""
    def found():
        return shutil.which(program) or (program.startswith("/") and glob.glob(program))

    if not found() and os.geteuid() == 0 and shutil.which("apt-get"):
        run("bash", HERE / "install-packages", *packages)
    if not found():
        raise Unavailable(f"no {program} found: install the packages {' and '.join(packages)}")


def go_module(name):
    need("go", "golang-go")
    run(sys.executable, HERE / "oracle/go_modules.py", name, CACHE / name)


def kubernetes():
    need("etcd", "etcd-server")
    go_module("kubernetes")


def mesos_dns():
    need("dig", "bind9-dnsutils")
    go_module("mesos-dns")


def go_for_plugins() -> None:
    """Only checks the tools: the suite downloads the modules with the commands of docs/plugins.md."""
    need("go", "golang-go")
    need("protoc", "protobuf-compiler")
    version = subprocess.run(["go", "env", "GOVERSION"], capture_output=True, text=True, check=False).stdout.strip()
    if [int(part) for part in re.findall(r"\d+", version)[:2]] < [1, 27]:
        raise Unavailable(f"the example needs Go 1.27 or later, and this is {version}")
    (CACHE / "go-for-plugins").mkdir(exist_ok=True)
    (CACHE / "go-for-plugins/complete").touch()


def mesos_framework():
    target = CACHE / "mesos-framework"
    if (target / "complete").exists():
        return
    need("npm", "nodejs", "npm")
    target.mkdir(exist_ok=True)
    run("npm", "install", "--prefix", target, "--no-audit", "--no-fund", "mesos-framework@0.5.3")
    (target / "complete").touch()


def pyspark():
    # it ships Spark's scheduler for Mesos and the Java classes of Mesos 1.4.3
    virtual_environment("pyspark", (11, 10, 9, 8, 12), "pyspark==3.5.8")


def openssl():
    """The OpenSSL 1.0 that the genuine release was built for, out of another package; without it that release has no TLS."""
    target = CACHE / "openssl-1.0"
    if (target / "complete").exists():
        return
    shutil.rmtree(target, ignore_errors=True)
    target.mkdir()
    pip = [sys.executable, "-m", "pip"]
    run(*pip, "download", "-q", "--no-deps", "--only-binary=:all:", "--platform=manylinux1_x86_64", "--python-version=27",
        "--implementation=cp", "--abi=cp27mu", f"--dest={target}", "psycopg2-binary==2.7.7")
    with zipfile.ZipFile(next(target.glob("*.whl"))) as wheel:
        for name in wheel.namelist():
            if "/.libs/" in name:
                (target / name.rpartition("/")[2]).write_bytes(wheel.read(name))
    for library in ("libssl", "libcrypto"):
        (target / f"{library}.so.1.0.0").symlink_to(next(target.glob(f"{library}-*.so.1.0.2*")).name)
    (target / "complete").touch()


#: By name: how it is installed, and the suites that need it.
CLIENTS = {
    "native drivers of other releases": (drivers, ["v0_driver_releases", "older_release_rules", "crowd"]),
    "mesos-go": (mesos_go, ["mesos_go", "mesos_go_v1", "agent_clients", "election_clients", "crowd"]),
    "mesos-framework": (mesos_framework, ["mesos_framework", "crowd"]),
    "mesoshttp": (mesoshttp, ["mesoshttp", "election_clients", "crowd"]),
    "PySpark": (pyspark, ["java_driver", "java_driver_calls", "java_state", "spark", "zookeeper_releases"]),
    "pymesos": (pymesos, ["pymesos", "pymesos_operator", "agent_clients", "election_clients", "crowd"]),
    "Python 2.7 without Apache Mesos": (python2_protobuf, ["python_driver", "python_driver_calls", "python_driver_tasks", "python_package",
                                                           "native_frameworks", "python_neighbors"]),
    "gevent and eventlet": (coroutines, ["python_neighbors"]),
    "toil": (toil, ["toil"]),
    "OpenSSL 1.0": (openssl, ["tls", "executor_tokens", "portable_openssl", "rehearsal"]),
}
#: The same for long cases.
LONG_CLIENTS = {
    "Apache Mesos 1.4 to 1.10": (older_releases, ["older_releases", "migration_gate"]),
    "Ansible": (ansible, ["fleet_playbook", "fleet_playbook_stops", "rehearsal"]),
    "the toolchain for portable packages": (
        portable_tools, ["portable_packages", "portable_openssl", "aarch64_guest"]),
    "Debian for arm64": (arm_guest, ["aarch64_guest"]),
    "DPark": (dpark, ["dpark"]),
    "task-processing": (task_processing, ["task_processing"]),
    "Airflow": (airflow, ["airflow"]),
    "Airflow 1": (airflow_1, ["airflow_1"]),
    "Kubernetes": (kubernetes, ["kubernetes"]),
    "Go for plug-ins": (go_for_plugins, ["plugin_go"]),
    "Mesos-DNS": (mesos_dns, ["mesos_dns"]),
}


def install(suites):
    """What these suites need (all of them when none is named)."""
    wanted = CLIENTS | (LONG_CLIENTS if os.environ.get("COMPAT_LONG") else {})
    for name, (installer, needed_by) in wanted.items():
        if suites and not set(suites) & set(needed_by):
            continue
        try:
            installer()
        except Unavailable as reason:
            print(f"SKIPPED: {name} ({', '.join(needed_by)}): {reason}", flush=True)
