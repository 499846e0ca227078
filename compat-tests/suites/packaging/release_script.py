"""`scripts/release` signs an apt repository, refuses bad input before it compiles, and leaves nothing half-written.

Stand-ins replace the steps that download or compile. The suite `release_install` runs those."""

import os
import platform
import shutil
import signal
import subprocess

import pytest

from harness.cluster import REPOSITORY
from harness.waiting import eventually
from suites.packaging.support.signing_keys import KEYRING, assert_checksums_are_signed_and_complete, make_key

TOOLS = ["apt-ftparchive", "gpg", "gpg-agent", "gpgv"]
pytestmark = [pytest.mark.ours_only("the release is ours"),
              pytest.mark.skipif(not all(map(shutil.which, TOOLS)), reason="not installed: apt-utils, gpg, gpg-agent or gpgv")]
REAL_SCRIPTS = ["release", "packaging/apt-repository", "packaging/sign", "packaging/version"]
STAND_INS = {
    "install-release-dependencies": "",
    "packaging/toolchain": "",
    "packaging/base-system": "",
    "packaging/build-guided-master": "",
    "packaging/wheels": 'echo wheel >"$1/mesos.whl"',
    "packaging/image.py": 'echo image >"$2"',
    "package": r"""version=$(scripts/packaging/version)
        if [ $1 = --portable=x86_64 ]; then architecture=amd64; else architecture=arm64; fi
        mkdir -p target/tree/DEBIAN
        printf 'Package: mesos\nVersion: 1:%s\nArchitecture: %s\nMaintainer: m\nDescription: d\n' $version $architecture >target/tree/DEBIAN/control
        echo original >target/tree/file
        dpkg-deb -Znone --build target/tree "${!#}" >/dev/null
        echo ${@:1:$#-1} >>../builds
        eval "$DURING_BUILD"
        echo "${!#}"/*_$architecture.deb""",
}
COMMIT = "git -c user.name=test -c user.email=test@localhost -c commit.gpgsign=false commit --quiet --allow-empty --message=test"


class Publisher:
    """A tiny checkout. Commands run in its parent directory, with relative paths."""

    def __init__(self, directory, key):
        self.directory = directory
        self.key = key
        self.checkout = directory / "the checkout"
        self.out = directory / "www/the release"
        (self.checkout / "scripts/packaging").mkdir(parents=True)
        for name in REAL_SCRIPTS:
            shutil.copy(REPOSITORY / "scripts" / name, self.checkout / "scripts" / name)
        for name, script in STAND_INS.items():
            (self.checkout / "scripts" / name).write_text(f"#!/bin/bash -e\n{script}\n")
            (self.checkout / "scripts" / name).chmod(0o755)
        shutil.copy(REPOSITORY / ".gitignore", self.checkout)
        self.shell("git init --quiet")
        self.set_release("0.9.0")

    def shell(self, script):
        return subprocess.check_output(["bash", "-ec", script], cwd=self.checkout, text=True).strip()

    def set_release(self, release):
        self.version = self.shell(f"echo {release} >RELEASE; git add .; {COMMIT}; scripts/packaging/version")

    def start(self, *options, during_build=""):
        key = os.path.relpath(self.key.secret, self.directory)
        command = ["the checkout/scripts/release", f"--key={key}", *options, self.out.relative_to(self.directory)]
        return subprocess.Popen(command, cwd=self.directory, env=os.environ | {"DURING_BUILD": during_build}, text=True, umask=0o077,
                                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, start_new_session=True)

    def release(self, *options, status=0, during_build=""):
        process = self.start(*options, during_build=during_build)
        output = process.communicate(timeout=300)[0]
        assert process.returncode == status, output
        return output

    def refusal(self, *options, status=1):
        """The output of a run that must fail before it compiles or changes anything."""
        before = self.builds(), self.files()
        output = self.release(*options, status=status)
        assert (self.builds(), self.files()) == before
        return output

    def builds(self):
        log = self.directory / "builds"
        return log.read_text().splitlines() if log.exists() else []

    def files(self):
        """What is in the output directory and beside it."""
        return {path: path.is_file() and path.read_bytes() for path in self.out.parent.rglob("*")}

    def download(self, package="mesos", key=None, architecture=None):
        """Runs an apt that has none of this machine's settings. Returns the names of the downloaded files, and its output."""
        root = self.directory / "client"
        shutil.rmtree(root, ignore_errors=True)
        for name in ("etc/apt/apt.conf.d", "etc/apt/preferences.d", "var/lib/apt/lists/partial", "var/cache/apt"):
            (root / name).mkdir(parents=True)
        (root / "repository").symlink_to(self.out / "apt")
        (root / "etc/apt/sources.list").write_text(f"deb [signed-by={(key or self.key).public}] copy:{root}/repository stable main\n")
        settings = f'Dir "{root}"; Dir::State::status "/dev/null"; APT::Sandbox::User "root";\n'
        (root / "settings").write_text(settings + (f'APT::Architecture "{architecture}";\n' if architecture else ""))
        done = subprocess.run(f"apt-get update && apt-get download {package}", shell=True, cwd=root, text=True, capture_output=True,
                              env=os.environ | {"APT_CONFIG": str(root / "settings"), "LC_ALL": "C"})
        return [path.name for path in root.glob("*.deb")], done.stdout + done.stderr


