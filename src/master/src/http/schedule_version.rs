//! The headers with which a client replaces the maintenance schedule only if it has not changed.
//!
//! They are not `ETag` and `If-Match`, because proxies rewrite those or evaluate them themselves.

use libprocess::http::header::HeaderName;
use libprocess::http::{Request, Response};
use master_core::State;
use master_core::registry::ScheduleVersion;
use proto::mesos::maintenance::Schedule;

const VERSION: HeaderName = HeaderName::from_static("mesos-schedule-version");
const IF_VERSION: HeaderName = HeaderName::from_static("mesos-if-schedule-version");
const WANT_VERSION: HeaderName = HeaderName::from_static("mesos-want-schedule-version");

/// Whether `shown` lacks windows of the state's schedule.
pub(super) fn is_filtered(shown: &Schedule, state: &State) -> bool {
    let stored = state.maintenance_schedules.first();
    shown.windows.len() < stored.map_or(0, |whole| whole.windows.len())
}

/// Adds the version, if the request asks for it: other clients get the headers of 1.11.0.
pub(super) fn label(response: &mut Response, request: &Request, shown: &Schedule, state: &State) {
    // A tool that wrote a partial view back would remove the hidden windows.
    if request.headers.contains_key(WANT_VERSION) && !is_filtered(shown, state) {
        let version = ScheduleVersion::of(&state.maintenance_schedules);
        response.set(VERSION, &version.0);
    }
}

/// The version that the request expects. A malformed value matches no schedule.
pub(super) fn expected(request: &Request) -> Option<ScheduleVersion> {
    let value = request.headers.get(IF_VERSION)?;
    let text = String::from_utf8_lossy(value.as_bytes());
    Some(ScheduleVersion(text.into_owned()))
}
