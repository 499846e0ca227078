"""`scripts/package --portable`: what its packages need, and tasks on glibc 2.17 and on aarch64."""
# ruff: noqa: F811

import json
import pathlib
import re
import shutil
import ssl

import pytest
from harness import cluster as clusters, privileges
from harness import http
from harness.batch import Batch
from harness.long import long
from harness.package_notices import assert_has_notices
from suites.packaging.support.portable import TOOLCHAIN, has_toolchain, output
from suites.packaging.support.portable import packages  # noqa: F401

pytestmark = [long, pytest.mark.ours_only("the package is ours"),
              privileges.needs(privileges.MOUNTS),
              pytest.mark.skipif(not all(map(shutil.which, ["rpmbuild", "busybox", "openssl"])), reason="not installed: rpm, busybox or openssl"),
              has_toolchain]
#: What rpm 4.11 of CentOS 7 supports.
RPM_FEATURES = {"CompressedFileNames", "FileDigests", "PayloadFilesHavePrefix", "PayloadIsXz", "PartialHardlinkSets"}
GLIBC = r"(ld-linux-[-\w]+|lib(c|dl|m|pthread|rt|util|gcc_s))\.so"


def libgcc(machine):
    return next(TOOLCHAIN.glob(f"lib/gcc/{machine}-*/*/libgcc_s.so.1"))


@pytest.mark.parametrize("machine, architecture", [("x86_64", "amd64"), ("aarch64", "arm64")])
def test_the_packages_need_only_what_centos_7_and_ubuntu_16_04_have(packages, machine, architecture):
    deb, rpm = packages(machine)[".deb"], packages(machine)[".rpm"]
    assert output("dpkg-deb", "--field", deb, "Architecture") == f"{architecture}\n"
    depends = output("dpkg-deb", "--field", deb, "Depends")
    assert depends.startswith("libc6 (>= 2.17), curl") and "ssl" not in depends
    assert output("rpm", "-qp", "--queryformat=%{ARCH}", rpm) == machine
    requires = output("rpm", "-qp", "--requires", rpm)
    assert set(re.findall(r"rpmlib\((\w+)\)", requires)) <= RPM_FEATURES
    assert all(re.match(GLIBC, line) for line in requires.splitlines() if ".so" in line), requires
    assert max(int(minor) for minor in re.findall(r"GLIBC_2\.(\d+)", requires)) == 17
    # CentOS 7 has the libgcc of GCC 4.8.
    assert max(re.findall(r"\(GCC_(\d+\.\d+)", requires), key=float) <= "4.8"


@pytest.mark.parametrize("machine", ["x86_64", "aarch64"])
def test_the_packages_have_the_notice_and_the_third_party_licenses(packages, machine):
    for suffix in (".deb", ".rpm", ".gz"):
        assert_has_notices(packages(machine)[suffix], static_openssl=True)


@pytest.fixture
def tls(tmp_path, monkeypatch):
    """Variables for daemons that verify servers, but name no CA. The CA is the file `ca`."""
    def openssl(words):
        output("openssl", *words.split(), cwd=tmp_path)

    (tmp_path / "names").write_text("subjectAltName=DNS:localhost,IP:127.0.0.1")
    openssl("req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca -subj /CN=authority")
    openssl("req -newkey rsa:2048 -nodes -keyout key -out request -subj /CN=localhost")
    openssl("x509 -req -in request -CA ca -CAkey ca.key -CAcreateserial -out certificate -extfile names")
    context = ssl.create_default_context(cafile=tmp_path / "ca")
    context.set_ciphers("DEFAULT:AES128-SHA")
    monkeypatch.setattr(http, "TLS", context)
    values = {"ENABLED": 1, "CERT_FILE": tmp_path / "certificate", "KEY_FILE": tmp_path / "key", "VERIFY_SERVER_CERT": 1}
    return {f"LIBPROCESS_SSL_{name}": str(value) for name, value in values.items()}


def start(daemons, enter, prefix, environment):
    """A master and an agent from `prefix`, started through the command `enter`."""
    master = daemons(clusters.OurMaster({"registry": "replicated_log"}, environment=environment))
    flags = {"executor_registration_timeout": "5mins", "executor_environment_variables": json.dumps(environment)}
    agent = daemons(clusters.OurAgent(master.address, flags, environment=environment))
    for daemon in (master, agent):
        daemon.enter, daemon.program = enter, prefix / "sbin" / daemon.name
    agent.launcher_dir = "/usr/libexec/mesos"  # the default
    return master.start(), agent


