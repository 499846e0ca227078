//! A task's health check in words.

use serde_json::Value;

use crate::mesos::output::counted;

/// `check` is the master's JSON. It is null if the task has none.
pub fn describe(check: &Value) -> Option<String> {
    if check.is_null() {
        return None;
    }
    let interval = check["interval_seconds"].as_f64().unwrap_or(10.0);
    let consequence = match check["consecutive_failures"].as_u64().unwrap_or(3) {
        0 => String::new(),
        failures => format!(
            "; killed after {} in a row",
            counted(failures as usize, "failure")
        ),
    };
    Some(format!(
        "{} (every {interval} s{consequence})",
        probe(check)
    ))
}

/// The time in which failures do not count, with the name of the setting. The protocol calls it a
/// grace period, but in `mesos run` that is the time after SIGTERM.
pub fn start_period(check: &Value, is_of_mesos_run: bool) -> String {
    let seconds = check["grace_period_seconds"].as_f64().unwrap_or(10.0);
    let setting = match is_of_mesos_run {
        true => "health-start-period",
        false => "the check's grace_period_seconds",
    };
    format!("{seconds} s; if the task needs longer to start, raise {setting}")
}

fn probe(check: &Value) -> String {
    if let Some(http) = check.get("http") {
        let scheme = http["scheme"].as_str().unwrap_or("http");
        let path = http["path"].as_str().unwrap_or("/");
        return format!("{scheme} on port {}, path {path}", http["port"]);
    }
    if let Some(tcp) = check.get("tcp") {
        return format!("TCP on port {}", tcp["port"]);
    }
    let command = &check["command"];
    let mut words = Vec::from_iter(command["value"].as_str());
    if command["shell"] == false {
        // The first argument is the program's name.
        let arguments = command["arguments"]
            .as_array()
            .into_iter()
            .flatten()
            .skip(1);
        words.extend(arguments.filter_map(Value::as_str));
    }
    words.join(" ")
}
