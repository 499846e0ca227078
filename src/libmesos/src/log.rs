//! `org.apache.mesos.Log`: a replica of a replicated log, which finds the others by a fixed list or in ZooKeeper.
//!
//! [`reader`] and [`writer`] work on it. A reader or writer keeps its log, so they may be finalized in any order.
//!
//! Upstream: `org_apache_mesos_Log.cpp`.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use jni::objects::{JByteArray, JObject, JString};
use jni::sys::{jint, jlong};
use jni::{Env, EnvUnowned, JValue, jni_sig, jni_str};
use libprocess::Upid;
use state_store::LogConfig;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use zookeeper::{ReplicaGroup, Url};

use crate::handles::Handles;
use crate::message::{string_from_java, strings_from_java};
use crate::native::{Failure, native};
use crate::process::program;
use crate::waiting::{duration, wait};

mod reader;
mod writer;

static LOGS: Handles<Log> = Handles::new();

/// A replica with its place among the others.
pub struct Log {
    log: state_store::Log,
    membership: Option<AbortHandle>,
    /// Why the replica cannot take part any more.
    failure: watch::Receiver<Option<String>>,
}

/// How the replicas find each other.
pub enum Others {
    Fixed(BTreeSet<Upid>),
    ZooKeeper { place: Url, session_timeout: Duration },
}

impl Log {
    /// Opens the directory. An empty one votes only after `mesos-log initialize`.
    pub fn open(path: String, quorum: i64, others: Others) -> Result<Log, Failure> {
        let quorum = usize::try_from(quorum).ok().filter(|quorum| *quorum > 0);
        let quorum = quorum.ok_or_else(|| Failure::argument("The quorum must be greater than zero"))?;
        guards::inherit();
        let config = LogConfig { path: PathBuf::from(path), quorum, auto_initialize: false };
        let program = program().map_err(Failure::state)?;
        let node = program.node.clone();
        let start = async { state_store::Log::start(node, config).await.map_err(|error| error.to_string()) };
        let log = wait(None, start).unwrap_or_else(|| Err("it took too long".to_owned())).map_err(Failure::state)?;
        let (failed, failure) = watch::channel(None);
        let membership = match others {
            Others::Fixed(replicas) => {
                log.set_peers(replicas);
                None
            }
            Others::ZooKeeper { place, session_timeout } => {
                let log = log.clone();
                let task = program.runtime.spawn(async move {
                    let error = log.join(&ReplicaGroup::at(place, session_timeout)).await;
                    failed.send_replace(Some(format!("Failed to participate in ZooKeeper group: {error}")));
                });
                Some(task.abort_handle())
            }
        };
        Ok(Log { log, membership, failure })
    }

    /// The log itself.
    pub fn log(&self) -> &state_store::Log {
        &self.log
    }

    /// Ends with the reason when the replica cannot take part any more.
    pub fn failure(&self) -> impl Future<Output = String> + Send + 'static {
        let mut failure = self.failure.clone();
        async move {
            let reason = failure.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone());
            match reason {
                Some(reason) => reason,
                None => std::future::pending().await,
            }
        }
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        self.membership.iter().for_each(AbortHandle::abort);
    }
}

/// Reads where and as whom the replicas meet. Only the scheme `digest` exists.
pub fn place(
    env: &mut Env<'_>,
    servers: &JString<'_>,
    znode: &JString<'_>,
    authentication: Option<(&JString<'_>, &JByteArray<'_>)>,
) -> Result<Url, Failure> {
    let (servers, path) = (string_from_java(env, servers)?, string_from_java(env, znode)?);
    let credentials = match authentication {
        Some((scheme, credentials)) if !scheme.is_null() && !credentials.is_null() => {
            let scheme = string_from_java(env, scheme)?;
            if scheme != "digest" {
                return Err(Failure::argument(format!("Unsupported authentication scheme '{scheme}'")));
            }
            let credentials = String::from_utf8(env.convert_byte_array(credentials)?);
            Some(credentials.map_err(|_| Failure::argument("The credentials are not UTF-8"))?)
        }
        Some(_) | None => None,
    };
    Url { credentials, servers, path }.checked().map_err(|error| Failure::argument(error.to_string()))
}

