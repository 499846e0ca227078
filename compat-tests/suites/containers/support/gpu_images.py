"""Images with the host's glibc, whose program `load` tells which libraries the loader finds."""

import json
import re
import shutil
import struct
import subprocess
import tarfile
from pathlib import Path

from harness import dockerd, images
from harness.cluster import REPOSITORY
from harness.gpu_machine import run

CUDA = [
    "NVIDIA_VISIBLE_DEVICES=all",
    "LD_LIBRARY_PATH=/usr/local/nvidia/lib:/usr/local/nvidia/lib64",
]
COMPATIBILITY = "usr/local/cuda/compat"
TESLA, GEFORCE = 2, 5


class Image:
    """A root file system in `directory / name`, which is built up and then published."""

    def __init__(self, directory: Path, name: str) -> None:
        self.directory, self.name, self.root = directory, name, directory / name
        for path in "bin", "etc", "proc", "sys", "dev", "tmp", "mnt/mesos/sandbox":
            (self.root / path).mkdir(parents=True)
        shutil.copy(dockerd.BUSYBOX, self.root / "bin")
        for program in "sh", "env", "mkfifo", "mv", "ls", "grep", "touch":
            (self.root / "bin" / program).symlink_to("busybox")
        for file in "hosts", "hostname", "resolv.conf":
            (self.root / "etc" / file).touch()
        (self.root / "etc/ld.so.conf").write_text("include /etc/ld.so.conf.d/*.conf\n")
        shutil.copy("/sbin/ldconfig", self.root / "bin")

        load = self.root / "bin/load"
        run("gcc", REPOSITORY / "compat-tests/programs/load_libraries.c", "-o", load)
        for path in re.findall(r"/\S+", subprocess.check_output(["ldd", load], text=True)):
            self.path(path).write_bytes(Path(path).read_bytes())
            self.path(path).chmod(0o755)

    def path(self, name: str) -> Path:
        """A place for a new file."""
        path = self.root / name.lstrip("/")
        path.parent.mkdir(parents=True, exist_ok=True)
        return path

    def add_library(self, name: str, origin: str, note: bytes = b"") -> None:
        """`name` ends with a version, and the library gets a link that ends with `.so.1`."""
        file = self.path(name)
        soname = f"{file.name.partition('.so')[0]}.so.1"
        source = f'const char origin[] = "{origin}";'
        if note:
            section = 'section(".note.cuda.fwd_compatibility"), aligned(4), used'
            source += f"const char note[] __attribute__(({section})) = {{{str(list(note))[1:-1]}}};"
        command = ["gcc", "-shared", "-xc", "-", f"-Wl,-soname,{soname}", "-o", str(file)]
        subprocess.run(command, input=source, text=True, check=True)
        file.with_name(soname).symlink_to(file.name)

    def add_compatibility(self, branches: list[int]) -> None:
        """A library of a newer driver, which works with those branches on cards for servers."""
        text = json.dumps({"format": 1, "driver": branches, "device": [TESLA]}).encode() + b"\0"
        note = struct.pack("III", 19, len(text), 0) + b"NVIDIA Corporation\0\0" + text
        note += bytes(-len(note) % 4)
        self.add_library(f"{COMPATIBILITY}/libcuda.so.410.48", "compat", note)
        self.path(f"{COMPATIBILITY}/libcuda.so").symlink_to("libcuda.so.1")

    def cache(self, *directories: str, layout: str = "new") -> None:
        """Runs ldconfig, as the build of an image does."""
        lines = "".join(f"/{directory}\n" for directory in directories)
        self.path("etc/ld.so.conf.d/own.conf").write_text(lines)
        run("/sbin/ldconfig", f"--format={layout}", "-r", self.root)

    def publish(self, *variables: str, in_docker: bool = True) -> str:
        """As an archive in the directory, and in Docker. Returns its name."""
        environment = ["PATH=/bin", *variables]
        entries = map(self.entry, sorted(self.root.rglob("*")))
        images.forge(self.directory, self.name, *entries, config={"Env": environment})
        if in_docker:
            layer = self.directory / f"{self.name}.layer"
            run("tar", "-C", self.root, "-cf", layer, ".")
            changes = [f"--change=ENV {entry}" for entry in environment]
            dockerd.docker("import", *changes, str(layer), self.name)
        return self.name

    def entry(self, path: Path) -> tuple[str, bytes, Path | bytes | None]:
        name = str(path.relative_to(self.root))
        if path.is_symlink():
            return name, tarfile.SYMTYPE, path.readlink()
        if path.is_dir():
            return name, tarfile.DIRTYPE, None
        return name, tarfile.REGTYPE, path.read_bytes()
