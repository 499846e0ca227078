"""Packaged programs report the commit that they were built from, even if an earlier commit was built in the same directory."""

import os
import shutil
import subprocess

import pytest

from harness.cluster import CACHE, REPOSITORY
from harness.long import long

pytestmark = pytest.mark.ours_only("the package is ours")
NATIVE = "scripts/packaging/clean-stale-commit target/debug --profile=dev; cargo build; target/debug/daemon"
PORTABLE = "$(scripts/packaging/build-portable $(uname -m) dev)/daemon"
#: A tiny workspace around the real build script.
FILES = {
    "Cargo.toml": '[workspace]\nresolver = "3"\nmembers = ["daemon", "libprocess"]',
    "daemon/Cargo.toml": '[package]\nname = "daemon"\nedition = "2024"',
    "daemon/src/main.rs": 'fn main() { println!(env!("MESOS_GIT_SHA")) }',
    "libprocess/Cargo.toml": '[package]\nname = "libprocess"\nedition = "2024"\n[features]\nvendored-openssl = []',
    "libprocess/src/lib.rs": "",
}


@pytest.mark.parametrize("build_and_run", [NATIVE, pytest.param(PORTABLE, marks=long)], ids=["native", "portable"])
def test_a_new_commit_is_reported_and_the_same_one_is_not_compiled_again(tmp_path, build_and_run):
    def run(script):
        environment = os.environ | {"CARGO_TARGET_DIR": str(tmp_path / "target")}
        done = subprocess.run(["bash", "-ec", script], cwd=tmp_path, env=environment, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        return done

    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    shutil.copy(REPOSITORY / "src/daemon/build.rs", tmp_path / "daemon")
    shutil.copytree(REPOSITORY / "scripts/packaging", tmp_path / "scripts/packaging")
    (tmp_path / ".cache").symlink_to(CACHE)
    run("git init; cargo generate-lockfile")
    for message in ("first", "second"):
        run(f"git -c user.name=test -c user.email=test@localhost -c commit.gpgsign=false commit --allow-empty --message={message}")
        assert run(build_and_run).stdout == run("git rev-parse HEAD").stdout
    assert "Compiling" not in run(build_and_run).stderr
