//! What to use in place of the public C++ modules that are not built in.

/// For a module that is not listed here.
const GENERAL: &str =
    "Rewrite it as a plug-in program (docs/plugins.md), or remove it from all flags that name it";

/// Module names, and the advice for them.
const KNOWN: &[(&[&str], &str)] = &[
    (
        &["com_mesosphere_mesos_LogSink"],
        "Replacement: --log_dir, which writes the same log to files",
    ),
    (
        &[
            "com_mesosphere_mesos_OverlayMasterManager",
            "com_mesosphere_mesos_OverlayAgentManager",
        ],
        "Replacement: the isolator network/cni with a CNI overlay network, such as Calico or Flannel",
    ),
    (
        &[
            "com_mesosphere_mesos_NetworkIsolator",
            "com_mesosphere_mesos_NetworkHook",
        ],
        "Replacement: the isolator network/cni with Calico's CNI plugin",
    ),
    (
        &[
            "com_mesosphere_dcos_MetricsIsolatorModule",
            "com_mesosphere_MetricsIsolatorModule",
            "com_mesosphere_StatsIsolatorModule",
            "com_mesosphere_StatsEnvHook",
        ],
        "Replacement: /metrics/prometheus for the resource usage of containers, and an isolator plug-in that gives each container \
         its StatsD address (docs/plugins/kinds.md#isolators)",
    ),
    (
        &["com_clusterhq_flocker_FlockerIsolator"],
        "Replacement: the isolator docker/volume with Flocker's Docker volume driver",
    ),
    (
        &[
            "org_apache_mesos_TestCpuIsolator",
            "org_apache_mesos_TestMemIsolator",
        ],
        "Replacement: the isolators posix/cpu and posix/mem",
    ),
    (
        &[
            "com_blue_yonder_ThresholdResourceEstimator",
            "com_mesosphere_mesos_SerenityEstimator",
        ],
        "Replacement: org_apache_mesos_FixedResourceEstimator for a fixed amount, or a resource estimator plug-in \
         (docs/plugins/kinds.md#oversubscription)",
    ),
    (
        &[
            "com_blue_yonder_ThresholdQoSController",
            "com_mesosphere_mesos_SerenityController",
        ],
        "Replacement: org_apache_mesos_LoadQoSController for load thresholds, or a QoS controller plug-in \
         (docs/plugins/kinds.md#oversubscription)",
    ),
    (
        &["org_apache_mesos_VaultSecretsResolver"],
        "Replacement: the built-in mesos_VaultSecretResolver (docs/plugins/secrets.md)",
    ),
    (
        &["com_criteo_mesos_RubyHook"],
        "Replacement: com_criteo_mesos_CommandHook, which runs scripts in any language, or a hook plug-in (docs/plugins/kinds.md#agent-hooks)",
    ),
    (
        &[
            "org_apache_mesos_PostLaunchDockerHook",
            "TestTaskHook",
            "org_apache_mesos_TestHook",
        ],
        "Replacement: a hook plug-in (docs/plugins/kinds.md#agent-hooks)",
    ),
    (
        &["ExternalAllocatorModule", "mesos_fed_allocator_module"],
        "Replacement: an allocation policy plug-in, which orders roles and frameworks (docs/plugins/kinds.md#allocation-policies)",
    ),
    (
        &["mesos_fed_comm_module"],
        "Replacement: none as a module, since plug-ins cannot run inside the master. Run it as a separate service on the operator API",
    ),
    (
        &[
            "org_apache_mesos_MultiMesosContender",
            "org_apache_mesos_MultiMesosDetector",
        ],
        "Replacement: ZooKeeper (--zk, --master=zk://...). Leader election is not a plug-in kind, because a stalled plug-in could \
         leave two leaders",
    ),
    (
        &[
            "com_mesosphere_mesos_GSSAPIAuthenticator",
            "com_mesosphere_mesos_GSSAPIAuthenticatee",
        ],
        "Replacement: none for Kerberos, since agents and drivers authenticate only by CRAM-MD5 (--credentials, --credential). \
         HTTP clients can use an HTTP authenticator plug-in (docs/plugins/kinds.md#http-authenticators)",
    ),
];

/// One or two sentences for the operator, without the final period.
pub(super) fn advice(module: &str) -> &'static str {
    KNOWN
        .iter()
        .find(|(names, _)| names.contains(&module))
        .map_or(GENERAL, |(_, advice)| advice)
}
