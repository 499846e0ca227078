# The files of the Debian package, where systems of RPM have them.
# scripts/package defines `tree`, `mesos_epoch` and `mesos_version`.
Name: mesos
Epoch: %{mesos_epoch}
Version: %{mesos_version}
Release: 1
Summary: Cluster manager, a drop-in replacement of Apache Mesos 1.11.0
License: Apache-2.0
Requires: /usr/bin/curl, /usr/bin/logger, grep, sed, tar, gzip, unzip, libarchive
Requires(pre): coreutils, findutils, grep
Requires(post): shadow-utils
Obsoletes: aventer-mesos < 2
Provides: aventer-mesos = %{version}
%define _build_id_links none
%define __os_install_post %{nil}
# Libraries of Apache Mesos that other programs need stay when this takes the place of its package.
%define kept /usr/lib64/mesos-kept
%define libraries /usr/lib /usr/lib64 /usr/local/lib
# clusterd's package has no files in /etc, so ours would override what its daemons get from variables. Once this package has
# replaced it, which this directory records, every transaction leaves the settings as it found them.
%define settings /usr/share/mesos-replaced-clusterd
%define settings_paths /etc/mesos /etc/mesos-master /etc/mesos-slave /etc/mesos-agent /etc/default/mesos*
%define list_settings find %{settings_paths} -depth -print 2>/dev/null
%define save_settings if [ -d %{settings} ]; then rm -rf %{settings}/*; %{list_settings} >%{settings}/list; cp -a --parents -t %{settings} %{settings_paths} 2>/dev/null || true; fi
%define restore_settings if [ -f %{settings}/list ]; then %{list_settings} | grep -vxFf %{settings}/list | xargs -r -d '\\n' rm -d; (cd %{settings} && [ ! -d etc ] || cp -an etc/. /etc) || true; fi
# Release 0.10.0 writes it, and reads it after a rollback.
%define closed_proxy /usr/share/mesos-closed-agent-proxy
# Apache's own RPM ships settings for mesos-slave, but never reads them. This file tells mesos-init-wrapper to do the same.
%define unread /usr/share/mesos-replaced-apache-rpm
%define quorum /etc/mesos-master/quorum
# rpm brings back a setting that the operator has deleted, and the file then overrides a variable such as MESOS_WORK_DIR.
# `missingok` prevents that for this package. Apache's packages lack it, so for a rollback this file lists the deleted settings.
# Its name has the version, because a later package's list would include the settings that it adds.
%define deleted /run/mesos-deleted-settings-%{version}
# Each Python 3 release has its own directory.
%define add_to_python3 for site in /usr/lib/python3.*/site-packages; do [ ! -d $site ] || cp -p /usr/share/mesos/python/zz-mesos.pth $site; done
# Agents do not need pkg-config, protobuf's headers or Python.
%define __requires_exclude_from /(pkgconfig|python[^/]*)/

%description
Masters, agents, executors and the command line, in Rust.

%install
cp -a %{tree}/etc %{tree}/usr %{tree}/var %{buildroot}
cd %{buildroot}
rm -rf usr/lib/libmesos-1.11.0.so usr/lib/python*
mv usr/lib usr/lib64
cp -a %{tree}/lib usr/lib
# MESOS_NATIVE_JAVA_LIBRARY often names this path, or the link to it in /usr/local/lib.
ln -s ../lib64/libmesos.so usr/lib
find usr/share/mesos -name '*.pth' -exec install -D -m 644 -t usr/lib/python2.7/site-packages {} +
find usr -name mesos.pc -exec sed -i '/^libdir=/s/lib$/lib64/' {} +
find usr \( -path usr/include/mesos -o -name mesos.pc -o -path 'usr/lib/*.pth' -o -name libmesos.so \) -printf '/%%p\n' >%{_builddir}/bindings
mv usr/share/zsh/vendor-completions usr/share/zsh/site-functions

%pre
# None of our packages is installed. An earlier one leaves this file behind when it is replaced.
[ -e %{kept} ] || rm -f %{unread}
# Only aventer-mesos has its daemons beside the wrapper. A wrapper alone may have been installed by hand.
if [ "$1" -eq 1 ] && [ -e /usr/bin/mesos-init-wrapper ] && [ -f /usr/bin/mesos-agent ] && [ ! -L /usr/bin/mesos-agent ]; then
  mkdir -p -m 700 %{settings}
  mkdir -p %{kept}
  rpm -ql aventer-mesos 2>/dev/null | grep -Ex '/usr/lib(64)?/[^/]*[.](so[.0-9]*|jar)' | grep -v '/libmesos[.]so$' |
    xargs -r cp -al --parents -t %{kept} || true
