//! Offers as a framework gets them, encoded as they are made: thousands may go out at a time.

use bytes::Bytes;
use proto::mesos::internal::ResourceOffersMessage;
use proto::numbers::mesos::internal::resource_offers_message::{OFFERS, PIDS};
use proto::numbers::mesos::resource::allocation_info;
use proto::numbers::mesos::scheduler::event;
use proto::numbers::mesos::{address, offer as number, slave_info, url};
use proto::{DecodeError, Member, Writer};
use resources::{Form, Resource};

use crate::Fields;
use crate::state::{Agent, Framework, Offer};

/// The two lists of a ResourceOffersMessage. Only drivers get the second.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Offers {
    offers: Writer,
    pids: Writer,
}

impl Member for Offers {
    type Wire = ResourceOffersMessage;

    fn from_body(body: Bytes) -> Result<Self, DecodeError> {
        let body = proto::canonical::<Self::Wire>(body)?;
        let [offers, pids] =
            [OFFERS, PIDS].map(|number| Fields::new(&body).all(number).to_vec().into());
        Ok(Self { offers, pids })
    }

    fn to_body(&self) -> Vec<u8> {
        [self.offers.as_slice(), self.pids.as_slice()].concat()
    }
}

impl Offers {
    /// Writes them as the part of an event.
    pub(crate) fn encode(&self, event: &mut Writer) {
        const { assert!(event::offers::OFFERS == OFFERS) };
        event.bytes(event::OFFERS, self.offers.as_slice());
    }

    /// Adds the offer as the framework understands it. Fails if it holds reservations that the old form of resources cannot express.
    pub(super) fn push(
        &mut self,
        offer: &Offer,
        framework: &Framework,
        agent: &Agent,
    ) -> Result<(), String> {
        let (resources, mut info) = (shown_resources(offer, framework)?, agent.info.fields());
        let (hostname, ip) = (agent.info.hostname(), agent.pid.ip());
        if framework.http().is_none() {
            self.pids.string(PIDS, &agent.pid.to_string());
        }
        self.offers.message_of_about(OFFERS, 512, |writer| {
            offer.id.encode(writer, number::ID);
            framework.id.encode(writer, number::FRAMEWORK_ID);
            agent.id.encode(writer, number::SLAVE_ID);
            writer.string(number::HOSTNAME, hostname);
            writer.fields(resources.as_slice());
            for executor in agent
                .executors
                .get(&framework.id)
                .into_iter()
                .flat_map(|all| all.keys())
            {
                executor.encode(writer, number::EXECUTOR_IDS);
            }
            while let Some(attribute) = info.bytes(slave_info::ATTRIBUTES) {
                writer.bytes(number::ATTRIBUTES, attribute);
            }
            writer.message(number::URL, |writer| {
                writer.string(url::SCHEME, "http");
                writer.message(url::ADDRESS, |writer| {
                    writer.string(address::HOSTNAME, hostname);
                    writer.string(address::IP, &ip);
                    writer.unsigned(address::PORT, agent.pid.address.port().into());
                });
                writer.message(url::PATH, |path| {
                    path.fields(b"/");
                    path.fields(agent.pid.id.as_bytes());
                });
            });
            if let Some(unavailability) = &offer.unavailability {
                writer.made(number::UNAVAILABILITY, unavailability);
            }
            if framework.capabilities.multi_role {
                writer.message(number::ALLOCATION_INFO, |writer| {
                    writer.string(allocation_info::ROLE, &offer.role)
                });
            }
            if let Some(domain) = info.bytes(slave_info::DOMAIN) {
                writer.bytes(number::DOMAIN, domain);
            }
        });
        Ok(())
    }
}

fn shown_resources(offer: &Offer, framework: &Framework) -> Result<Writer, String> {
    let mut writer = Writer::with_capacity(256);
    let mut shown = offer
        .resources
        .filter(|resource| *resource.name() != "ephemeral_ports");
    if !framework.capabilities.multi_role {
        shown.unallocate();
    }
    if framework.capabilities.reservation_refinement {
        shown.encode(&mut writer, number::RESOURCES, Form::Refined);
    } else if shown.iter().all(Resource::is_unreserved) {
        // Without reservations that is the old form.
        shown.encode(&mut writer, number::RESOURCES, Form::Endpoint);
    } else {
        for mut resource in shown.to_proto() {
            resources::downgrade_resources(std::slice::from_mut(&mut resource))?;
            writer.made(number::RESOURCES, &resource);
        }
    }
    Ok(writer)
}
