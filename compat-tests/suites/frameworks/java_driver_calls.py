"""The tests of the native 1.11.0 driver, with a Java scheduler on our libmesos.so in its place: same calls, same answers."""
import pytest

from harness import java
from harness.golden import Golden
from suites.protocol.v0_driver import *  # noqa: F401,F403

pytestmark = java.installed


@pytest.fixture(scope="module")
def golden(target):
    """What the native driver was told."""
    return Golden("v0_driver", target, record=False)


@pytest.fixture
def drivers(master):
    yield from java.drivers(master)
