//! Three processes and one service, under seeded pauses, crashes, reloads and losses of data.
//!
//! The model follows the order of the shell's steps, and any fault can happen between two of them.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use super::lease::{Lease, Position, position};
use super::rules::{self, Found, Record, State, Step};

const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
struct Process {
    /// Its definition, as a number.
    files: u64,
    node: Option<String>,
    /// When ZooKeeper last heard from it.
    heard: Duration,
    /// The time of a request, and the response that is on its way.
    response: Option<(Duration, Position)>,
    lease: Option<Lease>,
    paused_until: Duration,
}

#[derive(Clone, Copy, PartialEq)]
enum Scheduler {
    Member(usize),
    Manual,
}

struct Framework {
    id: String,
    definition: u64,
    last: Scheduler,
    is_connected: bool,
    has_tasks: bool,
    /// A new master does not list it while its agents are away.
    is_hidden: bool,
}

#[derive(Default)]
struct World {
    random: DefaultHasher,
    now: Duration,
    counter: u64,
    processes: [Process; 3],
    members: Vec<String>,
    record: Option<Record>,
    framework: Option<Framework>,
    removed: Vec<String>,
    /// The definition of the last reload, until a person overrides it or ZooKeeper loses it.
    ordered: Option<u64>,
    has_lost_id: bool,
    takeovers: usize,
}

impl World {
    fn below(&mut self, limit: u64) -> u64 {
        limit.hash(&mut self.random);
        self.random.finish() % limit
    }

    fn leads(&self, index: usize) -> bool {
        let lease = self.processes[index].lease;
        lease.is_some_and(|lease| lease.is_valid(self.now))
    }

    fn listed(&self) -> Option<&Framework> {
        self.framework.as_ref().filter(|one| !one.is_hidden)
    }

    fn found(&self, index: usize) -> Option<Found> {
        self.listed().map(|framework| Found {
            id: framework.id.clone(),
            is_ours: framework.last != Scheduler::Manual,
            is_connected: framework.is_connected,
            matches: framework.definition == self.processes[index].files,
        })
    }

    fn pass_time(&mut self, time: Duration) {
        self.now += time;
        for process in &self.processes {
            if self.now >= process.heard + TIMEOUT {
                self.members
                    .retain(|one| Some(one) != process.node.as_ref());
            }
        }
    }

    fn poll(&mut self, index: usize) {
        self.counter += 1;
        let process = &mut self.processes[index];
        let Some((sent, position)) = process.response.take() else {
            let node = process.node.get_or_insert_with(|| {
                self.members.push(format!("{index}-{:010}", self.counter));
                self.members[self.members.len() - 1].clone()
            });
            process.heard = self.now;
            process.response = Some((self.now, position(&self.members, node)));
            return;
        };

        match (position, &mut process.lease) {
            (Position::First, None) => process.lease = Some(Lease::new(sent, TIMEOUT)),
            (Position::First, Some(lease)) if lease.is_valid(self.now) => {
                lease.renew(sent, self.now)
            }
            (Position::Behind, None) => {}
            _ => self.restart(index),
        }
    }

    /// The master may still see the earlier process as connected.
    fn restart(&mut self, index: usize) {
        let process = std::mem::take(&mut self.processes[index]);
        self.members
            .retain(|one| Some(one) != process.node.as_ref());
        self.processes[index].files = process.files;
    }

    fn reload(&mut self, index: usize) {
        let found = self.found(index);
        if found
            .as_ref()
            .is_some_and(|one| one.is_connected && !one.is_ours)
        {
            return;
        }

        let files = self.processes[index].files;
        let id = self
            .record
            .as_ref()
            .and_then(|one| one.framework_id.as_ref());
        let is_void = id.is_some_and(|id| self.removed.contains(id));
        let (earlier, hash) = (self.record.as_ref(), files.to_string());
        self.record = Some(rules::applied(earlier, &hash, found.as_ref(), is_void));
        self.ordered = Some(files);
    }

