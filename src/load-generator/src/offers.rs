//! The events that schedulers read, and the ACCEPT call for an offer.

use std::borrow::Cow;
use std::fmt::Write as _;

use serde::Deserialize;

use crate::control::Launch;
use crate::random::Random;

/// Only the fields that are used.
#[derive(Deserialize)]
pub struct Event<'a> {
    pub r#type: &'a str,
    #[serde(borrow)]
    pub offers: Option<Offers<'a>>,
    pub rescind: Option<Rescind<'a>>,
    pub update: Option<Update<'a>>,
}

#[derive(Deserialize)]
pub struct Offers<'a> {
    #[serde(borrow, default)]
    pub offers: Vec<WireOffer<'a>>,
}

#[derive(Deserialize)]
pub struct WireOffer<'a> {
    #[serde(borrow)]
    id: Field<&'a str>,
    agent_id: Field<&'a str>,
    resources: Vec<Resource<'a>>,
}

#[derive(Deserialize)]
struct Resource<'a> {
    name: &'a str,
    scalar: Option<Field<f64>>,
    ranges: Option<Ranges>,
}

#[derive(Deserialize)]
struct Ranges {
    range: Vec<Range>,
}

#[derive(Deserialize)]
struct Range {
    end: u16,
}

#[derive(Deserialize)]
pub struct Rescind<'a> {
    #[serde(borrow)]
    pub offer_id: Field<&'a str>,
}

#[derive(Deserialize)]
pub struct Update<'a> {
    #[serde(borrow)]
    pub status: Status<'a>,
}

#[derive(Deserialize)]
pub struct Status<'a> {
    pub state: &'a str,
    pub reason: Option<&'a str>,
    pub task_id: Field<&'a str>,
    pub agent_id: Option<Field<&'a str>>,
    pub uuid: Option<Cow<'a, str>>,
}

#[derive(Deserialize)]
pub struct Field<T> {
    pub value: T,
}

pub struct Offer {
    pub id: String,
    agent_id: String,
    /// A position in the list of launches, and a port. An offer that fits no task has neither.
    task: Option<(usize, u16)>,
}

impl Offer {
    /// Picks a random task, or else the largest that fits. The resources of a task that ends while the rest
    /// of its agent is on offer come back as an offer of their own, and are used for a task of that size.
    pub fn new(offer: &WireOffer<'_>, launches: &[Launch], random: &mut Random) -> Self {
        let find = |name| {
            offer
                .resources
                .iter()
                .find(|resource| resource.name == name)
        };
        // Masters round to three decimals.
        let amount = |name| {
            find(name)
                .and_then(|resource| resource.scalar.as_ref())
                .map_or(0.0, |scalar| scalar.value + 1e-4)
        };
        let (cpus, mem, disk) = (amount("cpus"), amount("mem"), amount("disk"));
        let fits = |n: &usize| {
            launches[*n].cpus <= cpus && launches[*n].mem <= mem && launches[*n].disk <= disk
        };
        let size = |n: &usize| (launches[*n].cpus * launches[*n].mem * launches[*n].disk) as u64;
        let launch = Some(random.below(launches.len()))
            .filter(fits)
            .or_else(|| (0..launches.len()).filter(fits).max_by_key(size));
        let port = find("ports").and_then(|ports| Some(ports.ranges.as_ref()?.range.last()?.end));
        Self {
            id: offer.id.value.into(),
            agent_id: offer.agent_id.value.into(),
            task: launch.zip(port),
        }
    }

    pub fn is_usable(&self) -> bool {
        self.task.is_some()
    }

    pub fn accept(
        &self,
        framework: &str,
        role: &str,
        launches: &[Launch],
        random: &mut Random,
    ) -> Option<String> {
        let (launch, port) = self.task?;
        let template = &launches[launch].call;
        let mut call = String::with_capacity(template.len() + 256);
        for part in template.split('@') {
            let _ = match part {
                "framework" => call.write_str(framework),
                "role" => call.write_str(role),
                "offer" => call.write_str(&self.id),
                "agent" => call.write_str(&self.agent_id),
                "port" => write!(call, "{port}"),
                "uuid" => write!(call, "{}", random.uuid()),
                text => call.write_str(text),
            };
        }
        Some(call)
    }
}
