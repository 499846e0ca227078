"""Throwaway OpenPGP keys."""

import dataclasses
import pathlib
import subprocess
import tempfile

KEYRING = "mesos-archive-keyring.gpg"


@dataclasses.dataclass(frozen=True)
class Key:
    secret: pathlib.Path
    public: pathlib.Path


def make_key(path: pathlib.Path, algorithm: str = "ed25519", passphrase: str = "", expires: str = "never") -> Key:
    """The key dates from 2020, so `expires="1y"` gives an expired one."""
    key = Key(path.with_suffix(".asc"), path.with_suffix(".gpg"))
    with tempfile.TemporaryDirectory(dir="/tmp") as home:
        # By default, the agent spends seconds on hashing the passphrase.
        pathlib.Path(home, "gpg-agent.conf").write_text("s2k-count 65536\n")
        gpg = ["gpg", "--homedir", home, "--batch", "--quiet", "--pinentry-mode=loopback", "--passphrase", passphrase]
        try:
            subprocess.run([*gpg, "--faked-system-time=20200101T000000", "--quick-generate-key", path.name, algorithm, "sign", expires], check=True)
            key.secret.write_bytes(subprocess.check_output([*gpg, "--armor", "--export-secret-keys"]))
            key.public.write_bytes(subprocess.check_output([*gpg, "--export"]))
        finally:
            subprocess.run(["gpgconf", "--homedir", home, "--kill", "gpg-agent"], check=True)
    return key


def assert_checksums_are_signed_and_complete(release: pathlib.Path, public_key: pathlib.Path) -> None:
    subprocess.run(["gpgv", "--keyring", public_key, "SHA256SUMS.asc", "SHA256SUMS"], cwd=release, check=True)
    checked = subprocess.check_output(["sha256sum", "--check", "--strict", "SHA256SUMS"], cwd=release, text=True)
    names = {line.partition(":")[0] for line in checked.splitlines()}
    assert {path.name for path in release.iterdir()} - names == {"apt", "SHA256SUMS", "SHA256SUMS.asc"}
