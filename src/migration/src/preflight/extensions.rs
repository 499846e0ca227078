//! The settings that work here and not in Apache Mesos. The facts come from the flags' declarations and parsers.

use guards::Guard;
use stout::Release;
use stout::flags::{Extension, FlagSet, Loaded};

use super::{Report, flags};

/// The guards that a supported release of ours lacks, with their first release.
const LATER_GUARDS: [(Guard, Release); 2] = [
    (Guard::LastingVolumes, Release::Own(11)),
    (Guard::CoveredHostPaths, Release::Own(12)),
];

/// Names each such flag and value: as a warning, or as a problem if a rollback to `target` is planned.
pub fn check<F: FlagSet>(
    argv: &[String],
    loaded: &Loaded<F>,
    target: Option<Release>,
    report: &mut Report,
) {
    let (release, declared) = (target.unwrap_or(Release::CURRENT), F::flags());
    // Only on the command line: Apache Mesos ignores a variable for a flag that it lacks.
    for (name, _) in flags::arguments(argv) {
        let Some(flag) = declared
            .iter()
            .find(|flag| flag.spec.name == name && flag.spec.since > release)
        else {
            continue;
        };
        if flag.spec.since.is_own() {
            report.warn(format!("way back: Apache Mesos exits at --{name}; set MESOS_{} in /etc/default instead, which it ignores", name.to_uppercase()));
        }
        if target.is_some() {
            report.problem(format!(
                "rollback: {} rejects --{name}: remove it",
                release.name()
            ));
        }
    }
    for (spec, extension) in loaded.extensions() {
        if spec.since <= release {
            tell(&format!("--{}", spec.name), &extension, target, report);
        }
    }
    for (name, value) in flags::environment() {
        if libprocess::Config::is_extension(&name, &value) {
            let text = "reads line ends and spaces as part of the value; remove them";
            tell(&name, &text.into(), target, report);
        }
    }
}

/// Names the guards in `--disabled_guards` that `target` lacks, because it exits on an unknown name.
pub fn check_guards(names: Option<&str>, target: Option<Release>, report: &mut Report) {
    // Apache Mesos ignores the variable.
    let Some(target) = target.filter(|target| target.is_own()) else {
        return;
    };

    let disabled = guards::parse(names.unwrap_or_default()).unwrap_or_default();
    for (guard, since) in LATER_GUARDS {
        if since > target && disabled.contains(&guard) {
            report.problem(format!(
                "rollback: {} rejects the guard '{}' in --disabled_guards: remove that name",
                target.name(),
                guard.name()
            ));
        }
    }
}

/// Reports one value of `setting`.
pub fn tell(setting: &str, extension: &Extension, target: Option<Release>, report: &mut Report) {
    let text = format!("{setting}: Apache Mesos {}", extension.text);
    // The parsers do not say since when they accept a value, so it is an obstacle only for Apache Mesos.
    if target.is_some_and(|target| !target.is_own()) && extension.prevents_rollback {
        report.problem(format!("rollback: {text}"));
    } else {
        report.warn(format!("way back: {text}"));
    }
}
