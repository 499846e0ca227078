"""What the tests use of newer Pythons, in a form that works from Python 3.10."""

import enum
import importlib.util
import pathlib
import sys
import tarfile
from typing import Any, Literal

import python_environment


class StrEnum(str, enum.Enum):
    def __str__(self) -> str:
        return str(self.value)


def read_toml(path: str | pathlib.Path) -> dict[str, Any]:
    parser = "tomllib" if sys.version_info >= (3, 11) else "tomli"
    if not importlib.util.find_spec(parser):
        # pytest depends on it there.
        sys.path.append(str(python_environment.set_up() / "lib/python3.10/site-packages"))

    with open(path, "rb") as file:
        return dict(importlib.import_module(parser).load(file))


def tar_filter(name: Literal["data", "fully_trusted"]) -> dict[str, Any]:
    """The argument for `extractall`. A Python without filters trusts every archive."""
    return {"filter": name} if hasattr(tarfile, "data_filter") else {}
