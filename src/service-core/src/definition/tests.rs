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

/// The source's name is its content, in which `N*` repeats the rest.
fn read(source: &str) -> Result<String, String> {
    let (count, text) = source.split_once('*').unwrap_or(("1", source));
    let text = text.replace("CR", "\r").replace("LF", "\n");
    Ok(text.repeat(count.parse().unwrap()))
}

fn parse(line: &str) -> Result<Definition, String> {
    let finished = Builder::of(line).and_then(|builder| builder.finish_with(&read));
    finished.map_err(|invalid| invalid.to_string())
}

#[test]
fn options_that_would_be_ignored_or_misread_are_refused() {
    let docker = "--containerizer docker --image shop";
    let mounted = format!("{docker} -v /h:/a --docker-option");
    let pinned = "--role db --name db -v data:/db";
    for (options, named) in [
        ("--containerizer docker", "needs --image"),
        ("--image shop --image-user", "--containerizer docker"),
        ("--image shop --privileged", "--containerizer docker"),
        ("--docker-option init", "--containerizer docker"),
        ("--docker-option net=host", "'network'"),
        ("--docker-option publish-all", "'publish'"),
        ("--docker-option env-file=/a", "'env'"),
        ("--docker-option memory-swap=1g", "'mem'"),
        ("--docker-option u=root", "long name"),
        ("--docker-option restart=always", "the agent"),
        (&format!("{mounted} tmpfs=/a/b:size=1m"), "overlap"),
        (&format!("{mounted} volume=x://a/"), "overlap"),
        (&format!("{mounted} mount=type=tmpfs,DST=/a"), "overlap"),
        (&format!("{mounted} volumes-from=other"), "overlap"),
        (
            &format!("{docker} -v /h:a --docker-option tmpfs=/mnt"),
            "overlap",
        ),
        (
            &format!("{docker} --docker-option interactive=1 --docker-option tty"),
            "needs a terminal",
        ),
        ("--reserved", "needs a --role"),
        ("--role a --reserved --unreserved", "cannot be combined"),
        (&format!("{docker} -p any"), "needs --endpoint-env"),
        (&format!("{docker} -p 81:any"), "31080:80"),
        ("--port --health-tcp --health-https", "needs --health-http"),
        ("--image shop --pull --no-pull", "cannot be combined"),
        ("--extra-port any", "needs --port"),
        ("--port 81 --extra-port 81", "used twice"),
        ("--port --extra-port any -e PORT1=2", "sets PORT1"),
        ("--port --health-tcp --health-port PORT1", "no TCP port"),
        ("--health-cmd true --health-port 80", "needs --health-http"),
        ("--unique hostname", "only for a service"),
        ("--surge 2", "only for a service"),
        ("--name a --replicas 1 --time-limit 1s", "a single task"),
        ("--name a --replicas 1 --start-timeout 1s", "a single task"),
        ("--name a --replicas every", "from 0 to 1000, or each"),
        ("--name a --replicas each --surge 1", "stops a host's"),
        ("--name a --replicas each --unique rack", "an attribute"),
        (&format!("{pinned} --replicas each"), "persistent volume"),
        ("--schedule @daily", "only as a key of a service file"),
        ("--time-zone UTC", "needs --schedule"),
        ("--unique rack:a", "such as rack"),
        ("--config-file a", "FILE:PATH"),
        ("--config-file a:/etc/", "file's name"),
        ("--config-file a:stdout", "for itself"),
        ("--config-file a:/x --config-file b:/x/y", "overlap"),
        ("--config-file a:/x/y -v /h:/x", "overlap"),
        ("--config-file a:x --uri /x", "Both"),
        (&format!("{pinned} --replicas 0"), "Name 1 host"),
        (&format!("{pinned} --replicas 1 --on a --surge 1"), "Remove"),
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

#[test]
fn options_that_only_look_like_a_conflict_are_accepted() {
    let docker = "--containerizer docker --image shop";
    for options in [
        &format!("{docker} -v /h:/data --docker-option tmpfs=/data2"),
        &format!("{docker} -v /h:/data --docker-option device=/dev/fuse:rwm"),
        &format!("{docker} --docker-option volumes-from=other"),
        &format!("{docker} --docker-option interactive=false --docker-option tty"),
        &format!("{docker} --endpoint-env -p any -p any -p any/udp"),
        &format!("{docker} --docker-option network-alias=a --docker-option userns=host"),
        &format!("{docker} --env-secret A=b --health-tcp --health-port 80"),
        "--role db --name db -v data:/db --replicas 0 --on a --on b --surge 0",
        "--name web --replicas each --unique hostname --surge 0 --on rack:a",
        "--name web --replicas 2 --unique rack -l mesos.service.unique=hostname",
        "--config-file a:.env --config-file a:/etc/a --config-file a:/etc/ab",
    ] {
        assert_eq!(parse(&format!("{options} -- serve")).err(), None);
    }
}

#[test]
fn only_the_places_and_the_text_of_files_decide_the_version() {
    let version = |files: &str| {
        let options = files.replace('+', " --config-file ");
        parse(&format!("{options} -- serve")).map(|one| version::of_definition(&one))
    };
    let first = version("+aLFb:x+c:y").unwrap();
    assert_eq!(version("+c:y+aCRLFb:x").unwrap(), first);
    assert_ne!(version("+aLFb:x+d:y").unwrap(), first);
    assert_ne!(version("+aLFb:x+c:z").unwrap(), first);

    assert!(version("+32768*aCRLF:x").is_ok());
    assert!(version("+32768*aLF:x+b:y").unwrap_err().contains("64 KiB"));
}

#[test]
fn a_file_or_docker_option_with_any_extra_character_is_refused_or_keeps_its_form() {
    for text in ["a/b:/etc/c", "a:b", "mount=src=a,dst=/b", "volume=/a:/b:ro"] {
        for (at, letter) in (0..=text.len()).flat_map(|at| ('\0'..='\u{200}').map(move |c| (at, c)))
        {
            let text = format!("{}{letter}{}", &text[..at], &text[at..]);
            if let Ok(file) = ConfigFile::parse(&text) {
                let name = file.sandbox_name(0);
                assert!(
                    !name.contains('/') && !name.trim_matches('.').is_empty(),
                    "{text}"
                );
            }
            if let Ok(option) = DockerOption::parse(&text) {
                option.target();
                let shown = option.to_string();
                assert_eq!(DockerOption::parse(&shown).unwrap().to_string(), shown);
            }
        }
    }
}
