//! The fields of a record, and the types that know theirs.

use std::fmt::Display;
use std::sync::Arc;

use proto::mesos::{self, internal::StatusUpdate};

macro_rules! fields {
    ($($(#[$doc:meta])* $field:ident = $key:literal,)*) => {
        /// A key of the JSON log and the audit file.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Field {
            $($(#[$doc])* $field,)*
        }

        impl Field {
            pub fn key(self) -> &'static str {
                match self {
                    $(Self::$field => $key,)*
                }
            }

            pub fn with_key(key: &str) -> Option<Self> {
                match key {
                    $($key => Some(Self::$field),)*
                    _ => None,
                }
            }
        }
    };
}

fields! {
    Agent = "agent",
    Framework = "framework",
    Task = "task",
    Executor = "executor",
    Container = "container",
    /// Who has authenticated.
    Principal = "principal",
    /// Of the peer.
    Address = "address",
    /// In seconds.
    Duration = "duration",
    /// Of a task or an operation.
    State = "state",
    Reason = "reason",
    /// `UPDATE_QUOTA`; method and path where no call was read.
    Call = "call",
    /// What a call is about.
    Object = "object",
    Outcome = "outcome",
    /// Of an HTTP response.
    Status = "status",
}

/// Each field at most once.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fields(Vec<(Field, String)>);

impl Fields {
    pub fn of(subjects: &[&dyn About]) -> Self {
        let mut fields = Self::default();
        for subject in subjects {
            subject.describe(&mut fields);
        }
        fields
    }

    /// The first value of a field stays.
    pub fn set(&mut self, field: Field, value: impl Display) {
        if self.get(field).is_none() {
            self.0.push((field, value.to_string()));
        }
    }

    pub fn get(&self, wanted: Field) -> Option<&str> {
        self.iter()
            .find_map(|(field, value)| (field == wanted).then_some(value))
    }

    pub fn iter(&self) -> impl Iterator<Item = (Field, &str)> {
        self.0.iter().map(|(field, value)| (*field, value.as_str()))
    }
}

/// What became of a call. A record with one goes to the audit file, too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Accepted,
    Refused,
    /// The daemon could not do it.
    Failed,
    /// The client left before the response: the change may have been made.
    Unknown,
}

/// Something that a record can be about.
pub trait About {
    fn describe(&self, fields: &mut Fields);
}

/// `about!(TaskId => Task)`: the type's text is that field.
#[macro_export]
macro_rules! about {
    ($($id:ty => $field:ident),*) => {$(
        impl $crate::About for $id {
            fn describe(&self, fields: &mut $crate::Fields) {
                fields.set($crate::Field::$field, self);
            }
        }
    )*};
}

about!(std::net::SocketAddr => Address);

macro_rules! id_messages {
    ($($id:ident => $field:ident),*) => {$(
        impl About for mesos::$id {
            fn describe(&self, fields: &mut Fields) {
                fields.set(Field::$field, &self.value);
            }
        }
    )*};
}

id_messages!(SlaveId => Agent, FrameworkId => Framework, TaskId => Task, ExecutorId => Executor);

impl About for StatusUpdate {
    fn describe(&self, fields: &mut Fields) {
        let status = &self.status;
        self.slave_id.describe(fields);
        self.framework_id.describe(fields);
        status.task_id.describe(fields);
        self.executor_id.describe(fields);
        fields.set(Field::State, status.state().as_str_name());
        if let Some(reason) = crate::words::reason(status) {
            fields.set(Field::Reason, reason);
        }
    }
}

impl About for Outcome {
    fn describe(&self, fields: &mut Fields) {
        let word = match self {
            Self::Accepted => "accepted",
            Self::Refused => "refused",
            Self::Failed => "failed",
            Self::Unknown => "unknown",
        };
        fields.set(Field::Outcome, word);
    }
}

impl About for std::time::Duration {
    fn describe(&self, fields: &mut Fields) {
        fields.set(Field::Duration, self.as_secs_f64());
    }
}

impl About for Fields {
    fn describe(&self, fields: &mut Fields) {
        for (field, value) in self.iter() {
            fields.set(field, value);
        }
    }
}

impl<T: Display> About for (Field, T) {
    fn describe(&self, fields: &mut Fields) {
        fields.set(self.0, &self.1);
    }
}

impl<T: About> About for Option<T> {
    fn describe(&self, fields: &mut Fields) {
        if let Some(subject) = self {
            subject.describe(fields);
        }
    }
}

impl<T: About> About for &T {
    fn describe(&self, fields: &mut Fields) {
        T::describe(self, fields);
    }
}

impl<T: About> About for Arc<T> {
    fn describe(&self, fields: &mut Fields) {
        T::describe(self, fields);
    }
}
