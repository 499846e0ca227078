//! Sums an agent's resources into reservations and volumes.

use std::collections::BTreeMap;

use proto::mesos::resource::reservation_info::Type;
use resources::{Resource, Resources};
use serde_json::Value;

use super::model::{Holdings, Reservation, Reserved, Volume};

impl Holdings {
    /// `listed` are `Resource` messages as masters and agents of all releases print them.
    pub fn of<'a>(listed: impl IntoIterator<Item = &'a Value>) -> Result<Self, serde_json::Error> {
        let mut holdings = Self::default();
        let mut amounts = BTreeMap::<Reserved, resources::Value>::new();
        for json in listed {
            let provider = json["provider_id"]["value"].as_str().map(str::to_owned);
            holdings.providers.extend(provider.clone());
            let Some(resource) = reserved(json)? else {
                continue;
            };
            if let Some(id) = resource.persistence_id() {
                holdings.volumes.insert(Volume {
                    id: id.to_owned(),
                    role: resource.reservation_role().unwrap_or_default().to_owned(),
                    provider: provider.clone(),
                });
            }
            for reservation in resource.reservations() {
                let what = Reserved {
                    role: reservation.role().to_owned(),
                    resource: resource.name().to_string(),
                    dynamic: reservation.r#type() == Type::Dynamic,
                    principal: reservation.principal().to_owned(),
                    provider: provider.clone(),
                };
                amounts
                    .entry(what)
                    .and_modify(|sum| sum.add(resource.value()))
                    .or_insert_with(|| resource.value().clone());
            }
        }
        let reservations = amounts.into_iter().map(|(what, amount)| Reservation {
            what,
            amount: amount.to_string(),
        });
        holdings.reservations = reservations.collect();
        Ok(holdings)
    }

    pub fn amount(&self, what: &Reserved) -> Option<&str> {
        let found = self.reservations.binary_search_by(|one| one.what.cmp(what));
        Some(&self.reservations[found.ok()?].amount)
    }

    /// Whether at least this much is reserved.
    pub fn covers(&self, wanted: &Reservation) -> bool {
        let parse = |amount: &str| Resources::parse_combined(&format!("r:{amount}"), "*").ok();
        self.amount(&wanted.what).is_some_and(|amount| {
            amount == wanted.amount
                || parse(amount)
                    .zip(parse(&wanted.amount))
                    .is_some_and(|(has, wanted)| has.contains(&wanted))
        })
    }
}

fn reserved(json: &Value) -> Result<Option<Resource>, serde_json::Error> {
    if json.get("reservations").is_none() && json["role"].as_str().is_none_or(|role| role == "*") {
        return Ok(None);
    }
    let mut message = proto::json::from_str(json.to_string().as_bytes())
        .map_err(<serde_json::Error as serde::de::Error>::custom)?;
    resources::upgrade_resources(std::slice::from_mut(&mut message));
    Ok(Resource::from_proto(&message))
}
