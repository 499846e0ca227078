//! The rule for role lists in `reviveOffers` and `suppressOffers`, shared by all language bindings.

use proto::mesos::Status;
use scheduler::v0::Driver;

/// Applies `call` to the listed roles. An empty list means no role, whereas the Rust driver would read it as all roles.
pub fn for_roles(
    driver: &Driver,
    roles: Vec<String>,
    call: fn(&Driver, Vec<String>) -> Status,
) -> Status {
    if roles.is_empty() {
        driver.status()
    } else {
        call(driver, roles)
    }
}
