//! A hint for the authors of frameworks about names in their JSON that the schema lacks. The API ignores those without
//! a word, so a mistyped `helth_check` is a task without one. The other hints are the core's.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Mutex;
use std::time::Instant;

use bytes::Bytes;
use libprocess::http::Request;
use logging::Log;
use master_core::Allowance;
use proto::mesos::scheduler::call;
use record::{Field, info};

use super::scheduler::Summary;

/// Larger calls are not checked.
const LARGEST: usize = 32 * 1024;
/// Names that are shown of one call.
const SHOWN: usize = 5;

/// Checks a sample of calls, on another thread: of each subscription one call of each type in ten minutes.
pub struct Spelling {
    started: Instant,
    sample: Mutex<Allowance<u64>>,
}

impl Default for Spelling {
    fn default() -> Self {
        Self {
            started: Instant::now(),
            sample: Mutex::default(),
        }
    }
}

impl Spelling {
    /// `call` is what was made of the request's JSON.
    pub(super) fn check(&self, request: &Request, call: &Summary, stream_id: Option<&String>) {
        let kind = call.r#type();
        // All fields of an acknowledgement are required: the response names a mistyped one.
        if kind == call::Type::Acknowledge
            || request.body.len() > LARGEST
            || !self.samples((stream_id, kind))
        {
            return;
        }
        let (body, client, id) = (
            request.body.clone(),
            request.client,
            call.framework_id.clone(),
        );
        let who = match (&id, &call.subscribe) {
            (Some(id), _) => id.value.clone(),
            (None, Some(subscribe)) => format!("'{}'", subscribe.framework_info.name),
            (None, None) => "without an id".to_owned(),
        };
        tokio::task::spawn_blocking(move || {
            let kind = kind.as_str_name();
            for sentence in ignored(&body).iter().take(SHOWN) {
                info!(
                    Log,
                    [id, client, (Field::Reason, "unknown_name")],
                    "Hint for framework {who:.200} at {client}: in its {kind} call, {sentence:.300}"
                );
            }
        });
    }

    fn samples(&self, key: impl Hash) -> bool {
        let mut hasher = DefaultHasher::new();
        key.hash(&mut hasher);
        let now = master_core::Instant(0) + self.started.elapsed();
        self.sample
            .lock()
            .is_ok_and(|mut sample| sample.take(hasher.finish(), now))
    }
}

fn ignored(body: &Bytes) -> Vec<String> {
    http_api::parse_value(body)
        .map(|value| stout::names::ignored::<proto::mesos::v1::scheduler::Call>(&value))
        .unwrap_or_default()
}
