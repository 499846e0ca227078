//! The v1 schedulers, which speak JSON. They acknowledge every update, and hold their offers until they
//! are told to decline them or to launch tasks.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::time::Instant;

use serde_json::{Value, json};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::task::{JoinHandle, spawn_local};

use crate::control::{Config, Launch, SchedulerCounters};
use crate::offers::{Event, Offer, Status};
use crate::random::Random;
use crate::{Shared, World, subscription};

const EXPECTED_STATES: [&str; 5] = [
    "TASK_STAGING",
    "TASK_STARTING",
    "TASK_RUNNING",
    "TASK_FINISHED",
    "TASK_KILLED",
];

struct Scheduler {
    info: Value,
    id: String,
    role: String,
    subscription: Option<(UnboundedSender<String>, JoinHandle<()>)>,
    offers: VecDeque<Offer>,
    is_torn_down: bool,
}

impl Scheduler {
    fn send(&self, call: String) {
        if let Some((calls, _)) = self.subscription.as_ref().filter(|_| !self.is_torn_down) {
            let _ = calls.send(call);
        }
    }

    /// `fields` is empty or starts with a comma.
    fn call(&self, kind: &str, fields: std::fmt::Arguments<'_>) {
        self.send(format!(
            r#"{{"type": "{kind}"{fields}, "framework_id": {{"value": "{}"}}}}"#,
            self.id
        ));
    }

