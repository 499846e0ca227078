use proxy_core::haproxy::{self, Features};
use proxy_core::routes::{File, parse};
use proxy_core::selection::Servers;

use crate::Random;

const SERVICE: &str = "role = 'shop'\nservice = 'web'\n";

/// Each route has these keys in the lines after its header, and then its role and service.
fn file(routes: &[&str]) -> String {
    let route = |keys: &&str| format!("[[route]]\n{keys}\n{SERVICE}");
    routes.iter().map(route).collect()
}

fn configuration(file: &File) -> String {
    let servers = vec![Servers::new(); file.routes.len()];
    let features = Features {
        has_idle_close: true,
    };
    haproxy::configuration(file, &servers, features, "/tls").0
}

#[test]
fn a_mistake_is_named_with_its_line() {
    let http = "listen = 80\nhost = 'a.example.com'";
    let cases: [(&[&str], &str); 11] = [
        (&[], "line 1: the file has no [[route]]"),
        (&["listen = 80\nhosts = 'a'"], "line 3: unknown key `hosts`"),
        (&[""], "line 1: missing key `listen`"),
        (&["listen = 0"], "line 2: 'listen' must be"),
        (&["listen = 65536"], "line 2: 'listen' must be"),
        (&["listen = 80\nhost = 'a.*'"], "line 3: 'host' must be"),
        (&["listen = 80\nport = -1"], "line 3: 'port' must be"),
        (&["listen = 80\nframework = ''"], "line 1: the route's"),
        (&[http, "listen = 80"], "line 6: the route at line 1"),
        (&[http, &http.replace("a.", "A.")], "line 6: the route at"),
        (&["listen = 80", "listen = '10.0.0.1:80'"], "line 5: the"),
    ];
    for (routes, start) in cases {
        let mistake = parse(&file(routes)).unwrap_err().to_string();
        assert!(mistake.starts_with(start), "{mistake}");
    }

    let mistake = parse("[[routes]]").unwrap_err().to_string();
    assert!(mistake.starts_with("line 1: unknown key `routes`"));
}

#[test]
fn a_key_for_a_public_site_is_refused_where_it_would_have_no_effect() {
    let site = |keys: &str| format!("listen = 443\nhost = 'a'\n{keys}");
    let tls = site("certificate = 'a.pem'");
    let cases: [(&[&str], &str); 10] = [
        (&["listen = 80\npath = '/a'"], "'path' needs a 'host'"),
        (&["listen = 80\ncertificate = 'a'"], "needs a 'host'"),
        (&[&site("path = 'api'")], "'path' must be"),
        (&[&site("path = '/api/*'")], "'path' must be"),
        (&[&site("private-key = 'a'")], "needs a 'certificate'"),
        (&[&format!("{tls}\nredirect-to-https = true")], "belongs"),
        (&[&site("path = '/a'"), &site("path = '/a/'")], "another"),
        (&[&tls, &site("path = '/a'")], "Either all routes"),
        (&[&tls, &site("path = '/a'\ncertificate = 'b'")], "the same"),
        (&[&site("status = 9000")], "before the first [[route]]"),
    ];
    for (routes, part) in cases {
        let mistake = parse(&file(routes)).unwrap_err().to_string();
        assert!(mistake.contains(part), "{mistake}");
    }
}

#[test]
fn the_status_is_local_unless_an_address_is_given() {
    let status = |line| parse(&format!("{line}\n{}", file(&["listen = 80"]))).map(|f| f.status);
    assert_eq!(status("").unwrap(), None);
    assert_eq!(status("status = 81").unwrap(), "127.0.0.1:81".parse().ok());
    assert_eq!(
        status("status = '[::]:81'").unwrap(),
        "[::]:81".parse().ok()
    );
    assert!(status("status = 80").is_err());
    assert!(status("trusted-proxies = ['10.0.0.0/8', '::1']").is_ok());
    assert!(status("trusted-proxies = ['10.0.0.0/33']").is_err());
}

#[test]
fn routes_share_a_port_by_host_or_by_address() {
    let text = file(&[
        "listen = 80\nhost = 'a'",
        "listen = '80'\nhost = 'b'",
        "listen = '10.0.0.1:81'",
        "listen = '[::1]:81'",
    ]);
    let text = configuration(&parse(&text).unwrap());
    let binds = text.lines().filter_map(|one| one.strip_prefix("    bind "));
    let expected = ["0.0.0.0:80", "10.0.0.1:81", "::1:81 v6only"];
    assert_eq!(Vec::from_iter(binds), expected);
}

#[test]
fn the_most_specific_host_is_tried_first_and_then_the_longest_path() {
    let keys = [
        "'*'",
        "'*.a'",
        "'b.a'",
        "'b.a'\npath = '/x'",
        "'b.a'\npath = '/x/y'",
    ];
    let routes = keys.map(|keys| format!("listen = 80\nhost = {keys}"));
    let text = configuration(&parse(&file(&routes.each_ref().map(String::as_str))).unwrap());
    let rules = text
        .lines()
        .filter_map(|line| line.strip_prefix("    use_backend route"));
    assert_eq!(String::from_iter(rules.map(|rule| &rule[..1])), "54321");
}

#[test]
fn a_damaged_file_is_refused_or_adds_no_word_to_the_configuration() {
    let whole = file(&["listen = 80\nhost = \"shop.example.com\"\npath = \"/api/v1\""]);
    let words = |text: &str| {
        let text = configuration(&parse(text).ok()?).replace("regsub(:[0-9]*$,)", "");
        assert!(!text.contains(['$', '"', '\'', '\\', '#']), "{text}");
        Some(text.split_whitespace().count())
    };
    let expected = words(&whole);

    let insertions = [
        " ", "\\n", "\n", "}", "$", "\\\"", "'", "\\\\", "#", "é", "x", "1",
    ];
    let mut accepted = 0;
    for seed in 0..2000 {
        let (mut random, mut text) = (Random::new(seed), whole.clone());
        for _ in 0..=random.below(2) {
            let offset = text.floor_char_boundary(random.below(text.len()));
            text.insert_str(offset, random.pick(&insertions));
        }

        // A route whose `host` or `path` has become a comment is another kind of route.
        let has_keys = text.contains("\nhost") && text.contains("\npath");
        if let Some(count) = words(&text).filter(|_| has_keys) {
            assert_eq!(Some(count), expected, "seed {seed}: {text}");
            accepted += 1;
        }
    }
    assert!(accepted > 100);
}
