"""The OpenSSL in the portable packages: its peers, providers and engines."""

import os
import re
import subprocess

import pytest
from harness import cluster as clusters
from harness import jvm_packages
from harness.cluster import REPOSITORY, plain_environment
from harness.long import long
from harness.ports import free_port
from harness.tls_settings import Pki, let_harness_connect, variables
from suites.packaging.support.portable import has_toolchain, output, packages  # noqa: F401

pytestmark = [long, pytest.mark.ours_only("the package is ours"), has_toolchain]
PROVIDER = """#include <stdio.h>
static const struct { int id; void *function; } no_functions[1];

int OSSL_provider_init(const void *core, const void *in, const void **out, void **context) {
  fputs("the provider is loaded\\n", stderr);
  *out = no_functions;
  return 1;
}"""
WITH_PROVIDER = """providers = providers
[providers]
default = built_in
own = own
[built_in]
activate = 1
[own]
activate = 1
"""


@pytest.fixture(scope="module")
def programs(packages, tmp_path_factory):  # noqa: F811
    """All programs of the tarball, in one directory."""
    directory = tmp_path_factory.mktemp("programs")
    output("tar", "-C", directory, "-xf", packages(os.uname().machine)[".gz"])

    (prefix,) = directory.iterdir()
    for pattern in ("bin/*", "sbin/*", "libexec/mesos/*", "lib/libmesos.so"):
        for program in prefix.glob(pattern):
            program.rename(directory / program.name)
    return directory


@pytest.fixture
def preflight(programs, tmp_path):
    settings = plain_environment() | Pki(tmp_path).issue()

    def with_configuration(text, **more):
        path = tmp_path / "openssl.cnf"
        path.write_text(f"openssl_conf = start\n[start]\n{text}")

        flags = ["--ip=127.0.0.1", f"--port={free_port()}", "--registry=in_memory"]
        command = [programs / "mesos-preflight", "master", *flags]
        environment = settings | {"OPENSSL_CONF": str(path)} | more
        return subprocess.run(command, env=environment, capture_output=True, text=True)

    return with_configuration


def test_it_passes_the_tls_suites_with_apache_mesos_as_a_peer(programs, tmp_path):
    command = [REPOSITORY / "compat-tests/run", "--suite=tls,tls_switch", "--no-download"]
    environment = os.environ | {"MESOS_BIN_DIR": str(programs)}
    subprocess.run([*command, f"--report-dir={tmp_path}"], env=environment, check=True)


@pytest.mark.parametrize("key_usage, tls_1_3, cipher", [
    ("digitalSignature,keyEncipherment", 0, "TLS_ECDHE_RSA_WITH_AES_"),
    ("digitalSignature,keyEncipherment", 1, "TLS_AES_"),
    ("keyEncipherment", 1, "TLS_RSA_WITH_AES_128_CBC_SHA"),
])
def test_java_8_connects(programs, daemons, tmp_path, monkeypatch, key_usage, tls_1_3, cipher):
    java = jvm_packages.conda_jdk("8") / "bin"
    output(java / "javac", "-d", tmp_path, REPOSITORY / "compat-tests/programs/TlsClient.java")

    settings = Pki(tmp_path).issue(extensions=f"keyUsage={key_usage}")
    let_harness_connect(monkeypatch, settings)
    master = daemons(clusters.OurMaster(environment=settings | variables(enable_tls_v1_3=tls_1_3)))
    master.program = programs / "mesos-master"
    master.start()

    # Recent updates have switched the RSA key exchange off.
    (tmp_path / "java.security").write_text("jdk.tls.disabledAlgorithms=SSLv3\n")
    command = [java / "java", "-Djava.security.properties=java.security", "TlsClient"]
    assert output(*command, "root.pem", master.port, cwd=tmp_path).startswith(cipher)


def test_it_is_version_4_and_loads_nothing_from_the_build_directory(programs):
    content = (programs / "mesos-master").read_bytes()
    assert b"OpenSSL 4." in content

    directories = set(re.findall(rb'[\0"](/[^\0"]*/ossl-modules)', content))
    assert directories == {b"/usr/local/lib/ossl-modules"}


def test_it_loads_providers(preflight, tmp_path):
    module = tmp_path / "own.so"
    output("gcc", "-shared", "-fPIC", "-xc", "-", "-o", module, input=PROVIDER)

    by_path = preflight(f"{WITH_PROVIDER}module = {module}\n")
    by_name = preflight(WITH_PROVIDER, OPENSSL_MODULES=str(tmp_path))
    for done in (by_path, by_name):
        assert done.returncode == 0 and "the provider is loaded" in done.stderr, done


def test_preflight_refuses_engines_that_are_in_use(preflight, tmp_path):
    engines = "engines = list\n[list]\nhsm = hsm\n[hsm]\nengine_id = pkcs11\n"
    (tmp_path / "included.cnf").write_text(engines)
    after_providers = f"{WITH_PROVIDER.replace('own = own', '')}[start]\n{engines}"
    after_oids = f"oid_section = oids\n{engines}[oids]\nown = 1.2.3.4.1\n"

    for text in (engines, f".include {tmp_path}/included.cnf\n", after_providers, after_oids):
        done = preflight(text)
        assert done.returncode == 1, (text, done)
        assert re.search("^PROBLEM .*'engines'.* without --portable", done.stdout, re.M)

    assert preflight(f"# {engines}").returncode == 0
    assert preflight(f"[unused]\n{engines}").returncode == 0