@pytest.fixture(scope="module")
def key(tmp_path_factory):
    return make_key(tmp_path_factory.mktemp("keys") / "publisher")


@pytest.fixture
def publisher(tmp_path, key):
    return Publisher(tmp_path, key)


def test_each_architecture_is_compiled_once_and_apt_accepts_its_package(publisher, key):
    publisher.release("--architectures=x86_64,aarch64")
    assert publisher.builds() == [
        f"--portable={machine} --profile=dist" + " --guided" * (machine == platform.machine())
        for machine in ("x86_64", "aarch64")
    ]
    for architecture in ("amd64", "arm64"):
        files, output = publisher.download(architecture=architecture)
        # apt itself puts the epoch into the name of its copy.
        assert files == [f"mesos_1%3a{publisher.version}_{architecture}.deb"], output
        assert "W: " not in output
    assert_checksums_are_signed_and_complete(publisher.out, key.public)
    assert (publisher.out / "apt" / KEYRING).read_bytes() == key.public.read_bytes()
    assert f"commit={publisher.shell('git rev-parse HEAD')}\n" in (publisher.out / "build-info.txt").read_text()
    assert all(path.stat().st_mode & 0o004 for path in publisher.files()), "a web server must be able to read it"


def test_apt_refuses_another_key_and_a_changed_package(publisher, tmp_path):
    publisher.release()
    files, output = publisher.download(key=make_key(tmp_path / "other"))
    assert not files and "is not signed" in output
    (package,) = publisher.out.glob("apt/pool/*")
    package.write_bytes(package.read_bytes().replace(b"original", b"modified"))
    files, output = publisher.download()
    assert not files and "Hash Sum mismatch" in output


def test_a_key_with_a_passphrase_signs_only_with_that_passphrase(publisher, tmp_path):
    publisher.key = make_key(tmp_path / "locked", "rsa2048", passphrase="two $words")
    (tmp_path / "wrong").write_text("two\n")
    (tmp_path / "right").write_text("two $words\n")
    assert "Check --passphrase-file" in publisher.refusal()
    assert "Check --passphrase-file" in publisher.refusal("--passphrase-file=wrong")
    assert "$words" not in publisher.release("--passphrase-file=right")
    assert publisher.download()[0]


def test_unusable_keys_are_refused(publisher, key, tmp_path):
    expired = make_key(tmp_path / "expired", expires="1y")
    make_key(tmp_path / "weak", "rsa1024")
    (tmp_path / "two").write_text(key.secret.read_text() + expired.secret.read_text())
    (tmp_path / "empty").touch()
    messages = {"missing": "not a regular file", "empty": "Cannot import", key.public: "has 0 secret keys", "two": "has 2 secret keys",
                "expired.asc": "Cannot sign", "weak.asc": "too weak"}
    for file, message in messages.items():
        assert message in publisher.refusal(f"--key={file}")


def test_invalid_arguments_are_refused(publisher):
    for argument in ("--architectures=sparc", "--profile=", "--sign", "second-directory"):
        assert "--key=FILE" in publisher.refusal(argument, status=2)


def test_a_release_number_that_a_package_format_forbids_is_refused(publisher):
    for release in ("0.9.0-rc1", "0.9.0_1"):
        publisher.set_release(release)
        assert "RELEASE is not valid" in publisher.refusal()
    publisher.set_release("0.9.0rc1")
    assert "Ready to build" in publisher.release("--check")


