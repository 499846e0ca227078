"""A namespace package: other distributions, such as mesos.cli, add modules to it."""

import pkgutil

__path__ = pkgutil.extend_path(__path__, __name__)
