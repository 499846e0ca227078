//! Shell completion. The generated scripts know the commands and options, and they call this
//! program for the names of agents, frameworks, services and tasks.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::time::Duration;

use clap::{Arg, Args as _, Command, CommandFactory as _, FromArgMatches as _};
use clap_complete::Shell;

use super::client::Scope;
use super::cluster::Cluster;
use super::cluster::names::Named;
use super::commands::Arguments;
use super::output::{print, say};
use super::settings::options::Options;
use super::{Failure, Kind};

/// The hidden command. Its arguments are the words of the line, up to the one at the cursor.
pub const NAMES: &str = "__names__";
/// The default limit. The shell does not respond meanwhile.
const TIMEOUT: Duration = Duration::from_secs(2);

// No script passes its terminal on, so the program never asks for a password.
// Bash splits words at `=` and `:`, and replaces only the last part, which is $2.
const BASH: &str = r#"    local line=${COMP_LINE:0:COMP_POINT} typed name
    read -a typed <<<"$line"
    [[ $line == *' ' ]] && typed+=('')
    local last=${typed[${#typed[@]}-1]}
    typed=("${typed[@]/#\~\//$HOME/}")
    COMPREPLY=()
    for name in $("${1/#\~\//$HOME/}" __names__ "${typed[@]:1}" </dev/null 2>/dev/null); do
        COMPREPLY+=("${name:${#last}-${#2}}")
    done
    [[ ${#COMPREPLY[@]} -gt 0 ]] && return 0
"#;
const ZSH: &str = r#"    local -a names
    names=($($words[1] __names__ "${(@Q)words[2,CURRENT]}" </dev/null 2>/dev/null))
    (( $#names )) && compadd -Q -a names && return 0
"#;
const FISH: &str = r#"
function __fish_mesos_find_names
    set -l typed (commandline -opc) (commandline -ct)
    set -g __fish_mesos_names ($typed[1] __names__ $typed[2..-1] </dev/null 2>/dev/null)
    set -q __fish_mesos_names[1]
end
complete -c mesos -n __fish_mesos_find_names -f -a '$__fish_mesos_names'
complete -c mesos -n __fish_mesos_find_names -l agent -l framework -l task -x \
    -a '(string replace -r -- "^--[a-z]+=" "" $__fish_mesos_names)'
"#;

/// `mesos completions`.
pub fn script(shell: Shell) -> Result<(), Failure> {
    const START: &str = "_mesos() {\n";

    let mut generated = Vec::new();
    clap_complete::generate(shell, &mut Arguments::command(), "mesos", &mut generated);
    let generated = String::from_utf8_lossy(&generated);

    let script = match shell {
        Shell::Bash => generated.replacen(START, &format!("{START}{BASH}"), 1),
        Shell::Zsh => generated.replacen(START, &format!("{START}{ZSH}"), 1),
        Shell::Fish => format!("{generated}{FISH}"),
        _ => generated.into_owned(),
    };
    print(script.as_bytes())
}

#[derive(Clone, Copy)]
enum Noun {
    Agent,
    Framework,
    Service,
    Task,
}

impl Noun {
    /// By the name that the help gives to the argument's value at this position.
    fn of(argument: &Arg, position: usize) -> Option<Self> {
        let names = argument.get_value_names()?;
        match names.get(position).or(names.last())?.trim_end_matches('S') {
            "AGENT" | "MACHINE" => Some(Self::Agent),
            "FRAMEWORK" => Some(Self::Framework),
            "SERVICE" => Some(Self::Service),
            "TASK" => Some(Self::Task),
            _ => None,
        }
    }

    /// At least the names with this beginning.
    async fn names(self, beginning: &str, options: &Options) -> Result<BTreeSet<String>, Failure> {
        let cluster = Cluster::find(options).await?;
        Ok(match self {
            Self::Agent => {
                let mut agents = cluster.master.agents_containing(beginning).await?;
                agents.retain(|agent| !agent.pid.is_empty());
                current(&agents, Named::name)
            }
            Self::Framework => current(&cluster.frameworks().await?, Named::name),
            Self::Task => current(&cluster.tasks_like(beginning).await?, Named::id),
            Self::Service => {
                let snapshot = cluster.snapshot_of(Scope::containing(beginning)).await?;
                let mut services = outcomes::services(&snapshot.observation());
                services.retain(|service| service.replicas > 0 || service.wanted.is_some());
                services.into_iter().map(|service| service.name).collect()
            }
        })
    }
}

fn current<T: Named>(items: &[T], text: fn(&T) -> &str) -> BTreeSet<String> {
    let current = items.iter().filter(|item| item.is_current());
    current.map(|item| text(item).to_owned()).collect()
}

/// The words before the cursor. The real parser rejects an unfinished line.
struct Line<'a> {
    command: &'a Command,
    positionals: usize,
    /// The option whose value is next.
    pending: Option<&'a Arg>,
    /// The global options, which say how to reach the cluster.
    globals: Vec<&'a str>,
}

impl<'a> Line<'a> {
    fn option(&self, word: &str) -> Option<&'a Arg> {
        let name = word.split('=').next()?;
        self.command.get_arguments().find(|one| {
            one.get_long()
                .is_some_and(|long| name == format!("--{long}"))
                || one
                    .get_short()
                    .is_some_and(|short| name == format!("-{short}"))
        })
    }

    fn push(&mut self, word: &'a str) {
        if let Some(option) = self.pending.take() {
            self.globals.extend(option.is_global_set().then_some(word));
        } else if let Some(option) = self.option(word) {
            self.globals.extend(option.is_global_set().then_some(word));
            let takes_word = option.get_action().takes_values() && !option.is_require_equals_set();
            self.pending = (takes_word && !word.contains('=')).then_some(option);
        } else if let Some(below) = self.command.find_subcommand(word) {
            self.command = below;
        } else if !word.starts_with('-') {
            self.positionals += 1;
        }
    }

    /// What the word at the cursor names, and the part of the word that precedes the name.
    fn expects<'w>(&self, word: &'w str) -> Option<(Noun, &'w str)> {
        if let Some(option) = self.pending {
            return Some((Noun::of(option, 0)?, ""));
        }
        if word.starts_with('-') {
            return Some((Noun::of(self.option(word)?, 0)?, &word[..=word.find('=')?]));
        }

        for (index, argument) in self.command.get_positionals().enumerate() {
            let repeats = matches!(argument.get_action(), clap::ArgAction::Append);
            if repeats || index == self.positionals {
                return Some((Noun::of(argument, self.positionals - index)?, ""));
            }
        }
        None
    }

    fn options(&self) -> Result<Options, clap::Error> {
        let parser = Command::default()
            .no_binary_name(true)
            .args_override_self(true);
        let matches = Options::augment_args(parser).try_get_matches_from(&self.globals)?;
        Options::from_arg_matches(&matches)
    }
}

/// Frameworks choose the names, and the shell inserts them into a command without quotes.
fn is_plain(name: &str) -> bool {
    name.starts_with(|first: char| first.is_alphanumeric() || "/_".contains(first))
        && name
            .chars()
            .all(|letter| letter.is_alphanumeric() || "-_./:@+,".contains(letter))
}

/// Prints each word that completes the last of these with a name.
pub async fn print_names(words: &[OsString]) -> Result<(), Failure> {
    let words: Vec<_> = words.iter().map(|word| word.to_string_lossy()).collect();
    let Some((typed, before)) = words.split_last() else {
        return Ok(());
    };

    let mut program = Arguments::command();
    program.build();
    let mut line = Line {
        command: &program,
        positionals: 0,
        pending: None,
        globals: Vec::new(),
    };
    before.iter().for_each(|word| line.push(word));
    let Some((noun, prefix)) = line.expects(typed) else {
        return Ok(());
    };

    let options = line
        .options()
        .map_err(|error| Failure::new(error.to_string()))?;
    let beginning = &typed[prefix.len()..];
    let names = noun.names(beginning, &options);
    let names = tokio::time::timeout(options.timeout.unwrap_or(TIMEOUT), names)
        .await
        .map_err(|_| Kind::Unreachable.because("The master did not respond in time"))??;

    names
        .iter()
        .filter(|name| is_plain(name) && name.starts_with(beginning))
        .try_for_each(|name| say(&format!("{prefix}{name}")))
}
