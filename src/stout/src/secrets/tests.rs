//! Examples of what stays readable, and drawn passwords that must not.

use super::*;

#[test]
fn secrets_are_hidden_and_their_places_are_not() {
    for (flag, value, expected) in [
        ("zk", "zk://me:it's @ pw@h:1,i:1/m", "zk://***@h:1,i:1/m"),
        ("zk", "zk://h1:2181/m", "zk://h1:2181/m"),
        ("docker_registry", "https://me:1/s@e@h/a", "https://***@h/a"),
        ("docker_registry", "file:///a@b", "file:///a@b"),
        ("docker_registry", "https://to/ken@h", "https://***@h"),
        ("docker_registry", "https://me:a b@h", "https://***@h"),
        ("docker_registry_mirror", "me:pw@h", "***@h"),
        ("attributes", "a:b;c:http://me:pw@h", "a:b;c:http://***@h"),
        ("attributes", "owner:ops@site", "owner:ops@site"),
        ("docker_config", r#"{"auths":{}}"#, "***"),
        ("credential", "ops secret", "***"),
        ("credential", "/my files/credential", "/my files/credential"),
        ("credential", "credential.json", "credential.json"),
    ] {
        assert_eq!(shown(flag, value), expected);
    }
}

#[test]
fn a_setting_is_hidden_by_its_name() {
    for given in [
        r#"{"A":"token","DB_PASSWORD":"Q","DATA":"b","PGPASSWORD" : "Q"}"#,
        r#"{"key":"token","value":"Q"},{"key":"token_file","value":"/a"}"#,
        "key: \"secret\"\nvalue: \"Q\"\nkey: \"a\"\nvalue: \"b\"",
        "secret {\n type: VALUE\n value {\n data: \"Q\"\n }\n}\nname: \"secret\"",
    ] {
        let text = given.replace('Q', r#"Q \"Q: Q\\"#);
        assert_eq!(settings(&text), given.replace('Q', HIDDEN));
    }
    assert_eq!(settings(r#"{"TOKEN":"Q"#), r#"{"TOKEN":"***""#);
}

#[test]
fn an_address_without_a_password_stays_readable() {
    for given in [
        "",
        "host",
        "host:5050\n",
        "master@host:5050",
        "master@a:1,master@b:1",
        "master@[::1]:5050",
        "http://a:1,https://b:2",
        "zk://h:1, [::1]:2,::1:3,fe80::1%eth0:4,/mesos",
        "zk:/h:2181/mesos",
        "zk://h:1 i:1;j:1/mesos",
        "file:///etc/team@site/zk",
        "/etc/mesos/zk",
    ] {
        assert_eq!(address(given), given);
    }
}

#[test]
fn a_mistyped_address_keeps_what_is_no_login() {
    for (given, expected) in [
        ("zk:/me:pw@h:1/m", "***@h:1/m"),
        ("ZK://me:pw@h:1/m", "ZK://***@h:1/m"),
        ("\"zk://me:pw@h:1/m\"", "\"zk://***@h:1/m\""),
        ("file://zk://me:pw@h:1/m", "file://***@h:1/m"),
        ("zk://me:pwh:1/m", "zk://me:***"),
        ("zk://me:pw", "zk://me:***"),
    ] {
        assert_eq!(address(given), expected);
    }
}

#[test]
fn a_uri_without_a_password_stays_readable() {
    for given in [
        "http://host/@shop/a.tgz",
        "http://host:81/@shop/a.tgz",
        "http://[::1]/a@1/b",
        "http://host:8081/npm/pkg@1.2.3.tgz",
        "http://host:8081/npm/@shop/a.tgz",
        "https://nexus/a:b/pkg@1.tgz",
        "hdfs://[::1]:8020/a@1",
        "https://cdn.test/a@1/b",
        "hdfs:///a@1",
        "file:///srv/a@1?b",
        "/srv/a:b@c?d",
        "jobs/a@1",
        "shop:1@sha256:12",
    ] {
        assert_eq!(uri(given), given);
    }
}

#[test]
fn a_uri_keeps_what_is_no_login_and_no_query() {
    for (given, expected) in [
        ("http://me:p@ss@host:81/a?k=x", "http://***@host:81/a?***"),
        ("https://token@host/a", "https://***@host/a"),
        ("https://cdn.test/a@1?k=x@y", "https://cdn.test/a@1?***"),
        ("http://host:81/a?k=x@y&token=z", "http://host:81/a?***"),
        ("http://m.e:123456/ss@host/a", "http://***@host/a"),
        ("https://CORP/me:pw@host/a", "https://CORP/***@host/a"),
        ("https://me:12/pw@host/a@1", "https://me:12/***@1"),
        ("http://to/ken@proxy:3128", "http://to/***@proxy:3128"),
        ("http://me:pass/@host/a", "http://***@host/a"),
        ("s3a://key:12/secret@bucket/a", "s3a://***@bucket/a"),
        ("http:/me:pw@host/a", "***@host/a"),
        ("http://me:pwhost/a?k=x", "http://me:***"),
    ] {
        assert_eq!(uri(given), expected);
    }
}

#[test]
fn a_message_loses_the_parts_of_known_urls_and_nothing_else() {
    let redaction = Redaction::of([
        "s3a://key:ab/cd@bucket/a",
        " http://h/b?signature=12/345678",
        "http://h/c?1",
        "zk:/me:pw@h:1/m",
    ]);
    for (message, expected) in [
        (
            "Wrong FS: s3a://key:ab/cd@bucket",
            "Wrong FS: s3a://***@bucket",
        ),
        ("No port in 'key:ab'", "No port in '***'"),
        ("'/sandbox/345678' is bad", "'/sandbox/***' is bad"),
        ("'/sandbox/c?1': status 1", "'/sandbox/c?***': status 1"),
        ("expected zk://HOST", "expected zk://HOST"),
    ] {
        assert_eq!(redaction.apply(message), expected);
    }
}

/// Only passwords and queries have this letter.
const MARK: char = 'Q';

/// A linear congruential generator, so that a failure can be repeated.
struct Draw(u64);

impl Draw {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (self.0 >> 33) as usize % end
    }

    fn one_of(&mut self, choices: &[&'static str]) -> &'static str {
        choices[self.below(choices.len())]
    }

    fn odd_text(&mut self) -> String {
        const PIECES: [&str; 22] = [
            "Q", "Q", "Q", "12", "@", "/", "?", ":", "://", "#", ".", ",", " ", "'", "\"", "\\",
            "\n", "=", "[", "]", "%", "é",
        ];
        (0..self.below(9)).map(|_| self.one_of(&PIECES)).collect()
    }

    fn login(&mut self) -> String {
        let user = self.one_of(&["me", "m.e", "master", "me@site.test", ""]);
        format!("{user}:{}", self.odd_text())
    }
}

#[test]
fn no_drawn_password_is_left_in_an_address() {
    const STARTS: [&str; 12] = [
        "zk://",
        "zk:/",
        "zk//",
        "zk:",
        "zk:///",
        "//",
        "ZK://",
        "zookeeper://",
        " zk://",
        "\"zk://",
        "file://zk://",
        "",
    ];
    let mut draw = Draw(1);
    for _ in 0..20_000 {
        let place = draw.one_of(&["h:1/m", "h.test:1,i.test:1/m", "[::1]:1", "h", ""]);
        let given = format!("{}{}@{place}", draw.one_of(&STARTS), draw.login());

        let hidden = address(&given);
        assert!(!hidden.contains(MARK), "{given:?} is shown as {hidden:?}");
    }
}

#[test]
fn no_drawn_password_or_query_is_left_in_a_uri() {
    const STARTS: [&str; 6] = [
        "http://", "https://", "ftp://", "s3a://", "http:/", "http//",
    ];
    let mut draw = Draw(2);
    for _ in 0..20_000 {
        // A port and a path cannot be told from a password such as `12/a/`.
        let login = draw.login().replace(":12", ":Q12");
        let place = draw.one_of(&["h/a", "h.test:81/@scope/a", "h.test/a@1"]);
        let query = [String::new(), format!("?k={}", draw.odd_text())];
        let query = &query[draw.below(2)];
        let given = format!("{}{login}@{place}{query}", draw.one_of(&STARTS));

        let message = Redaction::of([&given]).apply(&format!("Failed to fetch '{given}'"));
        for hidden in [uri(&given), message] {
            assert!(!hidden.contains(MARK), "{given:?} is shown as {hidden:?}");
        }
    }
}

#[test]
fn any_text_is_accepted_and_one_without_a_colon_is_unchanged() {
    let mut draw = Draw(3);
    for _ in 0..20_000 {
        let given = draw.odd_text() + &draw.odd_text();
        let redacted = Redaction::of([&given]).apply(&given);
        for hidden in [
            address(&given),
            uri(&given),
            hide(&given),
            settings(&given),
            redacted,
        ] {
            assert!(given.contains(':') || hidden == given, "{given:?}");
        }
    }
}
