"""Finds out what a running master negotiates, and which OpenSSL it has loaded."""
import pathlib
import re
import subprocess

from harness.cluster import Daemon

# The lines of `openssl s_client`. Newer releases say "Peer" instead of "Server".
HANDSHAKE_LINES = (r"Protocol *: (\S+)", r"Cipher is (\S+)", r"Temp Key: (?:ECDH, )?([\w-]+)")
VERSION_TEXT = re.compile(rb"OpenSSL (\d+\.\d+\.\d+[\w-]*) +\d+ \w{3} \d{4}")
PROVIDER_VERSION = re.compile(rb"(?<=\0)[3-9]\.\d+\.\d+(?=\0)")


def negotiated(master: Daemon, ca: pathlib.Path, certificate: pathlib.Path,
               key: pathlib.Path) -> tuple[str, ...]:
    """The protocol, cipher and curve that a client gets if it leaves the choice to the master."""
    command = ["openssl", "s_client", "-connect", master.address, "-verify_return_error",
               "-CAfile", str(ca), "-cert", str(certificate), "-key", str(key)]
    client = subprocess.run(command, input="", capture_output=True, text=True, timeout=60)

    found = [re.findall(line, client.stdout) for line in HANDSHAKE_LINES]
    assert all(found), f"no ECDHE handshake with {master.name}:\n{client.stdout}{client.stderr}"
    return tuple(values[0] for values in found)


def version_in(file: pathlib.Path) -> str:
    """A static link can drop the version text, but keeps the number that the providers report."""
    content = file.read_bytes()
    versions = set(VERSION_TEXT.findall(content) or PROVIDER_VERSION.findall(content))
    return b" or ".join(sorted(versions)).decode() or "of an unknown version"


def loaded_openssl(pid: int, library_path: str | None) -> str:
    program = pathlib.Path(f"/proc/{pid}/exe")
    if b"OpenSSL Default Provider" in program.read_bytes():
        return f"OpenSSL {version_in(program)} (linked statically)"

    maps = pathlib.Path(f"/proc/{pid}/maps").read_text()
    libraries = sorted(map(pathlib.Path, set(re.findall(r"/.*/libcrypto[.-].*", maps))))

    # 1.11.0 calls the one in its library path. Its dependencies also load the host's.
    if library_path:
        libraries = [file for file in libraries if file.parent.samefile(library_path)]

    assert libraries, f"found no OpenSSL in {program.resolve()}"
    return " and ".join(f"OpenSSL {version_in(file)} ({file.name})" for file in libraries)
