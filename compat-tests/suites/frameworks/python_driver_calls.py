"""The suite v0_driver, with its Python 2.7 scheduler unchanged on our package."""

import pytest
from harness.bindings import installed, our_package  # noqa: F401
from harness.golden import Golden
from suites.protocol.v0_driver import *  # noqa: F403

pytestmark = installed


@pytest.fixture(scope="module")
def golden(target):
    return Golden("v0_driver", target, record=False)
