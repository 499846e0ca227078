"""Builds Kubernetes on Mesos and Mesos-DNS from their Go modules.

    python3 go_modules.py kubernetes|mesos-dns DIR

The programs land in DIR/bin. Both are older than go.mod, so they are built in a GOPATH."""

import json
import os
import pathlib
import shutil
import subprocess
import sys

KUBERNETES = "k8s.io/kubernetes@v1.2.7"
LIBRARIES = "Godeps/_workspace"


def download(module: str) -> pathlib.Path:
    done = subprocess.run(["go", "mod", "download", "-json", module], capture_output=True, text=True, cwd="/")
    if done.returncode:
        sys.exit(json.loads(done.stdout or "{}").get("Error", done.stderr))
    return pathlib.Path(json.loads(done.stdout)["Dir"])


def unpack(module: str, gopath: pathlib.Path) -> pathlib.Path:
    source = gopath / "src" / module.partition("@")[0]
    shutil.copytree(download(module), source)
    subprocess.run(["chmod", "-R", "u+w", source], check=True)
    return source


def replace(file: pathlib.Path, old: str, new: str) -> None:
    text = file.read_text()
    if old not in text:
        sys.exit(f"{file} has no {old}")
    file.write_text(text.replace(old, new))


def build(gopath: pathlib.Path, libraries: pathlib.Path, *packages: str) -> None:
    """Without optimization, which is quicker."""
    environment = dict(os.environ, GO111MODULE="off", GOPATH=f"{gopath}:{libraries}")
    if subprocess.run(["go", "build", "-gcflags=all=-N -l", "-ldflags=-s -w", "-o", f"{gopath}/bin/", *packages], env=environment).returncode:
        sys.exit(1)


def kubernetes(gopath: pathlib.Path) -> None:
    source = unpack(KUBERNETES, gopath)
    for file in (source / LIBRARIES).glob("src/github.com/google/cadvisor/pages/static/*_js.go"):
        file.rename(file.with_stem(f"{file.stem}_text"))  # Today's Go compiles *_js.go only for browsers.
    replace(source / LIBRARIES / "src/github.com/ugorji/go/codec/gen.go", "789__", "789_.")  # It refuses a letter twice in a base64 alphabet.
    # No flag keeps the kubelet from asking the metadata services of clouds, or from changing the kernel of the whole machine.
    for question in ("onGCE()", "onAWS()"):
        replace(source / LIBRARIES / "src/github.com/google/cadvisor/utils/cloudinfo/cloudinfo.go", question, f"false && {question}")
    replace(source / "cmd/kubelet/app/plugins.go", '_ "k8s.io/kubernetes/pkg/credentialprovider/gcp"', "")
    replace(source / "pkg/kubelet/cm/container_manager_linux.go", "(KernelTunableModify)", "(KernelTunableWarn)")
    replace(source / "pkg/kubelet/network/plugins.go", '"modprobe"', '"true"')
    build(gopath, source / LIBRARIES, "k8s.io/kubernetes/contrib/mesos/cmd/km", "k8s.io/kubernetes/cmd/kubectl")


def mesos_dns(gopath: pathlib.Path) -> None:
    source = unpack("github.com/mesosphere/mesos-dns@v0.6.0", gopath)
    # Apache Mesos 1.11.0 has no state.json. Release 0.7 asks for this path too.
    replace(source / "records/generator.go", '"/master/state.json"', '"/master/state"')
    # A module comes without its vendor/. Kubernetes of the same year has those libraries but one, for which another with releases stands in.
    unpack("gopkg.in/corvus-ch/zbase32.v1@v1.0.0", gopath)
    replace(source / "records/generator.go", "github.com/tv42/zbase32", "gopkg.in/corvus-ch/zbase32.v1")
    replace(source / "records/generator.go", "zbase32.Encode", "zbase32.StdEncoding.Encode")
    # Its DNS library lacks this error, which only forwarded questions meet.
    replace(source / "exchanger/exchanger.go", "dns.ErrTruncated", "nil")
    build(gopath, download(KUBERNETES) / LIBRARIES, "github.com/mesosphere/mesos-dns")


BUILDS = {"kubernetes": kubernetes, "mesos-dns": mesos_dns}

if __name__ == "__main__":
    if len(sys.argv) != 3 or sys.argv[1] not in BUILDS:
        sys.exit(__doc__)
    target = pathlib.Path(sys.argv[2]).resolve()
    if not (target / "complete").exists():
        shutil.rmtree(target / "src", ignore_errors=True)
        BUILDS[sys.argv[1]](target)
        shutil.rmtree(target / "src")
        (target / "complete").touch()
