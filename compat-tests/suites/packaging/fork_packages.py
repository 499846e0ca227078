"""The packages replace clusterd's `aventer-mesos`. That one is simulated from its build files: no files in /etc, and no scripts."""

import shlex

import pytest

from harness.cluster import REPOSITORY
from harness.long import long
from suites.packaging.support.package_managers import REQUIREMENTS, packages, run  # noqa: F401

pytestmark = [pytest.mark.ours_only("the package is ours"), *REQUIREMENTS]
MACHINE_SH = REPOSITORY / "scripts/packaging/ansible/roles/mesos_switch/files/machine.sh"
#: Builds and installs the package, configures it with variables, and starts its agent.
CLUSTERD = r"""
for file in bin/mesos-{master,agent,execute,resolve,local,log,init-wrapper} libexec/mesos/mesos-{usage,fetcher,containerizer,tcp-connect} \
    libexec/mesos/mesos-{executor,default-executor,docker-executor,io-switchboard,cni-port-mapper,logrotate-logger}; do
  install -D /bin/sleep tree/usr/$file
done
for file in lib/systemd/system/mesos-{master,agent}.service lib/lib{mesos.so.1.11.0,process.so,mesos-protobufs.so} share/mesos/webui/index.html; do
  echo '# clusterd' | install -D -m 644 /dev/stdin tree/usr/$file
done
ln -s libmesos.so.1.11.0 tree/usr/lib/libmesos.so.0
ln -s libmesos.so.0 tree/usr/lib/libmesos.so
printf '%s\n' 'Package: aventer-mesos' 'Version: 1.11.0-0.9.0.debian12' 'Architecture: all' 'Maintainer: none <none@localhost>' 'Description: none' |
  install -D -m 644 /dev/stdin tree/DEBIAN/control
printf '%s\n' 'Name: aventer-mesos' 'Version: 1.11.0_0.9.0.el9' 'Release: 1' 'Summary: none' 'License: none' 'AutoReqProv: no' %description %install \
  "cp -a $PWD/tree/usr %{buildroot}" %files '%dir /usr/share/mesos/webui' $(cd tree; find usr ! -type d -printf '/%p ') >clusterd.spec
if [ -e ours.deb ]; then
  dpkg-deb -Znone --build tree clusterd.deb
else
  rpmbuild --quiet -bb -D "_rpmdir $PWD" -D '_rpmfilename clusterd.rpm' -D '__os_install_post %{nil}' -D '_build_id_links none' clusterd.spec
fi
rm -rf /etc/mesos* /etc/default/mesos* /var/lib/mesos
add clusterd
mkdir /etc/mesos /etc/mesos-agent /etc/mesos-master
chmod 750 /etc/mesos
echo zk://zk1:2181/mesos >/etc/mesos/zk
echo /var/lib/mesos >/etc/mesos-master/work_dir
echo MESOS_QUORUM=2 >/etc/default/mesos-master
echo MESOS_WORK_DIR=/srv/mesos >/etc/default/mesos-agent
touch '/etc/mesos-agent/?no-logger'
settings() { find /etc/mesos* /etc/default \( -type f -exec md5sum {} + \) -o -printf '%p %y %m\n' | sort; }
settings >before
is_unchanged() { settings | diff before -; }
/usr/bin/mesos-agent 1000 >/dev/null 2>&1 &
trap "kill $!" EXIT
has_replaced_it() {
  is_unchanged
  kill -0 $!
  grep -q 'Mesos master' /usr/lib/systemd/system/mesos-master.service
  grep -q 'Mesos agent' /usr/lib/systemd/system/mesos-agent.service
  test /usr/bin/mesos-agent -ef /usr/sbin/mesos-agent -a /usr/bin/mesos-master -ef /usr/sbin/mesos-master
  test -x /usr/libexec/mesos/mesos-docker-executor -a ! -e /usr/libexec/mesos/mesos-usage
}
"""
#: dpkg runs without --force-confold, so a question about a settings file fails the test.
TOOLS = {
    "deb": """add() { dpkg --force-depends --force-unsafe-io --no-triggers -i $1.deb </dev/null; }
              remove() { dpkg --no-triggers --purge mesos; }
              is_installed() { dpkg-query --listfiles $1 | grep -q ^/; }""",
    "rpm": """add() { rpm -U --nodeps --replacepkgs $1.rpm; }
              remove() { rpm -e mesos; }
              is_installed() { rpm -q $1; }""",
}


