//! The scheduler driver's methods and callbacks, by their names in the C interface.

use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use proto::mesos::{
    ExecutorId, FrameworkId, MasterInfo, Offer, OfferId, SlaveId, Status, TaskStatus,
};
use scheduler::v0::core::Options;
use scheduler::v0::{Driver, Scheduler};

use super::arguments::{Arguments, Error};
use super::events::{STATUS_UPDATE, Sender};
use super::handle::Methods;
use crate::roles::for_roles;

pub fn new(events: Sender, args: &Arguments) -> Result<Arc<dyn Methods>, Error> {
    let (framework, master) = (args.message(0)?, args.text(1)?);
    let options = Options {
        implicit_acknowledgements: args.flag(2, true)?,
        credential: args.optional(3, Arguments::message)?,
        suppressed_roles: args.texts(4)?,
        ..Options::default()
    };
    let driver = Driver::new(Box::new(events), framework, &master, options);
    Ok(Arc::new(driver))
}

impl Methods for Driver {
    fn call(&self, method: &str, args: &Arguments) -> Result<Status, Error> {
        Ok(match method {
            "start" => self.start(),
            "stop" => self.stop(args.flag(0, false)?),
            "abort" => self.abort(),
            "requestResources" => self.request_resources(args.messages(0)?),
            "launchTasks" => self.launch_tasks(
                args.messages(0)?,
                args.messages(1)?,
                args.message_or_default(2)?,
            ),
            "acceptOffers" => self.accept_offers(
                args.messages(0)?,
                args.messages(1)?,
                args.message_or_default(2)?,
            ),
            "declineOffer" => self.decline_offer(args.message(0)?, args.message_or_default(1)?),
            "killTask" => self.kill_task(args.message(0)?),
            "reviveOffers" => self.revive_offers(args.texts(0)?),
            "suppressOffers" => self.suppress_offers(args.texts(0)?),
            "reviveRoles" => for_roles(self, args.texts(0)?, Driver::revive_offers),
            "suppressRoles" => for_roles(self, args.texts(0)?, Driver::suppress_offers),
            "acknowledgeStatusUpdate" => self.acknowledge_status_update(args.message(0)?),
            "sendFrameworkMessage" => {
                self.send_framework_message(args.message(0)?, args.message(1)?, args.bytes(2)?)
            }
            "reconcileTasks" => self.reconcile_tasks(args.messages(0)?),
            "updateFramework" => self.update_framework(
                args.message(0)?,
                args.texts(1)?,
                args.message_or_default(2)?,
            ),
            _ => return Err(Error::UnknownMethod(method.to_owned())),
        })
    }

    fn join_for(&self, timeout: Duration) -> Status {
        self.join_timeout(timeout)
    }
}

impl Scheduler for Sender {
    fn registered(&mut self, _: &Driver, id: FrameworkId, master: MasterInfo) {
        self.send(c"registered", [id.encode_to_vec(), master.encode_to_vec()]);
    }

    fn reregistered(&mut self, _: &Driver, master: MasterInfo) {
        self.send(c"reregistered", [master.encode_to_vec()]);
    }

    fn disconnected(&mut self, _: &Driver) {
        self.send(c"disconnected", []);
    }

    fn resource_offers(&mut self, _: &Driver, offers: Vec<Offer>) {
        let values = offers.iter().map(|offer| (0, offer.encode_to_vec()));
        self.send_values(c"resourceOffers", values);
    }

    fn offer_rescinded(&mut self, _: &Driver, offer: OfferId) {
        self.send(c"offerRescinded", [offer.encode_to_vec()]);
    }

    fn status_update(&mut self, driver: &Driver, status: TaskStatus) {
        if status.uuid.is_none() {
            // It is not acknowledged, and a reconciliation has thousands of them.
            self.send_ahead(status.encode_to_vec());
        } else if !self.send(STATUS_UPDATE, [status.encode_to_vec()]) {
            // Prevents the implicit acknowledgement of an update that nobody handled.
            driver.abort();
        }
    }

    fn framework_message(&mut self, _: &Driver, executor: ExecutorId, agent: SlaveId, data: &[u8]) {
        let values = [executor.encode_to_vec(), agent.encode_to_vec(), data.into()];
        self.send(c"frameworkMessage", values);
    }

    fn agent_lost(&mut self, _: &Driver, agent: SlaveId) {
        self.send(c"slaveLost", [agent.encode_to_vec()]);
    }

    fn executor_lost(&mut self, _: &Driver, executor: ExecutorId, agent: SlaveId, status: i32) {
        let status = status.to_string().into();
        let values = [executor.encode_to_vec(), agent.encode_to_vec(), status];
        self.send(c"executorLost", values);
    }

    fn error(&mut self, _: &Driver, message: &str) {
        self.discard_unread();
        self.send(c"error", [message.into()]);
    }
}
