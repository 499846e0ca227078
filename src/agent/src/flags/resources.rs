//! What the agent offers.

use proto::mesos::DomainInfo;
use proto::mesos::internal::SlaveCapabilities;
use proto::mesos::slave_info::capability::Type;
use stout::Duration;
use stout::flags::{JsonMessage, TextMessage};

stout::flags! {
    /// What the agent offers, and what it says about itself.
    pub struct ResourceFlags {
        /// Resources to offer: `name(role):value;name:value...`, JSON, or `file:///path`
        /// of a JSON file. The values of cpus, mem, disk and ports are detected if they
        /// are omitted. Example:
        ///   [{"name": "cpus", "type": "SCALAR", "scalar": {"value": 24}}]
        resources: Option<String>, Implemented;
        /// Role for which resources are reserved if `--resources` specifies none. `*`
        /// means unreserved.
        default_role: String = "*", Implemented;
        /// Attributes of this machine, which frameworks can use for placement, such as
        /// `rack:2` or `rack:2;u:1`.
        attributes: Option<stout::flags::Lines>, Implemented, extension resources::Attributes::extensions;
        /// Fault domain of this agent, as JSON or a JSON file. An agent outside the
        /// master's region is offered only to region-aware frameworks. Example:
        ///   {"fault_domain": {"region": {"name": "eu"}, "zone": {"name": "eu-1"}}}
        domain: Option<JsonMessage<DomainInfo>>, Implemented, check has_fault_domain;
        /// Capabilities that the agent reports to the master, as JSON or a JSON file.
        /// Seven are mandatory. Example:
        ///   {"capabilities": [{"type": "MULTI_ROLE"}, ...]}
        agent_features: Option<TextMessage<SlaveCapabilities>>, Implemented, check has_required_features, since Apache(5);
        /// Directory with one JSON file per local resource provider (protobuf message
        /// `ResourceProviderInfo`).
        resource_provider_config_dir: Option<String>, Implemented, extension daemon::extensions::text_files;
        /// Directory with one JSON file per CSI plugin (protobuf message
        /// `CSIPluginInfo`).
        csi_plugin_config_dir: Option<String>, Implemented, extension daemon::extensions::text_files, since Apache(11);
        /// Name of the module in `--modules` that defines disk profiles for storage
        /// resource providers. `org_apache_mesos_UriDiskProfileAdaptor` is built in.
        disk_profile_adaptor: Option<String>, Implemented, since Apache(5);
        /// Name of the module in `--modules` that estimates resources for
        /// oversubscription: a plug-in, or the built-in
        /// `org_apache_mesos_FixedResourceEstimator`.
        resource_estimator: Option<String>, Implemented;
        /// Interval between calls to a resource estimator plug-in. The fixed estimator's
        /// value never changes, so it is sent at registration.
        oversubscribed_resources_interval: Duration = Duration::from_secs(15), Implemented;
        /// Name of the module in `--modules` that evicts revocable tasks: a plug-in, or
        /// the built-in `org_apache_mesos_LoadQoSController`.
        qos_controller: Option<String>, Implemented;
        /// Minimum interval between corrections by the QoS controller. The load is
        /// checked at most once every 5 seconds, and a plug-in is called at most once a
        /// second.
        qos_correction_interval_min: Duration = Duration::ZERO, Implemented;
    }
}

fn has_fault_domain(domain: &Option<JsonMessage<DomainInfo>>) -> Result<(), String> {
    match domain {
        Some(domain) if domain.fault_domain.is_none() => Err("`domain` must define `fault_domain`".to_owned()),
        _ => Ok(()),
    }
}

const REQUIRED_FEATURES: [Type; 7] = [
    Type::MultiRole,
    Type::HierarchicalRole,
    Type::ReservationRefinement,
    Type::AgentOperationFeedback,
    Type::ResourceProvider,
    Type::AgentDraining,
    Type::TaskResourceLimits,
];

fn has_required_features(features: &Option<TextMessage<SlaveCapabilities>>) -> Result<(), String> {
    let Some(features) = features else { return Ok(()) };
    let has = |required: &Type| features.capabilities.iter().any(|capability| capability.r#type() == *required);
    if REQUIRED_FEATURES.iter().all(has) {
        return Ok(());
    }
    Err("At least the following agent features need to be enabled: MULTI_ROLE, HIERARCHICAL_ROLE, \
         RESERVATION_REFINEMENT, AGENT_OPERATION_FEEDBACK, RESOURCE_PROVIDER, AGENT_DRAINING, and TASK_RESOURCE_LIMITS"
        .to_owned())
}