@pytest.mark.parametrize("change, message", [
    ("echo 1.0.0 >RELEASE", "M RELEASE"),
    ("git config status.showUntrackedFiles no; touch new.rs", "?? new.rs"),
    ("rm -rf .git", "not a Git checkout"),
], ids=["modified", "untracked", "archive"])
def test_only_a_clean_checkout_is_released(publisher, change, message):
    publisher.shell(change)
    assert message in publisher.refusal()


@pytest.mark.parametrize("script", ["install-release-dependencies", "packaging/toolchain", "packaging/base-system", "packaging/wheels"])
def test_a_failed_download_stops_the_release_before_it_compiles(publisher, script):
    publisher.shell(f"echo 'echo no network >&2; exit 1' >>scripts/{script}; {COMMIT} --all")
    assert "no network" in publisher.refusal()


def test_check_compiles_and_writes_nothing(publisher):
    assert f"Ready to build {publisher.version}" in publisher.release("--check")
    assert not publisher.builds() and not publisher.files()


def test_a_directory_with_other_files_is_not_replaced(publisher):
    (publisher.out / "apt").mkdir(parents=True)
    assert "apt is not part of an earlier release" in publisher.refusal()
    (publisher.out / "apt").rmdir()
    publisher.release()
    for name in (".htaccess", "apt/index.html"):
        (publisher.out / name).touch()
        assert f"{name} is not part of an earlier release" in publisher.refusal()
        (publisher.out / name).unlink()


def test_output_in_the_checkout_must_be_ignored_by_git(publisher):
    publisher.out = publisher.checkout / "out"
    assert "would change the checkout" in publisher.refusal()
    publisher.out = publisher.checkout / "target/publish"
    publisher.release("--profile=dev")
    assert publisher.builds() == [f"--portable={platform.machine()} --profile=dev"]


def test_a_second_run_keeps_earlier_versions_only_on_request(publisher):
    publisher.release()
    earlier = publisher.version
    assert "Change RELEASE" in publisher.refusal("--previous=www/the release")
    publisher.set_release("0.10.0")
    publisher.release("--previous=www/the release")
    assert publisher.version in publisher.download()[0][0]
    assert earlier in publisher.download(f"mesos=1:{earlier}")[0][0]
    (kept,) = [path for path in publisher.files() if earlier in path.name]
    assert kept.match(f"pool/mesos_{earlier}_*.deb")
    publisher.release()
    assert [path for path, content in publisher.files().items() if content and earlier.encode() in content] == []


def test_missing_or_damaged_earlier_packages_are_refused(publisher, tmp_path):
    assert "No such file" in publisher.refusal("--previous=earlier")
    (tmp_path / "earlier").mkdir()
    assert "has no .deb files" in publisher.refusal("--previous=earlier")
    (tmp_path / "earlier/mesos.deb").write_text("404 Not Found")
    assert "is damaged" in publisher.refusal("--previous=earlier")


def test_a_failed_build_or_a_checkout_that_changes_leaves_the_earlier_output(publisher):
    publisher.release()
    before = publisher.files()
    publisher.set_release("0.10.0")
    for event, message in {"echo disk full >&2; false": "disk full", COMMIT: "moved to another commit", "touch new.rs": "not clean"}.items():
        assert message in publisher.release(during_build=event, status=1)
        assert publisher.files() == before


def test_the_earlier_output_returns_after_a_run_was_killed_while_replacing_it(publisher):
    publisher.release()
    before = publisher.files()
    work = publisher.out.with_name(f".{publisher.out.name}.partial")
    work.mkdir()
    publisher.out.rename(work / "old")
    publisher.release("--check")
    assert publisher.files() == before


@pytest.mark.parametrize("stop", [signal.SIGTERM, signal.SIGKILL], ids=["terminated", "killed"])
def test_a_stopped_run_leaves_nothing_in_the_next_one(publisher, stop):
    process = publisher.start(during_build="sleep 600")
    try:
        eventually(publisher.builds, 60, "the build has started")
        assert "Another run" in publisher.refusal()
    finally:
        os.killpg(process.pid, stop)
        process.communicate()
    assert not publisher.out.exists()
    assert stop == signal.SIGKILL or not publisher.files()
    publisher.set_release("0.10.0")
    publisher.release()
    assert list(publisher.out.parent.iterdir()) == [publisher.out]
    assert not list(publisher.out.rglob("*0.9.0*"))