fi
%{save_settings}
if [ "$1" -gt 1 ] && [ ! -e %{kept} ]; then
  # Mesosphere's wrapper names /etc/mesos-slave.
  if grep -qs /etc/mesos-agent /usr/bin/mesos-init-wrapper && ! grep -q /etc/mesos-slave /usr/bin/mesos-init-wrapper; then
    echo 'While this file exists, the agent ignores /etc/mesos-slave and /etc/default/mesos-slave.' >%{unread}
  fi
  mkdir -p %{kept}
  find /usr/lib*/libmesos-[0-9]*.so /usr/lib*/python*/site-packages/mesos* /usr/share/java/mesos-*.jar -type f \
    -exec cp -al --parents -t %{kept} {} + 2>/dev/null || true
  # Apache's Python modules need these. They may belong to another package, so they are restored but never removed.
  mkdir -p %{kept}.python
  for name in google protobuf six; do cp -al --parents -t %{kept}.python /usr/lib/python2*/site-packages/$name* 2>/dev/null || true; done
  # rpm replaces the settings that nobody has edited, although ours may differ: Apache's RPM allows more open files.
  mkdir -p -m 700 %{kept}.settings
  cp -a --parents -t %{kept}.settings %{settings_paths} 2>/dev/null || true
fi

%post
%{restore_settings}
if [ -d %{kept}.settings/etc ]; then
  (cd %{kept}.settings && find etc -type f ! -name '*.template' -exec cp -a --parents -t / {} +) || true
fi
rm -rf %{kept}.settings
mkdir -p -m 755 /var/lib/mesos /var/log/mesos
# For the units of these names. The daemons do not need them, so a failure must not stop the installation.
for account in mesos-services mesos-proxy; do
  if grep -q "^$account:" /etc/passwd; then continue; fi
  group=--user-group
  if getent group $account >/dev/null; then group=--gid=$account; fi
  useradd --system $group --home-dir /nonexistent --shell /sbin/nologin $account || true
done

%posttrans
%{restore_settings}
rm -rf %{settings}/*
# Where clusterd has the daemons.
for daemon in mesos-master mesos-agent; do [ -e /usr/bin/$daemon ] || ln -sfn ../sbin/$daemon /usr/bin/$daemon; done
mkdir -p %{kept}
(cd %{kept} && find . ! -type d -exec cp -aln --parents -t / {} +) || true
(cd %{kept}.python && find . -type f -exec cp -aln --parents -t / {} +) 2>/dev/null || true
rm -rf %{kept}.python %{deleted}
# In every directory, a versioned name leads to Apache's library if that was kept, and otherwise to ours.
for directory in %{libraries}; do
  for library in $(find %{kept} -name 'libmesos-[0-9]*.so' -printf '/%%P\n'); do
    link=$directory/${library##*/}
    if [ -L $link ] || [ ! -e $link ]; then ln -sfn $library $link; fi
  done
  [ -e $directory/libmesos-1.11.0.so ] || ln -sfn libmesos.so $directory/libmesos-1.11.0.so
done
%{add_to_python3}
/sbin/ldconfig
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
# At their next start, the units would mount an unused entry of /etc/fstab over the work directory.
/usr/bin/mesos-preflight --fstab >&2 || true

%triggerprein -- mesos
for file in %(xargs <%{tree}/DEBIAN/conffiles) %{quorum}; do [ -e $file ] || [ -L $file ] || echo $file; done >%{deleted} || true

%triggerin -- python3-libs
%{add_to_python3}

%preun
if [ "$1" -eq 0 ]; then
  %{save_settings}
fi
find /usr/share/mesos/python \( -name '*.py[co]' -o -name __pycache__ \) -delete || true

%postun
if [ "$1" -gt 0 ] && [ -f %{deleted} ]; then xargs rm -f <%{deleted}; fi
rm -f %{deleted}
# A rollback leaves the other package's default there, and Apache's wrapper would pass it as a flag.
rm -f %{quorum}.rpmnew
if [ "$1" -eq 0 ]; then
  find %{kept} ! -type d -printf '/%%P\0' | xargs -0 rm -f
  %{restore_settings}
fi
find /usr/bin/ -maxdepth 1 \( -name mesos-master -o -name mesos-agent \) -xtype l -delete
find %{libraries} -maxdepth 1 -name 'libmesos-[0-9]*.so' -xtype l -delete
[ -e /usr/share/mesos/python/zz-mesos.pth ] || rm -f /usr/lib/python3.*/site-packages/zz-mesos.pth
# Unless another one of these packages has taken its place.
[ -e /usr/bin/mesos-preflight ] || rm -rf %{kept} %{settings} %{closed_proxy} %{unread}
/sbin/ldconfig
# Apache's RPM does not reload the units. After an erasure there are none, and systemd would forget how to stop a running agent.
if [ "$1" -gt 0 ] && [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi

%files -f %{_builddir}/bindings
%defattr(-,root,root)
%config(noreplace,missingok) /etc/mesos*
%config(noreplace,missingok) /etc/default/mesos*
# Not shipped, but owned: otherwise rpm would delete or rename the file of the package that this one replaces.
%ghost %config(noreplace,missingok) %attr(644,root,root) %{quorum}
/usr/bin/mesos*
/usr/sbin/mesos*
/usr/lib/systemd/system/mesos*
/usr/libexec/mesos
/usr/share/mesos
/usr/share/doc/mesos
/usr/share/man/*/mesos*
/usr/share/bash-completion/completions/mesos*
/usr/share/zsh/site-functions/_mesos
/usr/share/fish/vendor_completions.d/mesos.fish
# As ghosts they keep their owner and mode. Apache's RPM gives them to the user mesos, who may run the master.
%ghost %dir /var/lib/mesos
%ghost %dir /var/log/mesos
