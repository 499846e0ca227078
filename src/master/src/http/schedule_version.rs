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
const FILTERED: HeaderName = HeaderName::from_static("mesos-filtered");

/// Labels a response that shows `shown` of the state's schedule.
pub(super) fn label(response: &mut Response, shown: &Schedule, state: &State) {
    let schedules = &state.maintenance_schedules;
    let stored = schedules.first().map_or(0, |whole| whole.windows.len());

    // A tool that wrote a partial view back would remove the hidden windows.
    if shown.windows.len() < stored {
        response.set(FILTERED, "true");
    } else {
        response.set(VERSION, &ScheduleVersion::of(schedules).0);
    }
}

/// The version that the request expects. A malformed value matches no schedule.
pub(super) fn expected(request: &Request) -> Option<ScheduleVersion> {
    let value = request.headers.get(IF_VERSION)?;
    let text = String::from_utf8_lossy(value.as_bytes());
    Some(ScheduleVersion(text.into_owned()))
}
