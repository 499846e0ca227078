"""Each public C++ module is either built in, or refused with its replacement; daemons and `mesos-preflight` agree."""
import json
import re
import subprocess

import pytest

from harness.cluster import BIN_DIR, REPOSITORY, plain_environment
from harness.preflight import preflight

pytestmark = [pytest.mark.ours_only("Apache Mesos loads C++ modules"), pytest.mark.needs("mesos-preflight")]
BUILT_IN = [
    "org_apache_mesos_LogrotateContainerLogger", "org_apache_mesos_FixedResourceEstimator", "org_apache_mesos_LoadQoSController",
    "org_apache_mesos_UriDiskProfileAdaptor", "org_apache_mesos_ExternalContainerLogger", "com_mesosphere_mesos_JournaldLogger",
    "com_criteo_mesos_CommandHook", "com_criteo_mesos_CommandIsolator", "com_mesosphere_dcos_RemoverHook",
    "com_emccode_mesos_DockerVolumeDriverIsolator",
]
#: A part of the advice for each of the others.
REPLACED = {
    "com_mesosphere_mesos_LogSink": "--log_dir",
    "com_mesosphere_mesos_OverlayMasterManager": "network/cni",
    "com_mesosphere_mesos_OverlayAgentManager": "network/cni",
    "com_mesosphere_mesos_NetworkIsolator": "network/cni",
    "com_mesosphere_mesos_NetworkHook": "network/cni",
    "com_mesosphere_dcos_MetricsIsolatorModule": "/metrics/prometheus",
    "com_mesosphere_MetricsIsolatorModule": "/metrics/prometheus",
    "com_mesosphere_StatsIsolatorModule": "/metrics/prometheus",
    "com_mesosphere_StatsEnvHook": "/metrics/prometheus",
    "com_clusterhq_flocker_FlockerIsolator": "docker/volume",
    "org_apache_mesos_TestCpuIsolator": "posix/cpu",
    "org_apache_mesos_TestMemIsolator": "posix/mem",
    "com_blue_yonder_ThresholdResourceEstimator": "resource estimator plug-in",
    "com_mesosphere_mesos_SerenityEstimator": "resource estimator plug-in",
    "com_blue_yonder_ThresholdQoSController": "QoS controller plug-in",
    "com_mesosphere_mesos_SerenityController": "QoS controller plug-in",
    "org_apache_mesos_VaultSecretsResolver": "mesos_VaultSecretResolver",
    "com_criteo_mesos_RubyHook": "com_criteo_mesos_CommandHook",
    "org_apache_mesos_PostLaunchDockerHook": "hook plug-in",
    "org_apache_mesos_TestHook": "hook plug-in",
    "TestTaskHook": "hook plug-in",
    "ExternalAllocatorModule": "allocation policy plug-in",
    "mesos_fed_allocator_module": "allocation policy plug-in",
    "mesos_fed_comm_module": "Replacement: none",
    "org_apache_mesos_MultiMesosContender": "ZooKeeper",
    "org_apache_mesos_MultiMesosDetector": "ZooKeeper",
    "com_mesosphere_mesos_GSSAPIAuthenticator": "Replacement: none",
    "com_mesosphere_mesos_GSSAPIAuthenticatee": "Replacement: none",
}
UNKNOWN = {"org_example_InHouse": "Rewrite it as a plug-in program"}


def advice_by_module(text):
    return dict(re.findall(r"Error loading modules: '(\w+)' is not built in(.*)", text))


@pytest.mark.parametrize("daemon, flag", [("master", "--registry=in_memory"), ("agent", "--master=127.0.0.1:1")])
def test_daemon_and_preflight_name_the_replacement_of_each_module_that_is_not_built_in(tmp_path, daemon, flag):
    modules = [{"name": name} for name in (*BUILT_IN, *REPLACED, *UNKNOWN)]
    manifest = json.dumps({"libraries": [{"file": "/usr/lib/mesos/modules/libmodules-1.9.0.so", "modules": modules}]})
    flags = [flag, "--ip=127.0.0.1", f"--work_dir={tmp_path}", f"--modules={manifest}"]
    ended = subprocess.run([BIN_DIR / f"mesos-{daemon}", *flags], env=plain_environment(), capture_output=True, text=True, timeout=60)
    assert ended.returncode == 1
    advice = advice_by_module(ended.stderr)
    assert sorted(advice) == sorted(REPLACED | UNKNOWN)
    assert [name for name, part in (REPLACED | UNKNOWN).items() if part not in advice[name]] == []
    assert advice_by_module("\n".join(preflight(daemon, *flags, status=1)["PROBLEM"])) == advice


@pytest.mark.parametrize("daemon, flag", [("master", "authenticators"), ("agent", "authenticatee")])
def test_a_sasl_module_is_refused_with_the_reason(tmp_path, daemon, flag):
    (tmp_path / "credential").write_text('{"principal": "agent", "secret": "secret"}')
    own = ["--registry=in_memory"] if daemon == "master" else ["--master=127.0.0.1:1", "--launcher=posix", f"--credential={tmp_path}/credential"]
    flags = [*own, f"--work_dir={tmp_path}/work", "--ip=127.0.0.1", "--port=0", f"--{flag}=org_kerberos"]
    ended = subprocess.run([BIN_DIR / f"mesos-{daemon}", *flags], env=plain_environment(), capture_output=True, text=True, timeout=60)
    assert ended.returncode == 1
    assert re.search(f"Flag '{flag}' does not support 'org_kerberos': .* inside every scheduler driver", ended.stderr), ended.stderr


def test_the_manual_lists_every_built_in_module():
    page = (REPOSITORY / "docs/compatibility.md").read_text()
    assert [name for name in BUILT_IN if f"`{name}`" not in page] == []
