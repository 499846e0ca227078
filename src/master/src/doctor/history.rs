//! When each finding began and ended, since this master's election.

use std::collections::{BTreeMap, VecDeque};

use serde::Serialize;

use super::evidence::{Evidence, Object};
use super::report::{Finding, MOST_OBJECTS, Reader, Severity};

const MOST_CLEARED: usize = 2000;
/// For one finding. Further objects share one episode.
const MOST_OPEN: usize = 50;
const LONGEST_TEXT: usize = 600;

/// That an object has one of these findings says something about tasks, roles or settings that ACLs may hide.
const REVEALING: [&str; 12] = [
    "agent_id_changed",
    "agents_unused",
    "quota_too_low",
    "launches_failing",
    "maintenance_due",
    "reservations_unusable",
    "volumes_unusable",
    "volumes_unmounted",
    "volumes_unused",
    "volumes_unwritable",
    "subroles_outside_quota",
    "hosts_unmatched",
];

/// The time in which one object had one finding.
#[derive(Clone, Serialize)]
pub(super) struct Episode {
    id: &'static str,
    /// The worst that it had.
    severity: Severity,
    summary: &'static str,
    object: Option<Object>,
    /// The latest.
    evidence: String,
    started: f64,
    ended: Option<f64>,
}

impl std::fmt::Display for Episode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.ended {
            None => write!(f, "Finding {} started: {}", self.id, self.evidence),
            Some(ended) => write!(
                f,
                "Finding {} cleared after {}: {}",
                self.id,
                super::report::span(ended - self.started),
                self.evidence
            ),
        }
    }
}

/// What one reader may see of the history.
#[derive(Serialize)]
pub(super) struct Excerpt {
    /// No episode that ended after this time is missing.
    known_since: f64,
    /// Whether ACLs may have hidden episodes and evidence.
    restricted: bool,
    /// Oldest first, including those that have not ended.
    episodes: Vec<Episode>,
}

#[derive(Default)]
pub(super) struct History {
    known_since: f64,
    /// By finding and [`Object::identity`].
    open: BTreeMap<(&'static str, String), Episode>,
    cleared: VecDeque<Episode>,
}

fn one_line(text: &str) -> String {
    text.chars()
        .take(LONGEST_TEXT)
        .map(|letter| if letter.is_control() { ' ' } else { letter })
        .collect()
}

impl History {
    /// The lines of a finding that get an episode. Objects that have one keep it.
    fn tracked(&self, finding: &Finding) -> Vec<(String, Evidence)> {
        let identity = |line: &Evidence| {
            one_line(
                &line
                    .object
                    .as_ref()
                    .map(Object::identity)
                    .unwrap_or_default(),
            )
        };
        let distinct: BTreeMap<_, _> = finding
            .objects
            .iter()
            .rev()
            .map(|line| (identity(line), line))
            .collect();
        let mut lines: Vec<_> = distinct.into_iter().collect();
        lines.sort_by_cached_key(|(key, _)| !self.open.contains_key(&(finding.id, key.clone())));
        let rest = match lines.len() {
            0 => Some(finding.evidence.join("; ")),
            1..=MOST_OPEN => None,
            count => Some(format!("at least {} more", count - MOST_OPEN)),
        };
        let lines = lines
            .into_iter()
            .take(MOST_OPEN)
            .map(|(key, line)| (key, line.clone()));
        lines
            .chain(rest.map(|text| (String::new(), text.into())))
            .collect()
    }

    /// Returns the episodes that started or ended.
    pub(super) fn record(&mut self, findings: &[Finding], now: f64) -> Vec<Episode> {
        let (mut open, mut changes) = (BTreeMap::new(), Vec::new());
        for finding in findings {
            let Finding {
                id,
                severity,
                summary,
                ..
            } = *finding;
            // An object that is missing from a truncated list may still have the finding.
            if finding.objects.len() == MOST_OBJECTS && self.open.contains_key(&(id, String::new()))
            {
                let keys: Vec<_> = self
                    .open
                    .keys()
                    .filter(|key| key.0 == id)
                    .cloned()
                    .collect();
                open.extend(keys.iter().filter_map(|key| self.open.remove_entry(key)));
                continue;
            }
            for (identity, line) in self.tracked(finding) {
                let key = (id, identity);
                let object = line.object.map(|object| object.with_texts(one_line));
                let mut episode = Episode {
                    id,
                    severity,
                    summary,
                    object,
                    evidence: one_line(&line.text),
                    started: now,
                    ended: None,
                };
                match self.open.remove(&key) {
                    Some(earlier) => {
                        (episode.started, episode.severity) =
                            (earlier.started, severity.min(earlier.severity))
                    }
                    None => changes.push(episode.clone()),
                }
                open.insert(key, episode);
            }
        }
        for mut episode in std::mem::replace(&mut self.open, open).into_values() {
            episode.ended = Some(now);
            changes.push(episode.clone());
            self.cleared.push_back(episode);
        }
        for dropped in self
            .cleared
            .drain(..self.cleared.len().saturating_sub(MOST_CLEARED))
        {
            self.known_since = dropped.ended.unwrap_or(now);
        }
        changes
    }

    /// The episodes that lasted beyond `from`. Evidence can name anything, so a reader whom ACLs restrict gets only the objects.
    pub(super) fn excerpt(&self, elected: f64, from: f64, reader: &Reader) -> Excerpt {
        let all = self.cleared.iter().chain(self.open.values());
        let recent = all.filter(|episode| episode.ended.is_none_or(|ended| ended >= from));
        let shown = recent.filter_map(|episode| {
            if reader.sees_all {
                return Some(episode.clone());
            }
            let object = episode
                .object
                .as_ref()
                .filter(|object| object.is_visible_to(&reader.viewer))?;
            (!REVEALING.contains(&episode.id)).then(|| Episode {
                evidence: object.to_string(),
                ..episode.clone()
            })
        });
        let mut episodes: Vec<_> = shown.collect();
        episodes.sort_by(|a, b| a.started.total_cmp(&b.started));
        Excerpt {
            known_since: self.known_since.max(elected),
            restricted: !reader.sees_all,
            episodes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::report::Report;
    use super::*;

    fn record(history: &mut History, agents: std::ops::Range<usize>, now: f64) -> usize {
        let mut report = Report::default();
        let lines = agents.map(|id| Object::new("agent", id, "host").with("down\n".repeat(200)));
        report.add("dead_agents", Severity::Warning, "", lines, "");
        history.record(&report.findings, now).len()
    }

    #[test]
    fn a_mass_outage_has_few_episodes_and_none_ends_early() {
        let mut history = History::default();
        assert_eq!(record(&mut history, 4000..5000, 1.0), MOST_OPEN + 1);
        assert_eq!(record(&mut history, 0..5000, 2.0), 0);
        assert_eq!(record(&mut history, 0..0, 3.0), MOST_OPEN + 1);
    }

    #[test]
    fn a_full_history_drops_the_oldest_and_says_how_far_back_it_knows() {
        let mut history = History::default();
        for id in 0..=MOST_CLEARED + 10 {
            record(&mut history, id..id + 1, id as f64);
        }
        let excerpt = history.excerpt(0.0, 0.0, &Reader::unrestricted(true));
        assert_eq!(
            (excerpt.known_since, excerpt.episodes.len()),
            (10.0, MOST_CLEARED + 1)
        );
        let text = &excerpt.episodes[0].evidence;
        assert!(text.len() == LONGEST_TEXT && !text.contains('\n'));
    }
}
