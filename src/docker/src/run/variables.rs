//! How variables reach `docker run`, whose arguments every user of the machine can read while the container runs.
//!
//! | variable | way |
//! |---|---|
//! | what Mesos says about the container | argument |
//! | a proxy setting | argument, or docker's own environment if it has credentials |
//! | fits a line of an `--env-file` | that file |
//! | does not, and is named like a secret | docker's own environment |
//! | any other | argument: under any name, it could steer docker, which runs as root |

use super::Run;

/// Docker reads no longer line.
const LONGEST_LINE: usize = 65_000;
/// Last words of names that mean nothing to a loader, a shell or docker.
const SECRETS: &[&str] = &[
    "BASE64",
    "CERT",
    "CERTIFICATE",
    "CRT",
    "CREDENTIALS",
    "JSON",
    "KEY",
    "KEYS",
    "PASSPHRASE",
    "PASSWORD",
    "PEM",
    "PROPERTIES",
    "SECRET",
    "SECRETS",
    "TOKEN",
    "XML",
    "YAML",
    "YML",
];

/// Docker sets these from `proxies` in its configuration, which overrides `--env-file` but not `-e`.
const PROXIES: [&str; 5] = [
    "ALL_PROXY",
    "FTP_PROXY",
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "NO_PROXY",
];

/// The variables of a container, by their way.
#[derive(Default)]
pub struct Variables {
    /// Values of `-e`.
    pub arguments: Vec<String>,
    /// For `--env-file`.
    pub file: String,
    /// For docker's environment.
    pub inherited: Vec<(String, String)>,
    /// One for each variable that could not be hidden.
    pub warnings: Vec<String>,
}

fn fits_line(name: &str, value: &str) -> bool {
    let plain = !name.is_empty()
        && !name.starts_with('#')
        && name.bytes().all(|letter| letter.is_ascii_graphic());
    plain
        && !value.contains(['\n', '\0'])
        && !value.ends_with('\r')
        && name.len() + value.len() < LONGEST_LINE
}

fn is_named_like_secret(name: &str) -> bool {
    let plain = name
        .bytes()
        .all(|letter| letter.is_ascii_alphanumeric() || letter == b'_');
    let last = name.rsplit('_').next().unwrap_or(name).to_ascii_uppercase();
    plain
        && SECRETS.contains(&last.as_str())
        && !["DOCKER_", "OTEL_"].iter().any(|own| name.starts_with(own))
}

/// Whether a variable can be kept out of the arguments.
pub fn can_hide(name: &str, value: &str) -> bool {
    if PROXIES.iter().any(|proxy| proxy.eq_ignore_ascii_case(name)) {
        return value.contains('@');
    }
    fits_line(name, value) || is_named_like_secret(name)
}

fn exposed(name: &str) -> String {
    format!(
        "Every user of this machine can read the variable {name:?} in the list of processes: it fits no line of an --env-file. A name that ends in _SECRET hides it"
    )
}

impl Variables {
    /// Each takes the most private way that keeps its value.
    pub fn of(run: &Run<'_>) -> Variables {
        let own = || {
            run.command
                .environment
                .iter()
                .flat_map(|environment| &environment.variables)
        };
        let mut all = Variables::default();
        for (name, value) in run.variables() {
            let of_mesos = name.starts_with("MESOS_")
                && !is_named_like_secret(name)
                && own().all(|one| one.name != name);
            let proxy = PROXIES.iter().any(|proxy| proxy.eq_ignore_ascii_case(name));
            let hidden = run.hide_variables && !of_mesos && (!proxy || value.contains('@'));
            if hidden && !proxy && fits_line(name, value) {
                all.file += &format!("{name}={value}\n");
            } else if hidden && (proxy || is_named_like_secret(name)) {
                all.arguments.push(name.to_owned());
                all.inherited.push((name.to_owned(), value.to_owned()));
            } else {
                all.arguments.push(format!("{name}={value}"));
                all.warnings.extend(hidden.then(|| exposed(name)));
            }
        }
        all
    }
}
