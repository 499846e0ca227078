//! Decides whether a sandbox that hangs excuses a check that failed or timed out.
//!
//! A task that writes to a frozen disk stops answering, and a kill would not help it. But a task
//! that writes faster than its disk delays the sandbox too, and must still be killed if it is sick.
//! The two differ in progress: a blocked sandbox stays at one request, and a slow one catches up.
//!
//! | The failed attempt | Is excused |
//! |---|---|
//! | Began before an earlier late request was granted | Yes |
//! | Has its own request granted at once | No |
//! | Has the first late request in a row of failures | Yes |
//! | Has a late request again, although the sandbox had caught up | No |

use crate::hung_sandbox::Mark;

/// What one check knows about the sandbox.
#[derive(Debug, Default)]
pub struct Blockage {
    /// A late request that was not granted when this attempt began.
    late: Option<Mark>,
    /// Whether the request of the previous failure was late.
    was_late: bool,
    /// The decision about this attempt, so that a timeout and its result are judged alike.
    is_excused: Option<bool>,
}

impl Blockage {
    /// An attempt begins: a probe, or a further timeout for a command that still runs.
    pub fn begin_attempt(&mut self) {
        self.late.take_if(|mark| mark.is_written());
        self.is_excused = None;
    }

    /// Judges a failed attempt. `request` asks the sandbox, unless that is known to hang.
    pub fn excuses(&mut self, request: impl FnOnce() -> Mark) -> bool {
        if let Some(is_excused) = self.is_excused {
            return is_excused;
        }
        if self.late.is_some() {
            return true;
        }

        let mark = request();
        let is_late = !mark.is_written();
        let is_excused = is_late && !self.was_late;
        *self = Blockage {
            late: is_late.then_some(mark),
            was_late: is_late,
            is_excused: Some(is_excused),
        };
        is_excused
    }

    /// The attempt has succeeded.
    pub fn succeeded(&mut self) {
        self.was_late = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prompt() -> Mark {
        let mark = Mark::default();
        mark.set_written();
        mark
    }

    /// Whether a new attempt that fails is excused, if its request has this mark.
    fn fail(blockage: &mut Blockage, mark: &Mark) -> bool {
        blockage.begin_attempt();
        blockage.excuses(|| mark.clone())
    }

    #[test]
    fn every_attempt_that_overlaps_a_blockage_is_excused() {
        let (mut blockage, frozen) = (Blockage::default(), Mark::default());
        assert!(!fail(&mut blockage, &prompt()));
        assert!((0..10).all(|_| fail(&mut blockage, &frozen)));

        blockage.begin_attempt();
        frozen.set_written();
        assert!(blockage.excuses(prompt));
        assert!(!fail(&mut blockage, &prompt()));
    }

    #[test]
    fn a_sandbox_that_is_always_late_but_catches_up_excuses_one_failure() {
        let mut blockage = Blockage::default();
        let excused = [(); 3].map(|()| {
            let slow = Mark::default();
            let at_timeout = fail(&mut blockage, &slow);
            assert_eq!(blockage.excuses(Mark::default), at_timeout);
            slow.set_written();
            at_timeout
        });
        assert_eq!(excused, [true, false, false]);

        blockage.succeeded();
        assert!(fail(&mut blockage, &Mark::default()));
    }
}
