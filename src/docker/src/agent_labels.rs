//! The labels that say which agent a container belongs to, because several agents can share a
//! daemon. The containers of Apache Mesos and of releases up to 0.10.0 have none.

use std::collections::BTreeMap;

use proto::mesos::Parameter;

/// Its value is the agent's ID.
pub const AGENT_ID_LABEL: &str = "org.apache.mesos.agent.id";
/// Its value is the agent's `IP:PORT`, which stays the same when the work directory is emptied.
pub const AGENT_ADDRESS_LABEL: &str = "org.apache.mesos.agent.address";

/// The `parameters` of `docker run`, and the labels of the agent that gave an executor its
/// `variables`.
pub fn with_agent_labels(
    parameters: &[Parameter],
    variables: &BTreeMap<String, String>,
) -> Vec<Parameter> {
    let mut all = parameters.to_vec();
    let id = variables.get("MESOS_SLAVE_ID");
    if let Some((id, address)) = id.zip(variables.get("MESOS_AGENT_ENDPOINT")) {
        let labels = [(AGENT_ID_LABEL, id), (AGENT_ADDRESS_LABEL, address)];
        all.extend(labels.map(|(name, value)| Parameter {
            key: "label".to_owned(),
            value: format!("{name}={value}"),
        }));
    }
    all
}
