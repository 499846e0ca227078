"""Finds the cases of the secured mode: those that get their daemons from a shared fixture.

Some of these fixtures are plain classes, which a case may reach through its own fixtures and
helpers. So the search follows the global names in the case's code.
"""

import functools
import inspect
import types
from collections.abc import Iterator
from typing import Any

import pytest

from .guarded import Guarded
from .own_cluster import OwnCluster

PACKAGES = ("conftest", "harness", "suites")


def uses_shared_cluster(item: pytest.Function) -> bool:
    fixtures = [found[-1].func for found in item._fixtureinfo.name2fixturedefs.values()]
    if any((one.__module__, one.__name__) == ("conftest", "cluster") for one in fixtures):
        return True

    return any(map(starts_shared_cluster, [item.function, *fixtures]))


@functools.cache
def starts_shared_cluster(function: Any) -> bool:
    seen = set()
    pending = [function]
    while pending:
        current = inspect.unwrap(pending.pop())
        if current in (OwnCluster, Guarded):
            return True

        if current not in seen:
            seen.add(current)
            pending += filter(is_test_code, references(current))
    return False


def is_test_code(value: Any) -> bool:
    is_code = inspect.isfunction(value) or inspect.isclass(value)
    return is_code and value.__module__.startswith(PACKAGES)


def references(value: Any) -> Iterator[Any]:
    """A class's bases and methods, or what a function names as `NAME` or `MODULE.NAME`."""
    if inspect.isclass(value):
        yield from value.__bases__
        yield from vars(value).values()
        return

    names = set(names_in(value.__code__))
    for found in map(value.__globals__.get, names):
        yield from map(vars(found).get, names) if inspect.ismodule(found) else [found]


def names_in(code: types.CodeType) -> Iterator[str]:
    yield from code.co_names
    for inner in filter(inspect.iscode, code.co_consts):
        yield from names_in(inner)
