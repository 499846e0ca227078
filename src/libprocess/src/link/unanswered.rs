//! The messages of a link that may not have arrived.

use std::collections::{BTreeSet, VecDeque};

use super::Resend;

/// The most that is kept for sending it again, besides the latest write.
pub(super) const MAX_KEPT: usize = 64 << 20;

/// What a link knows of a message.
#[derive(Clone, Copy, Debug)]
pub struct Sent {
    pub size: usize,
    pub rule: Resend,
}

#[derive(Default)]
pub(super) struct Unanswered {
    kept: VecDeque<Sent>,
    kept_size: usize,
    /// The number of messages before those, of which no copy is kept.
    forgotten: usize,
    forgotten_are_obsolete: bool,
}

impl Unanswered {
    pub(super) fn add(&mut self, messages: Vec<Sent>) {
        if self.kept_size > MAX_KEPT {
            self.forget();
        }
        self.kept_size += messages.iter().map(|message| message.size).sum::<usize>();
        if self.kept.is_empty() {
            self.kept = messages.into();
        } else {
            self.kept.extend(messages);
        }
    }

    /// Removes the oldest message. Returns whether there was one.
    pub(super) fn answer(&mut self) -> bool {
        if self.forgotten > 0 {
            self.forgotten -= 1;
            return true;
        }
        let Some(message) = self.kept.pop_front() else {
            return false;
        };
        self.kept_size -= message.size;
        if self.kept.is_empty() {
            // An idle link holds no buffer.
            self.kept = VecDeque::new();
        }
        true
    }

    pub(super) fn is_empty(&self) -> bool {
        self.forgotten == 0 && self.kept.is_empty()
    }

    /// Whether all could be sent again.
    pub(super) fn is_complete(&self) -> bool {
        self.forgotten == 0
    }

    pub(super) fn kept_size(&self) -> usize {
        self.kept_size
    }

    /// Gives up the copies.
    pub(super) fn forget(&mut self) {
        self.forgotten += std::mem::take(&mut self.kept).len();
        self.kept_size = 0;
        self.forgotten_are_obsolete = false;
    }

    pub(super) fn make_obsolete(&mut self) {
        self.forgotten_are_obsolete = true;
        for message in &mut self.kept {
            if message.rule != Resend::Never {
                message.rule = message.rule.min(Resend::Obsolete);
            }
        }
    }

    /// Leaves only the latest update of each task to be sent again.
    pub(super) fn make_superseded_updates_obsolete(&mut self) {
        let mut tasks = BTreeSet::new();
        for message in self.kept.iter_mut().rev() {
            if let Resend::LatestOfTask(task) = message.rule
                && !tasks.insert(task)
            {
                message.rule = Resend::Obsolete;
            }
        }
    }

    pub(super) fn strictest(&self) -> Resend {
        let of_kept = Resend::strictest(self.kept.iter().map(|message| message.rule));
        match (self.forgotten, self.forgotten_are_obsolete) {
            (0, _) => of_kept,
            (_, true) => of_kept.max(Resend::Obsolete),
            (_, false) => Resend::Never,
        }
    }

    /// Keeps only what a new connection sends again. Returns the size of each copy, and whether it stays.
    pub(super) fn retain(&mut self, stays: fn(Resend) -> bool) -> Vec<(usize, bool)> {
        let mut kept = std::mem::take(self).kept;
        let decisions = kept
            .iter()
            .map(|message| (message.size, stays(message.rule)))
            .collect();
        kept.retain(|message| stays(message.rule));
        self.add(kept.into());
        decisions
    }
}
