"""Programs for the JVM by package name and version. The first test that needs one installs it in the cache, or is skipped with the reason."""
import fcntl
import os
import pathlib
import shutil
from collections.abc import Callable

import pytest

import clients

from .cluster import CACHE

OPENJDK = "11.0.30"
POM = """<project xmlns="http://maven.apache.org/POM/4.0.0"><modelVersion>4.0.0</modelVersion>
<groupId>compat</groupId><artifactId>compat</artifactId><version>1</version><dependencies>{}</dependencies></project>
"""
COORDINATES = ("groupId", "artifactId", "version")


def cached(name: str, installer: str, install: Callable[[pathlib.Path], None]) -> pathlib.Path:
    """The directory that `install` fills, once, with the help of the program `installer`."""
    target = CACHE / name
    with open(CACHE / f"{name}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if (target / "complete").exists():
            return target
        try:
            if "COMPAT_NO_DOWNLOAD" in os.environ:
                raise clients.Unavailable("--no-download")
            if not shutil.which(installer):
                raise clients.Unavailable(f"no {installer} found")
            shutil.rmtree(target, ignore_errors=True)
            install(target)
        except clients.Unavailable as reason:
            pytest.skip(f"SKIPPED: {name} cannot be had here: {reason}")
        (target / "complete").touch()
    return target


def maven(*artifacts: str) -> pathlib.Path:
    """A directory with these jars of Maven Central (GROUP:ARTIFACT:VERSION) and those that they depend on."""
    def dependency(artifact: str) -> str:
        fields = "".join(f"<{tag}>{value}</{tag}>" for tag, value in zip(COORDINATES, artifact.split(":"), strict=True))
        return f"<dependency>{fields}</dependency>"

    def install(target: pathlib.Path) -> None:
        target.mkdir()
        (target / "pom.xml").write_text(POM.format("".join(map(dependency, artifacts))))
        mvn(target, "dependency:copy-dependencies", "-DincludeScope=runtime")
    return cached("-".join(artifacts[0].split(":")[1:]), "mvn", install)


def maven_jar(artifact: str, classifier: str = "") -> pathlib.Path:
    """One jar that has its dependencies inside."""
    def install(target: pathlib.Path) -> None:
        target.mkdir()
        mvn(target, "dependency:copy", f"-Dartifact={artifact}:jar:{classifier}".rstrip(":"))
    name = "-".join([*artifact.split(":")[1:], classifier]).rstrip("-")
    return cached(name, "mvn", install) / f"{name}.jar"


def mvn(target: pathlib.Path, *arguments: str) -> None:
    # Maven's errors are on standard output, which `run` shows only if no colour codes went to standard error.
    options = f"-XX:TieredStopAtLevel=1 -Djansi.noreset=true {os.environ.get('MAVEN_OPTS', '')}"
    clients.run("mvn", "-q", "-B", *arguments, f"-DoutputDirectory={target}", cwd=target, env=dict(os.environ, MAVEN_OPTS=options))


def pypi(minors: tuple[int, ...], requirement: str, *more: str) -> pathlib.Path:
    """A virtual environment with PACKAGE==VERSION, on one of these minor releases of Python 3; `more` goes to pip too."""
    name = requirement.replace("==", "-")
    return cached(f"{name}-venv", "python3", lambda _: clients.virtual_environment(name, minors, requirement, *more))


def conda(name: str, version: str) -> pathlib.Path:
    """The prefix of a package of conda-forge."""
    def install(target: pathlib.Path) -> None:
        channel = ["--override-channels", "-c", "conda-forge"]
        clients.run("micromamba", "create", "-q", "-y", "-p", target, *channel, package)

    package = f"{name}={version}"
    return cached(f"{name}-{version}", "micromamba", install)


def conda_jdk(version: str) -> pathlib.Path:
    return conda("openjdk", version)


def java_11() -> pathlib.Path:
    """JAVA_HOME for programs that Java 17 breaks: JAVA11_HOME, the system's, or conda-forge's."""
    found = os.environ.get("JAVA11_HOME") or next(pathlib.Path("/usr/lib/jvm").glob("java-11-*"), None)
    return pathlib.Path(found) if found else conda_jdk(OPENJDK) / "lib/jvm"


def java_for_spark() -> pathlib.Path:
    """JAVA_HOME for Spark 3.5, which runs on Java 17 at most."""
    return next(pathlib.Path("/usr/lib/jvm").glob("java-17-*"), None) or java_11()
