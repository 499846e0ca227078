//! The values that the options accept.

use super::values::{cpus, megabytes};
use super::*;

#[test]
fn sizes_are_read_as_mesos_docker_and_kubernetes_write_them() {
    for text in ["1536", "1536MB", "1536m", "1.5g", "1.5Gi", "1.5 GB"] {
        assert_eq!(megabytes(text), Ok(1536.0), "{text}");
    }
    for text in ["", "0", "-1", "nan", "inf", "1e99", "1,5GB", "GB", "5x"] {
        assert!(megabytes(text).is_err() && cpus(text).is_err(), "{text}");
    }
}

#[test]
fn a_size_with_any_extra_character_is_refused_or_in_range() {
    for position in 0..=5 {
        for letter in '\0'..='\u{200}' {
            let mut text = "1.5GB".to_owned();
            text.insert(position, letter);
            assert!(
                megabytes(&text)
                    .ok()
                    .is_none_or(|size| (1.0..2e9).contains(&size))
            );
        }
    }
}

fn parse(line: &str) -> Result<Definition, String> {
    let finished = Builder::of(line).and_then(Builder::finish);
    finished.map_err(|invalid| invalid.to_string())
}

#[test]
fn options_that_would_be_ignored_or_misread_are_refused() {
    let docker = "--containerizer docker --image shop";
    let pinned = "--role db --name db -v data:/db";
    for (options, named) in [
        ("--containerizer docker", "needs --image"),
        (&format!("{docker} --env-secret A=b"), ":ro"),
        (&format!("{docker} --network none -p 80"), "no ports"),
        (&format!("{docker} --network host -p 80"), "--network"),
        (&format!("{docker} -p 53/udp --health-tcp"), "a TCP port"),
        (&format!("{docker} -p 80 -p 8080:80"), "published twice"),
        (&format!("{docker} -p 81:1 -p 81:2"), "used twice"),
        (&format!("{docker} -p 81:1 --port 81"), "used twice"),
        (&format!("{docker} -p 127.0.0.1:81:80"), "Addresses"),
        ("-p 80", "--network"),
        ("--pull", "--pull needs --image"),
        ("--replicas 2", "needs --name"),
        ("--health-retries 2", "needs --health-cmd or"),
        ("--health-cmd true --health-tcp", "cannot be combined"),
        ("--env-secret A", "NAME=SECRET"),
        ("--env-secret A=b -e A=c", "Both"),
        ("--env-secret PORT=b --port", "PORT0"),
        ("-l mesos.service=a", "sets this label"),
        ("-l mesos.service.on=a", "sets this label"),
        ("-l mesos.job=false", "sets this label"),
        ("-l mesos.launched-by=me", "sets this label"),
        ("-v /data", "VOLUME:PATH"),
        ("-v ./conf:/conf", "not uploaded"),
        ("-v /a:/x -v /b:/x/", "have the path"),
        ("-v /a:/x/../y", "'..'"),
        ("-v /a:/", "root directory"),
        ("-v data:db/data", "plain name"),
        ("-v data:stdout", "for itself"),
        ("-v data:/db:ro", "read-only"),
        ("-v /a:x --uri /x", "Both"),
        ("-v data:/db --on a", "--role"),
        (&format!("{pinned} -v data:/other --on a"), "the volume"),
        (pinned, "Name 1 host"),
        (&format!("{pinned} --replicas 2 --on a --on a"), "2 hosts"),
        (&format!("{pinned} --on a --on rack:1"), "no attribute"),
    ] {
        let error = parse(&format!("{options} -- serve")).err();
        assert!(error.is_some_and(|text| text.contains(named)), "{options}");
    }
}

#[test]
fn a_volume_or_port_with_any_extra_character_is_refused_or_read_back_unchanged() {
    let variants = |text: &'static str| {
        let letters = move |at| ('\0'..='\u{200}').map(move |letter| (at, letter));
        let changes = (0..=text.len()).flat_map(letters);
        changes.map(move |(at, letter)| format!("{}{letter}{}", &text[..at], &text[at..]))
    };

    for text in variants("db:/a/b").chain(variants("/a:b:ro")) {
        if let Ok(mount) = Mount::parse(&text) {
            assert!(
                Mount::parse(&mount.to_string()) == Ok(mount.clone()),
                "{text}"
            );
            assert!(
                !mount.is_in_sandbox() || !mount.path.contains('/'),
                "{text}"
            );
        }
    }
    for text in variants("81:80/udp") {
        if let Ok(published) = Published::parse(&text) {
            let shown = published.to_string();
            assert_eq!(Published::parse(&shown).unwrap().to_string(), shown);
        }
        assert!(Secret::parse(&format!("b{text}c")).is_ok());
    }
}
