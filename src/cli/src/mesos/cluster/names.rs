//! What a typed name means: a whole id, else a whole name, else a unique beginning.

use std::io::{IsTerminal as _, stderr};

use crate::mesos::model::{Agent, AgentState, Framework, FrameworkState, Task};
use crate::mesos::output::escaped;
use crate::mesos::output::{terminal, time};
use crate::mesos::{Failure, Kind};

/// How many candidates an error lists.
pub const LISTED: usize = 8;

pub trait Named {
    const NOUN: &str;
    /// Whether the master made the id, whose last part (`S3`, `0002`) is then a name as well.
    const NUMBERED: bool = false;

    fn id(&self) -> &str;
    fn name(&self) -> &str;
    /// Counts as a whole name, too.
    fn short_name(&self) -> &str {
        self.name()
    }
    /// Among equally good matches, those that have ended give way.
    fn is_current(&self) -> bool {
        true
    }
    /// What tells it from others that match.
    fn detail(&self) -> String {
        self.name().to_owned()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    Id,
    Name,
    IdBeginning,
    NameBeginning,
}

/// The end of a [`Named::detail`] that tells the runs of one name apart. Empty without a time.
pub fn started(seconds: f64) -> String {
    match time::shown(seconds) {
        shown if shown.is_empty() => shown,
        shown => format!("  started {shown}"),
    }
}

/// A host name without its domain.
pub fn short_hostname(name: &str) -> &str {
    let first = name
        .split('.')
        .next()
        .filter(|first| first.parse::<u8>().is_err());
    first.unwrap_or(name)
}

/// A text that the ID or the name of everything that `typed` may mean contains.
pub fn certain_part(typed: &str) -> &str {
    typed.split_once('…').map_or(typed, |(head, _)| head)
}

/// Whether `typed` means any of them. Otherwise the error needs all names, for its suggestion.
pub fn has_match<T: Named>(items: &[T], typed: &str) -> bool {
    items.iter().any(|item| quality(item, typed).is_some())
}

/// `node1` is not a beginning of `node10`: it is another machine's name.
fn quality<T: Named>(item: &T, typed: &str) -> Option<Match> {
    let (id, name) = (item.id(), item.name());
    let digit = |letter: char| letter.is_ascii_digit();
    let numbered = typed.ends_with(digit);
    // As a table on a narrow terminal shows it.
    let shortens = |text: &str| {
        typed
            .split_once('…')
            .is_some_and(|(head, tail)| text.starts_with(head) && text.ends_with(tail))
    };
    if typed.is_empty() {
        None
    } else if id == typed {
        Some(Match::Id)
    } else if name == typed
        || item.short_name() == typed
        || T::NUMBERED && id.rsplit('-').next() == Some(typed)
    {
        Some(Match::Name)
    } else if id != name
        && (shortens(id)
            || id
                .strip_prefix(typed)
                .is_some_and(|rest| !(numbered && rest.chars().all(digit))))
    {
        Some(Match::IdBeginning)
    } else {
        let begins = name
            .strip_prefix(typed)
            .is_some_and(|rest| !(numbered && rest.starts_with(digit)));
        (begins || shortens(name)).then_some(Match::NameBeginning)
    }
}

pub fn find<'a, T: Named>(items: &'a [T], typed: &str) -> Result<&'a T, Failure> {
    best(items, typed).map(|(item, _)| item)
}

/// What to do when the typed name is only a prefix. A command that acts must not hit `db-production` once `db` is gone.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Prefix {
    Accept,
    /// Ask on a terminal; refuse without one.
    Confirm,
    Refuse,
}

impl Prefix {
    pub fn find<'a, T: Named>(self, items: &'a [T], typed: &str) -> Result<&'a T, Failure> {
        let (item, quality) = best(items, typed)?;
        let candidate = match quality {
            _ if self == Self::Accept => return Ok(item),
            Match::Id | Match::Name => return Ok(item),
            Match::IdBeginning => item.id(),
            Match::NameBeginning => item.name(),
        };
        let question = escaped(&format!(
            "No {} is named '{typed}'. Did you mean '{candidate}'?",
            T::NOUN
        ));
        let refusal = format!("{question} This command needs the whole name or ID");
        if self == Self::Refuse {
            return Err(Kind::NotFound.because(refusal));
        }
        if !terminal::present() || !stderr().is_terminal() {
            return Err(Kind::NotConfirmed.because(refusal));
        }
        terminal::confirm(&question).map(|()| item)
    }
}

