"""Finds or downloads what install.py needs: Python 2.7, and eggs from the package index."""

import glob
import hashlib
import html
import os
import pathlib
import re
import shutil
import subprocess
import sys
import urllib.parse

#: pip cannot select eggs, but its session has the user's index, proxy, CAs and login. virtualenv's version pins pip's.
FETCH = """
import sys, urlparse
from pip._internal.commands import create_command
command = create_command("download")
options = command.parse_args([])[0]
response = command._build_session(options).get(reduce(urlparse.urljoin, sys.argv[1:], options.index_url.rstrip("/") + "/"))
if not response.ok:
    sys.exit("the package index answers with status %d" % response.status_code)
sys.stdout.write(response.content)
"""


def installed_python2() -> str | None:
    """The first candidate that runs: a pyenv shim may exist without its Python."""
    from_pyenv = sorted(glob.glob(os.path.expanduser("~/.pyenv/versions/2.7*/bin/python2.7")))
    for name in filter(None, [os.environ.get("PYTHON2"), *from_pyenv, "python2.7"]):
        path = shutil.which(name)
        if path and subprocess.run([path, "-c", "import urlparse"], capture_output=True).returncode == 0:
            return path
    return None


def conda() -> str | None:
    # Shell hooks define these commands as functions, and name the programs in variables.
    names = ["micromamba", os.environ.get("MAMBA_EXE"), "conda", os.environ.get("CONDA_EXE")]
    return next(filter(None, (shutil.which(name) for name in names if name)), None)


def why_not() -> str | None:
    """Why Apache Mesos 1.11.0 cannot be installed here."""
    if os.uname().machine != "x86_64":
        return "SKIPPED: Apache Mesos 1.11.0 as a peer: it was released only for x86-64"
    if not (installed_python2() or conda()):
        return "SKIPPED: Apache Mesos 1.11.0 as a peer: it needs micromamba, conda or Python 2.7"
    return None


def python2(prefix: str) -> str:
    """This machine's Python 2.7, or one from conda-forge installed in `prefix`."""
    if found := installed_python2():
        return found
    if not (installer := conda()):
        sys.exit("Python 2.7 was not found: set PYTHON2, or install micromamba or conda")
    shutil.rmtree(prefix, ignore_errors=True)
    options = ["--yes", "--quiet", "--prefix", prefix, "--override-channels", "--channel", "conda-forge"]
    subprocess.run([installer, "create", *options, "python=2.7"], check=True, capture_output=True)
    return f"{prefix}/bin/python2.7"


def fetch(oracle: str, *references: str) -> bytes:
    """Resolves each URL reference against the one before, starting at the index, and downloads the last."""
    done = subprocess.run([f"{oracle}/bin/python", "-c", FETCH, *references], capture_output=True)
    if done.returncode:
        sys.exit(f"Cannot download {references[-1]}: {done.stderr.decode(errors='replace')}")
    return done.stdout


def egg(oracle: str, package: str, release: str, directory: str) -> pathlib.Path:
    """Downloads an egg by way of the package's own page. easy_install would request the whole index after a miss."""
    page = package.replace(".", "-") + "/"
    names = [f"{package}-{release}-py2.7{platform}.egg" for platform in ("", f"-linux-{os.uname().machine}")]
    for link in re.findall(r"""href=["']([^"']+)""", fetch(oracle, page).decode()):
        url, fragment = urllib.parse.urldefrag(html.unescape(link))
        name = urllib.parse.urlsplit(url).path.rpartition("/")[2]
        if name in names:
            content = fetch(oracle, page, url)
            algorithm, _, digest = fragment.partition("=")
            if digest and hashlib.new(algorithm, content).hexdigest() != digest:
                sys.exit(f"{name} does not match its {algorithm} digest in the package index")
            path = pathlib.Path(directory, name)
            path.write_bytes(content)
            return path
    sys.exit(f"The package index has no {' or '.join(names)}")
