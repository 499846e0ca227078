"""Checks the NOTICE and the third-party licenses in a package of any format."""

import pathlib
import subprocess
import tempfile

from .cluster import REPOSITORY

UNTAR = "tar -x --wildcards '*/share/doc/mesos/*'"
#: By the last suffix of the package, which is $0. A `.tar` has the OCI images, with one layer.
EXTRACT = {
    ".deb": f'dpkg-deb --fsys-tarfile "$0" | {UNTAR}',
    ".rpm": "rpm2cpio \"$0\" | cpio -id --quiet '*/share/doc/mesos/*'",
    ".gz": f'{UNTAR} -zf "$0"',
    ".tar": f'''tar -xOf "$0" "$(tar -xOf "$0" manifest.json | grep -oP '"Layers": \\["\\K[^"]+' | sort -u)" | {UNTAR}''',
}


def assert_has_notices(package: str | pathlib.Path, static_openssl: bool = False) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        subprocess.run(["sh", "-c", EXTRACT[pathlib.Path(package).suffix], package], cwd=scratch, check=True)
        (directory,) = pathlib.Path(scratch).glob("*/share/doc/mesos")
        for name in ("LICENSE", "NOTICE"):
            assert (directory / name).read_bytes() == (REPOSITORY / name).read_bytes(), f"{package} has another {name}"
        assert "Apache Software Foundation" in (directory / "NOTICE").read_text("utf-8")
        licenses = (directory / "THIRD-PARTY-LICENSES").read_text("utf-8")
    for part in ("\ntokio 1.", "Tokio Contributors", "Mozilla Public License", ": zstd/LICENSE", "Microsoft Corporation"):
        assert part in licenses, f"the licenses of {package} lack {part!r}"
    assert "\nprost-build " not in licenses, f"{package} lists a crate that only the build uses"
    if static_openssl:
        assert ": openssl/LICENSE" in licenses, f"{package} lacks the license of OpenSSL"
