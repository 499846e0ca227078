"""`scripts/package --guided`, with the real compiler and a tiny program in place of the master."""

import os
import shutil
import subprocess

import pytest

from harness.cluster import CACHE, REPOSITORY
from harness.long import long

pytestmark = pytest.mark.ours_only("the package is ours")
FILES = {
    "Cargo.toml": '[package]\nname = "master"\nedition = "2024"',
    # Like a master in the training, it never exits by itself.
    "src/bin/mesos-master.rs": """
        unsafe extern "C" { safe fn raise(signal: i32) -> i32; }
        #[inline(never)]
        fn serve(number: u32) { println!("{number}") }
        fn main() { (0..std::hint::black_box(777)).for_each(serve); raise(9); }""",
    "scripts/bench": '#!/bin/sh -e\n[ -z "$BENCH_AGENTS" ]\n! "$MESOS_BIN_DIR/mesos-master"',
    "compat-tests/run": "#!/bin/sh",
}


@long
def test_each_build_uses_the_counts_of_its_own_killed_master(tmp_path):
    checkout = tmp_path / "the checkout"
    for name, text in FILES.items():
        (checkout / name).parent.mkdir(parents=True, exist_ok=True)
        (checkout / name).write_text(text)
        (checkout / name).chmod(0o755)
    shutil.copytree(REPOSITORY / "scripts/packaging", checkout / "scripts/packaging")
    (checkout / ".cache").symlink_to(CACHE)

    target = checkout / "target"
    settings = {"CARGO_TARGET_DIR": str(target), "RUSTFLAGS": "--emit=llvm-ir", "BENCH_AGENTS": "1"}
    script = "cargo generate-lockfile && scripts/packaging/build-guided-master release"
    for _ in range(2):
        printed = subprocess.check_output(
            script, shell=True, cwd=checkout, env=os.environ | settings, text=True
        )

        program = checkout / printed.strip()
        (code,) = program.parent.rglob("*.ll")
        assert '"function_entry_count", i64 777}' in code.read_text()
        assert b"LLVM_PROFILE_FILE" not in program.read_bytes()


@pytest.mark.parametrize(
    "options, remedy", [(["--portable"], "Use --portable="), ([], "unset MESOS_BIN_DIR")]
)
def test_a_master_that_cannot_be_trained_is_refused_before_the_build(tmp_path, options, remedy):
    command = [REPOSITORY / "scripts/package", "--guided", *options, tmp_path]
    environment = os.environ | {"MESOS_BIN_DIR": str(tmp_path)}
    done = subprocess.run(command, env=environment, capture_output=True, text=True)

    assert done.returncode == 2 and remedy in done.stderr, done.stderr
