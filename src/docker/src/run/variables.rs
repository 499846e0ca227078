//! How variables reach `docker run`, whose arguments every user of the machine can read while the container runs.
//!
//! | variable | way |
//! |---|---|
//! | what Mesos says about the container | argument |
//! | a proxy setting | argument, or docker's own environment if it has credentials |
//! | fits a line of an `--env-file` | that file |
//! | does not, and cannot steer docker | docker's own environment |
//! | any other | none: the launch fails |
//!
//! Docker runs as root. So with `--docker_unprivileged`, only the names of secrets count as harmless.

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

/// What docker or a wrapper reads. Whoever can launch a privileged container gains nothing by others.
const STEERING: &[&str] = &[
    "BASH_ENV",
    "CONTAINER_HOST",
    "DOCKER_API_VERSION",
    "DOCKER_AUTH_CONFIG",
    "DOCKER_CERT_PATH",
    "DOCKER_CONFIG",
    "DOCKER_CONTENT_TRUST",
    "DOCKER_CONTEXT",
    "DOCKER_CUSTOM_HEADERS",
    "DOCKER_DEFAULT_PLATFORM",
    "DOCKER_HOST",
    "DOCKER_TLS",
    "DOCKER_TLS_VERIFY",
    "HOME",
    "PATH",
    "PS4",
    "PYTHONHOME",
    "PYTHONPATH",
    "TMPDIR",
];
/// The same, by how their names start.
const STEERING_PREFIXES: &[&str] = &[
    "BASH_FUNC_",
    "CONTAINERS_",
    "GCONV_",
    "GLIBC_",
    "LD_",
    "PERL5",
    "XDG_",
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

fn is_proxy(name: &str) -> bool {
    PROXIES.iter().any(|proxy| proxy.eq_ignore_ascii_case(name))
}

fn is_steering(name: &str) -> bool {
    STEERING.contains(&name) || STEERING_PREFIXES.iter().any(|one| name.starts_with(one))
}

/// Whether a hidden variable must travel in docker's own environment.
pub fn is_inherited(name: &str, value: &str) -> bool {
    if is_proxy(name) {
        return value.contains('@');
    }
    !fits_line(name, value)
}

/// Whether a variable can be kept out of the arguments. [`check_variable`] has the last word.
pub fn can_hide(name: &str, value: &str) -> bool {
    if is_proxy(name) {
        return value.contains('@');
    }
    check_variable(name, value, false).is_ok()
}

/// Refuses a task's variable that only an argument could carry.
pub fn check_variable(name: &str, value: &str, is_unprivileged: bool) -> Result<(), String> {
    if is_proxy(name) || fits_line(name, value) || is_named_like_secret(name) {
        return Ok(());
    }
    let reason = if is_unprivileged {
        "the agent runs with --docker_unprivileged"
    } else if is_steering(name) || name.is_empty() || name.contains('=') {
        "the Docker client would misread its name"
    } else {
        return Ok(());
    };
    Err(format!(
        "The variable '{}' would be visible in the arguments of 'docker run': it has a line break \
         or otherwise fits no line of an --env-file, and {reason}. Remove the line break, or use \
         a name that ends in _SECRET and does not start with DOCKER_ or OTEL_. To pass it as an \
         argument, start the agent with --disabled_guards=docker_environment",
        name.escape_debug()
    ))
}

impl Variables {
    /// Each takes the most private way that keeps its value.
    pub fn of(run: &Run<'_>) -> Result<Variables, String> {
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
            let is_open_proxy = is_proxy(name) && !is_inherited(name, value);
            let hidden = run.hide_variables && !of_mesos && !is_open_proxy;
            if !hidden {
                all.arguments.push(format!("{name}={value}"));
            } else if !is_inherited(name, value) {
                all.file += &format!("{name}={value}\n");
            } else {
                check_variable(name, value, run.user.is_some())?;
                all.arguments.push(name.to_owned());
                all.inherited.push((name.to_owned(), value.to_owned()));
            }
        }
        Ok(all)
    }
}
