//! The tables beside this file. Two blanks or more part their columns.
//!
//! In a pattern `*` stands for any text and `{a,b}` for one of these. Elsewhere in its row `$1` is what the first of them matched.

/// The rows, without comments. Columns that are missing are empty.
pub(super) fn rows<const N: usize>(text: &str) -> Vec<[&str; N]> {
    let lines = text
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines
        .map(|line| {
            let mut cells = line
                .split("  ")
                .map(str::trim)
                .filter(|cell| !cell.is_empty());
            std::array::from_fn(|_| cells.next().unwrap_or_default())
        })
        .collect()
}

/// What all names that match begin with.
pub(super) fn prefix(pattern: &str) -> &str {
    pattern.split(['*', '{']).next().unwrap_or_default()
}

/// What the variable parts of the pattern stand for in this name. An earlier `*` takes as much as it can.
pub(super) fn matched<'a>(pattern: &str, name: &'a str) -> Option<Vec<&'a str>> {
    let (fixed, pattern) = pattern.split_at(prefix(pattern).len());
    let end = pattern.rsplit(['*', '}']).next().unwrap_or_default();
    let name = name
        .strip_prefix(fixed)
        .filter(|name| name.ends_with(end))?;
    let then = |rest: &str, length: usize| {
        let (part, others) = name.split_at_checked(length)?;
        let mut parts = matched(rest, others)?;
        parts.insert(0, part);
        Some(parts)
    };
    if let Some(rest) = pattern.strip_prefix('*') {
        return (0..=name.len()).rev().find_map(|length| then(rest, length));
    }
    let Some((choices, rest)) = pattern
        .strip_prefix('{')
        .and_then(|pattern| pattern.split_once('}'))
    else {
        return name.is_empty().then(Vec::new);
    };
    choices
        .split(',')
        .filter(|choice| name.starts_with(choice))
        .find_map(|choice| then(rest, choice.len()))
}

/// The text with the parts in the places of `$1` to `$9`.
pub(super) fn filled(text: &str, parts: &[&str]) -> String {
    let mut pieces = text.split('$');
    let mut filled = pieces.next().unwrap_or_default().to_owned();
    for (number, rest) in pieces.filter_map(|piece| piece.split_at_checked(1)) {
        let part = number
            .parse::<usize>()
            .ok()
            .and_then(|number| parts.get(number.checked_sub(1)?));
        filled.extend([part.copied().unwrap_or_default(), rest]);
    }
    filled
}
