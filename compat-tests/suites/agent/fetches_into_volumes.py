"""`mesos-fetcher` adds files to a linked volume, and keeps those that the volume has."""

import gzip
import io
import json
import os
import subprocess
import tarfile
import zipfile
from pathlib import Path

import pytest

from harness.cluster import BIN_DIR

pytestmark = pytest.mark.ours_only("1.11.0 overwrites a volume's files")
KEPT = "Mesos: Not fetching '{}', because a volume already has that file"


def tarred(*entries: str) -> bytes:
    """`a/` is a directory, `a -> b` a symbolic link, `a = b` a hard one, and `a : b` has the text b."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for line in entries:
            name, how, other = line.split() if " " in line else (line, ":", "new")
            entry = tarfile.TarInfo(name)
            entry.mode = 0o755
            if name.endswith("/"):
                entry.type = tarfile.DIRTYPE
            elif how == ":":
                entry.size = len(other)
            else:
                entry.type = tarfile.SYMTYPE if how == "->" else tarfile.LNKTYPE
                entry.linkname = other
            archive.addfile(entry, io.BytesIO(other.encode()))
    return packed.getvalue()


def zipped(*names: str) -> bytes:
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:
        for name in names:
            archive.writestr(name, "new")
    return packed.getvalue()


class Site:
    """A sandbox with one volume at `data` and at `db/deep`. The link `file` is a volume too."""

    def __init__(self, root: Path, action: str, has_library: bool) -> None:
        self.root, self.action = root, action
        self.sandbox, self.volume = root / "sandbox", root / "volume"
        for directory in (self.sandbox / "db", self.volume / "empty", root / "lib"):
            directory.mkdir(parents=True)
        (self.volume / "rows").write_text("old")
        (self.volume / "rows").chmod(0o600)
        (self.volume / "dangling").symlink_to("nowhere")
        for name, target in {"data": "", "db/deep": "", "file": "rows"}.items():
            (self.sandbox / name).symlink_to(self.volume / target)
        if not has_library:
            (root / "lib/libarchive.so.13").touch()
        self.before = self.old_files()

    def old_files(self) -> list[object]:
        """Any write, `chmod`, `chown` or further link changes the ctime."""
        paths = [self.volume / name for name in ("rows", "empty", "dangling")]
        paths += [self.sandbox / name for name in ("data", "db/deep", "file")]
        return [(found.st_ino, found.st_ctime_ns) for found in map(os.lstat, paths)]

    def fetch(self, files: dict[str, bytes], status: int = 0, **uri: object) -> str:
        """Returns the task's stderr. `uri` has further fields for the last file."""
        for name, content in files.items():
            (self.root / name).write_bytes(content)
        uris: list[dict[str, object]] = [{"value": str(self.root / name)} for name in files]
        uris[-1] |= uri

        pairs = zip(files, uris, strict=True)
        items = [{"action": self.action, "cache_filename": name, "uri": one} for name, one in pairs]
        info = {"sandbox_directory": str(self.sandbox), "cache_directory": str(self.root / "cache")}
        environment = {
            "PATH": os.environ["PATH"],
            "LD_LIBRARY_PATH": str(self.root / "lib"),
            "MESOS_FETCHER_INFO": json.dumps(info | {"items": items}),
            "MESOS_VOLUME_PATHS": "db/deep",
        }
        ended = subprocess.run(
            [BIN_DIR / "mesos-fetcher"], env=environment, capture_output=True, text=True, check=False
        )
        assert ended.returncode == status, ended.stderr
        assert not list(self.root.rglob(".mesos-*"))
        return ended.stderr


@pytest.fixture(params=["direct", "cached", "without_libarchive"])
def site(request: pytest.FixtureRequest, tmp_path: Path) -> Site:
    action = "DOWNLOAD_AND_CACHE" if request.param == "cached" else "BYPASS_CACHE"
    return Site(tmp_path, action, has_library=request.param != "without_libarchive")


def test_a_later_uri_replaces_what_an_earlier_one_has_fetched(site: Site) -> None:
    names = ["app", "data/seed", "db/deep/more/seed"]
    first = tarred("data/", *(f"{name} : first" for name in names))
    said = site.fetch({"first.tar": first, "second.tar": tarred(*names)})
    assert [(site.sandbox / name).read_text() for name in names] == ["new"] * 3
    assert (site.volume / "seed").stat().st_mode & 0o700 == 0o700
    assert "Not fetching" not in said


def test_output_file_replaces_the_file_that_it_names(site: Site) -> None:
    site.fetch({"config": b"new"}, output_file="data/rows")
    assert (site.volume / "rows").read_text() == "new"


#: The archive, and the path that stderr names.
ARCHIVES = {
    "file.tar": (tarred("./", "./data/", "./data/empty/", "./data/rows"), "data/rows"),
    "file.tgz": (gzip.compress(tarred("data/rows")), "data/rows"),
    "file.zip": (zipped("data/rows"), "data/rows"),
    "deep.tar": (tarred("db/", "db/deep/", "db/deep/rows"), "db/deep/rows"),
    "file_for_volume.tar": (tarred("data"), "data"),
    "link_for_volume.tar": (tarred("db/deep -> elsewhere"), "db/deep"),
    "link_for_file.tar": (tarred("data/rows -> elsewhere"), "data/rows"),
    "hard_link_for_file.tar": (tarred("a", "data/rows = a"), "data/rows"),
    "file_for_directory.tar": (tarred("data/empty"), "data/empty"),
    "directory_for_file.tar": (tarred("data/rows/"), "data/rows"),
    "below_file.tar": (tarred("data/rows/a/b"), "data/rows"),
    "file_for_link.tar": (tarred("data/dangling"), "data/dangling"),
    "file.gz": (gzip.compress(b"new"), "file"),
}


@pytest.mark.parametrize("name", ARCHIVES)
def test_an_archive_keeps_what_a_volume_has_and_names_it(site: Site, name: str) -> None:
    content, path = ARCHIVES[name]
    said = site.fetch({name: content})
    assert site.old_files() == site.before
    assert (said.count("Not fetching"), said.count(f"Not fetching '{path}")) == (1, 1), said


@pytest.mark.parametrize("link", ["app -> data/rows", "app = data/rows"])
def test_a_copy_does_not_follow_an_archives_link_to_a_volumes_file(site: Site, link: str) -> None:
    site.fetch({"links.tar": tarred("data/rows", link), "app": b"new"}, executable=True)
    assert site.old_files() == site.before


def test_an_archive_does_not_follow_an_earlier_link_to_a_volumes_file(site: Site) -> None:
    said = site.fetch({"first.tar": tarred("app -> data"), "second.tar": tarred("app/rows")})
    assert (site.old_files(), KEPT.format("app/rows") in said) == (site.before, True)


def test_a_damaged_archive_leaves_no_half_file_that_later_launches_would_keep(site: Site) -> None:
    whole = tarred("data/seed : " + "x" * 200_000)
    site.fetch({"cut.tar": whole[:100_000]}, status=1)
    site.fetch({"whole.tar": whole})
    assert (site.volume / "seed").stat().st_size == 200_000


def test_stderr_counts_the_files_beyond_the_first_hundred(site: Site) -> None:
    for number in range(103):
        (site.volume / str(number)).touch()
    said = site.fetch({"many.tar": tarred(*(f"data/{number}" for number in range(103)))})
    assert (said.count("Not fetching '"), "Not fetching 3 more" in said) == (100, True)
