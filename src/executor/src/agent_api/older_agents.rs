//! Launching nested containers under agents before 1.10. They start our executors between the installation of the
//! package and their own restart.
//!
//! Executors are not told the agent's version, so such an agent is recognized by how it rejects `LAUNCH_CONTAINER`.

use proto::mesos::agent::{Call, call};

use super::Answer;

const REJECTIONS: [&str; 2] = [
    // 1.4 does not know the call.
    "Expecting 'type' to be present",
    // 1.5 to 1.9
    "Resources may not be specified when using 'launch_container' to launch nested containers",
];

/// The call that such an agent accepts in place of `call`, if they differ. Resource limits have no equivalent.
#[allow(deprecated, reason = "older agents accept nothing else")]
pub fn equivalent(call: &Call) -> Option<Call> {
    let launch = call
        .launch_container
        .as_ref()
        .filter(|launch| launch.limits.is_empty())?;
    Some(Call {
        r#type: Some(call::Type::LaunchNestedContainer as i32),
        launch_nested_container: Some(call::LaunchNestedContainer {
            container_id: launch.container_id.clone(),
            command: launch.command.clone(),
            container: launch.container.clone(),
        }),
        ..Call::default()
    })
}

/// Whether `answer` is such an agent's rejection of `LAUNCH_CONTAINER`.
pub fn rejected(answer: &Answer) -> bool {
    answer.code == 400 && REJECTIONS.iter().any(|text| answer.text().ends_with(text))
}
