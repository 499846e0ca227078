//! An app's `upgradeStrategy`, as far as the key `surge` can state it.

use serde_json::Value;

use super::draft::Draft;
use super::fields::{Fields, Invalid};

/// Call it after the key `replicas` is set.
pub fn convert(app: &mut Fields, draft: &mut Draft) -> Result<(), Invalid> {
    let mut strategy = app.object("upgradeStrategy")?;
    let healthy = fraction(&mut strategy, "minimumHealthCapacity")?;
    let over = fraction(&mut strategy, "maximumOverCapacity")?;
    draft.report_unread(&strategy);

    // Marathon reports its default for every app, so that says nothing about this one.
    if (healthy, over) == (1.0, 1.0) {
        return Ok(());
    }

    let replicas = draft.get("replicas").and_then(Value::as_f64).unwrap_or(1.0);
    let replicas = replicas.max(1.0);
    let may_stop = replicas - (replicas * healthy).ceil();
    let may_add = (replicas * (1.0 + over)).floor() - replicas;
    // If the app may neither shrink nor grow, Marathon also starts one extra instance.
    let surge = may_add.max(f64::from(may_stop == 0.0));
    draft.set("surge", (surge != 1.0).then_some(surge));

    if surge > 0.0 && may_stop > 0.0 {
        draft.warn("an update starts new replicas before it stops old ones, if there is room");
    } else if may_stop > 1.0 {
        draft.warn("an update stops only one replica at a time, so two versions run side by side");
    }
    Ok(())
}

fn fraction(strategy: &mut Fields, key: &str) -> Result<f64, Invalid> {
    let value = strategy.number(key)?.unwrap_or(1.0);
    if !(0.0..=1.0).contains(&value) {
        let path = strategy.path_of(key);
        return Err(Invalid(format!("'{path}' must be from 0 to 1")));
    }
    Ok(value)
}
