#!/bin/sh
# The playbook's steps on one machine, for one daemon.
#
#   machine.sh check     runs mesos-preflight, or prints "finished" or "stopped"
#   machine.sh switch    runs mesos-preflight, installs the package and restarts the daemon
#   machine.sh confirm   fails unless the package's daemon runs
#
# DIRECTION is migrate or rollback, PACKAGE the path of a .deb or .rpm file, and SERVICE the daemon's systemd unit.
set -eu
export LC_ALL=C
cache=${PACKAGE%/*}
preflight=$cache/mesos-preflight

fail() {
  printf '%s\n' "$*" >&2
  exit 1
}

case $PACKAGE in
  *.deb)
    name=$(dpkg-deb --field "$PACKAGE" Package) version=$(dpkg-deb --field "$PACKAGE" Version)
    installed_version() { dpkg-query --show --showformat='${Status} ${Version}\n' "$name" 2>/dev/null | sed -n 's/.* ok installed //p'; }
    unpack_preflight() { dpkg-deb --fsys-tarfile "$PACKAGE" | tar -xO ./usr/bin/mesos-preflight; }
    install_package() {
      # apt would remove clusterd's package first, and its daemons would lack their helpers meanwhile.
      if dpkg-query --show --showformat='${Status}' aventer-mesos 2>/dev/null | grep -q ' ok installed'; then
        dpkg --force-confold --install "$PACKAGE"
        return
      fi
      # needrestart would also restart the machine's other daemon.
      DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get install -y --no-install-recommends --allow-downgrades \
        -o DPkg::Lock::Timeout=300 -o Dpkg::Options::=--force-confold "$PACKAGE"
    } ;;
  *)
    name=$(rpm -qp --queryformat '%{NAME}' "$PACKAGE") version=$(rpm -qp --queryformat '%{VERSION}-%{RELEASE}' "$PACKAGE")
    installed_version() { rpm -q --queryformat '%{VERSION}-%{RELEASE}' "$name" || true; }
    unpack_preflight() {
      if command -v cpio >/dev/null; then
        rpm2cpio "$PACKAGE" | cpio -i --quiet --to-stdout ./usr/bin/mesos-preflight
      else
        rpm2archive - <"$PACKAGE" | tar -xzO ./usr/bin/mesos-preflight
      fi
    }
    install_package() {
      verb=install
      if [ "$DIRECTION" = rollback ] && rpm -q --quiet "$name"; then verb=downgrade; fi
      "$(command -v dnf || echo yum)" "$verb" -y "$PACKAGE"
    } ;;
esac

is_installed() { [ "$(installed_version)" = "$version" ]; }

# Sets `pid` and `program`; both are empty if the daemon does not run.
find_daemon() {
  pid=$(systemctl show --property=MainPID -- "$SERVICE") pid=${pid#MainPID=}
  program=$(readlink "/proc/$pid/exe") || pid=
}

# The kernel marks a program as deleted when a package has replaced it.
is_finished() {
  find_daemon
  case $program in
    *' (deleted)') return 1 ;;
    /usr/sbin/mesos-* | /usr/bin/mesos-*) is_installed ;;
    *) return 1 ;;
  esac
}

# The release to roll back to. Forks that call themselves 1.12 have the rules of 1.11.
release() {
  minor=${version#*1.} minor=${minor%%[!0-9]*}
  echo "1.$((minor > 11 ? 11 : minor))"
}

# The program is kept, because rolling back one daemon removes it before the machine's other daemon is checked.
fetch_preflight() {
  if [ "$DIRECTION" = migrate ]; then
    unpack_preflight >"$preflight.part" && [ -s "$preflight.part" ] || fail "The package has no mesos-preflight: is it the rollback package?"
  elif [ -e /usr/bin/mesos-preflight ]; then
    cp /usr/bin/mesos-preflight "$preflight.part"
  else
    [ -e "$preflight" ] || fail "This machine was not migrated, and its Mesos is not $version"
    return
  fi
  chmod 755 "$preflight.part"
  mv "$preflight.part" "$preflight"
}

# Fails on any problem that does not match the pattern $1.
run_preflight() {
  if [ -z "$pid" ]; then
    [ "$DIRECTION" = rollback ] || is_installed || fail "$SERVICE is not running, so its flags cannot be checked"
    echo "$SERVICE is not running: it will be started without a check"
    echo stopped
    return
  fi
  case $program in
    /usr/sbin/mesos-* | /usr/bin/mesos-*) ;;
    *) fail "$SERVICE runs $program, which the package would not replace" ;;
  esac
  status=0
  if [ "$DIRECTION" = migrate ]; then
    found=$("$preflight" "$pid") || status=$?
  else
    found=$("$preflight" "--rollback-to=$(release)" "$pid") || status=$?
  fi
  printf '%s\n' "$found"
  problems=$(printf '%s\n' "$found" | grep '^PROBLEM' || true)
  if [ $status = 1 ] && [ -n "$problems" ] && ! printf '%s\n' "$problems" | grep -Evq "$1"; then
    echo "The playbook's order of steps solves these problems."
  elif [ $status != 0 ]; then
    fail "mesos-preflight does not let $SERVICE switch"
  fi
}

case $1 in
  check)
    if is_finished; then
      echo finished
      exit
    fi
    fetch_preflight
    run_preflight 'upgrade all masters first|roll back all agents first' ;;
  switch)
    find_daemon
    run_preflight '^$'
    if ! is_installed; then
      # This build cannot launch tasks with the helpers of a release before 1.11.
      if [ "$DIRECTION" = rollback ] && [ "$(release)" != 1.11 ]; then systemctl stop -- "$SERVICE"; fi
      install_package </dev/null
      is_installed || fail "The package manager has not installed $name $version"
    fi
    systemctl daemon-reload
    systemctl restart -- "$SERVICE" ;;
  confirm)
    # The unit starts with a wrapper script.
    for _ in $(seq 30); do
      if is_finished; then exit; fi
      sleep 1
    done
    fail "$SERVICE does not run the program of $name $version" ;;
esac
