//! What the daemon itself would find with its flags.

use std::collections::BTreeMap;

use agent::flags::AgentFlags;
use master::flags::MasterFlags;
use stout::flags::{Examined, FlagSet, Loaded, StandardFlags};

use super::Report;

/// The environment of this process, as the daemons read it.
pub fn environment() -> BTreeMap<String, String> {
    let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    std::env::vars_os()
        .map(|(name, value)| (text(name), text(value)))
        .collect()
}

/// The flags on a command line, with their values.
pub fn arguments(argv: &[String]) -> impl Iterator<Item = (String, &str)> {
    argv.iter().filter_map(|argument| {
        let flag = argument.strip_prefix("--")?;
        let (name, value) = flag.split_once('=').unwrap_or((flag, ""));
        Some((
            name.strip_prefix("no-").unwrap_or(name).to_lowercase(),
            value,
        ))
    })
}

/// The values of the flags that the command line or the environment sets. Masters and agents ignore each other's variables.
pub fn given(argv: &[String]) -> BTreeMap<String, String> {
    fn names<F: FlagSet>() -> Vec<&'static str> {
        F::flags().iter().map(|flag| flag.spec.name).collect()
    }
    let is_master = argv
        .first()
        .is_some_and(|program| program == "mesos-master");
    let known = if is_master {
        names::<MasterFlags>()
    } else {
        names::<AgentFlags>()
    };
    let variables = environment()
        .into_iter()
        .filter_map(|(name, value)| Some((name.strip_prefix("MESOS_")?.to_lowercase(), value)));
    let all = variables.chain(arguments(argv).map(|(name, value)| (name, value.to_owned())));
    all.filter(|(name, _)| known.contains(&name.as_str()))
        .collect()
}

/// Whether a TLS variable such as `VERIFY_CERT` is true.
pub fn is_tls_set(name: &str) -> bool {
    let values = ["LIBPROCESS_SSL_", "SSL_"].map(|prefix| std::env::var(format!("{prefix}{name}")));
    values
        .into_iter()
        .flatten()
        .any(|value| value == "true" || value == "1")
}

/// Tells all that keeps a daemon from starting, and what it would warn of. Returns the flags, with defaults for those that
/// are refused; `None` if they do not say how a daemon would run.
pub fn tell<F: AsRef<StandardFlags>>(
    examined: Examined<F>,
    report: &mut Report,
) -> Option<Loaded<F>> {
    let standard: &StandardFlags = (*examined.flags).as_ref();
    if standard.help || standard.version {
        report.problem(
            "the daemon would exit at once because of --help or --version: remove that flag",
        );
        return None;
    }
    for error in &examined.errors {
        report.problem(error);
    }
    for warning in &examined.warnings {
        report.warn(warning);
    }
    if examined.errors.is_empty() {
        report.fine("all flags are understood and supported, and the machine has what they need");
    }
    Some(examined.flags)
}
