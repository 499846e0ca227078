//! Can the masters lose one more and still write?

use crate::{Baseline, Cause, Check, Observation, Question, Quorum, Subject, Verdict};

impl Quorum {
    /// How many more masters may fail.
    pub fn tolerance(&self) -> usize {
        self.voting.saturating_sub(self.size)
    }
}

pub(crate) fn assess(now: &Observation<'_>, before: Option<&Baseline>) -> Option<Check> {
    let quorum = now.quorum.as_ref()?;
    let (size, voting) = (quorum.size, quorum.voting);
    let earlier = before.and_then(|before| before.voting);
    let ensemble = (2 * size).saturating_sub(1);
    let needed = earlier.unwrap_or(0).max(size + 1).min(ensemble);
    let mut detail = format!("{voting} of {ensemble} replicas vote, and the quorum is {size}");
    for (label, masters) in [
        ("not voting", &quorum.not_voting),
        ("unknown", &quorum.unknown),
    ] {
        if !masters.is_empty() {
            detail += &format!("; {label}: {}", masters.join(", "));
        }
    }
    let check = |verdict, detail| Check::new(Question::Quorum, Subject::Cluster, verdict, detail);
    Some(if voting + quorum.unknown.len() < needed {
        Check {
            preexisting: earlier.is_some_and(|earlier| voting >= earlier),
            ..Check::failed(Subject::Cluster, Cause::VotesMissing, detail)
        }
    } else if voting < needed {
        check(Verdict::Unknown, detail)
    } else if size == 1 {
        check(
            Verdict::NotTested,
            "a single master has no spare vote".to_owned(),
        )
    } else {
        check(Verdict::Passed, detail)
    })
}
