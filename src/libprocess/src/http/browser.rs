//! Browsers send an operator's credentials along with whatever any page asks for. Other clients name no origin, and get the
//! responses of Apache Mesos.

use ::http::{HeaderMap, HeaderValue, Method, header};
use guards::Guard;

/// Endpoints where GET changes something.
const CHANGED_BY_GET: [&str; 1] = ["/logging/toggle"];

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers
        .get(name)
        .map(|value| value.to_str().unwrap_or_default())
}

/// Whether `origin` is the page's own by a `Host` header. Proxies often leave the port out of that.
fn is_own(origin: &str, host: &str) -> bool {
    let Some((scheme, authority)) = origin.split_once("://") else {
        return false;
    };
    let usual_port = if scheme == "https" { ":443" } else { ":80" };
    let without_port = authority.rsplit_once(':').filter(|(name, port)| {
        port.parse::<u16>().is_ok() && (name.ends_with(']') || !name.contains(':'))
    });
    authority.eq_ignore_ascii_case(host.strip_suffix(usual_port).unwrap_or(host))
        || without_port.is_some_and(|(name, _)| name.eq_ignore_ascii_case(host))
}

/// The `host` parameters of a `Forwarded` header (RFC 7239).
fn forwarded_hosts(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    let pairs = text(headers, "forwarded")
        .unwrap_or_default()
        .split([',', ';']);
    let pairs = pairs.filter_map(|pair| pair.trim().split_once('='));
    pairs
        .filter(|(name, _)| name.eq_ignore_ascii_case("host"))
        .map(|(_, host)| host.trim_matches('"'))
}

fn is_foreign(headers: &HeaderMap) -> bool {
    let hosts = ["host", "x-forwarded-host"]
        .into_iter()
        .filter_map(|name| text(headers, name))
        .chain(forwarded_hosts(headers));
    match (text(headers, "sec-fetch-site"), text(headers, "origin")) {
        // The browser's own word holds behind any proxy, but it is said only with TLS.
        // `none` means the user or a browser extension, never a page.
        (Some("same-origin" | "none"), _) => false,
        (Some("cross-site" | "same-site"), _) => true,
        (_, Some(origin)) => !hosts
            .flat_map(|hosts| hosts.split(','))
            .any(|host| is_own(origin, host.trim())),
        (_, None) => false,
    }
}

/// Whether a request may change something.
pub(super) fn changes(method: &Method, endpoint: &str) -> bool {
    !method.is_safe() || CHANGED_BY_GET.contains(&endpoint)
}

/// Why a request is refused, if it is.
pub(super) fn refusal(method: &Method, endpoint: &str, headers: &HeaderMap) -> Option<String> {
    (changes(method, endpoint) && Guard::BrowserOrigin.is_on() && is_foreign(headers))
        .then(|| Guard::BrowserOrigin.refusal("The request comes from a page of another origin"))
}

/// Whether a request is a browser's.
pub(super) fn asks(headers: &HeaderMap) -> bool {
    text(headers, "user-agent").is_some_and(|agent| agent.starts_with("Mozilla/"))
}

/// Adds the headers for browsers: to pages and downloads always, to the rest if one `asks`.
pub(super) fn instruct(headers: &mut HeaderMap, asks: bool) {
    let page = text(headers, "content-type").is_some_and(|kind| kind.starts_with("text/html"));
    let download = headers.contains_key(header::CONTENT_DISPOSITION);
    let mut set = |name, value| headers.insert(name, HeaderValue::from_static(value));
    if asks || page || download {
        set(header::X_CONTENT_TYPE_OPTIONS, "nosniff");
    }
    if download {
        set(
            header::CONTENT_SECURITY_POLICY,
            "sandbox allow-downloads; default-src 'none'",
        );
    } else if page && Guard::BrowserOrigin.is_on() {
        set(header::X_FRAME_OPTIONS, "SAMEORIGIN");
        // Nothing about scripts: the pages of Apache Mesos have them inline, and from agents.
        set(
            header::CONTENT_SECURITY_POLICY,
            "frame-ancestors 'self'; object-src 'none'; base-uri 'self'",
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_origin_is_the_own_one_by_name_and_port() {
        for (origin, host) in [
            ("http://m:5050", "M:5050"),
            ("https://m", "m:443"),
            ("http://m:81", "m"),
            ("http://[::1]:1", "[::1]:1"),
        ] {
            assert!(is_own(origin, host), "{origin} {host}");
        }
        for (origin, host) in [
            ("http://m:31000", "m:5050"),
            ("null", "null"),
            ("http://m.example", "m"),
            ("http://m", "m:443"),
        ] {
            assert!(!is_own(origin, host), "{origin} {host}");
        }
    }

    #[test]
    fn nothing_put_into_an_origins_authority_leaves_it_the_own_one() {
        let (host, letters) = (
            "m.example:5050",
            [':', '/', '@', '.', '0', 'm', '[', '#', 'é', ' '],
        );
        for (at, first) in (0..=host.len()).flat_map(|at| letters.map(|letter| (at, letter))) {
            let (before, after) = host.split_at(at);
            for origin in letters.map(|second| format!("http://{before}{first}{second}{after}")) {
                assert!(!is_own(&origin, host), "{origin}");
            }
        }
    }
}