    fn run_service(&mut self, index: usize) {
        let files = self.processes[index].files;
        let found = self.found(index);
        let id = match rules::next_step(self.record.as_ref(), &files.to_string(), found.as_ref()) {
            Step::Hold(_) | Step::Yield => return,
            Step::Release => return self.set_state(State::Released),
            Step::Resume(id) if self.removed.contains(&id) => return self.set_state(State::Ended),
            Step::Resume(id) => id,
            Step::TakeOver => found.unwrap().id,
            Step::Create => {
                self.counter += 1;
                self.counter.to_string()
            }
        };

        let earlier = self.framework.take();
        // Nothing can tell the group of a manual takeover that the master has forgotten.
        let is_forgotten = |one: &Framework| one.is_hidden && one.last == Scheduler::Manual;
        if earlier.as_ref().is_some_and(is_forgotten) {
            self.ordered = self.ordered.or(Some(files));
        }
        let is_unchanged = earlier.as_ref().is_some_and(|one| one.definition == files);
        assert!(
            is_unchanged || self.ordered == Some(files),
            "nobody applied it"
        );
        if let Some(earlier) = &earlier {
            assert!(!earlier.is_connected || earlier.last != Scheduler::Manual);
            let is_duplicate = earlier.id != id && earlier.has_tasks;
            assert!(!is_duplicate || self.has_lost_id, "two frameworks");
            self.takeovers += usize::from(earlier.last != Scheduler::Member(index));
        }

        // The process may die between its subscription and the write that precedes a launch.
        let survives = self.below(4) > 0;
        if survives {
            self.has_lost_id = false;
            self.record = Some(Record {
                framework_id: Some(id.clone()),
                definition: files.to_string(),
                state: State::Running,
            });
        }
        self.framework = Some(Framework {
            has_tasks: survives || earlier.is_some_and(|one| one.id == id && one.has_tasks),
            id,
            definition: files,
            last: Scheduler::Member(index),
            is_connected: true,
            is_hidden: false,
        });
    }

    fn set_state(&mut self, state: State) {
        self.record.as_mut().unwrap().state = state;
    }

    fn disturb_framework(&mut self) {
        let (choice, definition) = (self.below(5), self.below(3));
        let recorded = self
            .record
            .as_ref()
            .and_then(|one| one.framework_id.as_ref());
        let Some(framework) = &mut self.framework else {
            return;
        };

        // Until the group has stored the ID, its last reload is still to be carried out.
        let is_known = recorded == Some(&framework.id);
        match choice {
            _ if framework.is_hidden => framework.is_hidden = false,
            0 => {
                self.removed.push(framework.id.clone());
                self.framework = None;
                self.ordered = self.ordered.filter(|_| !is_known);
            }
            1 => {
                (framework.last, framework.is_connected) = (Scheduler::Manual, true);
                framework.definition = definition;
                self.ordered = self.ordered.filter(|_| !is_known);
            }
            2 => {
                (framework.is_hidden, framework.is_connected) = (true, false);
                self.has_lost_id |= !is_known;
            }
            _ => framework.is_connected = false,
        }
    }

    fn step(&mut self) {
        let time = Duration::from_millis(self.below(500));
        self.pass_time(time);

        let index = self.below(3) as usize;
        match self.below(200) {
            0..4 => self.disturb_framework(),
            4 => (self.record, self.ordered, self.has_lost_id) = (None, None, true),
            _ if self.now < self.processes[index].paused_until => {}
            5..8 => {
                let pause = Duration::from_secs(self.below(30));
                self.processes[index].paused_until = self.now + pause;
            }
            8..10 => self.restart(index),
            10..16 => self.processes[index].files = self.below(3),
            16..26 if self.leads(index) => self.reload(index),
            26..80 if self.leads(index) => self.run_service(index),
            _ => self.poll(index),
        }

        let leaders = (0..3).filter(|index| self.leads(*index));
        assert!(leaders.count() <= 1, "two leaders");
    }
}

#[test]
fn one_process_leads_and_only_a_reload_changes_what_runs() {
    let mut takeovers = 0;
    for seed in 0..200 {
        // The output of a failed test ends with its seed.
        println!("seed {seed}");
        let mut world = World::default();
        seed.hash(&mut world.random);
        for _ in 0..3000 {
            world.step();
        }
        takeovers += world.takeovers;
    }
    assert!(takeovers > 1000, "only {takeovers} takeovers");
}

#[test]
fn a_late_response_does_not_revive_a_lease() {
    let second = Duration::from_secs(1);
    let mut lease = Lease::new(Duration::ZERO, TIMEOUT);

    lease.renew(second * 9, second * 11);
    assert!(!lease.is_valid(second * 11));
}
