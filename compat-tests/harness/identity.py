"""Who the tests are to a cluster: the address at which it reaches them, the user and the names of their frameworks; and who it is.

For a cluster that somebody else runs, kit/ sets COMPAT_HOST, COMPAT_NAME, COMPAT_ROLE and COMPAT_CLUSTER (its host names and
addresses); an engineer may set COMPAT_HOST, COMPAT_USER and COMPAT_CREDENTIALS (`principal:secret`)."""
import os
import pwd

HOST = os.environ.get("COMPAT_HOST", "127.0.0.1")
CREDENTIALS = os.environ.get("COMPAT_CREDENTIALS", "")
FRAMEWORK_CREDENTIALS = os.environ.get("COMPAT_FRAMEWORK_CREDENTIALS", "")  # if frameworks have another principal
AGENT_CREDENTIALS = os.environ.get("COMPAT_AGENT_CREDENTIALS", "")  # if agents have another HTTP password
# The kit's default is root: the current user may not exist on somebody else's machines.
IS_KIT = "COMPAT_INSTALLED" in os.environ or "COMPAT_MASTERS" in os.environ
# Executors of the tests import this too, as root in images that have no user database.
IS_ROOT = IS_KIT or os.getuid() == 0
USER = os.environ.get("COMPAT_USER") or (
    "root" if IS_ROOT else pwd.getpwuid(os.getuid()).pw_name)
NAME = os.environ.get("COMPAT_NAME", "")
READ_ONLY = "COMPAT_READ_ONLY" in os.environ
VERSION = os.environ.get("COMPAT_VERSION", "1.11.0")  # of a cluster or a build of others
CLUSTER = ["127.0.0.1", "localhost", *os.environ.get("COMPAT_CLUSTER", "").split()]


def role(usual: str) -> str:
    """On somebody else's cluster, all frameworks use the one role that the kit chose."""
    return os.environ.get("COMPAT_ROLE", usual)


def foreign_role(usual: str) -> str:
    """A role that the frameworks do not have."""
    return f"not-{usual}" if usual == os.environ.get("COMPAT_ROLE") else usual


def framework_info(**fields):
    """A FrameworkInfo as a dictionary; its name begins with NAME."""
    principal = (FRAMEWORK_CREDENTIALS or CREDENTIALS).partition(":")[0]
    own = {"principal": principal} if principal else {}
    if "COMPAT_ROLE" in os.environ and "roles" not in fields and {"type": "MULTI_ROLE"} not in fields.get("capabilities", []):
        own["role"] = os.environ["COMPAT_ROLE"]
    return dict(dict(own, user=USER), **dict(fields, name=NAME + fields["name"]))
