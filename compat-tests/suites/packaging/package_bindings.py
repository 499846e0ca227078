"""What the Debian package and the RPM give to frameworks on a new machine, and what they keep of Apache's on an upgraded one."""

import pytest

from harness.long import long
from suites.packaging.support.package_managers import APACHE, REQUIREMENTS, SITE, TOOLS, packages, run  # noqa: F401

pytestmark = [pytest.mark.ours_only("the package is ours"), *REQUIREMENTS]
both_formats = pytest.mark.parametrize("kind", TOOLS)


@both_formats
def test_a_new_machine_gets_modules_headers_and_the_schema(run, kind):  # noqa: F811
    sites = [SITE, "/usr/lib/python3.9/site-packages"] if kind == "rpm" else [f"/usr/lib/python{version}/dist-packages" for version in ("2.7", "3")]
    run(kind, f"""
mkdir -p /usr/lib/python3.9/site-packages
add ours
for site in {" ".join(sites)}; do /usr/bin/python3 -ESc "import site; site.addsitedir('$site'); import mesos.interface"; done
export PKG_CONFIG_PATH=/usr/lib64/pkgconfig
test -f $(pkg-config --variable=libdir mesos)/libmesos.so
test -f $(pkg-config --variable=includedir mesos)/mesos/executor.hpp
test ! -e $(pkg-config --variable=includedir mesos)/mesos/resources.hpp
protoc -I/usr/include -o /dev/null mesos/scheduler/scheduler.proto mesos/v1/master/master.proto mesos/slave/containerizer.proto
protoc -I/usr/include -o /dev/null /usr/include/mesos/plugin/v1/*.proto
cmp /usr/lib/libmesos-1.11.0.so /usr/local/lib/libmesos.so
remove
test -z "$(find /usr/lib /usr/lib64 /usr/local/lib /usr/share /usr/include -maxdepth 3 -name mesos -o -name '*mesos.p*' -o -name 'libmesos*')"
""")


@both_formats
def test_an_upgrade_and_a_rollback_keep_apaches_files_and_library_paths(run, kind):  # noqa: F811
    run(kind, f"""{APACHE}
for package in apache ours ours apache; do
  add $package
  for file in /usr/lib*/libmesos-1.11.0.so /usr/local/lib/libmesos-1.11.0.so {SITE}/google/protobuf/__init__.py; do grep -qx '# apache' $file; done
  cmp /usr/lib/libmesos.so /usr/local/lib/libmesos.so
  grep -qx '# apache' $(/usr/bin/python3 -BSc "import site; site.addsitedir('{SITE}'); import mesos; print(mesos.__file__)")
done
grep -qx '# apache' /usr/include/mesos/scheduler.hpp
""")


@long
def test_autoremove_leaves_the_java_runtime_that_apaches_package_brought(run):  # noqa: F811
    run("deb", f"""{APACHE}
mkdir -p java/DEBIAN
control 'Package: some-jre' 'Provides: java-runtime-headless' >java/DEBIAN/control
dpkg-deb --build java java.deb
add java
apt-mark auto some-jre
apt-get --simulate autoremove | grep 'Remv some-jre'
add ours
apt-get --simulate autoremove >plan
test -z "$(grep some-jre plan)"
""")
