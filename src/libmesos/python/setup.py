"""A setup script rather than pyproject.toml, which setuptools for Python 2.7 cannot read."""

from setuptools import find_packages, setup

setup(
    name="mesos.native",
    version="1.11.0+rust",
    description="Mesos scheduler and executor drivers for Python 2.7 and 3, on libmesos.so",
    license="Apache-2.0",
    packages=find_packages(),
    package_data={"": ["*.pyi", "*.desc", "py.typed"]},
    install_requires=['protobuf>=3.0,<3.18; python_version<"3"', 'protobuf>=3.0; python_version>="3"'],
    options={"bdist_wheel": {"python_tag": "py2.py3"}},
)
