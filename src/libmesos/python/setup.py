"""A setup script rather than pyproject.toml, which setuptools for Python 2.7 cannot read."""

import glob
import os

from setuptools import find_packages, setup
from setuptools.command.build_py import build_py

# Apache Mesos has four distributions. Unless pip sees all four as installed, it writes Apache's files over these.
OTHER_NAMES = [path for path in glob.glob("provides/*.egg-info") if "mesos.native" not in path]


class BuildWithOtherNames(build_py):
    def run(self):  # type: () -> None
        build_py.run(self)
        for path in OTHER_NAMES:
            self.copy_file(path, os.path.join(self.build_lib, os.path.basename(path)))


setup(
    name="mesos.native",
    version="1.11.0+rust",
    description="Mesos scheduler and executor drivers for Python 2.7 and 3, on libmesos.so",
    license="Apache-2.0",
    # Copies of the repository's files, because older releases of pip copy this directory alone before they build.
    license_files=["LICENSE", "NOTICE"],
    packages=find_packages(),
    package_data={"": ["*.pyi", "*.desc", "py.typed"]},
    install_requires=['protobuf>=3.0,<3.18; python_version<"3"', 'protobuf>=3.0; python_version>="3"'],
    cmdclass={"build_py": BuildWithOtherNames},
    options={"bdist_wheel": {"python_tag": "py2.py3"}},
)