def run_task(master, command):
    batch = Batch(master.address, "portable")
    try:
        batch.launch(["task"], command)
        batch.finish(["task"])
    finally:
        batch.scheduler.close()


@pytest.fixture
def old_system(packages, tmp_path):
    """The Debian package's files on a system that has only glibc 2.17, libgcc and busybox; and the command that enters it."""
    root, sysroot = tmp_path / "root", TOOLCHAIN / "x86_64-conda-linux-gnu/sysroot"
    output("dpkg-deb", "--extract", packages("x86_64")[".deb"], root)
    shutil.copytree(sysroot / "lib64", root / "lib64", symlinks=True)
    shutil.copy(libgcc("x86_64"), root / "lib64")
    (root / "bin").mkdir()
    shutil.copy(shutil.which("busybox"), root / "bin/sh")
    files = {"passwd": "root:x:0:0::/:/bin/sh", "group": "root:x:0:",
             "hosts": "127.0.0.1 localhost", "nsswitch.conf": "hosts: files"}
    for name, text in files.items():
        (root / "etc" / name).write_text(f"{text}\n")
    clusters.SCRATCH.mkdir(parents=True, exist_ok=True)
    script = f"""for path in /proc /sys /dev {clusters.SCRATCH}; do mkdir -p {root}$path; mount --rbind $path {root}$path; done
                 mkdir -p {root}{tmp_path}; cp {tmp_path}/key {tmp_path}/certificate {root}{tmp_path}; exec chroot {root} "$@" """
    return root, ["unshare", "--mount", "sh", "-ec", script, "enter"]


@pytest.mark.parametrize("bundle", ["etc/pki/tls/certs/ca-bundle.crt", "etc/ssl/certs/ca-certificates.crt"], ids=["centos", "ubuntu"])
def test_the_daemons_run_a_task_over_tls_on_glibc_2_17_and_trust_the_hosts_cas(daemons, old_system, tls, tmp_path, bundle):
    root, enter = old_system
    (root / bundle).parent.mkdir(parents=True)
    shutil.copy(tmp_path / "ca", root / bundle)
    master, agent = start(daemons, enter, pathlib.Path("/usr"), tls)
    agent.start()
    for daemon in (master, agent):
        assert "/lib64/ld-2.17.so" in pathlib.Path(f"/proc/{daemon.process.pid}/maps").read_text()
    run_task(master, "grep -q /lib64/ld-2.17.so /proc/$PPID/maps")

    agent.kill()
    agent.extra = tls | {"SSL_CERT_FILE": "/dev/null", "GLOG_v": "2"}
    agent.start(wait=False)
    agent.until(lambda: re.search("certificate", agent.log().partition("New master detected")[2]), 60, "refuses a CA that the variable hides")


LAUNCHER = """#include <unistd.h>
int main(int count, char **words) {
  char *all[count + 8], **next = all;
  *next++ = "%s"; *next++ = "-L"; *next++ = "%s"; *next++ = "-0"; *next++ = words[0]; *next++ = "%s";
  for (int index = 1; index <= count; index++) *next++ = words[index];
  return execv(all[0], all);
}"""


def test_the_aarch64_tarball_runs_a_task_over_tls_under_qemu(daemons, packages, tls, tmp_path):
    output("tar", "-C", tmp_path, "-xf", packages("aarch64")[".gz"])
    (prefix,) = tmp_path.glob("mesos-*-linux-aarch64")
    system = tmp_path / "system"
    shutil.copytree(TOOLCHAIN / "aarch64-conda-linux-gnu/sysroot/lib64", system / "lib64", symlinks=True)
    shutil.copy(libgcc("aarch64"), system / "lib64")
    (system / "lib").symlink_to("lib64")
    # Registering qemu with the kernel would affect the whole machine. Native programs in the helpers' places start it instead.
    qemu = shutil.which("qemu-aarch64")
    for helper in list((prefix / "libexec/mesos").iterdir()):
        emulated = helper.rename(f"{helper}.aarch64")
        output("gcc", "-xc", "-", "-o", helper, input=LAUNCHER % (qemu, system, emulated))
    master, agent = start(daemons, [qemu, "-L", system], prefix, tls | {"SSL_CERT_FILE": str(tmp_path / "ca")})
    agent.start()
    run_task(master, "grep -q mesos-executor.aarch64 /proc/$PPID/maps")
