//! `org.apache.mesos.v1.scheduler`: `V1Mesos` speaks the v1 API over HTTP, `V0Mesos` the same calls and events by
//! the v0 driver.
//!
//! An exception in a callback ends the program, as in upstream: an event that got lost has no other remedy.
//!
//! Upstream: `org_apache_mesos_v1_scheduler_{V0,V1}Mesos.cpp`.

use std::time::Duration;

use jni::objects::JObject;
use jni::{Env, EnvUnowned, JValue, jni_sig, jni_str};
use proto::evolve::reinterpret;
use proto::mesos::v1;
use proto::mesos::v1::scheduler::{Call, call};
use scheduler::adapter::Adapter;
use scheduler::detector;
use scheduler::program::{environment, program};
use scheduler::v1::{Client, Notice, Options};

use crate::callback::{Argument, Callbacks};
use crate::handles::Handles;
use crate::log_lines;
use crate::message::{from_java, string_from_java};
use crate::native::{Failure, native};

/// How long a TEARDOWN may take, which is waited for: the object is often forgotten right after it.
const TEARDOWN: Duration = Duration::from_secs(600);

static ADAPTERS: Handles<Adapter> = Handles::new();
static CLIENTS: Handles<Client> = Handles::new();

fn callbacks(env: &mut Env<'_>, this: &JObject<'_>) -> Result<Callbacks, Failure> {
    Ok(Callbacks {
        driver: env.new_weak_ref(this)?,
        driver_type: "org.apache.mesos.v1.scheduler.Mesos",
        field: "scheduler",
        field_type: "org.apache.mesos.v1.scheduler.Scheduler",
    })
}

fn master_and_credential(env: &mut Env<'_>, this: &JObject<'_>) -> Result<(String, Option<v1::Credential>), Failure> {
    let master = env.get_field(this, jni_str!("master"), jni_sig!("Ljava/lang/String;"))?.l()?;
    let credential = jni_sig!("Lorg/apache/mesos/v1/Protos$Credential;");
    let credential = env.get_field(this, jni_str!("credential"), credential)?.l()?;
    let credential = if credential.is_null() { None } else { Some(from_java(env, &credential)?) };
    Ok((string_from_java(env, &master)?, credential))
}

/// Calls Java on a thread of its own until `next` has no more.
fn tell(callbacks: Callbacks, mut next: impl FnMut() -> Option<Notice> + Send + 'static) -> Result<(), Failure> {
    let listen = move || {
        while let Some(notice) = next() {
            let (method, arguments) = match notice {
                Notice::Connected => ("connected", vec![]),
                Notice::Disconnected => ("disconnected", vec![]),
                Notice::Event(event) => ("received", vec![Argument::of(&*event)]),
            };
            if !callbacks.call(method, &arguments) {
                logging::errln!("Exception thrown during `{method}` call");
                std::process::abort();
            }
        }
    };
    let started = std::thread::Builder::new().name("callbacks".to_owned()).spawn(listen);
    started.map(drop).map_err(|error| Failure::state(format!("Failed to start a thread: {error}")))
}

fn handle(env: &mut Env<'_>, this: &JObject<'_>) -> Result<i64, Failure> {
    Ok(env.get_field(this, jni_str!("__mesos"), jni_sig!("J"))?.j()?)
}

fn set_handle(env: &mut Env<'_>, this: &JObject<'_>, handle: i64) -> Result<(), Failure> {
    Ok(env.set_field(this, jni_str!("__mesos"), jni_sig!("J"), JValue::Long(handle))?)
}

fn finalized() -> Failure {
    Failure::state("The scheduler's library was finalized")
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_v1_scheduler_V0Mesos_initialize<'a>(env: EnvUnowned<'a>, this: JObject<'a>) {
    native(env, |env| {
        log_lines::start();
        let framework = jni_sig!("Lorg/apache/mesos/v1/Protos$FrameworkInfo;");
        let framework = env.get_field(&this, jni_str!("framework"), framework)?.l()?;
        let framework: v1::FrameworkInfo = from_java(env, &framework)?;
        let (master, credential) = master_and_credential(env, &this)?;
        let callbacks = callbacks(env, &this)?;
        let credential = credential.as_ref().map(reinterpret);
        let started = Adapter::start(&framework, &master, credential);
        let (adapter, mut notices) = started.map_err(|error| Failure::state(error.to_string()))?;
        set_handle(env, &this, ADAPTERS.put(adapter))?;
        tell(callbacks, move || notices.blocking_recv())
    })
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_v1_scheduler_V0Mesos_finalize<'a>(env: EnvUnowned<'a>, this: JObject<'a>) {
    native(env, |env| {
        drop(ADAPTERS.take(handle(env, &this)?));
        Ok(())
    })
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_v1_scheduler_V0Mesos_send<'a>(env: EnvUnowned<'a>, this: JObject<'a>, call: JObject<'a>) {
    native(env, |env| {
        let call: Call = from_java(env, &call)?;
        ADAPTERS.get(handle(env, &this)?).ok_or_else(finalized)?.send(&call);
        Ok(())
    })
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_v1_scheduler_V1Mesos_initialize<'a>(env: EnvUnowned<'a>, this: JObject<'a>) {
    native(env, |env| {
        log_lines::start();
        let (master, credential) = master_and_credential(env, &this)?;
        let callbacks = callbacks(env, &this)?;
        let program = program().map_err(|error| Failure::state(error.to_string()))?;
        let detector = program.runtime.block_on(detector::parse(&master));
        let detector = detector.map_err(|error| {
            let master = stout::secrets::address(&master);
            Failure::argument(format!("Failed to create a master detector for '{master}': {error}"))
        })?;
        let credential = credential.as_ref().map(reinterpret);
        let options = Options { credential, ..Options::default() }.with_environment(&environment());
        let options = options.map_err(|error| Failure::argument(error.to_string()))?;
        let entered = program.runtime.enter();
        let (client, mut notices) = Client::start(detector, options);
        drop(entered);
        set_handle(env, &this, CLIENTS.put(client))?;
        tell(callbacks, move || notices.blocking_recv())
    })
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_v1_scheduler_V1Mesos_finalize<'a>(env: EnvUnowned<'a>, this: JObject<'a>) {
    native(env, |env| {
        drop(CLIENTS.take(handle(env, &this)?));
        Ok(())
    })
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_v1_scheduler_V1Mesos_send<'a>(env: EnvUnowned<'a>, this: JObject<'a>, call: JObject<'a>) {
    native(env, |env| {
        let call: Call = from_java(env, &call)?;
        let client = CLIENTS.get(handle(env, &this)?).ok_or_else(finalized)?;
        if call.r#type() != call::Type::Teardown {
            client.send(call);
            return Ok(());
        }
        let program = program().map_err(|error| Failure::state(error.to_string()))?;
        let answered = program.runtime.block_on(async { tokio::time::timeout(TEARDOWN, client.call(call)).await });
        if let Ok(Err(error)) = &answered {
            tracing::error!("TEARDOWN failed: {error}");
        }
        Ok(())
    })
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_v1_scheduler_V1Mesos_reconnect<'a>(env: EnvUnowned<'a>, this: JObject<'a>) {
    native(env, |env| {
        CLIENTS.get(handle(env, &this)?).ok_or_else(finalized)?.reconnect();
        Ok(())
    })
}
