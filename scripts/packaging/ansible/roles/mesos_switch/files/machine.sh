#!/bin/sh
# The playbook's steps on one machine, for one daemon.
#
#   machine.sh check          prints the machine's names, and "finished" or "stopped"; runs mesos-preflight and rehearses the installation
#   machine.sh switch         runs mesos-preflight, installs the package, restarts the daemon and waits until it is stable
#   machine.sh confirm        fails unless that process still runs
#   machine.sh unregistered   fails with the daemon's log
#
# DIRECTION is migrate or rollback, DAEMON master or agent, PACKAGE the path of a .deb or .rpm file, and SERVICE the daemon's systemd unit.
# AGENT_SERVICE is the unit of the machine's agent, if it has one. A process is stable once it has run for STABLE_SECONDS.
# If IGNORE_LINK is not empty, a symbolic link in --work_dir does not stop a rollback.
# If IGNORE_VOLUMES is not empty, neither do tasks that would lose their volumes.
set -eu
export LC_ALL=C
cache=${PACKAGE%/*}
preflight=$cache/mesos-preflight
wrapper=$cache/mesos-init-wrapper
# The problem with which Apache Mesos would empty the agent's mounted volumes.
linked='--work_dir has a symbolic link'
lost='rollback: .* of framework .*(without its data|would not be writable)'
# The PID of the daemon that `switch` has started.
started=$cache/$DAEMON.pid

fail() {
  printf '%s\n' "$*" >&2
  exit 1
}

# The daemons log through `logger`, whose last lines journald may not attribute to the unit.
show_log() {
  unit=${SERVICE%.service}.service tag=mesos-$DAEMON
  [ "$DAEMON" = master ] || tag=mesos-slave
  echo "The log of $SERVICE:"
  # Apache Mesos prints hundreds of indented lines of help after an invalid flag.
  journalctl --no-pager --output=cat --lines=3000 "_SYSTEMD_UNIT=$unit" + "UNIT=$unit" + "SYSLOG_IDENTIFIER=mesos-$DAEMON" "SYSLOG_IDENTIFIER=$tag" 2>&1 |
    grep -Ev '^( |$)' | tail -n 30
}

fail_with_log() {
  show_log
  fail "$@"
}

# `install_package rehearse` installs nothing.
case $PACKAGE in
  *.deb)
    name=$(dpkg-deb --field "$PACKAGE" Package) version=$(dpkg-deb --field "$PACKAGE" Version)
    installed_version() { dpkg-query --show --showformat='${Status} ${Version}\n' "$name" 2>/dev/null | sed -n 's/.* ok installed //p'; }
    unpack() { dpkg-deb --fsys-tarfile "$PACKAGE" | tar -xO "./usr/bin/$1"; }
    install_package() {
      # apt would remove clusterd's package first, and its daemons would lack their helpers meanwhile.
      if dpkg-query --show --showformat='${Status}' aventer-mesos 2>/dev/null | grep -q ' ok installed'; then
        dpkg ${1:+--no-act} --force-confold --install "$PACKAGE"
        return
      fi
      # needrestart would also restart the machine's other daemon.
      DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get install ${1:+--simulate} -y --no-install-recommends --allow-downgrades \
        -o DPkg::Lock::Timeout=300 -o Dpkg::Options::=--force-confold "$PACKAGE"
    } ;;
  *)
    name=$(rpm -qp --queryformat '%{NAME}' "$PACKAGE") version=$(rpm -qp --queryformat '%{VERSION}-%{RELEASE}' "$PACKAGE")
    installed_version() { rpm -q --queryformat '%{VERSION}-%{RELEASE}' "$name" || true; }
    unpack() {
      if command -v cpio >/dev/null; then
        rpm2cpio "$PACKAGE" | cpio -i --quiet --to-stdout "./usr/bin/$1"
      else
        rpm2archive - <"$PACKAGE" | tar -xzO "./usr/bin/$1"
      fi
    }
    # Our package obsoletes clusterd's, so the package manager refuses that one while ours is installed. Between the two
    # steps the daemons lack their helpers, so nothing may have to be downloaded.
    return_to_fork() {
      # Elsewhere the settings belong to our package, and would be removed with it.
      [ -d /usr/share/mesos-replaced-clusterd ] || fail "This machine never ran clusterd, so there is nothing to roll back to"
      if rpm --install --test "$PACKAGE" 2>&1 | grep ' is needed by '; then fail "Install these dependencies first"; fi
      rpm --install --test --nodeps --replacefiles "$PACKAGE" || return
      [ -n "${1:-}" ] || { rpm --erase --nodeps mesos && rpm --install "$PACKAGE"; }
    }
    install_package() {
      if [ "$DIRECTION" = rollback ] && [ "$name" = aventer-mesos ] && rpm -q --quiet mesos; then
        return_to_fork "$@"
        return
      fi
      verb=install
      if [ "$DIRECTION" = rollback ] && rpm -q --quiet "$name"; then verb=downgrade; fi
      "$(command -v dnf || echo yum)" "$verb" -y "$PACKAGE" ${1:+--setopt=tsflags=test}
    } ;;
esac

# These releases can lose the data of running tasks, and a stopped daemon gets no mesos-preflight.
case $version in
  *+rust2* | *+rustv0.[1-9].*) fail "$name $version is older than 0.10.0: see /usr/share/doc/mesos/docs/guides/upgrade.md" ;;
esac

is_installed() { [ "$(installed_version)" = "$version" ]; }

unit_state() { systemctl is-enabled "$1" 2>/dev/null || true; }

# Most of Mesosphere's packages enable both units. At its next boot, an agent's machine would then start a master with quorum 1.
install_and_keep_units_disabled() {
  disabled='' status=0
  for unit in mesos-master mesos-slave; do
    if [ "$(unit_state $unit)" = disabled ]; then disabled="$disabled $unit"; fi
  done

  (install_package) </dev/null || status=$?

  for unit in $disabled; do
    if [ "$(unit_state "$unit")" = enabled ]; then systemctl disable "$unit"; fi
  done
  return $status
}

# Sets `pid` and `program`; both are empty if the daemon does not run.
find_daemon() {
  pid=$(systemctl show --property=MainPID -- "$SERVICE") pid=${pid#MainPID=}
  program=$(readlink "/proc/$pid/exe") || pid=
}

age() {
  ticks=$(sed 's/.*) //' "/proc/$pid/stat" 2>/dev/null | cut -d ' ' -f 20)
  echo $((${ticks:+$(cut -d . -f 1 /proc/uptime) - ticks / $(getconf CLK_TCK)} + 0))
}

# Like find_daemon, but a daemon in a restart loop does not count as running.
find_stable_daemon() {
  find_daemon
  first=$pid
  for _ in $(seq "$STABLE_SECONDS"); do
    if [ -z "$pid" ] || [ "$(age)" -ge "$STABLE_SECONDS" ]; then return; fi
    sleep 1
    find_daemon
    [ "$pid" = "$first" ] || pid='' program=''
  done
}

# The kernel marks a program as deleted when a package has replaced it.
is_finished() {
  case $program in
    *' (deleted)') return 1 ;;
    /usr/sbin/mesos-* | /usr/bin/mesos-*) is_installed ;;
    *) return 1 ;;
  esac
}

# The release to roll back to. Forks that call themselves 1.12 have the rules of 1.11.
release() {
  case $version in
    *+rustv*) echo "${version#*+rustv}" | cut -d . -f 1,2 ;;
    *)
      minor=${version#*1.} minor=${minor%%[!0-9]*}
      echo "1.$((minor > 11 ? 11 : minor))" ;;
  esac
}

is_apache() { release | grep -q '^1[.]'; }

is_before_1_11() { release | grep -Eqx '1[.]([0-9]|10)'; }

# The program and the wrapper are kept, because rolling back one daemon removes or replaces them before the machine's other daemon is checked.
fetch_preflight() {
  if [ "$DIRECTION" = migrate ]; then
    unpack mesos-preflight >"$preflight.part" && [ -s "$preflight.part" ] || fail "The package has no mesos-preflight: is it the rollback package?"
    unpack mesos-init-wrapper >"$wrapper"
  elif is_installed && [ -e "$preflight" ]; then
    return
  elif [ -e /usr/bin/mesos-preflight ]; then
    cp /usr/bin/mesos-preflight "$preflight.part"
    cp /usr/bin/mesos-init-wrapper "$wrapper"
  else
    [ -e "$preflight" ] || fail "This machine was not migrated, and its Mesos is not $version"
    return
  fi
  chmod 755 "$preflight.part"
  mv "$preflight.part" "$preflight"
}

# Uses the settings under /etc. A wrapper without --print would start the agent.
check_stopped_agent() {
  grep -qs -e --print "$wrapper" || { echo "The settings of $SERVICE cannot be read without our mesos-init-wrapper"; return 2; }
  bash "$wrapper" agent --print | bash -c '
    while IFS= read -r -d "" record; do
      case $record in
        "argument "*) set -- "$@" "${record#* }" ;;
        "variable "*) export "${record#* }" ;;
      esac
    done
    exec "$0" "$@"' "$preflight" "--rollback-to=$(release)" agent
}

# Fails only for a link that would lose data. Any other problem may be why the agent is stopped, and must not prevent its rollback.
check_link() {
  status=0
  if [ -n "$pid" ]; then
    found=$("$preflight" "--rollback-to=$(release)" "$pid") || status=$?
  else
    found=$(check_stopped_agent) || status=$?
  fi
  printf '%s\n' "$found"
  [ -z "${IGNORE_LINK:-}" ] || return 0
  if printf '%s\n' "$found" | grep -q "^PROBLEM.*$linked"; then fail_for_link "Apache Mesos would empty the volumes of $SERVICE"; fi
  # A check that has not seen the work directory proves nothing.
  if [ $status -gt 1 ] || printf '%s\n' "$found" | grep -q "^PROBLEM.*'work_dir' is required"; then
    fail_for_link "The --work_dir of $SERVICE cannot be checked for a symbolic link"
  fi
}

fail_for_link() {
  fail "$1. Set --work_dir to its real path or, in an emergency, mesos_ignore_linked_work_dir=true"
}

# The master's package also replaces the agent, which may restart at any time.
check_agent_beside_master() {
  if [ "$DIRECTION $DAEMON" != "rollback master" ] || [ -z "${AGENT_SERVICE:-}" ] || is_installed; then return; fi
  if is_apache; then
    found=$(DAEMON=agent SERVICE=$AGENT_SERVICE; find_stable_daemon; check_link) || fail "$found"
  fi
}

# In another work directory, the agent would lose its ID and its tasks. For a running agent,
# mesos-preflight has this rule.
check_settings_of_apaches_rpm() {
  [ -e /usr/share/mesos-replaced-apache-rpm ] || return 0
  if [ "$(release)" != 0.10 ] || is_installed; then return; fi
  for file in /etc/mesos-slave/* /etc/default/mesos-slave; do
    [ ! -e "$file" ] || fail "Release 0.10 would read $file, which $SERVICE does not use" \
      "and which can change its work directory or its master: remove the file"
  done
}

# Fails on any problem that does not match the pattern $1.
run_preflight() {
  if [ -z "$pid" ]; then
    [ "$DIRECTION" = rollback ] || is_installed || fail_with_log "$SERVICE is not running, so its flags cannot be checked"
    if [ "$DIRECTION $DAEMON" = "rollback agent" ] && is_apache; then
      echo "$SERVICE is not running: only a link in its --work_dir can stop the rollback"
      check_link
    else
      [ "$DIRECTION $DAEMON" != "rollback agent" ] || check_settings_of_apaches_rpm
      echo "$SERVICE is not running: it will be started without a check"
    fi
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
  if [ $status = 1 ] && [ -n "$problems" ] && ! printf '%s\n' "$problems" | grep -Evq "$1${IGNORE_LINK:+|$linked}${IGNORE_VOLUMES:+|$lost}"; then
    echo "The playbook's order of steps solves these problems${IGNORE_LINK:+, or mesos_ignore_linked_work_dir accepts them}${IGNORE_VOLUMES:+, or mesos_ignore_volume_problems does}."
  elif printf '%s\n' "$problems" | grep -q -e "$linked" && [ -z "${IGNORE_LINK:-}" ]; then
    fail_for_link "mesos-preflight does not let $SERVICE switch"
  elif [ $status != 0 ]; then
    fail "mesos-preflight does not let $SERVICE switch"
  fi
}

case $1 in
  check)
    echo "names: $({ uname -n; hostname -f || true; hostname -I || ip -o -4 address show scope global | grep -o 'inet [0-9.]*'; } 2>/dev/null | tr '\n' ' ')"
    find_stable_daemon
    if is_finished; then
      echo finished
      exit
    fi
    fetch_preflight
    run_preflight 'upgrade all masters first|roll back all agents first'
    check_agent_beside_master
    is_installed || rehearsal=$(install_package rehearse 2>&1 </dev/null) || fail "The package manager would not install $name $version: $rehearsal" ;;
  switch)
    find_stable_daemon
    [ -e "$preflight" ] || fetch_preflight
    run_preflight '^$'
    check_agent_beside_master
    if ! is_installed; then
      # This build cannot launch tasks with the helpers of a release before 1.11.
      if [ "$DIRECTION" = rollback ] && is_before_1_11; then systemctl stop -- "$SERVICE"; fi
      install_and_keep_units_disabled
      is_installed || fail "The package manager has not installed $name $version"
    fi
    # The wrappers of Apache's packages pass these unused defaults to the daemon as flags.
    if [ "$DIRECTION" = rollback ] && is_apache; then rm -f /etc/mesos-*/*.dpkg-dist /etc/mesos-*/*.rpmnew; fi
    systemctl daemon-reload
    systemctl restart -- "$SERVICE" || fail_with_log "$SERVICE does not start"
    find_stable_daemon
    [ -n "$pid" ] || fail_with_log "$SERVICE has exited after its start"
    echo "$pid" >"$started" ;;
  confirm)
    find_daemon
    [ "$pid" = "$(cat "$started")" ] || fail_with_log "$SERVICE has exited after its start"
    is_finished || fail_with_log "$SERVICE does not run the program of $name $version" ;;
  unregistered)
    fail_with_log "$SERVICE has not joined the cluster" ;;
esac
