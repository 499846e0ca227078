//! `mesos-strict-priority`: an allocation policy that serves higher priorities first. See docs/plugins/kinds.md#allocation-policies.
//!
//! The module parameter `role:NAME` sets the priority of a role and of the roles nested in it. `principal:NAME` sets the priority
//! of that principal's frameworks within each role. Priorities are integers, and the default is 0.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::Arc;

use plugins::v1::order_response::Tier;
use plugins::v1::{InitializeRequest, OrderRequest, OrderResponse, allocation_policy};
use plugins::{Kind, Server};

#[derive(Default)]
struct Priorities {
    roles: BTreeMap<String, i64>,
    principals: BTreeMap<String, i64>,
}

impl Priorities {
    fn new(request: &InitializeRequest) -> Result<Self, String> {
        let mut priorities = Self::default();
        for parameter in &request.parameters {
            let (key, value) = (&parameter.key, &parameter.value);
            let (table, name) = match key.split_once(':') {
                Some(("role", name)) => (&mut priorities.roles, name),
                Some(("principal", name)) => (&mut priorities.principals, name),
                _ => {
                    return Err(format!(
                        "Unknown parameter '{key}': expected 'role:NAME' or 'principal:NAME'"
                    ));
                }
            };
            let priority = value
                .trim()
                .parse()
                .map_err(|_| format!("The value of '{key}' must be an integer, not '{value}'"))?;
            if table.insert(name.trim().to_owned(), priority).is_some() {
                return Err(format!("The parameter '{key}' is given twice"));
            }
        }
        Ok(priorities)
    }

    /// The role's own priority, or else that of its nearest ancestor.
    fn of_role(&self, role: &str) -> i64 {
        let mut lineage = std::iter::successors(Some(role), |role| Some(role.rsplit_once('/')?.0));
        lineage
            .find_map(|role| self.roles.get(role).copied())
            .unwrap_or(0)
    }

    fn order(&self, request: OrderRequest) -> OrderResponse {
        let roles = request
            .roles
            .into_iter()
            .map(|role| (self.of_role(&role.name), role.name));
        let frameworks = request.frameworks.into_iter().filter_map(|framework| {
            let priority = self
                .principals
                .get(framework.info.principal())
                .copied()
                .unwrap_or(0);
            Some((priority, framework.info.id?.value))
        });
        OrderResponse {
            roles: tiers(roles),
            frameworks: tiers(frameworks),
        }
    }
}

/// One tier for each priority, the highest first.
fn tiers(members: impl Iterator<Item = (i64, String)>) -> Vec<Tier> {
    let mut tiers = BTreeMap::<i64, Tier>::new();
    for (priority, member) in members {
        tiers.entry(priority).or_default().members.push(member);
    }
    tiers.into_values().rev().collect()
}

fn main() -> ExitCode {
    Server::new(&[Kind::AllocationPolicy], Priorities::new)
        .method(
            allocation_policy::ORDER,
            |priorities: Arc<Priorities>, request| async move { Ok(priorities.order(request)) },
        )
        .run()
}