def with_clusterd(kind, script):
    return "exec bash -exc " + shlex.quote(f"{TOOLS[kind]}\n{CLUSTERD}\n{script}")


@pytest.mark.parametrize("kind", TOOLS)
def test_replacing_clusterd_an_upgrade_and_a_rollback_change_no_setting(run, kind):  # noqa: F811
    run(kind, with_clusterd(kind, """
for round in replacement upgrade; do
  add ours
  if is_installed aventer-mesos; then exit 1; fi
  has_replaced_it
  grep -q clusterd /usr/lib/libmesos.so.0
done
mkdir /etc/mesos-slave
echo /stale >/etc/mesos-slave/work_dir
printf '#!/bin/sh\\necho "$MESOS_WORK_DIR" "$@"\\n' >/usr/sbin/mesos-agent
test "$(mesos-init-wrapper agent)" = /srv/mesos
rm -r /etc/mesos-slave
remove
is_unchanged
test -z "$(find /usr/bin /usr/lib /usr/share -maxdepth 1 -name '*mesos*'; dpkg-divert --list '*mesos*')"
add clusterd
is_unchanged
grep -q clusterd /usr/lib/systemd/system/mesos-agent.service
"""))


def test_the_playbook_rolls_back_to_clusterd_with_rpm(run):  # noqa: F811
    run("rpm", with_clusterd("rpm", rf"""
add ours
install -D /dev/stdin stubs/systemctl <<'END'
#!/bin/sh
case $1 in
  show) echo MainPID=$(cat agent.pid || echo 0) ;;
  restart) /usr/bin/mesos-agent 1000 >/dev/null 2>&1 & echo $! >agent.pid; until [ /proc/$!/exe -ef /usr/bin/mesos-agent ]; do :; done ;;
esac
END
trap "kill $! \$(cat agent.pid)" EXIT
step() {{ PATH=$PWD/stubs:$PATH DIRECTION=rollback DAEMON=agent SERVICE=mesos-agent STABLE_SECONDS=1 PACKAGE=$PWD/$1.rpm sh machine.sh $2; }}
cat >machine.sh <<'END'
{MACHINE_SH.read_text()}END

sed -i '1i Requires: absent' clusterd.spec
rpmbuild --quiet -bb -D "_rpmdir $PWD" -D '_rpmfilename needy.rpm' -D '__os_install_post %{{nil}}' -D '_build_id_links none' clusterd.spec
if step needy switch; then exit 1; fi
mv /usr/share/mesos-replaced-clusterd mark
step clusterd switch 2>&1 | grep 'never ran clusterd'
mv mark /usr/share/mesos-replaced-clusterd
step clusterd check
is_installed mesos

step clusterd switch
step clusterd confirm
if is_installed mesos; then exit 1; fi
rpm --verify aventer-mesos
is_unchanged
"""))


def test_a_wrapper_that_was_installed_by_hand_is_not_taken_for_clusterds(run):  # noqa: F811
    run("rpm", """
rm -rf /etc/mesos* /etc/default/mesos*
touch /usr/bin/mesos-init-wrapper
add ours
test -e /etc/mesos/zk -a ! -e /usr/share/mesos-replaced-clusterd
""")


@long
def test_apt_which_removes_clusterd_first_changes_no_setting(run):  # noqa: F811
    run("deb", with_clusterd("deb", """
cp -L ours.deb local.deb
apt-get install -y --no-install-recommends -o Dpkg::Options::=--no-triggers ./local.deb </dev/null
if is_installed aventer-mesos; then exit 1; fi
has_replaced_it
"""))
