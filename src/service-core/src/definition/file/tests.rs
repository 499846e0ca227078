use super::*;
use crate::definition::version;

const WEB: &str = r#"
[web]
user = "shop"
replicas = 3
image = "busybox"
port = true
pull = false
health-http = "/"
command = ["httpd", "-f"]
env = { B = 2, A = "1" }
"#;

fn only(text: &str) -> Definition {
    parse(text).unwrap().remove(0).1
}

fn mistake(text: &str) -> String {
    parse(text).err().expect(text).to_string()
}

#[test]
fn a_service_has_the_version_of_its_command_line() {
    let file = r#"
        ["shop.db"]
        user = "db"
        role = "db"
        containerizer = "docker"
        image = "postgres:17"
        args = true
        command = ["-c", "a=b"]
        cpus = 0.5
        mem = "1GB"
        on = "node1"
        port = 31000
        publish = [5432, "53/udp"]
        volume = ["data:/data"]
        grace-period = "1m"
        env.VERSION = 1.10
        label = { "a.b" = true }
    "#;
    let line = "--name shop.db --replicas 1 --user db --role db --containerizer docker \
        --image postgres:17 --args --cpus 0.5 --mem 1024 --on node1 --port 31000 -p 5432 \
        -p 53/udp -v data:/data --grace-period 60s -e VERSION=1.10 -l a.b=true -- -c a=b";

    let expected = version::of_definition(&Definition::of(line));
    assert_eq!(version::of_definition(&only(file)), expected);
    assert_eq!(version::of_definition(&only(WEB)), "55dbc8fe");
}

#[test]
fn the_hash_covers_what_the_version_leaves_out_and_not_the_spelling() {
    let hash = only(WEB).hash();
    for (from, to, is_same) in [
        ("replicas = 3", "replicas = 4", false),
        ("\"shop\"", "\"root\"", false),
        ("pull = false", "role = 'a'", false),
        ("B = 2", "B = 3", false),
        ("pull = false", "mem = '128MB' # the default", true),
        ("\n", "\r\n", true),
    ] {
        assert_eq!(only(&WEB.replace(from, to)).hash() == hash, is_same, "{to}");
    }
}

#[test]
fn each_key_of_a_job_changes_its_hash_and_no_spelling_does() {
    let job = |keys: &str| format!("[dump]\nuser = 'nobody'\ncommand = ['work']\n{keys}");
    let mut seen = std::collections::BTreeSet::new();
    for (keys, is_new) in [
        ("", true),
        ("schedule = '30 2 * * *'", true),
        ("schedule = ' 30  2 * * *'\ntime-zone = 'utc'", false),
        ("schedule = '30 2 * * *'\ntime-zone = 'Asia/Tokyo'", true),
        ("schedule = '30 2 * * *'\ntime-limit = '1h'", true),
        ("schedule = '30 2 * * *'\nstart-timeout = '1h'", true),
        ("schedule = '30 2 * * *'\nreplicas = 0", true),
    ] {
        assert_eq!(seen.insert(only(&job(keys)).hash()), is_new, "{keys}");
    }
    for key in [
        "replicas = 2",
        "replicas = 'each'",
        "surge = 1",
        "unique = 'hostname'",
    ] {
        let text = mistake(&job(&format!("schedule = '@daily'\n{key}")));
        assert!(text.contains(key.split(' ').next().unwrap()), "{text}");
    }
}

#[test]
fn a_run_by_hand_is_a_single_task_with_the_entrypoint_and_the_limit_of_its_job() {
    let keys = "image = 'db'\nargs = true\ncommand = ['dump']\ntime-limit = '1h'";
    let job = only(&format!("[db]\nuser = 'a'\nschedule = '@daily'\n{keys}"));
    let run = Builder::run_of(&job, None).finish().unwrap();
    assert_eq!(
        (&*run.name, run.replicas, run.program()),
        ("db-job", None, None)
    );
    assert!(run.no_pull);
    assert_eq!((run.command, run.time_limit), (job.command, job.time_limit));
}

#[test]
fn a_mistake_has_its_line_and_cause_but_no_value_of_a_variable() {
    for (line, expected) in [
        ("replica = 2", "line 4: unknown key 'replica'"),
        ("force = true", "line 4: unknown key 'force'"),
        ("file = 'x'", "line 4: unknown key 'file'"),
        ("replicas = -1", "line 4: service a: 'replicas': expected"),
        ("cpus = true", "line 4: 'cpus' must be a string or a number"),
        ("cpus = [1, 2]", "line 4: 'cpus' must be a string or"),
        ("pull = 'no'", "line 4: 'pull' must be true or false"),
        ("command = 'a b'", "line 4: 'command' must be an array"),
        ("containerizer = 'x'", "must be mesos or docker"),
        ("publish = [\n80,\n'x']", "line 6: service a: 'publish': "),
        ("env = ['HOME']", "line 4: 'env' must be a table"),
        (
            "env = { 'A=B' = 'hunter2' }",
            "line 4: service a: 'env': a name",
        ),
        ("env = { A = hunter2 }", "line 4: "),
        ("env = { A = ['hunter2'] }", "line 4: 'env.A' must be"),
        ("label.a.b = 'c'", "line 4: a name with a dot in 'label'"),
        ("health-retries = 2", "needs 'health-cmd' or 'health-http'"),
        ("health-tcp = true", "line 1: service a: 'health-tcp' and"),
        ("health-tcp = true\nhealth-cmd = 'x'", "cannot be combined"),
        (
            "on = 'node1 '",
            "'on': a host name or an attribute cannot have blanks",
        ),
        ("on = 'rack: r1'", "cannot have blanks"),
        ("on = \"node1\\u200b\"", "invisible characters"),
        (
            "[b]\nimage = '--privileged'",
            "line 5: service b: 'image': an image's name cannot start",
        ),
        ("[b]\nimage = 'nginx '", "cannot have blanks"),
        (
            &format!("env.A = 'hunter2{}'", "x".repeat(200_000)),
            "128 KiB",
        ),
        (
            &format!("env.A = '{}'", "\"".repeat(70_000)),
            "126 KiB in all",
        ),
        (&format!("command = ['{}']", "x".repeat(200_000)), "128 KiB"),
        (&format!("{} = 1", "x".repeat(5_000_000)), "xxx...'"),
        ("[a]", "line 4: duplicate key"),
        ("[b]\nimage = 'x'", "line 4: service b needs a 'user'"),
        ("[b]\nuser = 'x'", "line 4: service b needs a 'command'"),
        ("[shop.web]", "line 4: unknown key 'web'"),
        ("[[b]]", "line 4: 'b' is not a service"),
        ("['b c']", "line 4: the name 'b c'"),
    ] {
        let text = mistake(&format!("[a]\nuser = 'u'\nimage = 'i'\n{line}\n"));
        assert!(text.contains(expected), "{line}: {text}");
        assert!(!text.contains("hunter2") && text.len() < 300, "{text}");
    }
}

#[test]
fn no_change_of_one_character_causes_a_panic() {
    for offset in 0..WEB.len() {
        for letter in ["", "\"", "[", "=", "\n", "-", "é"] {
            let text = format!("{}{letter}{}", &WEB[..offset], &WEB[offset + 1..]);
            if let Err(mistake) = parse(&text) {
                assert!((1..=text.lines().count() + 1).contains(&mistake.line));
            }
        }
    }
}
