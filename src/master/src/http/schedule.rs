//! Keeps a misspelled maintenance schedule from erasing the stored one. The API ignores unknown
//! keys, so it would read such a schedule as empty.

use http_api::Rejection;
use libprocess::http::StatusCode;
use proto::json::Value;

/// Refuses a schedule that has only unknown keys.
pub(super) fn check_keys(schedule: &Value) -> Result<(), String> {
    if let Value::Object(members) = schedule
        && !members.contains_key("windows")
        && let Some(key) = members.keys().next()
    {
        return Err(format!(
            "The schedule has the unknown key '{key:.100}' and no 'windows', so it would remove \
             all windows. Write {{\"windows\": [...]}}, or {{}} to clear the schedule"
        ));
    }
    Ok(())
}

/// The same for the JSON of an UPDATE_MAINTENANCE_SCHEDULE call.
pub(super) fn check_call(body: &[u8]) -> Result<(), Rejection> {
    let call = http_api::parse_value(body).map_err(bad_request)?;
    let update = member(&call, "update_maintenance_schedule");

    match update.and_then(|update| member(update, "schedule")) {
        Some(schedule) => check_keys(schedule).map_err(bad_request),
        None => Ok(()),
    }
}

fn member<'a>(value: &'a Value, key: &str) -> Option<&'a Value> {
    match value {
        Value::Object(members) => members.get(key),
        _ => None,
    }
}

fn bad_request(text: String) -> Rejection {
    Rejection {
        status: StatusCode::BAD_REQUEST,
        text,
    }
}
