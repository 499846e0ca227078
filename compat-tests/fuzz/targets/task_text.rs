//! What tasks and their frameworks write and the agent reads: names of images, files and processes, logins to
//! registries, tokens, input for a terminal, and what docker repeats of a container.
#![no_main]

use std::collections::BTreeMap;

use images::{Credentials, reference};
use launch::switchboard::protocol::{self, Format};
use libfuzzer_sys::fuzz_target;
use proto::mesos::{Secret, secret};
use security::jwt;

/// No name leaves the directory of images, or is that of an image which is cached for a secret.
fn image(name: &str) {
    let Ok(found) = reference::parse(name) else {
        return;
    };
    assert!(
        format!("{}.tar", reference::text(&found))
            .split('/')
            .all(|part| part != "..")
    );
    assert_eq!(reference::secret(&found), None);
    assert_eq!(
        reference::without_secret(&reference::for_secret(&found, b"secret")),
        found
    );
}

/// Its name does not change what is read of a process.
fn process(name: &str) {
    let stat =
        linux::process::Stat::parse(format!("7 ({name}) S 1 2 3{}", " 0".repeat(46)).as_bytes())
            .unwrap();
    assert_eq!(
        (stat.pid, stat.parent, stat.session, stat.zombie),
        (7, 1, 3, false)
    );
}

fn token(text: &str) {
    assert!(jwt::verify(text, b"key", 0).is_err());
    let claims = BTreeMap::from([("eid".to_owned(), text.to_owned())]);
    assert_eq!(
        jwt::verify(&jwt::sign(&claims, b"key"), b"key", 0),
        Ok(claims)
    );
}

fuzz_target!(|data: &[u8]| {
    let text = String::from_utf8_lossy(data);
    image(&text);
    process(&text);
    token(&text);
    assert!(
        !launch::fetcher::basename(&text)
            .unwrap_or_default()
            .contains('/')
    );
    let bytes = bytes::Bytes::copy_from_slice(data);
    for format in [Format::Json, Format::Protobuf] {
        let _ = format.decode(bytes.clone()).and_then(protocol::order);
    }
    let _ = Credentials::from_secret(&Secret {
        r#type: Some(secret::Type::Value as i32),
        value: Some(secret::Value { data: bytes }),
        ..Secret::default()
    });
    let _ = docker::Container::parse(&text);
    let _ = docker::End::parse(&text).map(|end| end.reason());
});
