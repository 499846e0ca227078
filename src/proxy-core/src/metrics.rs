//! Counts the traffic of each service, and writes it in Prometheus's text format.

use std::collections::BTreeMap;
use std::fmt::{Display, Write as _};

use crate::haproxy::Exchange;
use crate::routes::Route;
use crate::status::Status;

/// The histogram's upper bounds, in milliseconds.
const BOUNDS: [u64; 13] = [
    5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 30_000, 60_000,
];
const HTTP_CODES: [&str; 6] = ["1xx", "2xx", "3xx", "4xx", "5xx", "other"];

/// It outlasts HAProxy's processes.
#[derive(Default)]
pub struct Traffic {
    /// By the labels of the service.
    services: BTreeMap<String, Counts>,
    /// What HAProxy could not log, because the proxy did not read fast enough.
    pub uncounted: u64,
}

#[derive(Default)]
struct Counts {
    by_code: BTreeMap<&'static str, u64>,
    errors: u64,
    /// `None` if the service has only routes for TCP.
    durations: Option<Histogram>,
}

#[derive(Default)]
struct Histogram {
    at_most: [u64; BOUNDS.len()],
    count: u64,
    milliseconds: u64,
}

/// The labels that name a route's service.
pub struct Service(String);

impl Service {
    pub fn of(route: &Route) -> Self {
        let (role, service) = (escaped(&route.role), escaped(&route.service));
        Self(format!(r#"role="{role}",service="{service}""#))
    }
}

impl Traffic {
    /// Gives these routes' series the value 0, because Prometheus sees no increase in a series
    /// that appears. Those of other services go.
    pub fn set_routes(&mut self, routes: &[Route]) {
        let mut earlier = std::mem::take(&mut self.services);
        for route in routes {
            let counts = self.services.entry(Service::of(route).0);
            let counts = counts.or_insert_with_key(|key| earlier.remove(key).unwrap_or_default());
            let codes: &[_] = match route.host {
                Some(_) => &HTTP_CODES,
                None => &["tcp"],
            };
            for code in codes {
                counts.by_code.entry(code).or_default();
            }
            if route.host.is_some() {
                counts.durations.get_or_insert_default();
            }
        }
    }

    pub fn count(&mut self, service: &Service, exchange: &Exchange) {
        let Some(counts) = self.services.get_mut(&service.0) else {
            return;
        };
        *counts.by_code.entry(exchange.code).or_default() += 1;
        counts.errors += u64::from(exchange.is_error);

        if let (Some(durations), Some(time)) = (&mut counts.durations, exchange.milliseconds) {
            durations.count += 1;
            durations.milliseconds = durations.milliseconds.saturating_add(time);
            for (count, bound) in durations.at_most.iter_mut().zip(BOUNDS) {
                *count += u64::from(time <= bound);
            }
        }
    }
}

pub fn text(traffic: &Traffic, status: &Status) -> String {
    let mut page = Page::default();

    let help = "HTTP requests by the class of their status, and TCP connections that have ended";
    page.family("requests_total", "counter", help);
    for (service, counts) in &traffic.services {
        for (code, count) in &counts.by_code {
            page.sample("", &format!(r#"{service},code="{code}""#), count);
        }
    }

    let help = "Requests with a status 5xx, and requests or connections that a server has failed";
    page.family("errors_total", "counter", help);
    for (service, counts) in &traffic.services {
        page.sample("", service, counts.errors);
    }

    let help = "Time from the headers of an HTTP request to those of its response";
    page.family("request_duration_seconds", "histogram", help);
    for (service, counts) in &traffic.services {
        if let Some(durations) = &counts.durations {
            page.histogram(service, durations);
        }
    }

    let help = "Requests and connections that the other series lack, because of overload";
    page.family("uncounted_total", "counter", help);
    page.sample("", "", traffic.uncounted);

    let help = "Servers of a route, without those that HAProxy cannot connect to";
    page.family("servers", "gauge", help);
    for (route, selection) in &status.routes {
        let (service, name) = (Service::of(route).0, escaped(&route.to_string()));
        let labels = format!(r#"{service},route="{name}""#);
        page.sample("", &labels, status.working_servers(selection));
    }

    page.family("master_connected", "gauge", "1 while a master answers");
    page.sample("", "", u8::from(status.master.is_some()));
    page.text
}

#[derive(Default)]
struct Page {
    text: String,
    family: String,
}

impl Page {
    fn family(&mut self, name: &str, kind: &str, help: &str) {
        self.family = format!("mesos_proxy_{name}");
        let name = &self.family;
        let _ = writeln!(self.text, "# HELP {name} {help}\n# TYPE {name} {kind}");
    }

    fn sample(&mut self, suffix: &str, labels: &str, value: impl Display) {
        let _ = match labels {
            "" => writeln!(self.text, "{}{suffix} {value}", self.family),
            _ => writeln!(self.text, "{}{suffix}{{{labels}}} {value}", self.family),
        };
    }

    fn histogram(&mut self, service: &str, durations: &Histogram) {
        let seconds = |milliseconds: u64| milliseconds as f64 / 1000.0;
        for (count, bound) in durations.at_most.iter().zip(BOUNDS.map(seconds)) {
            self.sample("_bucket", &format!(r#"{service},le="{bound}""#), count);
        }
        let labels = format!(r#"{service},le="+Inf""#);
        self.sample("_bucket", &labels, durations.count);
        self.sample("_sum", service, seconds(durations.milliseconds));
        self.sample("_count", service, durations.count);
    }
}

fn escaped(text: &str) -> String {
    let text = text.replace('\\', r"\\");
    text.replace('"', r#"\""#).replace('\n', r"\n")
}
