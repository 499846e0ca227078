//! The metrics of the snapshot under the names and labels that mesos_exporter gives them, for dashboards and alerts that ask for those.

use std::sync::LazyLock;

use super::table::{self, filled};
use super::{Values, about};
use crate::metrics::exposition::{Exposition, Labels};

static SERIES: LazyLock<Vec<[&str; 4]>> =
    LazyLock::new(|| table::rows(include_str!("exporter.txt")));

pub(super) fn add(values: &Values, all: &mut Exposition) {
    // Those of single frameworks are most, and none of them is wanted.
    let wanted: Vec<_> = values
        .iter()
        .filter(|(metric, _)| !metric.starts_with("master/frameworks/"))
        .collect();
    for [pattern, name, labels, less] in SERIES.iter() {
        let prefix = table::prefix(pattern);
        for (metric, value) in wanted
            .iter()
            .filter(|(metric, _)| metric.starts_with(prefix))
        {
            let Some(parts) = table::matched(pattern, metric) else {
                continue;
            };
            let name = format!("mesos_{}", filled(name, &parts));
            let labels = labels
                .split(',')
                .filter_map(|label| label.split_once('='))
                .map(|(label, text)| (label, filled(text, &parts)));
            let value = *value - values.get(&filled(less, &parts)).unwrap_or(&0.0);
            all.family_with(name.clone(), || about(&name))
                .set(Labels::new(labels), value);
        }
    }
}
