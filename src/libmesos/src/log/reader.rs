//! `org.apache.mesos.Log.Reader`: reads what the replica knows.

use std::sync::Arc;

use jni::objects::JObject;
use jni::sys::jlong;
use jni::{Env, EnvUnowned, JValue, jni_sig, jni_str};
use state_store::LogError;

use super::{Log, log_of, position_from_java, position_to_java, timed_out};
use crate::handles::Handles;
use crate::native::{Failure, native};
use crate::waiting::{duration, wait};

static READERS: Handles<Arc<Log>> = Handles::new();

fn handle(env: &mut Env<'_>, reader: &JObject<'_>) -> Result<jlong, Failure> {
    Ok(env.get_field(reader, jni_str!("__reader"), jni_sig!("J"))?.j()?)
}

fn log(env: &mut Env<'_>, reader: &JObject<'_>) -> Result<Arc<Log>, Failure> {
    let log = READERS.get(handle(env, reader)?).ok_or_else(|| Failure::state("The reader was finalized"))?;
    Ok(Arc::clone(&log))
}

fn operation_failed(message: String) -> Failure {
    Failure::Exception { class: jni_str!("org/apache/mesos/Log$OperationFailedException"), message }
}

/// Asks the log once its replica votes.
async fn ask<T, F>(log: Arc<Log>, question: impl FnOnce(state_store::Log) -> F + Send) -> Result<T, String>
where
    F: Future<Output = Result<T, LogError>> + Send,
{
    let answer = async {
        log.log().recovered().await?;
        question(log.log().clone()).await
    };
    tokio::select! {
        answer = answer => answer.map_err(|error| error.to_string()),
        reason = log.failure() => Err(reason),
    }
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_Log_00024Reader_initialize<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    log: JObject<'a>,
) {
    native(env, |env| {
        let handle = READERS.put(log_of(env, &this, &log)?);
        Ok(env.set_field(&this, jni_str!("__reader"), jni_sig!("J"), JValue::Long(handle))?)
    })
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_Log_00024Reader_finalize<'a>(env: EnvUnowned<'a>, this: JObject<'a>) {
    native(env, |env| {
        drop(READERS.take(handle(env, &this)?));
        Ok(())
    })
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_Log_00024Reader_read<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    from: JObject<'a>,
    to: JObject<'a>,
    timeout: jlong,
    unit: JObject<'a>,
) -> JObject<'a> {
    native(env, |env| {
        let log = log(env, &this)?;
        let (from, to) = (position_from_java(env, &from)?, position_from_java(env, &to)?);
        let limit = duration(env, timeout, &unit)?;
        let read = wait(Some(limit), ask(log, move |log| async move { log.read(from, to).await }));
        let entries = read.ok_or_else(|| timed_out("read"))?.map_err(operation_failed)?;
        let class = env.find_class(jni_str!("java/util/ArrayList"))?;
        let list = env.new_object(class, jni_sig!("()V"), &[])?;
        for (position, data) in entries {
            // One frame for each: there may be more of them than the JVM has local references.
            env.with_local_frame(8, |env| -> Result<(), Failure> {
                let (position, data) = (position_to_java(env, position)?, env.byte_array_from_slice(&data)?);
                let class = env.find_class(jni_str!("org/apache/mesos/Log$Entry"))?;
                let parts = [JValue::Object(&position), JValue::Object(&data)];
                let entry = env.new_object(class, jni_sig!("(Lorg/apache/mesos/Log$Position;[B)V"), &parts)?;
                env.call_method(&list, jni_str!("add"), jni_sig!("(Ljava/lang/Object;)Z"), &[JValue::Object(&entry)])?;
                Ok(())
            })?;
        }
        Ok(list)
    })
}

/// Learns what other replicas have written. Jars since 1.5 have this.
#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_Log_00024Reader_catchup<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    timeout: jlong,
    unit: JObject<'a>,
) -> JObject<'a> {
    native(env, |env| {
        let log = log(env, &this)?;
        let limit = duration(env, timeout, &unit)?;
        let position = wait(Some(limit), ask(log, |log| async move { log.catch_up().await }));
        position_to_java(env, position.ok_or_else(|| timed_out("catchup"))?.map_err(operation_failed)?)
    })
}

/// Waits however long it takes: Java gives no limit here.
fn end<'a, F>(
    env: EnvUnowned<'a>,
    this: &JObject<'a>,
    question: impl FnOnce(state_store::Log) -> F + Send + 'static,
) -> JObject<'a>
where
    F: Future<Output = Result<u64, LogError>> + Send + 'static,
{
    native(env, |env| {
        let log = log(env, this)?;
        let position = wait(None, ask(log, question)).unwrap_or_else(|| Err("the operation was aborted".to_owned()));
        position_to_java(env, position.map_err(Failure::state)?)
    })
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_Log_00024Reader_beginning<'a>(env: EnvUnowned<'a>, this: JObject<'a>) -> JObject<'a> {
    end(env, &this, |log| async move { log.beginning().await })
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_Log_00024Reader_ending<'a>(env: EnvUnowned<'a>, this: JObject<'a>) -> JObject<'a> {
    end(env, &this, |log| async move { log.ending().await })
}
