//! The output of [`Docker::list`](crate::Docker::list).

/// One line of the list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Listed<'a> {
    /// What Docker calls the container.
    pub name: &'a str,
    /// False only if its status shows that it has no process.
    pub may_run: bool,
}

/// The containers in the order of the list.
pub fn parse_list(text: &str) -> impl Iterator<Item = Listed<'_>> {
    text.lines().filter_map(|line| {
        let mut words = line.split_whitespace();
        let name = words.next()?;
        let may_run = !matches!(words.next(), Some("Created" | "Exited" | "Dead"));
        Some(Listed { name, may_run })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_status_counts_as_running() {
        let text =
            "a Up 2 hours (Paused)\nb Exited (0) 1 second ago\nc Created\n\nd Restarting (1)\ne\n";
        let running = parse_list(text).filter(|listed| listed.may_run);
        assert!(running.map(|listed| listed.name).eq(["a", "d", "e"]));
    }
}
