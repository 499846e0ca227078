//! Reads the maintenance schedule with its version, and replaces it only if that still holds.

use libprocess::http::HeaderValue;
use proto::mesos::v1::maintenance::Schedule;
use proto::mesos::v1::master::Response;

use crate::server::Effect;
use crate::{Failure, Read, Server, Write};

const VERSION: &str = "mesos-schedule-version";
const WANT_VERSION: &str = "mesos-want-schedule-version";
const IF_VERSION: &str = "mesos-if-schedule-version";
const PRECONDITION_FAILED: u16 = 412;

/// A schedule as a master showed it.
pub struct ShownSchedule {
    pub schedule: Schedule,
    /// Absent if ACLs hide windows, and with Apache Mesos.
    pub version: Option<HeaderValue>,
}

impl Server {
    /// GET_MAINTENANCE_SCHEDULE of a master.
    pub async fn maintenance_schedule(&self) -> Result<ShownSchedule, Failure> {
        self.with_retries(Self::read_schedule_once).await
    }

    async fn read_schedule_once(self) -> Result<ShownSchedule, Failure> {
        let mut call = Read::GetMaintenanceSchedule.encode();
        call.header = Some((WANT_VERSION, HeaderValue::from_static("true")));
        let response = self.post(Effect::Read, call).await?;
        let version = response.headers.get(VERSION).cloned();

        let message: Response = self.message(&self.body(response).await?)?;
        let schedule = message
            .get_maintenance_schedule
            .unwrap_or_default()
            .schedule;
        Ok(ShownSchedule { schedule, version })
    }

    /// Replaces the schedule. Returns false, and changes nothing, if it no longer has `version`.
    pub async fn replace_schedule(
        &self,
        schedule: Schedule,
        version: Option<HeaderValue>,
    ) -> Result<bool, Failure> {
        let mut call = Write::UpdateMaintenanceSchedule(schedule).encode();
        call.header = version.map(|version| (IF_VERSION, version));

        match self.write_encoded(call).await {
            Ok(()) => Ok(true),
            Err(failure) => match &failure.refusal {
                Some(refusal) if refusal.status == PRECONDITION_FAILED => Ok(false),
                _ => Err(failure),
            },
        }
    }
}
