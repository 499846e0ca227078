//! The version of a maintenance schedule, which a client can make a condition of its update.

use std::hash::{DefaultHasher, Hasher as _};

use prost::Message as _;
use proto::mesos::maintenance::Schedule;

/// An opaque digest of a schedule.
///
/// It depends only on the content, so it is not stored and survives a failover. Another release
/// may compute another digest, which costs a client one retry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduleVersion(pub String);

impl ScheduleVersion {
    /// The version of the first of these schedules, which is the one that clients see.
    pub fn of(schedules: &[Schedule]) -> Self {
        let encoded = schedules.first().map(Schedule::encode_to_vec);
        let mut hasher = DefaultHasher::new();
        hasher.write(&encoded.unwrap_or_default());
        Self(format!("{:016x}", hasher.finish()))
    }
}
