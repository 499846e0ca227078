//! The agent as a maker of records, and the fields of what it knows.

use record::{About, Detail, Field, Fields, Record, Sink, Source};

use super::Agent;
use crate::effect::Effect;
use crate::ids::{ContainerId, ExecutorId, FrameworkId, Pid, SlaveId, TaskId};
use crate::state::Executor;

/// For what the streams of status updates say in 1.11.0.
pub(super) const STREAMS: Source = Source("task_status_update_manager.cpp");

record::about!(SlaveId => Agent, FrameworkId => Framework, TaskId => Task, ExecutorId => Executor, ContainerId => Container);

impl About for Pid {
    fn describe(&self, fields: &mut Fields) {
        if let Some((_, address)) = self.to_string().rsplit_once('@') {
            fields.set(Field::Address, address);
        }
    }
}

impl About for Executor {
    fn describe(&self, fields: &mut Fields) {
        self.framework.describe(fields);
        self.id.describe(fields);
        self.container.describe(fields);
    }
}

impl Agent {
    /// Sets which records are made from now on.
    pub fn set_detail(&mut self, detail: Detail) {
        self.detail = detail;
    }
}

impl Sink for Agent {
    fn detail(&self) -> Detail {
        self.detail
    }

    fn put(&mut self, mut record: Record) {
        self.id.describe(&mut record.fields);
        self.effects.push(Effect::Log(record));
    }
}