    fn decline(&self, offer: &Offer, seconds: u32) {
        let decline =
            json!({"offer_ids": [{"value": offer.id}], "filters": {"refuse_seconds": seconds}});
        self.call("DECLINE", format_args!(r#", "decline": {decline}"#));
    }

    fn acknowledge(&self, status: &Status<'_>) {
        let (Some(agent), Some(uuid)) = (&status.agent_id, &status.uuid) else {
            return;
        };
        let (agent, task) = (agent.value, status.task_id.value);
        self.call(
            "ACKNOWLEDGE",
            format_args!(r#", "acknowledge": {{"agent_id": {{"value": "{agent}"}}, "task_id": {{"value": "{task}"}}, "uuid": "{uuid}"}}"#),
        );
    }
}

pub struct Schedulers {
    all: Vec<Scheduler>,
    launches: Vec<Launch>,
    random: Random,
    counters: SchedulerCounters,
    remaining_launches: u64,
    in_flight: u64,
    /// The scheduler that launched last. They take turns.
    turn: usize,
    without_offer_since: Option<Instant>,
}

impl Schedulers {
    pub fn new(config: Config) -> io::Result<Self> {
        if config.launches.is_empty() {
            return Err(io::Error::other("a launch is needed"));
        }
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let all = config.frameworks.into_iter().map(|info| Scheduler {
            id: text(&info["id"]["value"]),
            role: text(&info["roles"][0]),
            info,
            subscription: None,
            offers: VecDeque::new(),
            is_torn_down: false,
        });
        Ok(Self {
            all: all.collect(),
            launches: config.launches,
            random: Random::new(!config.seed),
            counters: SchedulerCounters::default(),
            remaining_launches: 0,
            in_flight: 0,
            turn: 0,
            without_offer_since: None,
        })
    }

    pub fn counters(&self) -> SchedulerCounters {
        let waiting = self
            .without_offer_since
            .map_or(0.0, |since| since.elapsed().as_secs_f64());
        SchedulerCounters {
            held_offers: self
                .all
                .iter()
                .map(|scheduler| scheduler.offers.len())
                .sum(),
            seconds_without_offer: self.counters.seconds_without_offer + waiting,
            ..self.counters.clone()
        }
    }

    pub fn subscribe(&mut self, master: SocketAddr, world: &Shared) {
        self.counters.subscribed = 0;
        for (number, scheduler) in self
            .all
            .iter_mut()
            .enumerate()
            .filter(|(_, scheduler)| !scheduler.is_torn_down)
        {
            let info = &scheduler.info;
            let call = json!({"type": "SUBSCRIBE", "framework_id": info["id"], "subscribe": {"framework_info": info}}).to_string();
            let (world, (calls, queued)) = (world.clone(), unbounded_channel());
            let job = spawn_local(async move {
                let on_event = |record: &[u8]| {
                    let World { fleet, schedulers } = &mut *world.borrow_mut();
                    schedulers.receive(number, record)?;
                    schedulers.launch(fleet.counters().ended());
                    Ok(())
                };
                let Err(error) = subscription::run(master, &call, queued, on_event).await;
                world.borrow_mut().schedulers.disconnected(number, &error);
            });
            scheduler.offers.clear();
            if let Some((_, previous)) = scheduler.subscription.replace((calls, job)) {
                previous.abort();
            }
        }
    }

    fn disconnected(&mut self, number: usize, error: &io::Error) {
        let scheduler = &mut self.all[number];
        scheduler.offers.clear();
        if !scheduler.is_torn_down {
            self.counters.disconnections += 1;
            self.counters.last_disconnection = Some(format!("{}: {error}", scheduler.id));
        }
    }

    fn receive(&mut self, number: usize, record: &[u8]) -> io::Result<()> {
        let (scheduler, counters) = (&mut self.all[number], &mut self.counters);
        if scheduler.is_torn_down {
            return Ok(());
        }
        let event: Event<'_> = serde_json::from_slice(record)?;
        let mut has_failed = event.r#type == "ERROR";
        counters.subscribed += usize::from(event.r#type == "SUBSCRIBED");
        for offer in event.offers.iter().flat_map(|offers| &offers.offers) {
            counters.offers += 1;
            match Offer::new(offer, &self.launches, &mut self.random) {
                offer if offer.is_usable() => scheduler.offers.push_back(offer),
                offer => scheduler.decline(&offer, 5),
            }
        }
        if let Some(rescind) = event.rescind {
            scheduler
                .offers
                .retain(|offer| offer.id != rescind.offer_id.value);
        }
        if let Some(status) = event.update.map(|update| update.status) {
            *counters.updates.entry(status.state.into()).or_default() += 1;
            counters.reconciled += u64::from(status.reason == Some("REASON_RECONCILIATION"));
            has_failed = !EXPECTED_STATES.contains(&status.state);
            scheduler.acknowledge(&status);
        }
        if has_failed {
            counters
                .error
                .get_or_insert_with(|| String::from_utf8_lossy(record).into());
        }
        Ok(())
    }

    pub fn decline_all(&mut self) {
        for scheduler in &mut self.all {
            std::mem::take(&mut scheduler.offers)
                .iter()
                .for_each(|offer| scheduler.decline(offer, 1));
        }
    }

    pub fn suppress(&self) {
        self.all
            .iter()
            .for_each(|scheduler| scheduler.call("SUPPRESS", format_args!("")));
    }

    pub fn reconcile(&self, frameworks: Vec<usize>) {
        for scheduler in frameworks
            .into_iter()
            .filter_map(|number| self.all.get(number))
        {
            scheduler.call("RECONCILE", format_args!(r#", "reconcile": {{}}"#));
        }
    }

    pub fn kill(&self, framework: usize, task: &str) {
        if let Some(scheduler) = self.all.get(framework) {
            scheduler.call(
                "KILL",
                format_args!(r#", "kill": {}"#, json!({"task_id": {"value": task}})),
            );
        }
    }

    pub fn tear_down(&mut self, framework: usize) {
        if let Some(scheduler) = self.all.get_mut(framework) {
            scheduler.call("TEARDOWN", format_args!(""));
            scheduler.is_torn_down = true;
            scheduler.offers.clear();
        }
    }

    pub fn plan_launches(&mut self, tasks: u64, in_flight: u64) {
        (self.remaining_launches, self.in_flight) = (tasks, in_flight);
    }

    /// Launches as many tasks as the plan allows, now that `ended` of the earlier ones have ended.
    pub fn launch(&mut self, ended: u64) {
        while self.remaining_launches > 0 && self.counters.launched < ended + self.in_flight {
            if self.launch_one().is_none() {
                self.without_offer_since.get_or_insert_with(Instant::now);
                return;
            }
        }
        if let Some(since) = self.without_offer_since.take() {
            self.counters.seconds_without_offer += since.elapsed().as_secs_f64();
        }
    }

    fn launch_one(&mut self) -> Option<()> {
        let mut order = (1..=self.all.len()).map(|step| (self.turn + step) % self.all.len());
        self.turn = order.find(|number| !self.all[*number].offers.is_empty())?;
        let scheduler = &mut self.all[self.turn];
        let offer = scheduler.offers.pop_front()?;
        scheduler.send(offer.accept(
            &scheduler.id,
            &scheduler.role,
            &self.launches,
            &mut self.random,
        )?);
        self.counters.launched += 1;
        self.remaining_launches -= 1;
        Some(())
    }
}
