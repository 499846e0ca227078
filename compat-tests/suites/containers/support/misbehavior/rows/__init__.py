"""The rows of the matrix, by name."""

from ..row import Row
from .cni import Cni
from .csi import Csi
from .docker_daemon import DockerDaemon
from .health_check import HealthCheck
from .loggers import FluentBit, Logrotate
from .mount import Mount
from .registry import ImageRegistry
from .scripts import HookScript, IsolatorScript
from .uri_server import UriServer
from .vault import VaultServer
from .volume_driver import VolumeDriver

ROWS: dict[str, type[Row]] = {
    "dockerd": DockerDaemon,
    "registry": ImageRegistry,
    "uri_server": UriServer,
    "vault": VaultServer,
    "cni": Cni,
    "csi": Csi,
    "volume_driver": VolumeDriver,
    "fluent_bit": FluentBit,
    "logrotate": Logrotate,
    "hook_script": HookScript,
    "isolator_script": IsolatorScript,
    "health_check": HealthCheck,
    "mount": Mount,
}
