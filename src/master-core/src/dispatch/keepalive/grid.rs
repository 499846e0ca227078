//! Lets pings that are due at about the same time leave together.
//!
//! Agents that have registered one by one are pinged one by one, and each ping then wakes a cold
//! thread. With TLS, that costs more than the ping itself.

use std::time::Duration;

use super::{Keepalive, Target};
use crate::ids::ObserverId;
use crate::time::Instant;

/// A ping moves by less than this fraction of `--agent_ping_timeout`.
const POINTS_PER_ROUND: u32 = 30;

/// The most pings that are gathered at one point. The network thread sends them without a pause,
/// and where pings are denser, it is warm anyway.
const LARGEST_BURST: usize = 250;

impl Keepalive {
    /// Moves the agent's next ping to the previous point of a grid, if it has answered the last.
    ///
    /// No round that could count against the agent gets shorter: the next one starts earlier, and
    /// has its full length.
    pub fn align(&mut self, observer: ObserverId) {
        let Some(agent) = self.agents.get(&observer).filter(|agent| agent.answered) else {
            return;
        };

        let due = agent.pinged + self.ping_interval;
        let spacing = self.ping_interval / POINTS_PER_ROUND;
        let Some(point) = previous_point(due, spacing) else {
            return;
        };

        // The timer is elsewhere after an earlier pong, or if the round has been prolonged.
        let target = Target::Agent(observer);
        if self.has_room(point, spacing) && self.timers.remove(&(due, target)) {
            self.timers.insert((point, target));
        }
    }

    fn has_room(&self, point: Instant, spacing: Duration) -> bool {
        let first = Target::Agent(ObserverId(0));
        let mut timers = self.timers.range((point, first)..(point + spacing, first));
        timers.nth(LARGEST_BURST).is_none()
    }
}

fn previous_point(time: Instant, spacing: Duration) -> Option<Instant> {
    let spacing = u64::try_from(spacing.as_nanos()).ok()?;
    Some(Instant(time.0 - time.0.checked_rem(spacing)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::effect::{Effect, Sender};
    use crate::{Config, Event};

    const ROUND: Duration = Duration::from_secs(15);

    fn at(millis: u64) -> Instant {
        Instant(0) + Duration::from_millis(millis)
    }

    fn keepalive() -> Keepalive {
        Keepalive::new(&Config::new(Default::default()))
    }

    fn observe(keepalive: &mut Keepalive, agent: u64, now: Instant) {
        let observe = Effect::Observe {
            observer: ObserverId(agent),
            pid: "slave(1)@10.0.0.1:5051".parse().unwrap(),
            connected: true,
        };
        keepalive.follow(now, &observe);
    }

    fn answer(keepalive: &mut Keepalive, agent: u64) {
        keepalive.pong(ObserverId(agent));
        keepalive.align(ObserverId(agent));
    }

    /// Agents register over this time and answer every ping. Returns the sizes of the bursts in
    /// each of three rounds. Every timer is 1 ms late.
    fn bursts(agents: u64, spread: Duration) -> [Vec<usize>; 3] {
        let mut keepalive = keepalive();
        for agent in 0..agents {
            let offset = Duration::from_nanos(spread.as_nanos() as u64 / agents * agent);
            observe(&mut keepalive, agent, at(1) + offset);
            answer(&mut keepalive, agent);
        }

        [(); 3].map(|()| {
            let mut sizes = Vec::new();
            let mut sent = 0;
            while sent < agents as usize {
                let size = run_and_answer(&mut keepalive);
                sizes.push(size);
                sent += size;
            }
            sizes
        })
    }

    fn run_and_answer(keepalive: &mut Keepalive) -> usize {
        let now = keepalive.next_timeout().unwrap() + Duration::from_millis(1);
        let (pings, _) = keepalive.run(now);

        for ping in &pings {
            if let Effect::Send {
                from: Sender::Observer(observer),
                ..
            } = ping
            {
                answer(keepalive, observer.0);
            }
        }
        pings.len()
    }

    #[test]
    fn an_answered_ping_moves_once_and_then_keeps_its_interval() {
        let mut keepalive = keepalive();
        observe(&mut keepalive, 1, at(499));
        answer(&mut keepalive, 1);
        answer(&mut keepalive, 1);

        for expected in [15_000, 30_000, 45_000] {
            assert_eq!(keepalive.next_timeout(), Some(at(expected)));
            assert_eq!(run_and_answer(&mut keepalive), 1);
        }
    }

    #[test]
    fn every_missed_round_has_its_full_length_and_no_other_loses_more_than_a_thirtieth() {
        let (mut keepalive, mut pinged) = (keepalive(), at(123));
        observe(&mut keepalive, 1, pinged);

        let mut seed = 1u64;
        for _ in 0..2000 {
            seed = seed.wrapping_mul(6364136223846793005).wrapping_add(1);
            let answers = seed >> 63 == 0;
            if answers {
                keepalive.pong(ObserverId(1));
            }
            keepalive.align(ObserverId(1));

            let due = keepalive.next_timeout().unwrap();
            let least = ROUND - u32::from(answers) * (ROUND / 30);
            assert!((least..=ROUND).contains(&(due - pinged)));

            pinged = due + Duration::from_millis((seed >> 33) % 50);
            let (pings, events) = keepalive.run(pinged);
            assert_eq!(pings.len(), 1);
            assert!(
                matches!(events[..], [Event::PingRound { answered, .. }] if answered == answers)
            );
        }
    }

    #[test]
    fn a_pong_in_a_prolonged_round_adds_no_second_timer() {
        let mut keepalive = keepalive();
        observe(&mut keepalive, 1, at(499));
        assert!(keepalive.run(at(20_000)).0.is_empty());

        answer(&mut keepalive, 1);
        assert_eq!(keepalive.timers.len(), 1);
        assert_eq!(keepalive.next_timeout(), Some(at(21_000)));
    }

    #[test]
    fn a_thousand_agents_that_came_one_by_one_are_pinged_in_twenty_bursts() {
        let counts = bursts(1000, Duration::from_secs(10)).map(|sizes| sizes.len());
        assert_eq!(counts, [20; 3]);
    }

    #[test]
    fn bursts_stay_small_where_pings_are_dense() {
        // As dense as 50,000 agents that came within 10 s. Without the grid, a burst has 5 pings.
        let sizes = bursts(3000, Duration::from_millis(600)).concat();
        assert!(sizes.iter().all(|size| *size <= LARGEST_BURST + 20));
    }

    #[test]
    fn an_interval_too_short_for_a_grid_is_left_alone() {
        assert_eq!(previous_point(at(1), Duration::ZERO), None);
    }
}
