#!/usr/bin/env python3
"""Build the example programs of mesos-go from Debian's source package.

    python3 mesos_go.py DIR          (about a minute; idempotent; needs root once, for the packages)

In DIR/bin: scheduler, executor and zkdetect with a libprocess of their own (v0); example-scheduler, example-executor, msh and
mwatch (v1). Nobody here wrote them. One library that Debian no longer has in the release they need is replaced: prometheus/.
"""
import glob
import os
import pathlib
import shutil
import subprocess
import sys

PACKAGES = ["golang-github-mesos-mesos-go-dev", "golang-go"]
SOURCE = "golang-github-mesos-mesos-go-dev"
PROGRAMS = {"api/v0/examples": ["scheduler", "executor", "zkdetect"],
            "api/v1/cmd": ["example-scheduler", "example-executor", "msh", "mwatch"]}


def run(*command, **kw):
    subprocess.run([str(c) for c in command], check=True, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, **kw)


def fetch_source(into):
    """The source package, from the same archives as the binary ones, without touching the system's lists."""
    (into / "lists/partial").mkdir(parents=True, exist_ok=True)
    (into / "parts").mkdir(exist_ok=True)
    lines = []
    for path in ["/etc/apt/sources.list", *glob.glob("/etc/apt/sources.list.d/*.list")]:
        if os.path.exists(path):
            lines += ["deb-src " + l[4:] for l in open(path).read().splitlines() if l.startswith("deb ")]
    (into / "sources.list").write_text("\n".join(lines) + "\n")
    for path in glob.glob("/etc/apt/sources.list.d/*.sources"):
        text = "\n".join("Types: deb-src" if l.startswith("Types:") else l for l in open(path).read().splitlines())
        (into / "parts" / os.path.basename(path)).write_text(text + "\n")
    options = ["-q", "-o", f"Dir::Etc::sourcelist={into}/sources.list", "-o", f"Dir::Etc::sourceparts={into}/parts",
               "-o", f"Dir::State::lists={into}/lists", "-o", "APT::Get::List-Cleanup=0"]
    subprocess.run(["apt-get", *options, "update"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    # only the upstream tarball matters: a packaging file that is missing does no harm
    subprocess.run(["apt-get", *options, "source", "--download-only", SOURCE], cwd=into, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def main(target):
    target = pathlib.Path(target).resolve()
    if (target / "bin/mwatch").exists() and (target / ".complete").exists():
        return
    target.mkdir(parents=True, exist_ok=True)
    if any(subprocess.run(["dpkg", "-s", p], capture_output=True).returncode for p in PACKAGES):
        run("bash", pathlib.Path(__file__).resolve().parents[1] / "install-packages", *PACKAGES)
    if not list(target.glob("*.orig.tar.*")):
        fetch_source(target)
    tarball = next(iter(target.glob("*.orig.tar.*")), None)
    if not tarball:
        sys.exit("the source package of mesos-go could not be fetched")
    parent = target / "gopath/src/github.com/mesos"
    parent.mkdir(parents=True, exist_ok=True)
    run("tar", "xf", tarball, "-C", parent)
    unpacked = next(p for p in parent.iterdir() if p.name.startswith("mesos-go-"))
    link = parent / "mesos-go"
    if not link.exists():
        link.symlink_to(unpacked.name)
    library = target / "gopath/src/github.com/prometheus/client_golang/prometheus"
    library.mkdir(parents=True, exist_ok=True)
    shutil.copy(pathlib.Path(__file__).parent / "prometheus/prometheus.go", library)
    environment = dict(os.environ, GO111MODULE="off", GOPATH=f"{target}/gopath:/usr/share/gocode", GOCACHE=f"{target}/gocache")
    for directory, programs in PROGRAMS.items():
        for program in programs:
            run("go", "build", "-o", target / "bin" / program, f"./{program}", cwd=link / directory, env=environment)
    (target / ".complete").touch()


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    try:
        main(sys.argv[1])
    except subprocess.CalledProcessError as e:
        sys.exit(f"{' '.join(map(str, e.cmd))} failed:\n{(e.stderr or b'').decode(errors='replace')}")
