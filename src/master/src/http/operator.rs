//! `/api/v1`: the operator API (upstream: src/master/http.cpp `Master::Http::api`).

use std::sync::Arc;

use authorizer::Action;
use daemon::answers;
use http_api::{ContentType, negotiate, parse_call, serialize};
use libprocess::http::observe::Purpose;
use libprocess::http::{Request, Response, header};
use logging::Log;
use master_core::State;
use master_core::dispatch::Source;
use proto::evolve::{devolve_master_call, reinterpret};
use proto::mesos::master::response::{self, Type as Answered};
use proto::mesos::master::{Response as Answer, call};
use proto::mesos::{self, v1};
use record::{Field, info};

use super::check::{MasterCall, check};
use super::schedule::check_call;
use super::{Asker, Context, changes, decoding, posted, recovered, refused, schedule_version};
use crate::outlet::Outlet;
use crate::shell::{Handle, PeerInput};
use crate::subscribers::NewSubscriber;
use crate::transport::Transport;
use crate::views::brief::Brief;
use crate::views::operator::{self, Read};
use crate::views::scope::Scope;
use crate::views::viewer::Viewer;
use crate::views::maintenance;

/// Answers one call.
pub async fn api(context: Arc<Context>, request: Request) -> Response {
    if let Err(response) = recovered(&context, &request).and_then(|_| posted(&request)) {
        return response;
    }
    let content_type = match negotiate::content_type(request.header(header::CONTENT_TYPE)) {
        Ok(content_type) => content_type,
        Err(rejection) => return refused(rejection),
    };
    // Held until the response, because the call stays decoded.
    let _turn = context.decoding.operator_turn(&request.body).await;
    let call: v1::master::Call = match decoding::run(&request.body, move |body| parse_call(content_type, body)).await {
        Ok(call) => call,
        Err(rejection) => return refused(rejection),
    };
    let name = (Field::Call, call.r#type().as_str_name());
    if let Some(refusal) = daemon::hardening::origin_refusal(&request, name.1) {
        return refusal;
    }
    if content_type == ContentType::Json
        && call.r#type() == v1::master::call::Type::UpdateMaintenanceSchedule
        && let Err(rejection) = decoding::run(&request.body, |body| check_call(body)).await
    {
        request.describe(Purpose::Change, &[&name]);
        return refused(rejection);
    }
    let call = match check(devolve_master_call(&call)) {
        Ok(call) => call,
        Err(text) => {
            request.describe(Purpose::Change, &[&name]);
            return Response::bad_request(format!("Failed to validate master::Call: {text}"));
        }
    };
    let accepted = match negotiate::accept(|media_type| request.accepts(media_type)) {
        Ok(accepted) => accepted,
        Err(rejection) => return refused(rejection),
    };
    info!(Log, [name, request.client], "Processing call {}", name.1);
    match &call {
        // Described where the old endpoints join.
        MasterCall::Change(_) => {}
        MasterCall::SetLoggingLevel(set) => request.describe(Purpose::Change, &[&name, &(Field::Object, format!("level {}", set.level))]),
        MasterCall::ReadFile(call::ReadFile { path, .. }) | MasterCall::ListFiles(call::ListFiles { path }) => {
            request.describe(Purpose::Read, &[&name, &(Field::Object, format!("path '{path}'"))]);
        }
        _ => request.describe(Purpose::Read, &[&name]),
    }
    answer(&context, call, accepted, &request).await
}

async fn answer(context: &Arc<Context>, call: MasterCall, accepted: ContentType, request: &Request) -> Response {
    let (state, asker) = (context.handle.state(), context.asker(request));
    match call {
        MasterCall::Unknown => Response::not_implemented(),
        MasterCall::GetHealth => message(accepted, Answer {
            r#type: Some(Answered::GetHealth as i32),
            get_health: Some(response::GetHealth { healthy: context.handle.is_healthy() }),
            ..Answer::default()
        }),
        MasterCall::GetFlags if !asker.may(Action::ViewFlags) => Response::forbidden(),
        MasterCall::GetFlags => message(accepted, flags(context)),
        MasterCall::GetVersion => message(accepted, version(context)),
        MasterCall::GetMetrics(_) if guards::Guard::MetricsAcl.is_on() && !asker.approves(Action::GetEndpoint, Some("/metrics/snapshot")) => {
            daemon::hardening::metrics_refusal()
        }
        MasterCall::GetMetrics(call) => message(accepted, metrics(context, &call).await),
        MasterCall::GetLoggingLevel => message(accepted, Answer {
            r#type: Some(Answered::GetLoggingLevel as i32),
            get_logging_level: Some(response::GetLoggingLevel { level: u32::try_from(context.logging.level()).unwrap_or(0) }),
            ..Answer::default()
        }),
        MasterCall::SetLoggingLevel(_) if !asker.may(Action::SetLogLevel) => Response::forbidden(),
        MasterCall::SetLoggingLevel(set) => answers::set_logging_level(&context.logging, set.level, &set.duration).err().unwrap_or_else(Response::ok),
        MasterCall::ListFiles(list) => match answers::list_files(&context.files, &list.path, asker.principal.clone()).await {
            Ok(file_infos) => message(accepted, Answer {
                r#type: Some(Answered::ListFiles as i32),
                list_files: Some(response::ListFiles { file_infos }),
                ..Answer::default()
            }),
            Err(refusal) => refusal,
        },
        MasterCall::ReadFile(read) => match answers::read_file(&context.files, &read.path, read.offset, read.length, asker.principal.clone()).await {
            Ok(found) => message(accepted, Answer {
                r#type: Some(Answered::ReadFile as i32),
                read_file: Some(response::ReadFile { size: found.size, data: found.data }),
                ..Answer::default()
            }),
            Err(refusal) => refusal,
        },
        MasterCall::Read(part) => read(context, state, part, accepted, &asker, request).await,
        MasterCall::GetWeights => message(accepted, weights(&state, &asker.viewer())),
        MasterCall::GetMaster => message(accepted, master(&state)),
        MasterCall::Subscribe => subscribe(&context.handle, request, accepted, &asker).await,
        MasterCall::GetMaintenanceStatus => message(accepted, Answer {
            r#type: Some(Answered::GetMaintenanceStatus as i32),
            get_maintenance_status: Some(response::GetMaintenanceStatus { status: asker.shown(Action::GetMaintenanceStatus, || maintenance::status(&state)) }),
            ..Answer::default()
        }),
        MasterCall::GetMaintenanceSchedule => schedule(&state, request, accepted, &asker),
        MasterCall::GetQuota => message(accepted, Answer {
            r#type: Some(Answered::GetQuota as i32),
            get_quota: Some(response::GetQuota { status: changes::quota_status(&state, &asker) }),
            ..Answer::default()
        }),
        MasterCall::Change(change) => changes::perform(context, request, change).await,
    }
}

/// An answer that is converted to v1 before it is written, as upstream's `evolve`.
fn message(accepted: ContentType, answer: Answer) -> Response {
    let answer: v1::master::Response = reinterpret(&answer);
    Response::with_type(accepted.as_str(), serialize(accepted, &answer))
}

/// A part of the state, built away from the loop.
async fn read(context: &Context, state: Arc<State>, read: Read, accepted: ContentType, asker: &Asker, request: &Request) -> Response {
    let scope = match read {
        Read::State | Read::Tasks => Scope::new(&request.query),
        _ => Scope::default(),
    };
    let (viewer, handle, cache) = (asker.viewer(), context.handle.clone(), context.cache.clone());
    let brief = Brief::of(&request.query).filter(|_| read == Read::State);
    let what = format!("{read:?} {scope:?} {brief:?} {accepted:?} {:?}", asker.principal);
    let body = context.handle.bodies.body(what, move || {
        let state = handle.state_of_leader(state);
        scope.view(&state, &viewer, &cache, |state, cache| match (accepted, brief) {
            (ContentType::Protobuf, _) => operator::to_protobuf(read, state, &viewer, cache),
            (_, Some(brief)) => operator::brief_state(brief, state, &viewer, cache),
            (_, None) => operator::to_json(read, state, &viewer, cache),
        })
    });
    match body.await {
        Ok(body) => Response::with_type(accepted.as_str(), body),
        Err(error) => Response::internal_server_error(error),
    }
}

fn schedule(state: &State, request: &Request, accepted: ContentType, asker: &Asker) -> Response {
    let shown = asker.shown(Action::GetMaintenanceSchedule, || maintenance::schedule(state));
    let mut response = message(accepted, Answer {
        r#type: Some(Answered::GetMaintenanceSchedule as i32),
        get_maintenance_schedule: Some(response::GetMaintenanceSchedule { schedule: shown.clone() }),
        ..Answer::default()
    });
    schedule_version::label(&mut response, request, &shown, state);
    response
}

fn flags(context: &Context) -> Answer {
    Answer {
        r#type: Some(Answered::GetFlags as i32),
        get_flags: Some(response::GetFlags { flags: answers::flags(&context.identity.flags) }),
        ..Answer::default()
    }
}

fn version(context: &Context) -> Answer {
    Answer {
        r#type: Some(Answered::GetVersion as i32),
        get_version: Some(response::GetVersion { version_info: answers::version(&context.version) }),
        ..Answer::default()
    }
}

async fn metrics(context: &Context, call: &call::GetMetrics) -> Answer {
    let timeout = call.timeout.as_ref();
    Answer {
        r#type: Some(Answered::GetMetrics as i32),
        get_metrics: Some(response::GetMetrics { metrics: answers::metrics(&context.metrics, timeout).await }),
        ..Answer::default()
    }
}

fn weights(state: &State, viewer: &Viewer) -> Answer {
    let infos = state.weights.iter().filter(|(role, _)| viewer.sees_role(role)).map(|(role, weight)| mesos::WeightInfo { role: Some(role.to_string()), weight: *weight });
    let infos: Vec<_> = infos.collect();
    Answer {
        r#type: Some(Answered::GetWeights as i32),
        // Left out when there is none, as upstream does.
        get_weights: (!infos.is_empty()).then_some(response::GetWeights { weight_infos: infos }),
        ..Answer::default()
    }
}

fn master(state: &State) -> Answer {
    Answer {
        r#type: Some(Answered::GetMaster as i32),
        get_master: Some(response::GetMaster {
            master_info: Some((*state.info).clone()),
            start_time: Some(state.start_time.as_secs_f64()),
            elected_time: state.elected_time.map(|time| time.as_secs_f64()),
        }),
        ..Answer::default()
    }
}

async fn subscribe(handle: &Handle, request: &Request, accepted: ContentType, asker: &super::Asker) -> Response {
    let (withdrawn, revoked) = (asker.permissions_withdrawn(), request.password_revoked());
    let outdated = Box::pin(async move {
        tokio::select! {
            () = withdrawn => {}
            () = revoked => {}
        }
    });
    let (client, viewer) = (request.client, asker.viewer());
    let (transport, response) = Transport::stream(accepted);
    let outlet = Outlet::waiting(format!("the operator at {client}"), transport);
    let brief = Brief::of(&request.query);
    let subscriber = NewSubscriber { outlet, content_type: accepted, viewer, brief, outdated };
    if handle.submit(Source::Client(client), 0, PeerInput::Subscribe(subscriber)).await {
        response
    } else {
        Response::service_unavailable("The master is shutting down")
    }
}
