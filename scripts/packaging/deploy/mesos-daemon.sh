#!/usr/bin/env bash
# Starts a daemon in the background, with the variables of /etc/mesos/PROGRAM-env.sh:
#
#   mesos-daemon.sh mesos-master|mesos-agent [FLAGS]
#
# Boot scripts and mesos-start-*.sh use it. Services are better started by systemd. What the daemon prints is lost, so
# that env file should set MESOS_log_dir.
if [ $# = 0 ]; then
  sed -n '2,7s/^# \{0,1\}//p' "$0" >&2
  exit 1
fi
program=$1
shift
# Tasks inherit the soft limit. The daemon raises its own to the hard limit, and a master needs two descriptors for each agent.
[ "$(ulimit -Hn)" -ge 524288 ] || ulimit -Hn 524288 2>/dev/null
ulimit -Sn 8192 2>/dev/null || ulimit -n 8192
if [ -e "/etc/mesos/$program-env.sh" ]; then
  # shellcheck disable=SC1090
  . "/etc/mesos/$program-env.sh"
fi
nohup "/usr/sbin/$program" "$@" </dev/null >/dev/null 2>&1 &
