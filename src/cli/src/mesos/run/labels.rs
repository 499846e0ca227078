//! The framework labels that change while a service's scheduler runs.

use mesos_sdk::v1::types::FrameworkInfo;
use mesos_sdk::v1::types::scheduler::{Call, call};
use outcomes::runner::{CAUSE_LABEL, REQUEST_LABEL, RESOURCES_LABEL, Waiting};
use service_core::definition::version::label;

/// Keeps all other labels.
pub fn with_waiting(framework: &FrameworkInfo, waiting: Option<&Waiting>) -> FrameworkInfo {
    let keys = [REQUEST_LABEL, RESOURCES_LABEL, CAUSE_LABEL];
    let mut framework = framework.clone();
    let labels = &mut framework.labels.get_or_insert_default().labels;
    labels.retain(|label| !keys.contains(&label.key.as_str()));

    if let Some(waiting) = waiting {
        let values = [&waiting.request, &waiting.resources, &waiting.cause];
        labels.extend(std::iter::zip(keys, values).map(|(key, value)| label(key, value)));
    }
    framework
}

/// The call also sets the suppressed roles. The master clears filters only if that revives one.
pub fn update_call(framework: &FrameworkInfo, wants_offers: bool) -> Call {
    Call {
        r#type: Some(call::Type::UpdateFramework.into()),
        update_framework: Some(call::UpdateFramework {
            framework_info: framework.clone(),
            suppressed_roles: if wants_offers {
                Vec::new()
            } else {
                framework.roles.clone()
            },
            offer_constraints: None,
        }),
        ..Call::default()
    }
}
