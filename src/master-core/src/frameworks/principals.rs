//! `--framework_principals`: the operator assigns a principal to a framework that registered without one, or with another.

use proto::mesos::FrameworkInfo;

use crate::ids::Claims;
use crate::master::Master;
use crate::validation::framework::validate_update;

impl Master {
    fn assigned_principal(&self, info: &FrameworkInfo) -> Option<&String> {
        self.config
            .framework_principals
            .get(&info.id.as_ref()?.value)
    }

    /// Checks the ACLs. An assigned ID is refused to other principals even before any agent has reported its framework.
    pub(super) fn authorize_subscription(
        &self,
        info: &FrameworkInfo,
        claims: Option<&Claims>,
    ) -> Result<(), String> {
        if let (Some(assigned), Some(stated)) = (self.assigned_principal(info), &info.principal)
            && assigned != stated
        {
            return Err(format!(
                "The master's --framework_principals assigns this framework to a principal other than '{stated}'"
            ));
        }
        crate::authorization::framework(&self.authorizer_for(claims), info)
    }

    /// Whether a known framework may subscribe again as `new`.
    pub(super) fn validate_resubscription(
        &self,
        old: &FrameworkInfo,
        new: &FrameworkInfo,
    ) -> Result<(), String> {
        if new.principal.is_some() && self.assigned_principal(old) == new.principal.as_ref() {
            return validate_update(
                &FrameworkInfo {
                    principal: new.principal.clone(),
                    ..old.clone()
                },
                new,
            );
        }
        validate_update(old, new)
    }
}
