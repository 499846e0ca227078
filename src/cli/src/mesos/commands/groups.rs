//! The list of commands in `mesos --help`: in groups, and the everyday commands first.

use std::fmt::Write as _;

use clap::Subcommand as _;
use clap::builder::Styles;

const GROUPS: [(&str, &str); 5] = [
    (
        "Everyday work",
        "run service proxy task top volume doctor events explain",
    ),
    (
        "Machines and frameworks",
        "agent framework master maintenance",
    ),
    ("Sharing the cluster", "role quota weight reservation"),
    (
        "Administration",
        "registry migrate plugin config completions man",
    ),
    ("As in Apache Mesos", "ps cat tail scp resolve"),
];

/// The parser has no groups of commands. Scripts read the list up to the first empty line, and
/// take each line with an indentation of two for a command.
pub fn help_template() -> String {
    let declared = super::Command::augment_subcommands(clap::Command::default());
    let styles = Styles::default();
    let (header, literal) = (styles.get_header(), styles.get_literal());

    let mut list = String::new();
    for (title, names) in GROUPS {
        let _ = writeln!(list, " {title}:");
        for name in names.split(' ') {
            let command = declared.find_subcommand(name);
            let about = command.and_then(clap::Command::get_about);
            let about = about.map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(list, "  {literal}{name:<13}{literal:#}{about}");
        }
    }

    format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{header}Commands:{header:#}\n{list}\n\
         {header}Options:{header:#}\n{{options}}{{after-help}}"
    )
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn every_command_is_in_one_group() {
        let program = crate::mesos::commands::Arguments::command();
        let mut declared: Vec<_> = program
            .get_subcommands()
            .map(|one| one.get_name())
            .collect();
        let mut listed: Vec<_> = GROUPS.iter().flat_map(|(_, all)| all.split(' ')).collect();
        declared.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, declared);
    }
}
