//! Keeps the logins and queries of URIs out of the fetcher's log, which is the task's `stderr`.

use proto::json::{Json, Sorted};
use proto::mesos::fetcher::FetcherInfo;
use stout::secrets::{self, HIDDEN, Redaction};

/// For all lines of the log, because paths and the errors of other programs have parts of URIs.
pub fn redaction(info: &FetcherInfo) -> Redaction {
    let mut redaction = Redaction::of(info.items.iter().map(|item| &item.uri.value));

    // The name of a cached file ends like its URI.
    let items = info.items.iter();
    let with_query = items.filter(|item| item.uri.value.contains('?'));
    for name in with_query.filter_map(|item| item.cache_filename.as_ref()) {
        let serial = name.split('-').next().unwrap_or_default();
        redaction.add(name, &format!("{serial}-{HIDDEN}"));
    }
    redaction
}

/// The order as JSON, whose escapes would keep a [`Redaction`] from finding the URIs.
pub fn shown(info: &FetcherInfo) -> String {
    let mut info = info.clone();
    for item in &mut info.items {
        item.uri.value = secrets::uri(&item.uri.value);
    }

    let mut text = String::new();
    Sorted(&info).write(&mut text);
    text
}