/// The one item that is meant, and how well it matches.
fn best<'a, T: Named>(items: &'a [T], typed: &str) -> Result<(&'a T, Match), Failure> {
    let noun = T::NOUN;
    let mut found: Vec<_> = items
        .iter()
        .filter_map(|item| Some((item, quality(item, typed)?)))
        .collect();
    // Both kinds of beginnings are equally good: `db` may begin a name as well as a UUID.
    let rank =
        |(item, quality): &(&T, Match)| (Match::IdBeginning.min(*quality), !item.is_current());
    let best = found.iter().map(rank).min();
    found.retain(|one| Some(rank(one)) == best);
    let text = match found[..] {
        [one] => return Ok(one),
        [] => {
            let hint = escaped(&stout::names::hint(typed, items.iter().map(T::name)));
            format!("No {noun} matches '{typed}'{hint}")
        }
        _ => {
            let lines = found
                .iter()
                .take(LISTED)
                .map(|(item, _)| escaped(&format!("  {}  {}", item.id(), item.detail())));
            let lines: Vec<_> = lines
                .chain((found.len() > LISTED).then(|| "  ...".to_owned()))
                .collect();
            format!(
                "'{typed}' matches {} {noun}s:\n{}",
                found.len(),
                lines.join("\n")
            )
        }
    };
    Err(Kind::NotFound.because(text))
}

impl Named for Agent {
    const NOUN: &str = "agent";
    const NUMBERED: bool = true;
    fn id(&self) -> &str {
        &self.id
    }
    fn name(&self) -> &str {
        &self.hostname
    }
    fn short_name(&self) -> &str {
        short_hostname(&self.hostname)
    }
    fn is_current(&self) -> bool {
        // A reinstalled machine has the host name of its unreachable predecessor.
        !matches!(self.state, AgentState::Gone | AgentState::Unreachable)
    }
    fn detail(&self) -> String {
        format!("{}  {}", self.hostname, self.state)
    }
}

impl Named for Framework {
    const NOUN: &str = "framework";
    const NUMBERED: bool = true;
    fn id(&self) -> &str {
        &self.id
    }
    fn name(&self) -> &str {
        &self.name
    }
    fn is_current(&self) -> bool {
        self.state != FrameworkState::Completed
    }
    fn detail(&self) -> String {
        format!("{}{}", self.name, started(self.registered_time))
    }
}

impl Named for Task {
    const NOUN: &str = "task";
    fn id(&self) -> &str {
        &self.id
    }
    fn name(&self) -> &str {
        &self.name
    }
    fn is_current(&self) -> bool {
        !self.state.has_ended()
    }
    fn detail(&self) -> String {
        let started = started(self.started());
        format!("{}  --framework={}{started}", self.state, self.framework_id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Named for (&str, &str, bool) {
        const NOUN: &'static str = "agent";
        const NUMBERED: bool = true;
        fn id(&self) -> &str {
            self.0
        }
        fn name(&self) -> &str {
            self.1
        }
        fn is_current(&self) -> bool {
            self.2
        }
    }

    fn meant(typed: &str) -> Option<&'static str> {
        let agents = [
            ("db12-S10", "node10.example", true),
            ("aa-S2", "web", false),
            ("aa-S3", "web", true),
            ("aa-S4", "web-b", true),
            ("aa-S5", "dbase", true),
        ];
        find(&agents, typed).ok().map(|agent| agent.0)
    }

    #[test]
    fn whole_names_and_current_items_come_first() {
        assert_eq!(meant("web"), Some("aa-S3"));
        assert_eq!(meant("S2"), Some("aa-S2"));
    }

    #[test]
    fn a_beginning_must_be_unique_among_ids_and_names() {
        assert_eq!(
            ["node10", "db1", "no…ple"].map(meant),
            [Some("db12-S10"); 3]
        );
        assert_eq!(["we", "db", ""].map(meant), [None; 3]);
    }

    #[test]
    fn a_number_is_not_the_beginning_of_a_larger_one() {
        assert_eq!(["node1", "db12-S1"].map(meant), [None; 2]);
    }
}
