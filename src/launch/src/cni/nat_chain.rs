//! The port mapper's chain in the `nat` table of iptables. A firewall reload can remove any part of it between two calls.

use crate::program::{self, Call};

/// These lead to the chain: traffic from other machines, and from this one. They are spelled as `iptables -S` prints them.
const JUMPS: [&str; 2] = [
    "PREROUTING -m addrtype --dst-type LOCAL -j",
    "OUTPUT ! -d 127.0.0.0/8 -m addrtype --dst-type LOCAL -j",
];
/// The exit code of iptables for a resource problem, such as a concurrent change.
const BUSY: i32 = 4;

/// Why a call of iptables failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("Failed to execute 'iptables': {0}")]
    NotRun(#[from] program::Error),
    #[error("{0}")]
    Busy(String),
    #[error("{0}")]
    Refused(String),
}

/// Adds the rules, and whatever is missing of the chain and its jumps. Each rule starts with the chain's name.
pub fn add(chain: &str, rules: &[Vec<String>]) -> Result<(), Error> {
    if rules.is_empty() {
        return Ok(());
    }
    let is_new = iptables("-N", &[chain]).is_ok();
    if is_new {
        add_jumps(chain)?;
    }
    for rule in rules {
        append_once(&Vec::from_iter(rule.iter().map(String::as_str)))?;
    }
    // This comes last, so that it rarely duplicates the jumps of a concurrent call. A duplicate is harmless.
    if !is_new && lacks_jumps(&iptables("-S", &[]).unwrap_or_default(), chain) {
        add_jumps(chain)?;
    }
    Ok(())
}

/// Removes the rules with this comment. A container without mappings must be detached even if iptables is broken.
pub fn remove(chain: &str, comment: &str, expects_rules: bool) -> Result<(), Error> {
    let rules = match iptables("-S", &[chain]) {
        Ok(rules) => rules,
        // A rule that stayed would keep the port from the next task.
        Err(error @ Error::Busy(_)) if expects_rules => return Err(error),
        // Without the chain, or without iptables, there are no rules.
        Err(_) => return Ok(()),
    };
    let tag = format!("\"{comment}\"");
    for rule in rules.lines().filter(|rule| rule.contains(&tag)) {
        iptables("-D", words(rule).get(1..).unwrap_or_default())?;
    }
    Ok(())
}

/// An operator's own jumps may restrict who reaches the ports, so a chain that has any lacks none.
fn lacks_jumps(table: &str, chain: &str) -> bool {
    let standard = JUMPS.map(|jump| format!("-A {jump} {chain}"));
    let leads_to_chain =
        |rule: &&str| matches!(words(rule)[..], [.., "-j" | "-g", target] if target == chain);
    let present: Vec<String> = table
        .lines()
        .map(str::trim)
        .filter(leads_to_chain)
        .map(str::to_owned)
        .collect();
    present.iter().all(|jump| standard.contains(jump))
        && !standard.iter().all(|jump| present.contains(jump))
}

fn add_jumps(chain: &str) -> Result<(), Error> {
    JUMPS
        .iter()
        .try_for_each(|jump| append_once(&[words(jump), vec![chain]].concat()))
}

fn append_once(rule: &[&str]) -> Result<(), Error> {
    iptables("-C", rule)
        .or_else(|_| iptables("-A", rule))
        .map(drop)
}

/// Splits a line of `iptables -S`, which quotes words that contain spaces.
fn words(rule: &str) -> Vec<&str> {
    let parts = rule.split('"').enumerate();
    parts
        .flat_map(|(index, part)| {
            if index % 2 == 1 {
                vec![part]
            } else {
                part.split_whitespace().collect()
            }
        })
        .collect()
}

/// Waits for the lock of iptables, and returns the output.
fn iptables(operation: &str, arguments: &[&str]) -> Result<String, Error> {
    let output = Call::new("iptables")
        .args(["-w", "-t", "nat", operation])
        .args(arguments)
        .run()?;
    let message = output.stderr.trim().to_owned();
    match output.status.code() {
        Some(0) => Ok(output.text()),
        Some(BUSY) | None => Err(Error::Busy(message)),
        Some(_) => Err(Error::Refused(message)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_printed_rule_is_split_at_spaces_outside_quotes() {
        assert_eq!(
            words(r#"-A C -m comment --comment "container_id: c1" -j X"#)[5],
            "container_id: c1"
        );
    }
}
