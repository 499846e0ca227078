"""Stand-ins for the packages of Apache Mesos 1.11.0, with the behavior of the real ones.

| Package | Agent's role | Its settings | ULIMIT | After an installation |
|---|---|---|---|---|
| Mesosphere, Ubuntu 16.04, 18.04 | `slave` | `mesos-slave` | 8192 | systemd is not told |
| Mesosphere, Debian 8, 9, CentOS 7 | `slave` | `mesos-slave` | 8192 | both units are enabled |
| Apache's own RPM | `agent` | `mesos-agent` | 16384 | presets, only at the first one |

Each wrapper refuses the other role, and passes every file of its directory as a flag, so a
`.dpkg-dist` file stops the daemon. No package restarts a daemon. Apache's RPM ships its agent's
settings as `mesos-slave`, although its wrapper does not read them.

The suite `fork_packages` has clusterd's package, which has no settings and no scripts.
"""

import dataclasses
import json
import pathlib
import subprocess

from .cluster import REPOSITORY

VERSION, RELEASE = "1.11.0", "2.0.1"
UNITS = "mesos-master mesos-slave"


@dataclasses.dataclass(frozen=True)
class Packaging:
    """`role` is the wrapper's word for an agent, and names the paths of its settings."""

    suffix: str
    role: str
    open_files: int
    after_installation: str


ENABLE = f"systemctl enable {UNITS}"
PRESET = f'[ "$1" != 1 ] || systemctl --no-reload preset {UNITS} || true'
PACKAGINGS = {
    "ubuntu": Packaging("deb", "slave", 8192, ""),
    "debian": Packaging("deb", "slave", 8192, ENABLE),
    "centos": Packaging("rpm", "slave", 8192, ENABLE),
    "apache-rpm": Packaging("rpm", "agent", 16384, PRESET),
}

#: Turns the settings into MESOS_* variables. The command that starts the daemon follows it.
WRAPPER = """#!/bin/bash
case $1 in
  master) daemon=master settings=/etc/mesos-master flags=' {master_flags} ' ;;
  {role}) daemon=slave settings=/etc/mesos-{role} flags=' {agent_flags} ' ;;
  *) echo "The role must be master or {role}" >&2; exit 1 ;;
esac

set -a
for file in /etc/default/mesos /etc/default/mesos-$1; do [ ! -f $file ] || . $file; done
set +a
[ -z "$ULIMIT" ] || ulimit $ULIMIT || exit

for file in $settings/*; do
  name=${{file##*/}}
  [[ -f $file && $name != '?no-logger' ]] || continue
  case $name in
    '?no-'*) name=${{name:4}} value=false ;;
    '?'*) name=${{name:1}} value=true ;;
    *) value=$(<"$file") ;;
  esac
  [[ $flags == *" $name "* ]] || {{ echo "Failed to load unknown flag '$name'" >&2; exit 1; }}
  export "MESOS_${{name^^}}=$value"
done
"""
UNIT = """[Service]
ExecStart=/usr/bin/mesos-init-wrapper {role}
Restart=always
RestartSec=20
LimitNOFILE=16384
{more}
[Install]
WantedBy=multi-user.target
"""
AGENT_SERVICE = "KillMode=process\nCPUAccounting=true\nMemoryAccounting=true\n"
SPEC = """Name: mesos
Version: {version}
Release: {release}
Summary: none
License: none
AutoReqProv: no
%define _build_id_links none
%define __os_install_post %{{nil}}
%description
%install
cp -a {tree}/etc {tree}/usr {tree}/var %{{buildroot}}
cp -a {tree}/lib %{{buildroot}}/usr
%post
{script}
%files
%config(noreplace) /etc/mesos*
%config(noreplace) /etc/default/mesos*
/usr/*bin/mesos*
/usr/libexec/mesos
/usr/lib/systemd/system/*
%dir /var/lib/mesos
%dir /var/log/mesos
"""


def flag_names(daemon: str) -> str:
    """The flags of 1.11.0, with their older names."""
    golden = REPOSITORY / "compat-tests/golden/flag_declarations.json"
    flags = json.loads(golden.read_text())[daemon]
    return " ".join([*flags, *(alias for alias, *_ in flags.values() if alias)])


def settings_of(packaging: Packaging) -> dict[str, str]:
    return {
        "etc/mesos/zk": "zk://localhost:2181/mesos\n",
        "etc/mesos-master/quorum": "1\n",
        "etc/mesos-master/work_dir": "/var/lib/mesos\n",
        "etc/mesos-slave/work_dir": "/var/lib/mesos\n",
        "etc/default/mesos": f'LOGS=/var/log/mesos\nULIMIT="-n {packaging.open_files}"\n',
        "etc/default/mesos-master": "PORT=5050\nZK=`cat /etc/mesos/zk`\n",
        "etc/default/mesos-slave": "MASTER=`cat /etc/mesos/zk`\n",
    }


def write_files(tree: pathlib.Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        path = tree / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(0o755 if text.startswith("#!") else 0o644)


def build_deb(packaging: Packaging, tree: pathlib.Path, package: pathlib.Path) -> None:
    fields = f"Package: mesos\nVersion: {VERSION}-{RELEASE}\nArchitecture: all\n"
    control = {
        "control": f"{fields}Maintainer: none\nDescription: none\n",
        "conffiles": "".join(f"/{name}\n" for name in settings_of(packaging)),
        "postinst": f"#!/bin/sh\nldconfig\n{packaging.after_installation}\n",
    }
    write_files(tree / "DEBIAN", control)
    subprocess.run(["dpkg-deb", "-Znone", "--build", tree, package], check=True)


def build_rpm(packaging: Packaging, tree: pathlib.Path, package: pathlib.Path) -> None:
    spec = package.with_suffix(".spec")
    script = f"ldconfig\n{packaging.after_installation}"
    spec.write_text(SPEC.format(version=VERSION, release=RELEASE, tree=tree, script=script))

    macros = [
        f"_topdir {package.parent}/rpm",
        f"_rpmdir {package.parent}",
        f"_rpmfilename {package.name}",
        "_binary_payload w0.gzdio",
    ]
    options = [f"--define={macro}" for macro in macros]
    subprocess.run(["rpmbuild", "--quiet", "-bb", *options, spec], check=True)


def build(packaging: Packaging, tree: pathlib.Path, start: str, package: pathlib.Path) -> None:
    """`tree` has the programs in /usr/sbin and /usr/libexec/mesos.

    `start` is the end of the wrapper. It starts `$daemon`, which is `master` or `slave`.
    """
    flags = {"master_flags": flag_names("master"), "agent_flags": flag_names("agent")}
    units = {
        "mesos-master.service": UNIT.format(role="master", more=""),
        "mesos-slave.service": UNIT.format(role=packaging.role, more=AGENT_SERVICE),
    }
    wrapper = WRAPPER.format(role=packaging.role, **flags) + start
    write_files(tree, settings_of(packaging) | {"usr/bin/mesos-init-wrapper": wrapper})
    write_files(tree / "lib/systemd/system", units)
    for directory in ("var/lib/mesos", "var/log/mesos"):
        (tree / directory).mkdir(parents=True, exist_ok=True)

    (build_deb if packaging.suffix == "deb" else build_rpm)(packaging, tree, package)
