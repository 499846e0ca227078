//! The resources and attributes decorators, which run once before recovery.
//!
//! Apache Mesos ignores their failures. The agent's info would then differ from its checkpoint, at this start or the
//! next, and recovery would refuse it. So a failure falls back to the checkpoint, and without one it ends the start.

use std::path::Path;

use containerizer::checkpoint;
use containerizer::hooks::{Hook, HookError};
use proto::mesos::{Attribute, Resource, SlaveInfo, value};
use resources::Resources;

/// Accepts what `--resources` accepts.
pub fn checked_resources(mut list: Vec<Resource>) -> Result<Vec<Resource>, HookError> {
    resources::validate(&list)?;
    resources::upgrade_resources(&mut list);
    if list
        .iter()
        .any(|resource| resource.allocation_info.is_some() || resource.provider_id.is_some())
    {
        return Err("Resources of an agent must have no allocation info and no provider ID".into());
    }
    let json = proto::json::array(|array| {
        list.iter()
            .for_each(|resource| array.element(&proto::json::Protobuf(resource)))
    });
    let parsed = Resources::parse_combined(&json, "*")?;
    resources::validate_gpus(&parsed)?;
    Ok(parsed.to_proto())
}

pub fn checked_attributes(attributes: Vec<Attribute>) -> Result<Vec<Attribute>, HookError> {
    let has_value = |attribute: &Attribute| match attribute.r#type() {
        value::Type::Scalar => attribute
            .scalar
            .is_some_and(|scalar| scalar.value.is_finite()),
        value::Type::Ranges => attribute.ranges.is_some(),
        value::Type::Text => attribute.text.is_some(),
        value::Type::Set => false,
    };
    match attributes
        .iter()
        .find(|attribute| attribute.name.is_empty() || !has_value(attribute))
    {
        Some(wrong) => Err(format!(
            "Attribute {:?} needs a name and a value of type SCALAR, RANGES or TEXT",
            wrong.name
        )
        .into()),
        None => Ok(attributes),
    }
}

async fn decorated(hooks: &[Box<dyn Hook>], mut info: SlaveInfo) -> Result<SlaveInfo, String> {
    for hook in hooks {
        let failed = |error| {
            format!(
                "Agent Resources decorator hook failed for module '{}': {error}",
                hook.name()
            )
        };
        if let Some(resources) = hook.resources(&info).await.map_err(failed)? {
            info.resources = checked_resources(resources).map_err(failed)?;
        }
    }
    for hook in hooks {
        let failed = |error| {
            format!(
                "Agent Attributes decorator hook failed for module '{}': {error}",
                hook.name()
            )
        };
        if let Some(attributes) = hook.attributes(&info).await.map_err(failed)? {
            info.attributes = checked_attributes(attributes).map_err(failed)?;
        }
    }
    Ok(info)
}

/// Replaces the resources and attributes in `info`.
pub(crate) async fn decorate_agent(
    hooks: &[Box<dyn Hook>],
    info: &mut SlaveInfo,
    work_dir: &str,
) -> Result<(), String> {
    match decorated(hooks, info.clone()).await {
        Ok(decorated) => *info = decorated,
        Err(error) => {
            let path = Path::new(work_dir).join("meta/slaves/latest/slave.info");
            let Ok(Some(earlier)) = checkpoint::read_message::<SlaveInfo>(&path) else {
                return Err(error);
            };
            tracing::warn!(
                "{error}. Keeping the resources and attributes that the agent had before this start"
            );
            (info.resources, info.attributes) = (earlier.resources, earlier.attributes);
            resources::upgrade_resources(&mut info.resources);
        }
    }
    Ok(())
}
