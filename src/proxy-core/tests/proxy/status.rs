//! What an operator and Prometheus read.

use proxy_core::haproxy::{Check, Checks, Exchange};
use proxy_core::metrics::{self, Service, Traffic};
use proxy_core::selection::select;
use proxy_core::status::Status;
use serde_json::json;

use crate::master::{cluster, route, task, with};

fn exchange(fields: &str) -> Option<Exchange> {
    Exchange::parse(&format!(
        "10.0.0.9:58682 [10/Jan/2027:08:26:46.235] listen_80 {fields}"
    ))
}

#[test]
fn the_status_names_each_task_and_the_likely_cause_of_a_refusal() {
    let starting = with(task("c", 2, &[2]), json!({"statuses": []}));
    let cluster = cluster(&[task("a", 1, &[1]), task("b", 2, &[1]), starting]);
    let checks = Checks([("10.0.0.2:1".parse().unwrap(), Check::Refused)].into());
    let selection = select(&cluster, &[route("")], &checks).remove(0);
    let status = Status {
        master: Some("10.0.0.9:5050".to_owned()),
        routes: vec![(route(""), selection)],
        checks,
    };

    let lines = status.lines();
    assert_eq!(
        lines[2..4],
        ["web (port 80): 1 server", "  serves    10.0.0.1:1  a"]
    );
    assert!(lines[4].starts_with("  down      10.0.0.2:1  b: ") && lines[4].contains("127.0.0.1"));
    assert!(lines[5].starts_with("  left out  10.0.0.2:2  c: It is starting"));
}

#[test]
fn a_line_of_the_log_is_an_error_only_if_the_service_has_failed() {
    for (fields, code, is_error, milliseconds) in [
        ("slot1 9/0/1/7/20 200 119 - - ----", "2xx", false, Some(8)),
        ("slot1 0/0/1/7/8 200 119 - - SD--", "2xx", true, Some(8)),
        ("slot1 0/0/1/7/9000 101 119 - - sD--", "1xx", false, Some(8)),
        (
            "<NOSRV> 0/-1/-1/-1/0 503 217 - - SC--",
            "5xx",
            true,
            Some(0),
        ),
        (
            "slot1 5/0/1/-1/60005 504 198 - - sH--",
            "5xx",
            true,
            Some(60000),
        ),
        (
            "slot1 0/0/-1/-1/30 503 0 - - CC--",
            "other",
            false,
            Some(30),
        ),
        ("slot1 1/0/1512 0 --", "tcp", false, None),
        ("<NOSRV> -1/-1/0 0 SC", "tcp", true, None),
    ] {
        let expected = Exchange {
            route: 1,
            code,
            is_error,
            milliseconds,
        };
        assert_eq!(
            exchange(&format!("route2/{fields} 1/1/0/0/0 0/0")),
            Some(expected)
        );
    }

    for fields in [
        "unknown_host/<NOSRV> 0/-1/-1/-1/0 404 1 - - PR--",
        "route0/s 1/0/1 0 --",
    ] {
        assert_eq!(exchange(fields), None);
    }
    assert_eq!(
        Exchange::parse("[WARNING]  (18) : Server route2/slot2 is DOWN"),
        None
    );
}

#[test]
fn series_start_at_zero_outlast_a_reload_and_keep_names_as_text() {
    let mut web = route("host = 'a'");
    web.service = "a\"b\\\n".to_owned();
    let mut traffic = Traffic::default();
    traffic.set_routes(std::slice::from_ref(&web));
    for timers in ["0/0/0/10/10", "0/0/1/70000/70001"] {
        let exchange = exchange(&format!("route1/slot1 {timers} 200 1 - - ----")).unwrap();
        traffic.count(&Service::of(&web), &exchange);
    }
    traffic.set_routes(&[route(""), web]);

    let text = metrics::text(&traffic, &Status::default());
    let labels = r#"role="shop",service="a\"b\\\n""#;
    for line in [
        format!(r#"requests_total{{{labels},code="2xx"}} 2"#),
        format!(r#"requests_total{{{labels},code="5xx"}} 0"#),
        format!(r#"request_duration_seconds_bucket{{{labels},le="0.005"}} 0"#),
        format!(r#"request_duration_seconds_bucket{{{labels},le="0.01"}} 1"#),
        format!(r#"request_duration_seconds_bucket{{{labels},le="+Inf"}} 2"#),
        format!("request_duration_seconds_sum{{{labels}}} 70.011"),
        r#"errors_total{role="shop",service="web"} 0"#.to_owned(),
        "master_connected 0".to_owned(),
    ] {
        assert!(
            text.contains(&format!("\nmesos_proxy_{line}\n")),
            "{line} in {text}"
        );
    }
}
