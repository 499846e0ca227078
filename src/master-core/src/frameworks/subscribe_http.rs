//! SUBSCRIBE over HTTP (upstream: src/master/master.cpp `subscribe(StreamingHttpConnection)`).
//!
//! Answers are always a stream: refused ones carry one ERROR event and end.

use prost::Message as _;
use proto::mesos::scheduler::{Event, call, event};
use record::{Field, info};

use super::Subscription;
use crate::effect::Effect;
use crate::event::NewStream;
use crate::ids::RequestId;
use crate::master::Master;
use crate::permissions::Registration;
use crate::records::abilities;
use crate::validation;

impl Master {
    pub(crate) fn subscribe_http(&mut self, request: RequestId, mut call: call::Subscribe, stream: NewStream) {
        if self.lacks_permissions(call.framework_info.principal.as_deref(), Some(&stream.claims)) {
            return self.await_permissions(Registration::Http(request, Box::new(call), stream));
        }
        self.count_subscription(&call.framework_info);
        info!(self, [call.framework_info.id], "Received subscription request for HTTP framework '{}'", call.framework_info.name);
        let connection = stream.connection;
        self.emit(Effect::OpenStream { request, stream: stream.clone() });
        let stated = call.offer_constraints.take();
        let valid = self
            .validate_framework(&call.framework_info, &call.suppressed_roles)
            .and_then(|()| self.offer_constraints(stated))
            .and_then(|constraints| {
                self.authorize_subscription(&call.framework_info, Some(&stream.claims))?;
                Ok(constraints)
            });
        let constraints = match valid {
            Ok(constraints) => constraints,
            Err(text) => {
                info!(
                    self,
                    [call.framework_info.id, (Field::Object, &call.framework_info.name), self.refusal("SUBSCRIBE", &text)],
                    "Refusing subscription of framework '{}': {text}",
                    call.framework_info.name
                );
                self.note_refused_subscription(&call.framework_info, &text);
                self.refuse_stream(&stream, text);
                return;
            }
        };
        info!(
            self,
            [call.framework_info.id],
            "Subscribing framework '{}' with {}",
            call.framework_info.name,
            abilities(&call.framework_info)
        );
        let mut subscription = Subscription::new(call, constraints);
        let Some(id) = subscription.id() else {
            let connection = self.http_connection(&stream);
            let id = self.add_new_framework(subscription, connection);
            // Of drivers upstream does not count this call.
            self.state.counters.framework(&id).call(call::Type::Subscribe);
            return;
        };
        if self.framework(&id).is_none() {
            self.recover_framework(&subscription.info);
        }
        if let Some(framework) = self.framework(&id).cloned() {
            let warnings = validation::framework::preserve_immutable(&framework.info, &mut subscription.info);
            warnings.into_iter().for_each(|text| self.warn(text));
            if let Err(text) = self.validate_resubscription(&framework.info, &subscription.info) {
                info!(
                    self,
                    [subscription.info.id, (Field::Object, &subscription.info.name), self.refusal("SUBSCRIBE", &text)],
                    "Refusing subscription of framework '{}': {text}",
                    subscription.info.name
                );
                self.note_refused_subscription(&subscription.info, &text);
                self.refuse_stream(&stream, text);
                return;
            }
            self.state.counters.framework(&id).call(call::Type::Subscribe);
            self.update_framework(&id, subscription);
            let connection = self.http_connection(&stream);
            if framework.recovered() {
                self.connect_recovered(&id, connection);
            } else {
                self.fail_over(&id, connection);
            }
            self.record_subscription("Updating", &id);
            self.send_framework_updates(&id);
        } else {
            // Unreachable: it was recovered above. Closing keeps the promise of one answer.
            self.emit(Effect::StreamClose { connection });
        }
    }

    fn refuse_stream(&mut self, stream: &NewStream, message: String) {
        let event = Event {
            r#type: Some(event::Type::Error as i32),
            error: Some(event::Error { message }),
            ..Event::default()
        };
        self.emit(Effect::StreamEvent { connection: stream.connection, event: event.encode_to_vec() });
        self.emit(Effect::StreamClose { connection: stream.connection });
    }
}
