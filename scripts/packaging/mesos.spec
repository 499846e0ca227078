# The files of the Debian package, where systems of RPM have them. scripts/package defines `tree` and `mesos_version`.
Name: mesos
Version: %{mesos_version}
Release: 1
Summary: Cluster manager, a drop-in replacement of Apache Mesos 1.11.0
License: Apache-2.0
Requires: /usr/bin/curl, /usr/bin/logger, tar, gzip, unzip, libarchive
Requires(pre): coreutils, findutils
%define _build_id_links none
%define __os_install_post %{nil}
# Libraries of Apache Mesos that other programs need stay when this takes the place of its package.
%define kept /usr/lib64/mesos-kept

%description
Masters, agents, executors and the command line, in Rust.

%install
cp -a %{tree}/etc %{tree}/usr %{tree}/var %{buildroot}
cd %{buildroot}
rm -r usr/local usr/lib/libmesos-1.11.0.so
mv usr/lib usr/lib64
cp -a %{tree}/lib usr/lib
mv usr/share/zsh/vendor-completions usr/share/zsh/site-functions

%pre
if [ "$1" -gt 1 ] && [ ! -e %{kept} ]; then
  mkdir -p %{kept}
  find /usr/lib*/libmesos-[0-9]*.so /usr/lib*/python*/site-packages/mesos* /usr/share/java/mesos-*.jar -type f \
    -exec cp -al --parents -t %{kept} {} + 2>/dev/null || true
fi

%posttrans
mkdir -p %{kept}
(cd %{kept} && find . -type f -exec cp -aln --parents -t / {} +) || true
[ -e /usr/lib64/libmesos-1.11.0.so ] || ln -s libmesos.so /usr/lib64/libmesos-1.11.0.so
/sbin/ldconfig
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi

%postun
if [ "$1" -eq 0 ]; then
  find %{kept} -type f -printf '/%%P\0' | xargs -0 rm -f /usr/lib64/libmesos-1.11.0.so
fi
# Unless another one of these packages has taken its place.
[ -e /usr/bin/mesos-preflight ] || rm -rf %{kept}
/sbin/ldconfig

%files
%defattr(-,root,root)
%config(noreplace) /etc/mesos*
%config(noreplace) /etc/default/mesos*
/usr/bin/mesos*
/usr/sbin/mesos*
/usr/lib/systemd/system/mesos*
/usr/lib64/libmesos.so
/usr/libexec/mesos
/usr/share/mesos
/usr/share/doc/mesos
/usr/share/man/*/mesos*
/usr/share/bash-completion/completions/mesos*
/usr/share/zsh/site-functions/_mesos
/usr/share/fish/vendor_completions.d/mesos.fish
%dir /var/lib/mesos
%dir /var/log/mesos
