//! One line of HAProxy's standard log for HTTP or TCP. Only fields that precede the client's text
//! are read:
//!
//! ```text
//!   CLIENT [DATE] FRONTEND route1/slot2 0/0/1/7/8 200 119 - - ---- ...
//!   CLIENT [DATE] FRONTEND route2/slot1 1/0/1512 0 -- ...
//! ```

use super::route_of;

/// A request, or a connection of a route for TCP.
#[derive(Debug, PartialEq, Eq)]
pub struct Exchange {
    /// The route's position in the file.
    pub route: usize,
    /// The class of its status such as `2xx`, `other` without a response, or `tcp`.
    pub code: &'static str,
    pub is_error: bool,
    /// From the end of the request's headers to the response's. `None` for TCP.
    pub milliseconds: Option<u64>,
}

impl Exchange {
    /// `None` for any other line.
    pub fn parse(line: &str) -> Option<Self> {
        let mut fields = line.split(' ');
        fields.nth(1).filter(|date| date.starts_with('['))?;
        let route = route_of(fields.nth(1)?.split_once('/')?.0)?;
        // A step that was not completed has the time -1.
        let timers = fields.next()?.split('/').map(|timer| timer.parse().ok());

        match Vec::<Option<u64>>::from_iter(timers)[..] {
            [_, _, _] => Some(Self {
                route,
                code: "tcp",
                is_error: has_server_failed(fields.nth(1)?),
                milliseconds: None,
            }),
            [request, queue, connect, response, total] => {
                let (status, ending) = (fields.next()?, fields.nth(3)?);
                // HAProxy makes up a status for a client that has left before the response.
                let has_left = ending.starts_with('C') && response.is_none();
                let code = if has_left { "other" } else { class(status) };

                let answered = || queue?.checked_add(connect?)?.checked_add(response?);
                let given_up = || total?.checked_sub(request?);
                Some(Self {
                    route,
                    code,
                    is_error: code == "5xx" || has_server_failed(ending),
                    milliseconds: Some(answered().or_else(given_up).unwrap_or(0)),
                })
            }
            _ => None,
        }
    }
}

fn class(status: &str) -> &'static str {
    match status.parse() {
        Ok(100..200) => "1xx",
        Ok(200..300) => "2xx",
        Ok(300..400) => "3xx",
        Ok(400..500) => "4xx",
        Ok(500..600) => "5xx",
        _ => "other",
    }
}

/// `S` is a refusal or a reset, and `s` a timeout. `sD` is also how an idle connection ends.
fn has_server_failed(ending: &str) -> bool {
    ending.starts_with(['S', 's']) && !ending.starts_with("sD")
}