fn handle(env: &mut Env<'_>, object: &JObject<'_>) -> Result<jlong, Failure> {
    Ok(env.get_field(object, jni_str!("__log"), jni_sig!("J"))?.j()?)
}

/// Keeps the log for a Java object.
fn keep(env: &mut Env<'_>, object: &JObject<'_>, log: Log) -> Result<(), Failure> {
    Ok(env.set_field(object, jni_str!("__log"), jni_sig!("J"), JValue::Long(LOGS.put(log)))?)
}

/// The log that a reader or writer is made for; the object remembers it too.
fn log_of(env: &mut Env<'_>, object: &JObject<'_>, log: &JObject<'_>) -> Result<std::sync::Arc<Log>, Failure> {
    if log.is_null() {
        return Err(Failure::null("Log"));
    }
    let handle = handle(env, log)?;
    env.set_field(object, jni_str!("__log"), jni_sig!("J"), JValue::Long(handle))?;
    LOGS.get(handle).ok_or_else(|| Failure::state("The log was finalized"))
}

/// A position of a Java `Log.Position`.
fn position_from_java(env: &mut Env<'_>, position: &JObject<'_>) -> Result<u64, Failure> {
    if position.is_null() {
        return Err(Failure::null("Position"));
    }
    // Java has no unsigned numbers: the same bits.
    Ok(env.get_field(position, jni_str!("value"), jni_sig!("J"))?.j()?.cast_unsigned())
}

fn position_to_java<'a>(env: &mut Env<'a>, position: u64) -> Result<JObject<'a>, Failure> {
    let class = env.find_class(jni_str!("org/apache/mesos/Log$Position"))?;
    Ok(env.new_object(class, jni_sig!("(J)V"), &[JValue::Long(position.cast_signed())])?)
}

/// `java.util.concurrent.TimeoutException`, in upstream's words.
fn timed_out(action: &str) -> Failure {
    let message = format!("Timed out while attempting to {action}");
    Failure::Exception { class: jni_str!("java/util/concurrent/TimeoutException"), message }
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_Log_initialize__ILjava_lang_String_2Ljava_util_Set_2<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    quorum: jint,
    path: JString<'a>,
    replicas: JObject<'a>,
) {
    native(env, |env| {
        let path = string_from_java(env, &path)?;
        let parse = |text: String| text.parse::<Upid>().map_err(|_| Failure::argument(format!("Failed to parse '{text}'")));
        let replicas = strings_from_java(env, &replicas)?.into_iter().map(parse).collect::<Result<_, _>>()?;
        keep(env, &this, Log::open(path, quorum.into(), Others::Fixed(replicas))?)
    })
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_Log_initialize__ILjava_lang_String_2Ljava_lang_String_2JLjava_util_concurrent_TimeUnit_2Ljava_lang_String_2<
    'a,
>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    quorum: jint,
    path: JString<'a>,
    servers: JString<'a>,
    timeout: jlong,
    unit: JObject<'a>,
    znode: JString<'a>,
) {
    native(env, |env| {
        let path = string_from_java(env, &path)?;
        let session_timeout = duration(env, timeout, &unit)?;
        let place = place(env, &servers, &znode, None)?;
        keep(env, &this, Log::open(path, quorum.into(), Others::ZooKeeper { place, session_timeout })?)
    })
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_Log_initialize__ILjava_lang_String_2Ljava_lang_String_2JLjava_util_concurrent_TimeUnit_2Ljava_lang_String_2Ljava_lang_String_2_3B<
    'a,
>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    quorum: jint,
    path: JString<'a>,
    servers: JString<'a>,
    timeout: jlong,
    unit: JObject<'a>,
    znode: JString<'a>,
    scheme: JString<'a>,
    credentials: JByteArray<'a>,
) {
    native(env, |env| {
        let path = string_from_java(env, &path)?;
        let session_timeout = duration(env, timeout, &unit)?;
        let place = place(env, &servers, &znode, Some((&scheme, &credentials)))?;
        keep(env, &this, Log::open(path, quorum.into(), Others::ZooKeeper { place, session_timeout })?)
    })
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_Log_finalize<'a>(env: EnvUnowned<'a>, this: JObject<'a>) {
    native(env, |env| {
        drop(LOGS.take(handle(env, &this)?));
        Ok(())
    })
}
